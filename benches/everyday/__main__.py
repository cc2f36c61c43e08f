"""Runs the chosen workloads on each system in turn, and prints the table."""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterable, Mapping, Sequence
from contextlib import ExitStack
from pathlib import Path
from statistics import geometric_mean, median
from typing import Final

from benches.everyday import __doc__ as description
from benches.everyday.worker import Failure, Worker
from benches.everyday.workloads import WORKLOADS
from benches.servers import CHECKOUT
from mynode.testing.cluster import free_addresses

RATIOS: Final = {
    "ratio": ("this", "peer"),
    "ratio before": ("before", "peer"),
    "this / before": ("this", "before"),
    "ratio, tenfold": ("this tenfold", "peer tenfold"),
    "growth": ("this tenfold", "this"),
}
"""The columns of the table, each with the two systems whose times it divides."""

type Times = Mapping[str, float]


def measure(name: str, workers: Mapping[str, Worker], rounds: int) -> tuple[Times, list[str]]:
    """The seconds of each system that has not failed, and what went wrong."""
    seconds: dict[str, list[float]] = {system: [] for system in workers}
    faults = []
    for number in range(rounds):
        expected: dict[float, list[str]] = {}
        for system in list(seconds):
            outcome = workers[system].run(name, number)
            if isinstance(outcome, Failure):
                faults.append(f"{name} failed on {system}: {outcome.trace}")
                del seconds[system]
                continue
            seconds[system].append(outcome.seconds)
            theirs = expected.setdefault(workers[system].scale, outcome.answers)  # The peer comes first.
            if outcome.answers != theirs:
                pairs = zip([*outcome.answers, "nothing"], [*theirs, "nothing"], strict=False)
                found, wanted = next(pair for pair in pairs if pair[0] != pair[1])
                faults.append(f"{name} answers on {system}\n    {found}\ninstead of\n    {wanted}")
    return {system: median(each) for system, each in seconds.items()}, faults


def ratio(times: Times, column: str) -> float | None:
    above, below = RATIOS[column]
    return times[above] / times[below] if above in times and below in times else None


def figure(number: float | None) -> str:
    return "failed" if number is None else f"{number:,.{2 if number < 1 else 1 if number < 100 else 0}f}"


def line(cells: Iterable[str]) -> str:
    return f"| {' | '.join(cells)} |\n"


def row(name: str, times: Times, columns: Sequence[str]) -> str:
    spent = [1_000 * times[system] if system in times else None for system in ("this", "peer")]
    return line([f"`{name}`", *map(figure, [*(ratio(times, column) for column in columns), *spent])])


def table(results: Mapping[str, Times], columns: Sequence[str]) -> str:
    worst_first = sorted(results, key=lambda name: -(ratio(results[name], "ratio") or float("inf")))
    known = ([found for times in results.values() if (found := ratio(times, column))] for column in columns)
    means = [figure(geometric_mean(each) if each else None) for each in known]
    return "".join(
        [
            line(["workload", *columns, "MyNode, ms", "peer, ms"]),
            line(["---", *["--:"] * (len(columns) + 2)]),
            *(row(name, results[name], columns) for name in worst_first),
            line(["geometric mean", *means, "", ""]),
        ]
    )


def main(options: argparse.Namespace) -> int:
    if unknown := [each for each in options.names if not any(name.startswith(each) for name in WORKLOADS)]:
        sys.exit(f"no workload's name begins with {unknown[0]}; see --list")
    if options.before and not (options.before / "src" / "mynode").is_dir():
        sys.exit(f"{options.before} is not a checkout of MyNode")
    names = [name for name in WORKLOADS if name.startswith(tuple(options.names or [""]))]
    if options.list:
        sys.stdout.writelines(f"{name:30}{WORKLOADS[name].__doc__ or ''}".rstrip() + "\n" for name in names)
        return 0
    systems = {"peer": (None, options.scale), "this": (CHECKOUT, options.scale)}
    if options.before:
        systems["before"] = options.before.resolve(), options.scale
    if options.tenfold:
        systems |= {"peer tenfold": (None, 10 * options.scale), "this tenfold": (CHECKOUT, 10 * options.scale)}
    columns = [column for column, pair in RATIOS.items() if set(pair) <= set(systems)]
    results, faults = {}, []
    with ExitStack() as stack:
        workers = {
            system: stack.enter_context(Worker(checkout, scale, free_addresses(1)[0].port + 2))
            for system, (checkout, scale) in systems.items()
        }
        for name in names:
            results[name], found = measure(name, workers, options.rounds)
            faults += found
            sys.stderr.write(row(name, results[name], columns) + "".join(f"{fault}\n" for fault in found[:1]))
    sys.stdout.write("\n" + table(results, columns))
    if faults:
        sys.stdout.write(f"\nFailed or wrong: {', '.join(dict.fromkeys(fault.split()[0] for fault in faults))}\n")
    return int(bool(faults))


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("names", nargs="*", help="the beginnings of the workloads' names; all by default")
    add("--list", action="store_true", help="only list the workloads")
    add("--before", type=Path, metavar="CHECKOUT", help="another MyNode, which takes turns with this one")
    add("--tenfold", action="store_true", help="also with ten times the data; growth is the factor of MyNode's time")
    add("--scale", type=float, default=1, help="a factor for the size of all data")
    add("--rounds", type=int, default=3)
    sys.exit(main(parser.parse_args()))
