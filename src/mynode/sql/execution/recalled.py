"""In a condition, a STABLE or IMMUTABLE routine runs once for the same arguments, as if an index had used it.

A policy such as `owner = current_member()` would otherwise call it for each row. Outside conditions each call runs,
because programs get away with calling a generator of ids STABLE.
"""

from __future__ import annotations

from typing import Final

from mynode.base.limits import KIB
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.functions.function import Implementation
from mynode.sql.plan.expressions import Call
from mynode.values.sizes import estimated_bytes
from mynode.values.types import BOOLEAN, INTEGERS, TEXT, UUID, VARCHAR, Row, Value

_EXACT: Final = frozenset((BOOLEAN, *INTEGERS, TEXT, VARCHAR, UUID))
"""Types whose equal values are the same in every respect."""
_MOST_RESULTS: Final = 256
_LONG_BYTES: Final = 4 * KIB


def can_be_recalled(call: Call) -> bool:
    """Whether equal arguments have the same result, and that is worth keeping."""
    function = call.function
    is_stable = function.routine is not None and function.takes_context and not function.volatile
    return is_stable and all(argument.type in _EXACT for argument in call.arguments)


class Recalled:
    """The implementation of such a call. It forgets its results after a notice, or a call of a VOLATILE routine."""

    __slots__ = ("_implementation",)

    def __init__(self, implementation: Implementation) -> None:
        self._implementation = implementation

    def __call__(self, context: ExecutionContext, *arguments: Value) -> Value:
        """The routine's value."""
        effects = 0 if context.routines is None else context.routines.activation.effects
        kept: tuple[int, dict[Row, Value]] | None = context.kept.get(self._implementation)
        if kept is None or kept[0] != effects:
            kept = context.kept[self._implementation] = effects, {}
        if arguments in (known := kept[1]):
            return known[arguments]
        result: Value = self._implementation(context, *arguments)
        if len(known) < _MOST_RESULTS and estimated_bytes([(*arguments, result)]) < _LONG_BYTES:
            known[arguments] = result
        return result
