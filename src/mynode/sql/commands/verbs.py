"""One function for each verb, with its checks of rights. `kinds` has what differs between the kinds of objects."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from typing import Any, assert_never

from mynode.base.invariant import unreachable
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import (
    DependentObjectsError,
    InsufficientPrivilegeError,
    SqlError,
)
from mynode.relation.catalog import (
    table_exists,
)
from mynode.relation.keys import schema_record_key
from mynode.relation.names import TEMPORARY, real_schema
from mynode.relation.roles import CREATE, OWNERSHIP, SUPERUSER, SUPERUSER_ID, USAGE, Role
from mynode.sql import plan
from mynode.sql.catalog.extension_members import extension_with
from mynode.sql.catalog.privileges import (
    denied,
    has_privilege,
    is_member,
    role_named,
)
from mynode.sql.commands.ddl.access_changes import revoke_all, role_to_act_for
from mynode.sql.commands.ddl.schema_changes import when_settled
from mynode.sql.commands.kinds import KINDS, all_kinds
from mynode.sql.commands.objects import MISSING, CatalogObject, Command, Creator
from mynode.sql.runtime.context import ExecutionContext, without_rows
from mynode.sql.runtime.result import Completion
from mynode.sql.syntax import ast
lazy from mynode.sql.runtime.activation import in_use


def plan_change(statement: ast.ObjectChange) -> plan.ChangeObjects:
    """The plan of the statement. Its execution raises `SqlError`."""
    return plan.ChangeObjects(statement, when_settled(without_rows(partial(carry_out, statement))))


def carry_out(statement: ast.ObjectChange, context: ExecutionContext) -> Completion:
    """Apply the statement's verb to its objects. Raises `SqlError`."""
    context.transaction.check_writable(statement.tag, is_harmless=isinstance(statement, ast.DropTemporary))
    try:
        command = _run(statement, context)
    except SqlError:
        context.catalog()  # The error can depend on any part of it, and a routine can catch the error.
        raise
    _record_reads(command)
    return Completion(statement.tag, -1, notices=tuple(command.names.notices))


def _run(statement: ast.ObjectChange, context: ExecutionContext) -> Command:
    match statement:
        case ast.CommentOn():
            comment(statement, command := Command(context, "COMMENT"))
        case ast.RenameObject():
            rename(statement, command := Command(context, "RENAME", if_exists=statement.if_exists))
        case ast.SetSchema():
            set_schema(statement, command := Command(context, "SET SCHEMA", if_exists=statement.if_exists))
        case ast.ChangeOwner():
            change_owner(statement, command := Command(context, "OWNER", if_exists=statement.if_exists))
        case ast.DropObjects():
            drop(
                statement, command := Command(context, "DROP", if_exists=statement.if_exists, cascade=statement.cascade)
            )
        case ast.DropOwned():
            drop_owned(statement, command := Command(context, "DROP", cascade=statement.cascade))
        case ast.DropTemporary():
            drop_temporary(command := Command(context, "DROP", cascade=True))
        case ast.ReassignOwned():
            reassign_owned(statement, command := Command(context, "OWNER"))
        case _:
            assert_never(statement)
    return command


# --- the verbs --------------------------------------------------------------------------------------------------------


def comment(statement: ast.CommentOn, command: Command) -> None:
    """COMMENT ON."""
    if found := _owned(statement.object, command):
        found.set_comment(statement.text)


def rename(statement: ast.RenameObject, command: Command) -> None:
    """RENAME TO. A new name could hide another role's object, so it needs the same privilege as a new object."""
    if found := _owned(statement.object, command):
        if found.rights.create_to_rename:
            if found.schema is None:
                command.names.need(CREATE, command.catalog.here)
            else:
                command.names.need_create(found.schema)
            command.check_needs()
        found.rename(statement.new_name)


def set_schema(statement: ast.SetSchema, command: Command) -> None:
    """SET SCHEMA."""
    if found := _owned(statement.object, command):
        schema = found.destination(statement.schema)
        command.check_needs()
        if schema != found.schema:
            found.set_schema(schema)


def change_owner(statement: ast.ChangeOwner, command: Command) -> None:
    """OWNER TO. It gives nobody an object that they could not have created."""
    if (found := _owned(statement.object, command)) is None:
        return
    owner = role_named(command.catalog, statement.owner)
    if owner.id == (found.owned_as() or found).owner:
        return
    if found.owner is not None:  # An index keeps the owner of its table.
        _check_new_owner(found, owner, command)
    found.set_owner(owner.id)


def _check_new_owner(found: CatalogObject[Any], owner: Role, command: Command) -> None:
    catalog, me = command.catalog, command.me
    found.check_new_owner(owner)
    if not is_member(catalog, me, owner, by_set_role=True):
        raise InsufficientPrivilegeError(f'must be able to SET ROLE "{owner.name}"')
    if found.rights.creator is not Creator.NOBODY and not me.is_superuser:
        place = catalog.here if found.schema is None else catalog.schemas[found.schema]
        if not has_privilege(catalog, owner if found.rights.creator is Creator.NEW_OWNER else me, place, CREATE):
            raise denied(place, CREATE)


def drop(statement: ast.DropObjects, command: Command) -> None:
    """DROP. A name can be repeated."""
    found = {id(each.value): each for name in with_pauses(statement.objects) if (each := _owned(name, command))}
    if found:
        KINDS[statement.objects[0].kind]().drop(list(found.values()), command)


def drop_owned(statement: ast.DropOwned, command: Command) -> None:
    """DROP OWNED. It looks for dependents only at its end, so those that the roles own need no CASCADE."""
    roles = _owners(statement.roles, "drop", command)
    revoke_all(command.context, roles)
    for kind in all_kinds():
        command = command.renewed()
        if owned := [each for each in kind.listed(command) if each.owner in roles and each.is_independent]:
            kind.drop(owned, command)


def drop_temporary(command: Command) -> None:
    """DISCARD TEMP. It drops the session's temporary objects without a notice, whichever of its roles owns them."""
    kind, quiet = KINDS[ast.ObjectKind.SCHEMA](), command.renewed()
    quiet.names.notices = []
    command.transaction.get(schema_record_key(schema := real_schema(TEMPORARY), command.transaction.database))
    if found := [each for each in kind.listed(quiet) if each.name == schema]:
        kind.drop(found, quiet)


def reassign_owned(statement: ast.ReassignOwned, command: Command) -> None:
    """REASSIGN OWNED."""
    roles, new = _owners(statement.roles, "reassign", command), role_to_act_for(command.catalog, statement.owner)
    for kind in all_kinds():
        for each in with_pauses(list(kind.listed(command.renewed()))):
            if each.owner in roles:
                each.set_owner(new.id)


# --- finding objects --------------------------------------------------------------------------------------------------


def object_to_alter(name: ast.ObjectName, context: ExecutionContext) -> Any:
    """The definition of an object, for an action that only its kind has. The current role must own it."""
    return (_owned(name, Command(context, "ALTER")) or unreachable("only IF EXISTS skips a name")).value


def _owned(name: ast.ObjectName, command: Command) -> CatalogObject[Any] | None:
    """The object, if the current role may apply the command's verb to it. None if IF EXISTS skips the name."""
    kind, catalog = KINDS[name.kind](), command.catalog
    try:
        found = kind.find(name, command)
    except MISSING as error:
        if not command.if_exists:
            raise
        command.names.skip(error.message)
        kind.note_missing(name, command)
        return None
    _record_reads(command)
    if (schema := catalog.schemas.get(found.schema or "")) is not None:
        command.names.need(USAGE, schema)
    command.check_needs()
    is_dropped_with_schema = command.verb == "DROP" and found.rights.schema_owner_drops
    if not (schema and is_dropped_with_schema and has_privilege(catalog, command.me, schema, OWNERSHIP)):
        found.check_owner()
    if command.verb in ("DROP", "RENAME", "SET SCHEMA") and (extension := extension_with(found.value, catalog)):
        raise DependentObjectsError(
            f"cannot {command.verb.lower()} {found.word} {found.name} because extension {extension.name} requires it"
        )
    return found


def _record_reads(command: Command) -> None:
    """Add the relations that the command has looked at since the last call to the read set."""
    names, running = command.names, command.context.routines
    for table in running.activation.altering if running else ():
        if table.key in names.used:
            raise in_use(table)
    for key in (*names.used, *names.used_views):
        table_exists(command.transaction, key)
    names.used.clear()
    names.used_views.clear()


def _owners(names: Iterable[ast.Identifier], verb: str, command: Command) -> set[int]:
    """The ids of the roles after OWNED BY. Any new object can be theirs, so the whole catalog enters the read set."""
    ids = {role_to_act_for(command.context.catalog(), name).id for name in names}
    if SUPERUSER_ID in ids:
        raise DependentObjectsError(
            f"cannot {verb} objects owned by role {SUPERUSER} because they are required by the database system"
        )
    return ids
