"""The counters of sequences in the leader's memory. Statements take numbers directly, because a batch cannot wait."""

from __future__ import annotations

from mynode.actors.inbox import Inbox, Reply
from mynode.actors.protocol import AskNode, RequestsMessage, SequenceAsk, SequencesMessage
from mynode.actors.published import PublishedRaft
from mynode.base.pausing import wait_for
from mynode.raft.effects import LeaderChange
from mynode.relation.counter_records import (
    CounterRequest,
    Grant,
    Numbering,
    ReturnNumbers,
    SequenceState,
    TakeNumbers,
)
from mynode.relation.number_keeper import NumberKeeper


class LeaderCounters:
    """The node's `NumberSource`. Whatever needs a proposal is left to the actor sequences, here or on the leader.

    Invariant: `_keeper` has only blocks that were reserved since `_change`, when this node became the leader.
    """

    def __init__(
        self, raft: PublishedRaft, *, sequences: Inbox[SequencesMessage], requests: Inbox[RequestsMessage]
    ) -> None:
        self._raft = raft
        self._sequences = sequences
        self._requests = requests
        self._change: LeaderChange | None = None
        self._keeper: NumberKeeper | None = None

    def keeper(self) -> NumberKeeper | None:
        """The keeper for the present term; None if this node does not lead."""
        if (change := self._raft.leader.value) is not self._change:
            self._change, self._keeper = change, NumberKeeper(self._extend) if self._raft.leads else None
        return self._keeper

    def _extend(self, request: TakeNumbers) -> None:
        self._sequences.offer(SequenceAsk(request, Reply()))

    def is_here(self) -> bool:
        """See `NumberSource`."""
        return self._raft.leads

    def take(self, counter: int, numbering: Numbering, count: int) -> Grant | None:
        """See `NumberSource`."""
        keeper = self.keeper()
        return None if keeper is None else keeper.take(counter, numbering, count)

    def ask(self, request: CounterRequest) -> Grant | SequenceState:
        """See `NumberSource`."""
        result: Grant | SequenceState = wait_for(request)
        return result

    def give_back(self, returned: ReturnNumbers) -> None:
        """See `NumberSource`."""
        if (keeper := self.keeper()) is not None:
            keeper.take_back(returned)
        elif (leader := self._raft.leader_id) is not None:
            self._requests.offer(AskNode(leader, returned, None))
