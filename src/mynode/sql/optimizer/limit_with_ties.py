"""Cuts a page before its left joins and sub-queries, if its first sort key does not need them.

    SELECT * FROM t LEFT JOIN u ON u.t_id = t.id ORDER BY t.a, u.b LIMIT 10

becomes

    SELECT * FROM (SELECT * FROM t ORDER BY a FETCH FIRST 10 ROWS WITH TIES) AS t
    LEFT JOIN u ON u.t_id = t.id ORDER BY t.a, u.b LIMIT 10

Each row of `t` leaves at least one row, so no later value of `a` reaches the page. Statistics must show that ties are
rare. If the join returns the rows in the order of an index, `join_in_order` has already limited it.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final, TypeAlias

from mynode.sql import plan
from mynode.sql.optimizer.costs import page_rows
from mynode.sql.optimizer.estimate import estimated_rows, tied_rows
from mynode.sql.optimizer.push_down_limits import first_rows
from mynode.sql.optimizer.rewriting import replaced, with_first_input
from mynode.sql.optimizer.selectivity import are_known_at_start
from mynode.sql.optimizer.single_rows import has_one_row
from mynode.sql.plan.expressions import ColumnValue
from mynode.sql.plan.parts import calls_volatile, inputs, is_plain_left_join, outer_columns, table_scans

_Cut: TypeAlias = Callable[[plan.QueryNode, plan.SortKey], plan.QueryNode | None]
"""Returns the first of these rows by this key, with their ties; None if they would be too many."""

_FEW: Final = 0.02
"""For a larger share of the rows, a hash join of all of them can be faster than look-ups."""


def limit_with_ties(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Limit) or not isinstance(sort := node.input, plan.Sort) or node.limit is None:
        return node
    count = first_rows(node.limit, node.offset)
    if not are_known_at_start((count,)) or outer_columns(sort) or calls_volatile(sort):
        return node

    def cut(rows: plan.QueryNode, key: plan.SortKey) -> plan.QueryNode | None:
        room = _FEW * estimated_rows(rows) - tied_rows((key.value,), rows)
        if room < 1 or page_rows((node.limit, node.offset), next(table_scans(rows))) > room:
            return None
        return plan.TiedLimit(plan.Sort(rows, (key,), (count, None), has_ties=True), count, None, (key.value,))

    changed = _with_cut(sort.input, sort.keys[0], cut)
    return node if changed is None else replace(node, input=replace(sort, input=changed))


def _with_cut(node: plan.QueryNode, key: plan.SortKey, cut: _Cut) -> plan.QueryNode | None:
    """The node with a cut below as many of its joins and sub-queries as possible; None if it can pass none."""
    if isinstance(node, plan.Project):
        changed = _with_cut(node.input, replace(key, value=replaced(key.value, node.columns, node.values)), cut)
    elif _keeps_each_row(node) and isinstance(key.value, ColumnValue) and key.value.column in inputs(node)[0].columns:
        changed = _with_cut(below := inputs(node)[0], key, cut) or cut(below, key)
    else:
        return None
    return changed and with_first_input(node, changed)


def _keeps_each_row(node: plan.QueryNode) -> bool:
    if isinstance(node, plan.LookupJoin) and node.kind is plan.JoinKind.INNER:
        return has_one_row(node.right)
    return isinstance(node, plan.Apply) or (isinstance(node, (plan.Join, plan.LookupJoin)) and is_plain_left_join(node))
