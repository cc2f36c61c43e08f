"""Starts a join with the table that has the wanted order, if only the first rows are wanted.

    SELECT * FROM post JOIN author ON author.id = post.author_id ORDER BY post.id DESC LIMIT 10

    before  Limit: 10                               after  Limit: 10
              ->  Top-N Sort                                 ->  Nested Loop
                    Sort Key: id DESC                              ->  Index Scan Backward using post_pkey on post
                    ->  Hash Join                                  ->  Index Scan using author_pkey on author
                          ...                                            Index Cond: (id = post.author_id)

The `streamed_joins` keep that order, and stop after the wanted rows. That is slow if few rows have a partner. So the
rule needs statistics, applies only if it costs less, and is one of the `bets`. Without ORDER BY, and in EXISTS, any
table can be the first. DISTINCT keeps the order, too, also without a join. So does GROUP BY, in effect: its input ends
after enough different sort keys, since each of them has at least one group. A join without an order and a grouping are
quick anyway. So they make the bet only if the statement can give it up.

LATERAL, sub-queries and filters above the joins keep the order as well. If an index has only the first key, the sort
stays, but its input ends early. A limit with ties, as for a rank, also starts a filtered table in its order.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.bets import bet, bet_on_lookups, is_hedged, rows_worth
from mynode.sql.optimizer.comparisons import equated
from mynode.sql.optimizer.costs import UNEVEN, cost_of, page_rows, wanted_rows
from mynode.sql.optimizer.estimate import estimated_rows, tied_rows
from mynode.sql.optimizer.order_joins import collect_inner_joins
from mynode.sql.optimizer.push_down_limits import first_rows
from mynode.sql.optimizer.selectivity import known
from mynode.sql.optimizer.streamed_joins import first_inputs, locks_to_choose, split_joins, streamed
from mynode.sql.optimizer.trial import final_cost
from mynode.sql.plan.expressions import (
    ColumnValue,
    Constant,
    Expression,
    PlanColumn,
    columns_in,
    columns_of,
    conjuncts,
    is_volatile,
    substitute,
)
from mynode.sql.plan.parts import below_filter, expressions, nodes
from mynode.values.types import BIGINT

_ONE: Final = Constant(1, BIGINT)


def join_in_order(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Limit(limit=limit) if limit is not None:
            first = _first_rows(node, node.input, limit)
            return node if first is None else replace(node, input=first)
        case plan.TiedLimit(plan.Sort(rows, keys) as sort, limit) if limit is not None and _may_bet_on_ties(rows):
            wanted = _wanted((limit,) if node.offset is None else (limit, node.offset), rows)
            ties = tied_rows(node.keys, rows) * (wanted if node.is_dense else 1)
            first = _in_order(rows, keys, sort, wanted + ties)
            return node if first is None else replace(node, input=first)
        case plan.Apply(question=plan.AnyRow(), subquery=plan.Project(input=plan.Join() as joins) as row):
            first = _in_order(joins, (), plan.Limit(joins, _ONE, None), 1) if is_hedged(joins) else None
            return node if first is None else replace(node, subquery=replace(row, input=first))
    return node


def _may_bet_on_ties(rows: plan.QueryNode) -> bool:
    """A whole table needs no bet: `sort_by_index` reads it in order anyway."""
    return not isinstance(rows, plan.Scan) and is_hedged(rows)


def page_by_lookups(page: plan.Limit, usual: plan.QueryNode) -> plan.QueryNode | None:
    """An input for the limit that can stop after its rows, if these cost less than the `usual` input."""
    below, counts = page.input, tuple(each for each in (page.limit, page.offset) if each is not None)
    if isinstance(below, plan.Sort):
        return _in_order(below.input, below.keys, usual, _wanted(counts, below.input))
    return _in_order(below, (), usual, _wanted(counts, below))


def _first_rows(node: plan.Limit, below: plan.QueryNode, limit: Expression) -> plan.QueryNode | None:
    """A better input for the limit, if there is one."""
    counts = (limit,) if node.offset is None else (limit, node.offset)
    match below:
        case plan.Join() if is_hedged(below):
            return _in_order(below, (), node, _wanted(counts, below))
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
    inner, above = split_joins(joins)
    others = (each for each in collect_inner_joins(inner)[0] if columns_in(key).isdisjoint(each.columns))
    are_left = all(isinstance(each, (plan.Join, plan.LookupJoin)) and each.kind is plan.JoinKind.LEFT for each in above)
    return not are_left or not all(map(_is_whole_table, others))


def _is_whole_table(node: plan.QueryNode) -> bool:
    while isinstance(node, plan.Project):
        node = node.input
    return isinstance(node, plan.Scan) and node.path is None


def _most_partners(joins: plan.QueryNode, key: Expression) -> float:
    """The greatest share of the joined rows that one row of the key's table can have."""
    conditions = (part for each in nodes(joins) if isinstance(each, plan.Join) for part in expressions(each))
    sides = (side for whole in conditions for part in conjuncts(whole) for side in equated(part) or ())
    tables = [each for each in nodes(joins) if isinstance(each, plan.Scan) and columns_in(key).isdisjoint(each.columns)]
    columns = filter(None, (known(side, tables) for side in sides))
    return max((share for each in columns for share in each.statistics.values.shares), default=0)


def _tests_each_row(node: plan.QueryNode) -> bool:
    """Whether it ends with a LATERAL, a sub-query or a filter on a join, and may bet on an early end."""
    top = below_filter(node)
    return isinstance(top, (plan.Join, plan.LookupJoin, plan.Apply)) and (is_hedged(node) or locks_to_choose(node))


def _wanted(counts: tuple[Expression, ...], joins: plan.QueryNode) -> float:
    return page_rows(counts, tables[0][1]) if (tables := first_inputs(joins)) else wanted_rows(*counts)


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
    if not first_inputs(joins) or (part := UNEVEN * wanted / max(1, estimated_rows(joins))) >= 1:
        return None
    joined = streamed(joins, keys, part / UNEVEN)
    if joined is None or cost_of(joined) * part >= (usual_cost := final_cost(usual)):
        return None
    if locks_to_choose(joins):
        return joined  # The usual plan is no way out, because it takes more locks.
    staked = bet_on_lookups(joined, usual_cost)
    return staked and bet(staked, rows_worth(joined, usual_cost))
