"""Both pollers call their functions, and leave Trio's tasks, timers, threads and sockets working."""

import socket
import time
from contextlib import asynccontextmanager

import pytest
import trio

from mynode.actors.inbox import Inbox
from mynode.loop.dispatcher import after_next_poll
from mynode.loop.poller import READABLE, WRITABLE, EpollPoller, open_helpers, open_poller, trios_waits
from mynode.loop.sockets import PolledSocket

both = pytest.mark.parametrize("owns_process", [False, True])


@asynccontextmanager
async def polling(owns_process):
    ours, theirs = socket.socketpair()
    ours.setblocking(False)
    with ours, trio.socket.from_stdlib_socket(theirs) as other, trio.fail_after(30):
        async with open_poller(owns_process=owns_process) as poller:
            assert isinstance(poller, EpollPoller) is owns_process
            yield poller, ours, trio.SocketStream(other)


class Collector:
    def __init__(self):
        self.data, self.is_drained, self.has_ended = b"", trio.Event(), trio.Event()

    def data_received(self, data):
        self.data += data

    def drained(self):
        self.is_drained.set()

    def ended(self, error):
        self.error = error
        self.has_ended.set()


async def test_the_private_parts_of_trio_mean_what_they_did():
    descriptor, next_deadline = trios_waits()
    assert descriptor > 2
    with trio.move_on_after(100) as scope:
        await trio.lowlevel.checkpoint()
        assert next_deadline() == scope.deadline


@both
async def test_timers_threads_and_tasks_wake_a_sleeping_poller(owns_process):
    async with polling(owns_process) as (poller, ours, other), trio.open_nursery() as nursery:
        poller.watch(ours.fileno(), READABLE, lambda: ours.send(ours.recv(9).upper()))
        await trio.sleep(0.01)
        await trio.to_thread.run_sync(time.sleep, 0.01)
        nursery.start_soon(other.send_all, b"a")
        assert await other.receive_some() == b"A"


@both
async def test_a_socket_that_is_always_ready_starves_no_task(owns_process):
    async with polling(owns_process) as (poller, ours, _):
        calls = []
        poller.watch(ours.fileno(), WRITABLE, lambda: calls.append(1))
        await trio.sleep(0.01)
        await trio.to_thread.run_sync(time.sleep, 0.01)
        poller.forget(ours.fileno(), WRITABLE)
        before = len(calls)
        await trio.sleep(0.01)
        assert 0 < before == len(calls)


@both
async def test_a_slow_reader_gets_all_bytes_in_order(owns_process):
    async with polling(owns_process) as (poller, ours, other):
        line, sent = PolledSocket(poller, ours, collector := Collector()), bytes(range(256)) * 8_000
        line.resume_reading()
        line.write(sent)
        line.write(b"end")
        assert line.unsent_bytes
        received = b""
        while len(received) < len(sent) + 3:
            received += await other.receive_some()
        await collector.is_drained.wait()
        await other.send_all(b"bye")
        await other.send_eof()
        await collector.has_ended.wait()
        line.stop()
        assert (received, collector.data, collector.error) == (sent + b"end", b"bye", None)


@both
async def test_an_actor_gets_what_arrives_before_the_next_poll(owns_process):
    async with polling(owns_process) as (poller, ours, other), open_helpers() as helpers:
        inbox, turns, done = Inbox(9, 0, poller.dispatcher), [], trio.Event()

        def turn(messages):
            turns.extend(messages)
            if b"first" in messages:
                other.socket._sock.send(b"second")
                return after_next_poll
            if b"second" in messages:
                done.set()
            return None

        poller.watch(ours.fileno(), READABLE, lambda: inbox.post(ours.recv(9)))
        helpers.start_soon(inbox.serve, turn)
        await other.send_all(b"first")
        await done.wait()
        assert turns == [b"first", b"second"]


async def test_an_error_during_a_cancellation_is_in_no_group():
    with pytest.raises(KeyError), trio.CancelScope() as scope:  # noqa: PT012
        async with open_helpers() as helpers:
            helpers.start_soon(trio.sleep_forever)
            scope.cancel()
            raise KeyError
