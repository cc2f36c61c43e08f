"""How long any function keeps a node's loop from all else.

Run it in the repository: `PYTHONPATH=. python benches/function_stalls.py [calls each] [seed]`.

Runs one embedded node, calls every function, operator, cast and aggregate with its largest arguments, reads long
literals and compares long texts. It prints the calls with the longest steps that did not give way: the CPU time of the
step, how late a task was that wanted to wake up each 10 ms (on a busy machine, others are the cause of some of that),
and how long the whole call took.
"""

from __future__ import annotations

import sys
import tempfile
import time
from pathlib import Path
from random import Random
from typing import Final

import trio
from loop_stalls import Beat, Watch

from mynode.base.errors import MyNodeError
from mynode.base.limits import MAX_ROW_BYTES, SWITCH_INTERVAL_S
from mynode.client.client import open_client
from mynode.client.embedded import open_embedded
from mynode.client.options import ClientOptions
from mynode.tools.cluster.node_process import collect_garbage_rarely
from tests.support.largest_calls import LONG_COMPARISONS, largest_calls, long_literals

SHOWN: Final = 20


async def main(calls_each: int, seed: int) -> None:
    collect_garbage_rarely()
    sys.setswitchinterval(SWITCH_INTERVAL_S)
    watch, beat = Watch(), Beat()
    trio.lowlevel.add_instrument(watch)
    found: list[tuple[float, float, float, str, str]] = []
    with tempfile.TemporaryDirectory() as directory:
        async with (
            open_embedded(Path(directory)) as transport,
            open_client([transport], ClientOptions(), random=Random(1)) as client,
            trio.open_nursery() as nursery,
        ):
            nursery.start_soon(beat.run)
            async with client.session() as session:
                calls = largest_calls(Random(seed), MAX_ROW_BYTES, calls_each)
                for call in (*calls, *long_literals(1_000_000).values(), *(f"({query})" for query in LONG_COMPARISONS)):
                    watch.reset()
                    beat.latest_s = 0.0
                    began, result = time.perf_counter(), ""
                    try:
                        await session.execute(f"SELECT {call} IS NULL", timeout=60)
                    except MyNodeError as error:
                        result = error.sqlstate
                    took_s = time.perf_counter() - began
                    found.append((watch.longest_s, beat.latest_s, took_s, result, call))
            nursery.cancel_scope.cancel()
    found.sort(reverse=True)
    sys.stdout.write(f"{len(found)} calls; {'step':>8} {'late':>11} {'took':>11}\n")
    for step_s, late_s, took_s, result, call in found[:SHOWN]:
        times = " ".join(f"{1_000 * seconds:8.1f} ms" for seconds in (step_s, late_s, took_s))
        sys.stdout.write(f"{times} {result:5} {call[:120]}\n")


if __name__ == "__main__":
    numbers = [int(argument) for argument in sys.argv[1:]]
    trio.run(main, *numbers, *[3, 1][len(numbers) :])
