"""Chooses the parts of a plan that run on vectors. Statements on small tables pay almost nothing for this.

A part reaches down as far as `has_vector_form`. It is chosen if

- it reads more than `LARGE_ROWS` rows of a table, which each execution checks for ranges and partitions,
- it filters, joins, groups or sorts them, or needs only a third of their columns: turning vectors into rows takes time,
- all its rows will be read, because a batch is much more than a LIMIT may need,
- it calls nothing whose order of calls could matter,
- it does not depend on an outer row, unless it only aggregates one table, as for each month of a report.

The estimates for joins are often far too low. So a join by look-ups also changes to vectors once it has met many rows,
or a few with many partners. Likewise, a scan whose index leads to many rows can read the columns of the whole table
instead (`if_many_entries`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence, Sized
from dataclasses import replace
from functools import cache
from itertools import accumulate, chain, product, starmap
from math import inf, prod
from typing import Final, TypeAlias, TypeGuard

from msgspec import structs

from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.mvcc.transaction import Transaction
from mynode.relation.keys import ABOVE
from mynode.relation.paths import KeyLimits, access_paths
from mynode.relation.rows import TableRows
from mynode.sql import plan
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import Batches, ExecutionContext, Source
from mynode.sql.execution.grouping import IfMany
from mynode.sql.execution.joins import Joining
from mynode.sql.execution.lazy_subqueries import lazy_below
from mynode.sql.execution.scan import Ranges, key_range
from mynode.sql.execution.vectors.kinds import kind_of
from mynode.sql.functions.aggregates import AGGREGATES
from mynode.sql.functions.intervals import INTERVAL_AGGREGATES
from mynode.sql.functions.registry import resolve_operator
from mynode.sql.optimizer.comparisons import comparisons
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows
from mynode.sql.optimizer.normalize.barriers import computes_keys
from mynode.sql.optimizer.rewriting import column_for
from mynode.sql.optimizer.usable_paths import keys_of
from mynode.sql.plan.expressions import (
    AggregateCall,
    Call,
    ColumnValue,
    Expression,
    IsNull,
    Not,
    PlanColumn,
    as_inner,
    columns_of,
    outer_columns_of,
)
from mynode.sql.plan.parts import are_read_whole, expressions, inputs, is_volatile_plan, looked_up, nodes, outer_columns
from mynode.values.compare import has_equal_forms
from mynode.values.types import NUMERIC, Row, has_rows

type Instead[B: Sized] = Callable[[float, ExecutionContext], Iterator[B] | None]
"""Takes the µs that another operator would need. Returns the same rows, or None if it would not be faster."""
Large: TypeAlias = plan.Scan | plan.WithScan
"""A source of many rows: a table, or a WITH query that reads one."""
Counts: TypeAlias = Callable[[ExecutionContext], Iterator[float]]
"""Estimates the rows of a scan, for one of its partitions after another."""
RangesFor: TypeAlias = Callable[[Iterable[list[Row]], ExecutionContext], Iterator[KeyLimits]]
"""The ranges that the look-ups for batches of left rows read, each only once."""

LARGE_ROWS = plan.UNKNOWN_ROWS
"""A scan of more rows than this is worth numpy's memory and its time to begin. Tests lower it."""
_ESTIMATE_ERROR: Final = 10
"""A range that is estimated to be this much too small is not worth checking in each execution."""
_DEEPEST: Final = 100
"""Deeper plans stay with the operators for rows, which need less of Python's stack."""

_LOOKUP_US: Final = 30.0
_FOUND_ROW_US: Final = 4.0
KEPT_ROW_US: Final = 0.01
"""The approximate cost of a look-up, of each row that it finds, and of scanning a row that is in the cache."""
_ROW_US: Final = 0.5
"""That of a row in the operators for rows."""
_FEW_LOOKUPS: Final = 32
_SAMPLED_RUNS: Final = 16
"""A sub-query whose runs are short counts the rows of one in so many."""

_WITHOUT_WORK: Final = (plan.Scan, plan.Project, plan.Barrier, plan.Apply, plan.Limit)
_OF_ONE_INPUT: Final = (plan.Filter, plan.Project, plan.Aggregation, plan.Distinct, plan.Limit)
_AGGREGATES: Final = frozenset(each for each in (*AGGREGATES, *INTERVAL_AGGREGATES) if each.second is None)


def chosen_parts(top: plan.QueryNode) -> Iterator[tuple[plan.QueryNode, list[Large]]]:
    """The top node of each part that may run on vectors, with its scans of large tables."""
    if not any(_large_scan(each) or fetches_many(each) for each in nodes(top)) or _is_too_deep(top):
        return
    waiting = [(top, True)]
    while waiting:
        node, is_read_whole = waiting.pop()
        if is_read_whole or isinstance(node, (plan.Aggregation, plan.Sort)):
            part = [node, *_part(node.input)] if _sorts_vectors(node) else list(_part(node))
            scans = _large_scans(part) or _fetching(node) or _large_scans(_paired(part))
            has_work = any(map(_has_work, part)) or all(map(_uses_few_columns, scans))
            is_alone = not outer_columns(node) or _aggregates_table(node)
            if scans and has_work and is_alone and not is_volatile_plan(node):
                yield node, scans
                others = (below for each in part for below in _inputs(each) if not has_vector_form(below))
                waiting += [(below, True) for below in others if below is not scans[0]]
                continue
        is_kept = isinstance(node, plan.Filter) and node.kept  # Even below an EXISTS, it soon reads all rows.
        waiting += zip(inputs(node), are_read_whole(node, is_read_whole or is_kept), strict=False)


def _aggregates_table(node: plan.QueryNode) -> bool:
    """Whether it only aggregates rows of one table, so that no run leaves a hash table for the next."""
    below = node.input if isinstance(node, plan.Aggregation) and not node.keys else None
    while isinstance(below, (plan.Filter, plan.Project)) and has_vector_form(below):
        below = below.input
    return isinstance(below, plan.Scan) and below.partitions is None and below.stake is None


def _has_work(node: plan.QueryNode) -> bool:
    if isinstance(node, plan.SetOperation):
        return node.operator is not plan.SetOperator.UNION
    return not isinstance(node, _WITHOUT_WORK)


def _sorts_vectors(node: plan.QueryNode) -> TypeGuard[plan.Sort]:
    """A large sort can top a part. But the first few of many different texts are found faster among rows."""
    if not isinstance(node, plan.Sort) or estimated_rows(node.input) * _ESTIMATE_ERROR <= LARGE_ROWS:
        return False
    return node.first is None or kind_of(node.keys[0].value.type) is not None


def _fetching(node: plan.QueryNode) -> list[Large]:
    """The scan that `fetches_many`, if it is the only source of a part."""
    while isinstance(node, _OF_ONE_INPUT) and has_vector_form(node):
        node = node.input
    return [node] if isinstance(node, plan.Scan) and fetches_many(node) else []


def fetches_many(node: plan.QueryNode) -> bool:
    """Whether the node is the scan of an index, and might be slower than that of its table's columns."""
    if not isinstance(node, plan.Scan) or node.table_rows <= LARGE_ROWS or node.path is None or node.path.is_primary:
        return False
    if node.is_ordered or node.bare or node.key is not None or not _is_stored(node) or not ranges_of(node.access):
        return False
    if finds_single_rows(node) or node.path not in access_paths(node.table):
        return False
    return estimated_rows(node) * _ESTIMATE_ERROR > _most_entries(node)


def ranges_of(access: plan.Access) -> list[plan.KeyRange]:
    """The ranges that the access reads; empty unless they are few and simple. A NULL can stand for IS NULL."""
    match access:
        case plan.KeyRange():
            return [access]
        case plan.KeyRanges(ranges):
            return list(ranges)
        case plan.KeyPoints(keys) if len(keys) <= _FEW_LOOKUPS:
            return [plan.KeyRange(key[:-1], *(plan.Bound(key[-1], inclusive=True),) * 2) for key in keys]
        case plan.KeyGrid((*first, plan.KeyTest((), low, high)), 0, 0) if access.ranges <= _FEW_LOOKUPS:
            listed = [test.values for test in first if test and test.values and not test.is_null]
            return [plan.KeyRange(key, low, high) for key in product(*listed)] if len(listed) == len(first) else []
    return []


def is_settled(scan: plan.Scan) -> bool:
    """Whether its own conditions give its ranges. Otherwise a scan of the table would return more rows."""
    width = max(len(each.prefix) + 1 for each in ranges_of(scan.access))
    tested = {test.operand for test in comparisons(scan.settled)}
    return scan.path is not None and tested.issuperset(keys_of(scan, scan.path)[:width])


def _most_entries(scan: plan.Scan) -> float:
    return _scan_us(scan) / _FOUND_ROW_US


def _scan_us(scan: plan.Scan) -> float:
    return LARGE_ROWS * _ROW_US + scan.table_rows * KEPT_ROW_US


def if_many_entries[B: Sized](
    scan: plan.Scan, ranges: Ranges, by_table: Callable[[], Instead[B]], usual: Source[B]
) -> Source[B]:
    """An operator that reads the whole table in the executions in which that pays."""
    most, record, token = _most_entries(scan), recorder(scan), object()

    def run(context: ExecutionContext) -> Iterator[B]:
        if not _is_worth_counting(token, context):
            return usual(context)
        transaction, keys = context.transaction.for_scan(), ranges(context)
        if (count := rows_in(transaction, keys)) <= most:
            return usual(context)
        context.kept[token] = 0
        if (rows := by_table()(count * _FOUND_ROW_US, context)) is None:
            return usual(context)
        record(transaction, keys)
        return rows

    return run


def _is_worth_counting(token: object, context: ExecutionContext) -> bool:
    """After many short runs in a row, only now and then. The caller resets `context.kept[token]` after a long run."""
    short_runs: int = context.kept.get(token, 0)
    context.kept[token] = short_runs + 1
    return short_runs < _FEW_LOOKUPS or not short_runs % _SAMPLED_RUNS


def if_dense(ranges: Ranges, between: Callable[[KeyLimits], Batches]) -> Instead[list[Row]]:
    """For `if_many_entries`, without vectors: reads the part of the table to which these ranges of an index lead."""

    def run(us: float, context: ExecutionContext) -> Iterator[list[Row]] | None:
        reader, part = context.transaction.unrecorded(), tuple[bytes, ...]()
        for keys in (keys for each in ranges(context) for keys in _row_keys(reader, *each)):
            part = low, high = min((min(keys), *part)), max((max(keys) + b"\0", *part))
            if rows_in(reader, [(low, high)]) * _ROW_US > us:
                return None
        return between((low, high))(structs.replace(context, transaction=reader)) if part else None

    return run


def recorder(scan: plan.Scan) -> Callable[[Transaction, Iterable[KeyLimits]], None]:
    """A function that adds to the read set what the scan would read in these ranges of its path.

    A result that comes from a scan of the whole table instead depends on nothing more.
    """
    fetches = scan.fetches

    def record(transaction: Transaction, ranges: Iterable[KeyLimits]) -> None:
        if not transaction.record_reads:
            return
        reads, reader = transaction.reads, transaction.unrecorded()
        for low, high in with_pauses(ranges):
            reads.add_range(low, high)
            for row_keys in _row_keys(reader, low, high) if fetches else ():
                reads.add_keys(row_keys)

    return record


def _row_keys(reader: Transaction, low: bytes, high: bytes) -> Iterator[list[bytes]]:
    """The keys to which a range of an index leads, in runs that are not empty."""
    if (few := reader.few_items(low, high, ROWS_PER_BATCH)) is None:
        for _, keys in reader.scan_runs(low, high, first=ROWS_PER_BATCH, longest=ROWS_PER_BATCH):
            pause_if_due()
            if keys:
                yield keys
    elif few:
        yield [key for _, key in few]


def with_values_below(node: plan.Aggregation) -> tuple[plan.Aggregation, list[Large]] | None:
    """An aggregation without a vector form, such as `corr`, over a part that computes its keys and numbers."""
    scans = [] if has_vector_form(node) else _large_scans(_part(node.input))
    if not scans or node.more_keys or outer_columns(node) or is_volatile_plan(node) or _is_too_deep(node):
        return None
    unfiltered = (each for call in node.aggregates if call.filter is None for each in (call.argument, call.second))
    arguments = [each for each in unfiltered if each is not None and kind_of(each.type)]
    calculated: list[Expression] = [each for each in (*node.keys, *arguments) if isinstance(each, Call)]
    computed = {each: column_for(each) for each in calculated}
    if not computed or any(each.deferred for each in node.input.columns):  # Passing one on would raise its error.
        return None

    def lifted(value: Expression) -> Expression:
        return ColumnValue(computed[value]) if value in computed else value

    keys = tuple(map(lifted, node.keys))
    calls = tuple(
        replace(call, argument=call.argument and lifted(call.argument), second=call.second and lifted(call.second))
        for call in node.aggregates
    )
    used = sorted(columns_of((*keys, *calls)).difference(computed.values()), key=lambda each: each.id)
    below = plan.Project(node.input, (*computed, *map(ColumnValue, used)), (*computed.values(), *used))
    return replace(node, input=below, keys=keys, aggregates=calls), scans


def _uses_few_columns(scan: Large) -> bool:
    return not isinstance(scan, plan.Scan) or 3 * len(scan.unused) >= 2 * len(scan.table_columns)


def _is_too_deep(top: plan.QueryNode) -> bool:
    level = [top]
    for _ in range(_DEEPEST):
        level = [below for each in level for below in inputs(each)]
    return bool(level)


def _paired(part: Sequence[plan.QueryNode]) -> Iterator[plan.Scan]:
    """The whole tables anywhere below a join that tests many pairs. It pays to turn its inputs into vectors again."""
    for join in part:
        is_tested = isinstance(join, plan.Join) and not join.keys and join.condition is not None
        if is_tested and prod(map(estimated_rows, inputs(join))) > _ESTIMATE_ERROR * LARGE_ROWS:
            yield from (each for each in nodes(join) if isinstance(each, plan.Scan) and each.path is None)


def _large_scans(part: Iterable[plan.QueryNode]) -> list[Large]:
    return list(filter(None, map(_large_scan, part)))


def _large_scan(node: plan.QueryNode) -> Large | None:
    """The source of many rows that the node is, or the scan that could replace its look-ups."""
    if isinstance(node, plan.WithScan):
        return node if has_vector_form(node) else None
    if isinstance(node, plan.LookupJoin) and (lookup := lookup_of(node)) is not None:
        is_large = lookup.scan.table_rows > LARGE_ROWS and (node.rows or 0) > LARGE_ROWS
        return replace(lookup.scan, path=None, access=plan.FullScan()) if is_large else None
    return node if isinstance(node, plan.Scan) and _is_large(node) else None


def _is_large(scan: plan.Scan) -> bool:
    if scan.table_rows <= LARGE_ROWS or not has_vector_form(scan):
        return False
    return isinstance(scan.access, plan.FullScan) or estimated_rows(scan) * _ESTIMATE_ERROR > LARGE_ROWS


def if_large(counts: Sequence[Counts], by_vectors: Callable[[], Batches], by_rows: Batches) -> Batches:
    """An operator that uses vectors in the executions in which one of these scans has many rows."""
    token = object()

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        totals = (total for each in counts for total in accumulate(each(context)))
        if counts and not (_is_worth_counting(token, context) and any(total > LARGE_ROWS for total in totals)):
            return by_rows(context)
        context.kept[token] = 0
        return by_vectors()(context)

    return run


def unless_written(table: TableRows) -> Counts:
    """Counts a table as large unless the transaction has written to it: each run would decode such rows again."""
    return lambda context: iter(() if context.transaction.has_written_in(table.low, table.high) else (inf,))


def counts_in(ranges: Sequence[Ranges]) -> Counts:
    """For scans of these ranges."""
    return lambda context: (rows_in(context.transaction, each(context)) for each in ranges)


def stored_scans(node: plan.QueryNode) -> list[plan.Scan]:
    """The scans that a partition's plan would run on vectors."""
    return [each for each in _part(node) if isinstance(each, plan.Scan)]


def until_many(
    node: plan.LookupJoin, left: Batches, by_rows: Joining, by_vectors: Callable[[], Joining] | None
) -> Batches:
    """A join that gives the rest of its left side to vectors once a scan can pay off.

    Args:
        by_vectors: None if the join may not read ahead, as below a LIMIT.
    """
    most_rows, finds_many = cache(lambda: _most_lookups(node)), cache(lambda: _test_for_many(node))

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        batches, count = left(context), 0
        for batch in batches:
            count += len(batch)
            if by_vectors and count > most_rows() and (count > _FEW_LOOKUPS or finds_many()(batch, context)):
                yield from by_vectors()(chain([batch], batches), context)
                return
            yield from by_rows([batch], context)

    return run


def if_many_rows(node: plan.Aggregation, by_vectors: Callable[[], Joining]) -> IfMany | None:
    """For an aggregation whose input is not known to be large."""
    may_sort = sorts_groups(node) and not outer_columns(node) and not is_volatile_plan(node)
    return IfMany(LARGE_ROWS, cache(by_vectors)) if may_sort else None


def _most_lookups(node: plan.LookupJoin) -> float:
    lookup = lookup_of(node)
    if lookup is None or outer_columns(node.right).difference(node.left.columns) or is_volatile_plan(node):
        return inf
    if lookup.scan.table_rows <= LARGE_ROWS:
        return LARGE_ROWS
    return _scan_us(lookup.scan) / lookup.cost_us()


def _test_for_many(node: plan.LookupJoin) -> Callable[[list[Row], ExecutionContext], bool]:
    """Whether a few left rows would fetch many. It counts, because the average says little about a small tenant."""
    lookup = lookup_of(node)
    if lookup is None or node.kind in plan.ONE_SIDED or not lookup.scan.fetches:
        return lambda *_: False
    ranges, most = lookup.ranges(node.left.columns), _most_entries(lookup.scan)
    return lambda rows, context: rows_in(context.transaction, list(ranges([rows], context))) > most


def is_large(transaction: Transaction, ranges: Sequence[KeyLimits]) -> bool:
    """Whether there seem to be more than `LARGE_ROWS` rows in these ranges."""
    return rows_in(transaction, ranges) > LARGE_ROWS


def rows_in(transaction: Transaction, ranges: Sequence[KeyLimits]) -> float:
    """About how many keys these ranges have."""
    return sum(starmap(transaction.view.tree.estimated_count, ranges))


def picked_columns(node: plan.QueryNode) -> tuple[plan.Scan, list[int]] | None:
    """If the node only picks columns of a scan that may be large: the scan, and the ordinals of these columns.

    All records must have these columns, and `decoding` must be able to walk up to them.
    """
    scan, values = (
        (node.input, node.values) if isinstance(node, plan.Project) else (node, map(ColumnValue, node.columns))
    )
    if not (isinstance(scan, plan.Scan) and _is_large(scan) and _is_stored(scan)) or scan.bare:
        return None
    stored: list[Expression] = [ColumnValue(each) for each in scan.table_columns]
    ordinals = [stored.index(value) if value in stored else -1 for value in values]
    if min(ordinals, default=-1) < 0 or len(set(ordinals)) < len(ordinals):  # A result is no larger than its records.
        return None
    last = max(scan.table.columns[each].slot for each in ordinals)
    passed = [column.type for column in scan.table.columns if column.slot <= last]
    is_flat = not any(type_.base.element is not None or has_rows(type_) for type_ in passed)
    return (scan, ordinals) if is_flat and last < scan.table.shortest_record else None


def _part(node: plan.QueryNode) -> Iterator[plan.QueryNode]:
    if has_vector_form(node):
        yield node
        for below in _inputs(node):
            yield from _part(below)


def _inputs(node: plan.QueryNode) -> tuple[plan.QueryNode, ...]:
    return inputs(node)[:1] if isinstance(node, (plan.LookupJoin, plan.Apply)) else inputs(node)


def has_vector_form(node: plan.QueryNode) -> bool:
    """Whether there is an operator on vectors for this node."""
    match node:
        case plan.Scan(partitions=partitions) if partitions is not None:
            return node.key is None and not node.is_ordered and not finds_single_rows(node)
        case plan.Scan():
            is_in_order = node.path is None or node.path.is_primary or node.bare
            is_plain = node.key is None and not node.reverse and node.search is None and _is_stored(node)
            has_ranges = isinstance(node.access, plan.FullScan) or bool(ranges_of(node.access))
            return is_in_order and is_plain and has_ranges and not finds_single_rows(node)
        case plan.WithScan():
            return node.scanned > LARGE_ROWS
        case plan.Filter():
            return not node.kept or _tests_all_numbers(node)
        case plan.Project():  # A vector would keep the pending calls of its sub-queries, so all would run.
            return not any(lazy_below(node))
        case plan.Limit(limit=None):  # Prisma adds an OFFSET to each query.
            return True
        case plan.Barrier():  # The keys of a scan decide whether vectors are used, so they would precede the guards.
            return not (node.guards and computes_keys(node))
        case plan.Distinct():
            return bool(node.columns)
        case plan.Join():
            # Without keys, each pair is tested, which is faster than for rows only if the columns have numbers.
            is_fast = all(kind_of(each.type) for each in columns_of(expressions(node)))
            is_of_rows = _has_more_rows(node.left, node.right) or _has_more_rows(node.right, node.left)
            return not is_of_rows if node.keys else is_fast and node.kind is not plan.JoinKind.FULL
        case plan.LookupJoin():
            return lookup_of(node) is not None
        case plan.SetOperation(plan.SetOperator.UNION):
            return not node.order
        case plan.SetOperation(_, left, right):  # Both sides are grouped, while the code for rows holds only the right.
            most = estimated_rows(right) * (10 if any(kind_of(each.type) for each in node.columns) else 0.1)
            is_worth = isinstance(left, plan.Distinct) or estimated_rows(left) < most
            return is_worth and bool(node.columns)
        case plan.Apply():
            return not isinstance(node.question, plan.AnyMatch) and not outer_columns(node.subquery)
        case plan.Aggregation() if sorts_groups(node):
            return True
        case plan.Aggregation():
            is_simple = all(call.aggregate in _AGGREGATES and not call.order for call in node.aggregates)
            return is_simple and not node.more_keys
    return False


def _tests_all_numbers(node: plan.Filter) -> bool:
    """Whether each run would test all rows of a table, using only columns of numbers or times."""
    are_numbers = all(kind_of(each.type) for each in columns_of([node.condition]))
    rows = node.input.input if isinstance(node.input, plan.Project) else node.input
    return isinstance(rows, plan.Scan) and rows.path is None and are_numbers and not looked_up(node.condition)[0]


def _has_more_rows(side: plan.QueryNode, other: plan.QueryNode) -> bool:
    """Whether a side has rows to change, and so many that turning them into vectors would cost more than it saves."""
    scan = side.input if isinstance(side, plan.Filter) else side
    has_keys = isinstance(scan, plan.Scan) and scan.key is not None
    return has_keys and estimated_rows(side) > max(LARGE_ROWS, 2 * estimated_rows(other))


def _is_stored(scan: plan.Scan) -> bool:
    return scan.table.partitioning is None and scan.partitions is None


def sorts_groups(node: plan.Aggregation) -> bool:
    """Whether it sorts a large input instead of hashing it, because its states would keep many of the rows."""
    keeping = (call for call in node.aggregates if call.order or (node.keys and call.aggregate.keeps_values))
    is_large = any(call.aggregate.picks or _keeps_most(call.filter) for call in keeping)
    return is_large and not node.more_keys and not any(each.deferred for each in node.input.columns)


def has_small_state(call: AggregateCall) -> bool:
    """Whether `hashed_groups` can compute it, in little memory for each group."""
    return call.aggregate in _AGGREGATES and not (call.order or call.aggregate.keeps_values)


def _keeps_most(condition: Expression | None) -> bool:
    """Judged by its form, because an estimate would make even a short query's plan depend on its parameters."""
    return condition is None or (isinstance(condition, Not) and isinstance(condition.operand, IsNull))


def ignores_order(call: AggregateCall) -> bool:
    """Whether its result is certainly the same for any order of the rows. A sum of floats is not."""
    if call.order:
        return False
    if call.argument is None or call.aggregate.name == "count":
        return True
    if call.argument.type.base is NUMERIC:  # With different scales, they are Python's objects.
        scales = (each.declared_type.modifiers for each in columns_of([call.argument]) if each.type.base is NUMERIC)
        return call.aggregate.name in ("sum", "avg") and all(scales)
    is_exact = kind_of(call.argument.type) is not None and not has_equal_forms(call.argument.type)
    return is_exact and call.aggregate.name in ("sum", "avg", "min", "max")


class Lookup(Frozen):
    """The right side of a `LookupJoin` that only finds and filters the rows of a table.

    Attributes:
        keys: pairs of a value of the outer row, and the column that must equal it.
        bounds: if it reads a range of the next column, the same for all outer rows: the comparisons with its ends.
        needs_one: whether it stops at the first row that it finds.
    """

    scan: plan.Scan
    keys: list[tuple[Expression, ColumnValue]]
    conditions: list[Expression]
    bounds: list[Expression]
    needs_one: bool = False

    def cost_us(self, rows: float | None = None) -> float:
        """About how long it takes for one outer row, whose key has so many rows; by default as statistics say."""
        found = estimated_rows(self.scan) if rows is None else rows
        return _LOOKUP_US + (1 if self.needs_one else found) * _FOUND_ROW_US

    def is_counted(self, left_rows: int) -> bool:
        """Whether statistics can be far off for these look-ups, as for a recent time or a small tenant."""
        return bool(self.bounds) or (left_rows <= _FEW_LOOKUPS and not finds_single_rows(self.scan))

    def ranges(self, columns: Sequence[PlanColumn]) -> RangesFor:
        """For left rows with these columns."""
        given, limits = self._range()
        outer_keys = Compiler(columns).rows(None, [as_inner(each, set(columns)) for each in given])

        def ranges(batches: Iterable[list[Row]], context: ExecutionContext) -> Iterator[KeyLimits]:
            seen: set[Row] = set()
            for rows in batches:
                new = [key for key in dict.fromkeys(outer_keys(rows, context)) if key not in seen and None not in key]
                seen.update(new)
                yield from ((low, high) for low, high in map(limits, new) if low < high)

        return ranges

    def _range(self) -> tuple[list[Expression], Callable[[Row], KeyLimits]]:
        """Like `key_range`, for the keys that one look-up reads."""
        path, access = self.scan.path or unreachable("a look-up has a path"), self.scan.access
        if isinstance(access, plan.KeyRange):
            return key_range(path, access)
        encode = path.encoder()
        return [value for value, _ in self.keys], lambda key: (low := encode(key), low + ABOVE)


def lookup_of(join: plan.LookupJoin, *, with_keys: bool = False, in_order: bool = False) -> Lookup | None:
    """What the right side does; None if it does more than a hash join could.

    Args:
        with_keys: its rows may have their keys.
        in_order: they may have to come in the ascending order of the path.
    """
    node = join.right
    conditions: list[Expression] = []
    while isinstance(node, (plan.Filter, plan.Project)):
        if isinstance(node, plan.Filter):
            conditions.insert(0, node.condition)
        elif node.values != tuple(map(ColumnValue, node.columns)):
            return None
        node = node.input
    if not isinstance(node, plan.Scan) or node.path is None or node.path not in access_paths(node.table):
        return None
    needs_order = node.is_ordered and (node.reverse or not in_order)
    if not _is_stored(node) or needs_order or (node.key is not None and not with_keys):
        return None
    columns = [ColumnValue(node.table_columns[column.ordinal]) for column in node.path.columns]
    stops_early = join.kind in plan.ONE_SIDED
    match node.access:
        case plan.KeyPoints((key,), ()):
            return Lookup(node, list(zip(key, columns, strict=False)), conditions, [], stops_early and not conditions)
        case plan.KeyRange(key) if key and not stops_early and (bounds := _bounds(node.access, columns[len(key)])):
            return Lookup(node, list(zip(key, columns, strict=False)), conditions, bounds)
    return None


def _bounds(access: plan.KeyRange, column: ColumnValue) -> list[Expression]:
    """Empty unless vectors can test them quickly, and before the rows are paired."""
    ends = [(side, end) for side, end in ((">", access.low), ("<", access.high)) if end is not None]
    if kind_of(column.type) is None or outer_columns_of(end.value for _, end in ends):
        return []
    return [
        Call(resolve_operator(side + "=" * end.inclusive, (column.type, end.value.type), 0), (column, end.value))
        for side, end in ends
    ]
