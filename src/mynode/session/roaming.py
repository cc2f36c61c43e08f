"""The node's side of a roaming session: one that belongs to its client, and goes on at another node.

No node stores anything for that. With each reply, the session gives its client what has changed (`Trail`), sealed
(`session.tickets`). The client brings it to the next node (`session.arrival`), and replays the open transaction there
(`client.journal`).

Invariants:
- After a final reply, the client's newest ticket, opening and numbers describe the session.
- A replayed statement has no effect outside its transaction. Those of the original are in the ticket.
- A replay reads the original's version only as long as the transaction has neither written nor locked. Later reads may
  rely on a lock that was lost meanwhile, so they must give the same answers on the newest version. Advisory locks do
  not count here, because no transaction goes on without them.

The client is not trusted, and can run a transaction on several nodes at once. So draws serve only a faithful replay:
- They are sealed for one transaction and one request, with its parameters. A run takes them in their order, and once.
- A statement that can write has a seed of its own kind, the *secret*, and its draws have a digest of the rows that it
  has written. If a replay with that secret writes other rows, its client learns only 40001. Each role gets other random
  numbers from a seed. Clock readings and sequence numbers have no such digest, so that their rows may change.
- Of all the runs that share draws, at most one commits: its entry validates that the session has committed nothing
  since the transaction first began. Outside a transaction, a statement with draws cannot write.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from datetime import datetime
from hashlib import blake2b, shake_256
from random import Random
from typing import Final, Protocol, override

from mynode.base.errors import NodeBusyError, NotProvenError
from mynode.base.frozen import replace
from mynode.base.ids import NodeId, SessionId, Version
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import SerializationFailureError, SqlError
from mynode.base.tape import Tape, other_course
from mynode.machine.outcomes import horizon, last_outcome, outcome_key
from mynode.mvcc.history import historic_view, is_complete
from mynode.mvcc.keyspace import ADVISORY, ROWS, TABLE_BYTES
from mynode.mvcc.locks import ACCESS_SHARE
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import WriteSet
from mynode.relation.long_values import any_pointing, by_content
from mynode.relation.names import TEMPORARY
from mynode.relation.roles import Identity, identity
from mynode.session.api import FIRST_LOCK, Completion, Replay, StatementRequest, Trail, TransactionStatus
from mynode.session.backends import Backend, SessionFacts
from mynode.session.cursors import Cursors
from mynode.session.settings import Settings
from mynode.session.steps import Steps, encode_result
from mynode.session.tickets import Draws, Opening, Seal, Ticket, Transactional, TransactionModes
from mynode.session.transaction_block import TransactionBlock
from mynode.transactions.coordinator import Coordinator, Level
from mynode.values.packing import pack, pack_each

ROAMING_SCHEMAS: Final = f"{TEMPORARY}_0_"
"""The names of their temporary schemas begin like this, and go on with the process id in eight hexadecimal digits."""
OPENING: Final = b"O"
NUMBERS: Final = b"N"
TAKEN_INDEX: Final = "taken index"
"""The fact on the tape of the statement in which a transaction has taken its id."""
_OF_QUERIES: Final = frozenset((ACCESS_SHARE,))
_RANDOM_BYTES: Final = 512
_SEED: Final = "seed"
_SECRET: Final = "secret"
_WRITTEN: Final = "written"
_BUSY: Final = "busy"
_FREE: Final = "free"
_LAST_NUMBERS: Final = "last numbers"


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


def fence(uncommitted: Opening | None = None) -> NodeBusyError:
    """The outcome of a statement that a move has prevented. It can attest that a transaction has not committed."""
    detail = None if uncommitted is None else f"Its transaction {uncommitted.sequence} is open."
    return NodeBusyError("the session has moved to another node", detail=detail)


def has_ended() -> SerializationFailureError:
    """The error for a transaction of which another run may have committed."""
    return SerializationFailureError(
        "the transaction was rolled back: its session has gone on without it", hint="Run the whole transaction again."
    )


def is_uncommitted(view: ReadView, session: SessionId, opening: Opening) -> bool:
    """Whether the session has certainly committed nothing since this transaction began."""
    return horizon(view.tree) <= opening.version and _uncommitted_since(view, session, opening) is not None


def _uncommitted_since(view: ReadView, session: SessionId, opening: Opening) -> Version | None:
    """The version of the session's last outcome, or 0. None if that may be, or hide, a commit of the transaction."""
    if (last := last_outcome(view, session)) is None:
        return 0
    sequence, outcome = last
    return outcome.version if sequence <= opening.sequence or outcome.result == encode_result(fence(opening)) else None


def _digest_of_rows(writes: WriteSet, savepoint: int) -> bytes:
    hash_ = blake2b(digest_size=16)
    for keys, values in writes.rows_since(savepoint):
        pause_if_due()
        rows: Iterable[object] = zip(keys, values, strict=True)
        if any_pointing(filter(None, values)):
            rows = [(key, value and by_content(writes, key, value)) for key, value in zip(keys, values, strict=True)]
        hash_.update(b"".join(pack_each(rows)))
    return hash_.digest()


class TapedRandom(Random):
    """Random numbers of which only a seed is recorded. They depend on the seal's key, so no client can predict them.

    Attributes:
        kind: that of the next seed on the tape.
    """

    def __init__(self, tape: Tape, seal: Seal, source: Random) -> None:
        self._tape, self._seal, self._source = tape, seal, source
        self._turn, self._seed, self._key, self._left = -1, b"", b"", b""
        self._identity: Identity | None = None
        self._switches = 0
        self.kind = _SEED

    @override
    def randbytes(self, n: int) -> bytes:
        if self._turn != self._tape.turns:
            self._turn, self._identity, self._switches = self._tape.turns, None, 0
            self._seed = self._tape.value(self.kind, lambda: self._source.randbytes(16))
        if (who := identity()) != self._identity:
            self._identity, self._left, self._switches = who, b"", self._switches + 1
            self._key = self._seal.digest(b"R", self._seed, pack((self._switches, *who)))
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
        told_numbers: what `currval` returns, as far as the client has been told.
        announced: the last statement that has called `arrival.announce_effect`.
        repetition: the number of the statement that repeats the unanswered one, and that of its first attempt.
        keeps_locks: whether locks may be held in its name although it does not know of any.
        has_other_runs: whether its transaction is a replay, or has given its client draws for one.
    """

    def __init__(self, ticket: Ticket, seal: Seal, now: Callable[[], datetime], random: Random) -> None:
        self.ticket, self.seal, self._now = ticket, seal, now
        self.tape = Tape()
        self.random = TapedRandom(self.tape, seal, random)
        self.schemas = ticket.schemas
        self.has_arrived = not ticket.credential and not ticket.node
        self.repetition = 0, 0
        self.announced: tuple[SessionId, int] | None = None
        self.has_settled = self.keeps_locks = False
        self._replayed_version: Version = 0
        self._state: object = None
        self._temporary: str | None = None
        self._cursors: tuple[str, ...] = ()
        self._reloads, self._taken = False, 0
        self.told_numbers: list[tuple[int, int]] = []
        self._block: TransactionBlock | None = None
        self._has_locked = self._has_told_locks = self._has_snapshot = False
        self._impure_runs, self._entered_at = 0, ticket.entered_at
        self.has_other_runs = False
        self._opening: Opening | None = None
        self._resumed: TransactionBlock | None = None
        self._request: StatementRequest | None = None
        """The running statement as the client has sent it, which for an EXECUTE is not the one that runs."""
        self._ordinal = self._last_ordinal = 0
        """Of the draws that the running statement was given, or 0; and of the last ones in this run."""
        self._secrets = 0
        """How many secrets the statement had drawn before its last run."""
        self._written: bytes | None = None
        """The digest of that run; None if it has drawn no secret."""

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

    def resume(self, block: TransactionBlock, opening: Opening) -> None:
        """The block is another run of this transaction."""
        self._resumed, self._opening = block, opening

    def begin(self, request: StatementRequest, block: TransactionBlock | None) -> None:
        """A statement begins.

        Raises:
            NotProvenError: before the arrival, and for the draws of another statement or transaction.
            SerializationFailureError: for draws that come twice, or too late.
        """
        if not self.has_arrived:
            raise NotProvenError("the session has not been let in")
        self._request, self._ordinal = request, 0
        if request.draws is None:
            return
        self.tape.given, self._replayed_version = {}, 0
        if not request.draws:
            return
        draws = self.seal.unsealed(self._purpose(request, block), self.ticket.session, request.draws, Draws)
        if block is not None:
            if block is not self._resumed or not self._last_ordinal < draws.ordinal < block.number:
                raise other_course()
            self._ordinal = self._last_ordinal = draws.ordinal
        self.tape.play(draws.recorded)
        self._replayed_version = draws.version

    def after_failure(self, data: Facts) -> None:
        """A statement begins in a failed transaction.

        The replay of one that was cancelled or has timed out only fails, and takes no number. So `currval` gets its
        values from the next statement's tape, or from the client if the replay is over.
        """
        tape = self.tape
        if tape.given is None and data.block is self._resumed:
            data.last_numbers = dict(self.told_numbers)
        if tape.original(_LAST_NUMBERS) or (tape.given is None and data.last_numbers):
            data.last_numbers = dict(tape.value(_LAST_NUMBERS, lambda: list(data.last_numbers.items())))

    def watched[T](
        self, work: Callable[[Transaction], T], transaction: Transaction, block: TransactionBlock | None
    ) -> T:
        """One run of a statement that can write. All its runs must be within `checked`."""
        tape, writes, has_failed = self.tape, transaction.writes, True
        savepoint, self._secrets = writes.savepoints - 1, len(tape.recorded.get(_SECRET, ()))
        self.random.kind, self._written, notes = _SECRET, None, transaction.notes
        if tape.given:
            if busy := tape.original(_BUSY):  # Their holders may have gone since, and this transaction may have them.
                notes.busy = {*notes.busy, *busy}
            if free := tape.original(_FREE):  # A worker keeps its job, even if a more urgent one has come.
                notes.free = set(free)
        try:
            result, has_failed = work(transaction), False
        finally:
            self.random.kind = _SEED
            tape.turns += 1
            refused = () if notes.scopes is None else notes.scopes.refused
            if block is not None and (notes.busy or notes.skipped or refused):  # A loop may have got some in the end.
                met = [key for key in notes.busy if _may_have_met(transaction.view, key)]
                tape.note(_BUSY, {*met, *notes.skipped, *refused} - notes.wanted.keys())
            if notes.skips_locked and notes.statements <= 1 and _reads_committed(block):
                tape.note(_FREE, (b"", *notes.wanted))  # The empty key is there even if it has found no row.
            if _SECRET in tape.recorded and len(tape.recorded[_SECRET]) > self._secrets:
                self._written = b"failed"
                if not has_failed:  # A write outside a transaction is never replayed.
                    self._written = b"" if block is None and writes else _digest_of_rows(writes, savepoint)
        return result

    def checked[T](self, runs: Steps[T]) -> Steps[T]:
        """Raises `SerializationFailureError` instead of the answer, if a given secret has served for other rows."""
        self._written = None
        try:
            result = yield from runs
        except SqlError:
            self._note_written()  # The error may quote a row.
            raise
        self._note_written()
        return result

    def _note_written(self) -> None:
        if (written := self._written) is None:
            return
        tape, index, self._written = self.tape, self._secrets, None
        given = tape.given or {}
        if index < len(given.get(_SECRET, ())) and [index, written] not in given.get(_WRITTEN, ()):
            tape.is_incomplete = True  # The secret must not be sealed again.
            raise other_course() from None
        tape.recorded.setdefault(_WRITTEN, []).append([index, written])

    def commit_once(self, coordinator: Coordinator, sequence: int, view: ReadView) -> None:
        """If `has_other_runs`, call this before the COMMIT with this number. Raises `SerializationFailureError`."""
        session, opening = self.ticket.session, self._opening
        if opening is None or sequence <= opening.sequence:
            raise has_ended()
        is_forgotten = self._block is self._resumed and horizon(view.tree) > opening.version
        if is_forgotten or (since := _uncommitted_since(view, session, opening)) is None:
            raise has_ended()
        coordinator.rely_on(outcome_key(session), since, view)

    def other_modes(self, block: TransactionBlock) -> TransactionModes | None:
        """The modes of the open transaction, unless its opening has them."""
        modes = block.isolation, block.is_read_only, block.is_deferrable
        return None if self._opening is not None and self._opening.modes == modes else modes

    def snapshot(self, fresh: ReadView) -> ReadView:
        """The view on which the statement begins."""
        version = self._replayed_version
        return historic_view(fresh, version) if 0 < version < fresh.version and is_complete(fresh, version) else fresh

    def _purpose(self, request: StatementRequest, block: TransactionBlock | None, runs: int | None = None) -> bytes:
        """Draws count only for this transaction, this text, and the parameters of so many runs."""
        opening = None if block is None else self._opening
        more = request.more if runs is None else request.more[: runs - 1]
        content = opening and (opening.sequence, opening.now), request.sql, request.parameters, more
        try:
            return self.seal.digest(b"D", pack(content))
        except OverflowError, TypeError, ValueError:  # Only a client in the node's process can send such values.
            return self.seal.digest(b"D", ascii(content).encode())

    def _draws(self, data: Facts, request: StatementRequest, version: Version, runs: int | None = None) -> bytes:
        if data.block is not None and data.backend.taken != self._taken:  # Only a statement's first run takes it.
            self.tape.note(TAKEN_INDEX, (data.backend.taken,))
        if not (version or self.tape.recorded):
            return b""
        if self._request is not None and self._request.sequence == request.sequence:
            request = self._request
        # A run takes no ordinal from its own number on, and so none of the draws that it has made itself.
        ordinal = self._ordinal or max(request.sequence, 0 if data.block is None else data.block.number)
        self.has_other_runs |= bool(self.tape.recorded)
        draws = Draws(ordinal, version, self.tape.pages())
        return self.seal.sealed(self._purpose(request, data.block, runs), self.ticket.session, draws)

    # --- replies ------------------------------------------------------------------------------------------------------

    def trail_of_part(self, data: Facts, request: StatementRequest, version: Version) -> Trail:
        """For the first part of a long result, from which a replay can continue it."""
        self.random.randbytes(0)  # Later rows may need the seed.
        is_free = data.block is None or not self._locks_anything(data, data.block)
        return Trail(draws=self._draws(data, request, version if is_free else 0))

    def trail(self, data: Facts, request: StatementRequest, completion: Completion | None) -> Trail | None:
        """For the final reply; None if the client has nothing to learn."""
        block, tape, trail = data.block, self.tape, None
        if block is not self._block:
            trail, self._block = None if block is None else self._begin_transaction(data, block, request), block
            self._resumed = None if block is None else self._resumed
        elif block is not None and (
            not self._has_told_locks or tape.recorded or tape.is_incomplete or data.backend.taken != self._taken
        ):
            trail = self._of_transaction(data, block, request, completion)
        self._request, self._ordinal, self._taken = None, 0, data.backend.taken
        if tape.recorded or tape.given is not None or tape.is_incomplete:
            tape.clear()
            self._replayed_version = 0
        if (data.last_numbers or self.told_numbers) and [*data.last_numbers.items()] != self.told_numbers:
            trail = self._with_numbers(data, request, trail)
        is_same = data.state is self._state and data.temporary is self._temporary
        if data.cursors.by_name or self._cursors or data.needs_defaults is not self._reloads:
            is_same = is_same and (data.cursors.held_names(), data.needs_defaults) == (self._cursors, self._reloads)
        if is_same and not (data.advisory.is_used or self.ticket.locks or data.discarded or self.has_settled):
            return trail
        return self._with_ticket(data, trail, is_move=request.move is not None) if self.has_arrived else None

    def _with_numbers(self, data: Facts, request: StatementRequest, trail: Trail | None) -> Trail | None:
        """A replay passes through older numbers. The client keeps the newest ones, in case that it fails."""
        if data.block is not None and (request.draws is not None or request.move is not None):
            return trail
        self.told_numbers = numbers = list(data.last_numbers.items())
        return replace(trail or Trail(), numbers=self.seal.sealed(NUMBERS, self.ticket.session, numbers))

    def _begin_transaction(self, data: Facts, block: TransactionBlock, request: StatementRequest) -> Trail:
        if block.began is None and self._resumed is not None:  # Its replay has failed. That undoes no `nextval`.
            data.last_numbers = dict(self.told_numbers)
        self._has_locked, self._has_snapshot, self._impure_runs = False, False, 0
        self.has_other_runs, self._last_ordinal, self._has_told_locks = block is self._resumed, 0, False
        if not self.has_other_runs:
            view, self._resumed = data.backend.newest_view(), None
            version = 0 if view is None else view.version
            self._opening = Opening(
                block.now, block.isolation, block.is_read_only, request.sequence, version, block.is_deferrable
            )
        opening = self.seal.sealed(OPENING, self.ticket.session, self._opening) if block.can_time_out else None
        return Trail(opening=opening, replay=Replay.BEGINS)

    def _of_transaction(
        self, data: Facts, block: TransactionBlock, request: StatementRequest, completion: Completion | None
    ) -> Trail | None:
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
        draws = self._draws(data, request, version, None if completion is None else completion.runs)
        if self._has_locked and not self._has_told_locks and coordinator is not None:
            self._has_told_locks = True
            return Trail(draws, opening=FIRST_LOCK)
        return Trail(draws) if draws else None

    def _locks_anything(self, data: Facts, block: TransactionBlock) -> bool:
        if not self._has_locked and block.transaction is not None:
            self._has_locked = bool(block.transaction.writes or block.transaction.writes.taken_id)
        if not (self._has_locked or _OF_QUERIES.issuperset((held := data.locks.held).values())):
            self._has_locked = any(modes != ACCESS_SHARE and key[:1] != ADVISORY for key, modes in held.items())
        return self._has_locked

    def _has_only_read(self, data: Facts, completion: Completion | None) -> bool:
        """Whether a statement without an impure run is a query or a description that has left nothing behind."""
        is_query = completion is not None and completion.tag.startswith(("SELECT", "DESCRIBE"))
        return is_query and data.state is self._state and not data.cursors.by_name

    def _with_ticket(self, data: Facts, trail: Trail | None, *, is_move: bool) -> Trail | None:
        """The reply to a move has one even if it is unchanged: by its trail, both ends know that signals may follow."""
        state, block = data.state, data.block
        self._state, self._temporary, settings = state, data.temporary, state.settings
        self._cursors, self._reloads = data.cursors.held_names(), data.needs_defaults
        locks = data.advisory.carried()
        only_locks = locks is not None and bool(locks.of_transaction) and not self._cursors and _only_locks(data)
        pending = committed = _transactional(settings, data.temporary, self._cursors)
        if block is not None:
            before = data.discarded[0] if data.discarded else data.temporary
            committed = _transactional(block.settings, before, tuple(filter(data.cursors.outlives, self._cursors)))
        ticket = replace(
            self.ticket,
            node=data.node_id,
            database=data.backend.database,
            entered_at=self._entered_at,
            committed=committed,
            pending=pending,
            initial=dict(settings.initial),
            defaults=dict(settings.defaults),
            prepared=dict(state.prepared),
            own_names=data.own_names,
            schemas=self.schemas,
            locks=locks,
            only_locks=only_locks,
            reloads=self._reloads,
        )
        has_settled, self.has_settled = self.has_settled, False
        if ticket == self.ticket and not is_move:
            return trail
        self.ticket = ticket
        return replace(
            trail or Trail(),
            ticket=self.seal.issued(ticket),
            has_locks=locks is not None,
            has_transaction_locks=locks is not None and bool(locks.of_transaction),
            is_bound=locks is not None or bool(pending.channels or pending.temporary or pending.cursors),
            has_settled=has_settled,
        )


def _only_locks(data: Facts) -> bool:
    """Whether the open transaction has written nothing, and ends only when its client says so."""
    block = data.block
    if block is None or block.transaction is None or block.status is not TransactionStatus.OPEN:
        return False
    return not (block.transaction.writes or data.state.settings.effective.idle_timeout_ms)


def _reads_committed(block: TransactionBlock | None) -> bool:
    return block is not None and block.coordinator is not None and block.coordinator.level is Level.READ_COMMITTED


def _may_have_met(view: ReadView, busy: bytes) -> bool:
    """The leader also names rows that others are inserting. A replay that skipped them would not validate them."""
    return busy[:1] != ROWS or len(busy) == TABLE_BYTES or view.get(busy) is not None


def _transactional(settings: Settings, temporary: str | None, cursors: tuple[str, ...]) -> Transactional:
    return Transactional(dict(settings.session), settings.channels, temporary, cursors)


_NEEDLESS: Final = Trail(replay=Replay.NEEDLESS)
