"""Alarms ring once, at their deadlines; the raft log's thread returns results and errors."""

from __future__ import annotations

import threading
from functools import partial

import trio
from trio.testing import MockClock

from mynode.actors.log_store.disk_thread import disk_thread
from mynode.loop.alarms import Alarms
from mynode.loop.dispatcher import Dispatcher


async def test_the_last_deadline_that_was_set_counts(autojump_clock: MockClock, nursery: trio.Nursery) -> None:
    rung: list[tuple[str, float]] = []
    a, b, c, d = (partial(lambda name: rung.append((name, trio.current_time())), name) for name in "abcd")
    alarms = Alarms()
    nursery.start_soon(alarms.run)
    for ring, deadline in ((a, 2), (b, 9), (c, 4), (a, 6)):
        alarms.set(ring, deadline)
    await trio.sleep(3)
    alarms.set(b, 3.5)
    alarms.clear(c)
    await trio.sleep(17)
    alarms.set(d, 1)
    await trio.sleep(1)
    assert rung == [("b", 3.5), ("a", 6), ("d", 20)]


async def test_the_disk_thread_finishes_a_job_whose_task_was_cancelled() -> None:
    may_finish, finished, threads = threading.Event(), [], []
    tell, ends = trio.open_memory_channel(1)
    with disk_thread() as worker:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(worker.run, tell.send_nowait, Dispatcher())
            worker.start(lambda: 1 / 0)
            assert isinstance(await ends.receive(), ZeroDivisionError)
            worker.start(lambda: threads.append(threading.get_ident()))
            assert await ends.receive() is None
            assert threads not in ([], [threading.get_ident()])
            worker.start(lambda: finished.append(may_finish.wait()))
            nursery.cancel_scope.cancel()
        may_finish.set()
    assert finished == [True]
