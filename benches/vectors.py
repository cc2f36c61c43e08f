"""The processor time of a search for the nearest vectors, beside PostgreSQL with pgvector.

    python benches/vectors.py [--rows 100000] [--dimensions 768] [--hnsw]

Each server runs alone on one node, and the time of all its processes counts. `pg_config` must be on the PATH.
"""

from __future__ import annotations

import argparse
import struct
import sys
from collections.abc import Callable, Iterator
from typing import Any, Final

import numpy as np
import psycopg
from postgres import SOURCE, Target, mynode, postgresql
from servers import family_s

OPERATORS: Final = {"cosine": "<=>", "L2": "<->", "inner product": "<#>"}
_RANDOM: Final = np.random.default_rng(1)

type Figures = Iterator[tuple[str, float]]


def milliseconds(pid: int, work: Callable[[int], object], runs: int) -> float:
    """For each run, after one that does not count."""
    work(runs)
    before = family_s(pid)
    for number in range(runs):
        work(number)
    return 1_000 * (family_s(pid) - before) / runs


def connect(target: Target) -> psycopg.Connection[Any]:
    place = f"host=127.0.0.1 port={target.port} user={target.name} dbname={target.name}"
    return psycopg.connect(place, autocommit=True, options="-c max_parallel_workers_per_gather=0")


def searches(target: Target, pid: int, options: argparse.Namespace) -> Figures:
    rows, dimensions = options.rows, options.dimensions
    runs = min(max(10, 1_000_000 // rows), 50)

    def text() -> str:
        return str(_RANDOM.standard_normal(dimensions).round(4).tolist())

    def search(operator: str, where: str = "") -> None:
        connection.execute(f"SELECT id, body FROM item {where} ORDER BY embedding {operator} %s LIMIT 10", [text()])

    def change(count: int) -> None:
        ids = _RANDOM.integers(rows, size=count).tolist()
        connection.execute("UPDATE item SET embedding = %s WHERE id = ANY (%s::int[])", [text(), ids])

    with connect(target) as connection:
        connection.execute("CREATE EXTENSION vector")
        connection.execute(
            f"CREATE TABLE item (id int PRIMARY KEY, kind int, body text, embedding vector({dimensions}))"
        )
        before = family_s(pid)
        with connection.cursor().copy("COPY item FROM STDIN (FORMAT binary)") as copy:
            copy.set_types(["int4", "int4", "text", "bytea"])
            for number in range(rows):
                numbers = _RANDOM.standard_normal(dimensions).astype(">f4").tobytes()
                copy.write_row(
                    (number, number % 10, f"text {number} " * 20, struct.pack(">hh", dimensions, 0) + numbers)
                )
        connection.execute("VACUUM ANALYZE item")
        yield f"load {rows:,} vectors", 1_000 * (family_s(pid) - before)
        before = family_s(pid)
        search("<=>")
        yield "the first search", 1_000 * (family_s(pid) - before)
        for name, operator in OPERATORS.items():
            yield f"ten nearest by {name}", milliseconds(pid, lambda _, by=operator: search(by), runs)
        yield "cosine, in a tenth of the rows", milliseconds(pid, lambda _: search("<=>", "WHERE kind = 3"), runs)
        for count in (1, 30):
            yield f"update {count}, then cosine", milliseconds(pid, lambda _, n=count: (change(n), search("<=>")), runs)
        if options.hnsw:
            connection.execute("SET maintenance_work_mem = '1GB'")
            before = family_s(pid)
            connection.execute("CREATE INDEX ON item USING hnsw (embedding vector_cosine_ops)")
            yield "create an hnsw index", 1_000 * (family_s(pid) - before)
            connection.execute("SET enable_seqscan = off")  # PostgreSQL does not count the time for long values.
            yield "cosine with that index", milliseconds(pid, lambda _: search("<=>"), runs)
            yield "update 1 with that index", milliseconds(pid, lambda _: change(1), runs)


def main(options: argparse.Namespace) -> None:
    with postgresql(options.port, standbys=0) as (target, pid):
        peer = dict(searches(target, pid, options))
    with mynode(SOURCE, options.port + 3, nodes=1) as (target, (pid,)):
        own = dict(searches(target, pid, options))
    sys.stdout.write("| ms of processor time | PostgreSQL | MyNode | ratio |\n|---|--:|--:|--:|\n")
    for name, theirs in peer.items():
        ours = own[name]
        sys.stdout.write(f"| {name} | {theirs:,.1f} | {ours:,.1f} | {ours / max(theirs, 0.1):.2f} |\n")


if __name__ == "__main__":
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rows", type=int, default=100_000)
    parser.add_argument("--dimensions", type=int, default=768)
    parser.add_argument("--hnsw", action="store_true", help="also with an approximate index, which takes minutes")
    parser.add_argument("--port", type=int, default=17_400)
    main(parser.parse_args())
