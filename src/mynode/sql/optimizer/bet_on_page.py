"""Keeps the sub-queries that `join_aggregates` would replace, if a page probably needs only few of their runs.

    SELECT * FROM t WHERE (SELECT count(*) FROM u WHERE u.t_id = t.id) > 5 ORDER BY id LIMIT 10

The join would count the rows of all groups first. But the first ten rows that pass may come soon, so the query reads
`t` in order and runs the sub-query for each row. This is one of the `bets`. If it is lost, the join takes over.
An EXISTS is a page of one row.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.bets import SHARE_ON_VECTORS, has_skewed_key, is_hedged, with_smaller_stake
from mynode.sql.optimizer.join_aggregates import join_aggregates
from mynode.sql.optimizer.join_in_order import page_by_lookups
from mynode.sql.optimizer.rewriting import rewrite_query
from mynode.sql.plan.expressions import Constant
from mynode.sql.plan.parts import nodes
from mynode.values.types import BIGINT

_ONE: Final = Constant(1, BIGINT)


def bet_on_page(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Limit(limit=limit) if limit is not None and (rows := _staked(node)) is not None:
            return replace(node, input=rows)
        case plan.Apply(question=plan.AnyRow(), subquery=plan.Project() as row):
            if (rows := _staked(plan.Limit(row.input, _ONE, None))) is not None:
                return replace(node, subquery=replace(row, input=rows))
    return node


def _staked(page: plan.Limit) -> plan.QueryNode | None:
    may_bet = is_hedged(page) and not any(map(has_skewed_key, nodes(page)))
    joined = rewrite_query(page.input, _joined) if may_bet else page.input
    rows = None if joined is page.input else page_by_lookups(page, joined)
    return rows and with_smaller_stake(rows, SHARE_ON_VECTORS)


def _joined(node: plan.QueryNode) -> plan.QueryNode:
    """A scalar sub-query as a join. A LATERAL stays, because it makes its own bet."""
    return join_aggregates(node) if isinstance(node, plan.Apply) else node
