"""Functions and operators of INET."""

from __future__ import annotations

from typing import Final

from mynode.sql.functions.function import Function
from mynode.values.inet import Inet
from mynode.values.types import BOOLEAN, INET, INTEGER, TEXT

INET_FUNCTIONS: Final = (
    Function("host", (INET,), TEXT, Inet.host),
    Function("masklen", (INET,), INTEGER, lambda value: value.bits),
    Function("family", (INET,), INTEGER, lambda value: 4 if value.size == 4 else 6),
    Function("<<", (INET, INET), BOOLEAN, lambda a, b: a.bits != b.bits and a.is_within(b), is_operator=True),
    Function(">>", (INET, INET), BOOLEAN, lambda a, b: a.bits != b.bits and b.is_within(a), is_operator=True),
    Function("&&", (INET, INET), BOOLEAN, lambda a, b: a.is_within(b) or b.is_within(a), is_operator=True),
)
