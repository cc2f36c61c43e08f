"""The requests and replies of a SQL session. gRPC, the embedded node and PostgreSQL's protocol all use them."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import IntEnum
from typing import Final, Protocol, TypeAlias

from mynode.base.errors import ErrorSubject, MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, Natural, SessionId, Version
from mynode.base.progress import CopyProgress
from mynode.base.remote_errors import error_from_wire
from mynode.base.sql_errors import FeatureNotSupportedError
from mynode.session.tickets import Ticket
from mynode.sql.runtime.result import ColumnInfo as ColumnInfo
from mynode.sql.runtime.result import Completion as Completion
from mynode.sql.runtime.result import Notice as Notice
from mynode.sql.runtime.result import origins_of as origins_of
from mynode.values.types import TEXT, TEXTS, SqlType
from mynode.values.types import Row as Row
from mynode.values.types import Value as Value

NO_TIMEOUT_MS: Final = 2**31 - 1
"""For a client without a timeout of its own, as those of PostgreSQL: `statement_timeout` decides."""


class Portal(Frozen):
    """Asks for the rows of a query in portions, one for each request. The command tag is PORTAL and the number of rows.

    Attributes:
        name: the name of the portal. A new portal without a name replaces the last one without a name.
        max_rows: the size of this portion; 0 for all remaining rows.
        goes_on: whether this continues an existing portal. Then the text and the parameters are ignored.
        only_opens: whether a query only takes its snapshot, and returns no rows yet. Any other statement does nothing.
    """

    name: str
    max_rows: int
    goes_on: bool = False
    only_opens: bool = False


TypeNames: TypeAlias = tuple[str | None, ...]
"""The types of parameters: the name of a built-in type, the oid of any other in digits, or None."""


class Move(Frozen):
    """Brings a roaming session to a node; see `session.arrival`. The bytes are those of its `Trail`s.

    Attributes:
        opening: if a transaction is open, and will be replayed.
        unanswered: the number of the last statement that was sent and not answered; 0 if there is none.
        first_unanswered: the number under which the first such statement was first sent.
        floor: a version that existed before that statement was sent.
        heard: the client has all notifications up to this version.
        may_commit, chains: whether that statement can commit anything, and whether it says AND CHAIN.
    """

    ticket: bytes
    opening: bytes | None = None
    numbers: bytes = b""
    numbers_at_opening: bytes = b""
    first_unanswered: Natural = 0
    unanswered: Natural = 0
    floor: Natural = 0
    heard: Natural = 0
    may_commit: bool = True
    chains: bool = False


class Replay(IntEnum):
    """What a statement in a transaction means for its replay."""

    NEEDED = 0
    NEEDLESS = 1
    BEGINS = 2
    """It has begun the transaction. A `Move` does that instead."""
    IMPOSSIBLE = 3


FIRST_LOCK: Final = b""
"""As `Trail.opening`: the transaction has begun to hold locks."""


class Trail(Frozen):
    """What the client of a roaming session must keep after a statement. The bytes are sealed; None means unchanged.

    Attributes:
        draws: what a replay of the statement needs; see `base.tape`.
        opening: the beginning of the open transaction.
        numbers: what `currval` returns.
        has_locks, has_transaction_locks: whether the new ticket has advisory locks, and any of the transaction.
        is_bound: whether it has locks, channels or temporary tables.
        has_settled: whether this reply to a `Move` is the outcome of the unanswered statement.
    """

    draws: bytes = b""
    replay: Replay = Replay.NEEDED
    opening: bytes | None = None
    numbers: bytes | None = None
    ticket: bytes | None = None
    has_locks: bool = False
    has_transaction_locks: bool = False
    is_bound: bool = False
    has_settled: bool = False


class StatementRequest(Frozen):
    """One statement of a session.

    Attributes:
        sequence: the number of the statement. A session counts from 1, and sends a statement after the reply to the
            last one.
        is_retry: whether the same number was sent before, perhaps to another node. If the statement was applied, its
            outcome comes from the replicated outcome table.
        timeout_ms: counts from the arrival at the node.
        floor: the newest version that the client has seen. The statement sees at least this version.
        transaction: the transaction that the client believes it is in: the sequence number of the statement that began
            it, or 0 for none. `session.data` adapts the session to it. None: not needed, as this client reads
            every reply.
        state: settings and prepared statements (`session.state`), for a node that may not know them; None if it does.
        more: more rows of parameters, for which the statement runs, too (`session.repeated`). The node can stop before
            the last one; `Completion.runs` says how many rows it ran.
        declared: if given, the statement is only described. These are the names of its first parameters' types, or None
            where the statement decides. The reply has the columns of the result, and the types of all parameters.
        portal: asks for a portion of the rows. It is ignored unless the statement is a query in an open transaction.
            Without a name, a short query may return all its rows instead, with the usual command tag.
        parameter_types: the names of the types that the client has declared for its parameters, or that the node has
            told it; None where the statement and the value decide.
        runs_ahead: whether the statement was sent before the final reply to the last one. It is refused unless that one
            succeeds.
        known_columns: the columns that the client remembers from an earlier description; see `check_columns`.
        at_start: whether this SET comes from the client's start-up. RESET then returns to its value.
        takes_records: whether the rows of a reply may be `StoredRows`. A node assumes that for a proxy.
        is_bulk: whether `more` stands for statements of their own. They are writes in a transaction, and return no
            rows; see `repeated.in_bulk`.
        draws: if given, the statement is a replay, and these are the `Trail.draws` of the original.
        move: if given, the request only brings the session to this node.
    """

    session_id: SessionId
    sequence: int
    sql: str
    parameters: Row
    timeout_ms: int
    is_retry: bool
    floor: Version
    state: bytes | None = None
    transaction: int | None = None
    more: tuple[Row, ...] = ()
    declared: tuple[str | None, ...] | None = None
    portal: Portal | None = None
    parameter_types: TypeNames = ()
    runs_ahead: bool = False
    known_columns: tuple[ColumnInfo, ...] = ()
    at_start: bool = False
    takes_records: bool = False
    is_bulk: bool = False
    draws: bytes | None = None
    move: Move | None = None


def short_id(session: SessionId) -> str:
    """Enough of a session's id for its client to recognize it, but too little for anybody to use it."""
    return session[:4].hex()


class ProtocolNames(Protocol):
    """The prepared statements and the portals of a client of PostgreSQL's protocol; see `server.postgres.names`.

    Attributes:
        binds: how many portals it has ever bound.
    """

    binds: int

    def prepare(
        self, name: str, whole: str, sql: str, types: Sequence[SqlType], columns: tuple[ColumnInfo, ...]
    ) -> None:
        """Add the statement `sql` of the PREPARE `whole`. Raises `DuplicatePreparedStatementError`."""

    def prepared(self, name: str) -> tuple[str, tuple[ColumnInfo, ...]]:
        """A PREPARE of the statement, and the columns that it had then. Raises `InvalidStatementNameError`."""

    def deallocate(self, name: str | None) -> None:
        """Remove a statement; with None, all that have names. Raises `InvalidStatementNameError`."""

    def listed(self) -> Iterable[tuple[str, str, tuple[int, ...], bool, tuple[ColumnInfo, ...]]]:
        """For each named statement: name, text, the oids of its parameters, whether PREPARE made it, known columns."""

    def portal_names(self) -> Iterable[str]:
        """The names of the portals."""

    def close_portal(self, name: str) -> bool:
        """Remove a portal. Returns whether there was one."""

    def close_portals(self, binds: int = 0) -> None:
        """Remove the portals that were bound after so many others."""


@dataclass(slots=True, eq=False)
class ClientState:
    """What a connection shares with its sessions. It refers to neither, so it keeps neither in memory.

    Attributes:
        host: the client's IP address, or empty.
        is_own: whether the client is the node itself.
        is_postgres: whether it speaks PostgreSQL's protocol, directly or through a proxy.
        secret: lets another node cancel its statements; see `SessionPort.cancel_elsewhere`.
        names: those of such a client, after its start-up. It has one session.
        cursors: the names of that session's cursors. The connection only reads them.
        copy: how far its COPY is, while one runs.
        command: the replication command with which it streams, while it does.
        is_cancelled: set by a cancel, which can fall between the statements of a COPY, `Query` or pipeline. New work
            resets it.
        ticket: given if its one session roams; see `session.roaming`.
        has_left: whether it has ended that session for good.
        has_vanished: whether its stream has broken, so that it may be dead.
        on_end: called when that session ends on this node.
    """

    host: str = ""
    is_own: bool = False
    is_postgres: bool = False
    secret: int | None = None
    names: ProtocolNames | None = None
    cursors: Collection[str] = ()
    copy: CopyProgress | None = None
    command: str = ""
    is_cancelled: bool = False
    ticket: Ticket | None = None
    has_left: bool = False
    has_vanished: bool = False
    on_end: Callable[[], None] | None = None


RESULT_CHANGED: Final = "cached plan must not change result type"


def check_columns(known: tuple[ColumnInfo, ...], columns: tuple[ColumnInfo, ...]) -> None:
    """Raises `FeatureNotSupportedError` if a client that expects the `known` columns would misread the result."""
    if known != columns and list(map(_as_read, known)) != list(map(_as_read, columns)):
        raise FeatureNotSupportedError(RESULT_CHANGED, hint="The schema has changed. Prepare the statement again.")


def _as_read(column: ColumnInfo) -> tuple[str, int]:
    type_ = column.sql_type.base
    return column.name, (TEXT if type_ in TEXTS else type_).oid


class CancelRequest(Frozen):
    """Asks to cancel the statement with this number. The only reply is that statement's error or result."""

    session_id: SessionId
    sequence: int


class CloseRequest(Frozen):
    """Ends the session. There is no reply."""

    session_id: SessionId


SessionRequest: TypeAlias = StatementRequest | CancelRequest | CloseRequest


class ErrorInfo(Frozen):
    """A `MyNodeError` for a client. If `retryable`, it is safe to send the statement again with the same sequence."""

    sqlstate: str
    message: str
    position: int | None
    hint: str | None
    detail: str | None
    retryable: bool
    subject: ErrorSubject | None = None
    context: str | None = None
    notices: tuple[Notice, ...] = ()

    @property
    def full_detail(self) -> str | None:
        """The detail and the context, for protocols that have no field for the context."""
        return "\n".join(filter(None, (self.detail, self.context))) or self.detail

    @classmethod
    def of(cls, error: MyNodeError, *, retryable: bool | None = None) -> ErrorInfo:
        """Describe `error` for a client. If `retryable` is None, the error's class decides."""
        if retryable is None:
            retryable = error.retryable
        texts = error.sqlstate, error.message, error.position, error.hint, error.detail
        return cls(*texts, retryable, error.subject, error.context, error.notices)

    def to_error(self) -> MyNodeError:
        """The error as an exception, of the class for its SQLSTATE."""
        error = error_from_wire(
            self.sqlstate,
            self.message,
            position=self.position,
            hint=self.hint,
            detail=self.full_detail,
            subject=self.subject,
        )
        error.notices = self.notices
        return error


class KnownMembers(Frozen):
    """The nodes that serve clients, as `host:port`, in the configuration at `index` of the raft log.

    Attributes:
        addresses: the voters.
        leader: the voter that leads, as far as the sender knows; empty if it knows none.
    """

    index: LogIndex
    addresses: tuple[str, ...]
    replicas: tuple[str, ...] = ()
    leader: str = ""


class TransactionStatus(IntEnum):
    """Whether a session is in an explicit transaction. After a failure, only ROLLBACK and ROLLBACK TO are possible."""

    IDLE = 0
    OPEN = 1
    FAILED = 2


class StatementReply(Frozen):
    """A part of the reply to a statement. A small result needs only one part.

    Attributes:
        version: the version of the data that the statement saw or created.
        columns: in the first part with rows.
        completion, error: one of them is in the last part, and only there.
        transaction: in the last part, the status after the statement. None there means that the statement did not reach
            its session, which is unchanged.
        state: in the last part, the state of the session if it has changed.
        timeout_ms: in the last part, the session's `statement_timeout`; 0 for no limit, None if it is not set.
        parameter_types: only if the statement was described.
        reported: the settings that PostgreSQL reports to its clients, unless they have their initial values. They are
            not sent to other nodes.
        is_of_write: whether the statement has committed by itself. Only earlier parts than the last send it.
        trail: for a roaming session, in the first and the last part.
    """

    session_id: SessionId
    sequence: int
    version: Version
    columns: tuple[ColumnInfo, ...] | None = None
    rows: Sequence[Row] = ()
    completion: Completion | None = None
    error: ErrorInfo | None = None
    transaction: TransactionStatus | None = None
    state: bytes | None = None
    timeout_ms: int | None = None
    parameter_types: tuple[SqlType, ...] | None = None
    reported: Mapping[str, str] | None = None
    is_of_write: bool = False
    trail: Trail | None = None

    @property
    def is_final(self) -> bool:
        """Whether this is the last reply to the statement."""
        return self.completion is not None or self.error is not None
