"""Which commands go, wait or are refused, by the room of three nodes whose reserve is 16 MiB."""

import pytest

from mynode.actors.state_machine.room import AMPLE, Room, Verdict, verdict
from mynode.base.limits import MIB
from mynode.machine.demands import Purpose
from mynode.server.rpc.peer_codec import decode_peer_messages, encode_peer_batch


def room(now, soon=None, **flags):
    return Room(now * MIB, (soon or now) * MIB, 16 * MIB, **flags)


@pytest.mark.parametrize(
    ("rooms", "purpose", "expected"),
    [
        ([room(17)] * 3, Purpose.GROWTH, Verdict.GO),
        ([room(17, is_full=True)] * 3, Purpose.GROWTH, Verdict.REFUSE),
        ([room(15), room(15), AMPLE], Purpose.GROWTH, Verdict.REFUSE),
        ([room(2), AMPLE, AMPLE], Purpose.GROWTH, Verdict.GO),
        ([room(2), AMPLE], Purpose.GROWTH, Verdict.REFUSE),
        ([room(2, 20), AMPLE, AMPLE], Purpose.GROWTH, Verdict.WAIT),
        ([room(10)] * 3, Purpose.UPKEEP, Verdict.GO),
        ([room(7)] * 3, Purpose.UPKEEP, Verdict.REFUSE),
        ([room(7)] * 3, Purpose.DELETION, Verdict.GO),
        ([room(2), room(7), room(7)], Purpose.DELETION, Verdict.REFUSE),
        ([room(2, is_left_behind=True), room(7), room(7)], Purpose.DELETION, Verdict.GO),
    ],
)
def test_verdicts(rooms, purpose, expected):
    assert verdict(rooms, 2, purpose, MIB) is expected


def test_a_room_reaches_the_other_nodes():
    sent = (room(-3, 5, is_full=True), AMPLE)
    assert decode_peer_messages(encode_peer_batch(sent)) == sent
