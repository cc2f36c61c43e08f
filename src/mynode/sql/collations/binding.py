"""Which collation an operation uses: one that COLLATE names, or else the one that its operands have."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import lru_cache
from typing import Any, Final

from mynode.base.sql_errors import CollationMismatchError, FeatureNotSupportedError
from mynode.sql.binding.typed_calls import TypedCalls
from mynode.sql.functions.function import Function
from mynode.sql.plan.expressions import Call, Expression, walk
from mynode.values.arrays import change_elements
from mynode.values.casts import CastLevel
from mynode.values.citext import Collated
from mynode.values.late.collations import collator
from mynode.values.types import TEXT, TEXTS, UNKNOWN, Collating, Row, SqlType, collated, uncollated

_SEARCHES: Final = frozenset(("position", "replace", "split_part", "starts_with", "string_to_array", "strpos", "^@"))
_PATTERNS: Final = ("~", "!~", "like", "ilike", "similar", "regexp_")
"""How the names of operators and functions begin that match patterns."""
_KEPT_FUNCTIONS: Final = 1_024


def with_collation(calls: TypedCalls, operand: Expression, collation: Collating | None) -> Expression:
    """A text with this collation instead of its own. Other values stay as they are."""
    plain = uncollated(operand.type)
    if collation is None:
        return operand if plain is operand.type else calls.coerced(operand, plain, CastLevel.IMPLICIT, 0)
    if plain not in (*TEXTS, UNKNOWN):
        return operand
    return calls.coerced(operand, collated(TEXT, collation), CastLevel.EXPLICIT, 0)


def agreed(calls: TypedCalls, operands: Sequence[Expression]) -> Sequence[Expression]:
    """The operands with the collation that COLLATE has given to any of them. Raises `CollationMismatchError`."""
    named = {found.type.collation for operand in operands if (found := _outermost_collate(calls, operand))}
    if len(named) > 1:
        raise CollationMismatchError("collation mismatch between explicit collations")
    return [with_collation(calls, operand, *named) for operand in operands] if named else operands


def _outermost_collate(calls: TypedCalls, operand: Expression) -> Expression | None:
    return next((node for node in walk(operand) if any(node is each for each in calls.collated)), None)


def on_plain_texts(
    calls: TypedCalls, name: str, operands: Sequence[Expression], bind: Callable[[Sequence[Expression]], Call]
) -> Call:
    """The call that `bind` makes of the operands without collations. A resulting text gets their collation back."""
    found = {each.type.collation for each in operands if each.type.collation is not None}
    collation = found.pop() if len(found) == 1 else None
    if collation is not None and "d" not in collation.rules and (name in _SEARCHES or name.startswith(_PATTERNS)):
        raise FeatureNotSupportedError(
            "nondeterministic collations are not supported for LIKE, regular expressions and substring searches",
            hint='Add COLLATE "C" to the operand.',
        )
    call = bind([with_collation(calls, each, None) for each in operands])
    if collation is None or call.type is not TEXT or call.function.rows is not None:
        return call
    return Call(_collating(call.function, collation), call.arguments)


@lru_cache(_KEPT_FUNCTIONS)
def _collating(function: Function, collation: Collating) -> Function:
    collate, work = collator(collation.rules), function.implementation

    def call(*arguments: object) -> Collated | None:
        text = work(*arguments)
        return None if text is None else collate(str(text))

    return replace(function, result=collated(TEXT, collation), implementation=call, inline=None)


def plain_rows(types: Sequence[SqlType]) -> Callable[[Row], Row]:
    """The function that takes the collations off a row of these types."""
    changes = [_same if type_.collation is None else _plain for type_ in types]
    return lambda row: tuple([change(value) for change, value in zip(changes, row, strict=False)])


def _same(value: Any) -> Any:
    return value


def _plain(value: Any) -> Any:
    return None if value is None else change_elements(value, str) if isinstance(value, tuple) else str(value)
