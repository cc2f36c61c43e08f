"""The template of CREATE DATABASE: who may copy it, as of when, and what the copy needs beyond its own records.

A copy of the past has the privileges and policies of the past. So that nobody regains a lost right, only a superuser
can make one, or a role that owns the database and all its relations and routines, both then and now. For what
was dropped since, its last owner counts (`sql.catalog.hindsight`).
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.base.sql_errors import (
    DependentObjectsError,
    InsufficientPrivilegeError,
    InvalidCatalogNameError,
    InvalidParameterValueError,
)
from mynode.mvcc.keyspace import DatabaseId
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog, mark_access_changed, mark_changed, put_role, roles
from mynode.relation.counter_records import Numbering, SequenceState, counter_key
from mynode.relation.database_copy import copy_database
from mynode.relation.database_names import id_of_database, is_alias
from mynode.relation.databases import create_database, find_database, give_public_to_owner, is_empty
from mynode.relation.defaults import Scope, change_default
from mynode.relation.definitions import Record
from mynode.relation.fates import Fates
from mynode.relation.names import is_temporary
from mynode.relation.roles import EVERYBODY, OWNERSHIP, Role
from mynode.relation.routines import Routine
from mynode.relation.schema import Database, Sequence, Table, View
from mynode.session.api import Notice
from mynode.session.as_of import view_as_of
from mynode.sql.catalog.hindsight import Hindsight
from mynode.sql.catalog.privileges import Object, check_may_set, current_role, has_privilege
from mynode.sql.commands.dependents import dependents_outside
from mynode.sql.commands.kinds import all_kinds
from mynode.sql.commands.objects import Command
from mynode.sql.commands.roles import uses_of_role
from mynode.sql.commands.subscriptions import SubscriptionObject
from mynode.sql.runtime.context import ExecutionContext
from mynode.sql.syntax import ast


class Template(Frozen):
    """A database as a view has it. An alias stands for an empty one, which has no catalog."""

    view: ReadView
    catalog: Catalog | None
    is_past: bool

    @classmethod
    def named(
        cls, name: str, when: ast.IntegerLiteral | ast.StringLiteral | None, context: ExecutionContext
    ) -> Template:
        """The database that had the name at that time. Raises an `SqlError` if the current role cannot copy it."""
        view, today = context.transaction.view, context.unrecorded_catalog()
        if when is not None:
            view = view_as_of(view, when, context.present())
        source = Transaction(view, record_reads=False)
        if when is not None and id_of_database(source, name) is None:
            raise InvalidCatalogNameError(f'database "{name}" did not exist at that time', position=when.position)
        number = find_database(source, name)
        if is_alias(name, number):
            return cls(view, None, is_past=False)
        template, role = cls(view, Catalog.load(view, number), when is not None), current_role(today)
        if role.is_superuser:
            return template
        if template.catalog is not None and template.is_past:
            _check_owns_past(role, today, template.catalog, view.version, context.transaction.view)
        elif not (template.database.is_template or has_privilege(today, role, template.database, OWNERSHIP)):
            raise InsufficientPrivilegeError(f'permission denied to copy database "{name}"')
        return template

    @property
    def database(self) -> Database:
        """Its options."""
        return Database() if self.catalog is None else self.catalog.here

    def copy(self, draft: Database, context: ExecutionContext, *, keeps_properties: bool) -> tuple[Notice, ...]:
        """Create the database of the draft as a copy. Raises an `SqlError`.

        Args:
            keeps_properties: the draft has the template's owner and privileges, and gets its stored settings too.
        """
        transaction, catalog = context.transaction, self.catalog
        if catalog is not None and (catalog.tables or catalog.internal_tables):  # They may hold stems.
            draft = replace(draft, stemmers=self.database.stemmers)
        target = create_database(transaction, replace(draft, default_grants=self.database.default_grants))
        notices: tuple[Notice, ...] = ()
        if catalog is not None and self.is_past and (keeps_properties or not is_empty(catalog)):
            notices = self._restore_roles(catalog, context)
        if catalog is not None and keeps_properties:
            _copy_settings(catalog, target, context)
        if catalog is None or is_empty(catalog):
            give_public_to_owner(transaction, target)
            return notices
        if draft.locale.rules != self.database.locale.rules:
            raise InvalidParameterValueError(
                f'the new locale is incompatible with that of the template database "{self.database.name}"',
                hint="Use the same locale as in the template database, or use template0 as template.",
            )
        _check_needs_nothing_temporary(catalog)
        copy_database(transaction, self.view, catalog, target, partial(self._state_of, context))
        return notices

    def _state_of(self, context: ExecutionContext, sequence: Sequence) -> SequenceState:
        """A counter's record is ahead of the numbers in use. Only the leader knows by how much, and only of today's."""
        numbering = Numbering.of(sequence)
        stored, unused = numbering.state_in(self.view.get(counter_key(sequence.counter))), numbering.state_in(None)
        if self.is_past or stored == unused:
            return stored
        exact = context.numbers.state(sequence, context.transaction)
        return stored if exact == unused else exact  # The counter may have been dropped since the view.

    def _restore_roles(self, catalog: Catalog, context: ExecutionContext) -> tuple[Notice, ...]:
        """Bring back the dropped roles that have objects or privileges in the copy, without any right of their own."""
        today, notices = context.unrecorded_catalog(), []
        ids = {role.id for role in today.roles.values()}
        if not (dropped := [each for each in catalog.roles.values() if each.id not in ids]):
            return ()
        copied = [each for each in all_kinds() if each is not SubscriptionObject]
        past = Command(context, "CREATE").looking_at(catalog, Transaction(self.view, record_reads=False))
        for old in dropped:
            if (use := next(uses_of_role(old, past, copied), None)) is None:
                continue
            if not current_role(today).is_superuser:
                raise InsufficientPrivilegeError(
                    f'only a superuser can copy a database that needs the dropped role "{old.name}"', detail=use
                )
            name = f"dropped_{old.id}" if old.name in roles(context.transaction) else old.name
            put_role(context.transaction, Role(old.id, name))
            notices.append(Notice(f'the dropped role "{old.name}" exists again as "{name}", without login: {use}'))
        return tuple(notices)


def _copy_settings(catalog: Catalog, target: DatabaseId, context: ExecutionContext) -> None:
    """The settings of the catalog's database, and those that existing roles have in it."""
    transaction = context.transaction
    existing = {EVERYBODY, *(role.id for role in roles(transaction).values())}
    for scope, settings in catalog.defaults.items():
        if scope.database == catalog.database and scope.role in existing:
            for name, text in settings.items():
                check_may_set(context.unrecorded_catalog(), name)
                change_default(transaction, Scope(scope.role, target), name, text)
    mark_access_changed(transaction)
    mark_changed(transaction)


def _check_needs_nothing_temporary(catalog: Catalog) -> None:
    temporary: list[Record] = [each for each in catalog.schemas.values() if is_temporary(each.name)]
    temporary += [each for each in (*catalog.relations(), *catalog.routines.values()) if is_temporary(each.schema)]
    for dependent, needed in dependents_outside(temporary, catalog):
        raise DependentObjectsError(
            f'cannot copy database "{catalog.database_name}" because {dependent} depends on a temporary object',
            detail=f"It depends on {needed}.",
        )


def _check_owns_past(role: Role, today: Catalog, then: Catalog, version: Version, newest: ReadView) -> None:
    fates = Fates(newest, then.database, version, today)
    for each in (then.here, fates.last.here, *_owned(then), *_owned(fates.last)):
        if not has_privilege(today, role, each, OWNERSHIP):
            raise _not_owner(then, each)
    hindsight = Hindsight(replace(then, roles=today.roles), version, today, fates)
    for each in _owned(then):
        if hindsight.obstacle(each, role) is not None:
            raise _not_owner(then, each)


def _owned(catalog: Catalog) -> Iterator[Table | View | Sequence | Routine]:
    """A sequence that belongs to a table has the owner of that."""
    for objects in (catalog.tables, catalog.internal_tables, catalog.views, catalog.routines):
        yield from objects.values()
    yield from (each for each in catalog.sequences.values() if each.belongs_to is None)


def _not_owner(catalog: Catalog, of: Object) -> InsufficientPrivilegeError:
    return InsufficientPrivilegeError(
        f'permission denied to copy the past of database "{catalog.database_name}"',
        detail=f'This needs a superuser, or the owner of everything in it, such as "{of.name}".',
    )
