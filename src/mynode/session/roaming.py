"""The node's side of a roaming session: one that belongs to its client, and goes on at another node.

No node stores anything for that. With each reply, the session gives its client what has changed (`Trail`), sealed
(`session.tickets`). The client brings it to the next node (`session.arrival`), and replays the open transaction there
(`client.journal`).

Invariants:
- After a final reply, the client's newest ticket, opening and numbers describe the session.
- A replayed statement has no effect outside its transaction. Those of the original are in the ticket.
- A replay reads the original's version only as long as the transaction has neither written nor locked. Later reads may
  rely on a lock that was lost meanwhile, so they must give the same answers on the newest version.
"""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from hashlib import shake_256
from random import Random
from typing import Final, Protocol, override

from mynode.base.errors import NotProvenError
from mynode.base.frozen import replace
from mynode.base.ids import NodeId, SessionId, Version
from mynode.base.tape import Tape
from mynode.mvcc.history import historic_view, is_complete
from mynode.mvcc.locks import ACCESS_SHARE
from mynode.mvcc.view import ReadView
from mynode.relation.names import TEMPORARY
from mynode.session.api import Completion, Replay, Trail
from mynode.session.backends import Backend, SessionFacts
from mynode.session.cursors import Cursors
from mynode.session.settings import Settings
from mynode.session.tickets import Draws, Opening, Seal, Ticket, Transactional
from mynode.session.transaction_block import TransactionBlock
from mynode.transactions.coordinator import Level

ROAMING_SCHEMAS: Final = f"{TEMPORARY}_0_"
"""The names of their temporary schemas begin like this, and go on with the process id in eight hexadecimal digits."""
OPENING: Final = b"O"
NUMBERS: Final = b"N"
_RANDOM_BYTES: Final = 512


class Facts(SessionFacts, Protocol):
    """What `Roaming` reads of its session; see `session.data.SessionData`."""

    backend: Backend
    cursors: Cursors
    discarded: list[str]
    last_numbers: dict[int, int]
    own_names: frozenset[str]
    temporary: str | None

    @property
    def node_id(self) -> NodeId:
        """The session's node."""


def pid_of_schema(schema: str) -> int:
    """The process id in the name of a roaming session's temporary schema."""
    return int(schema.removeprefix(ROAMING_SCHEMAS)[:8], 16)


class TapedRandom(Random):
    """Random numbers of which only a seed is recorded. They depend on the seal's key, so no client can predict them."""

    def __init__(self, tape: Tape, seal: Seal, source: Random) -> None:
        self._tape, self._seal, self._source = tape, seal, source
        self._turn, self._key, self._left = -1, b"", b""

    @override
    def randbytes(self, n: int) -> bytes:
        if self._turn != self._tape.turns:
            self._turn, self._left = self._tape.turns, b""
            self._key = self._seal.digest(b"R", self._tape.value("seed", lambda: self._source.randbytes(16)))
        if len(self._left) < n:
            block = shake_256(self._key).digest(32 + max(n, _RANDOM_BYTES))
            self._key, self._left = block[:32], block[32:]
        taken, self._left = self._left[:n], self._left[n:]
        return taken

    @override
    def getrandbits(self, k: int, /) -> int:
        return int.from_bytes(self.randbytes((k + 7) // 8)) >> -k % 8

    @override
    def random(self) -> float:
        return (int.from_bytes(self.randbytes(7)) >> 3) * 2**-53


class Roaming:
    """A part of one `SessionData`, which it gets as an argument so that they form no cycle.

    Attributes:
        ticket: the newest one, or that with which the session has come.
        schemas: see `Ticket`.
        has_arrived: whether it may run statements. One that has come with a ticket must first be let in.
        has_settled: whether the next final reply is the outcome of the statement that the last node left unanswered.
        announced: the last statement that has called `arrival.announce_effect`.
        keeps_locks: whether locks may be held in its name although it does not know of any.
    """

    def __init__(self, ticket: Ticket, seal: Seal, now: Callable[[], datetime], random: Random) -> None:
        self.ticket, self.seal, self._now = ticket, seal, now
        self.tape = Tape()
        self.random = TapedRandom(self.tape, seal, random)
        self.schemas = ticket.schemas
        self.has_arrived = not ticket.credential and not ticket.node
        self.announced: tuple[SessionId, int] | None = None
        self.has_settled = self.keeps_locks = False
        self._replayed_version: Version = 0
        self._state: object = None
        self._temporary: str | None = None
        self._numbers: list[tuple[int, int]] = []
        self._block: TransactionBlock | None = None
        self._modes: tuple[str, bool] | None = None
        self._has_locked = self._has_snapshot = False
        self._impure_runs, self._entered_at = 0, ticket.entered_at

    # --- while a statement runs ---------------------------------------------------------------------------------------

    def clock(self) -> datetime:
        """The wall clock, as the statement reads it."""
        return self.tape.value("clock", self._now)

    def enter(self, version: Version) -> None:
        """The session has entered its database, at this version."""
        self._entered_at, self._state = version, None

    def next_schema(self) -> str:
        """The name of its next temporary schema. A later node can tell it, even if the client was not told."""
        unique = self.seal.digest(b"S", self.ticket.session, b"%d" % self.schemas)
        return f"{ROAMING_SCHEMAS}{self.ticket.pid:08x}{unique[:4].hex()}"

    def begin(self, sql: str, sealed: bytes | None) -> None:
        """A statement begins. Raises `NotProvenError` before the arrival, and for the draws of another statement."""
        if not self.has_arrived:
            raise NotProvenError("the session has not been let in")
        if sealed is None:
            return
        draws = self.seal.unsealed(self._purpose(sql), self.ticket.session, sealed, Draws) if sealed else None
        self.tape.given = {} if draws is None else dict(draws.recorded)
        self._replayed_version = 0 if draws is None else draws.version

    def snapshot(self, fresh: ReadView) -> ReadView:
        """The view on which the statement begins."""
        version = self._replayed_version
        return historic_view(fresh, version) if 0 < version < fresh.version and is_complete(fresh, version) else fresh

    def _purpose(self, sql: str) -> bytes:
        """Draws count only for the text that the client has sent, which for an EXECUTE is not the one that runs."""
        return self.seal.digest(b"D", sql.encode(errors="replace"))

    def _draws(self, sql: str, version: Version) -> bytes:
        if not (version or self.tape.recorded):
            return b""
        draws = Draws(version, list(self.tape.recorded.items()))
        return self.seal.sealed(self._purpose(sql), self.ticket.session, draws)

    # --- replies ------------------------------------------------------------------------------------------------------

    def trail_of_part(self, data: Facts, version: Version) -> Trail:
        """For the first part of a long result, from which a replay can continue it."""
        self.random.randbytes(0)  # Later rows may need the seed.
        is_free = data.block is None or not self._locks_anything(data, data.block)
        return Trail(draws=self._draws(data.backend.sql, version if is_free else 0))

    def trail(self, data: Facts, completion: Completion | None) -> Trail | None:
        """For the final reply; None if the client has nothing to learn."""
        block, tape, trail = data.block, self.tape, None
        if block is not None:
            trail = self._of_transaction(data, block, completion)
        self._block = block
        if tape.recorded or tape.given is not None or tape.is_incomplete:
            tape.clear()
            self._replayed_version = 0
        if (data.last_numbers or self._numbers) and (numbers := list(data.last_numbers.items())) != self._numbers:
            self._numbers = numbers
            trail = replace(trail or Trail(), numbers=self.seal.sealed(NUMBERS, self.ticket.session, numbers))
        is_same = data.state is self._state and data.temporary is self._temporary
        if is_same and not (data.advisory.is_used or self.ticket.locks or data.discarded or self.has_settled):
            return trail
        return self._with_ticket(data, trail) if self.has_arrived else None

    def _of_transaction(self, data: Facts, block: TransactionBlock, completion: Completion | None) -> Trail | None:
        is_new, opening = block is not self._block, None
        if is_new:
            self._modes, self._has_locked, self._has_snapshot, self._impure_runs = None, False, False, 0
        if (modes := (block.isolation, block.is_read_only)) != self._modes and block.can_time_out:
            self._modes, opening = modes, self.seal.sealed(OPENING, self.ticket.session, Opening(block.now, *modes))
        if is_new:
            return Trail(opening=opening, replay=Replay.BEGINS)
        version, coordinator = 0, block.coordinator
        is_pure, self._impure_runs = block.impure_runs == self._impure_runs, block.impure_runs
        if coordinator is not None and not self._locks_anything(data, block):
            takes_snapshots = coordinator.level is Level.READ_COMMITTED
            if takes_snapshots and is_pure and self._has_only_read(data, completion):
                return _NEEDLESS
            if takes_snapshots or not self._has_snapshot:
                version = coordinator.transaction.version
        self._has_snapshot = block.has_snapshot
        if self.tape.is_incomplete:
            return Trail(replay=Replay.IMPOSSIBLE)
        draws = self._draws(data.backend.sql, version)
        return Trail(opening=opening, draws=draws) if opening or draws else None

    def _locks_anything(self, data: Facts, block: TransactionBlock) -> bool:
        self._has_locked = self._has_locked or (
            (block.transaction is not None and bool(block.transaction.writes or block.transaction.writes.taken_id))
            or data.advisory.since is not None
            or any(modes != ACCESS_SHARE for modes in data.locks.held.values())
        )
        return self._has_locked

    def _has_only_read(self, data: Facts, completion: Completion | None) -> bool:
        """Whether a statement without an impure run is a query or a description that has left nothing behind."""
        is_query = completion is not None and completion.tag.startswith(("SELECT", "DESCRIBE"))
        return is_query and data.state is self._state and not (self.tape.recorded or data.cursors.by_name)

    def _with_ticket(self, data: Facts, trail: Trail | None) -> Trail | None:
        state, block = data.state, data.block
        self._state, self._temporary, settings = state, data.temporary, state.settings
        pending = _transactional(settings, data.temporary)
        before = data.discarded[0] if data.discarded else data.temporary
        ticket = replace(
            self.ticket,
            node=data.node_id,
            database=data.backend.database,
            entered_at=self._entered_at,
            committed=pending if block is None else _transactional(block.settings, before),
            pending=pending,
            initial=dict(settings.initial),
            defaults=dict(settings.defaults),
            prepared=dict(state.prepared),
            own_names=data.own_names,
            schemas=self.schemas,
            locks=data.advisory.carried(),
        )
        has_settled, self.has_settled = self.has_settled, False
        if ticket == self.ticket and not has_settled:
            return trail
        self.ticket, locks = ticket, ticket.locks
        return replace(
            trail or Trail(),
            ticket=self.seal.issued(ticket),
            has_locks=locks is not None,
            has_transaction_locks=locks is not None and bool(locks.of_transaction),
            is_bound=locks is not None or bool(pending.channels or pending.temporary),
            has_settled=has_settled,
        )


def _transactional(settings: Settings, temporary: str | None) -> Transactional:
    return Transactional(dict(settings.session), settings.channels, temporary)


_NEEDLESS: Final = Trail(replay=Replay.NEEDLESS)
