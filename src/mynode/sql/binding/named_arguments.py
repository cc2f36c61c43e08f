"""Calls with named arguments: `make_interval(days => 10)` is `make_interval(0, 0, 0, 10)`."""

from __future__ import annotations

from dataclasses import replace
from typing import Final, TypeAlias

from mynode.base.sql_errors import UndefinedFunctionError
from mynode.sql.syntax import ast
lazy from mynode.sql.routines import api as routines

_Parameters: TypeAlias = dict[str, bool | int | str | None]
_MISSING: Final = None
"""Marks a parameter that has no default."""
_ON_PATH: Final[_Parameters] = {
    "target": _MISSING,
    "path": _MISSING,
    "vars": "{}",
    "silent": False,
}

PARAMETERS: Final[dict[str, _Parameters]] = {
    "random_normal": {"mean": 0, "stddev": 1},
    "make_interval": dict.fromkeys(("years", "months", "weeks", "days", "hours", "mins", "secs"), 0),
    "jsonb_set": {"jsonb_in": _MISSING, "path": _MISSING, "replacement": _MISSING, "create_if_missing": True},
    "jsonb_set_lax": {
        "jsonb_in": _MISSING,
        "path": _MISSING,
        "replacement": _MISSING,
        "create_if_missing": True,
        "null_value_treatment": "use_json_null",
    },
    "pg_create_logical_replication_slot": {
        **dict.fromkeys(("slot_name", "plugin"), _MISSING),
        **dict.fromkeys(("temporary", "twophase", "failover"), False),
    },
    "jsonb_insert": {"jsonb_in": _MISSING, "path": _MISSING, "replacement": _MISSING, "insert_after": False},
    **{
        f"jsonb_path_{name}{suffix}": _ON_PATH
        for name in ("exists", "match", "query", "query_array", "query_first")
        for suffix in ("", "_tz")
    },
}
"""The parameters and defaults of the functions that can skip an argument."""


def in_order(call: ast.FunctionCall) -> ast.FunctionCall:
    """The call with all arguments in the order of the parameters. Raises `UndefinedFunctionError`."""
    if not call.names:
        return call
    first_named = len(call.arguments) - len(call.names)
    overloads = routines.parameter_names(call.name)
    fitting = (names for names in overloads if {*names[first_named : len(call.arguments)]} == {*call.names})
    own = next(fitting, ())[: len(call.arguments)] or max(overloads, key=len, default=())
    parameters = PARAMETERS.get(call.name) or dict.fromkeys(own, _MISSING)
    given = dict(zip([*list(parameters)[:first_named], *call.names], call.arguments, strict=False))
    values = [given.get(name) or _literal(default, call.position) for name, default in parameters.items()]
    if len(given) < len(call.arguments) or not given.keys() <= parameters.keys() or None in values:
        raise UndefinedFunctionError(
            f"function {call.name}({', '.join(f'{name} => …' for name in call.names)}) does not exist",
            position=call.position,
            hint=f"Its parameters are {', '.join(parameters)}." if parameters else "Pass the arguments by position.",
        )
    return replace(call, arguments=tuple(filter(None, values)), names=())


def _literal(value: bool | int | str | None, position: int) -> ast.Expression | None:
    match value:
        case None:
            return None
        case bool():
            return ast.BooleanLiteral(value, position)
        case int():
            return ast.IntegerLiteral(value, position)
        case str():
            return ast.StringLiteral(value, position)
