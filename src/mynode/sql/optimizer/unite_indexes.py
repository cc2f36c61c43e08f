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
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.costs import cost_of
from mynode.sql.optimizer.rewriting import new_column
from mynode.sql.optimizer.use_index import use_index
from mynode.sql.plan.expressions import ColumnValue, Expression, Or, conjunction, conjuncts, is_volatile
from mynode.values.types import TEXT

MOST_PATHS: Final = 16
"""For an OR with more operands than this, the whole table is read."""


def unite_indexes(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Filter(input=plan.Scan(path=None) as scan, condition=condition):
            parts = conjuncts(condition)
            for part in parts:
                if isinstance(part, Or) and len(part.operands) <= MOST_PATHS and not is_volatile(part):
                    rows = _united(scan, part.operands)
                    if rows is not None and cost_of(rows) < cost_of(scan):
                        rest = conjunction(tuple(other for other in parts if other is not part))
                        return rows if rest is None else plan.Filter(rows, rest)
    return node


def _united(scan: plan.Scan, conditions: Sequence[Expression]) -> plan.QueryNode | None:
    """The rows that pass at least one of the conditions; None if any of them has no usable index."""
    keyed = scan if scan.key is not None else replace(scan, key=new_column("(key)", TEXT, nullable=False))
    united: plan.QueryNode | None = None
    for condition in conditions:
        branch = use_index(plan.Filter(keyed, condition))
        read = branch.input if isinstance(branch, plan.Filter) else branch
        if not isinstance(read, plan.Scan) or read.path is None:
            return None
        append = plan.SetOperator.UNION
        united = branch if united is None else plan.SetOperation(append, united, branch, keyed.columns)
    if united is None:
        return None
    rows = plan.Distinct(united)
    return rows if keyed is scan else plan.Project(rows, tuple(map(ColumnValue, scan.columns)), scan.columns)
