"""The functions and operators that a node imports on first use: rare ones, full-text search, and extensions.

The registry asks for the `BUILT_IN` ones whenever it meets their names. The others share names such as `=` and `||`
with everyday functions, so it asks for them only if nothing else fits a call, or if an argument has a late type.
"""

from __future__ import annotations

import re
from collections.abc import Container, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache
from importlib import import_module
from typing import Final

from mynode.base.pausing import pause_if_due
from mynode.relation.extensions import NO_ADDITIONS, Additions
from mynode.relation.names import search_path
from mynode.sql.functions.function import Function
from mynode.sql.syntax.keywords import quoted

BUILT_IN: Final = "pg_catalog"
_COMPARISONS: Final = "= <> < <= > >="
MEMBERS: Final = {
    "functions.advisory_locks": (
        BUILT_IN,
        """pg_advisory_lock pg_advisory_lock_shared pg_advisory_unlock pg_advisory_unlock_all pg_advisory_unlock_shared
        pg_advisory_xact_lock pg_advisory_xact_lock_shared pg_try_advisory_lock pg_try_advisory_lock_shared
        pg_try_advisory_xact_lock pg_try_advisory_xact_lock_shared""",
    ),
    "functions.date_reading": (BUILT_IN, "to_date to_timestamp"),
    "functions.date_templates": (BUILT_IN, "to_char"),
    "functions.hashes": (
        BUILT_IN,
        "hashint2 hashint2extended hashint4 hashint4extended hashint8 hashint8extended hashtext hashtextextended",
    ),
    "functions.identifiers": (BUILT_IN, "parse_ident"),
    "functions.interval_templates": (BUILT_IN, "to_char"),
    "functions.introspection": (
        BUILT_IN,
        """aclexplode pg_available_extensions pg_index_column_has_property pg_stat_get_dead_tuples
        pg_stat_get_live_tuples pg_stat_get_numscans pg_stat_get_tuples_deleted pg_stat_get_tuples_inserted
        pg_stat_get_tuples_updated""",
    ),
    "functions.json_path_changes": (BUILT_IN, "#- jsonb_delete_path jsonb_insert jsonb_set jsonb_set_lax"),
    "functions.json_queries": (
        BUILT_IN,
        """@? @@ jsonb_path_exists jsonb_path_exists_tz jsonb_path_match jsonb_path_match_tz jsonb_path_query
        jsonb_path_query_array jsonb_path_query_array_tz jsonb_path_query_first jsonb_path_query_first_tz
        jsonb_path_query_tz""",
    ),
    "functions.like_escape": (BUILT_IN, "like_escape"),
    "functions.mathematics": (
        BUILT_IN,
        """^ acos asin atan atan2 cbrt cos cosh cot degrees exp ln log log10 pi pow power radians sin sinh tan tanh
        width_bucket""",
    ),
    "functions.number_reading": (BUILT_IN, "to_number"),
    "functions.number_templates": (BUILT_IN, "to_char"),
    "functions.recoding": (BUILT_IN, "convert_from convert_to decode encode normalize unistr"),
    "functions.regular_expressions": (
        BUILT_IN,
        """!~ !~* regexp_count regexp_instr regexp_like regexp_match regexp_matches regexp_replace regexp_split_to_array
        regexp_split_to_table regexp_substr similar to similar_to_escape substring ~ ~*""",
    ),
    "functions.trigonometry": (BUILT_IN, "acosd acosh asind asinh atan2d atand atanh cosd cotd sind tand"),
    "text_search.functions": (
        None,
        """!! && <-> <@ @> @@ @@@ || array_to_tsvector get_current_ts_config json_to_tsvector jsonb_to_tsvector length
        numnode phraseto_tsquery plainto_tsquery querytree setweight strip to_tsquery to_tsvector ts_debug ts_delete
        ts_filter ts_headline ts_lexize ts_match_qv ts_match_vq ts_parse ts_rank ts_rank_cd ts_rewrite ts_stat
        ts_token_type tsq_mcontained tsq_mcontains tsquery_and tsquery_not tsquery_or tsquery_phrase tsvector_concat
        tsvector_to_array unnest websearch_to_tsquery""",
    ),
    "extensions.citext": (
        "citext",
        f"""{_COMPARISONS} ~ ~* !~ !~* ~~ ~~* !~~ !~~* citext regexp_match regexp_matches regexp_replace
        regexp_split_to_array regexp_split_to_table replace split_part strpos translate""",
    ),
    "extensions.hstore": (
        "hstore",
        f"""{_COMPARISONS} #= %# %% - -> <@ ? ?& ?| @> || akeys avals defined delete each exist exists_all exists_any
        fetchval hs_concat hs_contained hs_contains hstore hstore_to_array hstore_to_json hstore_to_json_loose
        hstore_to_jsonb hstore_to_jsonb_loose hstore_to_matrix hstore_set isdefined isexists populate_record skeys
        slice slice_array svals tconvert to_json to_jsonb""",
    ),
    "extensions.trigrams": (
        "pg_trgm",
        """% %> %>> <% <-> <->> <->>> <<% <<-> <<<-> set_limit show_limit show_trgm similarity similarity_dist
        strict_word_similarity word_similarity""",
    ),
    "extensions.digests": ("pgcrypto", "crypt digest gen_random_bytes gen_random_uuid gen_salt hmac"),
    "extensions.unaccent": ("unaccent", "unaccent"),
    "extensions.uuids": (
        "uuid-ossp",
        """uuid_generate_v1 uuid_generate_v1mc uuid_generate_v3 uuid_generate_v4 uuid_generate_v5 uuid_nil uuid_ns_dns
        uuid_ns_oid uuid_ns_url uuid_ns_x500""",
    ),
}
"""For each module with `FUNCTIONS`: their owner, and their names. The owner is `BUILT_IN`, an extension, or None for
full-text search."""

_ADDITIONS: Final = ContextVar("the extensions and text search objects of the statement", default=NO_ADDITIONS)
current_additions: Final = _ADDITIONS.get
use_additions: Final = _ADDITIONS.set


@contextmanager
def using(additions: Additions) -> Iterator[None]:
    """In this block, names are looked up in these objects instead of the catalog's."""
    token = _ADDITIONS.set(additions)
    try:
        yield
    finally:
        _ADDITIONS.reset(token)


def installed(schemas: Container[str] | None = None) -> tuple[str, ...]:
    """The names of the extensions in these schemas, or in any."""
    extensions = _ADDITIONS.get().extensions
    return tuple([each.name for each in extensions if schemas is None or each.schema in schemas]) if extensions else ()


@cache
def _modules() -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for module in MEMBERS:
        for name in names_in(module):
            found.setdefault(name, []).append(module)
    return found


def owners(name: str) -> Sequence[str | None]:
    """The owners of the functions or operators with this name, installed or not."""
    return [MEMBERS[module][0] for module in _modules().get(name, ())]


def is_late(name: str, schema: str | None = None) -> bool:
    """Whether a call can mean a late function. With `schema`, only those of its extensions count."""
    if schema is None:
        return any(each in (BUILT_IN, None, *installed()) for each in owners(name))
    return any(each.schema == schema and each.name in owners(name) for each in _ADDITIONS.get().extensions)


def names_of(owner: str | None) -> list[str]:
    """The names of the owner's functions and operators."""
    return [name for module, (each, _) in MEMBERS.items() if each == owner for name in names_in(module)]


def members(owner: str | None) -> Sequence[Function]:
    """The owner's functions and operators."""
    return [function for module, (each, _) in MEMBERS.items() if each == owner for function in functions_in(module)]


def late_functions(name: str, usable: Sequence[str | None]) -> list[Function]:
    """The functions or operators with this name that belong to these owners."""
    modules = (module for module in _modules().get(name, ()) if MEMBERS[module][0] in usable)
    return [function for module in modules for function in functions_in(module) if function.name == name]


def names_in(module: str) -> list[str]:
    """The names of `functions_in`, without importing them."""
    return re.findall(r"similar to|\S+", MEMBERS[module][1])


def functions_in(module: str) -> Sequence[Function]:
    """The functions and operators of a key of `MEMBERS`."""
    pause_if_due()
    found: Sequence[Function] = import_module(f"mynode.sql.{module}").FUNCTIONS
    return found


def schema_prefix(extension: str | None) -> str:
    """What a definition must print before a member of the extension, so that PostgreSQL finds it: `public.`."""
    found = None if extension is None else _ADDITIONS.get().extension(extension)
    return "" if found is None or found.schema in ("pg_catalog", *search_path()) else f"{quoted(found.schema)}."
