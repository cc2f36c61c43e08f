"""The system tables for roles and privileges."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from datetime import datetime
from typing import Final

from mynode.base.pausing import pause_if_due
from mynode.relation.defaults import EVERY_DATABASE, SYSTEM, Scope
from mynode.relation.names import relation_key
from mynode.relation.roles import (
    EVERYBODY,
    EXECUTE,
    OF_DATABASES,
    OF_SCHEMAS,
    OF_SEQUENCES,
    OF_TABLES,
    PRIVILEGES,
    DefaultGrants,
    Grant,
    Role,
    letters,
    old_defaults,
)
from mynode.relation.routines import USUAL_GRANTS, Routine
from mynode.relation.schema import Database, Schema, Sequence, Table, View
from mynode.sql.binding.privileges import Object, access_of, current_role, is_member
from mynode.sql.catalog.filling import Filling
from mynode.sql.catalog.objects import FIRST_DATABASE_OID, FIRST_ID, CatalogObjects
from mynode.sql.syntax.keywords import quoted
from mynode.values.types import Row, Value

_OF_OWNERS: Final = {
    Table: OF_TABLES,
    View: OF_TABLES,
    Routine: EXECUTE,
    Sequence: OF_SEQUENCES,
    Schema: OF_SCHEMAS,
    Database: OF_DATABASES,
}
_HIDDEN: Final = "********"


def access_list(on: Object, objects: CatalogObjects) -> Value:
    """The privileges on an object as PostgreSQL writes them: `{ada=arwdDxt/ada,bob=r/ada}`; NULL if it has only the
    default privileges.
    """
    if on.grants == (
        Database().grants if isinstance(on, Database) else USUAL_GRANTS if isinstance(on, Routine) else ()
    ):
        return None
    owner = [Grant(on.owner, "".join(letter for letter in PRIVILEGES if letter in _OF_OWNERS[type(on)]))]
    return access_texts([*owner, *on.grants], on.owner, objects)


def access_texts(grants: Iterable[Grant], grantor: int, objects: CatalogObjects) -> tuple[str, ...]:
    """Each grant as an `aclitem`."""

    def name(role: int) -> str:
        return "" if role == EVERYBODY else quoted(objects.role_name(role))

    return tuple(f"{name(grant.role)}={grant.privileges}/{name(grantor)}" for grant in grants)


def _roles(objects: CatalogObjects) -> Iterator[Role]:
    yield from sorted(objects.catalog.roles.values(), key=lambda role: role.id)


def _role_rows(objects: CatalogObjects) -> Iterator[Row]:
    for role in _roles(objects):
        until = None if role.valid_until is None else datetime.fromisoformat(role.valid_until)
        yield (
            role.name,
            role.is_superuser,
            role.inherits,
            role.creates_roles,
            role.creates_databases,
            role.can_login,
            role.is_superuser,
            -1,
            role.is_superuser or role.bypasses_policies,
            until,
            role.id,
            _config(objects, Scope(role.id, EVERY_DATABASE)),
        )


def _users(objects: CatalogObjects) -> Iterator[Row]:
    for role in _roles(objects):
        if role.can_login:
            can_all, bypasses = role.is_superuser, role.is_superuser or role.bypasses_policies
            config = _config(objects, Scope(role.id, EVERY_DATABASE))
            yield role.name, role.id, role.creates_databases, can_all, can_all, bypasses, _HIDDEN, config


def _config(objects: CatalogObjects, scope: Scope) -> Value:
    return tuple(f"{name}={text}" for name, text in objects.catalog.defaults.get(scope, {}).items()) or None


def _stored_defaults(objects: CatalogObjects) -> Iterator[Row]:
    for scope in sorted(objects.catalog.defaults.keys() - {SYSTEM}):
        database = 0 if scope.database == EVERY_DATABASE else FIRST_DATABASE_OID + scope.database
        yield database, scope.role, _config(objects, scope)


def _system_defaults(objects: CatalogObjects) -> Iterator[Row]:
    for number, (name, text) in enumerate(objects.catalog.defaults.get(SYSTEM, {}).items(), 1):
        yield number, name, text, True


def _groups(objects: CatalogObjects) -> Iterator[Row]:
    for group in _roles(objects):
        if not group.can_login:
            members = [role.id for role in _roles(objects) if any(each.role == group.id for each in role.member_of)]
            yield group.name, group.id, tuple(members)


def _members(objects: CatalogObjects) -> Iterator[Row]:
    for role in _roles(objects):
        for membership in role.member_of:
            yield membership.role, role.id, _roles_first(objects), membership.is_admin


def _roles_first(objects: CatalogObjects) -> int:
    return next(_roles(objects)).id


def _defaults(objects: CatalogObjects) -> Iterator[Row]:
    catalog = objects.catalog
    places: list[tuple[int, str | None, tuple[DefaultGrants, ...]]] = [(0, None, catalog.here.default_grants)]
    places += [(objects.schemas.get(name, 0), name, each.default_grants) for name, each in catalog.schemas.items()]
    found = [(oid, each) for oid, name, own in places for each in (*own, *old_defaults(catalog.roles, name))]
    for number, (schema, default) in enumerate(found):
        texts = access_texts(default.grants, default.creator, objects)
        yield FIRST_ID + default.creator * 1_000 + number, default.creator, schema, default.kind, texts


def _table_privileges(objects: CatalogObjects) -> Iterator[Row]:
    catalog = objects.catalog
    for key in sorted([*catalog.tables, *catalog.views]):
        on = catalog.tables.get(key) or catalog.views[key]
        pause_if_due()
        owner = objects.role_name(on.owner)
        for grant in (Grant(on.owner, "*".join(OF_TABLES) + "*"), *on.grants):
            grantee = "PUBLIC" if grant.role == EVERYBODY else objects.role_name(grant.role)
            for letter, may_pass_on in letters(grant.privileges):
                yield (
                    owner,
                    grantee,
                    catalog.database_name,
                    on.schema,
                    on.name,
                    PRIVILEGES[letter],
                    "YES" if may_pass_on else "NO",
                    "YES" if letter == "r" else "NO",
                )


def _column_privileges(objects: CatalogObjects) -> Iterator[Row]:
    """Columns have the privileges of their tables."""
    catalog = objects.catalog
    for *on, privilege, may_pass_on, _ in _table_privileges(objects):
        key = relation_key(str(on[-2]), str(on[-1]))
        if privilege in ("SELECT", "INSERT", "UPDATE", "REFERENCES"):
            columns = catalog.tables[key].columns if key in catalog.tables else catalog.views[key].columns
            yield from ((*on, column.name, privilege, may_pass_on) for column in columns)


def _usage_privileges(objects: CatalogObjects) -> Iterator[Row]:
    catalog = objects.catalog
    for _, sequence in sorted(catalog.sequences.items()):
        on = access_of(sequence, catalog)
        for grant in (Grant(on.owner, "U*"), *on.grants):
            if "U" in grant.privileges:
                yield (
                    objects.role_name(on.owner),
                    "PUBLIC" if grant.role == EVERYBODY else objects.role_name(grant.role),
                    catalog.database_name,
                    sequence.schema,
                    sequence.name,
                    "SEQUENCE",
                    "USAGE",
                    "YES" if "U*" in grant.privileges else "NO",
                )


def _enabled_roles(objects: CatalogObjects) -> list[Role]:
    """The roles whose privileges the current role has."""
    current = current_role(objects.catalog)
    return [role for role in _roles(objects) if is_member(objects.catalog, current, role)]


def _applicable_roles(objects: CatalogObjects) -> Iterator[Row]:
    for role in _enabled_roles(objects):
        yield from ((role.name, objects.role_name(of.role), "YES" if of.is_admin else "NO") for of in role.member_of)


_COLUMN_GRANTS: Final = Filling(
    "grantor grantee table_catalog table_schema table_name column_name privilege_type is_grantable", _column_privileges
)
_USAGE_GRANTS: Final = Filling(
    "grantor grantee object_catalog object_schema object_name object_type privilege_type is_grantable",
    _usage_privileges,
)
_ROLE: Final = "rolsuper rolinherit rolcreaterole rolcreatedb rolcanlogin rolreplication rolconnlimit rolbypassrls"
_GRANTS: Final = Filling(
    "grantor grantee table_catalog table_schema table_name privilege_type is_grantable with_hierarchy",
    _table_privileges,
)

ACCESS_TABLES: Final[Mapping[str, Filling]] = {
    "pg_catalog.pg_roles": Filling(f"rolname {_ROLE} rolvaliduntil oid rolconfig", _role_rows),
    "pg_catalog.pg_authid": Filling(
        f"rolname {_ROLE} rolvaliduntil oid", lambda objects: (row[:-1] for row in _role_rows(objects))
    ),
    **dict.fromkeys(
        ("pg_catalog.pg_user", "pg_catalog.pg_shadow"),
        Filling("usename usesysid usecreatedb usesuper userepl usebypassrls passwd useconfig", _users),
    ),
    "pg_catalog.pg_db_role_setting": Filling("setdatabase setrole setconfig", _stored_defaults),
    "pg_catalog.pg_file_settings": Filling("seqno name setting applied", _system_defaults),
    "pg_catalog.pg_group": Filling("groname grosysid grolist", _groups),
    "pg_catalog.pg_auth_members": Filling("roleid member grantor admin_option", _members),
    "pg_catalog.pg_default_acl": Filling("oid defaclrole defaclnamespace defaclobjtype defaclacl", _defaults),
    "information_schema.table_privileges": _GRANTS,
    "information_schema.role_table_grants": _GRANTS,
    "information_schema.column_privileges": _COLUMN_GRANTS,
    "information_schema.role_column_grants": _COLUMN_GRANTS,
    "information_schema.usage_privileges": _USAGE_GRANTS,
    "information_schema.role_usage_grants": _USAGE_GRANTS,
    "information_schema.enabled_roles": Filling(
        "role_name", lambda objects: ((role.name,) for role in _enabled_roles(objects))
    ),
    "information_schema.applicable_roles": Filling("grantee role_name is_grantable", _applicable_roles),
    "information_schema.administrable_role_authorizations": Filling(
        "grantee role_name is_grantable",
        lambda objects: (row for row in _applicable_roles(objects) if row[-1] == "YES"),
    ),
}
"""None of these tables shows passwords."""
