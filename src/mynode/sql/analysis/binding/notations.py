"""Calls, fields and casts that are written like each other. The binder binds, and a definition stores, the usual form.

| written              | means      | if                                                    |
|----------------------|------------|-------------------------------------------------------|
| `(x).name`, `x.name` | `name(x)`  | `x` has no such field                                 |
| `name(x)`            | `x::name`  | no function takes just the type of `x`; see `as_cast` |
| `name(x)`            | `(x).name` | no function fits                                      |
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from mynode.sql.builtins.conversions import is_same_value
from mynode.sql.builtins.table import is_aggregate, is_function
from mynode.sql.catalog.names import current_catalog, extension_type, user_type_with_schema
from mynode.sql.catalog.older_rules import by_older_rules
from mynode.sql.plan.expressions import Constant, Expression
from mynode.sql.syntax import ast
from mynode.values.casts import CastLevel, find_cast
from mynode.values.types import TYPE_NAMES, UNKNOWN, Category, SqlType, is_in_pg_type, uncollated
lazy from mynode.sql.analysis.routines import resolution

CASTS: Final = frozenset(name.lower() for name in TYPE_NAMES if name.isidentifier() and is_in_pg_type(name.lower()))
"""The built-in types that can be called like functions: `date(x)` means `x::date`."""


def as_call(name: str, argument: ast.Expression, position: int, *, is_row: bool) -> ast.FunctionCall | None:
    """The call that `(argument).name` can mean. A row is never cast, so that a misspelt `t.name` stays an error."""
    call = ast.FunctionCall(name, (argument,), False, False, None, (), position)
    if resolution.named(None, name, current_catalog()):
        return call
    if name in CASTS or _called_type(call) is not None:
        return None if is_row else call
    return call if is_function(name) or is_aggregate(name) or name == "pg_typeof" else None


def may_be_field(node: ast.FunctionCall) -> bool:
    """Whether the call is as plain as `name(x)`."""
    has_clauses = node.distinct or node.order_by or node.filter or node.over
    return _has_one_argument(node) and node.schema is None and not has_clauses


def as_field(node: ast.FunctionCall, argument: Expression) -> ast.Field | None:
    """The field that the call can mean."""
    has_field = may_be_field(node) and node.name in dict(argument.type.fields)
    return ast.Field(node.arguments[0], node.name, node.position) if has_field else None


def as_cast(node: ast.FunctionCall, on_trial: Callable[[], Sequence[Expression]]) -> ast.Cast | None:
    """The cast to a user's type that the call means. It must keep the value, or convert it from or to a text."""
    if not _has_one_argument(node) or (node.schema is None and is_function(node.name)):
        return None
    if (target := _called_type(node)) is None:
        return None
    (argument,) = arguments = on_trial()
    if not (argument.type is UNKNOWN and isinstance(argument, Constant)):
        source, target = uncollated(argument.type).base, uncollated(target).base
        cast = find_cast(source, target, CastLevel.EXPLICIT)
        is_by_text = Category.STRING in (source.category, target.category) and not source.fields
        if source is not target and (cast is None or not (is_by_text or is_same_value(cast))):
            return None
        if resolution.has_exact_match(node, arguments):
            return None
    return ast.Cast(node.arguments[0], _type_name(node), node.position)


def _has_one_argument(node: ast.FunctionCall) -> bool:
    """A call in a stored definition has found its function already."""
    is_stored = node.is_built_in or node.routine is not None or by_older_rules()
    return len(node.arguments) == 1 and not (node.names or node.variadic or node.json or is_stored)


def _type_name(node: ast.FunctionCall) -> ast.TypeName:
    return ast.TypeName(node.name, (), node.position, schema=node.schema)


def _called_type(node: ast.FunctionCall) -> SqlType | None:
    """The user's or extension's type with the name of the call, unless it is a composite type."""
    # The search would add absent names to the read set of every statement that calls a routine.
    exists = any(each.name == node.name for schema in current_catalog().schemas.values() for each in schema.types)
    if not exists or (found := user_type_with_schema(_type_name(node))) is None:
        return extension_type(_type_name(node))
    _, own = found
    return own.type if own.is_domain or not own.type.fields else None
