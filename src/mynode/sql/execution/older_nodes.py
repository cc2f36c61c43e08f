"""Refuses changes of the schema that would keep a node of d7b95e6 from using a table.

Every node binds the stored text of a default, generated column, check or index for itself. So a new text may use only
the functions, operators and types that this release had. They are listed here, rather than the later ones, so that the
lists never change.

The query of a view is exempt: like any query, it fails on an older node without affecting the tables.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from contextlib import suppress
from typing import Final

from mynode.base.sql_errors import SqlError
from mynode.relation.catalog import FIRST_OID, Catalog
from mynode.sql.binding.dependencies import Definition, definitions, definitions_in
from mynode.sql.binding.late import routines
from mynode.sql.binding.names import STAND_INS
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.functions.function import Function
from mynode.sql.plan.expressions import Call
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import parse_stored
from mynode.values.types import (
    BYTEA,
    FIRST_STORED_TYPES,
    INET,
    RECORD,
    REGISTERED,
    TEXT,
    UNKNOWN,
    VECTORS,
    SqlType,
    is_later_name,
)

_NAMES: Final = """
    _pg_expandarray abs acldefault acos acosd acosh age array_append array_cat array_dims array_fill array_length
    array_lower array_ndims array_position array_positions array_prepend array_remove array_replace array_to_json
    array_to_string array_upper ascii asin asind asinh atan atan2 atan2d atand atanh bit_count bit_length bool btrim
    bytea cardinality cbrt ceil ceiling char_length character_length chr clock_timestamp coalesce col_description
    concat concat_ws convert_from convert_to cos cosd cosh cot cotd current_catalog current_database current_date
    current_role current_schema current_schemas current_setting current_time current_timestamp current_user currval
    date date_bin date_part date_trunc decode degrees div encode exp extract factorial family float4 float8 floor
    format format_type gcd gen_random_uuid generate_series generate_subscripts get_bit get_byte getdatabaseencoding
    greatest has_any_column_privilege has_column_privilege has_database_privilege has_function_privilege
    has_language_privilege has_schema_privilege has_sequence_privilege has_table_privilege has_type_privilege host
    ilike initcap int2 int4 int8 isfinite json_array_elements json_array_elements_text json_array_length
    json_build_array json_build_object json_each json_each_text json_extract_path json_extract_path_text json_object
    json_object_keys json_strip_nulls json_to_record json_to_recordset json_typeof jsonb_array_elements
    jsonb_array_elements_text jsonb_array_length jsonb_build_array jsonb_build_object jsonb_concat jsonb_contained
    jsonb_contains jsonb_delete jsonb_delete_path jsonb_each jsonb_each_text jsonb_exists jsonb_exists_all
    jsonb_exists_any jsonb_extract_path jsonb_extract_path_text jsonb_insert jsonb_object jsonb_object_keys
    jsonb_path_exists jsonb_path_exists_tz jsonb_path_match jsonb_path_match_tz jsonb_path_query
    jsonb_path_query_array jsonb_path_query_array_tz jsonb_path_query_first jsonb_path_query_first_tz
    jsonb_path_query_tz jsonb_pretty jsonb_set jsonb_set_lax jsonb_strip_nulls jsonb_to_record jsonb_to_recordset
    jsonb_typeof justify_days justify_hours justify_interval lastval lcm least left length like ln localtime
    localtimestamp log log10 lower lpad ltrim make_date make_interval make_time make_timestamp make_timestamptz
    masklen md5 min_scale mod nextval normalize now nullif num_nonnulls num_nulls numeric obj_description
    octet_length overlaps overlay pg_advisory_unlock_all pg_backend_pid pg_cancel_backend pg_char_to_encoding
    pg_client_encoding pg_collation_is_visible pg_conversion_is_visible pg_database_size pg_encoding_to_char
    pg_function_is_visible pg_get_constraintdef pg_get_expr pg_get_function_arguments
    pg_get_function_identity_arguments pg_get_function_result pg_get_functiondef pg_get_indexdef pg_get_keywords
    pg_get_partkeydef pg_get_ruledef pg_get_serial_sequence pg_get_statisticsobjdef pg_get_statisticsobjdef_columns
    pg_get_triggerdef pg_get_userbyid pg_get_viewdef pg_has_role pg_is_in_recovery pg_is_other_temp_schema
    pg_my_temp_schema pg_opclass_is_visible pg_operator_is_visible pg_opfamily_is_visible pg_options_to_table
    pg_partition_ancestors pg_relation_is_publishable pg_relation_size pg_sequence_last_value pg_size_pretty
    pg_stat_get_numscans pg_statistics_obj_is_visible pg_table_is_visible pg_table_size pg_tablespace_location
    pg_total_relation_size pg_ts_config_is_visible pg_ts_dict_is_visible pg_ts_parser_is_visible
    pg_ts_template_is_visible pg_type_is_visible pg_typeof pi position pow power quote_ident quote_literal
    quote_nullable radians random regexp_count regexp_like regexp_match regexp_matches regexp_replace
    regexp_split_to_array regexp_split_to_table regexp_substr repeat replace reverse right round row_to_json rpad
    rtrim scale session_user set_bit set_byte set_config setval sha224 sha256 sha384 sha512 shobj_description sign
    sin sind sinh split_part sqrt starts_with statement_timestamp string_to_array strpos substr substring tan tand
    tanh text timestamptz timezone to_char to_date to_hex to_json to_jsonb to_number to_regclass to_regnamespace
    to_regoper to_regproc to_regprocedure to_regrole to_regtype to_timestamp transaction_timestamp translate trim
    trim_array trim_scale trunc unistr unnest upper user uuid varchar version width_bucket"""
_SYMBOLS: Final = """
    # #- #> #>> % & && * + - -> ->> / < << <= <> <@ = > >= >> ? ?& ?| @> @? @@ ^ | || ~ ~* !~ !~* ~~ ~~* !~~ !~~*"""
_FUNCTIONS: Final = frozenset(_NAMES.split())
_OPERATORS: Final = frozenset(_SYMBOLS.split())
_NOT_YET_FOR: Final = {BYTEA: ("btrim", "ltrim", "rtrim", "overlay"), INET: ("+", "-", "&", "|", "~"), TEXT: ("@@",)}
"""The release had these names only for other types."""


def refuse_new_forms(context: ExecutionContext, before: Catalog) -> None:
    """Raises `FeatureNotSupportedError` if the catalog has got something that the release cannot read."""
    catalog = context.unrecorded_catalog()
    columns = [column for table in catalog.tables.values() for column in table.columns]
    types = [column.type for column in columns]
    types += [column.type for view in catalog.views.values() for column in view.columns]
    types += [each.type for schema in catalog.schemas.values() for each in schema.types]
    if any(key.set_on_delete for table in catalog.tables.values() for key in table.foreign_keys):
        context.require_upgrade("foreign keys that set only some of their columns")
    if any(_names_collation(each.text) for each in definitions(catalog)):
        context.require_upgrade("definitions with collations")
    if any(column.domain and column.domain.is_array for column in columns):
        context.require_upgrade("arrays of domains")
    for single in (type_.element or type_ for type_ in types):
        if _is_new(single):
            context.require_upgrade(f"columns of type {single}")
    for what in _new_forms(catalog, before) - _new_forms(before, catalog):
        context.require_upgrade(f"definitions with {what}")


def _names_collation(text: str) -> bool:
    nodes = ast.walk(parse_stored(text)) if "collate" in text.lower() else ()
    return any(isinstance(node, ast.CollationName) and not node.is_of_code_points for node in nodes)


def _is_new(type_: SqlType) -> bool:
    is_known = type_.base in (*FIRST_STORED_TYPES, *REGISTERED, *VECTORS) or type_.oid >= FIRST_OID
    return not is_known or min(type_.modifiers, default=0) < 0


def _new_forms(catalog: Catalog, other: Catalog) -> Counter[str]:
    """What the release lacks, in the records that differ from those of the other catalog."""
    found: Counter[str] = Counter()
    changed = (record for key, record in catalog.records().items() if record != other.records().get(key))
    for definition in (each for record in changed for each in definitions_in(record) if not each.is_query):
        found.update(filter(None, map(_new_syntax, ast.walk(parse_stored(definition.text)))))
        found.update(_new_meanings(definition, catalog))
    return found


def _new_syntax(node: object) -> str | None:
    match node:
        case ast.TypeName(name=name, schema=None) if is_later_name(name) or name in STAND_INS:
            return f"the type {name}"
        case ast.TypeName(arguments=arguments) if min(arguments, default=0) < 0:
            return "a negative scale"
        case ast.Cast(literal, ast.TypeName(schema=str()) as name) if name.position < literal.position:
            return f"the type {name.name} before a string"
        case ast.FunctionCall(name=name) if name not in _FUNCTIONS:
            return f"the function {name}"
        case ast.FunctionCall(variadic=True):
            return "VARIADIC"
        case ast.Binary(operator=operator) | ast.ArrayComparison(operator=operator) if operator.value not in _OPERATORS:
            return f"the operator {operator.value}"
    return None


def _new_meanings(definition: Definition, catalog: Catalog) -> Iterator[str]:
    """What only the types of the operands reveal."""
    notes = None
    with suppress(SqlError):  # An older definition may have no meaning in this session.
        notes = routines.notes_of(definition, catalog)
    for part in notes.all_bound() if notes else ():
        single = part.type.element or part.type
        if _is_new(single) and single not in (UNKNOWN, RECORD) and not single.fields:
            yield f"the type {single}"
        if isinstance(part, Call) and (what := _new_overload(part.function)):
            yield what


def _new_overload(function: Function) -> str | None:
    late = (each for each in function.parameters if function.name in _NOT_YET_FOR.get(each, ()))
    return next((f"{function.name} for the type {each}" for each in late), None)
