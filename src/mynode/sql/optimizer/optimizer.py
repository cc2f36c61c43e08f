"""The optimizer: from the logical plan of a statement to the plan that says how its tables are read and joined.

| stage         | package        | decides                                                        |
|---------------|----------------|----------------------------------------------------------------|
| normalize     | `normalize`    | what is better in any case, such as testing a condition early  |
| unnest        | `unnest`       | how sub-queries become joins                                   |
| choose paths  | `paths`        | indexes, orders and joins, by their estimated costs            |
| physical plan | `sql.physical` | rows or vectors; it takes the result of `optimize`             |
"""

from __future__ import annotations

from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer import with_queries
from mynode.sql.optimizer.assumptions import with_knowledge
from mynode.sql.optimizer.guards_first import guards_first
from mynode.sql.optimizer.keep_filtered import keep_filtered
from mynode.sql.optimizer.keep_results import keep_results
from mynode.sql.optimizer.memo import memo
from mynode.sql.optimizer.narrow_rows import narrow_rows
from mynode.sql.optimizer.normalize.prune_columns import prune_columns
from mynode.sql.optimizer.normalize.rule import apply_rules
from mynode.sql.optimizer.normalize.rules import RULES, normalize
from mynode.sql.optimizer.paths.search import choose_paths, plainest_paths
from mynode.sql.optimizer.rewriting import Rule, change_top
from mynode.sql.optimizer.unnest.stage import unnest
from mynode.sql.plan.knowledge import Knowledge

_AFTER_PATHS: Final = (keep_filtered, keep_results, guards_first)
"""They decide what a loop keeps from run to run, and what precedes the keys of a scan."""
ALL_RULES: Final = (*RULES, choose_paths, keep_filtered, keep_results)
"""Tests leave out each of them in turn."""


def optimize(statement: plan.Plan, knowledge: Knowledge, without: Rule | None = None) -> plan.Plan:
    """The statement with each of its queries optimized.

    Args:
        knowledge: the row counts and statistics of the plan's tables.
        without: a rule to leave out, for tests.
    """

    def normalized(query: plan.QueryNode) -> plan.QueryNode:
        return with_knowledge(normalize(query, without), knowledge)

    def with_paths(query: plan.QueryNode) -> plan.QueryNode:
        query = unnest(query, without)
        query = plainest_paths(query) if without is choose_paths else choose_paths(query)
        return apply_rules(query, _AFTER_PATHS, without)

    def optimized(top: plan.QueryNode) -> plan.QueryNode:
        top = with_queries.in_parts(top, normalized, with_paths)
        return top if without is prune_columns else narrow_rows(top)

    with memo():
        return change_top(statement, optimized)
