"""The privileges on large objects."""

from __future__ import annotations

from collections.abc import Set
from dataclasses import replace

from mynode.base.sql_errors import InsufficientPrivilegeError
from mynode.mvcc.history import HistoricView, present_of
from mynode.mvcc.transaction import Transaction
from mynode.relation.acl import roles_in, without_roles
from mynode.relation.catalog import Catalog
from mynode.relation.roles import FIRST_IDENTITY, OF_LARGE_OBJECTS, OWNERSHIP, identity
from mynode.sql.builtins.large_objects.store import LargeObject, Store, missing
from mynode.sql.catalog.privileges import current_role, is_granted, rights_among
from mynode.sql.runtime.context import ExecutionContext
from mynode.values.text import parse_text
from mynode.values.types import OID


def transaction_of(context: ExecutionContext) -> Transaction:
    """The transaction with the running statement's own writes: `lo_get(lo_from_bytea(…))` must find its object."""
    return context.writer or context.transaction


def catalog_of(context: ExecutionContext) -> Catalog:
    """The catalog of `transaction_of`."""
    transaction = transaction_of(context)
    return context.engine.catalog(transaction) if context.engine else context.unrecorded_catalog()


def writer_of(context: ExecutionContext, command: str) -> Transaction:
    """Like `transaction_of`. Raises `ReadOnlyTransactionError`."""
    transaction = transaction_of(context)
    transaction.check_may_change_rows(command)
    return transaction


def permitted(
    context: ExecutionContext, through: Transaction, oid: int, privileges: str | None
) -> tuple[Store, LargeObject]:
    """An object on which the current role has these privileges, or `OWNERSHIP`. With None, it needs nothing.

    In a query of the past, the role must also have them at present.
    Raises `UndefinedObjectError` or `InsufficientPrivilegeError`.
    """
    catalog = catalog_of(context)
    store = Store.of(catalog, through)
    found = None if store is None else store.find(through, oid)
    if store is None or found is None:
        raise missing(oid)
    if identity() is not FIRST_IDENTITY and privileges is not None:
        _check(catalog, found, privileges)
        if isinstance(past := through.view, HistoricView) and not through.record_reads and not through.writes:
            present = present_of(past)
            if HistoricView not in context.kept:
                context.kept[HistoricView] = catalog.present or Catalog.load(present, catalog.database)
            _check(context.kept[HistoricView], store.last(present, found, past.version), privileges)
    return store, found


def _check(catalog: Catalog, on: LargeObject, privileges: str) -> None:
    role = current_role(catalog)
    for privilege in (privileges,) if privileges == OWNERSHIP else privileges:
        if not is_granted(catalog, role, on, privilege):
            start = "must be owner of" if privilege == OWNERSHIP else "permission denied for"
            raise InsufficientPrivilegeError(f"{start} large object {on.oid}")


def named_object(context: ExecutionContext, name: str) -> tuple[Store, LargeObject]:
    """The object that a statement names by its oid. Raises `UndefinedObjectError`."""
    return permitted(context, context.transaction, int(str(parse_text(name, OID))), None)


def revoke_from(context: ExecutionContext, roles: Set[int]) -> None:
    """For DROP OWNED: revoke the privileges that these roles have on the objects of others."""
    transaction = context.transaction
    if (store := Store.of(catalog_of(context), transaction)) is None:
        return
    for found in store.objects(transaction):
        if found.owner not in roles and not roles.isdisjoint(roles_in(found.grants)):
            kept = without_roles(found, OF_LARGE_OBJECTS, set(roles), rights_among(catalog_of(context)))
            store.put(transaction, replace(found, grants=kept))
