"""Reads a table by several indexes, one for each operand of an OR.

    SELECT * FROM t WHERE a = 1 OR b = 2

    before  Seq Scan on t                         after  First of Each
              Filter: ((a = 1) OR (b = 2))                 ->  Append
                                                                 ->  Index Scan using t_a_idx on t
                                                                       Index Cond: (a = 1)
                                                                 ->  Index Scan using t_b_idx on t
                                                                       Index Cond: (b = 2)

The top node removes a row that both indexes find. It compares the keys of rows, so equal rows of a table without a
primary key all stay. The rule does not apply if reading the whole table costs less (see `costs`).
"""

from __future__ import annotations

from collections.abc import Sequence
from math import inf
from typing import Final

from mynode.sql import plan
from mynode.sql.functions.registry import resolve_function
from mynode.sql.optimizer.costs import RUN, VECTOR_GAIN, cost_of, page_rows
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows, has_statistics
from mynode.sql.optimizer.normalize.join_arrays import by_elements
from mynode.sql.optimizer.rewriting import with_key
from mynode.sql.optimizer.use_index import use_index, without_index
from mynode.sql.optimizer.use_inverted_index import entries_of, use_inverted_index
from mynode.sql.plan.expressions import Call, ColumnValue, Expression, Or, conjunction, conjuncts, is_volatile
from mynode.sql.plan.parts import below_filter, outer_columns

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
    parts = conjuncts(whole.condition)
    for part in ors:
        at = parts.index(part)
        first, rest = parts[:at], conjunction(parts[at + 1 :])
        if not any(map(is_volatile, (*first, part))):
            # The chosen path may have the wanted order, so only few rows are better.
            rows = _united(scan, first, part, inf if chosen is scan else _FEW_ROWS)
            if rows is not None and cost_of(rows) < cost_of(chosen):
                return rows if rest is None else plan.Filter(rows, rest)
    return node


def _has_few_elements(operand: Expression, scan: plan.Scan) -> bool:
    """Whether the arrays in `= ANY (…)` are worth look-ups. For parameters, the plan gets variants by their length."""
    tests = (each for each in conjuncts(operand) if isinstance(each, Call) and each.function.name == "= ANY")
    arrays = [test.arguments[1] for test in tests]
    lengths = [Call(resolve_function("cardinality", [each.type], 0), (each,)) for each in arrays]
    return page_rows(lengths, scan) * RUN < cost_of(scan) / VECTOR_GAIN


def _search_pays(scan: plan.Scan) -> bool:
    """Whether it searches for rare terms, or for those of an outer row, for which a scan would have to be repeated."""
    if scan.search is not None and outer_columns(scan):
        return True
    return (entries_of(scan) or inf) <= _FEW_ROWS


def _united(scan: plan.Scan, first: Sequence[Expression], either: Or, most_rows: float) -> plan.QueryNode | None:
    """The rows that pass the conditions; None if an operand has no usable index, or they are too many.

    Args:
        first: they may guard the operands, and may lead their indexes. So each branch tests them.
    """
    keyed, key = with_key(scan)
    united: plan.QueryNode | None = None
    for operand in either.operands:
        filtered = plan.Filter(keyed, conjunction((*first, *conjuncts(operand))) or operand)
        branch = use_inverted_index(use_index(filtered))
        read = below_filter(branch)
        if not isinstance(read, plan.Scan) or (read.path is None and not _search_pays(read)):
            if (lookups := by_elements(filtered)) is None or not _has_few_elements(operand, scan):
                return None
            read = branch = lookups
        if (most_rows := most_rows - estimated_rows(read)) < 0:
            return None
        united = branch if united is None else plan.SetOperation(plan.SetOperator.UNION, united, branch, keyed.columns)
    rows = united and plan.FirstOfEach(united, (ColumnValue(key),))
    return rows if scan.key else rows and plan.Project(rows, tuple(map(ColumnValue, scan.columns)), scan.columns)
