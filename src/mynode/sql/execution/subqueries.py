"""Sub-queries that run for each row of their query, or once if they do not depend on the row.

The rows of a sub-query are digested, and the digest is combined with the outer row. For `x IN (SELECT a FROM u)`, the
digest is the set of all values of `a`, and each row only looks up its `x`. Digests are reused for outer rows with the
same values. If the set for IN outgrows memory, all rows are looked up together (see `partitions`).
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, nullcontext
from functools import partial, reduce
from itertools import chain, repeat
from operator import attrgetter, is_, itemgetter
from typing import Any, Final, TypeAlias

from msgspec.structs import replace

from mynode.base import intake
from mynode.base.frozen import Frozen
from mynode.base.limits import KEPT_DIGESTS, KEPT_DIGESTS_BYTES
from mynode.base.pausing import empty, with_pauses
from mynode.base.sql_errors import CardinalityError, SqlError
from mynode.sql import plan
from mynode.sql.execution.batched_subqueries import FEWEST_OUTER_ROWS, Answers
from mynode.sql.execution.compiler import RowsFunction
from mynode.sql.execution.context import Batches, ExecutionContext, Memory, PerRow, in_batches
from mynode.sql.execution.joins import Joining
from mynode.sql.execution.partitions import Answering, Entry, SpilledTable, entered
from mynode.sql.execution.runtime import Deferred, Unasked
from mynode.sql.execution.spool import Spool
from mynode.sql.functions.function import Implementation
from mynode.sql.plan.expressions import PlanColumn
from mynode.sql.plan.parts import outer_columns
from mynode.values.compare import exact, has_equal_forms
from mynode.values.nans import canonical
from mynode.values.sizes import estimated_bytes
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


class _SpilledSet:
    """The digest for IN, with one or more columns, in the temporary file."""

    def __init__(self, rows: Spool[Row], memory: Memory) -> None:
        self._rows = rows
        self._with_nulls: Spool[Row] = Spool(memory, spills=True)
        self._table = SpilledTable(memory)

    def fill(self) -> None:
        for batch in self._rows.batches():
            self._with_nulls.add([row for row in batch if None in row])
            entered(self._table, [tuple(map(canonical, row)) for row in batch if None not in row])

    def close(self) -> None:
        for part in (self._rows, self._with_nulls, self._table):
            part.close()

    def tested(self, batches: Iterable[list[Any]]) -> Iterator[list[Row]]:
        """The last value of each row is its operands, or their `Deferred` error. It is replaced by the result."""
        questions = ((batch, [None if type(row[-1]) is Deferred else row[-1] for row in batch]) for batch in batches)
        for batch, found in self._table.answered(questions, Answering(_are_known)):
            yield [
                (*row[:-1], is_known or self._unless_null(row[-1])) for row, is_known in zip(batch, found, strict=True)
            ]

    def contains(self, operands: Row) -> Any:
        """Like `tested`, for the operands of one row."""
        question: list[Any] = [(tuple(map(canonical, operands)),)]
        ((result,),) = chain.from_iterable(self.tested([question]))
        return result

    def _unless_null(self, operands: Any) -> Any:
        """The result for operands that equal no row: NULL if they might, but for a NULL on one side."""
        if type(operands) is Deferred:
            return operands
        for row in self._rows if None in operands else self._with_nulls.readable():
            pairs = zip(operands, map(canonical, row), strict=True)
            if all(mine is None or theirs is None or mine is theirs or mine == theirs for mine, theirs in pairs):
                return None
        return False


def _are_known(entries: Spool[Entry], keys: Spool[Any]) -> Iterator[bool]:
    known = {key for key, _ in entries}
    yield from map(known.__contains__, keys)
    empty(known)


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


def bindings_of(subquery: plan.QueryNode, columns: Sequence[PlanColumn], *, repeatable: bool) -> Bindings:
    """For outer rows with these columns."""
    used = sorted(outer_columns(subquery), key=attrgetter("id"))
    ordinals = {column: ordinal for ordinal, column in enumerate(columns)}
    return Bindings(
        tuple((column.id, ordinals[column]) for column in used if column in ordinals),
        tuple(column.id for column in used if column not in ordinals),
        repeatable,
        any(has_equal_forms(column.type) for column in used),
    )


class _Digests:
    """The digests of one sub-query in one execution, by the outer values for which it ran.

    Attributes:
        rows: the number of outer rows since the first of these digests.
    """

    __slots__ = ("_by_key", "_held_bytes", "_memory", "rows")

    def __init__(self, memory: Memory) -> None:
        self._by_key: dict[Hashable, Any] = {}
        self._held_bytes = 0
        self._memory = memory
        self.rows = 0

    def get(self, key: Hashable) -> Any:
        return self._by_key.get(key, _MISSING)

    def get_all(self, keys: Iterable[Hashable]) -> list[Any]:
        return list(map(self._by_key.get, keys, repeat(_MISSING)))

    def are_few(self) -> bool:
        """Whether most outer rows have needed no digest of their own."""
        return 2 * len(self._by_key) < self.rows

    def put(self, key: Hashable, digest: object, size_bytes: int) -> None:
        are_many = len(self._by_key) >= KEPT_DIGESTS
        if (self._memory.held_bytes if are_many else self._held_bytes) > KEPT_DIGESTS_BYTES:
            self._by_key.clear()
            self._memory.release(self._held_bytes)
            self._held_bytes = self.rows = 0
        elif are_many and not len(self._by_key) % _SAMPLED:
            size_bytes += _SAMPLED * (_ENTRY_BYTES + (estimated_bytes([key]) if type(key) is tuple else 0))
        self._memory.take(size_bytes)
        self._held_bytes += size_bytes
        self._by_key[key] = digest


_MISSING: Final = object()
_NOT_IN_MEMORY: Final = frozenset((type(_MISSING), _SpilledSet))
_ENTRY_BYTES: Final = 400
_SAMPLED: Final = 16
"""Measuring each key would take a third as long as a short sub-query."""
_BATCHES_AHEAD: Final = 15
"""If a third of a batch has used a lazy sub-query, it may run for all rows of so many further batches."""
_FIRST_ROWS: Final = 16


def with_subquery(
    subquery: Batches,
    asking: Asking,
    bindings: Bindings,
    for_many: Callable[[], Answers | None],
    *,
    deferred: bool,
    is_lazy: bool,
) -> Joining:
    """The given rows with the result of the sub-query as an additional last value.

    With `deferred`, an error of the sub-query becomes the value, and is raised only if the value is used.
    If it `is_lazy`, the sub-query runs only then, unless many rows use it and `for_many` is faster. The caller must
    use or drop the values before the next batch.
    `for_many` returns a way to run a repeatable sub-query for many rows at once, if there is one.
    """
    token = object()
    is_constant = not bindings.from_row and not bindings.from_outside

    def digest_for(key: Hashable, digests: _Digests, context: ExecutionContext) -> Any:
        if asking.most is not None:
            few = _first_rows(subquery, asking.most, context)
            digest, size_bytes = asking.digest(few), estimated_bytes(few)
        else:
            with ExitStack() as stack:
                rows: Spool[Row] = stack.enter_context(Spool(context.memory))
                for batch in subquery(context):
                    rows.add(batch)
                if asking.is_set and rows.spills:
                    digest = stack.enter_context(closing(_SpilledSet(rows, context.memory)))
                    digest.fill()
                    stack.pop_all()
                    if is_constant:
                        context.held.append(digest)
                        digests.put(key, digest, 0)
                    return digest
                digest, size_bytes = asking.digest(rows.readable()), rows.size_bytes if asking.is_set else 0
        if bindings.repeatable:
            digests.put(key, digest, size_bytes)
        return digest

    def with_operands(rows: list[Row], context: ExecutionContext) -> list[Row]:
        found: list[Any] = []
        for row in rows:
            try:
                (operands,) = asking.operands([row], context) if asking.operands else ((),)
                found.append((*row, tuple(map(canonical, operands))))
            except SqlError as error:
                if not deferred:
                    raise
                found.append((*row, Deferred(error)))
        return found

    def known_for(rows: list[Row], digests: _Digests, context: ExecutionContext, *, may_run: bool) -> list[Any]:
        """The digests for these rows, as far as they can be found together."""
        if is_constant:
            return [digests.get(())] * len(rows)
        if len(rows) >= FEWEST_OUTER_ROWS and bindings.repeatable and bindings.from_row:
            answers = for_many() if may_run else None
            if answers or digests.are_few():
                keys = _keys(rows, bindings, context)
                if answers:
                    _digest_together(dict(zip(keys, rows, strict=True)), answers, asking, digests, context)
                return digests.get_all(keys)
        return [_MISSING] * len(rows)

    def digest_of(row: Row, digests: _Digests, context: ExecutionContext) -> Any:
        key: Hashable = _bind(row, bindings, context)
        digest = digests.get(key := exact(key) if bindings.has_equal_forms else key)
        return digest_for(key, digests, context) if digest is _MISSING else digest

    def run(source: Iterable[list[Row]], context: ExecutionContext) -> Iterator[list[Row]]:
        digests = context.kept.get(token) or context.kept.setdefault(token, _Digests(context.memory))

        asked_rows = batches_ahead = 0

        def ask(row: Row) -> Any:
            nonlocal asked_rows
            asked_rows += 1
            operands = () if asking.operands is None else asking.operands([row], context)[0]
            if type(digest := digest_of(row, digests, context)) is not _SpilledSet:
                return asking.conclude(digest, operands)
            with closing(digest):
                return digest.contains(operands)

        batches = _with_short_start(source) if is_lazy else iter(source)
        for batch in batches:
            found = known_for(batch, digests, context, may_run=not is_lazy or batches_ahead > 0)
            digests.rows += len(batch)
            batches_ahead -= 1
            if asking.has_plain_operands and _NOT_IN_MEMORY.isdisjoint(map(type, found)):
                all_operands = repeat(()) if asking.operands is None else asking.operands(batch, context)
                results = with_pauses(map(asking.conclude, found, all_operands))
                yield [(*row, result) for row, result in zip(batch, results, strict=True)]
                continue
            if is_lazy:
                asked_rows = 0
                yield _with_unasked(batch, found, asking, ask)
                batches_ahead = _BATCHES_AHEAD if 3 * asked_rows > len(batch) else batches_ahead
                continue
            output: list[Row] = []
            limit, waiting = intake.batch_limit(), iter(batch)
            for row, known in zip(waiting, found, strict=False):
                if intake.read_bytes > limit:
                    yield output
                    output, limit = [], intake.batch_limit()
                try:
                    operands = () if asking.operands is None else asking.operands([row], context)[0]
                    digest = digest_of(row, digests, context) if known is _MISSING else known
                    result: Any = _MISSING if type(digest) is _SpilledSet else asking.conclude(digest, operands)
                except SqlError as error:
                    if not deferred:
                        raise
                    result = Deferred(error)
                if result is not _MISSING:
                    output.append((*row, result))
                    continue
                with nullcontext() if is_constant else closing(digest):
                    if bindings.from_row or not bindings.repeatable:
                        output.append((*row, digest.contains(operands)))
                        continue
                    asked: Iterable[list[Row]] = [[(*row, tuple(map(canonical, operands)))]]
                    rest = chain([list(waiting)], batches)
                    yield output
                    yield from digest.tested(chain(asked, (with_operands(rows, context) for rows in rest)))
                    return
            yield output

    return run


def _with_short_start(source: Iterable[list[Row]]) -> Iterator[list[Row]]:
    """The first few rows as a batch of their own, which shows how many use a lazy sub-query."""
    batches = iter(source)
    first = next(batches, [])
    yield from (first[:_FIRST_ROWS], first[_FIRST_ROWS:]) if len(first) > 2 * _FIRST_ROWS else (first,)
    yield from batches


def _with_unasked(rows: list[Row], digests: list[Any], asking: Asking, ask: Callable[[Row], Any]) -> list[Any]:
    """The rows with results that wait until they are used. Operands wait too, because they can fail."""
    if asking.operands is not None:
        return [(*row, Unasked(ask, row)) for row in rows]
    pairs = zip(rows, digests, strict=True)
    return [(*row, Unasked(ask, row) if each is _MISSING else asking.conclude(each, ())) for row, each in pairs]


def _digest_together(
    rows: dict[Hashable, Row], answers: Answers, asking: Asking, digests: _Digests, context: ExecutionContext
) -> None:
    """Add the missing digests for these outer rows, until `answers` stops or a batch's worth of bytes was read."""
    missing = [key for key in rows if digests.get(key) is _MISSING]
    waiting, limit = iter(missing), intake.batch_limit()
    for found in answers([rows[key] for key in missing], context) if len(missing) >= FEWEST_OUTER_ROWS else ():
        size_bytes = estimated_bytes(list(chain.from_iterable(found))) // len(found)
        try:
            for own, key in zip(found, waiting, strict=False):
                digests.put(key, asking.digest(own), size_bytes)
        except SqlError:
            return  # The run for that row raises it again, if its result is needed.
        if intake.read_bytes > limit:
            return


def _keys(rows: list[Row], bindings: Bindings, context: ExecutionContext) -> Sequence[Hashable]:
    """The keys of the digests for these outer rows."""
    own = [map(itemgetter(ordinal), rows) for _, ordinal in bindings.from_row]
    keys = with_pauses(zip(*own, *[repeat(context.outer[column]) for column in bindings.from_outside], strict=False))
    return list(map(exact, keys) if bindings.has_equal_forms else keys)


def _bind(row: Row, bindings: Bindings, context: ExecutionContext) -> Row:
    """Set the outer values for the sub-query. Returns all outer values that it uses."""
    outer = context.outer
    for column_id, ordinal in bindings.from_row:
        outer[column_id] = row[ordinal]
    return (*[row[ordinal] for _, ordinal in bindings.from_row], *[outer[column] for column in bindings.from_outside])


def _first_rows(subquery: Batches, most: int, context: ExecutionContext) -> list[Row]:
    """The rows of the sub-query, or at least `most` of them."""
    found: list[Row] = []
    for batch in subquery(context):
        found += batch
        if len(found) >= most:
            break
    return found


def on_demand(node: plan.InitPlan, source: Batches, result: Batches) -> Batches:
    """The rows of the source, which can call the node's function. That runs `result` if the outer row is new."""
    ids = [column.id for column in node.outer]
    has_operand = len(node.function.parameters) > len(ids)

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        last: tuple[Row, Any] | None = None

        def value(caller: ExecutionContext, arguments: Row) -> Any:
            nonlocal last
            if last is None or (ids and not all(map(is_, arguments, last[0]))):
                own = replace(caller, outer=dict(zip(ids, arguments, strict=False)))
                found: Any = _first_rows(result, 1, own)[0][0]
                last = arguments, found
            return last[1](arguments) if has_operand else last[1]

        context.kept[node.function.implementation] = value
        return source(context)

    return run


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
