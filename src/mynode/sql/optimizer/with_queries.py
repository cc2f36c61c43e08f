"""Optimizes the WITH queries that are planned only once (`planning.with_uses`), each by itself.

They use no outer row, so they can move to the top, where the rules do not meet them. Their uses learn about how many
rows they have.
"""

from __future__ import annotations

from dataclasses import replace
from graphlib import TopologicalSorter
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.comparisons import comparisons
from mynode.sql.optimizer.costs import READ, RUN, cost_of
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.optimizer.rewriting import Rule, new_key, rewrite_query, tops_of
from mynode.sql.plan.expressions import ColumnValue, conjuncts
from mynode.sql.plan.parts import inputs, looked_up, nodes, table_scans, with_scans

_LEAST_SAVED: Final = 500 * RUN
"""Copies win a close call: the rows that their conditions reject early can cause no errors and fewer conflicts."""


def in_parts(top: plan.QueryNode, optimized: Rule) -> plan.QueryNode:
    """The whole plan, after `optimized` has been applied to the query of each `With`, and to the rest."""
    queries: dict[int, plan.With] = {}
    scans: dict[int, plan.WithScan] = {}
    above: list[plan.With | plan.InitPlan] = []

    def detached(node: plan.QueryNode) -> plan.QueryNode:
        if not isinstance(node, plan.With):
            return node
        queries[node.key] = node
        return node.input

    def informed(node: plan.QueryNode) -> plan.QueryNode:
        if not isinstance(node, plan.WithScan):
            return node
        return replace(scans[node.key], columns=node.columns, picked=node.picked)

    if plan.With not in map(type, nodes(top)):
        return optimized(top)
    top = rewrite_query(top, detached)
    uses = {key: [each.key for each in with_scans(node.query)] for key, node in queries.items()}
    for key in TopologicalSorter(uses).static_order():
        node = queries[key]
        rows = optimized(rewrite_query(node.query, informed))
        while isinstance(rows, plan.InitPlan):  # Only a top node with a vector form can keep its rows as vectors.
            above.append(rows)
            rows = rows.input
        # Other parts of the statement, such as RETURNING, have their own `With`, which may keep other columns.
        own_key = key if node.runs_once else new_key()
        above.append(replace(node, key=own_key, query=rows))
        scans[key] = plan.WithScan(node.name, own_key, (), (), estimated_rows(rows), _most_scanned(rows))
    top = optimized(rewrite_query(top, informed))
    for each in reversed(above):
        top = replace(each, input=top)
    return top


def has_narrow_use(optimized: plan.Plan) -> bool:
    """Whether some `WithScan` is asked for only a part of its rows. A copy of its query might find them by an index."""
    return any(_narrows(node) for top in tops_of(optimized) for node in nodes(top))


def _narrows(node: plan.QueryNode) -> bool:
    match node:
        case plan.Filter(input=plan.WithScan()):
            return any(isinstance(test.operand, ColumnValue) for test in comparisons(conjuncts(node.condition)))
        case plan.Join() if node.keys:
            small, large = sorted(inputs(node), key=estimated_rows)
            return any(estimated_rows(small) * RUN < scan.rows * READ for scan in with_scans(large))
        case plan.Sort() if node.first is not None:
            return bool(with_scans(node))
    return False


def sharing_pays(shared: plan.Plan, copied: plan.Plan) -> bool:
    """Whether the first of two optimized plans for a statement is noticeably cheaper."""
    tops = tops_of(shared)
    if any(_is_quadratic(node) for top in tops for node in nodes(top)):
        return False
    return sum(map(cost_of, tops)) + _LEAST_SAVED < sum(map(cost_of, tops_of(copied)))


def _is_quadratic(node: plan.QueryNode) -> bool:
    """Whether it tests all shared rows for each outer row. The estimates cannot know how few are in such a range."""
    return isinstance(node, plan.Filter) and node.kept and _narrows(node) and not looked_up(node.condition)[0]


def _most_scanned(query: plan.QueryNode) -> float:
    own = map(estimated_rows, table_scans(query))
    return max((*own, *(node.scanned for node in with_scans(query))), default=0)
