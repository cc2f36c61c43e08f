"""One node beside one PostgreSQL process, in CPU time: TPC-H's 22 queries, COPY in and `SELECT *` out. For Linux.

`make versus` runs this, and installs DuckDB's shell with its TPC-H extension, which supply the data and the queries.
PostgreSQL's server must be installed. Its parallel workers and JIT are off, since they only add CPU time at this size.

Prints a Markdown table with the first and the best run of each query. Exits with 1 if an answer differs.
"""

# ruff: noqa: T201
from __future__ import annotations

import argparse
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import date, timedelta
from functools import partial
from hashlib import md5
from itertools import islice
from operator import itemgetter
from pathlib import Path
from statistics import geometric_mean
from tempfile import TemporaryDirectory, gettempdir
from typing import Any, Final

import psycopg
from postgres import postgresql, python_of
from psycopg.pq.abc import PGresult

from mynode.testing.cluster import free_addresses

KEYS: Final = {
    "region": "r_regionkey",
    "nation": "n_nationkey",
    "supplier": "s_suppkey",
    "customer": "c_custkey",
    "part": "p_partkey",
    "partsupp": "ps_partkey, ps_suppkey",
    "orders": "o_orderkey",
    "lineitem": "l_orderkey, l_linenumber",
}
INDEXES: Final = ("lineitem (l_partkey, l_suppkey)", "orders (o_custkey)")
ROWS_PER_WRITE: Final = 1_000
COMPARED_ROWS: Final = 50_000
START_S: Final = 120
SAME: Final = "same"

DUCKDB: Final = Path(sys.prefix, "duckdb")
GENERATE: Final = """
LOAD '{extension}';
CALL dbgen(sf = {scale});
EXPORT DATABASE '.' (FORMAT csv, HEADER false);
COPY (SELECT table_name AS name, sql FROM duckdb_tables() UNION ALL SELECT 'q' || query_nr, query FROM tpch_queries())
TO 'texts.json' (ARRAY)
"""


@dataclass
class Server:
    """A connection, and the process that serves it."""

    connection: psycopg.Connection[Any]
    pid: int

    def measure(self, work: Callable[[psycopg.Connection[Any]], Any]) -> tuple[float, Any]:
        """The seconds of CPU that all threads of the process use during the work, and the work's result."""
        clock = ~self.pid << 3 | 2  # what `clock_getcpuclockid` returns
        before = time.clock_gettime(clock)
        result = work(self.connection)
        return time.clock_gettime(clock) - before, result


def generated(options: argparse.Namespace) -> Path:
    folder: Path = options.data / str(options.scale)
    if not (folder / "q22.sql").exists():
        extension = next(DUCKDB.rglob("tpch.duckdb_extension"), None) or sys.exit("DuckDB is missing; run make versus")
        folder.mkdir(parents=True, exist_ok=True)
        script = GENERATE.format(extension=str(extension).replace("'", "''"), scale=options.scale)
        subprocess.run([DUCKDB / "duckdb_cli/duckdb", "-c", script], cwd=folder, stdout=subprocess.DEVNULL, check=True)
        for text in json.loads((folder / "texts.json").read_text()):
            (folder / f"{text['name']}.sql").write_text(text["sql"])
    return folder


@contextmanager
def postgres() -> Iterator[Server]:
    with postgresql(free_addresses(1)[0].port, standbys=0) as (target, _):
        target.run("createdb", "--template=template0", "--locale=C", "tpch")
        with connected(f"postgresql://{target.name}@127.0.0.1:{target.port}/tpch") as connection:
            connection.execute("SET max_parallel_workers_per_gather = 0; SET jit = off")
            yield Server(connection, connection.info.backend_pid)


@contextmanager
def mynode(source: Path, timeout_s: int, keep: Path | None = None, port: int | None = None) -> Iterator[Server]:
    with ExitStack() as stack:
        directory = keep or stack.enter_context(TemporaryDirectory())
        port = port or free_addresses(1)[0].port
        command = ["cluster", "--nodes=1", f"--base-port={port}", f"--data-dir={directory}"]
        environment = os.environ | {"PYTHONPATH": str(source / "src"), "MYNODE_LOG_LEVEL": "warning"}
        launcher = stack.enter_context(
            subprocess.Popen([python_of(source), "-m", "mynode", *command], env=environment, stdout=subprocess.DEVNULL)
        )
        stack.callback(launcher.terminate)
        connection = stack.enter_context(connected(f"postgresql://mynode@127.0.0.1:{port}/mynode"))
        connection.execute(f"SET statement_timeout = '{timeout_s}s'")
        children = Path(f"/proc/{launcher.pid}/task").glob("*/children")
        (pid,) = (int(child) for path in children for child in path.read_text().split())
        yield Server(connection, pid)


def connected(url: str) -> psycopg.Connection[Any]:
    deadline = time.monotonic() + START_S
    while True:
        try:
            return psycopg.connect(url, autocommit=True, prepare_threshold=None)
        except psycopg.OperationalError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


def copy_in(table: str, lines: Iterator[bytes], connection: psycopg.Connection[Any]) -> None:
    with connection.cursor().copy(f"COPY {table} FROM STDIN (FORMAT csv)") as copy:
        while part := b"".join(islice(lines, ROWS_PER_WRITE)):
            copy.write(part)


def load(folder: Path, connection: psycopg.Connection[Any]) -> None:
    if connection.execute("SELECT to_regclass('loaded')").fetchone() != (None,):
        return
    for table, key in KEYS.items():
        connection.execute((folder / f"{table}.sql").read_text().removesuffix(");") + f", PRIMARY KEY ({key}))")
        for index in INDEXES:
            if index.startswith(f"{table} "):
                connection.execute(f"CREATE INDEX ON {index}")
        with (folder / f"{table}.csv").open("rb") as lines:
            copy_in(table, lines, connection)
    connection.execute("VACUUM ANALYZE")
    connection.execute("CREATE TABLE loaded (id INTEGER PRIMARY KEY)")


def answer(sql: str, connection: psycopg.Connection[Any]) -> PGresult | None:
    """None after a timeout."""
    try:
        return connection.execute(sql).pgresult
    except psycopg.errors.QueryCanceled:
        return None


def texts(result: PGresult) -> list[list[bytes | None]]:
    """The rows as the server wrote them, so that the scales of numbers are compared too. Of many rows, a sample."""
    rows = range(0, result.ntuples, max(1, result.ntuples // COMPARED_ROWS))
    return [[result.get_value(row, column) for column in range(result.nfields)] for row in rows]


@dataclass
class Outcome:
    """The CPU seconds of each run of some work on one server, and how its answer compares with PostgreSQL's."""

    seconds: list[float]
    verdict: str = SAME


def compare(sql: str, servers: Sequence[Server], runs: int) -> list[Outcome]:
    """The servers take turns. PostgreSQL is the first."""
    outcomes = [Outcome([]) for _ in servers]
    for _ in range(runs):
        expected = None
        for server, outcome in zip(servers, outcomes, strict=True):
            if outcome.verdict == SAME:
                seconds, result = server.measure(partial(answer, sql))
                outcome.seconds.append(seconds)
                found = None if result is None else (result.ntuples, texts(result))
                expected = expected or found
                outcome.verdict = "timed out" if found is None else SAME if found == expected else "DIFFERS"
    return outcomes


def copy_all(rows: int, servers: Sequence[Server]) -> list[Outcome]:
    """COPY rows of about 100 bytes into a table with a primary key."""

    def line(number: int) -> bytes:
        day, text = date(2020, 1, 1) + timedelta(number % 2_000), md5(b"%d" % number).hexdigest()
        return f"{number},{number % 1_000},{number * 37 % 100_000 / 100:.2f},{day},{text},{text[::-1]}\n".encode()

    lines, outcomes = list(map(line, range(rows))), []
    for server in servers:
        server.connection.execute("DROP TABLE IF EXISTS bulk")
        columns = "id INTEGER PRIMARY KEY, k INTEGER, amount NUMERIC(12, 2), day DATE, a TEXT, b TEXT"
        server.connection.execute(f"CREATE TABLE bulk ({columns})")
        outcomes.append(Outcome([server.measure(partial(copy_in, "bulk", iter(lines)))[0]]))
    return outcomes


def ratios(outcomes: Sequence[Outcome], pick: Callable[[list[float]], float] = min) -> list[float]:
    """The time of each node, in multiples of PostgreSQL's best."""
    return [pick(outcome.seconds) / min(outcomes[0].seconds) for outcome in outcomes[1:]]


def show(name: str, outcomes: Sequence[Outcome]) -> None:
    theirs, own, *_ = outcomes
    times = [f"{seconds * 1000:,.0f}" for seconds in (own.seconds[0], min(own.seconds), min(theirs.seconds))]
    verdict = next((outcome.verdict for outcome in outcomes if outcome.verdict != SAME), SAME)
    print_row(name, *times, *[f"{ratio:.1f}" for ratio in ratios(outcomes)], verdict)


def summarize(name: str, combine: Callable[[Sequence[float]], float], rows: Iterable[list[float]]) -> None:
    print_row(name, "", "", "", *[f"{combine(column):.1f}" for column in zip(*rows, strict=True)], "")


def print_row(*cells: str) -> None:
    print(f"| {' | '.join(cells)} |", flush=True)


def main(options: argparse.Namespace) -> bool:
    with ExitStack() as stack:
        servers = [stack.enter_context(postgres())]
        servers.append(stack.enter_context(mynode(options.source, options.timeout, options.keep, options.port)))
        if options.before:
            servers.append(stack.enter_context(mynode(options.before, options.timeout)))
        headings = ("ratio", "ratio before")[: len(servers) - 1]
        print_row("work", "MyNode, first run (ms)", "MyNode, best (ms)", "PostgreSQL, best (ms)", *headings, "answer")
        print_row("---", *["--:"] * (3 + len(headings)), "---")
        results: list[list[Outcome]] = []
        if options.queries:
            folder = generated(options)
            for server in servers:
                load(folder, server.connection)
            for number in options.queries:
                results.append(compare((folder / f"q{number}.sql").read_text(), servers, options.runs))
                show(f"Q{number}", results[-1])
            summarize(f"geometric mean at scale {options.scale}", geometric_mean, map(ratios, results))
            summarize("the same for first runs", geometric_mean, [ratios(each, itemgetter(0)) for each in results])
            summarize("the worst query", max, map(ratios, results))
        if options.rows:
            show(f"COPY of {options.rows:,} rows in", copy_all(options.rows, servers))
            results.append(compare("SELECT * FROM bulk", servers, options.runs))
            show("`SELECT *` out", results[-1])
        return all(outcome.verdict == SAME for outcomes in results for outcome in outcomes)


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--data", type=Path, default=Path(gettempdir(), "tpch"), help="where generated files are kept between runs")
    add("--scale", type=float, default=0.1)
    add("--queries", type=int, nargs="*", default=range(1, 23), metavar="N", help="all by default; none if empty")
    add("--rows", type=int, default=1_000_000, help="for COPY and SELECT *; 0 skips both")
    add("--runs", type=int, default=3, help="of each query")
    add("--timeout", type=int, default=120, metavar="SECONDS", help="for a statement of MyNode")
    add("--source", type=Path, default=Path(__file__).parents[1], help="the checkout of MyNode to run")
    add("--before", type=Path, metavar="CHECKOUT", help="another one, which takes turns with the first")
    add("--keep", type=Path, metavar="DIRECTORY", help="keep the node's data there, and load it only once")
    add("--port", type=int, help="of the node; any free port by default")
    sys.exit(not main(parser.parse_args()))
