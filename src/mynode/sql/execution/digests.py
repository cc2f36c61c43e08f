"""How the rows of a sub-query become one value, for each kind of question.

The rows are digested, and the digest is combined with the outer row. For `x IN (SELECT a FROM u)`, the digest is the
set of all values of `a`, and each row only looks up its `x`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from functools import partial, reduce
from typing import Any, TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import CardinalityError
from mynode.sql.execution.compiler import RowsFunction
from mynode.sql.execution.context import in_batches
from mynode.sql.functions.function import Implementation
from mynode.values.nans import canonical
from mynode.values.types import Row, Value

Conclude: TypeAlias = Callable[[Any, Row], Any]
"""Computes the result from the digest of a sub-query's rows and the operands."""


Ordinals: TypeAlias = tuple[int, ...]


class Asking(Frozen):
    """How the rows of a sub-query become one value.

    Attributes:
        most: how many rows are enough for the result; None if all rows are needed.
        digest: computes the digest from the rows.
        conclude: computes the result from the digest and the operands.
        operands: computes the operands from rows of the outer query, such as `x` in `x IN (SELECT ...)`.
        is_set: the question is IN, so the digest has all rows. Other digests have at most two.
        has_plain_operands: they are only columns, so they neither fail nor have effects.
    """

    most: int | None
    digest: Callable[[Sequence[Row]], Any]
    conclude: Conclude
    operands: RowsFunction | None = None
    is_set: bool = False
    has_plain_operands: bool = True


def only_value() -> Asking:
    """The only value of the only row; raises `CardinalityError` if there are several rows."""
    return Asking(2, lambda rows: None if (row := _only(rows)) is None else row[0], lambda value, _: value)


def only_row() -> Asking:
    """The only row as a RECORD; raises `CardinalityError` if there are several rows."""
    return Asking(2, _only, lambda row, _: row)


def _only(rows: Sequence[Row]) -> Row | None:
    if len(rows) > 1:
        raise CardinalityError("more than one row returned by a subquery used as an expression")
    return rows[0] if rows else None


def any_row() -> Asking:
    """Whether there is a row."""
    return Asking(1, bool, lambda found, _: found)


class _Values(Frozen):
    """The values of a sub-query's rows without NULLs, and whether there was a NULL."""

    known: set[Value] | list[Value]
    has_null: bool


def member(operand: RowsFunction) -> Asking:
    """Whether the operand equals any value."""
    return Asking(None, _set_of, _contains, operand, is_set=True)


def membership() -> Asking:
    """Like `member`, but the result is a function of the operands. The values never spill."""
    return Asking(None, _set_of, lambda values, _: partial(_contains, values))


def _set_of(rows: Sequence[Row]) -> _Values:
    known = {canonical(row[0]) for row in with_pauses(rows)}
    has_null = None in known
    known.discard(None)
    return _Values(known, has_null)


def _contains(values: _Values, operands: Row) -> bool | None:
    (operand,) = operands
    if operand is None:
        return None if values.known or values.has_null else False
    return canonical(operand) in values.known or (None if values.has_null else False)


def member_row(operands: RowsFunction) -> Asking:
    """Whether the operands equal the values of any row."""

    def conclude(rows: _KnownRows, operands: Row) -> bool | None:
        return rows.has(tuple(map(canonical, operands)))

    return Asking(None, _KnownRows, conclude, operands, is_set=True)


class _KnownRows:
    """Tells whether a row equals one of the known rows. The result is NULL if it depends on a NULL.

    For example, if (1, 2) and (3, NULL) are known, then (1, 2) is TRUE, (3, 5) is NULL, and (4, 5) is FALSE.

    Known rows with NULLs in the same columns are in one set. To test a row against a set, only the columns in which
    neither has a NULL are compared. Each such projection of a set is computed once.
    """

    __slots__ = ("_by_nulls", "_cut")

    def __init__(self, rows: Sequence[Row]) -> None:
        self._by_nulls: defaultdict[Ordinals, set[Row]] = defaultdict(set)
        for row in with_pauses(rows):
            self._by_nulls[_nulls(row)].add(tuple(map(canonical, row)))
        self._cut: dict[tuple[Ordinals, Ordinals], set[Row]] = {}

    def has(self, row: Row) -> bool | None:
        nulls = _nulls(row)
        if not nulls and row in self._by_nulls.get((), ()):
            return True
        perhaps = (theirs for theirs in self._by_nulls if nulls or theirs)
        return None if any(self._may_have(row, nulls, theirs) for theirs in perhaps) else False

    def _may_have(self, row: Row, nulls: Ordinals, theirs: Ordinals) -> bool:
        compared = [ordinal for ordinal in range(len(row)) if ordinal not in nulls and ordinal not in theirs]
        if (nulls, theirs) not in self._cut:
            rows = with_pauses(self._by_nulls[theirs])
            self._cut[nulls, theirs] = {tuple([row[ordinal] for ordinal in compared]) for row in rows}
        return tuple([row[ordinal] for ordinal in compared]) in self._cut[nulls, theirs]


def _nulls(row: Row) -> Ordinals:
    """The ordinals of the NULLs in a row."""
    return tuple([ordinal for ordinal, value in enumerate(row) if value is None]) if None in row else ()


def any_beaten(operand: RowsFunction, compare: Implementation) -> Asking:
    """`operand < ANY (...)`, and the same with `<=`, `>` or `>=`. Only the greatest, or the least, value matters."""

    def deciding(known: list[Value]) -> list[Value]:
        return [reduce(lambda best, value: value if compare(best, value) else best, with_pauses(known))]

    return _any_match(operand, compare, deciding)


def any_other(operand: RowsFunction, differs: Implementation) -> Asking:
    """`operand <> ANY (...)`. Two different values are enough, because the operand cannot equal both."""

    def deciding(known: list[Value]) -> list[Value]:
        first = known[0]
        return [first, next((value for value in with_pauses(known) if differs(value, first)), first)]

    return _any_match(operand, differs, deciding)


def _any_match(
    operand: RowsFunction, compare: Implementation, deciding: Callable[[list[Value]], list[Value]]
) -> Asking:
    """Whether the comparison is TRUE for any value. `deciding` selects the few values that need testing."""

    def digest(rows: Sequence[Row]) -> _Values:
        known: list[Value] = []
        has_null = False
        for batch in in_batches(rows):
            values: list[Value] = [row[0] for row in batch if row[0] is not None]
            known = deciding(known + values) if values else known
            has_null |= len(values) < len(batch)
        return _Values(known, has_null)

    def conclude(values: _Values, operands: Row) -> bool | None:
        (operand,) = operands
        if operand is None:
            return None if values.known or values.has_null else False
        return any(compare(operand, value) for value in values.known) or (None if values.has_null else False)

    return Asking(None, digest, conclude, operand)
