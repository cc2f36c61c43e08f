"""Reads a partitioned table: the partitions that pruning leaves, one after another, or merged if the order matters.

If the order is that of a range key, as in `ORDER BY at DESC LIMIT 1`, the ranges need no merge. They are read from one
end, so a LIMIT opens only the first of them, and the default partition.

A partition gets its plan when it is first read, so it can use indexes that the other partitions lack. Only then does
its definition enter the read set. A new partition still conflicts with readers, because it changes its parent's record.
"""

from __future__ import annotations

import heapq
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import chain, islice, zip_longest
from typing import Final

from mynode.base.invariant import unreachable
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import SqlError
from mynode.mvcc.locks import ACCESS_SHARE, Modes
from mynode.relation.keys import row_prefix
from mynode.relation.paths import AccessPath, access_paths, primary_path
from mynode.relation.schema import KeyColumn, Table
from mynode.sql import plan
from mynode.sql.analysis.binding.scope import ColumnIds
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.analysis.partitions.tree import Node, forest, read_definition
from mynode.sql.analysis.planning import references
from mynode.sql.execution.scan import FirstRows, usual_first_rows
from mynode.sql.optimizer.optimizer import optimize
from mynode.sql.optimizer.partition_pruning import Evaluate, Pruning
from mynode.sql.optimizer.paths.orders import first_in_order, never_null
from mynode.sql.optimizer.paths.usable_paths import computed_paths, keys_of, note_computed_paths
from mynode.sql.plan.compiler import Compiler
from mynode.sql.plan.expressions import (
    ColumnValue,
    Constant,
    Expression,
    IsNull,
    Not,
    SortKey,
    columns_in,
    columns_of,
    conjunction,
    conjuncts,
    is_volatile,
)
from mynode.sql.plan.knowledge import Knowledge
from mynode.sql.plan.rewriting import rewrite_plan, rewrite_query
from mynode.sql.runtime.context import Batches, ExecutionContext
from mynode.sql.system.partition_links import counterpart
from mynode.values.compare import sorts_like_its_key
from mynode.values.types import Row

_FIRST_BATCH: Final = 16


def with_partition_scans(node: plan.Plan, tables: TableNames) -> plan.Plan:
    """The optimized plan, in which each scan of a partitioned table knows its partitions and the filter above it."""
    nodes = forest(tables.catalog)

    def rule(query: plan.QueryNode) -> plan.QueryNode:
        match query:
            case plan.PathScan(table=table) if table.partitioning is not None:
                return replace(query, partitions=PartitionScans(query, nodes[table.key], ()))
            case plan.Filter(input=plan.PathScan(table=table) as scan, kept=False) if table.partitioning is not None:
                own = set(scan.table_columns)
                hints = [
                    part for part in conjuncts(query.condition) if not is_volatile(part) and columns_in(part) <= own
                ]
                return replace(query, input=replace(scan, partitions=PartitionScans(scan, nodes[table.key], hints)))
        return query

    if not isinstance(node, plan.Select):  # The builder must know what acts at the end of the statement.
        for table in [table for table in tables.used.values() if table.partitioning is not None]:
            for leaf in nodes[table.key].leaves():
                if leaf.table.triggers or any(index.deferrable for index in leaf.table.indexes):
                    tables.known(leaf.table.key)
                if leaf.table.referenced_by:
                    references.of_delete(leaf.table, tables, ColumnIds())
    return rewrite_plan(node, rule)


class PartitionScans:
    """Implements `plan.PartitionScans`.

    Args:
        hints: conditions that are tested above the scan. They choose partitions and indexes.
    """

    def __init__(self, scan: plan.PathScan, root: Node, hints: Sequence[Expression]) -> None:
        self._scan = scan
        self._root = root
        self._hints = hints
        self._conditions = (*scan.settled, *hints)
        self._columns = {column.name: each for column, each in zip(root.table.columns, scan.table_columns, strict=True)}
        self._prunings: dict[Node, Pruning] = {}
        self._plans: dict[Node, plan.QueryNode] = {}

    def plans(self) -> list[plan.QueryNode]:
        """The plans of the partitions that constants alone do not rule out."""
        leaves = self._leaves(self._root, lambda value: (value.value,) if isinstance(value, Constant) else ())
        return list(map(self._plan, leaves))

    def _modes(self, context: ExecutionContext) -> Modes:
        """The lock that a scanned partition needs: that of the partitioned table."""
        intended = context.transaction.notes.intents.get(row_prefix(self._root.table.id)) if self._scan.is_locked else 0
        return intended or ACCESS_SHARE

    def operator(
        self, build: Callable[[plan.QueryNode, Table], Batches], first_rows: FirstRows = usual_first_rows
    ) -> Batches:
        """The operator of the scan. `build` makes that of a partition's plan."""
        built: dict[Node, Batches] = {}
        computed: dict[int, Callable[[ExecutionContext], Row]] = {}
        merge_key = self._merge_key() if self._scan.is_ordered and not self._scan.bare else None

        def rows_of(leaf: Node, context: ExecutionContext) -> Iterator[list[Row]]:
            if leaf not in built:
                built[leaf] = build(self._plan(leaf), leaf.table)
            read_definition(leaf.table, context.transaction)
            context.transaction.notes.use(row_prefix(leaf.table.id), self._modes(context))
            yield from built[leaf](context)

        def run(context: ExecutionContext) -> Iterator[list[Row]]:
            def evaluate(value: Expression) -> Row:
                if isinstance(value, Constant):
                    return (value.value,)
                if id(value) not in computed:
                    computed[id(value)] = Compiler().values((value,))
                try:
                    return computed[id(value)](context)
                except SqlError as error:
                    if not error.sqlstate.startswith("22"):
                        raise
                    return ()  # The filter raises an error in the data again, if a row gets that far.

            runs = self._runs(self._root, evaluate) if merge_key else [list(self._leaves(self._root, evaluate))]
            each = [chain.from_iterable(rows_of(leaf, context) for leaf in leaves) for leaves in runs]
            if merge_key is None or len(each) < 2:
                yield from chain.from_iterable(each)
                return
            rows = heapq.merge(
                *map(chain.from_iterable, each), key=lambda row: merge_key(row, context), reverse=self._scan.reverse
            )
            size = first_rows(context) or _FIRST_BATCH
            while batch := list(with_pauses(islice(rows, size))):
                yield batch
                size = min(2 * size, ROWS_PER_BATCH)

        return run

    def _leaves(self, node: Node, evaluate: Evaluate) -> Iterator[Node]:
        pause_if_due()
        if node.is_leaf:
            yield node
            return
        for child in self._pruning(node).children(evaluate):
            yield from self._leaves(child, evaluate)

    def _pruning(self, node: Node) -> Pruning:
        if node not in self._prunings:
            self._prunings[node] = Pruning(node, self._conditions, self._columns)
        return self._prunings[node]

    def _runs(self, node: Node, evaluate: Evaluate) -> list[list[Node]]:
        """The `_leaves` in lists. Those of one list, read one after another, have their rows in the wanted order."""
        pause_if_due()
        if node.is_leaf:
            return [[node]]
        children, step = self._pruning(node).children(evaluate), self._direction(node)
        in_order = [self._runs(child, evaluate) for child in children if step and not child.is_default][:: step or 1]
        others = [run for child in children if not step or child.is_default for run in self._runs(child, evaluate)]
        return [*(list(chain(*runs)) for runs in zip_longest(*in_order, fillvalue=list[Node]())), *others]

    def _direction(self, node: Node) -> int:
        """1 or -1 if the rows are wanted in the order of the node's ranges, or in the reverse order; otherwise 0."""
        (columns, values), keys = self._order, self._pruning(node).keys
        if node.partitioning.strategy != "range" or keys != values[:1] or not sorts_like_its_key(keys[0].type):
            return 0
        return 1 if columns[0].descending == self._scan.reverse else -1

    # --- the plan of one partition ------------------------------------------------------------------------------------

    @cached_property
    def _path(self) -> AccessPath:
        """The path in whose order the rows are wanted."""
        return self._scan.path or primary_path(self._root.table) or unreachable("an ordered scan has a path")

    @cached_property
    def _order(self) -> tuple[tuple[KeyColumn, ...], tuple[Expression, ...]]:
        """The columns that order the rows, and their values. The primary key orders the equal entries of an index."""
        path, key, first = self._path, primary_path(self._root.table), first_in_order(self._scan.access)
        columns, values = path.columns[first:], keys_of(self._scan, path)[first:]
        if key is None or path.is_primary:
            return columns, values
        return columns + key.columns, values + keys_of(self._scan, key)

    def _merge_key(self) -> Callable[[Row, ExecutionContext], bytes]:
        columns, values = self._order
        compute = Compiler(self._scan.columns).rows(None, values)
        encode = replace(self._path, columns=columns).encoder()
        return lambda row, context: encode(compute([row], context)[0])

    def _plan(self, leaf: Node) -> plan.QueryNode:
        """Its rows have the columns of the scan."""
        if leaf not in self._plans:
            scan = self._scan
            columns = tuple(self._columns[each.name] for each in leaf.table.columns)
            own = plan.PathScan(leaf.table, columns, scan.key, is_locked=scan.is_locked)
            rows = self._in_order(own, leaf) if scan.is_ordered else self._searched(own)
            if rows.columns != scan.columns:
                values = [
                    ColumnValue(each) if each in rows.columns else Constant(None, each.type) for each in scan.columns
                ]
                rows = plan.Project(rows, tuple(values), scan.columns)
            self._plans[leaf] = rows
        return self._plans[leaf]

    def _searched(self, own: plan.PathScan) -> plan.QueryNode:
        scan, condition = self._scan, conjunction(self._conditions)
        wanted = tuple(column for ordinal, column in enumerate(scan.columns) if ordinal not in scan.unused)
        rows = plan.Project(plan.Filter(own, condition) if condition else own, tuple(map(ColumnValue, wanted)), wanted)
        knowledge = (scan.knowledge or Knowledge({}, {})).of_partition(scan.table, own.table)
        optimized = optimize(plan.Select(rewrite_query(rows, note_computed_paths)), knowledge)
        found = rewrite_query(optimized.input if isinstance(optimized, plan.Select) else rows, self._without_hints)
        return found.input if isinstance(found, plan.Project) and found.values == rows.values and wanted else found

    def _without_hints(self, node: plan.QueryNode) -> plan.QueryNode:
        if not isinstance(node, plan.Filter):
            return node
        rest = conjunction(tuple(part for part in conjuncts(node.condition) if part not in self._hints))
        return node.input if rest is None else plan.Filter(node.input, rest)

    def _in_order(self, own: plan.PathScan, leaf: Node) -> plan.QueryNode:
        """The same access to the partition's index; a sort if the index was created ON ONLY the parent."""
        scan, name = self._scan, counterpart(self._path.name, self._root, leaf)
        own = replace(own, computed=computed_paths(own))
        paths = (*access_paths(leaf.table), *(each.path for each in own.computed))
        path = next((path for path in paths if path.name == name), None)
        key = self._root.table.primary_key
        if path is not None and (key is None or counterpart(key.name, self._root, leaf)):
            used = {scan.table_columns[ordinal] for ordinal in scan.used} | columns_of(self._order[1])
            unused = frozenset(ordinal for ordinal, column in enumerate(own.table_columns) if column not in used)
            return replace(own, path=path, access=scan.access, is_ordered=True, reverse=scan.reverse, unused=unused)
        values = keys_of(scan, self._path)
        condition = conjunction((*scan.settled, *(Not(IsNull(values[at])) for at in never_null(scan.access))))
        keys = [
            SortKey(value, column.descending != scan.reverse, column.nulls_first != scan.reverse)
            for column, value in zip(*self._order, strict=True)
        ]
        return plan.Sort(plan.Filter(own, condition) if condition else own, tuple(keys))
