"""Sub-queries that run for each row of their query, or once if they do not depend on the row.

The rows of a sub-query are digested, and the digest is combined with the outer row. For `x IN (SELECT a FROM u)`, the
digest is the set of all values of `a`, and each row only looks up its `x`. Digests are reused for outer rows with the
same values.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterator, Sequence
from functools import reduce
from typing import Any, Final, TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.limits import KEPT_DIGESTS, KEPT_DIGESTS_BYTES
from mynode.base.pausing import empty, with_pauses
from mynode.base.sql_errors import CardinalityError, SqlError
from mynode.sql.execution.compiler import RowsFunction
from mynode.sql.execution.context import Batches, ExecutionContext, PerRow
from mynode.sql.execution.runtime import Deferred, canonical
from mynode.sql.functions.function import Implementation
from mynode.sql.plan.expressions import PlanColumn
from mynode.values.compare import exact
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
    """

    most: int | None
    digest: Callable[[list[Row]], Any]
    conclude: Conclude
    operands: RowsFunction | None = None


def only_value() -> Asking:
    """The only value of the only row; raises `CardinalityError` if there are several rows."""
    return Asking(2, lambda rows: None if (row := _only(rows)) is None else row[0], lambda value, _: value)


def only_row() -> Asking:
    """The only row as a RECORD; raises `CardinalityError` if there are several rows."""
    return Asking(2, _only, lambda row, _: row)


def _only(rows: list[Row]) -> Row | None:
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

    def digest(rows: list[Row]) -> _Values:
        known = {canonical(row[0]) for row in with_pauses(rows)}
        has_null = None in known
        known.discard(None)
        return _Values(known, has_null)

    def conclude(values: _Values, operands: Row) -> bool | None:
        (operand,) = operands
        if operand is None:
            return None if values.known or values.has_null else False
        return canonical(operand) in values.known or (None if values.has_null else False)

    return Asking(None, digest, conclude, operand)


def member_row(operands: RowsFunction) -> Asking:
    """Whether the operands equal the values of any row."""

    def conclude(rows: _KnownRows, operands: Row) -> bool | None:
        return rows.has(tuple(map(canonical, operands)))

    return Asking(None, _KnownRows, conclude, operands)


class _KnownRows:
    """Tells whether a row equals one of the known rows. The result is NULL if it depends on a NULL.

    For example, if (1, 2) and (3, NULL) are known, then (1, 2) is TRUE, (3, 5) is NULL, and (4, 5) is FALSE.

    Known rows with NULLs in the same columns are in one set. To test a row against a set, only the columns in which
    neither has a NULL are compared. Each such projection of a set is computed once.
    """

    __slots__ = ("_by_nulls", "_cut")

    def __init__(self, rows: list[Row]) -> None:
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

    def digest(rows: list[Row]) -> _Values:
        known: list[Value] = [row[0] for row in with_pauses(rows) if row[0] is not None]
        return _Values(deciding(known) if known else known, has_null=len(known) < len(rows))

    def conclude(values: _Values, operands: Row) -> bool | None:
        (operand,) = operands
        if operand is None:
            return None if values.known or values.has_null else False
        return any(compare(operand, value) for value in values.known) or (None if values.has_null else False)

    return Asking(None, digest, conclude, operand)


class Bindings(Frozen):
    """The outer values that a sub-query uses.

    Attributes:
        from_row: the columns of the row for which it runs: their ids and their ordinals in the row.
        from_outside: the ids of columns of queries farther out.
        repeatable: whether the result can be reused for rows with the same values.
        has_equal_forms: whether values that are equal can still differ, like `1 month` and `30 days`.
    """

    from_row: tuple[tuple[int, int], ...]
    from_outside: tuple[int, ...]
    repeatable: bool
    has_equal_forms: bool


class _Digests:
    """The digests of one sub-query in one execution, by the outer values for which it ran."""

    __slots__ = ("_by_key", "_held_bytes")

    def __init__(self) -> None:
        self._by_key: dict[Hashable, Any] = {}
        self._held_bytes = 0

    def get(self, key: Hashable) -> Any:
        return self._by_key.get(key, _MISSING)

    def put(self, key: Hashable, digest: object, rows: Sequence[Row], context: ExecutionContext) -> None:
        if len(self._by_key) >= KEPT_DIGESTS or self._held_bytes > KEPT_DIGESTS_BYTES:
            self._by_key.clear()
            context.memory.release(self._held_bytes)
            self._held_bytes = 0
        self._held_bytes += context.memory.keep(rows)
        self._by_key[key] = digest


_MISSING: Final = object()


def with_subquery(source: Batches, subquery: Batches, asking: Asking, bindings: Bindings, *, deferred: bool) -> Batches:
    """The rows of the source with the result of the sub-query as an additional last value.

    With `deferred`, an error of the sub-query becomes the value, and is raised only if the value is used.
    """
    token = object()

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        digests = context.kept.setdefault(token, _Digests())
        for batch in source(context):
            output: list[Row] = []
            for row in batch:
                try:
                    operands = () if asking.operands is None else asking.operands([row], context)[0]
                    key: Hashable = _bind(row, bindings, context)
                    key = exact(key) if bindings.has_equal_forms else key
                    digest = digests.get(key)
                    if digest is _MISSING:
                        found = _found(subquery, asking.most, context)
                        digest = asking.digest(found)
                        if bindings.repeatable:
                            digests.put(key, digest, found, context)
                        empty(found)
                    result: Any = asking.conclude(digest, operands)
                except SqlError as error:
                    if not deferred:
                        raise
                    result = Deferred(error)
                output.append((*row, result))
            yield output

    return run


def _bind(row: Row, bindings: Bindings, context: ExecutionContext) -> Row:
    """Set the outer values for the sub-query. Returns all outer values that it uses."""
    outer = context.outer
    for column_id, ordinal in bindings.from_row:
        outer[column_id] = row[ordinal]
    return (*[row[ordinal] for _, ordinal in bindings.from_row], *[outer[column] for column in bindings.from_outside])


def _found(subquery: Batches, most: int | None, context: ExecutionContext) -> list[Row]:
    """The rows of the sub-query, or at least `most` of them."""
    found: list[Row] = []
    with context.memory.holder() as hold:
        for batch in subquery(context):
            hold(batch)
            found += batch
            if most is not None and len(found) >= most:
                break
    return found


def found_for_each(query: Batches, columns: Sequence[PlanColumn]) -> PerRow:
    """Runs a query for each changed row, for sub-queries in RETURNING and DO UPDATE.

    The columns of the changed row are outer values. The query sees the tables as they were before the statement.
    """
    ordinals = [(column.id, ordinal) for ordinal, column in enumerate(columns)]

    def run(rows: Sequence[Row], context: ExecutionContext) -> list[Row]:
        earlier = context.before_statement()
        found: list[Row] = []
        for row in rows:
            for column_id, ordinal in ordinals:
                context.outer[column_id] = row[ordinal]
            for batch in query(earlier):
                found += batch
        return found

    return run
