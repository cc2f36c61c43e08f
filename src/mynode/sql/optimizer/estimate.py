"""Estimates how many rows a plan node returns, from the row counts of its tables and the form of its conditions.

Row counts come from `table_sizes`. There are no statistics about values, so each form of condition keeps a fixed share
of the rows, as in Selinger et al., "Access Path Selection in a Relational Database Management System", SIGMOD 1979,
section 4. A column is known to have as many different values as rows if an index, or the primary key, makes it unique.

For example, with 10,000 customers and 50,000 orders:

    customers WHERE name = 'Ada'                 10,000 * 0.1                  1,000 rows
    customers WHERE id = 7                       one point of a unique path        1 row
    orders JOIN customers ON customer_id = id    50,000 * 10,000 / 10,000     50,000 rows
"""

from __future__ import annotations

from math import prod
from typing import Final, assert_never

from mynode.relation.paths import access_paths
from mynode.sql import plan
from mynode.sql.plan.expressions import Call, ColumnValue, Constant, Expression, InList, PlanColumn, conjuncts

_CATALOG_ROWS: Final = 1_000.0
"""The assumed number of rows in a system table."""
_SAME_NAME: Final = 1.5
"""Rows of a system table that have the same name."""
_SAME_OBJECT: Final = 10.0
"""Rows of a system table that refer to the same object."""
_OBJECTS: Final = ("relid", "objid", "objoid")
"""The name suffixes of columns that refer to an object."""
_FUNCTION_ROWS: Final = 10.0
"""A guess for functions in FROM, such as `generate_series(1, n)`, whose row count is known only at run time."""
_TURNS: Final = 10
"""A guess for WITH RECURSIVE: how often its right side runs."""
_FILTERED: Final = 0.25
"""The share of rows that pass a condition of unknown form."""
_RANGE: Final = 0.1
"""The share of rows that pass one bound of a range, or an equality without an index; also groups per row."""
_EQUAL: Final = 0.02
"""The share of rows with the same value in one column of an index."""
_SEARCHED: Final = 0.002
"""The share of rows that a search of an inverted index leaves."""
_MATCHED: Final = 0.5
"""The share of rows that pass an EXISTS, or a NOT EXISTS."""
_ROWS_PER_VALUE: Final = 10
"""Rows that share a value of a column that is not unique, in a large table."""
_FEWEST_VALUES: Final = 1 / _EQUAL
"""The number of distinct values in a non-unique column of a small table."""


def estimated_rows(node: plan.QueryNode) -> float:
    """About how many rows one run of the node returns."""
    match node:
        case plan.ValueRows():
            return len(node.rows)
        case plan.CatalogRows(key=(column, _)):
            return rows_with_value(column)
        case plan.CatalogRows():
            return _CATALOG_ROWS
        case plan.FunctionRows():
            return _FUNCTION_ROWS
        case plan.Scan():
            return _scanned(node)
        case plan.Filter():
            return estimated_rows(node.input) * prod(map(_passing_share, conjuncts(node.condition)))
        case plan.Project() | plan.Distinct() | plan.FirstOfEach() | plan.TiedLimit() | plan.Apply():
            return estimated_rows(node.input)
        case plan.Sort(first=(Constant(value=int() as most), None)) | plan.Limit(limit=Constant(value=int() as most)):
            return min(estimated_rows(node.input), most)
        case plan.Sort() | plan.Limit() | plan.Windowed() | plan.Shared() | plan.Barrier():
            return estimated_rows(node.input)
        case plan.Aggregation():
            return max(1, estimated_rows(node.input) * _RANGE) if node.keys else 1
        case plan.Join() | plan.LookupJoin() if node.rows is not None:
            return node.rows
        case plan.Join():
            return _joined(node)
        case plan.SetOperation():
            return estimated_rows(node.left) + estimated_rows(node.right)
        case plan.Recursion():
            return _TURNS * estimated_rows(node.right)
        case plan.LookupJoin() if node.kind in plan.ONE_SIDED:
            return estimated_rows(node.left) * _MATCHED
        case plan.LookupJoin():
            return estimated_rows(node.left) * max(1, estimated_rows(node.right))
    assert_never(node)


def rows_with_value(column: PlanColumn) -> float:
    """About how many rows of a system table have the same value in this column."""
    if column.name in ("oid", "reltype"):
        return 1
    if column.name.endswith("name") and column.name != "schemaname":
        return _SAME_NAME
    return _SAME_OBJECT if column.name.endswith(_OBJECTS) else _CATALOG_ROWS * _FILTERED


def _scanned(scan: plan.Scan) -> float:
    if scan.search is not None and scan.path is None:
        return max(1, scan.table_rows * _SEARCHED)
    match scan.access:
        case plan.FullScan():
            return scan.table_rows * prod(map(_passing_share, scan.settled))  # the conditions of a partial index
        case plan.KeyPoints(keys, null_ordinals):
            path = scan.path
            is_whole = path is not None and path.is_unique and len(path.columns) == len(keys[0]) and not null_ordinals
            return len(keys) * (1 if is_whole else max(1, scan.table_rows * _EQUAL ** len(keys[0])))
        case plan.KeyRange(prefix, low, high):
            narrowed = _RANGE if low is None or high is None else _RANGE * _RANGE
            return max(1, scan.table_rows * _EQUAL ** len(prefix) * narrowed)
    assert_never(scan.access)


def _passing_share(condition: Expression) -> float:
    """The share of rows that pass a condition on one input."""
    return _RANGE if _is_equality(condition) or isinstance(condition, InList) else _FILTERED


def _is_equality(condition: Expression) -> bool:
    return isinstance(condition, Call) and condition.function.is_operator and condition.function.name == "="


def _joined(node: plan.Join) -> float:
    left, right = estimated_rows(node.left), estimated_rows(node.right)
    if node.kind in plan.ONE_SIDED:
        return left * _MATCHED
    pairs = left * right
    for left_key, right_key in node.keys:
        pairs /= max(different_values(left_key, node), different_values(right_key, node))
    for condition in () if node.condition is None else conjuncts(node.condition):
        pairs *= matching_share(condition, node)
    return max(pairs, 1) if node.kind is plan.JoinKind.INNER else max(pairs, left)


def matching_share(condition: Expression, *nodes: plan.QueryNode) -> float:
    """The share of row pairs that pass a join condition.

    With `orders.customer_id = customers.id` and 10,000 distinct ids, one in 10,000 pairs passes.
    """
    if isinstance(condition, Call) and _is_equality(condition):
        return 1 / max(different_values(side, *nodes) for side in condition.arguments)
    return _FILTERED


def different_values(expression: Expression, *nodes: plan.QueryNode) -> float:
    """The number of distinct values of an expression in the tables below the nodes, before any filter."""
    if not isinstance(expression, ColumnValue):
        return _FEWEST_VALUES
    column, waiting = expression.column, list(nodes)
    while waiting:
        node = waiting.pop()
        match node:
            case plan.Scan():
                if column in node.table_columns:
                    return max(1, _values_in_table(node.table_columns.index(column), node))
            case plan.CatalogRows():
                if column in node.columns:
                    return _CATALOG_ROWS / rows_with_value(column)
            case plan.Project():
                if column in node.columns:
                    return different_values(node.values[node.columns.index(column)], node.input)
            case plan.Aggregation(keys=(_,)) if column == node.columns[0]:
                return estimated_rows(node)
            case plan.Filter() | plan.Sort() | plan.Limit() | plan.Distinct() | plan.Apply() | plan.Windowed():
                waiting.append(node.input)
            case plan.Join() | plan.LookupJoin():
                waiting += (node.left, node.right)
    return _FEWEST_VALUES


def _values_in_table(ordinal: int, scan: plan.Scan) -> float:
    rows = scan.table_rows
    unique = (path.columns[0].ordinal for path in access_paths(scan.table) if path.is_unique and len(path.columns) == 1)
    return rows if ordinal in unique else min(rows, max(rows / _ROWS_PER_VALUE, _FEWEST_VALUES))
