"""Binds the expressions and the condition of an index, which the schema stores as text."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from datetime import UTC
from itertools import count

from mynode.base.frozen import Frozen
from mynode.relation.schema import Index, KeyColumn, Table
from mynode.sql.binding.binder import Binder
from mynode.sql.binding.implied_names import implied_name
from mynode.sql.binding.names import types_of
from mynode.sql.binding.parameters import ParameterTypes
from mynode.sql.binding.scope import ColumnIds, Scope, Source
from mynode.sql.plan.expressions import ColumnValue, Expression, PlanColumn, substitute
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse_stored_expression
from mynode.values.styles import usual_styles
from mynode.values.time_zones import session_zone, use_session_zone
from mynode.values.types import SqlType


class BoundIndex(Frozen):
    """What an index contains, over the columns of its table: the value of each of its columns, and its condition."""

    keys: tuple[Expression, ...]
    condition: Expression | None


def bound_index(table: Table, index: Index, columns: Sequence[PlanColumn]) -> BoundIndex:
    """The index over these columns, which are those of the table."""
    with in_utc(), types_of(table):
        keys = tuple(
            ColumnValue(columns[column.ordinal])
            if column.expression is None
            else bind_index_expression(parse_stored_expression(column.expression), table, columns)
            for column in index.columns
        )
        if index.condition is None:
            return BoundIndex(keys, None)
        return BoundIndex(keys, bind_index_condition(parse_stored_expression(index.condition), table, columns))


def shown_index(table: Table, index: Index) -> BoundIndex:
    """The index for its definition, with the declared types of all columns.

    The binder normally treats a VARCHAR column as TEXT, but PostgreSQL's definitions contain a cast.
    """
    columns = ColumnIds().of_table(table, table.name)
    declared = {column: ColumnValue(column) for column in columns}

    def as_declared(node: Expression) -> Expression | None:
        return declared[node.column] if isinstance(node, ColumnValue) else None

    bound = bound_index(table, index, columns)
    keys = tuple(substitute(key, as_declared) for key in bound.keys)
    return BoundIndex(keys, bound.condition and substitute(bound.condition, as_declared))


def column_types(table: Table, index: Index) -> list[SqlType]:
    """The types of the index's columns."""
    if not index.expressions:
        return [table.columns[column.ordinal].type for column in index.columns]
    bound = bound_index(table, index, ColumnIds().of_table(table, table.name))
    return [
        key.type if column.expression is not None else table.columns[column.ordinal].type
        for key, column in zip(bound.keys, index.columns, strict=True)
    ]


def bind_index_expression(node: ast.Expression, table: Table, columns: Sequence[PlanColumn]) -> Expression:
    """An expression in an index, over the table's columns. Raises `SqlError`."""
    return _binder(table, columns, "index expressions").value(node)


def bind_index_condition(node: ast.Expression, table: Table, columns: Sequence[PlanColumn]) -> Expression:
    """The condition of a partial index, over the table's columns. Raises `SqlError`."""
    return _binder(table, columns, "index predicates").condition(node, "WHERE")


def column_names(table: Table, index: Index) -> list[str]:
    """The names of the index's columns in PostgreSQL: `(lower(a), (a + 1), (a + 2))` has lower, expr and expr1."""
    found: list[str] = []
    for column in (*index.columns, *map(KeyColumn, index.included)):
        if column.expression is None:
            name = table.columns[column.ordinal].name
        else:
            name = implied_name(parse_stored_expression(column.expression)).replace("?column?", "expr")
        numbered = (f"{name}{number}" for number in count(1))
        found.append(name if name not in found else next(entry for entry in numbered if entry not in found))
    return found


def _binder(table: Table, columns: Sequence[PlanColumn], clause: str) -> Binder:
    return Binder(Scope((Source(table.name, tuple(columns)),)), ParameterTypes({}), ColumnIds(), clause)


@contextmanager
def in_utc() -> Iterator[None]:
    """Bind stored expressions in this block, so that their constants do not depend on the session's time zone."""
    zone = session_zone()
    use_session_zone(UTC)
    try:
        with usual_styles():
            yield
    finally:
        use_session_zone(zone)
