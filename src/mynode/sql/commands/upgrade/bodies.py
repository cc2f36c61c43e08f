"""Users' functions and types whose names a later release gave to built-in ones, such as `uuidv7` or `point`.

`pg_catalog` now hides them. A bound definition keeps its object. A quoted body is text, whose names are resolved when
it runs. So the migration writes the schema before each such call. It reports a body instead if it cannot be sure what
is a call, which schema is meant, or in which release the body was written.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from mynode.base.sql_errors import SqlError
from mynode.base.versions import FORMAT
from mynode.relation.catalog import Catalog
from mynode.relation.names import INTERNAL, is_temporary, relation_key
from mynode.relation.routines import Routine
from mynode.sql.analysis.older_definitions import BUILT_IN_SINCE
from mynode.sql.syntax.keywords import quoted
from mynode.sql.syntax.tokens import STRING, Token, tokenize

_LAST_NEW_NAMES: Final = max(BUILT_IN_SINCE.values())
"""The format of the last release that has added built-in names."""
_CALL: Final = re.compile(r'(?<![\w."$])"?(\w++)"?\s*+\(')
_TYPE: Final = re.compile(r'(?:::|\bas\b|(?:\bdeclare\b|;)\s*+\w++(?:\s++constant\b)?)\s*+"?(box|point)\b"?(?![.(])')
"""The name of a type in a cast or a declaration. It also finds aliases."""
_BEFORE_CALLS: Final = re.compile(
    r"[-+*/<>=~!@#%^&|?(,\[]+|:=|and|between|by|case|default|distinct|else|elsif|from|having|if|in|join|lateral|next|not"
    r"|or|perform|return|returning|select|then|when|where|while"
)
"""After other tokens, a name with parentheses can be a table, an alias or a cursor."""


def qualified_bodies(catalog: Catalog) -> Iterator[Routine]:
    """The routines whose bodies can be converted, with the new ones."""
    for routine in older_bodies(catalog):
        calls = hidden_calls(routine, catalog)
        is_certain = all(len(homes) == 1 and routine.written_in < BUILT_IN_SINCE[name] for name, homes in calls.items())
        if calls and is_certain and not hidden_types(routine, catalog):
            body = _with_schemas(routine.body, {name: homes[0] for name, homes in calls.items()})
            yield from () if body is None else (replace(routine, body=body, written_in=FORMAT),)


def older_bodies(catalog: Catalog) -> Iterator[Routine]:
    """Those of earlier releases that are quoted, unless their search paths put `pg_catalog` behind other schemas."""
    for routine in catalog.routines.values():
        is_quoted = routine.definition is None and routine.language != "internal" and routine.is_called
        if routine.written_in < _LAST_NEW_NAMES and is_quoted and INTERNAL not in _path(routine, ())[1:]:
            yield routine


def _path(routine: Routine, default: Sequence[str]) -> Sequence[str]:
    return dict(routine.settings).get("search_path", default)


def _searched(routine: Routine, catalog: Catalog) -> list[str]:
    """The schemas that can be on the search path while it runs."""
    path = _path(routine, ("$user",))
    return [each for each in catalog.schemas if not is_temporary(each) and (each in path or "$user" in path)]


def hidden_calls(routine: Routine, catalog: Catalog) -> dict[str, list[str]]:
    """The hidden names that the body may call, with the schemas that have such functions."""
    names = sorted(BUILT_IN_SINCE.keys() & _CALL.findall(routine.body.lower()))
    homes = {name: [each for each in _searched(routine, catalog) if catalog.overloads(each, name)] for name in names}
    return {name: own for name, own in homes.items() if own}


def hidden_types(routine: Routine, catalog: Catalog) -> dict[str, list[str]]:
    """Like `hidden_calls`, for types."""

    def has(schema: str, name: str) -> bool:
        return catalog.has_relation(relation_key(schema, name)) or any(
            each.name == name for each in catalog.schemas[schema].types
        )

    names = sorted(set(_TYPE.findall(routine.body.lower())))
    homes = {name: [each for each in _searched(routine, catalog) if has(each, name)] for name in names}
    return {name: own for name, own in homes.items() if own}


def _with_schemas(body: str, schemas: dict[str, str]) -> str | None:
    """The body with a schema before each call of these names; None if one of them may be something else."""
    try:
        tokens = list(tokenize(body))
    except SqlError:
        return None
    for at, token in reversed(list(enumerate(tokens[:-1]))):
        if token.symbol == STRING:
            if not schemas.keys().isdisjoint(_CALL.findall(token.value.lower())):  # It can be for EXECUTE.
                return None
        elif token.value in schemas and tokens[at + 1].symbol == "(" and tokens[at - 1].symbol != ".":
            if not _BEFORE_CALLS.fullmatch(tokens[at - 1].text.lower()) or _names_query(tokens[at + 1 :]):
                return None
            body = f"{body[: token.position - 1]}{quoted(schemas[token.value])}.{body[token.position - 1 :]}"
    return body


def _names_query(tokens: Sequence[Token]) -> bool:
    """Whether these tokens begin with the columns of a query in WITH: `(a, b) AS (`."""
    end = next((at for at, each in enumerate(tokens) if each.symbol == ")"), len(tokens))
    following = [each.text.lower() for each in tokens[end + 1 : end + 3]]
    return following in (["as", "("], ["as", "not"], ["as", "materialized"])
