from __future__ import annotations

import msgpack
import pytest

from mynode.actors.ports import ClockReading, PeerMessage, TraceRequest, TraceResponse
from mynode.base.errors import ProtocolViolationError
from mynode.mvcc.locks import FOR_UPDATE
from mynode.raft.messages import TimeoutNow
from mynode.server.rpc.batches import pack_batches
from mynode.server.rpc.peer_codec import decode_peer_messages, encode_peer_messages
from mynode.session.batch_messages import (
    BatchAnswers,
    BatchedCommit,
    BatchedStatement,
    BatchRequests,
    Blocked,
    Lost,
    Returned,
    Settled,
)
from mynode.session.tracing import Point
from mynode.transactions.lock_messages import (
    Acquire,
    Busy,
    Deadlocked,
    Granted,
    Hold,
    Holder,
    LockAnswers,
    LockRequests,
    Queued,
    Release,
    TurnedAway,
)

SESSION = b"s" * 16
HOLDER = Holder(7, SESSION, 3)
LOCKS = {b"\2\0\0\0\1x": FOR_UPDATE}
COMMIT = BatchedCommit(SESSION, 3, 4, 5, (b"a",), ((b"b", None),), (b"c",), {b"a": b"1", b"d": None})
STATEMENT = BatchedStatement(SESSION, 3, 7, "UPDATE t SET a = ?", b"\x91\x01", (), (), b"context")
MESSAGES: list[PeerMessage] = [
    BatchRequests(2, 5, [(1, STATEMENT), (2, COMMIT)]),
    BatchAnswers(5, [(1, Settled(9, b"result", {4: 10}, True)), (2, Lost())]),
    BatchAnswers(5, [(3, Blocked(LOCKS, is_unsure=True)), (4, Returned(is_unsure=False))]),
    LockRequests(2, 5, 0, [Hold(HOLDER, LOCKS), Acquire(HOLDER, 1, LOCKS), Release(7, LOCKS), Release(7, None)]),
    LockAnswers(5, 0, 1, [Queued(1), Granted(1, 90), Busy(2, list(LOCKS)), Deadlocked(3, [7, 8])]),
    LockAnswers(5, None, 0, []),
    TurnedAway(b"\xff" * 12, LOCKS),
    ClockReading(1_700_000_000_000),
    TraceRequest((b"\xff" * 12,)),
    TraceResponse(((b"\xff" * 12, Point.SYNCED, 1_700_000_000_000_000),)),
]


def decode(messages: list[PeerMessage]) -> list[PeerMessage]:
    (batch,) = pack_batches(encode_peer_messages(messages), 1_000_000)
    return list(decode_peer_messages(batch))


@pytest.mark.parametrize("message", MESSAGES)
def test_a_message_comes_out_as_it_went_in(message: PeerMessage) -> None:
    assert decode([message]) == [message]


def test_the_unused_fields_of_the_last_release_are_ignored() -> None:
    sent = [(83, 2, 5, [], 0), (84, 5, [(4, (4, True, False))])]
    received = list(decode_peer_messages(msgpack.packb([(79, msgpack.packb(each)) for each in sent])))
    assert received == [BatchRequests(2, 5, []), BatchAnswers(5, [(4, Returned(is_unsure=True))])]


def test_messages_of_raft_and_of_the_batcher_share_a_frame() -> None:
    assert decode([MESSAGES[0], TimeoutNow(4), MESSAGES[1]]) == [TimeoutNow(4), *MESSAGES[:2]]


@pytest.mark.parametrize(
    "item",
    [
        (68, -1),
        (68, True),
        (73, [1]),
        (74, [(b"proposal", -1, 0)]),
        (79, 1),
        (79, b""),
        (79, b"\xc1"),
        (79, msgpack.packb((85, 1))),
        (79, msgpack.packb((80, 1, 1, 1, [(9,)]))),
        (99, 1),
    ],
)
def test_what_is_malformed_is_a_protocol_violation(item: tuple[object, ...]) -> None:
    with pytest.raises(ProtocolViolationError):
        decode_peer_messages(msgpack.packb([item]))
