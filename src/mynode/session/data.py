"""What a session keeps between two statements: its transaction, its cursors, its settings and its prepared statements.

A client can miss a reply: its deadline passes, its caller is cancelled, or the connection breaks. Client and node must
still agree on the transaction in which the next statement runs. So the client sends the number of its transaction with
each statement, and the session follows it:

| the client says it is in | the session has   | before the statement runs                                             |
|--------------------------|-------------------|-----------------------------------------------------------------------|
| transaction 7            | transaction 7     | nothing to do                                                         |
| none                     | none              | nothing to do                                                         |
| none                     | transaction 7     | 7 is rolled back: the client has missed the reply to BEGIN, or its    |
|                          |                   | caller was told that the transaction has ended                        |
| transaction 7            | none, or another  | 7 is lost: all statements fail with 40001 until COMMIT or ROLLBACK    |

The settings and prepared statements follow the same rule. If a client has missed a reply with a new state, it sends the
state that it knows.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import Context, copy_context
from dataclasses import replace
from datetime import tzinfo
from random import Random
from typing import Final

import msgpack

from mynode.base.caches import cached
from mynode.base.errors import MyNodeError, NodeBusyError, ProtocolViolationError, QueryMemoryError
from mynode.base.identifiers import cut
from mynode.base.ids import NodeId
from mynode.base.invariant import unreachable
from mynode.base.limits import MAX_NODE_PREPARED_BYTES, MAX_SESSION_SETTINGS, MIB
from mynode.base.measures import Measures
from mynode.base.pausing import in_place
from mynode.base.progress import report_to
from mynode.base.sql_errors import (
    ActiveTransactionError,
    CannotChangeSettingError,
    NoActiveTransactionError,
    PrerequisiteStateError,
    UndefinedSettingError,
)
from mynode.base.versions import OLDER_MEMBERS
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.relation.names import TEMPORARY, SearchPath, use_search_path, with_temporary
from mynode.relation.references import IS_REPLICA
from mynode.relation.roles import FIRST_IDENTITY, FOR_SUPERUSERS, ROW_SECURITY, SUPERUSER, Identity, use_identity
from mynode.session.api import ColumnInfo, TransactionStatus
from mynode.session.backends import Backends
from mynode.session.cursors import Cursors
from mynode.session.host import Host
from mynode.session.marks import Mark
from mynode.session.plans import KnownPlans
from mynode.session.roaming import TAKEN_INDEX, Roaming
from mynode.session.settings import (
    AUTHORIZATION,
    DATABASE,
    DEFERRABLE,
    DESCRIBED,
    FOLLOWERS_AS_STANDBYS,
    IN_HOT_STANDBY,
    ISOLATION,
    LEVELS,
    NO_ROLE,
    READ_ONLY,
    ROLE,
    SETTINGS,
    Effective,
    Settings,
    described,
    read_value,
    text_of,
)
from mynode.session.state import EMPTY_STATE, SessionState, decode_state
from mynode.session.statistics import RunAs, Statistics
from mynode.session.system_settings import built_in_defaults, check_default, session_defaults
from mynode.session.tickets import Seal
from mynode.session.tracing import Trace
from mynode.session.transaction_block import TransactionBlock, view_too_old
from mynode.sql.catalog.privileges import (
    check_identity,
    check_may_set,
    check_own_rights,
    may_become_superuser,
)
from mynode.sql.engine.engine import Description
from mynode.sql.runtime.session import Segment
from mynode.sql.runtime.work_memory import WITHOUT_FILES, Allowance, use_allowance
from mynode.transactions.advisory import AdvisoryLocks, locks_lost
from mynode.transactions.held_locks import HeldLocks, NodeLocks
from mynode.transactions.large_commits import take_index
from mynode.values.interval_texts import use_interval_style
from mynode.values.styles import use_styles
from mynode.values.time_zones import use_session_zone
from mynode.values.types import Row
lazy from mynode.session.own_tables import cursor_rows, prepared_rows
lazy from mynode.sql.execution.cursor import Cursor
lazy from mynode.sql.system.tables import CURSORS_TABLE

_NO_NAMES: Final[frozenset[str]] = frozenset()
_UNKNOWN_SETTINGS: Final = "unknown settings"
_TOO_MUCH_PREPARED: Final = f"the sessions of this node have prepared more than {MAX_NODE_PREPARED_BYTES // MIB} MiB"


@cached(1, len)
def _token(_settings: tuple[Hashable, ...]) -> object:
    return object()


class SessionRegistry:
    """The data of all sessions of a node. They share the memory for prepared statements.

    Attributes:
        allowance: for the statements of sessions that have not set their own limits.
        plans: see `session.plans`.
        claims: see `HeldLocks`.
        abandoned: the temporary schemas that roaming sessions have given up here, until they are dropped.
    """

    def __init__(
        self,
        measures: Measures | None = None,
        node_id: NodeId = 1,
        allowance: Allowance = WITHOUT_FILES,
        host: Host | None = None,
        seal: Seal | None = None,
    ) -> None:
        self.seal = seal or Seal(b"")
        self.abandoned: set[str] = set()
        self.allowance = allowance
        self.node_id = node_id
        self.statistics = Statistics(measures or Measures())
        self.plans = KnownPlans()
        self.locks = NodeLocks()
        self._all: set[SessionData] = set()
        self.backends = Backends(node_id, self.statistics, host or Host())

    def traced(self, trace: Trace, sql: str) -> None:
        """A traced statement has ended."""
        self.backends.host.traced(trace, sql, self.statistics.counts_of(sql).text)

    def new(self, user: str = SUPERUSER, user_id: int | None = None, roaming: Roaming | None = None) -> SessionData:
        """The data of a new session."""
        data = SessionData(self, user, user_id, roaming)
        self._all.add(data)
        return data

    def end(self, data: SessionData) -> None:
        """Forget the data of a session that has ended."""
        self._all.discard(data)

    def temporary_schemas(self) -> frozenset[str]:
        """The schemas of the sessions' temporary tables."""
        return frozenset(name for data in self._all for name in (data.temporary, *data.discarded) if name is not None)

    def has_room(self, data: SessionData, state: SessionState) -> bool:
        """Whether a session can have this state: the prepared statements of all sessions together must stay below the
        limit.
        """
        prepared_bytes = sum([other.state.prepared_bytes for other in self._all if other is not data])
        return prepared_bytes + state.prepared_bytes <= MAX_NODE_PREPARED_BYTES


class SessionData:
    """What one session keeps between two statements.

    Attributes:
        block: the open transaction.
        state: the settings and the prepared statements.
        told_state: the state as the client knows it.
        cursors: the open cursors.
        locks: the locks that it holds.
        last_numbers: what `currval` and `lastval` return, see `relation.counters.Numbers`. Another node does not know
            them.
        temporary: the schema of its temporary tables, once it has created one; see `relation.names`.
        discarded: the schemas that DISCARD TEMP has abandoned in the open transaction.
        needs_defaults: whether `take_defaults` must be called before the next statement outside a transaction.
        number: its process id, which is unique in the cluster.
        backend: the session as others see it, with its current statement.
        limit_ms: the `statement_timeout` of the running statement; 0 for none, None if it is not set.
        tracing: notes about the running statement, if it is traced.
        trace: the notes about the last traced statement.
        roaming: given if the session can go on at another node.
        tape: that of `roaming`.
        adopted: the state for which `adopt` was last called, unless its variables have changed since.
        own_names: the application's settings that were ever set. After RESET they are empty, but they still exist.
    """

    __slots__ = (
        "__weakref__",
        "_context",
        "_is_restored",
        "_login",
        "_meaning",
        "_others",
        "_variables",
        "_variables_of",
        "adopted",
        "advisory",
        "backend",
        "block",
        "cursors",
        "descriptions",
        "discarded",
        "last_numbers",
        "limit_ms",
        "locks",
        "needs_defaults",
        "number",
        "own_names",
        "roaming",
        "segment",
        "settled",
        "state",
        "tape",
        "temporary",
        "told_state",
        "trace",
        "tracing",
    )

    def __init__(self, others: SessionRegistry, user: str, user_id: int | None, roaming: Roaming | None = None) -> None:
        self._others = others
        self.roaming, self.tape = roaming, None if roaming is None else roaming.tape
        self.backend = others.backends.new(self, 0 if roaming is None else roaming.ticket.pid)
        self.number = self.backend.pid
        self._login = FIRST_IDENTITY if user == SUPERUSER else Identity(user, user, user, user_id)
        self.locks = HeldLocks(self.number, others.locks, self.tape)
        self.advisory = AdvisoryLocks(others.backends.node_id, self.locks, self.tape)
        self._context: tuple[Settings | None, bytes] = None, b""
        self.block: TransactionBlock | None = None
        self.state: SessionState = EMPTY_STATE
        self.told_state: SessionState = EMPTY_STATE
        self.settled = self.state.settings
        """Outside a transaction: the settings from before the running statement, or its current segment."""
        self.needs_defaults = True
        self._is_restored = False
        """Whether the settings have come from the client, which may have put any value in them."""
        self.own_names = _NO_NAMES
        self.cursors = Cursors()
        self.descriptions: dict[str, tuple[str, Description]] = {}
        """By name, each PREPARE that has run on this node, with its types; see `prepared_statements`."""
        self.last_numbers: dict[int, int] = {}
        self.segment: Segment | None = None
        self.temporary: str | None = None
        self.discarded: list[str] = []
        self.limit_ms: int | None = None
        self.tracing: Trace | None = None
        self.trace: Trace | None = None
        self._variables = copy_context()
        self._variables_of: Effective | None = None
        self._meaning: object = None
        self.adopted: SessionState | None = None

    def set_variables(self) -> None:
        """Set the context variables through which the SQL engine sees the session's settings."""
        OLDER_MEMBERS.set(self.backend.older_members)
        use_identity(self.identity)
        use_session_zone(self.time_zone)
        use_interval_style(self.interval_style)
        use_styles(self.state.settings.effective.styles)
        use_search_path(self.search_path)
        ROW_SECURITY.set(self.state.settings.effective.has_row_security)
        IS_REPLICA.set(self.state.settings.effective.is_replica)
        use_allowance(self.allowance)
        self.locks.timeout_ms = self.state.settings.effective.lock_timeout_ms

    @property
    def allowance(self) -> Allowance:
        """The memory and the files that its statements and transactions may use."""
        usual, limits = self._others.allowance, self.state.settings.effective.work_limits
        return usual if limits is None else Allowance(usual.files, usual.total_bytes, *limits)

    def variables(self) -> Context:
        """A context with these variables. Each statement runs in a copy of it, in whichever task."""
        effective = self.state.settings.effective
        if self._variables_of is not effective:
            self._variables = self._variables.copy()
            self._variables.run(self.set_variables)
            self._variables.run(report_to, self.backend.note_progress)
            self._variables_of, names = effective, (self.identity, self.run_by, self.search_path)
            self._meaning = _token(
                (*names, effective.has_row_security, self.time_zone, self.interval_style, effective.styles)
            )
        return self._variables

    def adopt(self) -> Context:
        """Work out what the state means for the next statements. Returns the `variables`."""
        self.adopted, effective = self.state, self.state.settings.effective
        self.limit_ms, self.locks.timeout_ms = effective.statement_timeout_ms, effective.lock_timeout_ms
        return self.variables()

    def meaning(self) -> object:
        """A token for the settings on which plans and privileges depend; None if they changed after `variables`."""
        return self._meaning if self._variables_of is self.state.settings.effective else None

    def context(self) -> bytes:
        """The user and the settings, with which the batcher runs the session's statements; see `of_context`."""
        settings = self.state.settings
        if self._context[0] is not settings:
            self._context = settings, msgpack.packb((self._login.login, self._login.login_id, settings.changed))
        return self._context[1]

    @classmethod
    def of_context(cls, context: bytes, host: Host) -> SessionData:
        """Data that belongs to no session, with the user and the settings of `context`."""
        user, user_id, settings = msgpack.unpackb(context)
        data = cls(SessionRegistry(host=host), user, user_id)
        data.use(Settings(settings))
        return data

    def end(self) -> None:
        """Call this at the end of the session."""
        self.locks.release_all()
        self.advisory.unlock_all()
        self.cursors.close_all()
        self._others.end(self)
        self.backend.end()
        if not self.may_go_on_elsewhere:
            self.discard_temporary()

    @property
    def may_go_on_elsewhere(self) -> bool:
        """Whether the session's end on this node is not its end for the client."""
        return self.roaming is not None and not self.backend.client.has_left

    @property
    def node_id(self) -> NodeId:
        """The session's node."""
        return self._others.node_id

    def begin_temporary(self, random: Random) -> None:
        """Choose a unique name for the schema of the session's temporary tables."""
        if self.temporary is None and self.roaming is not None:
            self.temporary = self.roaming.next_schema()
            self.roaming.schemas += 1
        self.use_temporary(self.temporary or f"{TEMPORARY}_{self.node_id}_{random.getrandbits(48):012x}")

    def use_temporary(self, schema: str | None) -> None:
        """This is the schema of the session's temporary tables."""
        self.temporary, self._variables_of, self.adopted = schema, None, None

    def unlock_all(self) -> None:
        """See `AdvisoryLocks.unlock_all`."""
        if self.tape is None or self.tape.given is None:  # A replay repeats no effect.
            self.advisory.unlock_all()

    def forbid_replay(self) -> None:
        """See `SessionSettings.forbid_replay`."""
        if self.tape is not None:
            if self.tape.given is not None:
                raise PrerequisiteStateError(
                    "the node was lost during a statement that cannot be repeated", hint="It may have taken effect."
                )
            self.tape.is_incomplete = True

    def take_index(self) -> int:
        """See `SessionSettings.take_index`. A replay keeps that of its original, unless it has been ended."""
        earlier = 0 if self.tape is None else max(self.tape.original(TAKEN_INDEX), default=0)
        return self.backend.take_index(lambda node: in_place(take_index(node, earlier)))

    def prepared_text(self, name: str) -> str:
        """The PREPARE with this name. Raises `InvalidStatementNameError`."""
        return self.find_prepared(name)[0]

    def find_prepared(self, name: str) -> tuple[str, tuple[ColumnInfo, ...]]:
        """The PREPARE with this name, and the columns that it has promised. Raises `InvalidStatementNameError`.

        There are none if it was prepared on another node.
        """
        if (names := self.backend.client.names) is not None:
            return names.prepared(name)
        if self.tape is None or self.block is None:
            whole = self.state.text_of(name)
        else:  # No rollback undoes a later DEALLOCATE.
            whole = self.tape.value_or_error(f"prepared {name}", lambda: self.state.text_of(name))
        known = self.descriptions.get(name)
        return whole, known[1][1] if known is not None and known[0] == whole else ()

    def has_cursor(self, name: str) -> bool:
        """Whether the session has a cursor or a portal with this name."""
        names = self.backend.client.names
        return name in self.cursors or (names is not None and name in names.portal_names())

    def close_cursor(self, name: str | None) -> None:
        """Close a cursor or a portal; with None, all. Raises `InvalidCursorNameError`."""
        names = self.backend.client.names
        if name is None:
            self.cursors.close_all()
            if names is not None:
                names.close_portals()
        elif not (names is not None and names.close_portal(name)) or name in self.cursors:
            self.cursors.close(name)

    def current_keys(self, name: str) -> Row | None:
        """See `SessionSettings.current_keys`."""
        return self.cursors.find(name).current_keys()

    def adopt_cursor(self, name: str, cursor: Cursor) -> bool:
        """See `SessionSettings.adopt_cursor`. Raises `DuplicateCursorError`."""
        if self.block is None:
            return False
        self.cursors.check_free(name)
        self.cursors.add(name, cursor)
        return True

    def discard_temporary(self) -> None:
        """Give up the temporary schema. Unless DISCARD has dropped it, the sweeper does."""
        if self.temporary is not None:
            self.discarded.append(self.temporary)
            self.temporary = self._variables_of = self.adopted = None
        if self.block is None:
            self._leave_discarded()

    def _leave_discarded(self) -> None:
        if self.discarded:
            if self.roaming is not None:
                self._others.abandoned.update(self.discarded)
            self.discarded.clear()
            self._others.backends.host.left_temporary()

    def undo_discard(self, kept: int = 0) -> None:
        """Get back the temporary tables of all but the first so many `discarded`."""
        if len(self.discarded) > kept:
            self.use_temporary(self.discarded[kept])
            del self.discarded[kept:]

    @property
    def transaction_status(self) -> TransactionStatus:
        """Whether the session is in a transaction, and whether that transaction has failed."""
        return TransactionStatus.IDLE if self.block is None else self.block.status

    # --- the transaction ---------------------------------------------------------------------------------------------

    def follow(self, transaction: int) -> None:
        """Switch to the transaction that the client names, as the table above says."""
        if transaction == (0 if self.block is None else self.block.number):
            return
        self.end_block()
        if transaction:
            self.block = TransactionBlock.lost(transaction, self.state.settings)

    def mark(self) -> Mark:
        """The point to which `rollback_to` returns; see `marks`."""
        block, names = self.block, self.backend.client.names
        return Mark(
            self.state.settings,
            None if block is None else block.deferral.snapshot(),
            self.cursors.opened,
            self.locks.mark(),
            0 if names is None else names.binds,
            len(self.advisory.asked),
            len(self.discarded),
            block is not None and block.is_read_only,
        )

    def rollback_to(self, mark: Mark, *, keeps_locks: bool = False) -> bool:
        """Return to the mark. The caller undoes the writes. Returns whether `set_variables` is needed."""
        if self.block is not None and mark.deferral is not None:
            self.block.deferral.restore(mark.deferral)
        self.cursors.rollback_to(mark.cursors)
        if (names := self.backend.client.names) is not None and names.binds > mark.portals:
            names.close_portals(mark.portals)
        del self.advisory.asked[mark.advisory :]
        if not keeps_locks:
            self.locks.release_to(mark.locks)
        is_changed = self.state.settings is not mark.settings
        if self.block is not None and self.block.is_read_only and not mark.is_read_only:
            self.block.end_read_only()
            is_changed = True
        self.undo_discard(mark.discarded)
        self.use(mark.settings)
        return is_changed

    def block_for(self, command: str) -> TransactionBlock:
        """The open transaction. `command` is for the error if there is none."""
        if self.block is None:
            raise NoActiveTransactionError(f"{command} can only be used in transaction blocks")
        return self.block

    def check_usable(self) -> None:
        """If the transaction needs a rollback, raise `InFailedTransactionError` or the error that ended it."""
        if self.block is not None:
            self.block.check_usable()

    def end_block(self, *, keeps_locks: bool = False) -> Settings:
        """End the transaction, if there is one, and go back to the settings from before it.

        Returns the settings that a COMMIT keeps.
        """
        settings = self.state.settings.without_local()
        if (names := self.backend.client.names) is not None:
            names.close_portals()
        if self.block is not None:
            if settings is not self.block.settings and settings == self.block.settings:
                settings = self.block.settings  # It may have its `context` already.
            self.use(self.block.settings)
            self.block = None
            self.cursors.end_transaction()
            if not keeps_locks:
                self.locks.release_all()
                self.undo_discard()
        return settings

    def commit(self, settings: Settings, cursors: Mapping[str, Cursor]) -> None:
        """Keep the settings of a transaction that was committed, and its cursors WITH HOLD."""
        self.use(settings)
        self.cursors.add_outliving(cursors)
        self._leave_discarded()

    def end_transaction(self, why: MyNodeError) -> None:
        """End the transaction and close all cursors.

        The next statement fails with `why`. Call this between two statements.
        """
        if self.block is not None:
            self.block.time_out(why)
        self.backend.end_id()
        self.cursors.close_all()

    def end_segment(self) -> None:
        """A procedure has ended its transaction, and goes on: forget what lasts only as long as a transaction."""
        self.settled = self.state.settings.without_local()
        self.use(self.settled)
        if self.advisory.is_used:
            self.settle_advisory_locks()
        self.set_variables()

    def settle_advisory_locks(self) -> None:
        """Call this after a statement, if `advisory.is_used`. A transaction does not go on without its locks."""
        self.advisory.note_undone_unlocks()
        if self.block is None:
            self.locks.release_all()
        elif self.advisory.is_lost:
            self.end_transaction(locks_lost())
        self.advisory.settle()
        if self.state.has_locks != self.advisory.outlast_transactions:
            self.state = replace(self.state, has_locks=self.advisory.outlast_transactions)

    @property
    def held_bytes(self) -> int:
        """About how much memory the writes of the transaction, its savepoints and the cursors use."""
        block = self.block
        written = 0 if block is None or block.transaction is None else block.transaction.writes.held_bytes
        return written + self.cursors.held_bytes if self.cursors.by_name else written

    def let_go_of_view(self) -> None:
        """Release the transaction's view, because it is too old.

        The next statement gets a new one. Call this between two statements.
        """
        if self.block is not None:
            self.block.let_go_of_view()
            self.cursors.end_views(view_too_old())

    @property
    def time_zone(self) -> tzinfo:
        """See `Effective.time_zone`."""
        return self.state.settings.effective.time_zone

    @property
    def interval_style(self) -> str:
        """See `Effective.interval_style`."""
        return self.state.settings.effective.interval_style

    @property
    def identity(self) -> Identity:
        """See `Effective.identity`."""
        return self.state.settings.effective.identity(self._login)

    @property
    def user(self) -> str:
        """The authenticated user. Unlike `identity`, no setting can change this."""
        return self._login.login

    @property
    def run_by(self) -> RunAs:
        """The role and the database for which its statements count, and its search path."""
        effective = self.state.settings.effective
        return effective.role or self._login.user, effective.database, effective.written_path

    @property
    def search_path(self) -> SearchPath:
        """See `Effective.search_path`. The schema of temporary tables is included."""
        path = self.state.settings.effective.search_path(self.identity.role)
        return path if self.temporary is None else with_temporary(path, self.temporary)

    @property
    def database(self) -> str:
        """The database in which the session's statements run."""
        return self.state.settings.effective.database

    # --- the state ---------------------------------------------------------------------------------------------------

    @property
    def timeout_ms(self) -> int | None:
        """See `Effective.statement_timeout_ms`."""
        return self.state.settings.effective.statement_timeout_ms

    @property
    def is_tracing(self) -> bool:
        """See `Effective.is_tracing`."""
        return self.state.settings.effective.is_tracing

    def use(self, settings: Settings) -> None:
        """Replace all settings."""
        if settings is not (state := self.state).settings:
            self.state = SessionState(settings, state.prepared, state.prepared_bytes, state.has_locks)

    def saved_settings(self) -> Settings:
        """See `SessionSettings.saved_settings`."""
        return self.state.settings

    def restore_settings(self, saved: Settings, *, keeps_custom: bool = False) -> None:
        """See `SessionSettings.restore_settings`."""
        now = self.state.settings

        def merged(old: Mapping[str, str], new: Mapping[str, str]) -> dict[str, str]:
            built_in = {name: text for name, text in old.items() if name in SETTINGS}
            return built_in | {name: text for name, text in new.items() if name not in SETTINGS}

        if keeps_custom:
            saved = replace(saved, session=merged(saved.session, now.session), local=merged(saved.local, now.local))
        self.use(saved)

    def undo_settings(self) -> None:
        """A statement outside a transaction fails or runs again: undo what it has set."""
        if self.state.settings is not self.settled:
            self.use(self.settled)
            self.set_variables()

    def built_in_defaults(self, view: ReadView) -> Mapping[str, str]:
        """See `Settings.built_in`. The view must be fresh."""
        return built_in_defaults(view, self._others.backends.host, self.backend.client)

    def take_defaults(self, view: ReadView, catalog: Catalog) -> None:
        """Adopt the stored defaults for the session's user and database. `catalog` is any catalog of the view."""
        if self._is_restored and not may_become_superuser(catalog, self.user):
            for name in FOR_SUPERUSERS.intersection(self.state.settings.session):
                self.use(self.state.settings.set(name, None))
        self._is_restored = False
        defaults, settings = session_defaults(view, catalog, self._login, self.database), self.state.settings
        built_in = self.built_in_defaults(view)
        if defaults != settings.defaults or built_in != settings.built_in:
            self.use(replace(settings, defaults=defaults, built_in=built_in))
        self.settled, self.needs_defaults = self.state.settings, False

    def reload(self) -> None:
        """Read the stored defaults again before the next statement outside a transaction."""
        self.needs_defaults = True

    @property
    def isolation(self) -> str:
        """The level that the open transaction has asked for, or that a statement outside one asks for."""
        return (self.block or self.state.settings.effective).isolation

    def computed_settings(self) -> dict[str, str]:
        """The values of the settings that `Settings` does not keep."""
        is_read_only = (self.block or self.state.settings.effective).is_read_only
        may_be_standby = self.roaming is None and self.state.settings.get(FOLLOWERS_AS_STANDBYS) == "on"
        is_standby = may_be_standby and not self._others.backends.host.is_leader()
        deferrable = self.state.settings.get(f"default_{DEFERRABLE}")
        if self.block is not None and self.block.is_deferrable is not None:
            deferrable = "on" if self.block.is_deferrable else "off"
        return {
            AUTHORIZATION: self.identity.user,
            DEFERRABLE: deferrable,
            IN_HOT_STANDBY: "on" if is_standby else "off",
            ISOLATION: self.isolation,
            READ_ONLY: "on" if is_read_only else self.state.settings.get(READ_ONLY),
        }

    def get(self, name: str, position: int | None = None) -> str:
        """The value of a setting. With the following methods, this is `runtime.session.SessionSettings`."""
        if name in (AUTHORIZATION, DEFERRABLE, IN_HOT_STANDBY, ISOLATION, READ_ONLY):
            return self.computed_settings()[name]
        if "." in name and not (name in SETTINGS or name in self.state.settings.changed or self._was_set(name)):
            raise UndefinedSettingError(f'unrecognized configuration parameter "{name}"', position=position)
        return self.state.settings.get(name, position)

    def _was_set(self, name: str) -> bool:
        """No rollback undoes that a setting exists. So for a replay, it is an input that it did not exist yet."""
        tape = self.tape
        if name in self.own_names and (tape is None or name not in tape.original(_UNKNOWN_SETTINGS)):
            return True
        if tape is not None and self.block is not None:
            tape.note(_UNKNOWN_SETTINGS, (name,))
        return False

    def set(
        self, name: str, text: str | None, *, local: bool, catalog: Catalog | None, position: int | None = None
    ) -> str:
        """Like SET or SET LOCAL. Returns the value as SHOW does. Only `GUARDED_SETTINGS` need the catalog."""
        if name == DATABASE:
            raise CannotChangeSettingError(f'parameter "{DATABASE}" can only be changed by SET')
        if name in (ROLE, AUTHORIZATION):
            check_own_rights(name)
            text = text and cut(text)
        settings = self.state.settings
        if name == DEFERRABLE:
            value = read_value(name, text, position) or settings.get(f"default_{name}")
            if self.block is not None:
                self.block.is_deferrable = value == "on"
            return value
        if name in (ISOLATION, READ_ONLY):
            value = read_value(name, text, position) or settings.get(f"default_{name}")
            if name == READ_ONLY and (self.block is None or settings.get(READ_ONLY) == "on"):
                self._set_read_only(value)
            elif self.block is not None:
                self.block.set_modes(*((value, None) if name == ISOLATION else (None, value == "on")))
            elif LEVELS.index(value) < LEVELS.index(self.isolation):
                raise ActiveTransactionError("SET TRANSACTION ISOLATION LEVEL must be called before any query")
            return value
        if name == AUTHORIZATION:
            settings = settings.set(ROLE, NO_ROLE if ROLE in settings.defaults and text else None, local=local)
        settings = settings.set(name, text, local=local, position=position)
        if name in FOR_SUPERUSERS:
            check_may_set(catalog or unreachable("a guarded setting comes with the catalog"), name)
        if catalog is not None and name in (ROLE, AUTHORIZATION):
            check_identity(catalog, settings.effective.identity(self._login))
        self.use(settings)
        if "." in name and len(self.own_names) < MAX_SESSION_SETTINGS:
            self.own_names |= {name}
        return settings.get(name) if "." in name else self.get(name)

    def _set_read_only(self, value: str) -> None:
        """READ ONLY for a statement outside a transaction block, or for a routine with a SET clause."""
        settings = self.state.settings
        if value == "on":
            self.use(settings.set(READ_ONLY, value, local=True))
        elif settings.get(READ_ONLY) == "on":
            raise ActiveTransactionError("transaction read-write mode must be set before any query")

    @contextmanager
    def clause(self, name: str, text: str, catalog: Catalog) -> Iterator[None]:
        """See `SessionSettings.clause`."""
        before, names = self.state.settings, (name, ROLE) if name == AUTHORIZATION else (name,)
        if name == READ_ONLY:
            self._set_read_only(read_value(name, text, None) or "off")
        else:
            self.set(name, text, local=True, catalog=catalog)
        self.use(self.state.settings.in_clause(names))
        try:
            yield
        finally:
            self.use(self.state.settings.after_clause(names, before))

    text_of = staticmethod(text_of)
    check_default = staticmethod(check_default)

    def listed(self) -> tuple[str, list[Row]]:
        """The columns and rows of `pg_settings`."""
        return DESCRIBED, [described(name, self.get(name), self.state.settings) for name in sorted(SETTINGS)]

    def statement_rows(self, table: str) -> tuple[str, list[Row]]:
        """See `SessionSettings.statement_rows`."""
        if table == CURSORS_TABLE:
            return cursor_rows(self.cursors, self.backend.client.names)
        return prepared_rows(self.state.prepared, self.descriptions, self.backend.client.names)

    def restore(self, encoded: bytes) -> None:
        """Adopt the state that a client sends after it has reconnected or moved from another node.

        Raises `NodeBusyError` if this node has no memory for its prepared statements. Then the client tries another
        one.
        """
        if self.block is not None:
            raise ProtocolViolationError("a session's state cannot change in a transaction")
        state = decode_state(encoded)
        if state.prepared and not self._others.has_room(self, state):
            raise NodeBusyError(_TOO_MUCH_PREPARED, hint="Use another node.")
        if channels := self.state.settings.channels:
            state = replace(state, settings=replace(state.settings, channels=channels))
        if not state.has_locks:
            self.advisory.unlock_all()
            self.advisory.settle()  # The runs of the statement would forget this call.
        elif not self.advisory.outlast_transactions:
            self.advisory.must_tell = self.advisory.is_used = True
        self.state = self.told_state = state
        self.needs_defaults = self._is_restored = True

    def prepare(self, state: SessionState) -> None:
        """Adopt this state, which has one more prepared statement. Raises `QueryMemoryError`."""
        if not self._others.has_room(self, state):
            raise QueryMemoryError(
                _TOO_MUCH_PREPARED, hint="DEALLOCATE statements that are no longer needed, or use another node."
            )
        self.state = state

    def news(self) -> bytes | None:
        """The state for the client, unless it equals `told_state`.

        What SET changes in a transaction is reported after COMMIT.
        """
        state, told = self.state, self.told_state
        if self.block is not None and self.block.settings is not state.settings:
            state = SessionState(self.block.settings, state.prepared, state.prepared_bytes, state.has_locks)
        self.told_state = state
        is_same = state.settings.session == told.settings.session and state.prepared == told.prepared
        return None if is_same and state.has_locks == told.has_locks else state.encoded()
