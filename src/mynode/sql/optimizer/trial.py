"""The cost of a plan whose joins are not yet chosen, for early rules that must weigh two forms of a query."""

from __future__ import annotations

from mynode.sql import plan
from mynode.sql.optimizer.choose_joins import choose_joins
from mynode.sql.optimizer.costs import cost_of
from mynode.sql.optimizer.order_joins import order_joins
from mynode.sql.optimizer.rewriting import rewrite_query
from mynode.sql.optimizer.semi_to_inner import semi_to_inner


def final_cost(node: plan.QueryNode) -> float:
    """The cost that the node will have after the rules for joins."""
    top = plan.Barrier(node)  # `order_joins` needs a node above the joins
    return cost_of(rewrite_query(top, semi_to_inner, order_joins, choose_joins))
