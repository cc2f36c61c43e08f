"""Sub-queries that run for each row of their query, or once if they do not depend on the row.

Each run leaves a digest of its rows (see `digests`), which is reused for outer rows with the same values.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, nullcontext
from itertools import chain, repeat
from operator import attrgetter, is_, itemgetter
from typing import Any, Final

from msgspec.structs import replace

from mynode.base import intake
from mynode.base.frozen import Frozen
from mynode.base.limits import KEPT_DIGESTS, KEPT_DIGESTS_BYTES
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import SqlError
from mynode.sql import plan
from mynode.sql.execution.batched_subqueries import FEWEST_OUTER_ROWS, Answers
from mynode.sql.execution.context import Batches, ExecutionContext, Memory, PerRow
from mynode.sql.execution.digests import Asking
from mynode.sql.execution.joins import Joining
from mynode.sql.execution.runtime import Deferred, Unasked
from mynode.sql.execution.spilled_set import SpilledSet
from mynode.sql.execution.spool import Spool
from mynode.sql.physical import nodes as physical
from mynode.sql.plan.expressions import PlanColumn
from mynode.sql.plan.parts import outer_columns
from mynode.values.compare import exact, has_equal_forms
from mynode.values.nans import canonical
from mynode.values.sizes import estimated_bytes
from mynode.values.types import Row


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

    @property
    def is_constant(self) -> bool:
        """Whether it uses no outer value."""
        return not self.from_row and not self.from_outside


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
_NOT_IN_MEMORY: Final = frozenset((type(_MISSING), SpilledSet))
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

    def run(source: Iterable[list[Row]], context: ExecutionContext) -> Iterator[list[Row]]:
        digests = context.kept.get(token) or context.kept.setdefault(token, _Digests(context.memory))
        runs = _Runs(subquery, asking, bindings, digests, context)
        return _lazily(runs, source, for_many) if is_lazy else _eagerly(runs, source, for_many, deferred=deferred)

    return run


class _Runs(Frozen):
    """Finds the digests of one sub-query for outer rows, and runs it for those that are missing."""

    subquery: Batches
    asking: Asking
    bindings: Bindings
    digests: _Digests
    context: ExecutionContext

    def known_for(self, rows: list[Row], for_many: Callable[[], Answers | None] | None) -> list[Any]:
        """The digests for these rows, as far as they can be found together; otherwise `_MISSING`."""
        bindings, digests = self.bindings, self.digests
        found = [digests.get(()) if bindings.is_constant else _MISSING] * len(rows)
        if len(rows) > 1 and bindings.repeatable and bindings.from_outside and not bindings.from_row:
            (key,) = _keys(rows[:1], bindings, self.context)
            found = [digests.get(key)] * len(rows)
        elif len(rows) >= FEWEST_OUTER_ROWS and bindings.repeatable and bindings.from_row:
            answers = for_many and for_many()
            if answers or digests.are_few():
                keys = _keys(rows, bindings, self.context)
                if answers:
                    self._run_together(dict(zip(keys, rows, strict=True)), answers)
                found = digests.get_all(keys)
        digests.rows += len(rows)
        return found

    def digest_of(self, row: Row) -> Any:
        """The caller must close a `SpilledSet`, unless the sub-query is constant."""
        key: Hashable = _bind(row, self.bindings, self.context)
        digest = self.digests.get(key := exact(key) if self.bindings.has_equal_forms else key)
        return self._run(key) if digest is _MISSING else digest

    def operands_of(self, row: Row) -> Row:
        return () if (operands := self.asking.operands) is None else operands([row], self.context)[0]

    def concluded(self, rows: list[Row], digests: list[Any]) -> list[Row] | None:
        """The rows with their results, if nothing has to run and nothing can fail."""
        asking = self.asking
        if not asking.has_plain_operands or not _NOT_IN_MEMORY.isdisjoint(map(type, digests)):
            return None
        operands = repeat(()) if asking.operands is None else asking.operands(rows, self.context)
        results = with_pauses(map(asking.conclude, digests, operands))
        return [(*row, result) for row, result in zip(rows, results, strict=True)]

    def _run(self, key: Hashable) -> Any:
        asking, context = self.asking, self.context
        if asking.most is not None:
            few = _first_rows(self.subquery, asking.most, context)
            digest, size_bytes = asking.digest(few), estimated_bytes(few)
        else:
            with ExitStack() as stack:
                rows: Spool[Row] = stack.enter_context(Spool(context.memory))
                for batch in self.subquery(context):
                    rows.add(batch)
                if asking.is_set and rows.spills:
                    digest = stack.enter_context(closing(SpilledSet(rows, context.memory)))
                    digest.fill()
                    stack.pop_all()
                    if self.bindings.is_constant:
                        context.held.append(digest)
                        self.digests.put(key, digest, 0)
                    return digest
                digest, size_bytes = asking.digest(rows.readable()), rows.size_bytes if asking.is_set else 0
        if self.bindings.repeatable:
            self.digests.put(key, digest, size_bytes)
        return digest

    def _run_together(self, rows: dict[Hashable, Row], answers: Answers) -> None:
        """Add the missing digests for these outer rows, until `answers` stops or a batch's worth of bytes was read."""
        missing = [key for key in rows if self.digests.get(key) is _MISSING]
        waiting, limit = iter(missing), intake.batch_limit()
        for found in answers([rows[key] for key in missing], self.context) if len(missing) >= FEWEST_OUTER_ROWS else ():
            size_bytes = estimated_bytes(list(chain.from_iterable(found))) // len(found)
            try:
                for own, key in zip(found, waiting, strict=False):
                    self.digests.put(key, self.asking.digest(own), size_bytes)
            except SqlError:
                return  # The run for that row raises it again, if its result is needed.
            if intake.read_bytes > limit:
                return


def _eagerly(
    runs: _Runs, source: Iterable[list[Row]], for_many: Callable[[], Answers | None], *, deferred: bool
) -> Iterator[list[Row]]:
    """Each row with its result. A batch is cut once its runs have read a batch's worth of bytes."""
    batches, bindings, conclude = iter(source), runs.bindings, runs.asking.conclude
    for batch in batches:
        found = runs.known_for(batch, for_many)
        if (whole := runs.concluded(batch, found)) is not None:
            yield whole
            continue
        output: list[Any] = []
        limit, waiting = intake.batch_limit(), iter(batch)
        for row, known in zip(waiting, found, strict=False):
            if intake.read_bytes > limit:
                yield output
                output, limit = [], intake.batch_limit()
            try:
                operands = runs.operands_of(row)
                digest = runs.digest_of(row) if known is _MISSING else known
                if type(digest) is not SpilledSet:
                    output.append((*row, conclude(digest, operands)))
                    continue
            except SqlError as error:
                if not deferred:
                    raise
                output.append((*row, Deferred(error)))
                continue
            with nullcontext() if bindings.is_constant else closing(digest):
                if bindings.from_row or not bindings.repeatable:
                    output.append((*row, digest.contains(operands)))
                    continue
                yield output  # The set is the same for all further rows, so they are looked up together.
                rest = (_with_operands(runs, rows, deferred=deferred) for rows in chain([list(waiting)], batches))
                yield from digest.tested(chain([[(*row, tuple(map(canonical, operands)))]], rest))
                return
        yield output


def _with_operands(runs: _Runs, rows: list[Row], *, deferred: bool) -> list[Row]:
    """The rows as `SpilledSet.tested` takes them."""
    found: list[Any] = []
    for row in rows:
        try:
            found.append((*row, tuple(map(canonical, runs.operands_of(row)))))
        except SqlError as error:
            if not deferred:
                raise
            found.append((*row, Deferred(error)))
    return found


def _lazily(runs: _Runs, source: Iterable[list[Row]], for_many: Callable[[], Answers | None]) -> Iterator[list[Any]]:
    """The rows with results that wait until they are used. Operands wait too, because they can fail."""
    asking = runs.asking
    asked_rows = batches_ahead = 0

    def ask(row: Row) -> Any:
        nonlocal asked_rows
        asked_rows += 1
        operands = runs.operands_of(row)
        if type(digest := runs.digest_of(row)) is not SpilledSet:
            return asking.conclude(digest, operands)
        with closing(digest):
            return digest.contains(operands)

    for batch in _with_short_start(source):
        found = runs.known_for(batch, for_many if batches_ahead > 0 else None)
        asked_rows, batches_ahead = 0, batches_ahead - 1
        yield runs.concluded(batch, found) or [
            (*row, Unasked(ask, row) if each is _MISSING or asking.operands else asking.conclude(each, ()))
            for row, each in zip(batch, found, strict=True)
        ]
        batches_ahead = _BATCHES_AHEAD if 3 * asked_rows > len(batch) else batches_ahead


def _with_short_start(source: Iterable[list[Row]]) -> Iterator[list[Row]]:
    """The first few rows as a batch of their own, which shows how many use a lazy sub-query."""
    batches = iter(source)
    first = next(batches, [])
    yield from (first[:_FIRST_ROWS], first[_FIRST_ROWS:]) if len(first) > 2 * _FIRST_ROWS else (first,)
    yield from batches


def _keys(rows: list[Row], bindings: Bindings, context: ExecutionContext) -> Sequence[Hashable]:
    """The keys of the digests for these outer rows."""
    own = [map(itemgetter(ordinal), rows) for _, ordinal in bindings.from_row]
    others = [repeat(context.outer[column], len(rows)) for column in bindings.from_outside]
    keys = with_pauses(zip(*own, *others, strict=False))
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


def on_demand(node: physical.InitPlan, source: Batches, result: Batches) -> Batches:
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
