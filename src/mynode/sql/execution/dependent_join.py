"""The dependent join: gives each row the result of a sub-query for the outer values in that row.

It takes some rows, and finds their distinct outer values that have no result yet. A flattened sub-query then runs once
for all of these, which are its domain (see `optimizer.unnest.push_domain`). Any other runs once for each. A run leaves
a digest of its rows (see `digests`), which later rows with the same values use again.

Invariants:

- The rows keep their order, and the sub-query does not run for a row that fails the guard.
- If the caller may stop early, the portions start small and double. With effects, each portion is one row.
- An error is raised only after all earlier rows were returned. So a portion that fails is tried again in halves, and
  so is one whose results are too large to hold.
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import ExitStack, closing, nullcontext
from itertools import chain, islice, repeat
from operator import is_
from typing import Any, Final

from msgspec.structs import replace

from mynode.base import intake
from mynode.base.errors import QueryMemoryError, TemporaryFileLimitError
from mynode.base.frozen import Frozen
from mynode.base.limits import DOMAIN_BYTES, KEPT_DIGESTS, KEPT_DIGESTS_BYTES
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import SerializationFailureError, SqlError
from mynode.sql.execution.compiler import Compiler, RowsFunction
from mynode.sql.execution.context import Batches, ExecutionContext, Memory, PerRow, in_batches
from mynode.sql.execution.digests import Asking, asking_for
from mynode.sql.execution.spilled_set import SpilledSet
from mynode.sql.execution.spool import Spool
from mynode.sql.physical import nodes as physical
from mynode.sql.plan import FIRST_DOMAIN
from mynode.sql.plan.expressions import PlanColumn, columns_of
from mynode.values.compare import exact, has_equal_forms
from mynode.values.nans import canonical
from mynode.values.sizes import estimated_bytes
from mynode.values.types import Row, Value

_ALL_ROWS: Final = sys.maxsize
_ENTRY_BYTES: Final = 200
_MISSING: Final = object()


def dependent_join(node: physical.Apply, source: Batches, subquery: Batches) -> Batches:
    """The rows of the source, with the result of the sub-query as an additional last value."""
    columns, token = node.input.columns, object()
    asking = asking_for(node.question, columns)
    guard = None if node.guard is None else Compiler(columns).positions(node.guard)
    values_of = Compiler(columns).rows(None, node.keys) if node.keys else _no_values
    is_exact = not any(has_equal_forms(each.type) for each in node.keys)

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        memo = context.kept.get(token) or context.kept.setdefault(token, _Memo(context.memory))
        return _Join(node, subquery, asking, guard, values_of, is_exact, memo, context).rows(source)

    return run


def _no_values(rows: Sequence[Row], _: object) -> list[Row]:
    return [()] * len(rows)


class _Memo:
    """The digests of one sub-query in one execution, by the outer values for which it ran."""

    __slots__ = ("_held_bytes", "_memory", "digests")

    def __init__(self, memory: Memory) -> None:
        self.digests: dict[Hashable, Any] = {}
        self._held_bytes = 0
        self._memory = memory

    def add(self, digests: dict[Hashable, Any], size_bytes: int) -> None:
        """Keep these, too. If the memo is full, it forgets all others."""
        are_many = len(self.digests) >= KEPT_DIGESTS
        if (self._memory.held_bytes if are_many else self._held_bytes) > KEPT_DIGESTS_BYTES:
            self.digests = {}
            self._memory.release(self._held_bytes)
            self._held_bytes = 0
        size_bytes += _ENTRY_BYTES * len(digests)
        self._memory.take(size_bytes)
        self._held_bytes += size_bytes
        self.digests.update(digests)


class _TooLargeError(Exception):
    """The results for a domain do not fit into `DOMAIN_BYTES`."""


class _Join(Frozen):
    """One run of the operator.

    Attributes:
        guard: returns the positions of the rows that need the sub-query.
        values_of: returns the outer values of each row.
        is_exact: whether equal outer values are the same in every respect, unlike `1 month` and `30 days`.
    """

    node: physical.Apply
    subquery: Batches
    asking: Asking
    guard: Callable[[Sequence[Row], ExecutionContext], list[int]] | None
    values_of: RowsFunction
    is_exact: bool
    memo: _Memo
    context: ExecutionContext

    def rows(self, source: Batches) -> Iterator[list[Row]]:
        node, batches = self.node, source(self.context)
        is_whole = node.is_read_whole or node.reads_ahead
        size, growth = (_ALL_ROWS, 1) if is_whole else (1, 1) if node.has_effects else (FIRST_DOMAIN, 2)
        for chunk in _chunks(batches) if node.reads_ahead else batches:
            done = 0
            while portion := chunk[done : done + size]:
                try:
                    asked = self._asked(portion)
                    spilled = self._spilled(portion[asked[0]]) if asked else None
                    for batch in () if spilled else intake.batches(self._answered(portion, asked)):
                        yield batch
                        done += len(batch)
                except (SqlError, QueryMemoryError, TemporaryFileLimitError, _TooLargeError) as error:
                    if len(portion) == 1 or node.has_effects or isinstance(error, SerializationFailureError):
                        raise
                    size, growth = len(portion) // 2, 2
                    continue
                if spilled:
                    with closing(spilled) if node.keys else nullcontext():
                        yield from self._looked_up(spilled, chain([chunk[done:]], batches))
                    return
                size = min(size * growth, _ALL_ROWS)

    def _asked(self, rows: list[Row]) -> Sequence[int]:
        return range(len(rows)) if self.guard is None else self.guard(rows, self.context)

    def _answered(self, rows: list[Row], asked: Sequence[int]) -> Iterator[Row]:
        """The rows with their results. A sub-query that is not flat runs when its row is taken from the iterator."""
        pause_if_due()
        results: Iterable[Value] = self._results(rows if len(asked) == len(rows) else [rows[at] for at in asked])
        if len(asked) < len(rows):
            found, wanted, unused = iter(results), set(asked), None if self.node.columns[-1].nullable else False
            results = (next(found) if at in wanted else unused for at in range(len(rows)))
        return ((*row, result) for row, result in zip(rows, results, strict=True))

    def _results(self, rows: list[Row]) -> Iterable[Value]:
        if not rows:
            return ()
        node, context = self.node, self.context
        operands = repeat(()) if self.asking.operands is None else self.asking.operands(rows, context)
        values = self.values_of(rows, context)
        keys: Sequence[Hashable] = values if self.is_exact else list(map(exact, with_pauses(values)))
        digests = list(map(self.memo.digests.get, with_pauses(keys), repeat(_MISSING)))
        missing = {key: each for key, each, digest in zip(keys, values, digests, strict=True) if digest is _MISSING}
        if node.is_flat and len(missing) > 1:
            digests = list(map(self._for_domain(missing).get, with_pauses(keys), digests))
        elif missing:
            return map(self._result, with_pauses(keys), values, operands)
        return map(self.asking.conclude, with_pauses(digests), operands)

    def _result(self, key: Hashable, values: Row, operands: Row) -> Any:
        if (digest := self.memo.digests.get(key, _MISSING)) is _MISSING:
            digest = self._for_one(key, values)
        if type(digest) is not SpilledSet:
            return self.asking.conclude(digest, operands)
        with closing(digest):
            return digest.contains(operands)

    def _for_domain(self, domain: dict[Hashable, Row]) -> dict[Hashable, Any]:
        """Runs the flattened sub-query for these outer values, and returns the digests for them."""
        asking, most, size_bytes = self.asking, self.asking.most or _ALL_ROWS, 0
        found: list[list[Row]] = [[] for _ in domain]
        for batch in self._flat_rows(domain.values()):
            rows = [row for row in batch if len(found[row[0]]) < most]
            if (size_bytes := size_bytes + estimated_bytes(rows)) > DOMAIN_BYTES:
                raise _TooLargeError
            for row in rows:
                found[row[0]].append(row[1:])
        digests = dict(zip(domain, map(asking.digest, with_pauses(found)), strict=True))
        self.memo.add(digests, size_bytes + estimated_bytes(list(domain.values())))
        return digests

    def _flat_rows(self, domain: Iterable[Row]) -> Iterator[list[Any]]:
        self.context.outer[self.node.outer[0]] = tuple([(at, *each) for at, each in enumerate(with_pauses(domain))])
        return self.subquery(self.context)

    def _for_one(self, key: Hashable, values: Row) -> Any:
        """Runs the sub-query and returns its digest. The caller must close a `SpilledSet` for outer values."""
        node, asking, context = self.node, self.asking, self.context
        batches: Iterator[list[Row]]
        if node.is_flat:
            batches = ([row[1:] for row in batch] for batch in self._flat_rows([values]))
        else:
            context.outer.update(zip(node.outer, values, strict=True))
            batches = self.subquery(context)
        if asking.most is not None:
            few = list(islice(chain.from_iterable(batches), asking.most))
            digest, size_bytes = asking.digest(few), estimated_bytes([values, *few])
        else:
            with ExitStack() as stack:
                rows: Spool[Row] = stack.enter_context(Spool(context.memory))
                for batch in batches:
                    rows.add(batch)
                if asking.is_set and rows.spills:
                    digest = stack.enter_context(closing(SpilledSet(rows, context.memory)))
                    digest.fill()
                    stack.pop_all()
                    if not values:
                        context.held.append(digest)
                        self.memo.add({key: digest}, 0)
                    return digest
                digest, size_bytes = asking.digest(rows.readable()), rows.size_bytes if asking.is_set else 0
        if node.is_repeatable:
            self.memo.add({key: digest}, size_bytes)
        return digest

    def _spilled(self, row: Row) -> SpilledSet | None:
        """The values after IN, if they are the same for all rows and have outgrown memory."""
        node = self.node
        if not self.asking.is_set or columns_of(node.keys) or not node.is_repeatable:
            return None
        values = self.values_of([row], self.context)[0]
        digest = self.memo.digests.get(key := values if self.is_exact else exact(values)) or self._for_one(key, values)
        return digest if type(digest) is SpilledSet else None

    def _looked_up(self, values: SpilledSet, batches: Iterable[list[Row]]) -> Iterator[list[Row]]:
        """All further rows, which a spilled set answers together."""

        def questions(rows: list[Row]) -> list[Row]:
            asked, operands_of = self._asked(rows), self.asking.operands
            assert operands_of is not None
            operands = dict(zip(asked, operands_of([rows[at] for at in asked], self.context), strict=True))
            return [(*row, (own := operands.get(at)) and tuple(map(canonical, own))) for at, row in enumerate(rows)]

        return values.tested(questions(rows) for batch in batches for rows in in_batches(batch))


def _chunks(batches: Iterable[list[Row]]) -> Iterator[list[Row]]:
    """The batches, joined until they fill `DOMAIN_BYTES`."""
    chunk: list[Row] = []
    size_bytes = 0
    for batch in batches:
        chunk += batch
        if (size_bytes := size_bytes + estimated_bytes(batch) + _ENTRY_BYTES * len(batch)) >= DOMAIN_BYTES:
            yield chunk
            chunk, size_bytes = [], 0
    yield chunk


def on_demand(node: physical.InitPlan, source: Batches, result: Batches) -> Batches:
    """The rows of the source, which can call the node's function. That runs `result` if the arguments are new."""
    ids = [column.id for column in node.outer]
    has_operand = len(node.function.parameters) > len(ids)

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        last: tuple[Row, Any] | None = None

        def value(caller: ExecutionContext, arguments: Row) -> Any:
            nonlocal last
            if last is None or (ids and (node.function.volatile or not all(map(is_, arguments, last[0])))):
                own = replace(caller, outer=dict(zip(ids, arguments, strict=False)))
                found: Any = next(chain.from_iterable(result(own)))[0]
                last = arguments, found
            return last[1](arguments) if has_operand else last[1]

        context.kept[node.function.implementation] = value
        return source(context)

    return run


def found_for_each(query: Batches, columns: Sequence[PlanColumn]) -> PerRow:
    """Runs a query for each changed row, for sub-queries in RETURNING and DO UPDATE.

    The columns of the changed row are outer values. The query sees the tables as they were before the statement.
    """
    ids = [column.id for column in columns]

    def run(rows: Sequence[Row], context: ExecutionContext) -> list[Row]:
        earlier = context.before_statement()
        found: list[Row] = []
        for row in rows:
            context.outer.update(zip(ids, row, strict=False))
            for batch in query(earlier):
                found += batch
        return found

    return run
