"""Five MyNode nodes against PostgreSQL with four standbys, under pgbench and sysbench. Prints a table in Markdown.

PostgreSQL commits when two standbys have the transaction on disk (`ANY 2 (*)`), which is MyNode's quorum. Both run at
READ COMMITTED, and MyNode's clients use its proxy. They take turns, and a figure is the median of the rounds. The
programs come from Debian's packages postgresql and sysbench.
Workloads whose program is missing are left out.

The defaults take about twelve minutes.
"""

from __future__ import annotations

import argparse
import os
import re
import shutil
import sys
from collections.abc import Iterator, Mapping
from contextlib import AbstractContextManager, ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, replace
from html import escape
from pathlib import Path
from statistics import median
from typing import Final

import servers

SOURCE: Final = servers.CHECKOUT / "src"
POSTGRESQL: Final = "PostgreSQL"
MYNODE: Final = "MyNode"
WORKLOADS: Final = (
    "select-only:1",
    "select-only:16",
    "simple-update:1",
    "simple-update:16",
    "tpcb-like:16",
    "oltp_insert:64",
    "oltp_read_only:16",
    "oltp_read_write:16",
)
SYSBENCH_ROWS: Final = 50_000
ENDLESS_QUERY: Final = (
    "SELECT count(*) FROM generate_series(1, 99999) AS a, generate_series(1, 99999) AS b WHERE md5(a || '/' || b) < '1'"
)


@dataclass(frozen=True)
class Target:
    """Where clients connect. The user and the database have the same `name`."""

    port: int
    name: str
    options: str = ""

    @property
    def _environment(self) -> dict[str, str]:
        variables = {"PGHOST": "127.0.0.1", "PGPORT": str(self.port), "PGUSER": self.name, "PGOPTIONS": self.options}
        return os.environ | variables

    def run(self, *command: str) -> str:
        """The output of a client of libpq."""
        return servers.run(*command, env=self._environment)

    def long_query(self) -> AbstractContextManager[int]:
        """One more client keeps the server computing."""
        return servers.process("psql", "--no-psqlrc", f"--command={ENDLESS_QUERY}", env=self._environment)

    def sysbench(self, test: str, *arguments: str, rows: int = SYSBENCH_ROWS) -> str:
        place = f"--pgsql-host=127.0.0.1 --pgsql-port={self.port} --pgsql-user={self.name} --pgsql-db={self.name}"
        options = f"--db-driver=pgsql --table-size={rows} --rand-type=uniform {place}"
        return self.run("sysbench", test, *options.split(), *arguments)

    def load(self, programs: set[str]) -> None:
        if "pgbench" in programs:
            self.run("pgbench", "--initialize", "--init-steps=dtpgv")
        if "sysbench" in programs:
            self.sysbench("oltp_read_write", "prepare")
        self.run("psql", "--no-psqlrc", "--command=ANALYZE")

    def rate(self, workload: str, seconds: int) -> float:
        """Transactions a second. Those that lose a conflict are run again, and count once."""
        name, clients = workload.split(":")
        if program_of(workload) == "pgbench":
            options = f"--no-vacuum --protocol=prepared --max-tries=0 --builtin={name} --client={clients}"
            return float(re.findall(r"tps = (\S+)", self.run("pgbench", *options.split(), f"--time={seconds}"))[0])
        output = self.sysbench(name, f"--threads={clients}", f"--time={seconds}", "run")
        return float(re.findall(r"transactions: +\d+ +\((\S+) per sec", output)[0])


def program_of(workload: str) -> str:
    return "sysbench" if workload.startswith("oltp") else "pgbench"


@contextmanager
def postgresql(port: int, standbys: int = 4) -> Iterator[tuple[Target, int]]:
    """The primary, and its process id."""
    with servers.postgresql(port, standbys) as pid:
        yield Target(port, "postgres"), pid


@contextmanager
def mynode(source: Path, port: int, nodes: int = 5, **settings: str) -> Iterator[tuple[Target, list[int]]]:
    """The leader of a cluster that runs this directory `src`, and the process ids of its nodes."""
    with servers.mynode(source.resolve().parent, port, nodes, **settings) as cluster:
        yield Target(cluster.leader_port, "mynode", "-c default_transaction_isolation=serializable"), cluster.nodes


def by_proxy(running: ExitStack, source: Path, port: int, **settings: str) -> Target:
    """The proxy of a new cluster, at the level with which PostgreSQL's clients begin."""
    running.enter_context(mynode(source, port, **settings))
    return Target(port - 2, "mynode")


def table(rates: Mapping[str, Mapping[str, float]]) -> str:
    """As in docs/performance.md: each system's rate, then the others' shares of PostgreSQL's."""
    names = list(next(iter(rates.values())))
    others = [name for name in names if name != POSTGRESQL]
    headings = ["clients", *names, *(f"{name} / {POSTGRESQL}" for name in others)]
    lines = [f"| workload | {' | '.join(headings)} |", "|---|" + "--:|" * len(headings)]
    for workload, row in rates.items():
        cells = [f"{row[name]:,.0f}" for name in names] + [f"{row[name] / row[POSTGRESQL]:.2f}" for name in others]
        lines.append("| `{}` | {} | {} |".format(*workload.split(":"), " | ".join(cells)))
    return "\n".join(lines) + "\n"


def chart(rates: Mapping[str, Mapping[str, float]]) -> str:
    """SVG with a pair of bars for each workload. PostgreSQL's bars all have the same length."""
    left, room, step = 190, 420, 44
    unit = room / max(1, *(row[MYNODE] / row[POSTGRESQL] for row in rates.values()))
    shapes = ['<text x="12" y="22" font-weight="bold">Transactions a second, five replicas each</text>']
    for number, (workload, row) in enumerate(rates.items()):
        top, label = 40 + number * step, escape(workload.replace(":", ", "))
        shapes.append(f'<text x="{left - 10}" y="{top + 21}" text-anchor="end">{label}</text>')
        for y, name, colour in ((top, MYNODE, "#1f6feb"), (top + 17, POSTGRESQL, "#a8b1bb")):
            width = unit * row[name] / row[POSTGRESQL]
            shapes.append(f'<rect x="{left}" y="{y}" width="{width:.0f}" height="15" fill="{colour}"/>')
            shapes.append(f'<text x="{left + width + 6:.0f}" y="{y + 12}">{name} {row[name]:,.0f}</text>')
    size = f'width="{left + room + 150}" height="{44 + len(rates) * step}"'
    head = f'<svg xmlns="http://www.w3.org/2000/svg" {size} font-family="sans-serif" font-size="13">'
    return "\n".join([head, f'<rect {size} fill="white"/>', *shapes, "</svg>\n"])


def main(arguments: argparse.Namespace) -> None:
    workloads = [each for each in arguments.workloads if shutil.which(program_of(each))]
    if not workloads or not shutil.which("pg_config"):
        sys.exit("this needs PostgreSQL's server, and pgbench or sysbench")
    for program in {program_of(each) for each in arguments.workloads if each not in workloads}:
        sys.stderr.write(f"{program} is not installed, so its workloads are left out\n")
    with ExitStack() as running:
        port = arguments.port
        targets = {POSTGRESQL: running.enter_context(postgresql(port))[0]}
        if arguments.before is not None:
            targets["before"] = by_proxy(running, arguments.before, port + 7)
        targets[MYNODE] = by_proxy(running, arguments.source, port + 14)
        if arguments.variants:  # Each has its own cluster, because a leader learns whether delaying COMMITs pays.
            targets["`lease_reads`"] = by_proxy(running, arguments.source, port + 21, lease_reads="true")
            strict = targets["direct, SERIALIZABLE"] = running.enter_context(mynode(arguments.source, port + 28))[0]
            other = running.enter_context(mynode(arguments.source, port + 35))[0]
            targets["the same at a follower"] = replace(strict, port=port + 35 + (other.port == port + 35))
            targets["one node"] = running.enter_context(mynode(arguments.source, port + 42, nodes=1))[0]
        for target in targets.values():
            target.load(set(map(program_of, workloads)))
        rates = {}
        for workload in workloads:
            rounds: dict[str, list[float]] = {name: [] for name in targets}
            for number in range(arguments.rounds):
                for name in reversed(targets) if number % 2 else targets:
                    with targets[name].long_query() if arguments.long_query else nullcontext():
                        rounds[name].append(targets[name].rate(workload, arguments.seconds))
            rates[workload] = {name: median(found) for name, found in rounds.items()}
            sys.stderr.write(f"{workload}: { ({name: list(map(round, found)) for name, found in rounds.items()}) }\n")
    sys.stdout.write(table(rates))
    if arguments.chart is not None:
        arguments.chart.write_text(chart(rates), "utf-8")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("workloads", nargs="*", default=WORKLOADS, help="each as NAME:CLIENTS")
    parser.add_argument("--rounds", type=int, default=2)
    parser.add_argument("--seconds", type=int, default=20, help="the length of one run")
    parser.add_argument("--variants", action="store_true", help="add leases, the leader, a follower, and one node")
    parser.add_argument("--long-query", action="store_true", help="run one long query at the same node meanwhile")
    parser.add_argument("--source", type=Path, default=SOURCE, help="the directory src of the MyNode to run")
    parser.add_argument("--before", type=Path, help="the directory src of another MyNode to run beside it")
    parser.add_argument("--chart", type=Path, help="where to write a chart in SVG")
    parser.add_argument("--port", type=int, default=9701, help="the first of 43 free ports")
    main(parser.parse_args())
