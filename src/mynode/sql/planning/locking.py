"""FOR UPDATE and FOR SHARE in a query: the keys of the rows to lock, and SKIP LOCKED.

The query returns the keys as extra columns. The session then locks the rows with these keys (`session.locking`).
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from mynode.base.sql_errors import FeatureNotSupportedError, UndefinedTableError
from mynode.relation.roles import UPDATE
from mynode.sql import plan
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.scope import Scope
from mynode.sql.catalog.objects import FIRST_ID
from mynode.sql.functions.system import IS_FREE
from mynode.sql.plan.expressions import Call, ColumnValue, PlanColumn
from mynode.sql.plan.result import ROW_KEY
from mynode.sql.planning.select_list import Output
from mynode.sql.syntax import ast

_WITHOUT_ROWS: Final = "FOR UPDATE is not allowed with"


def check_locks_rows(query: ast.Query) -> None:
    """Check that the result consists of rows of tables.

    Raises `FeatureNotSupportedError` for UNION, GROUP BY and the like.
    """
    if not query.locking:
        return
    match query.body:
        case ast.SetOperation():
            what = "UNION/INTERSECT/EXCEPT"
        case ast.Values():
            what = "VALUES"
        case ast.Select(distinct=True):
            what = "DISTINCT clause"
        case ast.Select(group_by=group_by) if group_by:
            what = "GROUP BY clause"
        case ast.Select(having=having) if having is not None:
            what = "HAVING clause"
        case _:
            return
    raise FeatureNotSupportedError(f"{_WITHOUT_ROWS} {what}", position=query.locking[0].position)


def refuse_functions(query: ast.Query, kind: str) -> None:
    """Reject a locking clause in a query with functions of this kind: "aggregate" or "window"."""
    if query.locking:
        raise FeatureNotSupportedError(f"{_WITHOUT_ROWS} {kind} functions", position=query.locking[0].position)


def locked_keys(query: ast.Query, scope: Scope, tables: TableNames) -> Sequence[PlanColumn]:
    """The columns with the keys of the tables to lock. Raises `UndefinedTableError` or `FeatureNotSupportedError`."""
    keys: dict[PlanColumn, int] = {}
    for clause in query.locking:
        for name in clause.tables:
            source = next((source for source in scope.sources if source.name == name.name), None)
            if source is None:
                raise UndefinedTableError(
                    f'relation "{name.name}" in FOR UPDATE clause not found in FROM clause', position=name.position
                )
            if source.row_key is None:
                raise FeatureNotSupportedError(
                    "FOR UPDATE applies only to tables, and not to the nullable side of an outer join",
                    position=name.position,
                )
            keys[source.row_key] = source.oid
        if not clause.tables:
            keys.update((source.row_key, source.oid) for source in scope.sources if source.row_key is not None)
    for table in tables.used.values():
        if FIRST_ID + table.id in keys.values():
            tables.need(UPDATE, table)  # Otherwise a reader could keep writers waiting.
    return tuple(keys)


def free_rows(node: plan.QueryNode, keys: Sequence[PlanColumn]) -> plan.QueryNode:
    """The node without the rows that SKIP LOCKED skips."""
    for key in keys:
        node = plan.Filter(node, Call(IS_FREE, (ColumnValue(key),)))
    return node


def key_outputs(keys: Sequence[PlanColumn]) -> list[Output]:
    """The keys as columns of the select list."""
    return [Output(ROW_KEY, ColumnValue(key)) for key in keys]
