"""A node's ports without a node behind them, for tests of the transport."""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager

import trio

from mynode.actors.ports import (
    Hello,
    Members,
    MemberStatus,
    NodeStatus,
    PeerMessage,
    PeerStatus,
    Refuse,
    SentMessages,
)
from mynode.base.address import Address
from mynode.base.errors import MyNodeError, OperationRefusedError, QueryCanceledError, WrongIncarnationError
from mynode.base.ids import Incarnation, NodeId
from mynode.base.limits import CONNECTION_OUTBOX_REPLIES, ROWS_PER_BATCH
from mynode.base.measures import Measures
from mynode.base.remote_errors import error_from_wire
from mynode.loop.dispatcher import Dispatcher
from mynode.loop.turns import Turns
from mynode.mvcc.view import ReadView
from mynode.raft.effects import Role
from mynode.raft.membership import MembershipChange
from mynode.relation.roles import ALWAYS, Roles
from mynode.session.api import (
    CancelRequest,
    CloseRequest,
    ColumnInfo,
    Completion,
    ErrorInfo,
    Row,
    SessionRequest,
    StatementReply,
    StatementRequest,
)
from mynode.storage.tree import Tree

MEMBERS = Members(
    members=(
        MemberStatus(1, "127.0.0.1:9601", is_voter=True, is_leader=True, lag_entries=0),
        MemberStatus(2, "127.0.0.1:9602", is_voter=True, is_leader=False, lag_entries=7),
        MemberStatus(6, "127.0.0.1:9606", is_voter=False, is_leader=False, lag_entries=None),
    ),
    removed=(3, 4),
    cluster_id="test",
)

STATUS = NodeStatus(
    node_id=2,
    cluster_id="test",
    version="0.1.0",
    role=Role.LEADER,
    term=7,
    leader_id=2,
    leader_address=Address("127.0.0.1", 9602),
    commit_index=100,
    applied_index=99,
    first_log_index=1,
    last_log_index=101,
    log_bytes=12_345,
    tree_records=42,
    sessions=3,
    uptime_ms=60_000,
    peers=(
        PeerStatus(1, Address("127.0.0.1", 9601), 98, 3, "replicate", 50),
        PeerStatus(3, Address("::1", 9603), 0, 101, "probe", None),
    ),
)


def no_roles() -> Roles:
    """The roles of a new cluster."""
    return {role.name: role for role in ALWAYS}


class ScriptedConnection:
    """Answers statements by their text.

    | sql            | answer                                                       |
    |----------------|--------------------------------------------------------------|
    | `ECHO`         | the parameters as one row                                    |
    | `ROWS n`       | n rows of an integer and a text of 100 characters            |
    | `WAIT`         | nothing, until it is cancelled                               |
    | `FAIL c m`     | an error of SQLSTATE c with message m, position 8 and a hint |
    | `CRASH`        | raises out of `submit`                                       |
    """

    def __init__(self) -> None:
        self.requests: list[SessionRequest] = []
        self.replies_taken = 0
        self.closed = trio.Event()
        self.submitted = trio.Event()
        self._answers: deque[Iterator[StatementReply]] = deque()
        self._waiting: list[StatementRequest] = []
        self._wake = trio.Event()
        self.is_closed = False
        self.on_news = lambda: None

    def submit(self, requests: Sequence[SessionRequest]) -> None:
        for request in requests:
            self.requests.append(request)
            match request:
                case StatementRequest(sql="WAIT"):
                    self._waiting.append(request)
                case StatementRequest():
                    self._answers.append(_answer(request))
                case CancelRequest():
                    for waiting in self._waiting:
                        self._answers.append(iter([_failed(waiting, QueryCanceledError("canceled"))]))
                    self._waiting.clear()
                case CloseRequest():
                    pass
        self.submitted.set()
        self._wake.set()
        self.on_news()

    async def replies(self) -> list[StatementReply]:
        while not self._answers:
            if self.is_closed:
                return []
            self._wake = trio.Event()
            await self._wake.wait()
        await trio.lowlevel.checkpoint()
        return self.take_all() or await self.replies()

    def take_all(self) -> list[StatementReply]:
        batch: list[StatementReply] = []
        while self._answers and len(batch) < CONNECTION_OUTBOX_REPLIES:
            reply = next(self._answers[0], None)
            if reply is None:
                self._answers.popleft()
            else:
                batch.append(reply)
        self.replies_taken += len(batch)
        return batch

    def shut(self) -> None:
        """As a node that stops: no more replies will come."""
        self.is_closed = True
        self._wake.set()
        self.on_news()

    def close(self) -> None:
        self.closed.set()
        self.shut()


class ScriptedRelay:
    """A relay around one connection for all sessions. It sends no `Pong`, and needs no credits."""

    has_admitted = True
    branches = None
    has_facts = False

    def __init__(self, connection: ScriptedConnection) -> None:
        self._connection, self.replies, self.close = connection, connection.replies, connection.close
        self.begin()

    def begin(self) -> None:
        self._turns, self.is_closed = Turns(), False
        self._waiting, self._taken = [], trio.Event()

    def submit(self, requests: Sequence[SessionRequest]) -> None:
        self._connection.submit(requests)

    def refuse(self, request: StatementRequest, error: MyNodeError) -> None:
        raise error

    async def serve(self, turn) -> None:
        await self._turns.serve(turn)

    def take_facts(self) -> tuple[None, None]:
        return None, None

    def take_replies(self) -> list[StatementReply]:
        replies, self._waiting = self._waiting, []
        self._taken.set()
        return replies

    async def run(self) -> None:
        while not self.is_closed:
            self._waiting, self._taken = await self.replies(), trio.Event()
            self.is_closed = not self._waiting
            self._turns.wake()
            await self._taken.wait()


def _answer(request: StatementRequest) -> Iterator[StatementReply]:
    word, _, rest = request.sql.partition(" ")
    match word:
        case "ECHO":
            columns = tuple(ColumnInfo(f"p{place}", "ANY") for place, _ in enumerate(request.parameters, 1))
            yield _part(request, columns, [request.parameters], Completion("ECHO 1", 1))
        case "ROWS":
            count = int(rest)
            for start in range(0, count, ROWS_PER_BATCH):
                rows: list[Row] = [(n, "x" * 100) for n in range(start, min(start + ROWS_PER_BATCH, count))]
                yield _part(request, (ColumnInfo("id", "INTEGER"), ColumnInfo("t", "TEXT")), rows, None)
            yield _part(request, None, (), Completion(f"ROWS {count}", count))
        case "FAIL":
            sqlstate, _, message = rest.partition(" ")
            yield _failed(request, error_from_wire(sqlstate, message, position=8, hint="Try något else."))
        case "CRASH":
            raise RuntimeError("crashed as told")
        case _:
            yield _failed(request, error_from_wire("42601", f'syntax error at or near "{word}"', position=1))


def _part(
    request: StatementRequest,
    columns: tuple[ColumnInfo, ...] | None,
    rows: Sequence[Row],
    completion: Completion | None,
) -> StatementReply:
    return StatementReply(
        request.session_id, request.sequence, 99, columns=columns, rows=list(rows), completion=completion
    )


def _failed(request: StatementRequest, error: MyNodeError) -> StatementReply:
    return StatementReply(request.session_id, request.sequence, 0, error=ErrorInfo.of(error))


class ScriptedNode:
    """All three ports. `refusal` is raised by `connect`, if set; `objection`, if set, is what `receive` finds wrong."""

    def __init__(self) -> None:
        self.dispatcher = Dispatcher()
        self.connections: list[ScriptedConnection] = []
        self.received: list[tuple[NodeId, tuple[PeerMessage, ...]]] = []
        self.refusal: MyNodeError | None = None
        self.changes: list[MembershipChange] = []
        self.greeted: list[tuple[NodeId, Address | None]] = []
        self.known_incarnation: Incarnation = ""
        self.objection = ""
        self.status_now = STATUS
        self.watchers: list[SentMessages] = []
        self.measures = Measures(gauges=defaultdict(lambda: int))
        self.on_receive: Callable[[], None] = lambda: None

    def relay(self, *_: object) -> ScriptedRelay:
        return ScriptedRelay(self.connect())

    def connect(self, user: str = "mynode") -> ScriptedConnection:
        if self.refusal is not None:
            raise self.refusal
        self.connections.append(ScriptedConnection())
        return self.connections[-1]

    def known_roles(self) -> Roles:
        return no_roles()

    async def fresh_roles(self) -> Roles:
        await trio.lowlevel.checkpoint()
        return no_roles()

    @property
    def troubles(self) -> tuple[str, ...]:
        return self.status_now.troubles

    async def status(self) -> NodeStatus:
        await trio.lowlevel.checkpoint()
        return self.status_now

    async def copy_state(self) -> tuple[ReadView, int]:
        await trio.lowlevel.checkpoint()
        return ReadView(0, Tree.empty()), 0

    def key_of_backup_files(self, view: ReadView) -> bytes | None:
        return None

    @contextmanager
    def counting(self, sent: SentMessages) -> Iterator[None]:
        self.watchers.append(sent)
        try:
            yield
        finally:
            self.watchers.remove(sent)

    async def transfer_leadership(self, to: NodeId | None) -> NodeId:
        """Node 2 takes over when asked for, and nobody else."""
        await trio.lowlevel.checkpoint()
        if to == 2:
            return 2
        raise OperationRefusedError(f"node {to} cannot lead")

    async def finish_upgrade(self) -> bool:
        await trio.lowlevel.checkpoint()
        return True

    async def members(self) -> Members:
        await trio.lowlevel.checkpoint()
        return MEMBERS

    async def change_members(self, change: MembershipChange) -> None:
        """Takes up what it is asked, and refuses for node 9."""
        await trio.lowlevel.checkpoint()
        self.changes.append(change)
        if change.node_id == 9:
            raise OperationRefusedError("not node 9")

    def greet(self, sender: NodeId, address: Address | None, hello: Hello) -> None:
        """Refuses who is not `known_incarnation`, if that is set."""
        if self.is_known_otherwise(sender, hello.sender):
            raise WrongIncarnationError(f"not the node {sender} that is known")
        self.greeted.append((sender, address))

    def hung_up(self, sender: NodeId) -> None:
        pass

    def is_known_otherwise(self, peer: NodeId, incarnation: Incarnation) -> bool:
        return self.known_incarnation not in ("", incarnation)

    def receive(self, sender: NodeId, messages: tuple[PeerMessage, ...], refuse: Refuse) -> None:
        if self.objection:
            refuse(self.objection)
            return
        self.received.append((sender, messages))
        self.on_receive()
