"""A fake cluster whose nodes fail as the test says, in virtual time.

Use it to test what a client program does when a reply is late or lost. No database runs; the nodes share a list of
applied statements and understand only these:

| statement        | result                                                                        |
|------------------|-------------------------------------------------------------------------------|
| `INSERT …`       | appends its text to `FakeCluster.applied`                                     |
| `SELECT n`       | returns n rows (1,), (2,) … in parts of `ROWS_PER_PART`                       |
| `FAIL sqlstate`  | fails with that SQLSTATE                                                      |
| anything else    | fails with SQLSTATE 42601                                                     |

For example, this client loses its connection after the statement was applied. Its session moves to another node,
which gives it the outcome:

    cluster = FakeCluster(3)
    cluster.nodes[0].faults.append("drop after")
    async with open_client(cluster.nodes) as client:
        await client.execute("INSERT a")
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, TypeAlias

import trio

from mynode.actors.ports import NodeStatus
from mynode.base.address import Address
from mynode.base.errors import ConnectionFailedError
from mynode.base.ids import SessionId
from mynode.raft.effects import Role
from mynode.session.api import (
    CancelRequest,
    ColumnInfo,
    Completion,
    ErrorInfo,
    KnownMembers,
    Row,
    StatementReply,
    StatementRequest,
    Trail,
    TransactionStatus,
)
from mynode.session.relay import FAILING, Ping, Pong, RelayReply, RelayRequest

ROWS_PER_PART: Final = 100
_TRAIL: Final = Trail(ticket=b"fake")

Fault: TypeAlias = str | float
"""What goes wrong with one statement at a node:

- "none": nothing.
- "drop before", "drop after": the connection breaks before or after the statement is applied.
- "lose reply": the statement is applied, but answered only if it is cancelled.
- "ignore": the statement is not applied, and answered only if it is cancelled.
- "miss cancel": like "ignore", but the first request to cancel it is lost.
- "twice": the last reply is sent again a second later.
- "break midway": the connection breaks after the first part of the result.
- A number: the reply takes that many seconds.
- Any other text: the statement fails with this SQLSTATE. Only 57P03 can also hit the requests of a move.
"""


@dataclass
class FakeCluster:
    """The nodes and what they share.

    Attributes:
        applied: the text of each applied statement, in order.
        version: the number of applied requests.
        outcomes: each session's last reply to an `INSERT`, with which a move is answered.
        on_statement: called with each statement that any node receives.
    """

    size: int
    applied: list[str] = field(default_factory=list)
    version: int = 0
    outcomes: dict[SessionId, StatementReply] = field(default_factory=dict)
    on_statement: Callable[[StatementRequest], None] = lambda _: None

    def __post_init__(self) -> None:
        self.nodes = tuple(FakeNode(self, f"node{number}:9601") for number in range(1, self.size + 1))

    def execute(self, request: StatementRequest) -> list[StatementReply]:
        """Execute a statement; returns its replies."""
        if request.move is not None:
            return [self._arrive(request, request.move.unanswered)]
        *parts, last = self._replies(request)
        is_reached = last.error is None or not last.error.retryable
        return [*parts, replace(last, transaction=TransactionStatus.IDLE, trail=_TRAIL) if is_reached else last]

    def _arrive(self, request: StatementRequest, unanswered: int) -> StatementReply:
        arrived = StatementReply(request.session_id, unanswered, self.version, completion=Completion("MOVE", -1))
        stored = self.outcomes.get(request.session_id)
        has_settled = stored is not None and stored.sequence == unanswered
        return replace(
            stored if has_settled else arrived,
            sequence=request.sequence,
            transaction=TransactionStatus.IDLE,
            trail=replace(_TRAIL, has_settled=has_settled),
        )

    def _replies(self, request: StatementRequest) -> list[StatementReply]:
        verb, _, rest = request.sql.partition(" ")
        if verb == "SELECT":
            return self._select(request, int(rest))
        if verb == "INSERT":
            return [self._insert(request)]
        sqlstate = rest if verb == "FAIL" else "42601"
        return [self.refusal(request, sqlstate)]

    def refusal(self, request: StatementRequest, sqlstate: str) -> StatementReply:
        """A reply with this error, marked as retryable if errors with this SQLSTATE are."""
        error = ErrorInfo(sqlstate, f"as scripted: {sqlstate}", 1 if sqlstate == "42601" else None, None, None, False)
        error = ErrorInfo(sqlstate, error.message, error.position, "a hint", None, error.to_error().retryable)
        return StatementReply(request.session_id, request.sequence, 0, error=error)

    def _insert(self, request: StatementRequest) -> StatementReply:
        runs = 1 + len(request.more)
        self.applied += [request.sql] * runs
        self.version += 1
        completion = Completion(f"INSERT 0 {runs}", runs, runs)
        reply = StatementReply(request.session_id, request.sequence, self.version, completion=completion)
        self.outcomes[request.session_id] = reply
        return reply

    def _select(self, request: StatementRequest, count: int) -> list[StatementReply]:
        rows: list[Row] = [(number,) for number in range(1, count + 1)]
        columns: tuple[ColumnInfo, ...] | None = (ColumnInfo("n", "integer"),)
        replies = []
        for first in range(0, max(count, 1), ROWS_PER_PART):
            part = rows[first : first + ROWS_PER_PART]
            completion = Completion(f"SELECT {count}", count) if first + ROWS_PER_PART >= count else None
            replies.append(
                StatementReply(
                    request.session_id,
                    request.sequence,
                    self.version,
                    columns=columns,
                    rows=part,
                    completion=completion,
                )
            )
            columns = None
        return replies


def _is_of_user(request: RelayRequest) -> bool:
    return isinstance(request, StatementRequest) and request.move is None and request.sql != FAILING


class FakeNode:
    """One node, and the client's transport to it.

    Attributes:
        is_up: whether it accepts connections; set by `stop` and `start`.
        is_hung: it greets its clients and takes requests, but never answers.
        faults: each statement that arrives takes the first of them; if there are none, nothing goes wrong.
        frames: everything received but pings, as lists of requests that were sent together.
        connections: the number of connections opened so far.
    """

    def __init__(self, cluster: FakeCluster, address: str) -> None:
        self.cluster = cluster
        self._address = address
        self.is_up = True
        self.is_hung = False
        self.faults: deque[Fault] = deque()
        self.frames: list[list[RelayRequest]] = []
        self.connections = 0
        self._streams: list[FakeStream] = []

    @property
    def address(self) -> str:
        """The node's `HOST:PORT`."""
        return self._address

    @property
    def requests(self) -> list[StatementRequest]:
        """All statements received, in order, without the requests of moves."""
        return [request for frame in self.frames for request in frame if _is_of_user(request)]

    @property
    def cancels(self) -> list[tuple[SessionId, int]]:
        """The session and sequence number of each statement that a client asked to cancel."""
        return [
            (request.session_id, request.sequence)
            for frame in self.frames
            for request in frame
            if isinstance(request, CancelRequest)
        ]

    @property
    def open_streams(self) -> int:
        """The number of unbroken connections."""
        return sum(not stream.is_broken for stream in self._streams)

    def stop(self) -> None:
        """Break all connections and refuse new ones."""
        self.is_up = False
        for stream in self._streams:
            stream.break_off()

    def start(self) -> None:
        """Accept connections again."""
        self.is_up = True

    def tell(self, members: KnownMembers) -> None:
        """Send the cluster's members to every connected client."""
        for stream in self._streams:
            stream.tell(members)

    async def connect(self) -> FakeStream:
        """Open a connection; fails if the node is not up."""
        await trio.lowlevel.checkpoint()
        if not self.is_up:
            raise ConnectionFailedError(f"{self.address} refused the connection")
        return self.open_stream()

    def open_stream(self) -> FakeStream:
        """Open a connection even if the node is not up."""
        self.connections += 1
        self._streams = [stream for stream in self._streams if not stream.is_broken]
        self._streams.append(FakeStream(self))
        return self._streams[-1]

    async def status(self) -> NodeStatus:
        """A plausible status report; node 1 says that it leads."""
        if self.is_hung:
            await trio.sleep_forever()
        await trio.lowlevel.checkpoint()
        if not self.is_up:
            raise ConnectionFailedError(f"{self.address} refused the connection")
        number = self.cluster.nodes.index(self) + 1
        applied = self.cluster.version
        role = Role.LEADER if number == 1 else Role.FOLLOWER
        leader = Address("node1", 9601)
        return NodeStatus(number, "fake", "0", role, 1, 1, leader, applied, applied, 1, applied, 0, 0, 0, 0, peers=())


class FakeStream:
    """A client's connection to a `FakeNode`.

    Invariant: `_due` are the replies not yet received, each with the time from which the client can receive it.
    """

    direct = None

    def __init__(self, node: FakeNode) -> None:
        self._node = node
        self._due: list[tuple[float, RelayReply | KnownMembers]] = [(trio.current_time(), self._pong())]
        self._held: dict[tuple[SessionId, int], list[StatementReply]] = {}
        self._changed = trio.Event()
        self.is_broken = self._misses_cancel = False

    async def send(self, requests: Sequence[RelayRequest]) -> None:
        """Send requests to the node."""
        await trio.lowlevel.checkpoint()
        self._check()
        self.take(requests)

    def take(self, requests: Sequence[RelayRequest]) -> None:
        """Receive requests as the node."""
        node, now = self._node, trio.current_time()
        if frame := [request for request in requests if not isinstance(request, Ping)]:
            node.frames.append(frame)
        for request in requests:
            if node.is_hung or self.is_broken:
                break
            if isinstance(request, Ping):
                self._due.append((now, self._pong()))
            elif isinstance(request, CancelRequest) and self._misses_cancel:
                self._misses_cancel = False
            elif isinstance(request, CancelRequest):
                self._due += [(now, reply) for reply in self._held.pop((request.session_id, request.sequence), ())]
            elif isinstance(request, StatementRequest):
                is_hit = node.faults and (_is_of_user(request) or node.faults[0] == "57P03")
                self._execute(request, node.faults.popleft() if is_hit else "none")
        self._changed.set()

    def _pong(self) -> Pong:
        return Pong(1, 0, is_ready=True, is_leader=False, is_replica=False)

    def tell(self, members: KnownMembers) -> None:
        """Send the cluster's members to the client."""
        self._due.append((trio.current_time(), members))
        self._changed.set()

    async def receive(self) -> list[RelayReply | KnownMembers]:
        """Wait for the replies that are due."""
        await trio.lowlevel.checkpoint()
        while True:
            now = trio.current_time()
            ready = [reply for due, reply in self._due if due <= now]
            if ready:
                self._due = [item for item in self._due if item[0] > now]
                return ready
            self._check()
            self._changed = trio.Event()
            with trio.move_on_at(min((due for due, _ in self._due), default=float("inf"))):
                await self._changed.wait()

    async def close(self) -> None:
        """Close the connection."""
        await trio.lowlevel.checkpoint()
        self.break_off()

    def break_off(self) -> None:
        """Break the connection. The client still receives the replies that are due."""
        self.is_broken = True
        self._changed.set()

    def _check(self) -> None:
        if self.is_broken:
            raise ConnectionFailedError(f"the connection to {self._node.address} broke")

    def _execute(self, request: StatementRequest, fault: Fault) -> None:
        now = trio.current_time()
        cluster = self._node.cluster
        if _is_of_user(request):
            cluster.on_statement(request)
        match fault:
            case "none":
                self._due += [(now, reply) for reply in cluster.execute(request)]
            case "drop before":
                self.break_off()
            case "drop after":
                cluster.execute(request)
                self.break_off()
            case "lose reply":
                self._held[request.session_id, request.sequence] = cluster.execute(request)
            case "ignore" | "miss cancel":
                self._misses_cancel = fault == "miss cancel"
                self._held[request.session_id, request.sequence] = [cluster.refusal(request, "57014")]
            case "twice":
                replies = cluster.execute(request)
                self._due += [*((now, reply) for reply in replies), (now + 1, replies[-1])]
            case "break midway":
                self._due.append((now, cluster.execute(request)[0]))
                self.break_off()
            case float() | int():
                self._due += [(now + fault, reply) for reply in cluster.execute(request)]
            case str():
                self._due.append((now, cluster.refusal(request, fault)))
