"""Which functions are IMMUTABLE: they always return the same result for the same arguments.

Only such functions can be used in indexes and generated columns. A function that depends on the session, such as its
time zone, is not immutable. PostgreSQL also excludes the functions that format dates and numbers, and so does this
module.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from mynode.sql.functions.conversions import CAST_SYMBOL
from mynode.sql.functions.function import Function
from mynode.values.types import ANY, FLOAT, TEXTS, TIME, TIMESTAMPTZ, TIMETZ, Category, SqlType, range_within

_NOT_IMMUTABLE: Final = frozenset(
    (
        "array_to_json", "array_to_string", "inet_client_port", "inet_server_addr", "inet_server_port",
        "json_to_record", "jsonb_to_record", "shobj_description",
        "concat", "concat_ws", "convert_from", "convert_to", "current_schema",
        "current_schemas", "current_user", "format", "getdatabaseencoding", "json_build_array", "json_build_object",
        "jsonb_build_array", "jsonb_build_object", "make_timestamptz", "row_to_json", "session_user", "to_char",
        "to_date", "to_json", "to_jsonb", "to_number", "version",
    )
)  # fmt: skip
_WRITING_ANY_TYPE: Final = ("quote_literal", "quote_nullable", "hstore")
_TIMES: Final = (Category.TIME, Category.INTERVAL)


def is_immutable(function: Function) -> bool:
    """Whether the result depends on the arguments only."""
    if function.routine is not None:
        return function.routine.volatility == "i"
    name, used = function.name, {*function.parameters, function.result}
    asks_catalog = name.startswith(("pg_", "has_")) and name != "pg_typeof"
    if function.volatile or function.takes_context or name in _NOT_IMMUTABLE or asks_catalog:
        return False
    is_cast = name.startswith(CAST_SYMBOL)
    if any(map(range_within, used)):
        return not is_cast or used.isdisjoint(TEXTS)
    if TIMESTAMPTZ in used:  # it depends on the session's time zone, unless a zone is given or none is needed
        needs_zone = is_cast or name in ("age", "timezone") or set(function.parameters) not in ({TIMESTAMPTZ}, {FLOAT})
        has_zone = (name, len(function.parameters)) in (("timezone", 2), ("date_add", 3), ("date_subtract", 3))
        return has_zone or name in ("date_bin", "uuid_extract_timestamp") or not needs_zone
    if is_cast:
        from_or_to_text = not used.isdisjoint(TEXTS) and any(type_.category in _TIMES for type_ in used)
        return not from_or_to_text and used != {TIME, TIMETZ}
    return name != "||" or ANY not in used


def converts_times(function: Function, arguments: Sequence[SqlType]) -> bool:
    """Whether a call needs the session's time zone, date style or interval style, or the day on which it runs.

    Unlike `is_immutable`, it sees the times within arrays and rows, and those that a function of any type gets.
    """
    name = function.name
    if function.routine is not None or not (name.startswith(CAST_SYMBOL) or name in _WRITING_ANY_TYPE):
        return function.routine is None and name.endswith("_tz")
    before, after = ([part.base for part in type_.parts()] for type_ in (arguments[0], function.result))
    if name in _WRITING_ANY_TYPE or not {*before, *after}.isdisjoint(TEXTS):
        return sum(map(_has_times, before)) != sum(map(_has_times, after))
    return before.count(TIMESTAMPTZ) != after.count(TIMESTAMPTZ) or (TIME in before and TIMETZ in after)


def _has_times(type_: SqlType) -> bool:
    return type_.category in _TIMES or (type_.subtype is not None and _has_times(type_.subtype))
