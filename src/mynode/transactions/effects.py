"""The effects that a transaction yields to the actor that runs it, and the answers that it gets."""

from __future__ import annotations

from collections.abc import Generator
from typing import Final, TypeAlias

from msgspec import Struct

from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId, ProposalId, Term, Version
from mynode.base.invariant import unreachable
from mynode.machine.commands import Command
from mynode.machine.outcomes import Outcome
from mynode.mvcc.locks import Locks
from mynode.mvcc.view import ReadView
from mynode.transactions.lock_messages import Holder, TurnedAway


class OpenView(Frozen):
    """Asks for the newest view of this node, at least of version `at_least`. No round trip. Result: a `ReadView`."""

    at_least: Version


class OpenFreshView(Frozen):
    """Asks for a view with every write that any node has acknowledged so far (read index). Result: a `ReadView`.

    If `since_arrival`, it is enough that the view has what was acknowledged before the statement reached this node.
    If it `takes_leaders_view`, the result may be a `LeadersView` instead.
    """

    since_arrival: bool = False
    takes_leaders_view: bool = False


SNAPSHOT: Final = OpenFreshView(since_arrival=True)
"""Asks for the view on which a statement begins."""


class Proof(Struct, eq=False):
    """That a node still led in this term, after it had handed out a `LeadersView`. The next round gives it."""

    term: Term
    is_given: bool = False


class LeadersView(Frozen):
    """A view that is fresh unless this node has been replaced as the leader; see `unconfirmed`."""

    view: ReadView
    proof: Proof


class Lock(Frozen):
    """Acquires locks, in their order. Result: a `ReadView` with all that their earlier holders committed, or `Busy`.

    The step gets `DeadlockError`, or `LockNotAvailableError` after `timeout_ms` in a queue (0: no limit). With
    `last_node`, it asks for `Adopt` instead, and if it `is_replay` for `Reacquire`.
    """

    holder: Holder
    locks: Locks
    timeout_ms: int
    last_node: NodeId | None = None
    is_replay: bool = False


class Propose(Frozen):
    """Puts a command into the raft log. Result: its `Outcome`, when it is applied on this node, or `TurnedAway`.

    `trace` is the proposal's id if it is traced; otherwise the node chooses one. If `is_clean_up`, the entry only makes
    an error final, so it is proposed even for a statement that was cancelled.
    """

    command: Command
    trace: ProposalId | None = None
    is_clean_up: bool = False


TransactionEffect: TypeAlias = OpenView | OpenFreshView | Lock | Propose
type Steps[T] = Generator[TransactionEffect, object, T]


def open_view(effect: OpenView | OpenFreshView) -> Steps[ReadView]:
    """Open a view of the data."""
    answer = yield effect
    return answer if isinstance(answer, ReadView) else unreachable(f"{effect} was answered with {answer}")


def offer(command: Command, *, is_clean_up: bool = False) -> Steps[Outcome | TurnedAway]:
    """Propose an entry that the gate may turn away."""
    answer = yield Propose(command, None, is_clean_up)
    if not isinstance(answer, (Outcome, TurnedAway)):
        unreachable(f"a proposal was answered with {answer}")
    return answer


def propose_command(command: Command, *, is_clean_up: bool = False) -> Steps[Outcome]:
    """Propose an entry that needs no locks. Returns its outcome."""
    outcome = yield from offer(command, is_clean_up=is_clean_up)
    return unreachable("the gate turns away only writes of keys") if isinstance(outcome, TurnedAway) else outcome
