"""The functions and operators that a node imports on first use: those of full-text search and of extensions.

The registry asks for them only if no built-in one fits a call, or if an argument has a late type. The members of an
installed extension can be used even if its schema is not on the search path.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from functools import cache
from typing import Final

from mynode.base.process.imports import LateModule
from mynode.relation.extensions import NO_ADDITIONS, Additions
from mynode.relation.names import search_path
from mynode.sql.functions.function import Function
from mynode.sql.syntax.keywords import quoted

_COMPARISONS: Final = "= <> < <= > >="
MEMBERS: Final = {
    None: (
        "text_search.functions",
        """!! && <-> <@ @> @@ @@@ || array_to_tsvector get_current_ts_config json_to_tsvector jsonb_to_tsvector length
        numnode phraseto_tsquery plainto_tsquery querytree setweight strip to_tsquery to_tsvector ts_debug ts_delete
        ts_filter ts_headline ts_lexize ts_match_qv ts_match_vq ts_parse ts_rank ts_rank_cd ts_rewrite ts_stat
        ts_token_type tsq_mcontained tsq_mcontains tsquery_and tsquery_not tsquery_or tsquery_phrase tsvector_concat
        tsvector_to_array unnest websearch_to_tsquery""",
    ),
    "citext": (
        "extensions.citext",
        f"""{_COMPARISONS} ~ ~* !~ !~* ~~ ~~* !~~ !~~* citext regexp_match regexp_matches regexp_replace
        regexp_split_to_array regexp_split_to_table replace split_part strpos translate""",
    ),
    "hstore": (
        "extensions.hstore",
        f"""{_COMPARISONS} #= %# %% - -> <@ ? ?& ?| @> || akeys avals defined delete each exist exists_all exists_any
        fetchval hs_concat hs_contained hs_contains hstore hstore_to_array hstore_to_json hstore_to_json_loose
        hstore_to_jsonb hstore_to_jsonb_loose hstore_to_matrix hstore_set isdefined isexists populate_record skeys
        slice slice_array svals tconvert to_json to_jsonb""",
    ),
    "pg_trgm": (
        "extensions.trigrams",
        """% %> %>> <% <-> <->> <->>> <<% <<-> <<<-> set_limit show_limit show_trgm similarity similarity_dist
        strict_word_similarity word_similarity""",
    ),
    "pgcrypto": ("extensions.digests", "crypt digest gen_random_bytes gen_random_uuid gen_salt hmac"),
    "unaccent": ("extensions.unaccent", "unaccent"),
    "uuid-ossp": (
        "extensions.uuids",
        """uuid_generate_v1 uuid_generate_v1mc uuid_generate_v3 uuid_generate_v4 uuid_generate_v5 uuid_nil uuid_ns_dns
        uuid_ns_oid uuid_ns_url uuid_ns_x500""",
    ),
}
"""For each extension, and for None, which needs none: the module with its `FUNCTIONS`, and their names."""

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


def installed() -> tuple[str, ...]:
    """The names of the extensions that the statement can use."""
    extensions = _ADDITIONS.get().extensions
    return tuple([each.name for each in extensions]) if extensions else ()


@cache
def _owners() -> dict[str, list[str | None]]:
    found: dict[str, list[str | None]] = {}
    for extension, (_, names) in MEMBERS.items():
        for name in names.split():
            found.setdefault(name, []).append(extension)
    return found


def owners(name: str) -> Sequence[str | None]:
    """The keys of `MEMBERS` that have a function or operator with this name, installed or not."""
    return _owners().get(name, ())


def is_late(name: str, schema: str | None = None) -> bool:
    """Whether a call can mean a late function. With `schema`, only those of its extensions count."""
    if schema is None:
        return any(each is None or each in installed() for each in owners(name))
    return any(each.schema == schema and each.name in owners(name) for each in _ADDITIONS.get().extensions)


def members(extension: str | None) -> Sequence[Function]:
    """The functions and operators of a key of `MEMBERS`. Raises `LoadError`."""
    found: Sequence[Function] = LateModule(f"mynode.sql.{MEMBERS[extension][0]}", extension or "text search").FUNCTIONS
    return found


def late_functions(name: str, extensions: Sequence[str]) -> list[Function]:
    """The late functions or operators with this name, if these extensions are installed."""
    usable = (each for each in owners(name) if each is None or each in extensions)
    return [function for each in usable for function in members(each) if function.name == name]


def schema_prefix(extension: str | None) -> str:
    """What a definition must print before a member of the extension, so that PostgreSQL finds it: `public.`."""
    found = None if extension is None else _ADDITIONS.get().extension(extension)
    return "" if found is None or found.schema in ("pg_catalog", *search_path()) else f"{quoted(found.schema)}."
