"""START_REPLICATION: streams the changes of a logical slot to its consumer. Any node can do that.

    this node's journal ─► Decoder ─► sender ── changes, keepalives ─► consumer
    the slot in the log ◄─ keeper ◄── receiver ◄── its flushed position ──┘

| first byte | message, inside `CopyData` | then                                                                   |
|------------|----------------------------|------------------------------------------------------------------------|
| w          | a message of the plugin    | its position (8), the same again (8), the time (8), the message        |
| k          | keepalive                  | all is sent up to this position (8), the time (8), 1 to ask for "r" (1)|
| r          | the consumer's status      | written (8), flushed (8), applied (8), the time (8), 1 to ask for "k"  |

A node's journal has only committed entries, so a node that is behind sends late, but nothing wrong. The keeper ends the
stream if the node has lost its cluster, so that the consumer tries another.

Invariants: only the sender writes to the connection. The slot moves no further than the consumer has flushed, and than
this stream has sent. So after any failure, the consumer may get transactions again, but misses none.

The first keepalive leaves in one write with the start of the stream. Until PostgreSQL's apply worker has it, the worker
believes an older position than the slot's, and would end a table's first copy there, without the changes in between.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Generator
from contextlib import closing
from functools import partial
from math import inf
from struct import Struct
from typing import Final

import trio

from mynode.base.errors import MyNodeError, SnapshotTooOldError
from mynode.base.limits import KIB
from mynode.base.log import Log
from mynode.base.pausing import paced
from mynode.base.sql_errors import ObjectInUseError, PrerequisiteStateError
from mynode.mvcc.slots import Position, Slot, check_valid, current_position, find_slot
from mynode.relation.pgoutput import EPOCH_S, lsn_text
from mynode.server.postgres import replies
from mynode.server.postgres.exchange import SEND_BYTES, Exchange
from mynode.server.postgres.formats import binary_encoder
from mynode.server.postgres.long_work import in_turns
from mynode.server.postgres.replication_commands import Start
from mynode.server.postgres.requests import CopyData, CopyDone, SynchronizationLostError, Terminate
from mynode.server.postgres.session import PostgresSession
from mynode.server.replication.slot_client import SlotClient
from mynode.sql.execution.replication.decoding import Decoder
from mynode.sql.runtime.result import Notice

log = Log(__name__)

CONFIRM_S: Final = 0.2
"""A consumer's progress enters the log at most this often. A keepalive tells of skipped commits at most this often."""
CHECK_S: Final = 5.0
"""How often the keeper makes sure that the node has a leader, and that the user may still replicate."""
_GATHER_S: Final = 0.005
"""The commits of this time are sent together."""
_RELEASE_S: Final = 1.0
_OVERSHOOT: Final = 64 * KIB
"""Some consumers add the length of a message to its position."""
_COPY_BOTH: Final = replies.message(b"W", bytes(3))
_DATA: Final = Struct(">cIcQQq")
_KEEPALIVE: Final = Struct(">cQq?")
_STATUS: Final = Struct(">x8xQ16x?")


class ChangeStream:
    """One stream.

    Args:
        timeout_s: a consumer that is silent for this long is sent away; 0 for no limit.

    Attributes:
        sent: the transactions up to here are sent, or there is nothing to send of them.
        told, flushed: what the consumer knows of that, and what it has confirmed.
    """

    def __init__(self, exchange: Exchange, session: PostgresSession, slots: SlotClient, timeout_s: float) -> None:
        self._exchange = exchange
        self._session = session
        self._slots = slots
        self._timeout_s = timeout_s or inf
        self._out = bytearray()
        self._sent = self._told = self._flushed = 0
        self._heard_s = self._told_s = trio.current_time()
        self._is_asked = self._has_asked = self._is_ending = False
        self._error: BaseException | None = None
        self._sender_waits, self._keeper_waits = trio.CancelScope(), trio.CancelScope()

    async def run(self, slot: Slot, command: Start, check_user: Callable[[], Awaitable[None]]) -> None:
        """Stream until the consumer ends that. Raises `MyNodeError`, or `trio.BrokenResourceError` if it has left."""
        slot = await self._slots.acquire(slot, self._session.pid)
        try:
            decoder = await in_turns(SEND_BYTES, partial(self._decoder, slot, command))
            self._sent = self._told = decoder.position
            self._session.client.command = f"{command.tag} SLOT {slot.name} LOGICAL {lsn_text(command.position)}"
            self._exchange.replies += _COPY_BOTH + self._keepalive(decoder.position, asks=False)
            await self._exchange.flush()
            async with trio.open_nursery() as nursery:
                nursery.start_soon(self._until_error, self._receive)
                nursery.start_soon(
                    self._until_error, partial(self._keep, slot, decoder, check_user), nursery.cancel_scope
                )
                await self._until_error(partial(self._send, slot, decoder))
                nursery.cancel_scope.cancel()
            if self._error is not None:
                raise self._error
        finally:
            self._session.client.command = ""
            await self._release(slot)

    def _decoder(self, slot: Slot, command: Start) -> Decoder:
        position = current_position(self._slots.newest_view())
        if command.position > position + _OVERSHOOT:
            raise PrerequisiteStateError(
                f"requested starting point {lsn_text(command.position)} is ahead of this cluster's position "
                f"{lsn_text(position)}",
                hint="The consumer's position is from another database. Reset it, and copy the tables anew.",
            )
        start, reader, older = min(command.position, position), self._slots.reader(), self._slots.read_older
        return Decoder(reader, slot, start, command.options, read_older=older, binary=binary_encoder, warn=self._warn)

    def _warn(self, notice: Notice) -> None:
        self._out += replies.notice(notice)

    async def _until_error(self, work: Callable[[], Awaitable[None]], tasks: trio.CancelScope | None = None) -> None:
        """The sender ends between two messages, so that the consumer can read the error. If it does not read, `tasks`
        are cancelled."""
        try:
            await work()
        except (MyNodeError, trio.BrokenResourceError, trio.ClosedResourceError) as error:
            self._error = self._error or error
            self._end()
            if tasks is not None:
                await trio.sleep(_RELEASE_S)
                self._error = trio.BrokenResourceError("the consumer does not read")
                tasks.cancel()

    def _end(self) -> None:
        self._is_ending = True
        self._sender_waits.cancel()

    async def _release(self, slot: Slot) -> None:
        """If this fails, the next consumer finds that the holder is gone."""
        with trio.move_on_after(_RELEASE_S, shield=True):
            try:
                await self._slots.confirm(slot, self._flushed, releases=True)
            except MyNodeError as error:
                log.info("replication slot not released", slot=slot.name, reason=error.message)

    # --- the sender ---------------------------------------------------------------------------------------------------

    async def _send(self, slot: Slot, decoder: Decoder) -> None:
        self._is_asked = True
        while not self._is_ending:
            self._check_slot(slot)
            try:
                with closing(paced(self._decode(decoder))) as steps:
                    for _ in steps:
                        await self._flush(decoder.position)
                        await trio.lowlevel.checkpoint()
            except SnapshotTooOldError:
                self._check_slot(slot)
                raise
            await self._flush(decoder.position)
            await trio.sleep(_GATHER_S)
            await self._wait_for_entries(decoder)

    def _check_slot(self, known: Slot) -> None:
        slot = check_valid(known, find_slot(self._slots.newest_view().tree, known.name))
        if (slot.holder, slot.since_ms) != (known.holder, known.since_ms):
            raise ObjectInUseError(f'replication slot "{slot.name}" was taken over by PID {slot.holder}')

    def _decode(self, decoder: Decoder) -> Generator[None]:
        """Decode all that this node has. Yields when there is enough to send."""
        view = self._slots.newest_view()
        messages, now_us = decoder.messages(view.version, current_position(view)), self._now_us()
        del view
        for position, _, data in messages:
            self._out += _DATA.pack(b"d", _DATA.size - 1 + len(data), b"w", position, position, now_us)
            self._out += data
            if position == decoder.position:
                self._told = position
            if len(self._out) > SEND_BYTES:
                yield
            if self._is_ending:
                return

    async def _flush(self, position: Position) -> None:
        """Send what is decoded, which is all up to this position, and a keepalive if one is due."""
        self._session.check_cancelled()
        self._sent, now_s = position, trio.current_time()
        asks = not self._has_asked and now_s >= self._heard_s + self._timeout_s / 2
        if asks or self._is_asked or (position > self._told and now_s >= self._told_s + CONFIRM_S):
            self._out += self._keepalive(position, asks=asks)
            self._told, self._told_s, self._is_asked = position, now_s, False
            self._has_asked |= asks
        if self._out:
            data, self._out = self._out, bytearray()
            await self._exchange.send(data)

    async def _wait_for_entries(self, decoder: Decoder) -> None:
        ask_s = inf if self._has_asked else self._heard_s + self._timeout_s / 2
        tell_s = self._told_s + CONFIRM_S if self._sent > self._told else inf
        with trio.move_on_at(min(ask_s, tell_s, trio.current_time() + CHECK_S)) as self._sender_waits:
            if not (self._is_asked or self._is_ending):
                await self._slots.view_of(decoder.version + 1)

    def _keepalive(self, position: Position, *, asks: bool) -> bytes:
        return replies.copy_data(_KEEPALIVE.pack(b"k", position, self._now_us(), asks))

    def _now_us(self) -> int:
        return 1000 * (self._slots.now_ms() - 1000 * EPOCH_S)

    # --- the receiver and the keeper ----------------------------------------------------------------------------------

    async def _receive(self) -> None:
        while True:
            match await self._exchange.next_request():
                case CopyData(data) if data[:1] == b"r" and len(data) >= _STATUS.size:
                    flushed, asks = _STATUS.unpack_from(data)
                    self._heard_s, self._has_asked = trio.current_time(), False
                    if (flushed := min(flushed, self._sent)) > self._flushed:
                        self._flushed = flushed
                        self._keeper_waits.cancel()
                    if asks:
                        self._is_asked = True
                        self._sender_waits.cancel()
                case CopyData(data) if data[:1] == b"h":  # Feedback of a hot standby.
                    self._heard_s = trio.current_time()
                case CopyDone():
                    return self._end()
                case None | Terminate():
                    raise trio.BrokenResourceError("the consumer has left")
                case _:
                    raise SynchronizationLostError("unexpected message from the consumer of a replication slot")

    async def _keep(self, slot: Slot, decoder: Decoder, check_user: Callable[[], Awaitable[None]]) -> None:
        confirmed, check_s = 0, trio.current_time() + CHECK_S
        while True:
            with trio.move_on_at(min(check_s, self._heard_s + self._timeout_s)) as self._keeper_waits:
                if self._flushed == confirmed:
                    await trio.sleep_forever()
            if self._flushed > confirmed:
                await self._slots.confirm(slot, confirmed := self._flushed, read=decoder.version)
            if trio.current_time() >= self._heard_s + self._timeout_s:
                raise SynchronizationLostError("terminating walsender process due to replication timeout")
            if trio.current_time() >= check_s:
                await check_user()
                check_s = trio.current_time() + CHECK_S
            await trio.sleep(CONFIRM_S)
