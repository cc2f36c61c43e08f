"""The proxy of a run: a process beside the clients, which no fault hits."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from subprocess import PIPE
from typing import Final

import trio

from mynode.base.address import Address
from mynode.base.errors import ConfigError
from mynode.tools.verification.checkers.history import Anomaly

_MAX_START_S: Final = 300
_POLL_S: Final = 0.1


@asynccontextmanager
async def running_proxy(
    command: Sequence[str], address: Address, log: Path, surprises: list[Anomaly]
) -> AsyncIterator[None]:
    """Run `command` during the block, which begins when the process listens at `address`.

    On a busy machine the nodes can be ready first, and a refused connection would count as a fault of the cluster.

    Args:
        log: gets the output of the process.
        surprises: gets an anomaly if the process ends by itself, or logs a bug.

    Raises:
        ConfigError: the proxy does not start.
    """
    with log.open("wb") as output:
        process = await trio.lowlevel.open_process(command, stdin=PIPE, stdout=output, stderr=output)
    try:
        give_up_s = trio.current_time() + _MAX_START_S
        while not await _is_listening(address):
            if process.poll() is not None or trio.current_time() > give_up_s:
                raise ConfigError(f"the proxy does not start; see {log}")
            await trio.sleep(_POLL_S)
        yield
    finally:
        has_ended = process.poll() is not None
        process.kill()
        with trio.CancelScope(shield=True):
            await process.wait()
            if has_ended or "Traceback" in await trio.Path(log).read_text("utf-8"):
                surprises.append(Anomaly("internal error of the proxy", (), (f"see {log}",)))


async def _is_listening(address: Address) -> bool:
    try:
        async with await trio.open_tcp_stream(address.host, address.port):
            return True
    except OSError:
        return False


async def proxy_counters(address: Address) -> str:
    """Such as `moves 3, replays same 1`."""
    answer = b""
    with suppress(OSError, trio.BrokenResourceError):  # `running_proxy` reports that it has ended.
        async with await trio.open_tcp_stream(address.host, address.port) as stream:
            await stream.send_all(b"GET /metrics HTTP/1.0\r\n\r\n")
            async for data in stream:
                answer += data
    found = re.findall(r'^mynode_proxy_(\w+)_total(?:\{result="(\w+)"\})? (\d+)', answer.decode(), re.MULTILINE)
    return ", ".join(" ".join(filter(None, words)) for words in found)
