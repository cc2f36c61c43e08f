"""Implements `has_table_privilege`, `pg_has_role` and related functions."""

from __future__ import annotations

from types import NoneType
from typing import Final

from mynode.base.sql_errors import InvalidCatalogNameError, InvalidParameterValueError, InvalidSchemaNameError
from mynode.relation.catalog import FIRST_NAME, FIRST_OID
from mynode.relation.databases import ALSO_FIRST
from mynode.relation.roles import PRIVILEGES, Role, role_with
from mynode.relation.schema import FIRST_SCHEMA, Database, Schema, Sequence
from mynode.sql.binding.privileges import Object, access_of, current_role, find_role, has_privilege, is_member
from mynode.sql.catalog.objects import FIRST_DATABASE_OID, CatalogObjects, Relation
from mynode.sql.catalog.system_tables import SystemTable

_LETTERS: Final = {name: letter for letter, name in PRIVILEGES.items()} | {"TEMP": "T"}
_OF_ROLES: Final = ("MEMBER", "USAGE", "SET")
_OPTIONS: Final = (" WITH GRANT OPTION", " WITH ADMIN OPTION")


def has_any_privilege(
    objects: CatalogObjects, kind: str, user: int | str | None, named: int | str | Relation | None, privileges: str
) -> bool | None:
    """See `CatalogFacts.has_privilege`. A relation is passed already resolved, or as None if it does not exist."""
    catalog = objects.catalog
    role = current_role(catalog) if user is None else _role(objects, user)
    if role is None:
        return None
    wanted = [_without_option(text) for text in privileges.upper().split(",")]
    if kind == "role":
        above = _role(objects, named) if isinstance(named, (int, str)) else None
        for name, _ in wanted:
            if name not in _OF_ROLES:
                raise _unknown(name)
        if above is None:
            return None
        return any(is_member(catalog, role, above, by_set_role=name != "USAGE") for name, _ in wanted)
    on: Object | SystemTable | None
    on = catalog.routines.get(named - FIRST_OID) if kind == "function" and isinstance(named, int) else None
    if kind == "function" and on is None:
        return True  # Everybody may call a built-in function.
    on = on or _object(objects, kind, named)
    if on is None or isinstance(on, SystemTable):
        return None if on is None else all(name == "SELECT" for name, _ in wanted) or role.is_superuser
    if isinstance(on, Sequence):
        on = access_of(on, catalog)
    for name, _ in wanted:
        if name not in _LETTERS:
            raise _unknown(name)
    return any(has_privilege(catalog, role, on, _LETTERS[name], may_pass_on=option) for name, option in wanted)


def _without_option(text: str) -> tuple[str, bool]:
    """A privilege, and whether WITH GRANT OPTION follows."""
    name = " ".join(text.split())
    bare = name
    for option in _OPTIONS:
        bare = bare.removesuffix(option)
    return bare, bare != name


def _unknown(name: str) -> InvalidParameterValueError:
    return InvalidParameterValueError(f'unrecognized privilege type: "{name}"')


def _role(objects: CatalogObjects, named: int | str) -> Role | None:
    roles = objects.catalog.roles
    return find_role(objects.catalog, named) if isinstance(named, str) else role_with(roles, named)


def _object(objects: CatalogObjects, kind: str, named: int | str | Relation | None) -> Object | SystemTable | None:
    """The object that is asked about. Raises an `SqlError` if no object has this name."""
    if isinstance(named, (Relation, NoneType)):
        return None if named is None else named.of
    return _schema(objects, named) if kind == "schema" else _database(objects, named)


def _schema(objects: CatalogObjects, named: int | str) -> Schema | None:
    """The schema. System schemas are like `public`: everybody may use them."""
    schemas = objects.catalog.schemas
    if isinstance(named, str):
        if named not in objects.schemas:
            raise InvalidSchemaNameError(f'schema "{named}" does not exist')
        return schemas.get(named) or FIRST_SCHEMA
    name = next((name for name, oid in objects.schemas.items() if oid == named), None)
    return None if name is None else schemas.get(name) or FIRST_SCHEMA


def _database(objects: CatalogObjects, named: int | str) -> Database | None:
    databases = objects.catalog.databases
    if isinstance(named, int):
        return next((each for each in databases.values() if FIRST_DATABASE_OID + each.id == named), None)
    found = databases.get(FIRST_NAME if named in ALSO_FIRST else named)
    if found is None:
        raise InvalidCatalogNameError(f'database "{named}" does not exist')
    return found
