"""Which tables a query names, and where: in most places a recursive query must not refer to itself."""

from __future__ import annotations

from collections.abc import Iterator
from enum import Enum
from typing import Final, TypeAlias

from mynode.sql.syntax import ast


class Nesting(Enum):
    """The construct that encloses a table reference. The values are PostgreSQL's wording in errors."""

    PLAIN = ""
    FIRST_TERM = "its non-recursive term"
    SUBQUERY = "a subquery"
    OUTER_JOIN = "an outer join"
    INTERSECT = "INTERSECT"
    EXCEPT = "EXCEPT"


NamedTables: TypeAlias = Iterator[tuple[ast.NamedTable, Nesting]]
_OF_RELATIONS: Final = frozenset(
    (
        "currval",
        "nextval",
        "setval",
        "pg_indexes_size",
        "pg_relation_size",
        "pg_table_size",
        "pg_total_relation_size",
    )
)


def named_tables(query: ast.Query | ast.QueryBody | ast.Modifying, nesting: Nesting = Nesting.PLAIN) -> NamedTables:
    """The tables and views that the query names, without the queries of its own WITH."""
    return _in_query(query, nesting, frozenset())


def _in_query(
    query: ast.Query | ast.QueryBody | ast.Modifying, nesting: Nesting, common: frozenset[str]
) -> NamedTables:
    """`common` holds the names of the WITH queries in scope."""
    if not isinstance(query, ast.Query):
        yield from _below(query, nesting, common)
        return
    names = {table.name for table in query.common_tables}
    for table in query.common_tables:
        yield from _in_query(table.query, nesting, common | names if table.may_recur else common)
        common |= {table.name}
    yield from _below((query.body, query.order_by, query.limit, query.offset), nesting, common)


def _below(node: object, nesting: Nesting, common: frozenset[str]) -> NamedTables:
    match node:
        case ast.NamedTable():
            if node.table.schema is not None or node.table.name not in common:
                yield node, nesting
            if node.sample is not None:
                yield from _below(node.sample, nesting, common)
        case ast.Query():  # queries in FROM and in set operations do not get here
            yield from _in_query(node, Nesting.SUBQUERY, common)
        case ast.DerivedTable():
            yield from _in_query(node.query, nesting, common)
        case ast.SetOperation():
            yield from _in_operands(node, nesting, common)
        case ast.JoinedTables():
            yield from _in_joins(node, nesting, common)
        case _:
            for part in ast.parts(node):
                yield from _below(part, nesting, common)


def _in_operands(node: ast.SetOperation, nesting: Nesting, common: frozenset[str]) -> NamedTables:
    """INTERSECT ALL and EXCEPT ALL count rows, and the right side of EXCEPT takes rows away."""
    counts = not node.distinct and node.operator is not ast.SetOperator.UNION
    for number, operand in enumerate(node.operands):
        takes_away = number > 0 and node.operator is ast.SetOperator.EXCEPT
        is_refused = nesting is Nesting.PLAIN and (counts or takes_away)
        yield from _in_query(operand, Nesting[node.operator.name] if is_refused else nesting, common)


def _in_joins(node: ast.JoinedTables, nesting: Nesting, common: frozenset[str]) -> NamedTables:
    """A table is within an outer join if the join can replace its rows with NULLs."""
    before_nulls = (ast.JoinKind.RIGHT, ast.JoinKind.FULL)
    after_nulls = (ast.JoinKind.LEFT, ast.JoinKind.FULL)
    outer = Nesting.OUTER_JOIN if nesting is Nesting.PLAIN else nesting
    tables = (node.first, *(join.table for join in node.joins))
    for number, table in enumerate(tables):
        is_outer = number > 0 and node.joins[number - 1].kind in after_nulls
        is_outer |= any(join.kind in before_nulls for join in node.joins[number:])
        yield from _below(table, outer if is_outer else nesting, common)
    for join in node.joins:
        yield from _below(join.on, nesting, common)


def relation_argument(call: ast.FunctionCall) -> ast.Expression | None:
    """The argument that is a `regclass`, as in `nextval('counter')`, if the function has one."""
    return call.arguments[0] if call.name in _OF_RELATIONS and call.arguments else None
