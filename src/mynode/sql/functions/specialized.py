"""The built-in functions that many applications never call. The registry imports them when it meets one's name."""

from __future__ import annotations

from typing import Final

from mynode.sql.functions.date_reading import DATE_READING
from mynode.sql.functions.date_templates import DATE_TEMPLATES
from mynode.sql.functions.interval_templates import INTERVAL_TEMPLATES
from mynode.sql.functions.json_queries import JSON_QUERIES
from mynode.sql.functions.mathematics import MATHEMATICS
from mynode.sql.functions.number_reading import NUMBER_READING
from mynode.sql.functions.number_templates import NUMBER_TEMPLATES
from mynode.sql.functions.regular_expressions import REGULAR_EXPRESSIONS
from mynode.sql.functions.trigonometry import TRIGONOMETRY

FUNCTIONS: Final = (
    *MATHEMATICS,
    *TRIGONOMETRY,
    *INTERVAL_TEMPLATES,
    *DATE_TEMPLATES,
    *DATE_READING,
    *NUMBER_TEMPLATES,
    *NUMBER_READING,
    *REGULAR_EXPRESSIONS,
    *JSON_QUERIES,
)
