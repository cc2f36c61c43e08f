"""The bound for a single reader: Trio processes that pass a read's messages and do nothing else, beside PostgreSQL.

A leader takes pgbench's request, sends one byte to two followers over plain TCP, waits for their echoes, and sends a
fixed reply. There is no SQL, no Raft, no gRPC and no second task. No node on Trio that confirms each read with a
majority of five can be faster. This needs what `benches/postgres.py` needs.
"""

from __future__ import annotations

import argparse
import multiprocessing
import re
import socket
import struct
import sys
import tempfile
from collections.abc import Sequence
from statistics import median
from typing import Final

import trio
from postgres import Target, postgresql


def message(kind: bytes, body: bytes = b"") -> bytes:
    return kind + struct.pack("!i", len(body) + 4) + body


READY: Final = message(b"Z", b"I")
WELCOME: Final = message(b"R", bytes(4)) + message(b"S", b"server_version\x0018.0\0") + READY
COLUMNS: Final = message(b"T", b"\0\1a\0" + struct.pack("!ihihih", 0, 0, 23, 4, -1, 0))
RESULT: Final = message(b"2") + COLUMNS + message(b"D", b"\0\1\0\0\0\x010") + message(b"C", b"SELECT 1\0") + READY
"""The answer to Bind, Describe, Execute and Sync."""


async def received(stream: socket.socket) -> bytes:
    await trio.lowlevel.wait_readable(stream)
    return stream.recv(4_096)


async def follow(leader: socket.socket) -> None:
    while data := await received(leader):
        leader.send(data)


async def lead(listener: socket.socket, followers: Sequence[socket.socket]) -> None:
    while True:
        await trio.lowlevel.wait_readable(listener)
        with without_delay(listener.accept()[0]) as client:
            while len(await received(client)) == 8:  # a request for encryption
                client.send(b"N")
            client.send(WELCOME)
            while (request := await received(client))[:1] in (b"P", b"B"):
                for follower in followers:
                    follower.send(b"?")
                for follower in followers:
                    await received(follower)
                client.send(RESULT if request[:1] == b"B" else message(b"1") + READY)


def without_delay(stream: socket.socket) -> socket.socket:
    stream.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return stream


def start_nodes() -> Target:
    """They end with this process."""
    listener, followers = socket.create_server(("127.0.0.1", 0)), []
    process = multiprocessing.get_context("fork").Process
    for _ in range(2):
        followers.append(without_delay(socket.create_connection(listener.getsockname())))
        process(target=trio.run, args=(follow, without_delay(listener.accept()[0])), daemon=True).start()
    process(target=trio.run, args=(lead, listener, followers), daemon=True).start()
    return Target(listener.getsockname()[1], "empty")


def main(arguments: argparse.Namespace) -> None:
    empty, ratios = start_nodes(), []
    with postgresql(arguments.port) as (primary, _), tempfile.NamedTemporaryFile("w") as script:
        print("SELECT 1", file=script, flush=True)
        primary.load({"pgbench"})
        for _ in range(arguments.rounds):
            output = empty.run("pgbench", "--no-vacuum", "--protocol=prepared", "--time=2", f"--file={script.name}")
            ratios.append(float(re.findall(r"tps = (\S+)", output)[0]) / primary.rate("select-only:1", 2))
    spread = f"{min(ratios):.2f} to {max(ratios):.2f}"
    sys.stdout.write(f"Empty nodes reach {median(ratios):.2f} of PostgreSQL's rate for one reader ({spread}).\n")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=9)
    parser.add_argument("--port", type=int, default=9701, help="the first of 5 free ports")
    main(parser.parse_args())
