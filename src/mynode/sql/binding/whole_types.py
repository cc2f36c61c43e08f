"""The whole type of a bound expression: its `type` with modifiers and domain, as PostgreSQL derives them.

    price                        numeric(10,2)      a column, a cast, a parameter and a routine's result declare it
    coalesce(price, old_price)   numeric(10,2)      a choice has what all its alternatives have
    price + 0                    numeric            any other operation has only the base type

Invariants:
- `whole_type(e).base is e.type`. So the optimizer and the executor need not know of whole types, or keep them.
- A column that a query hands to an outer query or to a client has the whole type of its values (`PlanColumn.declared`).

Anything else that belongs to an expression's type, but not to its values, can travel the same way: as an attribute of
`SqlType` that `base` leaves out, with its rule for alternatives in `shared`.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import lru_cache

from mynode.relation.schema import UserType
from mynode.sql.functions.conversions import CAST_SYMBOL
from mynode.sql.functions.function import Function
from mynode.sql.plan.expressions import (
    Call,
    Case,
    Chain,
    Coalesce,
    ColumnValue,
    Constant,
    Expression,
    OuterValue,
    ParameterValue,
)
from mynode.values.types import SqlType, array_of, domain_type


def whole_of(type_: SqlType, domain: UserType | None) -> SqlType:
    """The whole type of a column, an attribute or a variable that has this copy of a domain."""
    if domain is None:
        return type_
    single = domain_type(domain.name, domain.oid, domain.array_oid, domain.type)
    whole = (array_of(single) or type_) if domain.is_array else single
    return whole if whole.base is type_.base else type_


def whole_type(value: Expression) -> SqlType:
    """The expression's type, with its modifiers and its domain."""
    if isinstance(value, (ColumnValue, OuterValue)):
        return value.column.whole_type
    if isinstance(value, (Call, Constant, ParameterValue)):
        declared = value.declared
        return declared if declared is not None and declared.base is value.type else value.type
    match value:
        case Chain():
            return whole_type(value.parts[-1])
        case Coalesce():
            return shared(map(whole_type, value.operands), value.type)
        case Case():
            return shared(map(whole_type, (value.otherwise, *(result for _, result in value.branches))), value.type)
    return value.type


def shared(types: Iterable[SqlType], base: SqlType) -> SqlType:
    """The whole type of a value that can have any of these types, after a conversion to `base`."""
    common: SqlType | None = None
    for each in types:
        if each is base or each.base is not base or (common is not None and each != common):
            return base
        common = each
    return common or base


def declared(value: Expression, whole: SqlType) -> Expression:
    """The same value with this whole type, whose base is the value's type. Nothing is checked."""
    if whole_type(value) == whole or whole.base is not value.type:
        return value
    match value:
        case ColumnValue(column) | OuterValue(column):
            return replace(value, column=replace(column, declared=whole))
        case Constant() | ParameterValue():
            return replace(value, declared=whole)
    return Call(_unchanged(value.type), (value,), whole)


def returning(call: Call, whole: SqlType) -> Call:
    """A new call, with the whole type of its result."""
    return call if whole is call.type or whole.base is not call.type else Call(call.function, call.arguments, whole)


@lru_cache(1_024)
def _unchanged(type_: SqlType) -> Function:
    return Function(f"{CAST_SYMBOL}{type_}", (type_,), type_, lambda value: value, "{0}")
