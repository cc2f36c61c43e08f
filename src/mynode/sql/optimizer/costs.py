"""What it costs to read and join rows, in µs of one core.

The constants are rough measurements of this engine. Only their ratios matter, because costs are only compared with each
other. Row counts come from `estimate`. For example, to join 10,000 rows with 10,000 others, both read from tables:

    hash join                 10,000 * PROBED + 10,000 * HASHED                3,000
    a look-up for each row    10,000 * (_BATCHED + 1 * READ)                  82,000
    every row with every row  10,000 * 10,000 * PAIRED                    10,000,000
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import accumulate
from typing import Final

from mynode.relation.paths import AccessPath
from mynode.sql import plan
from mynode.sql.optimizer.estimate import PAGE_ROWS, estimated_rows, finds_single_rows, has_statistics, keys_in
from mynode.sql.optimizer.memo import memo, memoized
from mynode.sql.optimizer.rewriting import tops_of
from mynode.sql.optimizer.selectivity import are_known_at_start, passing_share
from mynode.sql.plan.effects import is_safe
from mynode.sql.plan.estimates import Estimate
from mynode.sql.plan.expressions import Call, Constant, Expression, columns_in, conjuncts, walk
from mynode.sql.plan.knowledge import MOST_PAGE_ROWS, PageTest
from mynode.sql.plan.parts import below_filter, expressions, inputs, nodes, outer_columns
from mynode.values.types import TEXT

READ: Final = 0.2
"""Reading one row in the order of its table."""
FETCHED: Final = 5.0
"""Reading one row that an index entry leads to."""
RUN: Final = 20.0
"""Starting a scan, or restarting a sub-plan for one outer row."""
HASHED: Final = 0.2
"""Putting one row into a hash table."""
PROBED: Final = 0.1
"""Looking up the partners of one row in a hash table."""
PAIRED: Final = 0.1
"""Making and testing one pair of rows; also computing a row."""
SORTED: Final = 0.5
"""Sorting one row among others."""
VECTOR_GAIN: Final = 4
"""Vectors make the scan of a whole table so much cheaper than its cost says, but not a look-up."""
UNEVEN: Final = 2
"""The rows that pass a filter are seldom spread evenly, so the first ones take this much longer to find."""

_BATCHED: Final = 8.0
"""In place of `RUN`, if a join finds the partners of many rows at once."""
_SEEK: Final = 3.0
"""Searching for each further key of a list, also if there is no such row."""
_FREE_SEEKS: Final = 16
"""A few narrow ranges must not lose against one wide range with the same estimate, as for the next page."""
_SIFTED: Final = 0.5
"""Testing one key of a grid."""
_JUMP: Final = 60.0
"""Finding the next combination of a grid's first columns, and its keys that pass the next test."""
_ASKED: Final = 1.5
"""Giving one row the result of a sub-query, which need not run again."""
_CALLED: Final = 10.0
"""Calling a short routine that is not inlined."""
_ANALYZED: Final = 50.0
"""Calling one of the `_SLOW` functions for a sentence."""
_SLOW: Final = frozenset(
    ("to_tsvector", "ts_headline", "word_similarity", "strict_word_similarity", "<%", "%>", "<<%", "%>>", "crypt")
)
_READ_BLINDLY: Final = 2.5
"""Reading one row of a whole table without statistics. It is high, because the shares that are guessed for such a table
are often far too great, and an index is the safer choice."""
_READ_LOCKED: Final = 0.8
"""Reading one row of a whole table in order to change or lock it. Such a scan makes keys, and has no vectors."""
_MOST_ROWS: Final = 0.2
"""An index is not worth reading for this share of a table."""
_SMALL_TABLE: Final = 1_000
_COSTLY_SIDE: Final = 5_000
_FAR_MORE: Final = 4


@memoized
def cost_of(node: plan.QueryNode) -> float:
    """The cost of running a node and everything below it once."""
    match node:
        case plan.Scan() if reads_most_rows(node):
            return RUN + node.table_rows * (READ + PAIRED)
        case plan.Scan(search=plan.IndexSearch()):
            return RUN + estimated_rows(node) * FETCHED
        case plan.Scan(path=None) if not has_statistics(node):
            return RUN + node.table_rows * _READ_BLINDLY
        case plan.Scan(path=None, is_locked=True) if node.key is not None and node.table.partitioning is None:
            return RUN + node.table_rows * _READ_LOCKED
        case plan.Scan(access=plan.KeyGrid() as grid):
            return _cost_of_seeks(node) + _cost_of_sifting(node, grid) + estimated_rows(node) * row_cost(node.path)
        case plan.Scan():
            return _cost_of_seeks(node) + estimated_rows(node) * row_cost(node.path)
        case plan.Filter(plan.Scan() | plan.Barrier() as table) if each := _cost_of_calls(node.condition, table):
            return cost_of(table) + estimated_rows(table) * each
        case plan.CatalogRows():
            return RUN + estimated_rows(node) * READ
        case plan.LookupJoin():
            each = cost_of_lookup(node.kind, node.right)
            return cost_of(node.left) + estimated_rows(node.left) * each + _cost_of_more_rows(node)
        case plan.Join():
            rows = estimated_rows(node.left), estimated_rows(node.right)
            return cost_of(node.left) + cost_of(node.right) + matching_cost(*rows, hashed=bool(node.keys))
        case plan.Apply():
            runs = estimated_rows(node.input) if outer_columns(node.subquery) else 1
            return cost_of(node.input) + estimated_rows(node.input) * _ASKED + runs * cost_of(node.subquery)
        case plan.InitPlan():
            return cost_of(node.input) + cost_of(node.result)
        case plan.Limit():
            return _cost_of_part(node.input, wanted_rows(node.limit, node.offset) if node.limit else float("inf"))
        case plan.Sort():
            return cost_of(node.input) + estimated_rows(node.input) * SORTED
        case plan.Aggregation() | plan.Distinct():
            return cost_of(node.input) + estimated_rows(node.input) * HASHED
        case plan.FirstOfEach():  # Starting it, and the union that is usually below it, counts in a look-up.
            return 2 * RUN + cost_of(node.input) + estimated_rows(node.input) * HASHED
    return sum(map(cost_of, inputs(node))) + estimated_rows(node) * PAIRED


def cost_of_lookup(kind: plan.JoinKind, right: plan.QueryNode) -> float:
    """The cost of one run of a join's right side. A semi or anti join stops at the first row."""
    if kind in plan.ONE_SIDED:
        return max(RUN, _cost_of_part(right, UNEVEN))
    scan = below_filter(right)
    # Without statistics, `_READ_BLINDLY` favours look-ups enough.
    if isinstance(scan, plan.Scan) and can_batch(scan) and has_statistics(scan):
        return cost_of(right) - RUN + _BATCHED
    return cost_of(right)


def can_batch(scan: plan.Scan) -> bool:
    """Whether a join can do this scan's look-ups for many rows at once; see `execution.lookups`."""
    match scan:
        case plan.Scan(access=plan.KeyPoints((_,), ()), path=AccessPath() as path) if scan.table.partitioning is None:
            return scan.key is None or (path.is_primary and finds_single_rows(scan))
    return False


def _cost_of_part(node: plan.QueryNode, rows: float) -> float:
    total = cost_of(node)
    first = _cost_of_first_row(node, total)
    return first + (total - first) * min(1, rows / max(1, estimated_rows(node)))


def _cost_of_calls(condition: Expression, rows: plan.QueryNode) -> float:
    """What routines and slow functions cost for each of the rows. A row meets the parts until one rejects it."""
    cost = 0.0
    for part in reversed(conjuncts(condition)):
        of_later_parts = cost and cost * passing_share((part,), rows)
        cost = of_later_parts + sum(_cost_of_call(each) for each in walk(part) if isinstance(each, Call))
    return cost


def _cost_of_call(call: Call) -> float:
    function = call.function
    is_slow = function.name in _SLOW or (function.name == "@@" and function.parameters[:1] == (TEXT,))
    cost = _CALLED if function.routine is not None else _ANALYZED * is_slow
    return cost if cost and columns_in(call) else 0


def routine_calls(condition: Expression) -> int:
    """How many calls of routines it has whose arguments differ from row to row."""
    calls = (part for part in walk(condition) if isinstance(part, Call) and part.function.routine is not None)
    return sum(1 for call in calls if columns_in(call))


def seeks(scan: plan.Scan) -> int:
    """How many keys or ranges it searches for."""
    match scan.access:
        case plan.KeyPoints(parts) | plan.KeyRanges(parts):
            return len(parts)
        case plan.KeyGrid() as grid:
            return grid.ranges
    return 1


def _cost_of_seeks(scan: plan.Scan) -> float:
    return RUN + max(0, seeks(scan) - _FREE_SEEKS) * _SEEK


def _cost_of_sifting(scan: plan.Scan, grid: plan.KeyGrid) -> float:
    """It tests the keys up to some column, and jumps once for each combination of the columns before that one.

    The jump for a combination is needed even if none of its keys passes the later tests. The first is the scan's start.
    """
    if len(grid.tests) <= grid.listed + 1 and not grid.distinct:
        return 0
    sizes = [keys_in(scan, grid, width) for width in range(grid.listed, max(len(grid.tests), grid.distinct) + 2)]
    jumps = accumulate((combinations for _, combinations in sizes), max)
    costs = [max(0, count - 1) * _JUMP + keys * _SIFTED for count, (keys, _) in zip(jumps, sizes[1:], strict=False)]
    if len(grid.tests) <= grid.distinct + 1 and grid.distinct:
        costs.append(estimated_rows(scan) * _JUMP)
    return min(costs)


def cost_of_start(scan: plan.Scan) -> float:
    """The part of a scan's cost that comes before its first row."""
    return RUN * (scan.access.ranges if isinstance(scan.access, plan.KeyGrid) and scan.access.merged else 1)


def _cost_of_more_rows(node: plan.LookupJoin) -> float:
    """A join by several columns often finds more rows than the shares of these columns predict for one look-up."""
    scan = below_filter(node.right)
    if not isinstance(scan, plan.Scan) or node.kind is not plan.JoinKind.INNER or node.rows is None:
        return 0
    return max(0, node.rows - estimated_rows(node.left) * estimated_rows(scan)) * row_cost(scan.path)


def _cost_of_first_row(node: plan.QueryNode, total: float) -> float:
    """The part of the node's total cost that comes before its first row."""
    first = 0.0
    while not isinstance(node, (plan.Sort, plan.Aggregation)):
        below = inputs(node)
        if not below:
            return min(first, total)
        if isinstance(node, plan.Join):
            first += cost_of(node.right) + estimated_rows(node.right) * HASHED
        node = below[0]
    return min(first + cost_of(node), total)


def wanted_rows(*counts: Expression | None) -> float:
    """The sum of a LIMIT and its OFFSET."""
    values = (count.value if isinstance(count, Constant) else PAGE_ROWS for count in counts if count is not None)
    return sum(max(0, value) if isinstance(value, int) else PAGE_ROWS for value in values)


def page_rows(counts: Sequence[Expression | None], scan: plan.Scan) -> float:
    """Like `wanted_rows`. If they are parameters, the plan of this scan gets variants for their values."""
    given = tuple(each for each in counts if each is not None)
    are_open = not all(isinstance(each, Constant) for each in given) and are_known_at_start(given)
    if are_open and scan.knowledge is not None:
        scan.knowledge.asked[test := PageTest(given)] = None
        if test in scan.knowledge.assumed:
            return scan.knowledge.assumed[test] * MOST_PAGE_ROWS
    return wanted_rows(*given)


def row_cost(path: AccessPath | None) -> float:
    """The cost of reading one row by this path."""
    return READ if path is None or path.is_primary else FETCHED


def reads_most_rows(scan: plan.Scan) -> bool:
    """Whether statistics show that the scan fetches so many rows by its index that `skip_index` will replace it."""
    if scan.path is None or scan.path.is_primary or scan.is_ordered or scan.bare or scan.key is not None:
        return False
    if not has_statistics(scan) or scan.table_rows < _SMALL_TABLE or outer_columns(scan):
        return False
    entries = scan.knowledge.entries.get(scan.path.index_id) if scan.knowledge else None
    if entries is not None and entries < scan.table_rows * _MOST_ROWS:
        return False
    tested = _cost_of_sifting(scan, scan.access) / _SIFTED if isinstance(scan.access, plan.KeyGrid) else 0
    return max(estimated_rows(scan), tested) >= scan.table_rows * _MOST_ROWS


def matching_cost(left_rows: float, right_rows: float, *, hashed: bool) -> float:
    """The cost of finding the matching pairs of rows: by a hash table of the right side, or by testing every pair."""
    return left_rows * PROBED + right_rows * HASHED if hashed else left_rows * right_rows * PAIRED


def left_goes_first(node: plan.Join) -> bool:
    """Whether a hash join should first see if its left side has rows.

    A left or anti join reads that side anyway. An inner or semi join needs neither side if the other one is empty. It
    begins with the side that has fewer rows, unless that one costs far more, and the other computes nothing.
    """
    if node.kind not in (plan.JoinKind.INNER, plan.JoinKind.SEMI):
        return node.kind is not plan.JoinKind.FULL
    if node.kind is plan.JoinKind.SEMI and estimated_rows(node.left) < estimated_rows(node.right):
        return True
    is_cheap = (cost := cost_of(node.right)) > _COSTLY_SIDE and _FAR_MORE * cost_of(node.left) < cost
    return is_cheap and all(is_safe(value) for each in nodes(node.left) for value in expressions(each))


def estimates_of(statement: plan.Explain) -> dict[int, Estimate]:
    """The estimates that EXPLAIN shows, by the `id()` of each query node."""
    found: dict[int, Estimate] = {}
    with memo():
        for top in () if statement.options.without_costs else tops_of(statement):
            for node in nodes(top):
                total = cost_of(node)
                found[id(node)] = Estimate.of(
                    _cost_of_first_row(node, total), total, estimated_rows(node), node.columns
                )
    return found
