"""An inbox is bounded, keeps the order of its messages, and loses none."""

import pytest
import trio
from trio.testing import assert_checkpoints, wait_all_tasks_blocked

from mynode.actors.inbox import Inbox
from mynode.base.errors import InvariantViolation


async def sleeping_owner(nursery, inbox):
    taken = []

    async def own():
        try:
            while True:
                taken.append(await inbox.drain())
        except trio.ClosedResourceError:
            taken.append("closed")

    nursery.start_soon(own)
    await wait_all_tasks_blocked()
    return taken


async def test_messages_wake_the_owner_once_and_closing_ends_it(nursery):
    inbox = Inbox(2)
    taken = await sleeping_owner(nursery, inbox)
    assert [inbox.offer(message) for message in "abc"] == [True, True, False]
    await wait_all_tasks_blocked()
    assert inbox.close() == []
    await wait_all_tasks_blocked()
    assert taken == [["a", "b"], "closed"]


async def test_only_messages_that_cannot_be_lost_use_the_reserve():
    inbox = Inbox(1, reserve=1)
    assert [inbox.offer("a"), inbox.offer("b"), inbox.post("c")] == [True, False, True]
    with pytest.raises(InvariantViolation):
        inbox.post("d")
    assert inbox.close() == ["a", "c"]
    assert not inbox.post("e")


async def test_a_cancelled_sleep_loses_nothing(autojump_clock):
    inbox = Inbox(1)
    with trio.move_on_after(1):
        await inbox.drain()
    assert inbox.post("a")
    with assert_checkpoints():
        assert await inbox.drain() == ["a"]


async def test_senders_that_wait_for_room_keep_their_order(nursery):
    inbox = Inbox(1)
    taken = await sleeping_owner(nursery, inbox)
    for number in range(20):
        await inbox.send(number)
    await wait_all_tasks_blocked()
    assert [number for batch in taken for number in batch] == list(range(20))
    assert len(inbox) == 0
    inbox.close()
    await wait_all_tasks_blocked()
