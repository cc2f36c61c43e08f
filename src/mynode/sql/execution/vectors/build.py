"""Builds the operators on vectors for a part of a plan, and connects them with the operators on rows around them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence, Set, Sized
from dataclasses import replace
from functools import cache, partial
from itertools import chain
from typing import Any, Final, Protocol

import numpy as np

from mynode.base.invariant import unreachable
from mynode.relation.paths import KeyLimits
from mynode.relation.rows import TableRows
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import Batches, ExecutionContext, Source
from mynode.sql.execution.joins import Joining, lookup_joined
from mynode.sql.execution.long_scans import KeyFinder
from mynode.sql.execution.operators import behind, checked_counts
from mynode.sql.execution.scan import Ranges
from mynode.sql.execution.sort import limits_of, rows_wanted
from mynode.sql.execution.vectors.choice import (
    Instead,
    fetches_many,
    has_vector_form,
    is_settled,
    lookup_of,
    sorts_groups,
)
from mynode.sql.execution.vectors.columns import (
    Batch,
    Objects,
    Vectors,
    enlarged,
    repeated,
)
from mynode.sql.execution.vectors.conversion import from_rows, to_rows
from mynode.sql.execution.vectors.export import exported as exported
from mynode.sql.execution.vectors.expressions import Computed, evaluator, tester
from mynode.sql.execution.vectors.hashed_groups import HashedAggregation
from mynode.sql.execution.vectors.joins import HashJoin, Side, scanned_or_looked_up
from mynode.sql.execution.vectors.passes import Pass
from mynode.sql.execution.vectors.scan import ColumnScan, ScanChoice, Sieve
from mynode.sql.execution.vectors.set_operations import counted
from mynode.sql.execution.vectors.sizes import BULKY_BYTES, object_bytes
from mynode.sql.execution.vectors.sorted_groups import SortedAggregation
from mynode.sql.execution.vectors.sorting import Sort
from mynode.sql.execution.vectors.spilling import for_readers
from mynode.sql.execution.with_queries import WithQuery, offered, scanned, shared
from mynode.sql.optimizer.costs import left_goes_first
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.optimizer.loose_bounds import loose_bounds
from mynode.sql.optimizer.rewriting import change_inputs
from mynode.sql.optimizer.usable_paths import keys_of
from mynode.sql.optimizer.use_index import without_index
from mynode.sql.plan.expressions import (
    ColumnValue,
    Expression,
    PlanColumn,
    as_inner,
    columns_of,
    conjunction,
    conjuncts,
)
from mynode.sql.plan.parts import expressions, outer_columns, table_scans
from mynode.values.types import Row

_FEW: Final = 0.25
"""A filter that keeps a smaller share of the rows is worth testing twice, as a `Sieve`."""


class RowBuilder(Protocol):
    """The builder of the operators on rows."""

    tables: dict[Any, TableRows]

    @property
    def measures(self) -> bool:
        """Whether the statement is an EXPLAIN ANALYZE."""

    def query(self, node: plan.QueryNode) -> Batches:
        """The operator of a node."""

    def ranges(self, node: plan.Scan) -> Ranges:
        """The ranges of keys that a scan reads."""

    def or_table[B: Sized](self, scan: plan.Scan, by_table: Callable[[], Instead[B]], usual: Source[B]) -> Source[B]:
        """An operator that can read the whole table instead of the scan's index."""

    def for_partition(self, table: Table) -> RowBuilder:
        """A builder for the plan of a partition."""

    def measured[B: Sized](self, operator: Source[B], node: plan.QueryNode) -> Source[B]:
        """The operator, with its rows and its time counted if the statement is an EXPLAIN ANALYZE."""


def as_rows(node: plan.QueryNode, builder: RowBuilder) -> Batches:
    """An operator on rows for a node with a vector form, or for a sort of one. Columns that nothing uses are NULL."""
    if isinstance(node, plan.Sort):
        return _sorted(node, builder)
    source = _Builder(builder).operator(node, _used(node))
    return lambda context: to_rows(source(context), node.columns)


def with_query(node: plan.With, builder: RowBuilder) -> WithQuery:
    """For the query of a `With`, if its top node has a vector form. Its rows are kept as vectors."""
    columns = node.query.columns
    source, ids = _Builder(builder).input(node.query, set(columns)), _ids(columns)

    def compact(context: ExecutionContext) -> Iterator[list[Batch]]:
        return ([batch.compact(ids)] for batch in enlarged(source(context), ids))

    kept = shared(compact, (Batch, node.key), (), for_readers, at_once=1)

    def vectors(context: ExecutionContext) -> Iterator[Batch]:
        return chain.from_iterable(kept(context))

    return WithQuery(columns, lambda context: to_rows(vectors(context), columns), vectors)


def _with_scan(node: plan.WithScan, wanted: Set[PlanColumn]) -> Vectors:
    own = {column.id: id_ for column, id_ in zip(node.columns, node.picked, strict=True) if column in wanted}
    rows = scanned(node)

    def run(context: ExecutionContext) -> Iterator[Batch]:
        vectors = offered(node.key, context).vectors
        if vectors is None:
            return from_rows(rows(context), node.columns, wanted)
        return (Batch(len(batch), {new: batch[old] for new, old in own.items()}) for batch in vectors(context))

    return run


def _sorted(node: plan.Sort, builder: RowBuilder) -> Batches:
    used, limits = _used(node), limits_of(node)
    source, sort = (
        _Builder(builder).input(node.input, used),
        Sort(node.keys, node.columns, used, has_ties=node.has_ties),
    )
    return lambda context: sort.rows(_later(source, context), limits and rows_wanted(limits(context)), context)


def aggregating_rows(node: plan.Aggregation) -> Joining:
    """For an aggregation that `choice.sorts_groups`, and whose input has already begun to return rows."""
    aggregation, columns, used = SortedAggregation(node), node.input.columns, columns_of(expressions(node))
    return lambda rows, context: to_rows(aggregation.run(from_rows(rows, columns, used), context), node.columns)


def key_finder(node: plan.Scan, table: TableRows, condition: Expression) -> KeyFinder:
    """For a scan by rows of which few pass the condition; see `long_scans`."""
    tested = columns_of([condition])
    ordinals = {column.id: ordinal for ordinal, column in enumerate(node.table_columns) if column in tested}
    scan = ColumnScan(table, ordinals, (table.low, table.high), keeps_cuts=False)
    return partial(scan.passing_keys, Sieve(tester(condition), list(ordinals), id(node), is_bulky=True))


def instead_of_index(node: plan.QueryNode, builder: RowBuilder) -> Instead[list[Row]]:
    """Like `as_rows`, for a part that `choice.fetches_many` rows. It reads their whole table, unrecorded."""
    source = _instead_of_index(node, _used(node), builder)
    return lambda us, context: None if (batches := source(us, context)) is None else to_rows(batches, node.columns)


def _instead_of_index(node: plan.QueryNode, wanted: Set[PlanColumn], builder: RowBuilder) -> Instead[Batch]:
    whole, vectors = _from_table(node), _Builder(builder)
    source = vectors.operator(whole, wanted)
    scan, table_rows = vectors.scans[0]
    scan.is_recorded, choice = False, ScanChoice(scan, table_rows)
    return lambda us, context: _later(source, context) if choice.is_worth(us, context) else None


def _from_table(node: plan.QueryNode) -> plan.QueryNode:
    """The part without its index. A prefix such as `LIKE 'a%'` is tested first, because it may guard a cast."""
    if isinstance(node, plan.Filter) and isinstance(scan := node.input, plan.Scan) and scan.path is not None:
        loose = loose_bounds(scan, keys_of(scan, scan.path), conjuncts(node.condition))
        guards = dict.fromkeys(each.source for each in loose)
        node = replace(node, input=replace(scan, settled=(*scan.settled, *guards)))
    whole = without_index(node)
    return change_inputs(node, _from_table) if whole is node else whole


def joining_rows(node: plan.LookupJoin, builder: RowBuilder) -> Joining:
    """Like `as_rows`, for a join whose left side has already begun to return rows."""
    join, columns = _Builder(builder).lookup_join(node, _used(node))
    return lambda left, context: to_rows(join(from_rows(left, node.left.columns, columns), context), node.columns)


def _used(node: plan.QueryNode) -> set[PlanColumn]:
    """The node's columns, without those of scans that the plan does not use."""
    scans = table_scans(node)
    return set(node.columns) - {scan.table_columns[ordinal] for scan in scans for ordinal in scan.unused}


def _ids(columns: Iterable[PlanColumn]) -> set[int]:
    return {column.id for column in columns}


class _Builder:
    """Each method gets the columns that are wanted of its node, and its operator returns at least these."""

    def __init__(self, rows: RowBuilder) -> None:
        self._rows = rows
        self._sieves: dict[int, Sieve] = {}
        self.scans: list[tuple[ColumnScan, float]] = []
        """Each with the rows of its table."""

    def input(self, node: plan.QueryNode, needed: Set[PlanColumn]) -> Vectors:
        wanted = needed & set(node.columns)
        if has_vector_form(node):
            operator: Vectors = self._rows.measured(self.operator(node, wanted), node)
            return operator
        source = self._rows.query(node)

        def converted(context: ExecutionContext) -> Iterator[Batch]:
            return from_rows(source(context), node.columns, wanted)

        if isinstance(node, plan.Scan) and fetches_many(node) and is_settled(node):
            return self._rows.or_table(node, lambda: _instead_of_index(node, wanted, self._rows), converted)
        return converted

    def operator(self, node: plan.QueryNode, wanted: Set[PlanColumn]) -> Vectors:
        match node:
            case plan.Scan(partitions=partitions) if partitions is not None:
                return partitions.operator(
                    lambda own, table: _Builder(self._rows.for_partition(table))._renamed(own, own.columns, wanted)
                )
            case plan.Scan():
                scan, ranges = self._scan(node, wanted), self._rows.ranges(node)
                scan.sieve = self._sieves.get(id(node))
                self.scans.append((scan, node.table_rows))
                return lambda context: (batch for each in ranges(context) for batch in scan.batches(each, context))
            case plan.WithScan():
                return _with_scan(node, wanted)
            case plan.Barrier():
                return behind(node, self.input(node.input, wanted))
            case plan.Filter():
                return self._filter(node, wanted)
            case plan.Project():
                return self._project(node)
            case plan.Limit():
                return _after_offset(node, self.input(node.input, wanted))
            case plan.Distinct():
                keys = {column.id: ColumnValue(column) for column in node.columns}
                return _grouped(HashedAggregation(keys, {}).run, self.input(node.input, set(node.columns)))
            case plan.Aggregation():
                return self._aggregation(node)
            case plan.Join():
                join, needed = _hash_join(node, node.keys, node.condition, node.right.columns, wanted)
                left, right = self.input(node.left, needed), self.input(node.right, needed)
                if left_goes_first(node):
                    return lambda context: _unless_empty(join, left(context), right, context)
                return lambda context: join.run(_later(left, context), right(context), context)
            case plan.LookupJoin():
                look_up, needed = self.lookup_join(node, wanted)
                left = self.input(node.left, needed)
                return lambda context: look_up(_later(left, context), context)
            case plan.SetOperation(plan.SetOperator.UNION):
                sides = [self._renamed(side, node.columns, wanted) for side in (node.left, node.right)]
                return lambda context: (batch for side in sides for batch in side(context))
            case plan.SetOperation():
                return self._counted(node)
            case plan.Apply():
                return self._with_result(node, wanted)
        unreachable("the node has a vector form")

    def _filter(self, node: plan.Filter, wanted: Set[PlanColumn]) -> Vectors:
        test, tested, scan = tester(node.condition), columns_of([node.condition]), node.input
        needed = wanted | tested
        if isinstance(scan, plan.Scan):
            key = {scan.table_columns[at] for at in scan.table.primary_key.columns} if scan.table.primary_key else set()
            is_bulky = object_bytes(scan, needed - tested - key) > max(BULKY_BYTES, object_bytes(scan, key))
            if (is_bulky or len(needed) > 2 * len(tested)) and estimated_rows(node) < _FEW * estimated_rows(scan):
                self._sieves[id(scan)] = Sieve(test, sorted(_ids(tested)), id(scan), is_bulky)
        source = self.input(scan, needed)
        return lambda context: filter(None, (batch.where(test(batch, context)) for batch in source(context)))

    def _scan(self, node: plan.Scan, wanted: Set[PlanColumn], *, by_path: bool = True) -> ColumnScan:
        table = self._rows.tables[node.table.key]
        ordinals = {column.id: ordinal for ordinal, column in enumerate(node.table_columns) if column in wanted}
        whole = node.path.limits if node.path and by_path else (table.low, table.high)
        return ColumnScan(table, ordinals, whole, keeps_cuts=isinstance(node.access, plan.KeyPoints))

    def _project(self, node: plan.Project) -> Vectors:
        source = self.input(node.input, columns_of(node.values))
        values = Computed.of({column.id: value for column, value in zip(node.columns, node.values, strict=True)})
        return lambda context: values.beside(_later(source, context), (), context)

    def _renamed(self, node: plan.QueryNode, columns: Sequence[PlanColumn], wanted: Set[PlanColumn]) -> Vectors:
        own = {new.id: old for new, old in zip(columns, node.columns, strict=True) if new in wanted}
        source = self.input(node, set(own.values()))
        return lambda context: (
            Batch(len(batch), {id_: batch[old.id] for id_, old in own.items()}) for batch in source(context)
        )

    def _counted(self, node: plan.SetOperation) -> Vectors:
        """INTERSECT or EXCEPT. It replaces a DISTINCT on its left side, unless EXPLAIN ANALYZE must measure that."""
        first = node.left.input if isinstance(node.left, plan.Distinct) and not self._rows.measures else node.left
        left, right = (self._renamed(side, node.columns, set(node.columns)) for side in (first, node.right))
        return counted(node, left, right, is_distinct=first is not node.left)

    def _with_result(self, node: plan.Apply, wanted: Set[PlanColumn]) -> Vectors:
        """A sub-query whose result is the same for all rows. As for rows, it runs when the first of them arrives."""
        source = self.input(node.input, wanted)
        once = self._rows.query(replace(node, input=plan.ValueRows(((),), ())))

        def run(context: ExecutionContext) -> Iterator[Batch]:
            result = cache(lambda: Objects.of([value for rows in once(context) for (value,) in rows]))
            for batch in source(context):
                yield batch.beside({node.column.id: repeated(result(), len(batch))}, _ids(wanted))

        return run

    def _aggregation(self, node: plan.Aggregation) -> Vectors:
        ids, source = [each.id for each in node.columns], self.input(node.input, columns_of(expressions(node)))
        keys, calls = dict(zip(ids, node.keys, strict=False)), zip(ids[len(node.keys) :], node.aggregates, strict=True)
        groups = SortedAggregation(node) if sorts_groups(node) else HashedAggregation(keys, dict(calls))
        return _grouped(groups.run, source)

    def lookup_join(
        self, node: plan.LookupJoin, wanted: Set[PlanColumn]
    ) -> tuple[Callable[[Iterable[Batch], ExecutionContext], Iterator[Batch]], set[PlanColumn]]:
        """The join, and the columns that it needs from the left side."""
        lookup, own = lookup_of(node) or unreachable("the join has a vector form"), set(node.left.columns)
        keys = [(as_inner(value, own), column) for value, column in lookup.keys]
        condition = conjunction(tuple(as_inner(each, own) for each in lookup.conditions))
        join, needed = _hash_join(node, keys, condition, lookup.scan.table_columns, wanted)
        columns = [column for column in node.left.columns if column in needed | outer_columns(node.right)]
        right, bindings = self._rows.query(node.right), [(column.id, at) for at, column in enumerate(columns)]
        by_rows = lookup_joined(right, bindings, len(node.right.columns), node.kind)
        result = columns if node.kind in plan.ONE_SIDED else [*columns, *node.right.columns]

        def look_up(batch: Batch, context: ExecutionContext) -> Iterator[Batch]:
            return from_rows(by_rows(to_rows([batch], columns), context), result, wanted)

        ranges = lookup.ranges(columns)

        def ranges_for(batch: Batch, context: ExecutionContext) -> Iterator[KeyLimits]:
            return ranges(to_rows([batch], columns), context)

        scan = self._scan(lookup.scan, needed | columns_of(lookup.bounds), by_path=False)
        return scanned_or_looked_up(join, scan, lookup, look_up, ranges_for, id(node)), set(columns)


def _grouped(groups: Pass, source: Vectors) -> Vectors:
    return lambda context: groups(_later(source, context), context)


def _after_offset(node: plan.Limit, source: Vectors) -> Vectors:
    counts = Compiler().row_counts(None, node.offset)

    def run(context: ExecutionContext) -> Iterator[Batch]:
        _, skip = checked_counts(counts(context))
        for batch in source(context):
            if skip < len(batch):
                yield batch.take(np.arange(skip, len(batch))) if skip else batch
            skip = max(skip - len(batch), 0)

    return run


def _later(source: Vectors, context: ExecutionContext) -> Iterator[Batch]:
    """The batches of an operator that begins only when the first one is needed."""
    yield from source(context)


def _unless_empty(join: HashJoin, left: Iterator[Batch], right: Vectors, context: ExecutionContext) -> Iterator[Batch]:
    if (first := next(filter(None, left), None)) is not None:
        yield from join.run(chain([first], left), right(context), context)


def _hash_join(
    node: plan.Join | plan.LookupJoin,
    keys: Sequence[tuple[Expression, Expression]],
    condition: Expression | None,
    right_columns: Sequence[PlanColumn],
    wanted: Set[PlanColumn],
) -> tuple[HashJoin, set[PlanColumn]]:
    """The join, and the columns that it needs from its sides."""
    tested = columns_of([] if condition is None else [condition])
    kept = {*wanted, *tested}
    left, right = (
        Side([evaluator(pair[side]) for pair in keys], _ids(kept & set(columns)), _ids(tested & set(columns)))
        for side, columns in enumerate((node.left.columns, right_columns))
    )
    test = None if condition is None else tester(condition)
    join = HashJoin(node.kind, left, right, [key.type for _, key in keys], test, _ids(wanted))
    return join, kept | columns_of([key for pair in keys for key in pair])
