"""Optimizes the WITH queries that are planned only once (`planning.with_uses`), each by itself.

They use no outer row, so they can move to the top, where the rules do not meet them. Their uses learn about how many
rows they have.
"""

from __future__ import annotations

from dataclasses import replace
from graphlib import TopologicalSorter

from mynode.sql import plan
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.optimizer.rewriting import Rule, new_column, rewrite_query
from mynode.sql.plan.parts import nodes
from mynode.values.types import BOOLEAN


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

    top = rewrite_query(top, detached)
    uses = {key: [each.key for each in _scans(node.query)] for key, node in queries.items()}
    for key in TopologicalSorter(uses).static_order():
        node = queries[key]
        rows = optimized(rewrite_query(node.query, informed))
        while isinstance(rows, plan.InitPlan):  # Only a top node with a vector form can keep its rows as vectors.
            above.append(rows)
            rows = rows.input
        # Other parts of the statement, such as RETURNING, have their own `With`, which may keep other columns.
        own_key = key if node.runs_once else new_column("", BOOLEAN, nullable=False).id
        above.append(replace(node, key=own_key, query=rows))
        scans[key] = plan.WithScan(node.name, own_key, (), (), estimated_rows(rows), _most_scanned(rows))
    top = optimized(rewrite_query(top, informed))
    for each in reversed(above):
        top = replace(each, input=top)
    return top


def _most_scanned(query: plan.QueryNode) -> float:
    own = (estimated_rows(node) for node in nodes(query) if isinstance(node, plan.Scan))
    return max((*own, *(node.scanned for node in _scans(query))), default=0)


def _scans(query: plan.QueryNode) -> list[plan.WithScan]:
    return [node for node in nodes(query) if isinstance(node, plan.WithScan)]
