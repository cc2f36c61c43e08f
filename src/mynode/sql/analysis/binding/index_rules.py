"""Which rules (`values.rules`) an index or a partition key depends on, and what a node with other rules may do.

Invariants:
- A node reads an index, or skips a partition, only if the recorded rules are its own.
- While another member may rely on recorded rules that are not this node's, this node computes no entry and no
  partition that could differ. Its refusal sends clients to another node. Once nobody relies on them, it writes by its
  own rules, until the migration or REINDEX has rebuilt all.

Releases before 0.4.0 recorded nothing. The migration rebuilds all their indexes with expressions. Until then, those
that only use rules of which all nodes of f7b6e3a had today's version stay in use for queries. A unique one refuses new
entries if any result may have changed, because it could miss a duplicate.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import partial
from typing import Final
from zoneinfo import ZoneInfo

from mynode.base.errors import IndexNotRebuiltError, NoQuorumError
from mynode.base.sql_errors import SqlError
from mynode.base.versions import OLDER_MEMBERS
from mynode.mvcc.cluster_version import named_nodes
from mynode.relation.schema import Index, Table
from mynode.sql.analysis.binding.collating import SORT_KEY, without_variant
from mynode.sql.analysis.binding.index_expressions import BoundIndex
from mynode.sql.analysis.binding.whole_types import collation_of, whole_type
from mynode.sql.builtins.volatility import converts_times
from mynode.sql.catalog.session_context import as_stored
from mynode.sql.plan.expressions import Call, Constant, Expression, is_built_in, walk
from mynode.values import rules
from mynode.values.rules import Rules, differing, own_rules
from mynode.values.time_units import unit_named
from mynode.values.time_zones import zone_named
from mynode.values.types import (
    BIGINT,
    BPCHAR,
    CIDR,
    FIXED_COLLATIONS,
    FLOAT,
    INET,
    INTERVAL,
    JSONB,
    NUMERIC,
    REAL,
    TEXTS,
    Category,
    Row,
)
lazy from mynode.sql.analysis.routines import indexed

_PATTERNS: Final = (rules.REGULAR_EXPRESSIONS, rules.UNICODE)
_TRIGRAMS: Final = (rules.TRIGRAMS, rules.UNICODE)
_BY_NAMES: Final = {
    """~ ~* !~ !~* similar regexp_count regexp_instr regexp_like regexp_match regexp_matches regexp_replace
    regexp_split_to_array regexp_split_to_table regexp_substr substring like_regex""": _PATTERNS,
    """to_tsvector json_to_tsvector jsonb_to_tsvector to_tsquery plainto_tsquery phraseto_tsquery websearch_to_tsquery
    ts_lexize""": (rules.STEMMERS, rules.UNICODE),
    "ts_headline": (rules.STEMMERS, rules.TEXT_SEARCH, rules.UNICODE),
    "ts_rewrite": (rules.TEXT_SEARCH,),
    "collate": (rules.COLLATIONS,),
    "casefold initcap is_normalized unicode_assigned normalize parse_ident quote_ident unaccent": (rules.UNICODE,),
    "show_trgm similarity word_similarity strict_word_similarity": _TRIGRAMS,
    """^ acos acosd acosh asin asind asinh atan atan2 atan2d atand atanh cbrt cos cosd cosh cot cotd exp ln log log10
    erf erfc gamma lgamma pow power sin sind sinh tan tand tanh""": (rules.MATHEMATICS,),
}
_BY_NAME: Final = {name: subjects for names, subjects in _BY_NAMES.items() for name in names.split()}
"""The subjects that a function, an operator or a word of SQL may need."""
_WITH_PATHS: Final = ("json_exists", "json_query", "json_value")
_FIXED: Final = {each._replace(is_explicit=it) for each in FIXED_COLLATIONS.values() for it in (False, True)}
_WORDS_OF_ZONES: Final = ("zone", "timezone", "timestamptz", "make_timestamptz", "to_timestamp", "execute")
"""A body is resolved only when it runs, so its words must tell what it may need."""
_SAME_IN_OLDER_RELEASES: Final = {
    rules.STEMMERS: "2.2.0",
    rules.UNICODE: "17.0.0",
    rules.FUNCTIONS: "1",
    rules.TEXTS_OF_TYPES: "1",
}
_SESSION: Final = "settings of sessions"
"""Older releases allowed some casts that depend on them. Such an index is computed in UTC, and no query can use it."""


def rules_of(index: Index, bound: BoundIndex) -> Rules:
    """What the index must record if this node builds it."""
    return own_rules(_subjects(index, bound)) if index.has_rules else ()


def other_rules(index: Index, bound: BoundIndex) -> frozenset[str]:
    """The subjects in which the rules of its entries may differ from this node's."""
    if not index.has_rules:
        return differing(index.rules)
    if index.rules:  # It may be older than a subject.
        return differing(index.rules) | ({rules.CORRECTIONS} & _subjects(index, bound) - dict(index.rules).keys())
    unknown = _subjects(index, bound) - {rules.MATHEMATICS}  # A node keeps its machine when it is upgraded.
    return differing(tuple((subject, _SAME_IN_OLDER_RELEASES.get(subject, "unknown")) for subject in unknown))


def is_readable(index: Index, bound: BoundIndex) -> bool:
    """Whether queries on this node can rely on the index."""
    return not other_rules(index, bound) and _SESSION not in dict(index.rules)


def guarded[T](
    table: Table, index: Index, bound: BoundIndex, compute: Callable[[Row], T], *, adds: bool
) -> Callable[[Row], T]:
    """The compiled index, which raises a retryable error instead of a result that could mislead.

    These errors are no `SqlError`: no routine may catch them, and they must not be stored as the statement's outcome.

    Args:
        adds: whether the result is for a new entry that must exclude others.
    """
    used = _subjects(index, bound)
    if _SESSION in used:
        compute = partial(_in_stored_session, compute)
    what = f'index "{index.name}"' if index.name else "the partition key"
    message = f'{what} of table "{table.name}" was built with other rules than this node has'

    def refused(_row: Row) -> T:
        hint = "Try again once the cluster has rebuilt it. If it cannot, `mynode status` says why."
        raise IndexNotRebuiltError(message, hint=hint)

    if index.has_rules and not index.rules:
        return refused if adds and (index.routine_copies or used != {rules.FUNCTIONS}) else compute
    if not (subjects := other_rules(index, bound)):
        return compute

    def checked(row: Row) -> T:
        if others := OLDER_MEMBERS.get()(subjects):
            detail = f"They differ in: {', '.join(sorted(subjects))}."
            hint = f"Write through {named_nodes(others)}, or run the same version on all nodes, which then rebuild it."
            raise NoQuorumError(message, detail=detail, hint=hint)
        return compute(row)

    return checked


def _in_stored_session[T](compute: Callable[[Row], T], row: Row) -> T:
    with as_stored(in_utc=True):
        return compute(row)


def _subjects(index: Index, bound: BoundIndex) -> set[str]:
    found = {rules.FUNCTIONS}
    if index.has_trigrams:
        found.update(_TRIGRAMS)
    for word in indexed.words_of_copies(index) if index.routine_copies else ():
        found.update((rules.TIME_ZONES,) if word in _WORDS_OF_ZONES else _BY_NAME.get(word, ()))
    for part in filter(None, (*bound.keys, bound.condition)):
        found |= subjects_of(part)
        if index.searched_with.default and not is_built_in(part):
            found.add(rules.COLLATIONS)
    return found


def subjects_of(expression: Expression) -> set[str]:
    """The subjects on which its value can depend, apart from those of the routines that it calls."""
    found: set[str] = set()
    for node in walk(expression):
        if isinstance(node, Call) and node.function.routine is None:
            found.update(_of_call(node))
        elif isinstance(node, Call) and collation_of(node.arguments):
            found.add(rules.COLLATIONS)
        if _reads_real(node):
            found.add(rules.CORRECTIONS)
        if (collation := whole_type(node).collation) is not None and collation not in _FIXED:
            found.add(rules.COLLATIONS)  # Older releases stored its sort keys.
    return found


def _of_call(call: Call) -> Iterator[str]:
    function, types = call.function, [argument.type for argument in call.arguments]
    name = function.name.partition(" ")[0]
    if name in ("timezone", "date_add", "date_subtract") or (name == "date_trunc" and len(types) == 3):
        yield from _of_zone(call.arguments[0 if name == "timezone" else -1])
    elif (name in ("@?", "@@") and len(types) == 2) or name.startswith("jsonb_path_") or name in _WITH_PATHS:
        path = call.arguments[1]
        if path.type.name == "jsonpath" and (not isinstance(path, Constant) or "like_regex" in str(path.value)):
            yield from _PATTERNS
    elif (subjects := _BY_NAME.get(name, ())) == (rules.MATHEMATICS,):
        yield from subjects if function.result is FLOAT else ()
    elif subjects != _PATTERNS or (len(types) > 1 and types[1].category is not Category.NUMBER):
        yield from subjects
    shows_address = function.result.base in TEXTS and not {INET, CIDR}.isdisjoint(types)
    is_quarter = name in ("extract", "date_part") and INTERVAL in types and _may_be_quarter(call.arguments[0])
    if (
        shows_address
        or is_quarter
        or name == "width_bucket"
        or (name in ("^", "pow", "power") and function.result is NUMERIC)
    ):
        yield rules.CORRECTIONS
    if name == SORT_KEY or without_variant(name) != name:
        yield rules.COLLATIONS
    if function.extension == "pg_trgm":
        yield from _TRIGRAMS
    if converts_times(function, types):
        yield _SESSION
    is_comparison = function.is_operator and name in ("=", "<>", "<", "<=", ">", ">=")
    if not is_comparison and any(
        part.base is BPCHAR or (part.base is REAL and function.result.base in TEXTS)
        for type_ in types
        for part in type_.parts()
    ):
        yield rules.TEXTS_OF_TYPES


def _reads_real(node: Expression) -> bool:
    """Whether it may round a decimal number to a REAL, or may have done so when it was bound."""
    if not any(part.base is REAL for part in node.type.parts()):
        return False
    given = (part.base for each in node.arguments for part in each.type.parts()) if isinstance(node, Call) else ()
    return isinstance(node, Constant) or any(
        each in (NUMERIC, BIGINT, BPCHAR, JSONB) or each in TEXTS for each in given
    )


def _may_be_quarter(unit: Expression) -> bool:
    return not isinstance(unit, Constant) or unit_named(str(unit.value)) == "quarter"


def _of_zone(name: Expression) -> Iterator[str]:
    if name.type.base is INTERVAL:
        return
    if not isinstance(name, Constant) or str(name.value).upper() == "MSK":
        yield rules.CORRECTIONS
    if not isinstance(name, Constant):
        yield rules.TIME_ZONES
        return
    try:
        zone = zone_named(str(name.value))
    except SqlError:  # It may be known to a later release.
        yield rules.TIME_ZONES
        return
    if isinstance(zone, ZoneInfo):
        yield rules.of_zone(zone.key)
