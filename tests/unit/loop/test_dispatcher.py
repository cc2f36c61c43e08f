"""Actors take their turns in the task that has caused them, one at a time, and leave the event loop its share."""

from contextvars import ContextVar

import pytest
import trio
from trio.testing import wait_all_tasks_blocked

from mynode.actors.inbox import Inbox
from mynode.loop.dispatcher import MOST_TURNS, Dispatcher


async def served(nursery, dispatcher, turn, limit=8):
    """An inbox whose owner has had its first turn, which is left out."""
    inbox, turns = Inbox(limit, dispatcher=dispatcher), iter([lambda _: None])

    def take_turn(messages):
        return next(turns, turn)(messages)

    nursery.start_soon(inbox.serve, take_turn)
    await wait_all_tasks_blocked()
    return inbox


async def test_turns_follow_each_other_when_the_outermost_block_ends(nursery):
    dispatcher, seen = Dispatcher(), []

    def pass_on(messages):
        with dispatcher:
            second.post(len(messages))
        seen.append(messages)

    first, second = await served(nursery, dispatcher, pass_on), await served(nursery, dispatcher, seen.append)
    with dispatcher:
        with dispatcher:
            first.post("a")
        first.post("b")
        assert seen == []
    assert seen == [["a", "b"], [2]]


async def test_a_message_from_outside_a_block_wakes_the_owner(nursery):
    seen = []
    inbox = await served(nursery, Dispatcher(), seen.append, limit=2)
    assert [inbox.offer(message) for message in "abc"] == [True, True, False]
    assert seen == []
    await inbox.send("d")
    await wait_all_tasks_blocked()
    assert [message for turn in seen for message in turn] == ["a", "b", "d"]


async def test_no_turn_begins_during_a_wait_and_one_follows_it(nursery):
    dispatcher, seen, over = Dispatcher(), [], trio.Event()
    inbox = await served(
        nursery, dispatcher, lambda messages: seen.append(messages) or (over.wait if messages else None)
    )
    for message in "ab":
        with dispatcher:
            inbox.post(message)
        await wait_all_tasks_blocked()
    assert seen == [["a"]]
    over.set()
    await wait_all_tasks_blocked()
    assert seen == [["a"], ["b"], []]


async def test_actors_that_keep_each_other_busy_let_other_tasks_run(nursery):
    dispatcher, seen = Dispatcher(), []

    def again(messages):
        seen.extend(messages)
        if len(seen) < 5 * MOST_TURNS:
            inbox.post("again")

    inbox = await served(nursery, dispatcher, again)
    with dispatcher:
        inbox.post("first")
    assert len(seen) == MOST_TURNS
    await wait_all_tasks_blocked()
    assert len(seen) == 5 * MOST_TURNS


async def test_an_exception_ends_the_owner_even_if_it_is_cancelled_and_spares_the_sender():
    dispatcher = Dispatcher()

    async def run():
        async with trio.open_nursery() as nursery:
            inbox = await served(nursery, dispatcher, lambda messages: 1 / 0)
            nursery.cancel_scope.cancel()
            with dispatcher:
                inbox.post("a")
            sent.append(True)

    sent = []
    with pytest.RaisesGroup(ZeroDivisionError):
        await run()
    assert sent


async def test_a_turn_has_its_own_context_variables(nursery):
    dispatcher, variable, seen = Dispatcher(), ContextVar("variable", default="the owner's"), []
    inbox = await served(nursery, dispatcher, lambda _: seen.append(variable.get()))
    variable.set("the sender's")
    with dispatcher:
        inbox.post("a")
    assert seen == ["the owner's"]
