"""A node at its limit for threads goes on."""

import threading

import pytest
import trio
from trio._core import _thread_cache

from mynode.loop.threads import NoThreadError, in_thread, only_in_thread


@pytest.fixture
def no_threads(monkeypatch):
    def refuse(_):
        raise RuntimeError("can't start new thread")

    monkeypatch.setattr(threading.Thread, "start", refuse)
    monkeypatch.setattr(_thread_cache, "THREAD_CACHE", _thread_cache.ThreadCache())


@pytest.mark.usefixtures("no_threads")
async def test_needed_work_runs_in_the_loop_and_other_work_fails():
    limiter = trio.CapacityLimiter(1)
    assert await in_thread(threading.get_ident, limiter) == threading.get_ident()
    with pytest.raises(NoThreadError):
        await only_in_thread(threading.get_ident, limiter)
    assert limiter.available_tokens == 1


async def test_work_that_fails_is_not_repeated():
    calls = []

    def fail():
        calls.append(threading.get_ident())
        raise RuntimeError("its own")

    with pytest.raises(RuntimeError, match="its own"):
        await in_thread(fail)
    assert len(calls) == 1
    assert calls != [threading.get_ident()]
