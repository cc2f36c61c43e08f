"""The stages "unnest" and "choose paths" as lists of rules, each of which takes one node."""

from __future__ import annotations

from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.init_plans import init_plans
from mynode.sql.optimizer.join_subqueries import join_subqueries
from mynode.sql.optimizer.keep_filtered import keep_filtered
from mynode.sql.optimizer.late import late_rule
from mynode.sql.optimizer.normalize.rules import normalize
from mynode.sql.optimizer.rewriting import Rule, rewrite_query
from mynode.sql.optimizer.single_rows import has_one_row


def _asks_for_groups(node: plan.QueryNode) -> bool:
    """Whether it is a sub-query with aggregates and further clauses."""
    if not isinstance(node, plan.Apply):
        return False
    below = node.subquery
    while isinstance(below, (plan.Project, plan.Filter, plan.Sort, plan.Limit, plan.Distinct)):
        below = below.input
    return isinstance(below, plan.Aggregation) and not has_one_row(node.subquery)


def _tests_subquery(node: plan.QueryNode) -> bool:
    return isinstance(node, plan.Filter) and isinstance(node.input, plan.Apply)


def _keeps_subqueries(node: plan.QueryNode) -> bool:
    """Whether it is an aggregation of sub-queries, or a projection that may lie above a sort by guarded ones."""
    if isinstance(node, plan.Project):
        return not isinstance(node.input, plan.Scan) and any(column.deferred for column in node.input.columns)
    return isinstance(node, plan.Aggregation) and isinstance(node.input, plan.Apply)


_JOINING: Final[tuple[Rule, ...]] = (late_rule("one_group", _asks_for_groups), join_subqueries)
UNNEST: Final[tuple[Rule, ...]] = (*_JOINING, init_plans)

AFTER_PATHS: Final[tuple[Rule, ...]] = (
    keep_filtered,
    late_rule("flatten_laterals", lambda node: isinstance(node, (plan.Apply, plan.LookupJoin))),
    late_rule("guard_subqueries", _keeps_subqueries),
)


def unnest(top: plan.QueryNode, without: Rule | None) -> plan.QueryNode:
    """The query with joins and calls instead of sub-queries, where that is possible."""
    joined = rewrite_query(top, *(rule for rule in _JOINING if rule is not without))
    joined = joined if without is init_plans else init_plans(joined)
    return top if joined is top else normalize(joined, without)
