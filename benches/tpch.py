"""One node beside one PostgreSQL process, in CPU time: TPC-H's 22 queries, COPY in and `SELECT *` out. For Linux.

    python benches/tpch.py --postgres postgresql://postgres@127.0.0.1:5432/postgres --generator /path/to/python

The data and the queries come from DuckDB's TPC-H extension. `--generator` is a Python with the packages `duckdb` and
`duckdb-extension-tpch` in the same version. PostgreSQL must run on this machine; the benchmark creates a database there
and drops it afterwards. Parallel workers and JIT are off, because both only add CPU time at this size.

Prints a Markdown table with the first and the best run of each query. Exits with 1 if an answer differs.
"""

# ruff: noqa: T201
from __future__ import annotations

import argparse
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from datetime import date, timedelta
from functools import partial
from hashlib import md5
from itertools import islice
from pathlib import Path
from statistics import geometric_mean
from tempfile import TemporaryDirectory, gettempdir
from typing import Any, Final

import psycopg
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

GENERATE: Final = """
import sys, duckdb, duckdb_extension_tpch
from pathlib import Path
scale, folder = float(sys.argv[1]), Path(sys.argv[2])
db = duckdb.connect()
db.load_extension(str(next(Path(duckdb_extension_tpch.__file__).parent.rglob("*.duckdb_extension"))))
db.execute(f"CALL dbgen(sf = {scale})")
for table, sql in db.execute("SELECT table_name, sql FROM duckdb_tables()").fetchall():
    (folder / f"{table}.sql").write_text(sql)
    db.table(table).write_csv(str(folder / f"{table}.csv"), header=False)
for number, sql in db.execute("FROM tpch_queries()").fetchall():
    (folder / f"q{number}.sql").write_text(sql)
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
        folder.mkdir(parents=True, exist_ok=True)
        subprocess.run([options.generator, "-c", GENERATE, str(options.scale), folder], check=True)
    return folder


@contextmanager
def postgres(url: str) -> Iterator[Server]:
    name = f"tpch_{os.getpid()}"
    settings = "-c max_parallel_workers_per_gather=0 -c jit=off"
    with psycopg.connect(url, autocommit=True) as admin:
        admin.execute(f"CREATE DATABASE {name} TEMPLATE template0 LOCALE 'C'")
        try:
            with psycopg.connect(url, dbname=name, options=settings, autocommit=True, prepare_threshold=None) as own:
                yield Server(own, own.info.backend_pid)
        finally:
            admin.execute(f"DROP DATABASE {name} WITH (FORCE)")


@contextmanager
def mynode(options: argparse.Namespace) -> Iterator[Server]:
    with ExitStack() as stack:
        directory = options.keep or stack.enter_context(TemporaryDirectory())
        port = options.port or free_addresses(1)[0].port
        command = ["cluster", "--nodes=1", f"--base-port={port}", f"--data-dir={directory}"]
        environment = os.environ | {"PYTHONPATH": str(options.source / "src"), "MYNODE_LOG_LEVEL": "warning"}
        launcher = stack.enter_context(
            subprocess.Popen([sys.executable, "-m", "mynode", *command], env=environment, stdout=subprocess.DEVNULL)
        )
        stack.callback(launcher.terminate)
        connection = stack.enter_context(connected(f"postgresql://mynode@127.0.0.1:{port}/mynode"))
        connection.execute(f"SET statement_timeout = '{options.timeout}s'")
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


def compare(name: str, sql: str, own: Server, other: Server, runs: int) -> tuple[float, float, bool]:
    """Print a line of the table. Returns the ratios of the first and the best run, and whether the answers agree."""
    own_s, other_s, verdict = [], [], "same"
    for _ in range(runs):
        (mine_s, mine), (theirs_s, theirs) = (server.measure(partial(answer, sql)) for server in (own, other))
        own_s.append(mine_s)
        other_s.append(theirs_s)
        if mine is None:
            verdict = "timed out"
            break
        if mine.ntuples != theirs.ntuples or texts(mine) != texts(theirs):
            verdict = "DIFFERS"
    first, best = own_s[0] / min(other_s), min(own_s) / min(other_s)
    times = " | ".join(f"{seconds * 1000:,.0f}" for seconds in (own_s[0], min(own_s), min(other_s)))
    print(f"| {name} | {times} | {best:.1f} | {verdict} |", flush=True)
    return first, best, verdict == "same"


def bulk(rows: int, own: Server, other: Server, runs: int) -> bool:
    """COPY rows of about 100 bytes into a table with a primary key, and read them back."""

    def line(number: int) -> bytes:
        day, text = date(2020, 1, 1) + timedelta(number % 2_000), md5(b"%d" % number).hexdigest()
        return f"{number},{number % 1_000},{number * 37 % 100_000 / 100:.2f},{day},{text},{text[::-1]}\n".encode()

    lines, seconds = list(map(line, range(rows))), []
    for server in (own, other):
        server.connection.execute("DROP TABLE IF EXISTS bulk")
        columns = "id INTEGER PRIMARY KEY, k INTEGER, amount NUMERIC(12, 2), day DATE, a TEXT, b TEXT"
        server.connection.execute(f"CREATE TABLE bulk ({columns})")
        seconds.append(server.measure(partial(copy_in, "bulk", iter(lines)))[0])
    mine, theirs = (f"{each * 1000:,.0f}" for each in seconds)
    print(f"| COPY of {rows:,} rows in | {mine} | {mine} | {theirs} | {seconds[0] / seconds[1]:.1f} | |", flush=True)
    return compare("`SELECT *` out", "SELECT * FROM bulk", own, other, runs)[2]


def main(options: argparse.Namespace) -> bool:
    with postgres(options.postgres) as other, mynode(options) as own:
        print("| work | MyNode, first run (ms) | MyNode, best (ms) | PostgreSQL, best (ms) | ratio | answer |")
        print("|---|--:|--:|--:|--:|---|")
        agree = True
        if options.queries:
            folder = generated(options)
            for server in (own, other):
                load(folder, server.connection)
            queries = {f"Q{number}": (folder / f"q{number}.sql").read_text() for number in options.queries}
            firsts, bests, same = zip(
                *(compare(name, sql, own, other, options.runs) for name, sql in queries.items()), strict=True
            )
            agree, worst = all(same), list(queries)[bests.index(max(bests))]
            print(f"| geometric mean at scale {options.scale} | | | | {geometric_mean(bests):.1f} | |")
            print(f"| the same for first runs | | | | {geometric_mean(firsts):.1f} | |")
            print(f"| the worst query, {worst} | | | | {max(bests):.1f} | |", flush=True)
        return (bulk(options.rows, own, other, options.runs) if options.rows else True) and agree


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    add = parser.add_argument
    add("--postgres", required=True, metavar="URL", help="a server on this machine, as a role that creates databases")
    add("--generator", default=sys.executable, metavar="PYTHON", help="a Python with DuckDB and its TPC-H extension")
    add("--data", type=Path, default=Path(gettempdir(), "tpch"), help="where generated files are kept between runs")
    add("--scale", type=float, default=0.1)
    add("--queries", type=int, nargs="*", default=range(1, 23), metavar="N", help="all by default; none if empty")
    add("--rows", type=int, default=1_000_000, help="for COPY and SELECT *; 0 skips both")
    add("--runs", type=int, default=3, help="of each query")
    add("--timeout", type=int, default=120, metavar="SECONDS", help="for a statement of MyNode")
    add("--source", type=Path, default=Path(__file__).parents[1], help="the checkout of MyNode to run")
    add("--keep", type=Path, metavar="DIRECTORY", help="keep the node's data there, and load it only once")
    add("--port", type=int, help="of the node; any free port by default")
    sys.exit(not main(parser.parse_args()))
