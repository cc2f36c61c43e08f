"""Recordings of simulated clusters, which the console's page replays.

A recording has a JSON object on each line, in the order of `t`, the virtual time in ms. Its other keys say what it is:

| keys                               | meaning                                                                         |
|------------------------------------|---------------------------------------------------------------------------------|
| `step`, `text`                     | a step of a lesson begins: its title, and what happens                          |
| `say`                              | something that people should know, such as a fault                              |
| `node`, `role`, `term`             | the node's state from now on; the role is `down` while it is down               |
| … `last`, `last_term`, `durable`, `commit` | the last entry of its log, and how far the log is on disk and committed |
| `from`, `to`, `kind`, `words`, `arrives`   | a message; `arrives` is the time of arrival, or null if it is lost      |
| `cut`                                      | pairs of sender and receiver whose messages are lost from now on        |
| `request` or `answer`, `at`        | a client's statement at a node, or the answer                                   |
| … `error`                                  | the SQLSTATE, if the answer is an error                                 |
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterable, Sequence

from mynode.actors.ports import PeerMessage
from mynode.base.ids import NodeId
from mynode.raft.effects import Standing
from mynode.raft.messages import (
    AppendRequest,
    AppendResponse,
    Heartbeat,
    Removed,
    SnapshotChunk,
    VoteRequest,
    VoteResponse,
)
from mynode.session.api import StatementReply, StatementRequest
from mynode.session.relay import RelayReply, RelayRequest
from mynode.transactions.lock_messages import Acquire, Granted, LockAnswers, LockRequests, Queued


class Recorder:
    """Records a run without affecting it: a seed gives the same run with or without a recorder.

    Args:
        now_s: the virtual time in seconds.

    Attributes:
        is_on: whether it is recording. A lesson begins once everything is prepared.
    """

    def __init__(self, now_s: Callable[[], float], *, is_on: bool = True) -> None:
        self._now_s = now_s
        self.is_on = is_on
        self._records: list[tuple[float, dict[str, object]]] = []
        self._states: dict[NodeId, dict[str, object]] = {}
        self._cut: set[tuple[NodeId, NodeId]] = set()

    def text(self) -> str:
        """The whole recording. Messages that are sent at the moment when a step begins belong to that step."""
        records = sorted(self._records, key=lambda each: (each[0], "kind" in each[1]))
        return "".join(json.dumps({"t": time_ms} | record, ensure_ascii=False) + "\n" for time_ms, record in records)

    def _write(self, record: dict[str, object], at_s: float | None = None) -> None:
        if self.is_on:
            self._records.append((_ms(self._now_s() if at_s is None else at_s), record))

    def step(self, title: str, text: str, *, began_s: float | None = None) -> None:
        """A step of a lesson begins, or has begun a moment ago. The first one switches the recorder on."""
        if not self.is_on:
            self.is_on = True
            for state in self._states.values():
                self._write(state)
            self._write({"cut": sorted(self._cut)})
        self._write({"step": title, "text": text}, began_s)

    def say(self, text: str) -> None:
        """Record a note for the viewer."""
        self._write({"say": text})

    def state(self, node: NodeId, status: Standing | None) -> None:
        """The node's state now; None if it is down."""
        state: dict[str, object] = {"node": node, "role": "down"}
        if status is not None:
            state |= {"role": status.role.value, "term": status.term, "last": status.last_index}
            state |= {"last_term": status.last_term, "durable": status.durable_index, "commit": status.commit}
        if self._states.get(node) != state:
            self._states[node] = state
            self._write(state)

    def links(self, cut: Iterable[tuple[NodeId, NodeId]]) -> None:
        """These links are cut now."""
        now = set(cut)
        if self._cut != now:
            self._cut = now
            self._write({"cut": sorted(self._cut)})

    def message(
        self, sent_s: float, sender: NodeId, receiver: NodeId, messages: Sequence[PeerMessage], *, arrives: bool
    ) -> None:
        """Messages that were sent together have arrived now, or are lost."""
        arrival = _ms(self._now_s()) if arrives else None
        for message in messages:
            what: dict[str, object] = {"kind": type(message).__name__, "words": in_words(message), "arrives": arrival}
            self._write({"from": sender, "to": receiver} | what, sent_s)

    def requests(self, node: NodeId, requests: Sequence[RelayRequest]) -> None:
        """A client sends statements to a node."""
        for request in requests:
            if isinstance(request, StatementRequest):
                self._write({"request": request.sql if request.move is None else "MOVE", "at": node})

    def replies(self, node: NodeId, replies: Sequence[RelayReply]) -> None:
        """A client gets answers."""
        for reply in replies:
            if isinstance(reply, StatementReply) and reply.is_final:
                rows = ", ".join(str(row[0]) if len(row) == 1 else str(row) for row in reply.rows[:3])
                tag = reply.error.message if reply.error else reply.completion.tag if reply.completion else ""
                error = {"error": reply.error.sqlstate} if reply.error else {}
                self._write({"answer": f"{tag}: {rows}" if rows else tag, "at": node} | error)


def _ms(seconds: float) -> float:
    return round(1_000 * seconds, 3)


def in_words(message: PeerMessage) -> str:
    """What a message says, in a few words; empty if its type is enough."""
    match message:
        case AppendRequest(entries=entries) if entries:
            first, last = entries[0].index, entries[-1].index
            return f"entry {first}" if first == last else f"entries {first} to {last}"
        case AppendResponse(accepted=True, match_index=index):
            return f"saved up to {index}"
        case AppendResponse():
            return "send earlier entries"
        case Heartbeat(commit=commit):
            return f"committed up to {commit}"
        case VoteRequest(term=term, pre_vote=pre_vote):
            return "would you vote for me?" if pre_vote else f"vote for me in term {term}"
        case VoteResponse(granted=granted):
            return "yes" if granted else "no"
        case SnapshotChunk(index=index):
            return f"snapshot up to {index}"
        case Removed():
            return "you were removed"
        case LockRequests(operations=operations) if any(isinstance(each, Acquire) for each in operations):
            return "lock?"
        case LockAnswers(answers=[*_, Granted()]):
            return "granted"
        case LockAnswers(answers=[*_, Queued()]):
            return "wait"
        case _:
            return ""
