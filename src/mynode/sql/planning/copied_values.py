"""The values in a row of COPY FROM. As in PostgreSQL, they are read with the modifiers of their columns.

But only the modifiers that round apply before the WHERE. So it can leave out a value that is too long for its column.
"""

from __future__ import annotations

from functools import partial

from mynode.base.invariant import unreachable
from mynode.relation.schema import Column
from mynode.sql.binding.binder import Binder
from mynode.sql.functions.function import Function
from mynode.sql.plan.expressions import Call, Expression
from mynode.sql.syntax import ast
from mynode.values.arrays import parse_array
from mynode.values.interval_texts import parse_interval
from mynode.values.types import INTERVAL, MAX_PRECISION, NUMERIC, TEXT, UNKNOWN, Category, SqlType, array_of, type_named


def read(binder: Binder, node: ast.Expression, column: Column, *, for_condition: bool) -> Expression:
    """The value for a column, or as the condition sees it. Raises an `SqlError`."""
    value, type_ = binder.bind(node), column.type
    single = type_.element or type_
    if value.type is UNKNOWN and single.base is INTERVAL and single.modifiers:  # They give a bare number its unit.
        parse = partial(parse_interval, fields=single.modifiers[0])
        reader = Function(
            "input", (TEXT,), type_.base, partial(parse_array, parse_element=parse) if type_.element else parse
        )
        value = Call(reader, (binder.assigned_value(value, TEXT, column.name, node.position),))
    return binder.assigned_value(value, _rounding(type_) if for_condition else type_, column.name, node.position)


def _rounding(type_: SqlType) -> SqlType:
    if type_.element is not None and type_.element.modifiers:
        return array_of(_rounding(type_.element)) or unreachable("types with modifiers have arrays")
    if type_.base is NUMERIC and type_.modifiers:
        return type_named("NUMERIC", (MAX_PRECISION, type_.modifiers[1])) or unreachable("it is built in")
    return type_ if type_.base is INTERVAL or type_.category is Category.TIME else type_.base
