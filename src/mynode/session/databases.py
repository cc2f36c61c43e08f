"""CREATE DATABASE and DROP DATABASE."""

from __future__ import annotations

from mynode.base.sql_errors import InsufficientPrivilegeError, InvalidCatalogNameError
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog, put_database
from mynode.relation.databases import create_database, drop_database, find_database, move_old_defaults
from mynode.relation.roles import OWNERSHIP, SUPERUSER_ID
from mynode.relation.schema import Database
from mynode.session.api import Completion, Notice
from mynode.session.steps import WriteResult
from mynode.sql.binding.privileges import current_role, denied, has_privilege, is_member, role_named
from mynode.sql.syntax import ast


def change_databases(transaction: Transaction, change: ast.DatabaseControl, catalog: Catalog) -> WriteResult:
    """Create or drop a database. Raises `MyNodeError`."""
    role = current_role(catalog)
    if isinstance(change, ast.CreateDatabase):
        if not (role.is_superuser or role.creates_databases):
            raise InsufficientPrivilegeError(
                "permission denied to create database", hint="This needs the CREATEDB attribute."
            )
        owner = role if change.owner is None else role_named(catalog, change.owner)
        if not is_member(catalog, role, owner, by_set_role=True):
            raise InsufficientPrivilegeError(f'must be able to SET ROLE "{owner.name}"')
        move_old_defaults(transaction)
        number = create_database(transaction, change.name)
        if owner.id != SUPERUSER_ID:
            put_database(transaction, Database(number, change.name, owner=owner.id))
        warnings = tuple(Notice(text, "01000", "WARNING") for text in change.warnings)
        return WriteResult(Completion("CREATE DATABASE", -1, notices=warnings))
    notices: tuple[Notice, ...] = ()
    try:
        find_database(transaction, change.name)
    except InvalidCatalogNameError as error:
        if not change.if_exists:
            raise
        notices = (Notice(f"{error.message}, skipping"),)
    else:
        found = catalog.databases.get(change.name)
        if found is not None and not has_privilege(catalog, role, found, OWNERSHIP):
            raise denied(found, OWNERSHIP)
        drop_database(transaction, change.name)
    return WriteResult(Completion("DROP DATABASE", -1, notices=notices))
