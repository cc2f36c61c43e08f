"""The stage "choose paths": the search, and then the choices that depend on its result."""

from __future__ import annotations

from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.normalize.rule import apply_rules
from mynode.sql.optimizer.paths.guards_first import guards_first
from mynode.sql.optimizer.paths.hash_subplans import hash_subplans
from mynode.sql.optimizer.paths.materialize import materialize
from mynode.sql.optimizer.paths.search import choose_paths, plainest_paths

LOOP_RULES: Final = (hash_subplans, materialize)
"""They decide what a loop keeps from one run to the next."""


def with_paths(query: plan.QueryNode, without: object = None) -> plan.QueryNode:
    """The unnested query with its indexes, orders and joins. Tests can leave out the search or one of the rules."""
    query = plainest_paths(query) if without is choose_paths else choose_paths(query)
    return apply_rules(query, (*LOOP_RULES, guards_first), without)
