"""The privileges that a statement needs, and whether the current role has them.

A statement is bound once for all roles. During binding, `TableNames` notes the privileges that it needs. These `Needs`
are cached with the plan and checked for each role that runs it.

A query in a view needs the privileges of the view's owner, not of its user.

In a query of the past, and in a transaction whose snapshot has outdated rights, `Catalog.present` has those of today.
Every question here is then answered for both, so a role that has lost a right cannot use it on old rows, at any depth
of views and functions. `hindsight` has the further rules for the past.
"""

from __future__ import annotations

from collections import abc
from dataclasses import dataclass, field, replace
from typing import Final, NamedTuple

from mynode.base.sql_errors import (
    InsufficientPrivilegeError,
    InvalidCatalogNameError,
    InvalidParameterValueError,
    SqlError,
    UndefinedObjectError,
)
from mynode.relation.acl import ANY_COLUMN, Acl, HasRights, Owned, allows
from mynode.relation.catalog import Catalog
from mynode.relation.fates import Object as Object
from mynode.relation.fates import counterpart
from mynode.relation.names import INTERNAL, is_own_temporary
from mynode.relation.roles import (
    ALSO_SUPERUSER,
    CONNECT,
    DATABASE_OWNER,
    DEFINER,
    DELETE,
    EXECUTE,
    FIRST_IDENTITY,
    FOR_SUPERUSERS,
    INSERT,
    MAINTAIN,
    MAINTAIN_ALL,
    OF_DATABASES,
    OF_SCHEMAS,
    OF_SEQUENCES,
    OF_TABLES,
    OPERATOR,
    OWNERSHIP,
    READ_ALL_DATA,
    SELECT,
    SUPERUSER,
    TEMPORARY,
    UPDATE,
    USAGE,
    WRITE_ALL_DATA,
    Identity,
    Role,
    identity,
    reached,
    role_with,
)
from mynode.relation.routines import Routine
from mynode.relation.schema import Database, Schema, Sequence, Table, UserType, View, new_table
from mynode.sql.syntax import ast

_CURRENT: Final = frozenset({"current_user", "current_role"})
_FOR_ALL_DATA: Final[abc.Mapping[tuple[type, str], tuple[int, ...]]] = {
    (Schema, USAGE): (READ_ALL_DATA, WRITE_ALL_DATA),
    **{(kind, SELECT): (READ_ALL_DATA,) for kind in (Table, View, Sequence)},
    **{(kind, each): (WRITE_ALL_DATA,) for kind in (Table, View, Sequence) for each in (INSERT, UPDATE, DELETE)},
}
"""The predefined roles that have a privilege on all objects of a kind."""
OF_TYPES: Final = {
    Table: OF_TABLES,
    View: OF_TABLES,
    Sequence: OF_SEQUENCES,
    Schema: OF_SCHEMAS,
    Database: OF_DATABASES,
    Routine: EXECUTE,
}
"""The privileges that each kind of object can have."""
PRIVATE_TABLES: Final = {
    f"{INTERNAL}.{name}": new_table(name, (), None, INTERNAL) for name in ("pg_authid", "pg_shadow", "pg_largeobject")
}
"""The system tables that only superusers may read, each with a table that stands for it in a `Need`."""
KINDS: Final = {
    Table: "table",
    View: "view",
    Sequence: "sequence",
    Schema: "schema",
    Database: "database",
    UserType: "type",
    Routine: "function",
}


class Need(NamedTuple):
    """A privilege on an object.

    Attributes:
        privilege: its letter. If there are several, any one of them is enough.
        reader: the id of the role that needs it, if that is not the current one.
        column: the slot of the only column on which it is needed, or `ANY_COLUMN`.
    """

    object: Object | UserType
    privilege: str
    reader: int | None = None
    column: int | None = None


@dataclass(frozen=True, slots=True)
class Needs:
    """The privileges that a plan needs.

    Attributes:
        met_by: the identities that are known to have them. This holds for the life of the plan, which belongs to one
            `Catalog.basis`.
    """

    all: abc.Sequence[Need]
    met_by: set[Identity] = field(default_factory=set)

    @property
    def are_met(self) -> bool:
        """Whether the current identity is known to have all these privileges. This is fast, and usually true."""
        current = identity()
        return current is FIRST_IDENTITY or current in self.met_by

    def check(self, catalog: Catalog) -> None:
        """Raises `InsufficientPrivilegeError` if the current role lacks a privilege. `catalog` is the plan's."""
        if self.are_met:
            return
        role = current_role(catalog)
        login = catalog.roles.get(identity().login)
        if login is None or not has_privilege(catalog, login, catalog.here, CONNECT):
            raise denied(catalog.here, CONNECT)
        for need in self.all:
            if need.privilege == TEMPORARY and identity().restriction is not None:
                raise InsufficientPrivilegeError("cannot create temporary table within security-restricted operation")
            reader = role if need.reader is None else role_with(catalog.roles, need.reader)
            letters = need.privilege or (OWNERSHIP,)
            if not (
                reader
                and any(has_privilege(catalog, reader, need.object, each, column=need.column) for each in letters)
            ):
                raise denied(need.object, need.privilege)
            if catalog.hindsight is not None:
                catalog.hindsight.check(need, reader)
        self.met_by.add(identity())


def _today(on: Object | UserType, catalog: Catalog, present: Catalog) -> abc.Iterator[Object | UserType]:
    """The objects on which a role must have a privilege today, to use it on this object of the older catalog."""
    if isinstance(on, UserType):
        return
    if (now := counterpart(on, present)) is not None:
        yield access_of(now, present) if isinstance(now, Sequence) else now
        if isinstance(on, Routine) and isinstance(now, Routine) and _has_lent_more(on, now):
            yield replace(on, grants=())
        return
    last = on if catalog.hindsight is None else catalog.hindsight.last(on)
    yield last if isinstance(last, Schema) else replace(last, grants=())  # Only its owner can use what is gone.


def table_today(table: Table, present: Catalog) -> Table | None:
    """The table as it is now, or the one that has taken its name."""
    return next((each for each in present.tables.values() if each.oid == table.oid), present.tables.get(table.key))


def _has_lent_more(old: Routine, now: Routine) -> bool:
    """Whether the routine was SECURITY DEFINER, and has changed since."""
    is_same = now.is_definer and (old.owner, old.code, old.settings) == (now.owner, now.code, now.settings)
    return old.is_definer and not is_same


def objects_in(catalog: Catalog) -> abc.Iterator[Object]:
    """Everything that has privileges: the database, and its schemas, relations and routines."""
    yield catalog.here
    yield from catalog.schemas.values()
    yield from catalog.relations()
    yield from catalog.routines.values()


def hide_unreadable_rows(error: SqlError, catalog: Catalog) -> None:
    """The detail of a violated constraint quotes a row. Remove it unless the current role may read such rows."""
    if error.subject is None or identity() is FIRST_IDENTITY:
        return
    tables = [table for table in catalog.tables.values() if table.name == error.subject.table]
    name, role = error.subject.constraint, current_role(catalog)
    quoted = [(table, _quoted_columns(table, name)) for table in tables]
    for key in (key for table in tables for key in table.foreign_keys if key.name == name):
        parent = catalog.tables[key.table]
        quoted.append((parent, [at for at, each in enumerate(parent.columns) if each.name in key.referenced]))
    if not all(reads_all(catalog, role, table, ordinals) for table, ordinals in quoted):
        error.detail = None


def _quoted_columns(table: Table, constraint: str | None) -> abc.Sequence[int] | None:
    """The ordinals of a key's columns; None for constraints that quote whole rows or expressions."""
    for key in filter(None, (table.primary_key, *table.foreign_keys)):
        if key.name == constraint:
            return key.columns
    index = None if constraint is None else table.index(constraint)
    is_plain = index is not None and not any(column.expression for column in index.columns)
    return [column.ordinal for column in index.columns] if index and is_plain else None


def reads_all(catalog: Catalog, role: Role, table: Table, ordinals: abc.Iterable[int] | None = None) -> bool:
    """Whether the role may read every row of the table: all its columns, or those at these ordinals."""
    slots = [each.slot for each in (table.columns if ordinals is None else map(table.columns.__getitem__, ordinals))]
    may_read = has_privilege(catalog, role, table, SELECT) or all(
        has_privilege(catalog, role, table, SELECT, column=slot) for slot in slots or (None,)
    )
    if not may_read or is_restricted(catalog, role, table):
        return False
    if (present := catalog.present) is None or (today := table_today(table, present)) is None:
        return True
    return not is_restricted(present, role_today(role, present), today)


def role_today(role: Role, present: Catalog) -> Role:
    """The role as it is now. One that was dropped has no rights."""
    return role_with(present.roles, role.id) or Role(role.id, role.name)


def is_restricted(catalog: Catalog, role: Role, table: Table) -> bool:
    """Whether the table's policies decide which rows the role can use."""
    if not table.has_row_security or role.is_superuser or role.bypasses_policies:
        return False
    return table.forces_row_security or table.owner not in reached_here(catalog, role)


def current_role(catalog: Catalog, who: Identity | None = None) -> Role:
    """The role whose privileges count for the current identity, or for `who`.

    Raises `UndefinedObjectError` if it was dropped, or `InsufficientPrivilegeError` if the user may not assume this
    role.
    """
    who = who or identity()
    role = _role_of(catalog, who)
    if catalog.present is None:
        return role
    now = role_today(role, catalog.present) if who.login_id == DEFINER else _role_of(catalog.present, who)
    if now.id != role.id:
        raise InsufficientPrivilegeError(f'"{role.name}" was the name of another role at that time')
    return replace(role, is_superuser=role.is_superuser and now.is_superuser)


def _role_of(catalog: Catalog, who: Identity) -> Role:
    login, user, name, login_id, _ = who
    if login_id == DEFINER:
        return find_role(catalog, name)
    # Not `find_role`: a dropped user `postgres` must not become the superuser.
    if login not in catalog.roles or login_id not in (None, catalog.roles[login].id):
        raise UndefinedObjectError(f'role "{login}" does not exist')
    found = find_role(catalog, name)
    if user != login and not find_role(catalog, login).is_superuser:
        raise InsufficientPrivilegeError(f'permission denied to set session authorization "{user}"')
    if name != user and not is_member(catalog, find_role(catalog, user), found, by_set_role=True):
        raise InsufficientPrivilegeError(f'permission denied to set role "{name}"')
    return found


def check_identity(catalog: Catalog, who: Identity) -> None:
    """Check the value of SET ROLE or SET SESSION AUTHORIZATION.

    Raises `InvalidParameterValueError` or `InsufficientPrivilegeError`.
    """
    try:
        current_role(catalog, who)
    except UndefinedObjectError as error:
        raise InvalidParameterValueError(error.message) from None


def find_role(catalog: Catalog, name: str, position: int | None = None) -> Role:
    """The role with this name. Raises `UndefinedObjectError`."""
    role = catalog.roles.get(name) or (catalog.roles[SUPERUSER] if name == ALSO_SUPERUSER else None)
    if role is None:
        raise UndefinedObjectError(f'role "{name}" does not exist', position=position)
    return role


def database_named(catalog: Catalog, name: str, position: int | None = None) -> Database:
    """The database with this name. Raises `InvalidCatalogNameError`."""
    found = catalog.database_named(name)
    if found is None:
        raise InvalidCatalogNameError(f'database "{name}" does not exist', position=position)
    return found


def role_named(catalog: Catalog, name: ast.Identifier) -> Role:
    """The role that a statement names, which can also be CURRENT_USER and the like. Raises `UndefinedObjectError`."""
    _, user, role, *_ = identity()
    found = role if name.name in _CURRENT else user if name.name == "session_user" else name.name
    return find_role(catalog, found, name.position)


def is_member(catalog: Catalog, role: Role, of: Role, *, by_set_role: bool = False) -> bool:
    """Whether `role` has all the privileges of `of`. For `by_set_role`, see `reached`."""
    if (present := catalog.present) and not is_member(present, role_today(role, present), of, by_set_role=by_set_role):
        return False
    return role.is_superuser or of.id in reached_here(catalog, role, by_set_role=by_set_role)


def rights_among(catalog: Catalog) -> HasRights:
    """`is_member` for the ids of roles."""

    def has_rights(member: int, of: int) -> bool:
        role = role_with(catalog.roles, member)
        return role is not None and (role.is_superuser or of in reached_here(catalog, role))

    return has_rights


def require_operator(catalog: Catalog, what: str) -> None:
    """Raises `InsufficientPrivilegeError` unless the current role is an operator of the cluster."""
    if identity() is not FIRST_IDENTITY and not is_member(catalog, current_role(catalog), catalog.roles[OPERATOR]):
        raise InsufficientPrivilegeError(f"permission denied to {what}", hint=f"This needs the role {OPERATOR}.")


def check_own_rights(setting: str) -> None:
    """Raises `InsufficientPrivilegeError` if the code that sets the session's role runs with another role's rights."""
    if (who := identity()).login_id == DEFINER:
        where = "security-definer function" if who.restriction is None else "security-restricted operation"
        raise InsufficientPrivilegeError(f'cannot set parameter "{setting}" within {where}')


def check_may_set(catalog: Catalog, name: str) -> None:
    """Raises `InsufficientPrivilegeError` if the setting is one of `FOR_SUPERUSERS`, and the current role is none."""
    if name in FOR_SUPERUSERS and not current_role(catalog).is_superuser:
        raise InsufficientPrivilegeError(f'permission denied to set parameter "{name}"')


def may_become_superuser(catalog: Catalog, user: str) -> bool:
    """Whether this user is a superuser, or can SET ROLE to one."""
    ids = reached_here(catalog, catalog.roles[user], by_set_role=True) if user in catalog.roles else frozenset()
    return any(role.is_superuser and role.id in ids for role in catalog.roles.values())


def check_may_be_replica(catalog: Catalog) -> None:
    """Raises `InsufficientPrivilegeError` unless the session's user or its current role is a superuser."""
    roles = (catalog.roles.get(name) for name in (identity().login, identity().role))
    if identity() is not FIRST_IDENTITY and not any(role is not None and role.is_superuser for role in roles):
        raise InsufficientPrivilegeError('permission denied to set parameter "session_replication_role"')


def has_privilege(
    catalog: Catalog,
    role: Role,
    on: Object | UserType,
    privilege: str,
    *,
    may_pass_on: bool = False,
    column: int | None = None,
) -> bool:
    """Whether the role has a privilege on an object or on one `Need.column` and, with `may_pass_on`, may grant it."""
    if (present := catalog.present) is not None:
        now = role_today(role, present)
        for each in _today(on, catalog, present):
            if not has_privilege(present, now, each, privilege, may_pass_on=may_pass_on, column=column):
                return False
    if isinstance(on, Schema) and privilege != OWNERSHIP and not may_pass_on and is_own_temporary(on.name):
        return privilege == USAGE or has_privilege(catalog, role, catalog.here, TEMPORARY)
    if isinstance(on, UserType):
        return role.is_superuser or on.owner in reached_here(catalog, role)
    if isinstance(on, Table) and on.schema == INTERNAL:
        return role.is_superuser
    if is_granted(catalog, role, on, privilege, may_pass_on=may_pass_on, column=column):
        return True
    if may_pass_on:
        return False
    if isinstance(on, Sequence) and on.belongs_to is not None and privilege == USAGE:
        table = catalog.tables[on.belongs_to[0]]  # INSERT … RETURNING reveals the next number anyway.
        may_insert = is_granted(catalog, role, table, INSERT, column=ANY_COLUMN)
        if may_insert and has_privilege(catalog, role, table, SELECT, column=on.belongs_to[1]):
            return True
    if privilege == MAINTAIN:  # An owner always has it, because a list from before MAINTAIN existed cannot say so.
        return not reached_here(catalog, role).isdisjoint((MAINTAIN_ALL, on.owner))
    return not reached_here(catalog, role).isdisjoint(_FOR_ALL_DATA.get((type(on), privilege), ()))


def is_granted(
    catalog: Catalog, role: Role, on: Owned, privilege: str, *, may_pass_on: bool = False, column: int | None = None
) -> bool:
    """`has_privilege`, by nothing but the object's owner and its list."""
    if role.is_superuser:
        return True
    ids = reached_here(catalog, role)
    return (
        on.owner in ids
        if privilege == OWNERSHIP
        else allows(on, ids, privilege, may_pass_on=may_pass_on, column=column)
    )


def access_of(sequence: Sequence, catalog: Catalog) -> Sequence:
    """The sequence with its effective owner. One that belongs to a table has the table's."""
    return (
        sequence
        if sequence.belongs_to is None
        else replace(sequence, owner=catalog.tables[sequence.belongs_to[0]].owner)
    )


def acl_of(on: Object, catalog: Catalog) -> Acl:
    """The object's list with the ids of all its roles."""
    return Acl(on.grants, (access_of(on, catalog) if isinstance(on, Sequence) else on).owner, OF_TYPES[type(on)])


def denied(on: Object | UserType, privilege: str) -> InsufficientPrivilegeError:
    """The error for a missing privilege."""
    needs_owner = privilege == OWNERSHIP or (privilege == MAINTAIN and not isinstance(on, (Table, View)))
    start = "must be owner of" if needs_owner else "permission denied for"
    return InsufficientPrivilegeError(f"{start} {kind_of(on)} {on.name}")


def kind_of(on: Object | UserType) -> str:
    """What messages call the object."""
    return on.kind if isinstance(on, (Routine, Table)) else KINDS[type(on)]


def reached_here(catalog: Catalog, role: Role, *, by_set_role: bool = False) -> frozenset[int]:
    """`roles.reached`, and `pg_database_owner` for the owner of this database. It is cached for each role."""
    key = ("reached", role.id, by_set_role)
    found: frozenset[int] | None = catalog.derived.get(key)
    if found is None:
        found = reached(catalog.roles, role, by_set_role=by_set_role)
        found = catalog.derived[key] = found | {DATABASE_OWNER} if catalog.here.owner in found else found
    return found
