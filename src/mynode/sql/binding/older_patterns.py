"""Keeps the meaning of the regular expressions in an index of d7b95e6, whose entries would otherwise become wrong.

That release read `[a\\-z]` as the range `[a-z]`. See `Index.escapes_hyphens`.
"""

from __future__ import annotations

import re
from typing import Final

from mynode.sql.functions.function import Function
from mynode.sql.plan.expressions import Call, Expression, rewrite
from mynode.values.types import TEXT

_ESCAPE: Final = re.compile(r"\\(?:(-)|.)", re.DOTALL)
_OPERATORS: Final = ("~", "~*", "!~", "!~*")
_AS_RANGES: Final = Function(
    "hyphens_as_ranges", (TEXT,), TEXT, lambda pattern: _ESCAPE.sub(lambda found: found[1] or found[0], pattern)
)


def with_ranges(expression: Expression) -> Expression:
    """The expression as that release computed it."""
    return rewrite(expression, _as_released)


def _as_released(part: Expression) -> Expression | None:
    if not isinstance(part, Call) or part.function.routine is not None:
        return None
    name, types = part.function.name, part.function.parameters
    if not (name.startswith("regexp_") or (name in (*_OPERATORS, "substring") and types == (TEXT, TEXT))):
        return None
    text, pattern, *more = part.arguments
    return Call(part.function, (text, Call(_AS_RANGES, (pattern,)), *more))
