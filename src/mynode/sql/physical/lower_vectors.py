"""Lowers a part of a plan that runs on vectors (`vector_forms`), down to the inputs that have no vector form.

Each function gets the columns that are *wanted* of its node. The node that it returns has at least these.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence, Set
from typing import Final

from mynode.base.frozen import replace
from mynode.base.invariant import unreachable
from mynode.sql import plan
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows
from mynode.sql.optimizer.paths.costs import left_goes_first
from mynode.sql.physical import nodes as physical
from mynode.sql.physical import vector_forms
from mynode.sql.physical.demands import ALL_ROWS
from mynode.sql.physical.lookups import Lookup, lookup_of
from mynode.sql.physical.members import Members
from mynode.sql.physical.nodes import RowNode, ScannedMember, VectorNode
from mynode.sql.physical.scans import lowered_scan
from mynode.sql.physical.sizes import BULKY_BYTES, object_bytes
from mynode.sql.physical.vector_forms import fetches_many, has_small_state, has_vector_form, sorts_groups
from mynode.sql.plan.effects import computes_volatile
from mynode.sql.plan.expressions import (
    AggregateCall,
    ColumnValue,
    Expression,
    PlanColumn,
    as_inner,
    columns_of,
    conjunction,
)
from mynode.sql.plan.parts import outer_columns, table_scans
from mynode.values.compare import has_equal_forms
from mynode.values.types import is_comparable

type LowerRows = Callable[[plan.QueryNode, bool], RowNode]
"""Lowers a node to operators on rows. The second argument says whether all its rows are read."""

_FEW: Final = 0.25
"""A filter that keeps a smaller share of the rows is worth testing twice, as a prefilter."""
_REPEATS: Final = 3


def lowered_part(top: plan.QueryNode, lower_rows: LowerRows) -> RowNode:
    """The part that begins at this node, with the conversion of its result to rows."""
    wanted, part = _used(top), _Part(lower_rows)
    if isinstance(top, plan.Sort):
        return physical.VectorSort(top, part.input(top.input, wanted), top.keys, top.first, top.has_ties, wanted)
    return physical.ToRows(top, part.input(top, wanted), wanted)


def _used(node: plan.QueryNode) -> set[PlanColumn]:
    """The node's columns, without those of scans that the plan does not use."""
    scans = (each for each in table_scans(node) if isinstance(each, plan.PathScan))
    return set(node.columns) - {scan.table_columns[ordinal] for scan in scans for ordinal in scan.unused}


def by_identity[T](lower: Callable[[plan.QueryNode], T]) -> Callable[[plan.QueryNode], T]:
    """Remembers the result for each partition's plan. The partitioned scan keeps these plans alive."""
    known: dict[int, T] = {}
    return lambda node: known[id(node)] if id(node) in known else known.setdefault(id(node), lower(node))


class _Part:
    def __init__(self, lower_rows: LowerRows) -> None:
        self._rows, self._members = lower_rows, Members()

    def input(self, node: plan.QueryNode, needed: Set[PlanColumn]) -> VectorNode:
        wanted = needed & set(self._members.beside(node.columns))
        if has_vector_form(node):
            return self._lowered(node, wanted)
        if not (isinstance(node, plan.PathScan) and fetches_many(node)):
            return physical.ToVectors(node, self._rows(node, True), wanted)
        index, table = lowered_scan(node, ALL_ROWS), _scan_instead(node, node.settled, wanted)
        return physical.VectorIndexScan(node, physical.ToVectors(node, index, wanted), index, table)

    def _lowered(self, node: plan.QueryNode, wanted: Set[PlanColumn]) -> VectorNode:
        members = self._members
        match node:
            case plan.PathScan(partitions=None):
                return _scan(node, wanted, members=members.among(wanted, node.columns))
            case plan.PathScan(partitions=partitions) if partitions is not None:
                plan_of = by_identity(lambda own: self.input(own, wanted))
                return physical.VectorAppend(node, node.table, partitions, plan_of)
            case plan.Barrier():
                return physical.VectorBarrier(node, self.input(node.input, wanted), node.first, node.guards)
            case plan.Filter(below, condition):
                needed = wanted | columns_of([condition := members.lifted(condition, below)])
                if isinstance(below, plan.PathScan) and below.partitions is None and has_vector_form(below):
                    scan = _filtered_scan(node, below, needed, condition, members.among(needed, below.columns))
                    return physical.VectorFilter(node, scan, condition)
                return physical.VectorFilter(node, self.input(below, needed), condition)
            case plan.Project():
                values = {
                    column: members.lifted(value, node.input)
                    for column, value in zip(node.columns, node.values, strict=True)
                    if column in wanted or value != ColumnValue(column)
                } | {each.column: ColumnValue(each.column) for each in members.among(wanted, node.columns)}
                return physical.VectorProject(node, self.input(node.input, columns_of(values.values())), values)
            case plan.Limit():
                return physical.VectorOffset(node, self.input(node.input, wanted), node.offset)
            case plan.Distinct():
                grouping = physical.Grouping(tuple(map(ColumnValue, node.columns)), (), node.columns)
                return physical.VectorAggregate(node, self.input(node.input, set(node.columns)), grouping)
            case plan.Aggregation():
                keys = tuple(members.lifted(each, node.input) for each in node.keys)
                calls = tuple(members.lifted_call(each, node.input) for each in node.aggregates)
                grouping = sorted_grouping(node) if sorts_groups(node) else physical.Grouping((), (), node.columns)
                source = self.input(node.input, columns_of((*keys, *calls)))
                return physical.VectorAggregate(node, source, replace(grouping, keys=keys, aggregates=calls))
            case plan.HashJoin(kind, left, right, condition):
                pairs = tuple((members.lifted(own, left), members.lifted(other, right)) for own, other in node.keys)
                condition = None if condition is None else members.lifted(condition, left, right)
                columns = members.beside(left.columns), members.beside(right.columns)
                matching = physical.Matching(kind, pairs, condition, *columns, wanted)
                sides = self.input(left, _needed(matching)), self.input(right, _needed(matching))
                return physical.VectorHashJoin(node, *sides, matching, left_goes_first(node))
            case plan.Windowed():
                return self._window(node, (wanted - set(node.results)) | columns_of(node.calls))
            case plan.LookupJoin():
                hashed = _hash_join(node, lookup_of(node) or unreachable("the join has a vector form"), wanted)
                partners = self._rows(node.right, node.kind not in plan.ONE_SIDED)
                return physical.VectorNestedLoop(node, self.input(node.left, set(hashed.left)), partners, hashed)
            case plan.SetOperation():
                return self._set_operation(node, wanted)
        unreachable("the node has a vector form")

    def _window(self, node: plan.Windowed, needed: Set[PlanColumn]) -> VectorNode:
        if (sort := vector_forms.sort_below(node)) is None:
            return physical.VectorWindow(node, self.input(node.input, needed), node.calls, needed)
        held = needed | columns_of(key.value for key in sort.keys)
        rows = physical.VectorOrder(sort, self.input(sort.input, held), sort.keys, held)
        return physical.VectorWindow(node, rows, node.calls, needed)

    def _set_operation(self, node: plan.SetOperation, wanted: Set[PlanColumn]) -> VectorNode:
        """INTERSECT and EXCEPT group their rows anyway, so they take the place of a DISTINCT on their left side."""
        first = node.left
        if node.operator is not plan.SetOperator.UNION:
            first, wanted = first.input if isinstance(first, plan.Distinct) else first, set(node.columns)

        def renamed(side: plan.QueryNode) -> VectorNode:
            own = {new.id: old for new, old in zip(node.columns, side.columns, strict=True) if new in wanted}
            ids = {id_: old.id for id_, old in own.items()}
            return physical.VectorRename(side, self.input(side, set(own.values())), ids)

        return physical.VectorSetOperation(
            node, renamed(first), renamed(node.right), node.operator, is_distinct=first is not node.left
        )


def _scan(
    node: plan.PathScan,
    wanted: Set[PlanColumn],
    prefilter: physical.VectorPrefilter | None = None,
    *,
    members: tuple[ScannedMember, ...] = (),
) -> physical.VectorScan:
    decoded = frozenset(ordinal for ordinal, column in enumerate(node.table_columns) if column in wanted)
    return physical.VectorScan(
        node, node.table, node.table_columns, node.path, node.access, decoded, prefilter, members=members
    )


def _filtered_scan(
    node: plan.Filter,
    scan: plan.PathScan,
    needed: Set[PlanColumn],
    condition: Expression,
    members: tuple[ScannedMember, ...] = (),
) -> physical.VectorScan:
    """The scan below a filter. It gets a prefilter if few rows pass, and decoding the other columns would be costly."""
    tested = columns_of([condition])
    key = {scan.table_columns[at] for at in scan.table.primary_key.columns} if scan.table.primary_key else set()
    others = (needed - tested - key) | {each.document for each in members if each.column not in tested}
    is_bulky = object_bytes(scan, others) > max(BULKY_BYTES, object_bytes(scan, key))
    pays = (is_bulky or len(needed) > 2 * len(tested)) and estimated_rows(node) < _FEW * estimated_rows(scan)
    return _scan(scan, needed, physical.VectorPrefilter(condition, is_bulky) if pays else None, members=members)


def _scan_instead(
    lookups: plan.PathScan, conditions: Sequence[Expression], wanted: Set[PlanColumn]
) -> physical.ScanInstead:
    table = replace(lookups, path=None, access=plan.FullScan(), settled=())
    rows: VectorNode
    if (condition := conjunction(tuple(conditions))) is None:
        rows = scan = replace(_scan(table, wanted), is_recorded=False)
    else:
        filtered = plan.Filter(table, condition)
        scan = replace(_filtered_scan(filtered, table, wanted | columns_of([condition]), condition), is_recorded=False)
        rows = physical.VectorFilter(filtered, scan, condition)
    most_entries = vector_forms.scan_us(lookups.table_rows) / vector_forms.FOUND_ROW_US
    return physical.ScanInstead(rows, scan, lookups.table_rows, lookups.fetches, most_entries)


def _needed(matching: physical.Matching) -> set[PlanColumn]:
    """The columns that a hash join needs from its sides."""
    tested = [] if matching.condition is None else [matching.condition]
    return {*matching.wanted, *columns_of([*tested, *(key for pair in matching.keys for key in pair)])}


def hash_instead(join: plan.LookupJoin) -> physical.HashInstead | None:
    """For a nested loop on rows: the hash join that it can become, if there is one."""
    lookup = lookup_of(join)
    if lookup is None or outer_columns(join.right).difference(join.left.columns) or computes_volatile(join):
        return None
    return _hash_join(join, lookup, _used(join))


def _hash_join(join: plan.LookupJoin, lookup: Lookup, wanted: Set[PlanColumn]) -> physical.HashInstead:
    scan, own = lookup.scan, set(join.left.columns)
    keys = tuple((as_inner(value, own), column) for value, column in lookup.keys)
    condition = conjunction(tuple(as_inner(each, own) for each in lookup.conditions))
    matching = physical.Matching(join.kind, keys, condition, join.left.columns, scan.table_columns, wanted)
    needed = _needed(matching)
    from_left = needed | outer_columns(join.right)
    needs_one = join.kind in plan.ONE_SIDED and condition is None
    partners = 1 if needs_one else estimated_rows(scan)
    lookup_us = vector_forms.lookup_us(partners)
    is_small = scan.table_rows <= vector_forms.LARGE_ROWS
    return physical.HashInstead(
        _scan_instead(scan, (), needed & set(scan.table_columns)),
        matching,
        tuple(column for column in join.left.columns if column in from_left),
        lookup.path,
        partners,
        is_unique=finds_single_rows(scan),
        needs_one=needs_one,
        after_rows=vector_forms.LARGE_ROWS if is_small else vector_forms.scan_us(scan.table_rows) / lookup_us,
    )


def sorted_grouping(node: plan.Aggregation) -> physical.SortedGrouping:
    """For an aggregation that `vector_forms.sorts_groups`."""
    drops_repeats = all(has_small_state(call) or _has_repeats(call, node) for call in node.aggregates)
    return physical.SortedGrouping(node.keys, node.aggregates, node.columns, drops_repeats)


def _has_repeats(call: AggregateCall, node: plan.Aggregation) -> bool:
    """Whether it needs only the first of equal rows, and most rows seem to be no such first one."""
    used = columns_of([call])
    are_exact = all(is_comparable(each.type) and not has_equal_forms(each.type) for each in used)
    if not (call.distinct and used and are_exact):
        return False
    different = replace(node, keys=(*node.keys, *map(ColumnValue, used)))
    return _REPEATS * estimated_rows(different) <= estimated_rows(node.input)
