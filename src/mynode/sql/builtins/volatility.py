"""The volatility of built-in functions as users see it: in `pg_proc`, and by what a definition may call.

It is PostgreSQL's. `Function.volatility` says what the implementation needs here, and the optimizer goes by that. The
two differ for the functions that this module names, and for some casts.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from mynode.sql.builtins.conversions import CAST_SYMBOL, needs_session
from mynode.sql.builtins.function import Function
from mynode.values.types import (
    ANY,
    CITEXT,
    INTEGERS,
    OID,
    RECORD,
    REGISTERED,
    SEARCH_NAMES,
    TEXT,
    TEXTS,
    TIME,
    TIMETZ,
    Category,
    SqlType,
    range_within,
)

_QUOTING: Final = ("quote_literal", "quote_nullable")
_WRITING_ANY_TYPE: Final = (*_QUOTING, "hstore")
_OBJECTS: Final = (*REGISTERED, *SEARCH_NAMES)
_NAMES: Final = {
    # Here they need the session, for its catalog or to pause. The operators must not be moved.
    "i": "acldefault crypt makeaclitem pg_partition_root satisfies_hash_partition *= *<>",
    # Here they depend only on their arguments, or on what cannot change while a plan exists.
    "s": """enum_first enum_last enum_range quote_literal quote_nullable unaccent json_agg json_agg_strict
        json_object_agg json_object_agg_strict json_object_agg_unique json_object_agg_unique_strict jsonb_agg
        jsonb_agg_strict
        array_in array_out array_recv array_send bpcharrecv bpcharsend date_in date_out enum_in enum_out enum_recv
        enum_send interval_in interval_out multirange_in multirange_out multirange_recv multirange_send namerecv
        namesend range_in range_out range_recv range_send record_in record_out record_recv record_send textrecv
        textsend time_in timestamp_in timestamp_out timestamptz_in timestamptz_out timetz_in varcharrecv varcharsend"""
    + "".join(f" {each.name}in {each.name}out" for each in _OBJECTS),
    # Here they have no effects.
    "v": """brin_desummarize_range brin_summarize_new_values brin_summarize_range gin_clean_pending_list
        pg_collation_actual_version pg_control_system pg_current_logfile pg_database_collation_actual_version
        pg_database_size pg_get_sequence_data pg_get_wal_replay_pause_state pg_indexes_size pg_is_in_recovery
        pg_is_wal_replay_paused pg_jit_available pg_last_wal_receive_lsn pg_last_wal_replay_lsn
        pg_last_xact_replay_timestamp pg_lock_status pg_partition_ancestors pg_partition_tree pg_relation_size
        pg_restore_attribute_stats pg_restore_relation_stats pg_safe_snapshot_blocking_pids pg_sequence_last_value
        pg_stat_clear_snapshot pg_stat_force_next_flush pg_table_size pg_tablespace_size pg_total_relation_size
        ts_stat""",
}
_BY_NAME: Final = {name: volatility for volatility, names in _NAMES.items() for name in names.split()}
_NUMBERS: Final = (OID, *INTEGERS, *_OBJECTS)
_TEXTS: Final = (CITEXT, *TEXTS)


def volatility_by_name(name: str) -> str:
    """That of an aggregate, or of a function that reads or writes the values of a type."""
    return _BY_NAME.get(name, "i")


def declared_volatility(function: Function) -> str:
    """`i` for IMMUTABLE, `s` for STABLE, `v` for VOLATILE."""
    if function.routine is not None:
        return function.volatility
    match function.name, function.parameters:
        case "age", (_, _):
            return "i"
        case "ts_parse" | "ts_token_type", (first, *_) if first is TEXT:
            return "s"
        case "ts_rewrite", (_, _):
            return "v"
        case name, (source,) if name.startswith(CAST_SYMBOL):
            if source in _NUMBERS and function.result in _NUMBERS:
                return "i"
            return "s" if _is_stable_as_text(source, function.result) else function.volatility
    return _BY_NAME.get(function.name, function.volatility)


def _is_stable_as_text(source: SqlType, target: SqlType) -> bool:
    """Whether the cast writes or reads a text by a STABLE function. An enum's does not count here."""
    if source.element is not None and target.element is not None:
        source, target = source.element, target.element
    if (source.base in _TEXTS) == (target.base in _TEXTS) or source.base in (TIME, TIMETZ):
        return False
    other = target if source.base in _TEXTS else source
    is_composed = other.element is not None or other is RECORD or bool(other.fields) or range_within(other) is not None
    return is_composed or other in _OBJECTS or other.category in (Category.TIME, Category.INTERVAL)


def may_be_stored(function: Function, arguments: Sequence[SqlType]) -> bool:
    """Whether a new index or generated column may have the call. Unlike in PostgreSQL, `unaccent` needs no wrapper."""
    if function.routine is None and function.name in _QUOTING:  # They stand for a cast.
        return not _is_stable_as_text(arguments[0], TEXT)
    is_declared = declared_volatility(function) == "i" or (function.name == "unaccent" and is_immutable(function))
    return is_declared and not converts_times(function, arguments)


def may_read_settings(function: Function) -> bool:
    """Whether its result can depend on the time zone or a style, at least for some arguments."""
    writes_any = function.name in _WRITING_ANY_TYPE or function.name.startswith(CAST_SYMBOL)
    return function.stable or (writes_any and not {ANY, RECORD}.isdisjoint(function.parameters))


def is_immutable(function: Function) -> bool:
    """Whether it needs only its arguments here, unless the call `converts_times`."""
    return function.volatility == "i"


def converts_times(function: Function, arguments: Sequence[SqlType]) -> bool:
    """Whether a call `needs_session` for the times that it gets, even if they are within arrays and rows."""
    name = function.name
    if function.routine is not None or not (name.startswith(CAST_SYMBOL) or name in _WRITING_ANY_TYPE):
        return function.routine is None and name.endswith("_tz")
    return needs_session(arguments[0], TEXT if name in _WRITING_ANY_TYPE else function.result)
