"""Starts a join with the table that has the wanted order, if only the first rows are wanted.

    SELECT * FROM post JOIN author ON author.id = post.author_id ORDER BY post.id DESC LIMIT 10

    before  Limit: 10                               after  Limit: 10
              ->  Top-N Sort                                 ->  Nested Loop
                    Sort Key: id DESC                              ->  Index Scan Backward using post_pkey on post
                    ->  Hash Join                                  ->  Index Scan using author_pkey on author
                          ...                                            Index Cond: (id = post.author_id)

Look-ups keep the order of their left side, so the join stops after its rows. That is slow if few rows have a partner.
So the rule needs statistics, applies only if it costs less, and is one of the `bets`. Without ORDER BY, and in EXISTS,
any table can be the first. DISTINCT keeps the order, too, also without a join. So does GROUP BY, in effect: its input
ends after enough different sort keys, since each of them has at least one group. A join without an order and a grouping
are quick anyway. So they make the bet only if the statement can give it up.

LATERAL, sub-queries and filters above the joins keep the order as well. If an index has only the first key, the sort
stays, but its input ends early.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.bets import bet, is_hedged, rows_worth
from mynode.sql.optimizer.choose_joins import FEW_LOOKUPS, hashed_join, lookup_join
from mynode.sql.optimizer.comparisons import equated
from mynode.sql.optimizer.costs import UNEVEN, cost_of, page_rows, wanted_rows
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows, has_statistics, key_column
from mynode.sql.optimizer.order_joins import collect_inner_joins
from mynode.sql.optimizer.push_down_limits import first_rows
from mynode.sql.optimizer.rewriting import with_first_input
from mynode.sql.optimizer.selectivity import known
from mynode.sql.optimizer.sort_by_index import sort_by_index
from mynode.sql.optimizer.trial import final_cost
from mynode.sql.plan.expressions import (
    ColumnValue,
    Constant,
    Expression,
    PlanColumn,
    columns_in,
    columns_of,
    conjunction,
    conjuncts,
    is_volatile,
    substitute,
)
from mynode.sql.plan.parts import below_filter, expressions, inputs, is_volatile_plan, nodes, outer_columns, unfiltered
from mynode.values.types import BIGINT

_ONE: Final = Constant(1, BIGINT)
_KEEP_LEFT: Final = (*plan.ONE_SIDED, plan.JoinKind.LEFT)
_HEAVY: Final = 0.001
"""The share of rows above which a key is heavy. Below it, a hundred look-ups read at most a tenth of the table."""
_MOST_TRIES: Final = 3


def join_in_order(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Limit(limit=limit) if limit is not None:
            first = _first_rows(node, node.input, limit)
            return node if first is None else replace(node, input=first)
        case plan.Apply(question=plan.AnyRow(), subquery=plan.Project(input=plan.Join() as joins) as row):
            first = _in_any_order(joins, plan.Limit(joins, _ONE, None), 1) if is_hedged(joins) else None
            return node if first is None else replace(node, subquery=replace(row, input=first))
    return node


def page_by_lookups(page: plan.Limit, usual: plan.QueryNode) -> plan.QueryNode | None:
    """An input for the limit that can stop after its rows, if these cost less than the `usual` input."""
    below, counts = page.input, tuple(each for each in (page.limit, page.offset) if each is not None)
    if isinstance(below, plan.Sort):
        return _in_order(below.input, below.keys, usual, _wanted(counts, below.input))
    return _in_any_order(below, usual, _wanted(counts, below))


def _first_rows(node: plan.Limit, below: plan.QueryNode, limit: Expression) -> plan.QueryNode | None:
    """A better input for the limit, if there is one."""
    counts = (limit,) if node.offset is None else (limit, node.offset)
    match below:
        case plan.Join() if is_hedged(below):
            return _in_any_order(below, node, _wanted(counts, below))
        case plan.Sort(input=joins) if isinstance(joins, plan.Join) or _tests_each_row(joins):
            wanted = _wanted(counts, joins)
            return _in_order(joins, below.keys, below, wanted) or _by_first_key(below, wanted, node, limit)
        case plan.Sort(input=plan.Distinct(input=plan.Project() as chosen)):
            keys = _keys_below(below, chosen.columns, chosen.values)
            jumps = isinstance(chosen.input, plan.Scan) and {key.value for key in keys} == set(chosen.values)
            ordered = keys and _groups_in_order(chosen.input, keys, below, _wanted(counts, chosen.input), jumps=jumps)
            return plan.Distinct(replace(chosen, input=ordered)) if ordered else None
        case plan.Sort(input=plan.Aggregation(more_keys=()) as groups) if is_hedged(groups):
            keys = _keys_below(below, groups.columns, groups.keys)
            are_plain = all(isinstance(key.value, ColumnValue) for key in below.keys)  # 1.0 and 1.00 differ as texts.
            if not keys or not are_plain:
                return None
            if ordered := _groups_in_order(groups.input, keys, below, _wanted(counts, groups.input)):
                ties = tuple(key.value for key in keys)
                first = plan.TiedLimit(ordered, first_rows(limit, node.offset), None, ties, is_dense=True)
                return replace(below, input=replace(groups, input=first))
    return None


def _by_first_key(sort: plan.Sort, wanted: float, node: plan.Limit, limit: Expression) -> plan.Sort | None:
    """Sorts only the first rows in the order of the first key, and their ties: `ORDER BY author.id, post.id`."""
    joins, key = sort.input, sort.keys[0]
    column = known(key.value, (joins,)) if len(sort.keys) > 1 and is_hedged(joins) else None
    if column is None or column.statistics.is_skewed or _filters_partners(joins, key.value):
        return None
    share = max(column.statistics.average_share, column.statistics.values.null_share, _most_partners(joins, key.value))
    if (ordered := _in_order(joins, (key,), sort, wanted + share * estimated_rows(joins))) is None:
        return None
    return replace(sort, input=plan.TiedLimit(ordered, first_rows(limit, node.offset), None, (key.value,)))


def _filters_partners(joins: plan.QueryNode, key: Expression) -> bool:
    """Whether conditions on other tables reject rows of the key's table. Then all that pass may come late."""
    inner, above = _split(joins)
    others = (each for each in collect_inner_joins(inner)[0] if columns_in(key).isdisjoint(each.columns))
    are_left = all(isinstance(each, plan.Join | plan.LookupJoin) and each.kind is plan.JoinKind.LEFT for each in above)
    return not are_left or not all(isinstance(each, plan.Scan) and each.path is None for each in others)


def _most_partners(joins: plan.QueryNode, key: Expression) -> float:
    """The greatest share of the joined rows that one row of the key's table can have."""
    conditions = (part for each in nodes(joins) if isinstance(each, plan.Join) for part in expressions(each))
    sides = (side for whole in conditions for part in conjuncts(whole) for side in equated(part) or ())
    tables = [each for each in nodes(joins) if isinstance(each, plan.Scan) and columns_in(key).isdisjoint(each.columns)]
    columns = filter(None, (known(side, tables) for side in sides))
    return max((share for each in columns for share in each.statistics.values.shares), default=0)


def _tests_each_row(node: plan.QueryNode) -> bool:
    """Whether it ends with a LATERAL, a sub-query or a filter on a join, and the statement can give up a bet."""
    top = below_filter(node)
    return isinstance(top, plan.Join | plan.LookupJoin | plan.Apply) and is_hedged(node)


def _wanted(counts: tuple[Expression, ...], joins: plan.QueryNode) -> float:
    return page_rows(counts, tables[0][1]) if (tables := _tables(joins)) else wanted_rows(*counts)


def _keys_below(sort: plan.Sort, columns: Sequence[PlanColumn], values: Sequence[Expression]) -> Sequence[plan.SortKey]:
    """The keys for the rows that are grouped by these values. Empty if they depend on anything else."""
    known_values: dict[Expression, Expression] = dict(zip(map(ColumnValue, columns), values, strict=False))
    if any(map(is_volatile, values)) or not columns_of(key.value for key in sort.keys) <= set(columns[: len(values)]):
        return ()
    return tuple(replace(key, value=substitute(key.value, known_values.get)) for key in sort.keys)


def _groups_in_order(
    rows: plan.QueryNode, keys: Sequence[plan.SortKey], sort: plan.Sort, wanted: float, *, jumps: bool = False
) -> plan.QueryNode | None:
    """Like `_in_order`, for the rows of the first groups of the sort. For `jumps`, see `skip_duplicates`."""
    if not jumps and (first := known(keys[0].value, (rows,))) is not None and first.statistics.is_skewed:
        return None  # One of the first values may have most of the rows.
    runs = estimated_rows(plan.FirstOfEach(rows, tuple(key.value for key in keys)))
    return _in_order(rows, keys, sort, wanted * estimated_rows(rows) / max(1, runs))


def _in_order(
    joins: plan.QueryNode, keys: Sequence[plan.SortKey], usual: plan.QueryNode, wanted: float
) -> plan.QueryNode | None:
    """The joined rows in the order of the keys, if so many of them cost less than the `usual` plan."""
    used = columns_of(key.value for key in keys)
    first = next((each for each, _ in _tables(joins) if used <= set(each.columns)), None)
    if first is None or (part := _part(joins, wanted)) >= 1:
        return None
    needed = Constant(round(part / UNEVEN * estimated_rows(first)), BIGINT)
    start = sort_by_index(plan.Sort(first, tuple(keys), (needed, None)))
    return None if isinstance(start, plan.Sort) else _if_cheaper(_beginning_with(joins, first, start), part, usual)


def _in_any_order(joins: plan.QueryNode, usual: plan.QueryNode, wanted: float) -> plan.QueryNode | None:
    """Likewise without an order. It begins with a table that has a strict filter, if the others can be looked up."""
    tables = _tables(joins)
    if not tables or (part := _part(joins, wanted)) >= 1:
        return None
    plans = (_beginning_with(joins, first, first) for first, _ in sorted(tables, key=_kept_share)[:_MOST_TRIES])
    return _if_cheaper(next((each for each in plans if each is not None), None), part, usual)


def _part(joins: plan.QueryNode, wanted: float) -> float:
    return UNEVEN * wanted / max(1, estimated_rows(joins))


def _if_cheaper(joined: plan.QueryNode | None, part: float, usual: plan.QueryNode) -> plan.QueryNode | None:
    if joined is None or cost_of(joined) * part >= (usual_cost := final_cost(usual)):
        return None
    return bet(joined, rows_worth(joined, usual_cost))


def _split(joins: plan.QueryNode) -> tuple[plan.QueryNode, list[plan.QueryNode]]:
    """The inner joins, and from the top down the nodes above them that keep the order of their first input."""
    others: list[plan.QueryNode] = []
    while _keeps_order(joins):
        others.append(joins)
        joins = inputs(joins)[0]
    return joins, others


def _keeps_order(node: plan.QueryNode) -> bool:
    match node:
        case plan.Join():
            return node.kind in _KEEP_LEFT or (node.kind is plan.JoinKind.INNER and _follows_function(node))
        case plan.LookupJoin(right=each) | plan.Apply(subquery=each):
            return not is_volatile_plan(each)
        case plan.Filter(plan.Join() | plan.LookupJoin() | plan.Apply(), condition):
            return not is_volatile(condition) and is_hedged(node)
    return False


def _follows_function(node: plan.QueryNode) -> bool:
    """Whether these joins begin with `t CROSS JOIN unnest(t.ids)` or the like. The function needs `t` first."""
    while isinstance(node, plan.Join | plan.Filter):
        node = inputs(node)[0]
    return isinstance(node, plan.LookupJoin) and isinstance(node.right, plan.FunctionRows) and is_hedged(node)


def _tables(joins: plan.QueryNode) -> list[tuple[plan.QueryNode, plan.Scan]]:
    """The inputs with which the joins can begin, with their scans: tables with statistics, perhaps filtered."""
    parts, _ = collect_inner_joins(_split(joins)[0])
    scans = ((each, unfiltered(each)) for each in parts)
    return [(each, scan) for each, scan in scans if isinstance(scan, plan.Scan) and has_statistics(scan)]


def _kept_share(table: tuple[plan.QueryNode, plan.Scan]) -> float:
    return estimated_rows(table[0]) / max(1, table[1].table_rows)


def _beginning_with(joins: plan.QueryNode, first: plan.QueryNode, start: plan.QueryNode) -> plan.QueryNode | None:
    """The joins as look-ups from `start`, which replaces the input `first`. None if an index is missing."""
    inner, others = _split(joins)
    parts, conditions = collect_inner_joins(inner)
    joined = _looked_up(start, [each for each in parts if each is not first], conditions)
    for node in reversed(others):
        joined = joined and _above(joined, node)
    return joined


def _above(joined: plan.QueryNode, node: plan.QueryNode) -> plan.QueryNode | None:
    """The node with another first input."""
    if isinstance(node, plan.Join):
        found = _joined(node := replace(node, left=joined))
        if found is not None and node.kind is plan.JoinKind.INNER:
            tests = (each.condition for each in nodes(found.right) if isinstance(each, plan.Filter))
            return None if any(_may_reject_many(each, found.right) for each in tests) else found
        return found or _by_small_set(node)
    if isinstance(node, plan.Filter) and _may_reject_many(node.condition, joined):
        return None
    return with_first_input(node, joined)


def _may_reject_many(condition: Expression, joined: plan.QueryNode) -> bool:
    """Whether it tests rows that are looked up by a skewed key."""
    used = columns_in(condition)
    return any(has_skewed_key(each) for each in nodes(joined) if not used.isdisjoint(each.columns))


def has_skewed_key(scan: plan.QueryNode) -> bool:
    """Whether it is a look-up in which one key can find more rows than a stake is worth."""
    if not isinstance(scan, plan.Scan) or scan.path is None or not outer_columns(scan) or finds_single_rows(scan):
        return False
    width = len(scan.access.keys[0]) if isinstance(scan.access, plan.KeyPoints) else len(scan.path.columns)
    keys = (key.statistics for number in range(width) if (key := key_column(scan, number)))
    return any(key.is_skewed and max(key.values.shares) > _HEAVY for key in keys)


def _by_small_set(node: plan.Join) -> plan.Join | None:
    """A hash table of few rows keeps the order, too. Later rules leave a join alone that has only keys."""
    if node.kind not in plan.ONE_SIDED or node.condition is None or estimated_rows(node.right) > FEW_LOOKUPS:
        return None
    hashed = hashed_join(node, node.condition)
    return hashed if hashed.condition is None else None


def _looked_up(
    joined: plan.QueryNode, parts: list[plan.QueryNode], conditions: list[Expression]
) -> plan.QueryNode | None:
    """Adds the inputs by look-ups, first those that leave the fewest rows. None if an input has no index for that."""
    while parts:
        choices: list[tuple[float, int, plan.LookupJoin]] = []
        for number, right in enumerate(parts):
            columns = {*joined.columns, *right.columns}
            condition = conjunction(tuple(each for each in conditions if columns_in(each) <= columns))
            if (lookup := _joined(plan.Join(plan.JoinKind.INNER, joined, right, condition))) is not None:
                choices.append((estimated_rows(lookup), number, lookup))
        if not choices:
            return None
        _, number, joined = min(choices)
        del parts[number]
        conditions = [each for each in conditions if not columns_in(each) <= set(joined.columns)]
    return joined


def _joined(join: plan.Join) -> plan.LookupJoin | None:
    if join.condition is None:
        scan = below_filter(join.right)
        is_one = isinstance(scan, plan.Scan) and finds_single_rows(scan) and estimated_rows(scan) <= 1
        is_quick = is_one and join.kind is plan.JoinKind.INNER and not is_volatile_plan(join.right)
        return plan.LookupJoin(join.kind, join.left, join.right, estimated_rows(join)) if is_quick else None
    return lookup_join(replace(join, rows=estimated_rows(join)), join.condition, ends_early=True)
