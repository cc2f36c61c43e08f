"""The volatile calls in the source of a cursor (`suspended`), such as that in `WHERE try_claim(id)`.

The source stays suspended between two portions, but each call has its effects in the statement of the current portion.
If that statement runs again, these effects are undone, so the source must start again. The calls of final portions then
return their recorded results, and have no second effect.
"""

from __future__ import annotations

from collections import defaultdict, deque
from dataclasses import replace
from functools import cache, partial
from typing import Final

from mynode.base.limits import MIB
from mynode.base.pausing import with_pauses
from mynode.sql import plan
from mynode.sql.builtins.function import Function
from mynode.sql.plan.expressions import Call, Expression, rewrite
from mynode.sql.plan.rewriting import change_expressions, rewrite_query
from mynode.sql.runtime.context import ExecutionContext, Memory
from mynode.values.sizes import estimated_bytes
from mynode.values.types import Value

MOST_BYTES: Final = 16 * MIB
"""About 100,000 calls. After these, a cursor computes all its remaining rows at once."""
_CALL_BYTES: Final = 100

type _Key = tuple[Function, str]
"""A function, and the `repr` of its arguments, which tells all values apart."""


def with_recorded_calls(source: plan.QueryNode) -> plan.QueryNode:
    """The logical plan, whose volatile calls go through the `RecordedCalls` in `context.kept`."""

    @cache
    def recorded(function: Function) -> Function:
        def call(context: ExecutionContext, *arguments: Value) -> Value:
            calls: RecordedCalls = context.kept[RecordedCalls]
            result = calls.result_of(function, arguments)
            context.drop_memoized()
            return result

        return replace(function, implementation=call, inline=None)

    def changed(value: Expression) -> Expression | None:
        if isinstance(value, Call) and value.function.volatile and value.function.takes_context:
            return Call(recorded(value.function), value.arguments, value.declared)
        return None

    return rewrite_query(source, partial(change_expressions, change=lambda value: rewrite(value, changed)))


class RecordedCalls:
    """The calls of one cursor.

    Attributes:
        portion: the context of the portion that is running.
        is_recording: false if no portion can follow this one.

    Invariant: `_calls` has all calls of the final portions, up to `_final`, and then those of the current run.
    """

    def __init__(self, memory: Memory) -> None:
        self.portion: ExecutionContext | None = None
        self.is_recording = True
        self._memory = memory
        self._calls: list[tuple[_Key, Value]] = []
        self._final = self._bytes = self._final_bytes = 0
        self._has_new = False
        self._waiting: dict[_Key, deque[Value]] = {}
        """The recorded results that the source has not asked for since it started again."""

    def result_of(self, function: Function, arguments: tuple[Value, ...]) -> Value:
        """The next recorded result for these arguments, or that of a new call."""
        key = function, repr(arguments) if self._waiting or self.is_recording else ""
        if known := self._waiting.get(key):
            return known.popleft()
        self._has_new = True
        result = function.implementation(self.portion, *arguments)
        if self.is_recording:
            self._memory.take(size_bytes := _CALL_BYTES + len(key[1]) + estimated_bytes([(result,)]))
            self._calls.append((key, result))
            self._bytes += size_bytes
            self.is_recording = self._bytes <= MOST_BYTES
        return result

    def advance(self) -> None:
        """The calls so far are final."""
        self._final, self._final_bytes, self._has_new = len(self._calls), self._bytes, False

    def undo(self) -> bool:
        """Forget the calls that are not final. Returns whether there were any."""
        had_new, self._has_new = self._has_new, False
        del self._calls[self._final :]
        self._memory.release(self._bytes - self._final_bytes)
        self._bytes = self._final_bytes
        return had_new

    def rewind(self) -> None:
        """The source starts again."""
        self._waiting = defaultdict(deque)
        for key, result in with_pauses(self._calls):
            self._waiting[key].append(result)

    def close(self) -> None:
        """Free the memory."""
        self._final = self._final_bytes = 0
        self._waiting = {}
        self.undo()
