"""Carries out CREATE, ALTER and DROP SUBSCRIPTION."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, assert_never

from mynode.base.frozen import replace
from mynode.base.pausing import wait_for
from mynode.base.sql_errors import (
    ActiveTransactionError,
    DuplicateObjectError,
    FeatureNotSupportedError,
    InsufficientPrivilegeError,
    InvalidObjectDefinitionError,
    InvalidParameterValueError,
    PrerequisiteStateError,
    SourceError,
    SqlSyntaxError,
    UndefinedObjectError,
)
from mynode.mvcc.keyspace import ID_OFFSET
from mynode.relation.catalog import new_id
from mynode.relation.pgoutput import lsn_text
from mynode.relation.roles import CREATE, CREATE_SUBSCRIPTION, reached, role_with
from mynode.relation.subscriptions import (
    Member,
    Options,
    Standing,
    Subscription,
    drop_subscription,
    find_subscription,
    put_subscription,
    subscription_key,
)
from mynode.sql import plan
from mynode.sql.binding.parameters import ParameterTypes
from mynode.sql.binding.privileges import current_role, denied, has_privilege, is_member, role_named
from mynode.sql.execution.context import ExecutionContext, without_rows
from mynode.sql.plan.result import Completion, Notice
from mynode.sql.subscriptions import syntax
from mynode.sql.subscriptions.apply import local_table
from mynode.sql.subscriptions.progress import take_step
from mynode.sql.subscriptions.source import AskSource, Login, Offer
from mynode.values.types import BYTEA

_NOT_CONNECTED: Final = Notice(
    "subscription was created, but is not connected",
    "01000",
    "WARNING",
    hint="To initiate replication, you must manually create the replication slot, enable the subscription, and "
    "refresh the subscription.",
)


def plan_statement(text: str, parameters: ParameterTypes) -> plan.Compiled:
    """The plan of an `ast.SubscriptionStatement`."""
    statement = syntax.parse_statement_text(text)
    if isinstance(action := statement.action, syntax.TakeStep):
        parameters.use(1)
        parameters.infer(1, BYTEA)

    def run(context: ExecutionContext) -> Completion:
        context.must_stay_undoable()
        context.transaction.check_writable(statement.tag)
        change = _Change(context)
        match action:
            case syntax.TakeStep():
                take_step(context)
            case syntax.Create():
                change.create(statement.name, action)
            case syntax.Drop():
                change.drop(statement.name, action)
            case _:
                change.alter(statement.name, action)
        return Completion(statement.tag, -1, notices=tuple(change.notices))

    return plan.Compiled(without_rows(run))


class _Change:
    """One run of a statement."""

    def __init__(self, context: ExecutionContext) -> None:
        self._context, self._transaction = context, context.transaction
        self._catalog = context.unrecorded_catalog()
        self._role = current_role(self._catalog)
        self.notices: list[Notice] = []

    def create(self, name: str, statement: syntax.Create) -> None:
        self._check_may_connect()
        self._check_may_create()
        self._check_free(name)
        given = dict(statement.options)
        connects = given.pop("connect", True)
        for option in ("enabled", "create_slot", "copy_data"):
            if not connects and given.get(option):
                raise SqlSyntaxError(f"connect = false and {option} = true are mutually exclusive options")
        is_enabled, creates_slot = given.pop("enabled", connects), given.pop("create_slot", connects)
        copies = given.pop("copy_data", connects)
        options = Options(**given) if "slot_name" in given else Options(syntax.checked_slot_name(name), **given)
        if options.slot_name is None and (is_enabled or creates_slot):
            option = "enabled" if is_enabled else "create_slot"
            raise SqlSyntaxError(f"subscription with slot_name = NONE must also set {option} = false")
        if creates_slot:
            self._check_alone("CREATE SUBSCRIPTION ... WITH (create_slot = true)")
        draft = Subscription(
            id=0,
            database=self._transaction.database,
            name=name,
            owner=self._role.id,
            conninfo=statement.conninfo,
            publications=statement.publications,
            options=options,
            is_enabled=is_enabled,
            creates_slot=creates_slot,
            lineage=self._transaction.get(ID_OFFSET),
        )
        self._check_trusted(draft)
        self._login(draft).check()
        if connects:
            draft = self._refreshed(draft, copies=copies, new_slot=options.slot_name if creates_slot else None)
        else:
            self.notices.append(_NOT_CONNECTED)
        put_subscription(self._transaction, replace(draft, id=new_id(self._transaction)))

    def drop(self, name: str, statement: syntax.Drop) -> None:
        if statement.if_exists and find_subscription(self._transaction, self._transaction.database, name) is None:
            self.notices.append(Notice(f'subscription "{name}" does not exist, skipping'))
            return
        own = self._owned(name)
        if own.options.slot_name is None or self._standing(own).is_inherited:
            drop_subscription(self._transaction, own)
            return
        self._check_alone("DROP SUBSCRIPTION")
        try:
            wait_for(AskSource(self._login(own)))
        except SourceError as error:
            error.hint = (
                "Use ALTER SUBSCRIPTION ... DISABLE to disable the subscription, and then use ALTER SUBSCRIPTION ... "
                "SET (slot_name = NONE) to disassociate it from the slot."
            )
            raise
        own = replace(own, revision=own.revision + 1, enabled_revision=own.revision + 1)  # No old error stops this.
        put_subscription(self._transaction, replace(own, is_dropped=True, is_enabled=False))

    def alter(self, name: str, action: syntax.Alter) -> None:
        old = self._owned(name)
        self._check_trusted(old)
        new = self._altered(replace(old, revision=old.revision + 1), action)
        self._check_trusted(new)
        if new.name != name:
            self._transaction.delete(subscription_key(old.database, name))
        put_subscription(self._transaction, new)

    def _altered(self, own: Subscription, action: syntax.Alter) -> Subscription:
        match action:
            case syntax.SetConnection(conninfo):
                self._check_may_connect()
                self._login(own := replace(own, conninfo=conninfo)).check()
                return own
            case syntax.ChangePublications():
                return self._with_publications(own, action)
            case syntax.Enable(False):
                return replace(own, is_enabled=False)
            case syntax.Enable():
                if own.options.slot_name is None or own.is_dropped:
                    what = "is being dropped" if own.is_dropped else "does not have a slot name"
                    raise PrerequisiteStateError(f"cannot enable subscription that {what}")
                lineage = self._transaction.get(ID_OFFSET)
                return replace(own, is_enabled=True, enabled_revision=own.revision, lineage=lineage)
            case syntax.SetOptions(given):
                return self._with_options(own, given)
            case syntax.Skip(lsn):
                if 0 < lsn < (position := self._standing(own).progress.position):
                    raise InvalidParameterValueError(
                        f"skip WAL location (LSN {lsn_text(lsn)}) must be greater than origin LSN {lsn_text(position)}"
                    )
                return replace(own, skip_lsn=lsn)
            case syntax.SetOwner(role):
                self._check_may_create()
                if not is_member(self._catalog, self._role, owner := role_named(self._catalog, role), by_set_role=True):
                    raise InsufficientPrivilegeError(f'must be able to SET ROLE "{owner.name}"')
                return replace(own, owner=owner.id)
            case syntax.Rename(name):
                self._check_may_create()
                self._check_free(name)
                return replace(own, name=name)
            case _:
                assert_never(action)

    def _with_options(self, own: Subscription, given: syntax.Given) -> Subscription:
        if given.get("failover", own.options.failover) != own.options.failover:
            raise FeatureNotSupportedError(
                "changing the option failover is not supported", hint="Create the subscription with it."
            )
        changed = replace(own, options=replace(own.options, **given))
        if "slot_name" not in given:
            return changed
        is_enabled = self._standing(own).is_enabled
        if given["slot_name"] is None and is_enabled:
            raise PrerequisiteStateError("cannot set slot_name = NONE for enabled subscription")
        return replace(changed, slot_revision=own.revision, creates_slot=False, is_enabled=is_enabled)

    def _with_publications(self, own: Subscription, change: syntax.ChangePublications) -> Subscription:
        names = own.publications
        for name in change.publications:
            if change.verb == "ADD" and name in names:
                raise DuplicateObjectError(f'publication "{name}" is already in subscription "{own.name}"')
            if change.verb == "DROP" and name not in names:
                raise InvalidObjectDefinitionError(f'publication "{name}" is not in subscription "{own.name}"')
        if change.verb == "DROP":
            names = tuple(name for name in names if name not in change.publications)
        else:
            names = change.publications if change.verb == "SET" else names + change.publications
        if not names:
            raise InvalidObjectDefinitionError("cannot drop all the publications from a subscription")
        own = replace(own, publications=names)
        if not change.options.get("refresh", True):
            return own
        if not self._standing(own).is_enabled:
            raise PrerequisiteStateError("ALTER SUBSCRIPTION with refresh is not allowed for disabled subscriptions")
        self._check_alone("ALTER SUBSCRIPTION with refresh")
        return self._refreshed(own, copies=change.options.get("copy_data", True))

    def _refreshed(self, own: Subscription, *, copies: bool, new_slot: str | None = None) -> Subscription:
        """With the tables that its publications have now."""
        offer: Offer = wait_for(AskSource(self._login(own), own.publications, new_slot))
        self.notices += [
            Notice(f'publication "{name}" does not exist on the publisher', "42704", "WARNING")
            for name in offer.missing
        ]
        known = {member.oid: member for member in own.tables}
        oids: Iterable[int] = (local_table(self._catalog, *name).oid for name in offer.tables)
        return replace(own, tables=tuple(known.get(oid) or Member(oid, own.revision, copies) for oid in oids))

    def _login(self, own: Subscription) -> Login:
        return Login.of(own, self._catalog.roles)

    def _standing(self, own: Subscription) -> Standing:
        """It enters no read set, because the progress changes all the time."""
        return Standing.of(self._transaction.view, own)

    def _owned(self, name: str) -> Subscription:
        if (found := find_subscription(self._transaction, self._transaction.database, name)) is None:
            raise UndefinedObjectError(f'subscription "{name}" does not exist')
        owner = role_with(self._catalog.roles, found.owner)
        if owner is None or not is_member(self._catalog, self._role, owner):
            raise InsufficientPrivilegeError(f"must be owner of subscription {name}")
        return found

    def _check_free(self, name: str) -> None:
        if find_subscription(self._transaction, self._transaction.database, name) is not None:
            raise DuplicateObjectError(f'subscription "{name}" already exists')

    def _check_may_connect(self) -> None:
        if not (self._role.is_superuser or CREATE_SUBSCRIPTION in reached(self._catalog.roles, self._role)):
            raise InsufficientPrivilegeError(
                "permission denied to create subscription",
                detail='Only roles with privileges of the "pg_create_subscription" role may name a source.',
            )

    def _check_may_create(self) -> None:
        if not has_privilege(self._catalog, self._role, self._catalog.here, CREATE):
            raise denied(self._catalog.here, CREATE)

    def _check_trusted(self, own: Subscription) -> None:
        if not (own.options.password_required or self._role.is_superuser):
            raise InsufficientPrivilegeError(
                "password_required=false is superuser-only",
                hint="Subscriptions with the password_required option set to false may only be created or modified by "
                "the superuser.",
            )

    def _check_alone(self, what: str) -> None:
        """Such a statement waits for the subscriber, which sees only what is committed."""
        if self._context.backend().is_in_block:
            raise ActiveTransactionError(f"{what} cannot run inside a transaction block")
