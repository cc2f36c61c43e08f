"""The simulation finds planted bugs outside Raft: in storage, machine, sessions, locks, client, proxy and protocols.

Bugs in Raft are in `tests/property/test_raft_mutants.py`. `make planted` prints how many seeds each bug here
takes. No test relies on what a particular seed does, since any change of timing changes that.
"""

from __future__ import annotations

import logging
import re
import sys
import traceback
from dataclasses import dataclass
from functools import cache
from types import ModuleType

import pytest
import structlog

import mynode.machine.machine
import mynode.relation.number_keeper
import mynode.session.arrival
import mynode.transactions.advisory
import mynode.transactions.gate
from mynode.actors.rpc_front.batcher import BatcherActor
from mynode.actors.rpc_front.lock_service import LockService
from mynode.actors.sql_session.actor import StatementRunner
from mynode.actors.state_machine.actor import StateMachineActor
from mynode.actors.state_machine.checkpointer import CheckpointerActor
from mynode.actors.state_machine.state_access import StateAccess
from mynode.base.disk.memory import MemoryFile
from mynode.base.tape import Tape
from mynode.client.conversation import Conversation
from mynode.client.lasting import LastingSession
from mynode.client.session import Session
from mynode.machine.machine import Machine
from mynode.machine.staging import Staging
from mynode.mvcc.overlay import OverlaidTree
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.writeset import WriteSet
from mynode.server.postgres.connection import PostgresConnection
from mynode.server.postgres.session import PostgresSession
from mynode.server.space.collector import Collector
from mynode.server.workers.branches import Router
from mynode.server.workers.deputy import Deputy
from mynode.server.workers.feed import Feed
from mynode.server.workers.follower import Follower
from mynode.server.workers.uplink import Uplink
from mynode.server.workers.worker import Worker
from mynode.session.autocommit import Autocommit
from mynode.session.batch import Batch
from mynode.session.data import SessionData
from mynode.session.listeners import Listener, Listeners
from mynode.storage.pages.checkpoint import PageCheckpoint
from mynode.storage.raft_log.log import RaftLog
from mynode.tools.verification.simulation.main import EVERYTHING, Focus, SimulationFailed, simulate
from mynode.transactions.advisory import AdvisoryLocks
from mynode.transactions.coordinator import Coordinator
from mynode.transactions.gate import Unapplied
from mynode.transactions.lock_client import LockClient
from mynode.transactions.lock_manager import LockManager
from mynode.transactions.lock_table import LockTable
from tests.support.examples import IS_SOAK
from tests.support.planted import plant

STEPS = 6
MAX_SEEDS = 200


@dataclass(frozen=True)
class Bug:
    """`right` in the source of a function of `owner` becomes `wrong`. The search runs with `focus`."""

    name: str
    owner: type | ModuleType
    function: str
    right: str
    wrong: str
    focus: Focus = EVERYTHING


def faulty(*workloads):
    return Focus(workloads)


def mild(*workloads):
    """A replay that fails needlessly only gives 40001, which other faults would excuse."""
    return Focus(workloads, is_mild=True)


def calm(*workloads):
    """Most bugs in locking only cause needless failures or waits, which a fault would excuse."""
    return Focus(workloads, is_calm=True)


def of_workers(*workloads, is_mild=False):
    return Focus(workloads, is_mild=is_mild, workers=2, only_workers=True)


LARGE = faulty("large transactions")
SESSIONS = faulty("sessions")
BUGS = {
    "storage": [
        Bug("acknowledged before it is durable", RaftLog, "_write_batch", "self._file.sync()", "pass"),
        Bug("no sync at all", MemoryFile, "sync", "self._content.sync()", "pass"),
        Bug(
            "the log is cut before the checkpoint is durable",
            CheckpointerActor,
            "_checkpoint",
            "await self._run_blocking(lambda: checkpoint.commit(self._is_much_unwritten))",
            "from mynode.actors.protocol import CutLog; index = checkpoint.applied_index; "
            "await self._raft.send(CheckpointDone(index, index)); await self._log_store.send(CutLog(index, index)); "
            "await trio.sleep(0.02); await self._run_blocking(checkpoint.commit)",  # a long sync
        ),
        Bug("a checkpoint points to pages that are not durable", PageCheckpoint, "commit", "self._file.sync()", "pass"),
        Bug("a term or vote is not written", RaftLog, "_encode", "persist.hard_state is not None", "False"),
    ],
    "workers": [  # in the order of the invariants of `mynode.server.workers`
        Bug(
            "a worker's new tree lacks the entries after its checkpoint",
            Follower,
            "_move_to",
            "while machine.applied_index < self._sent",
            "while False",
            of_workers("set"),
        ),
        Bug(
            "a worker reads without a read index",
            Uplink,
            "_open_fresh_view",
            "1_000 * self._clock() < head.fresh_until_ms",
            "True",
            Focus(("single registers", "set"), workers=2),
        ),
        Bug(
            "an answer overtakes its entries in a worker",
            Worker,
            "_handle",
            "self._follower.newest.value.version < version",
            "False",
            Focus(("single registers", "set"), workers=2),
        ),
        Bug("a worker's pages are reused", Feed, "add_base", "offset, held", "offset, None", of_workers("set")),
        Bug(
            "a session is placed anew while its worker has it",
            Router,
            "keep_only",
            "trunk.homes.keys() - sessions",
            "list(trunk.homes)",
            of_workers("held accounts"),
        ),
        Bug(
            "a dead worker keeps its locks",
            Deputy,
            "bury",
            "sorted(self._lockers)",
            "()",
            of_workers("counter"),
        ),
        Bug(
            "the requests of a dead worker get no answer",
            Router,
            "lose",
            "fork.add([encode_gone(session)])",
            "pass",
            of_workers("held accounts", is_mild=True),
        ),
    ],
    "machine": [
        Bug(
            "range reads are left out of validation", mynode.machine.machine, "conflict", "high in ranges", "high in ()"
        ),
        Bug(
            "reads of keys are left out of validation",
            mynode.machine.machine,
            "conflict",
            "newer(reads.keys,",
            "newer((),",
        ),
        Bug("a retry is applied twice", Machine, "_apply_once", "if earlier is not None", "if False"),
        Bug(
            "outcomes of a batch are not kept",
            Machine,
            "_apply_batch",
            "self._outcomes.store(editor, command.requests, version)",
            "pass",
        ),
        Bug(
            "validated against the state before the batch",
            Machine,
            "_validate_and_write",
            "self._staging.seen(editor)",
            "self._staging.seen(editor) if self._staging.overlays else self._engine.tree",
        ),
        Bug(
            "a block of numbers is not reserved",
            mynode.relation.number_keeper,
            "_storing",
            "transaction.put(counter_key(counter), state.record)",
            "pass",
            faulty("unique ids"),
        ),
    ],
    "session": [
        Bug("a scan forgets what it has read", Transaction, "_recorded", "walk.record(self._reads)", "pass"),
        Bug("ROLLBACK TO keeps the writes", WriteSet, "rollback_to", "self._restore(key, before)", "pass"),
        Bug(
            "a transaction does not see its own writes",
            Transaction,
            "get",
            "if key in writes.values",
            "if False",
        ),
        Bug(
            "a session stays in a transaction that its client gave up",
            SessionData,
            "follow",
            "self.end_block()",
            "return",
        ),
        Bug(
            "a write that found nothing is not confirmed",
            Autocommit,
            "_attempt",
            "if is_first and not",
            "if False and not",
            faulty("single registers"),
        ),
        Bug(
            "a read takes the node's own state",
            StateAccess,
            "ask_fresh_view",
            "if self.is_newest_fresh():",
            "if True:",
        ),
        Bug("a view is served too early", StateMachineActor, "_serve_views", "at_least <= applied_index", "True"),
    ],
    "batches": [
        Bug(
            "a short read takes the node's own state",
            StatementRunner,
            "_open_fresh_view",
            "session.round <= self.waits.confirmed",
            "True",
            faulty("single registers", "set"),
        ),
        Bug(
            "commits in one batch are not checked against each other",
            Batch,
            "_commit",
            "overwrites(shared.writes, reads)",
            "False",
            calm("write skew"),
        ),
        Bug(
            "a commit comes before those that have read what it writes",
            Batch,
            "_can_come_first",
            "not overwrites(writes, self._reads)",
            "True",
            calm("write skew"),
        ),
        Bug(
            "a batch succeeds despite a conflict",
            BatcherActor,
            "_settle",
            "self._try_again(task, batch, member, outcome if isinstance(outcome, TurnedAway) else None)",
            "self._answer(task, Settled(self._access.newest_view.version, member.request.result, {}, True))",
            calm("counter"),
        ),
        Bug(
            "a batch without writes takes the leader's own state",
            BatcherActor,
            "_propose",
            "self._access.ask_fresh_view(outcome)",
            "outcome.answer(self._access.newest_view)",
            faulty("single registers"),
        ),
    ],
    "lock table": [
        Bug("nobody waits", LockTable, "_must_wait", "is not None", "is self", calm("counter")),
        Bug("a release wakes nobody", LockTable, "release", "self._changed[key] = None", "pass", calm("counter")),
        Bug("a deadlock is not noticed", LockTable, "_enqueue", "self._deadlock(owner)", "[]", calm("transfers")),
        Bug(
            "a holder gets any stronger mode at once",
            LockTable,
            "_is_taken",
            "covers(owner.held.get(key, 0), modes)",
            "key in owner.held",
            calm("read committed"),
        ),
    ],
    "gate": [
        Bug("the gate lets everything pass", LockManager, "admit", "if locks:", "if False:", calm("counter")),
        Bug(
            "the gate ignores the parents of foreign keys",
            mynode.transactions.gate,
            "implied_locks",
            "dict.fromkeys(present, FOR_KEY_SHARE)",
            "{}",
            calm("constraints"),
        ),
        Bug(
            "a grant overlooks the last holder's entry",
            Unapplied,
            "index_for",
            "max(last, self._settled)",
            "self._settled",
            calm("counter"),
        ),
        Bug(
            "a free lock is taken although the last holder's entry is not applied",
            LockManager,
            "grant_at_once",
            "self._unapplied.index_for(locks) > applied",
            "False",
            calm("counter"),
        ),
    ],
    "failover": [
        Bug(
            "a new leader does not wait for declarations",
            LockManager,
            "__init__",
            "set(awaited)",
            "set()",
            calm("counter"),
        ),
        Bug(
            "held locks are not declared again",
            LockClient,
            "_declaration",
            "operations.append(Hold(session.holder, held))",
            "pass",
            calm("counter"),
        ),
        Bug(
            "waiting requests are not made again",
            LockClient,
            "_declaration",
            "if session.request is not None",
            "if False",
            calm("counter"),
        ),
        Bug(
            "a lost lock goes unnoticed at COMMIT",
            Coordinator,
            "final",
            "if not all_hold(guards, view)",
            "if False",
            faulty("counter"),
        ),
    ],
    "levels": [
        Bug(
            "a statement does not run again after its wait",
            Coordinator,
            "_is_valid",
            "if not needs.guard.holds(newest)",
            "if False",
            calm("counter"),
        ),
        Bug(
            "REPEATABLE READ moves to a newer view",
            Coordinator,
            "_may_restart",
            "may_move and ",
            "",
            calm("repeatable read"),
        ),
        Bug(
            "SKIP LOCKED forgets its ranges",
            Coordinator,
            "_all_reads",
            "reads.without(skipped)",
            "ReadSet()",
            calm("write skew with skip locked"),
        ),
    ],
    "advisory locks": [
        Bug(
            "a lock of the session is released at once",
            AdvisoryLocks,
            "settle",
            "self._counts[lock] <= 0",
            "True",
            calm("advisory locks"),
        ),
        Bug(
            "a revocation goes unnoticed",
            mynode.transactions.advisory,
            "is_revoked",
            "return view.",
            "return False and view.",
            faulty("advisory locks"),
        ),
    ],
    "notifications": [
        Bug(
            "a snapshot skips notifications silently",
            Listeners,
            "end_all",
            "listener.end(lost(why))",
            "pass",
            faulty("notifications", "bursts"),
        ),
        Bug(
            "notifications that are applied together are reversed",
            Listeners,
            "_deliver",
            "take(its_own)",
            "take(its_own[::-1])",
            faulty("notifications"),
        ),
    ],
    "large transactions": [
        Bug("validation overlooks what is not folded yet", Staging, "seen", "if self.overlays", "if False", LARGE),
        Bug("a scan overlooks what is not folded yet", OverlaidTree, "leaves", "if not overlays", "if True", LARGE),
        Bug("a fold overwrites later writes", Staging, "_write", "key not in later", "True", LARGE),
        Bug("a restart forgets what is not folded yet", Staging, "__init__", "overlays_of(tree)", "()", LARGE),
        Bug("abandoned parts stay", Collector, "_look", "await self._give_up_staged()", "pass", LARGE),
    ],
    "client": [
        Bug("a reply is taken for another's", Conversation, "roll_back", "self._replies, deque()", "(), self._replies"),
        Bug("a statement in flight is forgotten", LastingSession, "_next_move", "if each.sent_as", "if False"),
        Bug("no answer counts as not executed", Conversation, "_late", "elif self.is_in_doubt", "elif False"),
        Bug(
            "a COMMIT without an answer counts as rolled back",
            Session,
            "_without_answer",
            "kind is StatementKind.COMMIT and is_unknown",
            "False",
        ),
    ],
    "proxy": [
        Bug(
            "a replay's answers are not compared",
            LastingSession,
            "_replay",
            "entry.digest not in (None, digest_of(reply, earlier))",
            "False",
            faulty("counter", "transfers"),
        ),
        Bug(
            "a replay draws new values",
            Tape,
            "value",
            "if given and done < len(given) else",
            "if False else",
            mild("sessions"),
        ),
        Bug("a replay leaves out a statement", LastingSession, "_replay", "in entries:", "in entries[1:]:", SESSIONS),
        Bug(
            "a statement in flight is sent again unsettled",
            mynode.session.arrival,
            "_settle",
            "if not move.may_commit:",
            "if True:",
            SESSIONS,
        ),
        Bug(
            "the last node is not fenced",
            mynode.session.arrival,
            "_settle",
            "yield from store_error(submission, error, view, key, is_clean_up=True)",
            "None",
            SESSIONS,
        ),
        Bug("a session forgets its settings", mynode.session.arrival, "_take_over", "part.settings", "{}", SESSIONS),
        Bug(
            "advisory locks stay behind",
            AdvisoryLocks,
            "adopt",
            "if carried is None:",
            "if True:",
            SESSIONS,
        ),
        Bug(
            "a late move takes the locks",
            LockManager,
            "_adopt",
            "if self._has_moved_since(request.holder) or any(each.holder.sequence > sequence for each in former):",
            "if False:",
            faulty("held advisory locks"),
        ),
        Bug(
            "locks that no move takes over stay for ever",
            LockService,
            "_release_orphan",
            "self._client.release_all(pid)",
            "None",
            SESSIONS,
        ),
        Bug(
            "a new leader does not wait for replays",
            LockManager,
            "_is_recovering",
            "self._ticks < RECOVERY_TICKS",
            "False",
            mild("held jobs", "held accounts"),
        ),
        Bug(
            "a listener skips what it has missed",
            Listener,
            "resume",
            "self.take(missed)",
            "pass",
            faulty("notifications"),
        ),
    ],
    "protocols": [
        Bug("all connections share a session id", PostgresSession, "__init__", "random.randbytes(16)", "bytes(16)"),
        Bug("a script is not a transaction", PostgresConnection, "_run_script", "number == len(statements)", "True"),
        Bug("a pipeline is not a transaction", PostgresConnection, "_execute", "self._exchange.sync_follows()", "True"),
        Bug("a script is rolled back at its end", PostgresConnection, "_run_script", "commits=True", "commits=False"),
        Bug(
            "a pipeline is rolled back at its end",
            PostgresConnection,
            "_commit_implicit",
            "commits=True",
            "commits=False",
        ),
        Bug(
            "a failed commit at Sync is not reported",
            PostgresConnection,
            "_commit_implicit",
            "replies.error(failed.error)",
            "b''",
        ),
    ],
}
ALL = {bug.name: (layer, bug) for layer, bugs in BUGS.items() for bug in bugs}
OBVIOUS = ("nobody waits",)
"""Nearly every seed shows these, even in a short run. `make soak` searches for all."""


def finding(bug: Bug, seed: int, steps: int) -> str:
    """What the simulation of this seed says about the bug; empty if nothing."""
    with pytest.MonkeyPatch.context() as monkeypatch:
        plant(monkeypatch, bug.owner, bug.function, bug.right, bug.wrong)
        try:
            simulate(seed, steps, lambda _: None, focus=bug.focus)
        except SimulationFailed as failure:
            return ": ".join(str(failure).replace("\n\n", "\n").splitlines()[:2])[:160]
        except Exception as error:
            lines = "".join(traceback.format_exception(error)).splitlines()
            said = [line.strip(" |") for line in lines if re.match(r"[ |]*[\w.]+(Error|Failed|Violation)\b", line)]
            return said[-1] if said else lines[-1]
    return ""


@cache
def check_without_bug(seed: int, steps: int, focus: Focus) -> None:
    """A finding means nothing if the seed fails anyway."""
    simulate(seed, steps, lambda _: None, focus=focus)


def first_finding(bug: Bug, steps: int) -> tuple[int, str] | None:
    """How many seeds it takes to find the bug, and what the simulation says then."""
    for seed in range(1, MAX_SEEDS + 1):
        if said := finding(bug, seed, steps):
            assert not said.startswith(("AttributeError", "NameError")), f"the planted code is out of date: {said}"
            check_without_bug(seed, steps, bug.focus)
            return seed, said
    return None


def test_the_bugs_still_fit_the_code(subtests: pytest.Subtests) -> None:
    for name, (_, bug) in ALL.items():
        with subtests.test(name), pytest.MonkeyPatch.context() as monkeypatch:
            plant(monkeypatch, bug.owner, bug.function, bug.right, bug.wrong)


@pytest.mark.parametrize("name", ALL if IS_SOAK else OBVIOUS)
def test_a_planted_bug_is_found(name: str) -> None:
    _, bug = ALL[name]
    assert first_finding(bug, STEPS if IS_SOAK else 1)


def search(words: list[str]) -> None:
    """Print the first seed that shows each bug whose layer or name has one of the words; all if there are none."""
    structlog.configure(wrapper_class=structlog.make_filtering_bound_logger(logging.CRITICAL))
    for layer, bug in ALL.values():
        if not words or any(word in f"{layer} {bug.name}" for word in words):
            seed, said = first_finding(bug, STEPS) or (None, "not found")
            sys.stdout.write(f"| {layer} | {bug.name} | {seed} | {said} |\n")
            sys.stdout.flush()


if __name__ == "__main__":
    search(sys.argv[1:])
