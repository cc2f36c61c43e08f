"""Schemas: how the catalog names a relation, and where names without a schema are looked up.

A relation is a table, a view, a sequence or an index. Its key consists of its schema and its name. In `public`, the key
is the name alone, because databases that are older than schemas have all their tables there:

| written      | key            |
|--------------|----------------|
| public.city  | `city`         |
| geo.city     | `geo` U+0000 `city`; no name contains this character |

    SET search_path = "$user", geo, public
    SELECT * FROM city        ─►  ada.city, geo.city or public.city: the first that exists
    CREATE TABLE city (...)   ─►  in the first of these schemas that exists

Temporary tables are in a schema of their session, such as `pg_temp_2_8d0c4b71a3f0` on node 2. The session's statements
can call it `pg_temp`. It comes first on the session's path, unless `search_path` lists `pg_temp` elsewhere. The node
drops it when the session has ended (`server.jobs.sweeper`).
"""

from __future__ import annotations

from collections.abc import Collection, Container
from contextvars import ContextVar
from typing import Final, NewType, TypeAlias

from mynode.base.caches import cached
from mynode.base.identifiers import split_identifiers
from mynode.base.sql_errors import InvalidParameterValueError
from mynode.relation.roles import SUPERUSER, identity

RelationKey = NewType("RelationKey", str)
"""The key of a relation, as described above. It is a `str`, so it can be stored and sorted."""
SearchPath: TypeAlias = tuple[str, ...]

PUBLIC: Final = "public"
"""The schema that every new database has."""
INTERNAL: Final = "pg_catalog"
"""The schema of the tables in which MyNode itself keeps rows. No statement can name them."""
TEMPORARY: Final = "pg_temp"
"""The name by which every session knows the schema of its own temporary tables."""
_SEPARATOR: Final = "\0"


def relation_key(schema: str, name: str) -> RelationKey:
    """The key of the relation with this name in this schema."""
    return RelationKey(name if schema == PUBLIC else qualified(schema, name))


def qualified(schema: str, name: str) -> str:
    """A name with its schema, even for `public`. Syntax trees use this form where the text names the schema."""
    return f"{schema}{_SEPARATOR}{name}"


def schema_of(key: RelationKey) -> str:
    """The schema of the relation with this key."""
    schema, separator, _ = key.partition(_SEPARATOR)
    return schema if separator else PUBLIC


def name_of(key: RelationKey) -> str:
    """The name of the relation with this key, without its schema."""
    return key.rpartition(_SEPARATOR)[2]


def is_temporary(schema: str) -> bool:
    """Whether this is a session's temporary schema."""
    return schema.startswith(f"{TEMPORARY}_")


# --- the search path --------------------------------------------------------------------------------------------------

DEFAULT_PATH: Final = '"$user", public'
"""The value of the setting `search_path` before any SET."""


class _PathOfRole(tuple[str, ...]):
    """A search path in which a role's name has replaced `"$user"`, or which lacks schemas that are closed to it."""

    written: SearchPath
    role: str


def written_as(path: SearchPath) -> SearchPath:
    """The search path as it is for any role."""
    return path.written if isinstance(path, _PathOfRole) else path


def for_role(path: SearchPath, role: str, closed: Collection[str] = ()) -> SearchPath:
    """The search path while this is the current role, without the schemas that are `closed` to it."""
    written = written_as(path)
    return _resolved(written, role, frozenset(closed)) if "$user" in written or closed else written


@cached(8)
def _resolved(written: SearchPath, role: str, closed: frozenset[str]) -> SearchPath:
    names = (role if name == "$user" else name for name in written)
    resolved = _PathOfRole(name for name in names if name not in closed)
    resolved.written, resolved.role = written, role
    return resolved


@cached(8)
def read_path(text: str, user: str = SUPERUSER) -> SearchPath:
    """The schemas that a value of the setting `search_path` names. Raises `InvalidParameterValueError`.

    `user` is the current role, whose name replaces `"$user"`. Only `with_temporary` adds a temporary schema, so the one
    on a path is always the session's own.
    """
    if (found := split_identifiers(text, ",")) is None:
        raise InvalidParameterValueError(f'invalid value for parameter "search_path": "{text}"')
    return for_role(tuple(name for name in found if name and not is_temporary(name)), user)


DEFAULT_SEARCH_PATH: Final = read_path(DEFAULT_PATH)
_SEARCH_PATH: Final[ContextVar[SearchPath]] = ContextVar("search path of the session", default=DEFAULT_SEARCH_PATH)
search_path: Final = _SEARCH_PATH.get
"""The search path with which the current statement runs. Some of the schemas may not exist."""


def use_search_path(path: SearchPath) -> None:
    """Set the search path for this task, until the next call. A restricted operation can hide some of its schemas."""
    if (restriction := identity().restriction) is not None and not restriction.hidden.isdisjoint(path):
        path = tuple(name for name in path if name not in restriction.hidden)
    if _SEARCH_PATH.get() is not path:
        _SEARCH_PATH.set(path)


def full_path() -> SearchPath:
    """The search path with `pg_catalog`. Unless the setting names it, only temporary objects come before it."""
    path = search_path()
    if INTERNAL in path:
        return path
    return (path[0], INTERNAL, *path[1:]) if path and is_temporary(path[0]) else (INTERNAL, *path)


def with_temporary(path: SearchPath, schema: str) -> SearchPath:
    """The search path of a session whose temporary tables are in this schema.

    A `pg_temp` stays on the path, behind that schema. It tells `creation_schema` that the setting has listed it.
    """
    if isinstance(path, _PathOfRole):
        return for_role(with_temporary(path.written, schema), path.role)
    if TEMPORARY in path:
        at = path.index(TEMPORARY)
        return (*path[:at], schema, *path[at:])
    return (schema, *path)


def creation_schema(existing: Container[str]) -> str | None:
    """The schema in which CREATE puts a name without a schema. The temporary one counts where the setting lists it."""
    usable = (name for name in search_path() if name == TEMPORARY or (name in existing and not is_temporary(name)))
    return next(map(real_schema, usable), None)


def is_own_temporary(schema: str) -> bool:
    """Whether this is the temporary schema of the current session. It serves all its roles."""
    return is_temporary(schema) and schema in search_path()


def real_schema(name: str) -> str:
    """The schema that a name refers to; `pg_temp` resolves to the session's temporary schema."""
    return next(filter(is_temporary, search_path()), name) if name == TEMPORARY else name
