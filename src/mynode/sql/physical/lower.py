"""Lowers the plan of a query to operators on rows, and hands its large parts to `lower_vectors`.

It makes two passes, without recursion, because a chain of joins can be hundreds deep. On the way down, each node gets a
`Demand`. On the way up, each becomes a physical node, which may be fused with the one below it:

    Project(name)                Compute(a = 1, name)
      Filter(a = 1)                Scan(t, prefilter: a contains 1)
        Scan(t)
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final, assert_never

from msgspec.structs import replace

from mynode.base.invariant import unreachable
from mynode.base.once import once
from mynode.sql import plan
from mynode.sql.builtins.row_locks import LOCK_PAGE
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.physical import nodes as physical
from mynode.sql.physical.demands import ALL_ROWS, FIRST_LOOKUPS, SOME_ROWS, Demand, demands_below
from mynode.sql.physical.dependent_joins import lowered_apply
from mynode.sql.physical.nodes import RowNode
from mynode.sql.physical.scans import first_batch, is_single_row, lowered_scan, prefilter
from mynode.sql.plan.effects import computes_volatile, is_lock, may_run_ahead
from mynode.sql.plan.expressions import (
    ColumnValue,
    Expression,
    conjunction,
    conjuncts,
    outer_columns_of,
)
from mynode.sql.plan.parts import (
    expressions,
    inputs,
    locks_for_each_row,
    looked_up,
    nodes,
    outer_columns,
)
lazy from mynode.sql.optimizer.paths.costs import left_goes_first
lazy from mynode.sql.optimizer.paths.fallbacks import counted_scans
lazy from mynode.sql.physical import vector_forms
lazy from mynode.sql.physical.lookups import batched_lookups
lazy from mynode.sql.physical.lower_vectors import by_identity, hash_instead, lowered_part, sorted_grouping

_MANY_OPERATORS: Final = 100
_KEEP_NO_ROWS: Final = (
    physical.Scan,
    physical.Values,
    physical.FunctionScan,
    physical.CatalogScan,
    physical.Compute,
    physical.Sort,
    physical.Limit,
    physical.Aggregate,
    physical.Distinct,
    physical.NestedLoop,
)


class Lowering:
    """Lowers the queries of one statement.

    Attributes:
        uses_routines: the statement calls the user's functions or fires triggers. These must see rows in their order.
        calls_writers: one of these functions is volatile, so it can write to the tables that the statement reads.
        is_interleaved: each row of a change is computed only after the one before is written, so that a
            VOLATILE function sees the rows so far. The scans then read a snapshot; see `execution.with_routines`.
        copied: the row of VALUES that stands for the rows of a COPY.
        keeps_rows: so far, an operator may keep rows from one run to the next.
        is_deep: so far, a query has so many operators that they may exceed Python's recursion limit.
        reads_much: so far, a query may read so many rows that vectors are considered.
        operators: how many there are so far.
    """

    def __init__(self, *, uses_routines: bool = False, calls_writers: bool = False) -> None:
        self.uses_routines, self.calls_writers = uses_routines, calls_writers
        self.is_interleaved = self.keeps_rows = self.is_deep = self.reads_much = False
        self.operators = 0
        self.copied: plan.ValueRows | None = None
        self._budgets: dict[int, physical.RowBudget] = {}
        """For a `plan.Adaptive` and the scans that count against its budget, by `id()`."""

    def query(self, top: plan.QueryNode, demand: Demand = ALL_ROWS) -> RowNode:
        """The physical plan of a query whose rows are used as the demand says."""
        has_vectors = not self.uses_routines and vector_forms.may_use_vectors(top)
        waiting, ends = [(top, demand)], [1]  # The inputs of `waiting[at]` are `waiting[ends[at] : ends[at + 1]]`.
        lowered: dict[int, RowNode] = {}
        for at, (node, own) in enumerate(waiting):  # The list grows during the loop.
            if has_vectors and vector_forms.begins_part(node, is_read_whole=own.is_whole):
                lowered[at] = lowered_part(node, self._below_vectors)
            else:
                waiting += demands_below(node, own)
                if isinstance(node, plan.Adaptive) and not node.counts_runs:
                    counting = map(id, (node, *counted_scans(node.left)))
                    is_wide = any(isinstance(each, plan.PathScan) and not each.path for each in nodes(node.right))
                    self._budgets.update(dict.fromkeys(counting, physical.RowBudget(node.budget, is_wide)))
            ends.append(len(waiting))
        self.is_deep |= len(waiting) > _MANY_OPERATORS
        self.reads_much |= has_vectors
        self.operators += len(waiting)
        for at in reversed(range(len(waiting))):
            if at not in lowered:
                lowered[at] = self.node(*waiting[at], [lowered[each] for each in range(ends[at], ends[at + 1])])
        return lowered[0]

    def at_once(self, node: plan.QueryNode, demand: Demand = SOME_ROWS) -> RowNode | None:
        """The input of an `AtOnce`, if the query reads one row by its key, and only filters, projects and limits it."""
        match node:
            case plan.PathScan() if is_single_row(node):
                return lowered_scan(node, demand)
            case plan.Filter() if source := self._input_at_once(node, demand):
                return physical.Compute(node, source, node.condition, None)
            case plan.Project() if source := self._input_at_once(node, demand):
                return _projected(node, source)
            case plan.Limit() if source := self.at_once(node.input):
                return physical.Limit(node, source, (node.limit, node.offset))
        return None

    def _input_at_once(self, node: plan.Filter | plan.Project, demand: Demand) -> RowNode | None:
        if demand.looked_at is None:
            return self.at_once(node.input)
        (below,) = demands_below(node, demand)
        return self.at_once(*below)

    def node(self, node: plan.QueryNode, demand: Demand, below: Sequence[RowNode]) -> RowNode:
        """The physical node for a logical one whose inputs are lowered already."""
        lowered = self._lowered(node, demand, below)
        self.keeps_rows |= not isinstance(lowered, _KEEP_NO_ROWS)
        return lowered

    def _below_vectors(self, node: plan.QueryNode, is_whole: bool) -> RowNode:
        return self.query(node, Demand(is_whole))

    def _lowered(self, node: plan.QueryNode, demand: Demand, below: Sequence[RowNode]) -> RowNode:
        match node:
            case plan.PathScan():
                scan = self._scan(node, demand)
                return physical.BeforeStatement(node, scan) if self.calls_writers else scan
            case plan.Filter(kept=True):
                keys, rest = looked_up(node.condition)
                return physical.HashedSubplan(node, below[0], node.condition, keys, rest, estimated_rows(node.input))
            case plan.Filter():
                return _filtered(node, self._paced(node, demand, below[0]))
            case plan.Project():
                return _projected(node, self._paced(node, demand, below[0]))
            case plan.ValueRows() if node is self.copied:
                return physical.CopiedRows(node, node.rows[0], one_by_one=self.is_interleaved)
            case plan.ValueRows():
                is_paced = not demand.is_whole and not all(map(may_run_ahead, expressions(node)))
                one_by_one = is_paced or (self.is_interleaved and computes_volatile(node))
                return physical.Values(node, node.rows, one_by_one=one_by_one)
            case plan.Sort():
                return physical.Sort(node, below[0], node.keys, node.first, node.has_ties)
            case plan.Limit():
                return physical.Limit(node, below[0], (node.limit, node.offset))
            case plan.TiedLimit():
                return physical.TiedLimit(node, below[0], (node.limit, node.offset), node.keys, node.is_dense)
            case plan.Aggregation():
                return self._aggregate(node, below[0])
            case plan.HashJoin(kind, _, _, condition, keys):
                first, keeps = left_goes_first(node), _keeps_table(node)
                left = self._paced(node, demand, below[0])
                return physical.HashJoin(node, left, below[1], kind, keys, condition, first, keeps)
            case plan.LookupJoin():
                return self._nested_loop(node, demand, below[0], below[1])
            case plan.FunctionRows():
                return physical.FunctionScan(node, node.functions, node.arguments, node.is_numbered)
            case plan.CatalogRows(name, columns, key):
                return physical.CatalogScan(node, name, key and (columns.index(key[0]), key[1]), node.unused)
            case plan.Windowed():
                return physical.Window(node, below[0], node.calls)
            case plan.Distinct():
                return physical.Distinct(node, below[0], None)
            case plan.FirstOfEach():
                return physical.Distinct(node, below[0], node.keys)
            case plan.Barrier():
                return physical.Barrier(node, below[0], node.first, node.guards)
            case plan.SetOperation():
                return physical.SetOperation(node, below[0], below[1], node.operator, node.order)
            case plan.Recursion():
                return physical.Recursion(node, below[0], below[1], node.last, node.distinct)
            case plan.Adaptive():
                fallback = once(partial(self.query, node.right, demand))
                return physical.Adaptive(node, below[0], fallback, self._budgets.pop(id(node), node.budget))
            case plan.Apply():
                return lowered_apply(node, *below, is_read_whole=demand.is_whole and not self.is_interleaved)
            case plan.InitPlan():
                return physical.InitPlan(node, below[0], below[1], node.function, node.outer)
            case plan.With(name=""):
                return physical.Materialize(node, below[1], node.key)
            case plan.With():
                run_id = None if node.run is None else node.run.id
                return physical.With(node, below[0], below[1], node.name, node.key, run_id)
            case plan.WithScan():
                return physical.WithScan(node, node.name, node.key, node.picked)
            case plan.Scan() | plan.Join():
                unreachable("the search has chosen how it runs")
        assert_never(node)

    def _scan(self, node: plan.PathScan, demand: Demand) -> RowNode:
        budget = self._budgets.pop(id(node), None)
        if node.partitions is None:
            scan = lowered_scan(node, demand)
            return replace(scan, budget=budget) if budget and isinstance(scan, physical.Scan) else scan
        first = first_batch(node, demand)
        own = Demand(demand.is_whole, first and replace(first, most=FIRST_LOOKUPS))  # The others may have most rows.
        plan_of = by_identity(lambda each: Lowering().query(each, own))
        return physical.Append(node, node.table, node.partitions, plan_of, node.is_ordered, first, budget)

    def _paced(self, node: plan.Filter | plan.Project | plan.HashJoin, demand: Demand, source: RowNode) -> RowNode:
        """The input, one row at a time if its functions must not see rows early: `WHERE pg_try_advisory_lock(id)`."""
        if demand.is_whole and not self.is_interleaved:
            return source
        locks_some = not demand.is_whole and isinstance(node, plan.Filter) and _locks_for_outer_query(node)
        is_harmless = all(map(may_run_ahead, expressions(node))) and not locks_some
        return source if is_harmless else physical.OneByOne(inputs(node)[0], source)

    def _aggregate(self, node: plan.Aggregation, source: RowNode) -> RowNode:
        may_sort = not self.uses_routines and vector_forms.sorts_groups(node)
        may_sort = may_sort and not outer_columns(node) and not computes_volatile(node)
        spills_to = partial(sorted_grouping, node) if may_sort else None
        grouping = physical.Grouping(node.keys, node.aggregates, node.columns)
        return physical.Aggregate(node, source, grouping, node.more_keys, spills_to)

    def _nested_loop(self, node: plan.LookupJoin, demand: Demand, left: RowNode, right: RowNode) -> RowNode:
        if not demand.is_whole and _has_effects_for_each_row(node):  # It would have them for rows beyond a LIMIT.
            left = physical.OneByOne(node.left, left)
        batched = once(partial(batched_lookups, node, right, is_read_whole=demand.is_whole))
        hashed = once(partial(hash_instead, node))
        return physical.NestedLoop(
            node,
            left,
            right,
            node.kind,
            outer_columns(node.right),
            batched=_nothing if self.calls_writers else batched,
            hashed=hashed if demand.is_whole and not self.uses_routines else _nothing,
        )


def _locks_for_outer_query(node: plan.Filter) -> bool:
    """Whether it is a FOR UPDATE without a limit of its own, so that it locks only the rows that are read."""
    locks = [part.function for part in conjuncts(node.condition) if is_lock(part)]
    if LOCK_PAGE not in locks:
        return bool(locks)
    return not any(isinstance(each, (plan.Limit, plan.TiedLimit)) and each.limit for each in nodes(node))


def _has_effects_for_each_row(node: plan.LookupJoin) -> bool:
    values = (value for each in nodes(node.right) for value in expressions(each))
    return locks_for_each_row(node) or not all(map(may_run_ahead, values))


def _nothing() -> None:
    return None


def _filtered(node: plan.Filter, source: RowNode) -> RowNode:
    condition: Expression | None = node.condition
    match source:
        case physical.HashJoin(kind=plan.JoinKind.INNER, filter=None, values=None):
            return replace(source, origin=node, filter=condition)
        case physical.Scan():
            source = replace(source, prefilter=prefilter(source, node.condition))
    match node.input:
        case plan.PathScan(search=plan.IndexSearch(exactly=exactly, condition=done), partitions=None) if exactly:
            condition = conjunction(tuple(each for each in conjuncts(node.condition) if each != done))
    return physical.Compute(node, source, condition, None)


def _projected(node: plan.Project, source: RowNode) -> RowNode:
    match source:
        case physical.HashJoin(kind=plan.JoinKind.INNER, values=None):
            return replace(source, origin=node, values=node.values)
        case physical.Compute(origin=plan.Filter(), values=None):
            return physical.Compute(node, source.input, source.condition, node.values)
    columns = node.input.columns
    is_identity = node.values == tuple(map(ColumnValue, columns))
    return physical.Compute(node, source, None, None if is_identity else node.values)


def _keeps_table(node: plan.HashJoin) -> bool:
    """Whether a join runs for each outer row, but always with the same rows and keys on its right side."""
    if node.kind is plan.JoinKind.FULL or not outer_columns(node) or outer_columns_of(key for _, key in node.keys):
        return False
    return not outer_columns(node.right) and not computes_volatile(node.right)
