"""Applies LIMIT and OFFSET before the joins that only add values to each row, such as the nested JSON of an ORM.

    SELECT * FROM t LEFT JOIN u ON u.id = t.a LIMIT 2 OFFSET 1000

    before  Limit: 2                                after  Nested Loop Left Join
              Offset: 1000                                   ->  Limit: 2
              ->  Hash Left Join                                   Offset: 1000
                    Hash Cond: (t.a = u.id)                        ->  Seq Scan on t
                    ->  Seq Scan on t                        ->  Index Scan using u_pkey on u
                    ->  Seq Scan on u                              Index Cond: (id = t.a)

Such a join returns each left row exactly once (`single_rows`). It passes the sorts, filters, windows and other joins
that do not use its columns, so these see the same rows in the same order. It passes no join that can repeat a row,
because it could then run more often than before. The expressions and sub-queries that need its columns move with it.
If FROM begins with a view, its select list moves behind the limit as well, past the joins that repeat no row.
"""

from __future__ import annotations

from collections.abc import Set
from dataclasses import replace
from typing import TypeAlias

from mynode.sql import plan
from mynode.sql.optimizer.rewriting import with_first_input
from mynode.sql.optimizer.selectivity import are_known_at_start
from mynode.sql.optimizer.single_rows import adds_no_rows, is_one_to_one
from mynode.sql.plan.expressions import ColumnValue, Expression, PlanColumn, children, columns_of, is_volatile
from mynode.sql.plan.parts import calls_volatile, expressions, inputs, nodes, outer_columns

Values: TypeAlias = dict[PlanColumn, Expression]


def limit_first(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Limit):
        return node
    if node.limit is not None and not are_known_at_start((node.limit,)):
        return node  # The joins would be planned for a short page, whatever its length.
    later: list[plan.QueryNode] = []
    rows = _without_later(node.input, later)
    if not any(isinstance(each, (plan.Join, plan.LookupJoin)) for each in later) and not _passes_join(node, later):
        return node
    return plan.Project(_stacked(later, replace(node, input=rows)), tuple(map(ColumnValue, node.columns)), node.columns)


def _passes_join(page: plan.Limit, later: list[plan.QueryNode]) -> bool:
    """Whether one of these steps computes something, and comes from the view with which the joins begin."""
    node = page.input
    while _can_pass(node) and not isinstance(node, (plan.Join, plan.LookupJoin)):
        node = inputs(node)[0]
    below = {id(each) for each in nodes(inputs(node)[0])} if _can_pass(node) else set()
    computing = (each for each in later if isinstance(each, plan.Apply) or any(map(children, expressions(each))))
    return any(id(inputs(each)[0]) in below for each in computing)


def _without_later(node: plan.QueryNode, later: list[plan.QueryNode]) -> plan.QueryNode:
    """The node without the steps that can follow the limit. These are added to `later`, from the top down."""
    staying: list[plan.QueryNode] = []
    used: set[PlanColumn] = set()
    while _can_pass(node):
        below = inputs(node)[0]
        if isinstance(node, plan.Project):
            early, late = _split(node, used)
            later.append(late)
            staying.append(early)
            used |= columns_of(early.values)
        elif _only_adds_values(node) and used.isdisjoint(node.columns[len(below.columns) :]):
            later.append(node)
        else:
            staying.append(node)
            used |= columns_of(expressions(node)).union(*map(outer_columns, inputs(node)[1:]))
        node = below
    return _stacked(staying, node)


def _stacked(steps: list[plan.QueryNode], rows: plan.QueryNode) -> plan.QueryNode:
    """The steps above the rows, with the first at the top."""
    for each in reversed(steps):
        rows = projected(rows, _values_of(each)) if isinstance(each, plan.Project) else with_first_input(each, rows)
    return rows


def _can_pass(node: plan.QueryNode) -> bool:
    match node:
        case plan.Join() | plan.LookupJoin() if not adds_no_rows(node):
            return False
        case plan.Join() | plan.LookupJoin() | plan.Project() | plan.Filter() | plan.Sort() | plan.Windowed():
            return not any(column.deferred for column in inputs(node)[0].columns)  # A move would run them for each row.
    return isinstance(node, plan.Apply) and not any(column.deferred for column in node.columns)


def _only_adds_values(node: plan.QueryNode) -> bool:
    if isinstance(node, plan.Apply):
        return not calls_volatile(node.subquery) and not any(map(is_volatile, expressions(node)))
    return isinstance(node, (plan.Join, plan.LookupJoin)) and is_one_to_one(node)


def _split(node: plan.Project, used: Set[PlanColumn]) -> tuple[plan.Project, plan.Project]:
    """The values that are needed before the limit, and the others."""
    early = {column: value for column, value in _values_of(node).items() if column in used or is_volatile(value)}
    late = {column: value for column, value in _values_of(node).items() if column not in early}
    first, second = (plan.Project(node.input, tuple(each.values()), tuple(each)) for each in (early, late))
    return first, second


def _values_of(node: plan.Project) -> Values:
    return dict(zip(node.columns, node.values, strict=True))


def projected(rows: plan.QueryNode, values: Values) -> plan.QueryNode:
    """The rows with more columns."""
    passed: Values = {column: ColumnValue(column) for column in rows.columns}
    every = passed | values
    return rows if every == passed else plan.Project(rows, tuple(every.values()), tuple(every))
