"""Many who ask at the same time, one question."""

from __future__ import annotations

import trio
from trio.testing import MockClock

from mynode.server.node.reports import SharedAsk


class Slow:
    """Takes a second for each answer, which is the number of the question."""

    def __init__(self) -> None:
        self.asked = 0

    async def __call__(self) -> int:
        self.asked += 1
        number = self.asked
        await trio.sleep(1)
        return number


async def test_a_flood_of_calls_is_two_questions(autojump_clock: MockClock) -> None:
    slow, answers = Slow(), list[int]()
    ask = SharedAsk(slow)

    async def call() -> None:
        answers.append(await ask())

    async with trio.open_nursery() as nursery:
        nursery.start_soon(call)
        await trio.sleep(0.5)
        for _ in range(1_000):
            nursery.start_soon(call)
    assert answers == [1, *[2] * 1_000], "what was asked before they came tells them nothing"
    assert slow.asked == 2
    assert await ask() == 3


async def test_who_gives_up_leaves_the_question_to_the_next(autojump_clock: MockClock) -> None:
    ask = SharedAsk(Slow())
    async with trio.open_nursery() as nursery:

        @nursery.start_soon
        async def _give_up() -> None:
            with trio.move_on_after(0.5):
                await ask()

        await trio.sleep(0.1)
        assert await ask() == 2
