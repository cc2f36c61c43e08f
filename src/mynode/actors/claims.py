"""Claims on rows: after SELECT … FOR UPDATE, other transactions that claim the same rows wait, skip them, or fail.

The leader keeps the claims of all nodes in memory. Here t1 and t2 both want row 7:

| event                        | leader: row 7 is claimed by | reply                                            |
|------------------------------|-----------------------------|--------------------------------------------------|
| t1 runs SELECT … FOR UPDATE  | t1                          | t1: granted                                      |
| t2 runs SELECT … FOR UPDATE  | t1; t2 waits                |                                                  |
| t1 commits, as log entry 90  | t2                          | t2: granted; read the row again, after entry 90  |

Claims only help to avoid conflicts; they do not ensure correctness. Conflicts are still found when a COMMIT is
validated. So a claim may be lost at any time: when the leader changes, when a link breaks, or after `CLAIM_TICKS`. At
worst, one of two transactions then fails with SQLSTATE 40001.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final, assert_never

from mynode.actors.mailbox import Reply
from mynode.actors.protocol import ClaimAsk, ClaimFromPeer
from mynode.base.ids import LogIndex, NodeId, ProposalId
from mynode.base.invariant import invariant
from mynode.base.limits import CLAIM_TICKS, CLAIMS_TOLD, MAX_CLAIMED_ROWS
from mynode.mvcc.keyspace import AREA_BYTES
from mynode.session.claims_api import ClaimMessage, ClaimRequest, ClaimResponse, ClaimVerdict, ClaimWait

_UNKNOWN: Final = ClaimVerdict.UNKNOWN


@dataclass(slots=True)
class _Claimant:
    """A transaction that has claimed rows or waits for some.

    Attributes:
        node: the node that runs it.
        keys: the keys of its claimed rows, each with whether the claim is shared (FOR SHARE).
        wanted: its unanswered request.
        ticks: its age.
    """

    node: NodeId
    keys: dict[bytes, bool] = field(default_factory=dict)
    wanted: ClaimRequest | None = None
    ticks: int = 0


class Claims:
    """Sends the claims of this node's transactions to the leader. While this node leads, it tracks the claims of all
    nodes.

    Args:
        post: sends messages to another node; returns False if they could not be sent.

    Invariants (`check_invariants`): `_rows` has the same claims as `_claimants`, by row. If a row has several
    claimants, all their claims are shared.
    """

    def __init__(self, node_id: NodeId, post: Callable[[NodeId, tuple[ClaimMessage, ...]], bool]) -> None:
        self._node_id = node_id
        self._post = post
        self._leader: NodeId | None = None
        self._askers: dict[ProposalId, Reply[ClaimResponse]] = {}
        self._claimants: dict[ProposalId, _Claimant] = {}
        self._rows: dict[bytes, set[ProposalId]] = {}
        self._is_settled = True
        """Whether nothing has changed since `settle` last went through the waiting requests."""

    # --- the transaction's side ---------------------------------------------------------------------------------------

    def take(self, message: ClaimAsk | ClaimFromPeer) -> None:
        """Handle a request of this node's sessions, or a message from another node."""
        match message:
            case ClaimAsk(request, reply):
                if reply is not None:
                    self._askers[request.claimant] = reply
                if self._leader is None or not self._send(self._leader, request):
                    self._answer(ClaimResponse(request.claimant, _UNKNOWN))
            case ClaimFromPeer(sender, asked):
                self._receive(sender, asked)
            case _:
                assert_never(message)

    def _answer(self, response: ClaimResponse) -> None:
        reply = self._askers.pop(response.claimant, None)
        if reply is not None:
            reply.answer(response)

    def _send(self, node: NodeId, message: ClaimMessage) -> bool:
        if node != self._node_id:
            return self._post(node, (message,))
        self._receive(node, message)
        return True

    # --- the leader's side --------------------------------------------------------------------------------------------

    def _receive(self, sender: NodeId, message: ClaimMessage) -> None:
        match message:
            case ClaimResponse():
                self._answer(message)
            case ClaimRequest(claimant, keys) if not keys:
                self._forget(claimant)
            case ClaimRequest(claimant) if self._leader == self._node_id:
                self._claimants.setdefault(claimant, _Claimant(sender)).wanted = message
                self._is_settled = False
            case ClaimRequest(claimant):
                self._send(sender, ClaimResponse(claimant, _UNKNOWN))
            case _:
                assert_never(message)

    def settle(self, last_index: Callable[[], LogIndex]) -> None:
        """Answer all requests that no longer have to wait.

        `last_index` returns the index of the last log entry. Whatever earlier claimants committed is at or before it.
        """
        while not self._is_settled:
            self._is_settled = True
            for id_, claimant in list(self._claimants.items()):
                if claimant.wanted is not None:
                    response = self._respond(id_, claimant, claimant.wanted, last_index)
                    if response is not None:
                        claimant.wanted = None
                        self._send(claimant.node, response)

    def _respond(
        self, id_: ProposalId, claimant: _Claimant, request: ClaimRequest, last_index: Callable[[], LogIndex]
    ) -> ClaimResponse | None:
        """The answer to a request, which is granted if possible; None if the transaction has to wait."""
        taken = [key for key in request.keys if self._conflicting(id_, key, is_shared=request.is_shared)]
        if taken and request.wait is ClaimWait.NOWAIT:
            return ClaimResponse(id_, ClaimVerdict.BUSY)
        if taken and request.wait is ClaimWait.WAIT:
            return ClaimResponse(id_, ClaimVerdict.DEADLOCK) if self._waits_for_itself(id_) else None
        if len(self._rows) + len(request.keys) > MAX_CLAIMED_ROWS:
            return ClaimResponse(id_, _UNKNOWN)
        for key in set(request.keys).difference(taken):
            claimant.keys[key] = request.is_shared and claimant.keys.get(key, True)
            self._rows.setdefault(key, set()).add(id_)
        return ClaimResponse(id_, ClaimVerdict.GRANTED, self._others(id_, taken), last_index())

    def _conflicting(self, id_: ProposalId, key: bytes, *, is_shared: bool) -> set[ProposalId]:
        """The other transactions whose claims on the row conflict with this claim."""
        holders = self._rows.get(key)
        if holders is None:
            return set()
        return {other for other in holders if other != id_ and not (is_shared and self._claimants[other].keys[key])}

    def _others(self, id_: ProposalId, taken: list[bytes]) -> tuple[bytes, ...]:
        """The rows to skip: `taken`, and the other claimed rows of the same tables, which would be tried next."""
        if not taken:
            return ()
        tables = {key[:AREA_BYTES] for key in taken}
        found = dict.fromkeys(taken)
        for key, holders in self._rows.items():
            if len(found) >= CLAIMS_TOLD:
                break
            if key[:AREA_BYTES] in tables and id_ not in holders:
                found[key] = None
        return tuple(found)

    def _waits_for_itself(self, id_: ProposalId) -> bool:
        """Whether waiting would cause a deadlock."""
        seen: set[ProposalId] = set()
        waiting = [id_]
        while waiting:
            request = self._claimants[waiting.pop()].wanted
            if request is None or request.wait is not ClaimWait.WAIT:
                continue
            for key in request.keys:
                found = self._conflicting(request.claimant, key, is_shared=request.is_shared)
                if id_ in found:
                    return True
                waiting += found - seen
                seen |= found
        return False

    def _forget(self, id_: ProposalId) -> None:
        claimant = self._claimants.pop(id_, None)
        if claimant is None:
            return
        for key in claimant.keys:
            self._rows[key].discard(id_)
            if not self._rows[key]:
                del self._rows[key]
        self._is_settled = False

    def tick(self) -> None:
        """Drop claims that are too old: the message that releases them may have been lost."""
        for id_, claimant in list(self._claimants.items()):
            claimant.ticks += 1
            if claimant.ticks >= CLAIM_TICKS:
                self._forget(id_)

    def follow(self, leader: NodeId | None) -> None:
        """Drop all claims, because the leader has changed. `leader` is None if there is no leader."""
        self._leader = leader
        self._claimants.clear()
        self._rows.clear()
        self._refuse_all()

    def lost(self, peer: NodeId) -> None:
        """The link to a peer broke: drop its claims. If it leads, no answers will come from it."""
        for id_ in [id_ for id_, claimant in self._claimants.items() if claimant.node == peer]:
            self._forget(id_)
        if peer == self._leader:
            self._refuse_all()

    def _refuse_all(self) -> None:
        for id_ in list(self._askers):
            self._answer(ClaimResponse(id_, _UNKNOWN))

    def check_invariants(self) -> None:
        """Check the invariants of the class."""
        rows: dict[bytes, set[ProposalId]] = {}
        for id_, claimant in self._claimants.items():
            for key in claimant.keys:
                rows.setdefault(key, set()).add(id_)
        invariant(rows == self._rows, "`_rows` and `_claimants` have the same claims")
        for key, holders in rows.items():
            is_shared = all(self._claimants[id_].keys[key] for id_ in holders)
            invariant(len(holders) == 1 or is_shared, "only shared claims have several claimants")
