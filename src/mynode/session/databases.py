"""CREATE DATABASE, DROP DATABASE, and ALTER DATABASE with options or RENAME."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from datetime import datetime
from typing import Final, assert_never

from mynode.base.pausing import wait_for
from mynode.base.sql_errors import (
    FeatureNotSupportedError,
    InsufficientPrivilegeError,
    InvalidParameterValueError,
    ObjectInUseError,
    UndefinedObjectError,
    WrongObjectTypeError,
)
from mynode.mvcc.keyspace import FIRST_DATABASE
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog, put_database
from mynode.relation.database_names import id_of_database, is_alias
from mynode.relation.databases import drop_database, find_database, move_old_defaults, rename_database
from mynode.relation.roles import OWNERSHIP, Role
from mynode.relation.schema import Database
from mynode.session.api import Completion, Notice
from mynode.session.backends import Backend
from mynode.session.setting_values import Integer, read_boolean
from mynode.sql.binding.privileges import current_role, database_named, denied, has_privilege, is_member, role_named
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.functions.backends import check_may_signal
from mynode.sql.functions.sleeping import Sleep
from mynode.sql.syntax import ast
from mynode.values.types import MAX_INTEGER
lazy from mynode.relation.subscriptions import subscriptions
lazy from mynode.session.templates import Template
lazy from mynode.sql.collations import api as collations

LEAVING_S: Final = 5.0
"""How long DROP and RENAME wait for sessions to end. A node may not have noticed yet that a client has left."""
_POLL_S: Final = 0.05
_LIMIT: Final = Integer("", -1, MAX_INTEGER)
_UTF8: Final = ("utf8", "utf-8", "unicode", "6")
_OF_LOCALES: Final = ("lc_collate", "lc_ctype", "locale", "locale_provider", "icu_locale", "builtin_locale")


def change_databases(change: ast.DatabaseControl, context: ExecutionContext, backend: Backend) -> Completion:
    """Carry out the statement. Raises `MyNodeError`."""
    transaction, catalog = context.transaction, context.unrecorded_catalog()
    match change:
        case ast.CreateDatabase():
            return _create(change, context, catalog)
        case ast.AlterDatabase():
            return _alter(transaction, change, catalog)
        case ast.RenameDatabase():
            return _rename(transaction, change, catalog, backend, context.present)
        case ast.DropDatabase():
            return _drop(transaction, change, catalog, backend, context.present)
        case _:
            assert_never(change)


def _check_creates(role: Role, what: str) -> None:
    if not (role.is_superuser or role.creates_databases):
        raise InsufficientPrivilegeError(
            f"permission denied to {what} database", hint="This needs the CREATEDB attribute."
        )


def _create(change: ast.CreateDatabase, context: ExecutionContext, catalog: Catalog) -> Completion:
    owner = role = current_role(catalog)
    _check_creates(role, "create")
    source, locales = "template1", dict[str, str]()
    for option in change.options:
        match option.name, option.value:
            case "owner", str(name):
                owner = role_named(catalog, ast.Identifier(name, option.position))
            case "template", str(name):
                source = name
            case "encoding", str(name) if name.lower() not in _UTF8:
                raise FeatureNotSupportedError("an encoding other than UTF8 is not supported", position=option.position)
            case kind, str(name) if kind in _OF_LOCALES:
                locales[kind] = name
    if not is_member(catalog, role, owner, by_set_role=True):
        raise InsufficientPrivilegeError(f'must be able to SET ROLE "{owner.name}"')
    template = Template.named(source, change.as_of, context)
    locale = collations.locale_of(locales, template.database.locale) if locales else template.database.locale
    move_old_defaults(context.transaction)
    draft = _with_options(Database(name=change.name, owner=owner.id, locale=locale), change.options)
    return Completion("CREATE DATABASE", -1, notices=template.copy(draft, context))


def _with_options(database: Database, options: Iterable[ast.DatabaseOption]) -> Database:
    for option in options:
        match option.name, option.value:
            case "allow_connections", value:
                database = replace(database, allows_connections=read_boolean(option.name, value or "on") == "on")
            case "is_template", value:
                database = replace(database, is_template=read_boolean(option.name, value or "off") == "on")
            case "connection_limit", value:
                database = replace(database, connection_limit=_LIMIT.number(option.name, value or "-1"))
            case "tablespace", str(name) if name != "pg_default":
                raise UndefinedObjectError(f'tablespace "{name}" does not exist', position=option.position)
    return database


def _owned(transaction: Transaction, name: str, catalog: Catalog) -> Database:
    find_database(transaction, name)
    database = database_named(catalog, name)
    if not has_privilege(catalog, current_role(catalog), database, OWNERSHIP):
        raise denied(database, OWNERSHIP)
    return database


def _own_name(transaction: Transaction, name: str, catalog: Catalog) -> Database:
    database = _owned(transaction, name, catalog)
    if is_alias(name, database.id):
        raise WrongObjectTypeError(
            f'"{name}" is another name for the database "{database.name}"',
            hint="Name that database, or drop this name and create a database with it.",
        )
    return database


def _alter(transaction: Transaction, change: ast.AlterDatabase, catalog: Catalog) -> Completion:
    database = _with_options(_own_name(transaction, change.name, catalog), change.options)
    if database.id == transaction.database and not database.allows_connections:
        raise InvalidParameterValueError("cannot disallow connections for current database")
    put_database(transaction, database)
    return Completion("ALTER DATABASE", -1)


def _rename(
    transaction: Transaction,
    change: ast.RenameDatabase,
    catalog: Catalog,
    backend: Backend,
    now: Callable[[], datetime],
) -> Completion:
    database = _own_name(transaction, change.name, catalog)
    _check_creates(current_role(catalog), "rename")
    if database.id == FIRST_DATABASE:
        raise FeatureNotSupportedError(
            f'the database "{database.name}" cannot be renamed', hint="Copy it with CREATE DATABASE ... TEMPLATE."
        )
    rename_database(transaction, database, change.new_name)
    if database.id == transaction.database:
        raise FeatureNotSupportedError("current database cannot be renamed")
    _wait_until_unused(change, catalog, backend, now)
    return Completion("ALTER DATABASE", -1)


def _drop(
    transaction: Transaction, change: ast.DropDatabase, catalog: Catalog, backend: Backend, now: Callable[[], datetime]
) -> Completion:
    name = change.name
    if change.if_exists and id_of_database(transaction, name) is None:
        return Completion("DROP DATABASE", -1, notices=(Notice(f'database "{name}" does not exist, skipping'),))
    database = _owned(transaction, name, catalog)
    if not is_alias(name, database.id):
        if database.is_template:
            raise WrongObjectTypeError("cannot drop a template database", hint="Set IS_TEMPLATE false first.")
        if database.id == transaction.database:
            raise ObjectInUseError("cannot drop the currently open database")
        if database.id == FIRST_DATABASE:
            raise ObjectInUseError(f'cannot drop the database "{name}"')
        if own := [each.name for each in subscriptions(transaction) if each.database == database.id]:
            raise ObjectInUseError(
                f'database "{name}" is being used by logical replication subscription', detail=f"Drop {own[0]} first."
            )
        _wait_until_unused(change, catalog, backend, now)
    drop_database(transaction, name)
    return Completion("DROP DATABASE", -1)


def _wait_until_unused(
    change: ast.DropDatabase | ast.RenameDatabase, catalog: Catalog, backend: Backend, now: Callable[[], datetime]
) -> None:
    """A session that arrives after this gets an error from its next statement, and commits nothing after the drop.

    A pool replaces each terminated session at once. So FORCE waits only for those that it finds first.
    """
    first: set[int] = set()
    is_drop = isinstance(change, ast.DropDatabase)
    for waits_left in range(round(LEAVING_S / _POLL_S), -1, -1):
        if not (users := [row for row in backend.rows(None, now()) if row.datname == change.name]):
            return
        if isinstance(change, ast.DropDatabase) and change.is_forced:
            for row in users:
                check_may_signal(catalog, row.usename, terminates=True)
            for row in users:
                backend.signal(row.pid, terminates=True)
            first = first or {row.pid for row in users}
            if first.isdisjoint(row.pid for row in users):
                return
        if waits_left:
            wait_for(Sleep(_POLL_S))
    raise ObjectInUseError(
        f'database "{change.name}" is being accessed by other users',
        detail=f"Other sessions that use the database: {len(users)}.",
        hint="Close them, or add WITH (FORCE)." if is_drop else "Close them, or end them with pg_terminate_backend.",
    )
