"""Reads a table by several indexes, one for each operand of an OR.

    SELECT * FROM t WHERE a = 1 OR b = 2

    before  Seq Scan on t                         after  Distinct
              Filter: ((a = 1) OR (b = 2))                 ->  Append
                                                                 ->  Index Scan using t_a_idx on t
                                                                       Index Cond: (a = 1)
                                                                 ->  Index Scan using t_b_idx on t
                                                                       Index Cond: (b = 2)

`Distinct` removes a row that both indexes find; rows are compared with their keys, so equal rows of a table without a
primary key all stay. The rule does not apply if reading the whole table costs less (see `costs`).
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from math import inf
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.costs import cost_of
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows, has_statistics
from mynode.sql.optimizer.join_arrays import by_elements
from mynode.sql.optimizer.rewriting import new_column
from mynode.sql.optimizer.use_index import use_index, without_index
from mynode.sql.optimizer.use_inverted_index import use_inverted_index
from mynode.sql.plan.expressions import ColumnValue, Expression, Or, conjunction, conjuncts, is_volatile
from mynode.values.types import TEXT

MOST_PATHS: Final = 16
"""For an OR with more operands than this, the whole table is read."""
_FEW_ROWS: Final = 400


def unite_indexes(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Filter) or not isinstance(chosen := node.input, plan.Scan):
        return node
    ors = [part for part in conjuncts(node.condition) if isinstance(part, Or) and len(part.operands) <= MOST_PATHS]
    if not ors or (chosen.path is not None and (finds_single_rows(chosen) or not has_statistics(chosen))):
        return node
    whole = without_index(node)
    if not isinstance(whole, plan.Filter) or not isinstance(scan := whole.input, plan.Scan) or scan.path is not None:
        return node
    if isinstance(searched := use_inverted_index(node), plan.Filter) and isinstance(searched.input, plan.Scan):
        chosen = searched.input  # One search can serve a whole OR.
    most_rows = inf if chosen is scan else _FEW_ROWS  # The chosen path may have the wanted order.
    for part in ors:
        rows = None if is_volatile(part) else _united(scan, part.operands)
        if rows is not None and cost_of(rows) < cost_of(chosen) and estimated_rows(rows) <= most_rows:
            rest = conjunction(tuple(other for other in conjuncts(whole.condition) if other is not part))
            return rows if rest is None else plan.Filter(rows, rest)
    return node


def _united(scan: plan.Scan, conditions: Sequence[Expression]) -> plan.QueryNode | None:
    """The rows that pass at least one of the conditions; None if any of them has no usable index."""
    keyed = scan if scan.key is not None else replace(scan, key=new_column("(key)", TEXT, nullable=False))
    united: plan.QueryNode | None = None
    for condition in conditions:
        if (branch := _by_index(plan.Filter(keyed, condition))) is None:
            return None
        append = plan.SetOperator.UNION
        united = branch if united is None else plan.SetOperation(append, united, branch, keyed.columns)
    if united is None:
        return None
    rows = plan.Distinct(united)
    return rows if keyed is scan else plan.Project(rows, tuple(map(ColumnValue, scan.columns)), scan.columns)


def _by_index(filtered: plan.Filter) -> plan.QueryNode | None:
    branch = use_inverted_index(use_index(filtered))
    read = branch.input if isinstance(branch, plan.Filter) else branch
    return branch if isinstance(read, plan.Scan) and (read.path or read.search) else by_elements(filtered)
