"""The values in a row of COPY FROM. As in PostgreSQL, they are read with the modifiers of their columns.

But only the modifiers that round apply before the WHERE. So it can leave out a value that is too long for its column.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from mynode.base.sql_errors import BadCopyFileFormatError
from mynode.relation.schema import Column, Table
from mynode.sql.analysis.binding.binder import Binder
from mynode.sql.analysis.binding.scope import ColumnIds
from mynode.sql.analysis.binding.stored_expressions import default_of
from mynode.sql.builtins.function import Function
from mynode.sql.plan.expressions import Call, Case, Expression
from mynode.sql.syntax import ast
from mynode.values.arrays import change_elements, parse_array
from mynode.values.interval_texts import parse_interval
from mynode.values.numeric import with_scale
from mynode.values.types import BOOLEAN, INTERVAL, NUMERIC, TEXT, UNKNOWN, Category, Value


def read(binder: Binder, node: ast.Expression, column: Column, *, for_condition: bool) -> Expression:
    """The value for a column, or as the condition sees it. Raises an `SqlError`."""
    type_, single = column.type, column.type.element or column.type
    assigned = partial(binder.assigned_value, column_name=column.name, position=node.position)
    value = binder.bind(node)
    change: Callable[..., Value]
    if value.type is UNKNOWN and single.base is INTERVAL and single.modifiers:  # `5` means five of the last field.
        change = partial(parse_interval, fields=single.modifiers[0])
        change = partial(parse_array, parse_element=change) if type_.element else change
        value = Call(Function("input", (TEXT,), type_.base, change), (assigned(value, TEXT),))
    if not for_condition or single.base is INTERVAL or single.category is Category.TIME:
        return assigned(value, type_)
    value = assigned(value, type_.base)
    if single.base is NUMERIC and single.modifiers:
        change = partial(with_scale, scale=single.modifiers[1])
        change = partial(change_elements, change=change) if type_.element else change
        value = Call(Function("rounded", (type_.base,), type_.base, change), (value,))
    return value


def or_default(value: Expression, is_marked: Expression, column: Column, table: Table, ids: ColumnIds) -> Expression:
    """The column's default where the data has the marker of the option DEFAULT, and elsewhere the value."""

    def refuse(_: Value) -> Value:
        detail = f'Column "{column.name}" has no default value.'
        raise BadCopyFileFormatError("unexpected default marker in COPY data", detail=detail)

    has_default = column.identity or column.default or (column.domain and column.domain.default)
    default = (
        default_of(column, table, ids)
        if has_default
        else Call(Function("default", (BOOLEAN,), value.type, refuse), (is_marked,))
    )
    return Case(None, ids.id(), ((is_marked, default),), value, value.type)
