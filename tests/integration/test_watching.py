"""What operators see: metrics, running statements, statistics, and the log of slow statements."""

from __future__ import annotations

import itertools
import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import psycopg
import pytest

from mynode.server.postgres.copying import ROWS_AT_ONCE
from mynode.testing.database import running_node
from mynode.tools.cluster.admin.advise import show_advice
from tests.support import forked_nodes


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with running_node(tmp_path_factory.mktemp("node")) as address:
        yield address


def connect(address: str) -> psycopg.Connection[tuple[Any, ...]]:
    host, port = address.rsplit(":", 1)
    return psycopg.connect(f"host={host} port={port} user=mynode dbname=mynode", autocommit=True)


def test_metrics(node: str) -> None:
    with connect(node) as client:
        client.execute("CREATE TABLE metered (id INTEGER PRIMARY KEY)")
        client.execute("INSERT INTO metered VALUES (1), (2)")
        with pytest.raises(psycopg.errors.UniqueViolation):
            client.execute("INSERT INTO metered VALUES (2)")
    with urlopen(f"http://{node}/metrics") as answer:
        lines = dict(line.rsplit(" ", 1) for line in answer.read().decode().splitlines() if line[0] != "#")
    assert lines['mynode_statement_errors_total{kind="insert",sqlstate="23505"}'] == "1.0"
    assert float(lines['mynode_statement_seconds_count{kind="insert"}']) >= 2
    assert float(lines["mynode_commit_seconds_count"]) >= 2
    assert float(lines["mynode_log_sync_seconds_count"]) >= 2
    assert float(lines["mynode_leader_changes_total"]) == 1
    assert float(lines["mynode_wakes_total"]) > 0


def test_statistics_show_no_literals(node: str) -> None:
    with connect(node) as client:
        for number in (1, 2):
            client.execute(f"SELECT {number} AS counted, 'secret'  /* secret */, 1.5")
        found = client.execute(
            "SELECT query, calls, rows, total_exec_time >= max_exec_time FROM pg_stat_statements"
            " WHERE query LIKE '%AS counted%'"
        )
        assert found.fetchall() == [("SELECT $1 AS counted, $2 , $3", 2, 2, True)]


def test_a_running_statement_can_be_cancelled(node: str) -> None:
    with connect(node) as one, connect(node) as other, ThreadPoolExecutor() as threads:
        one.execute("CREATE TABLE long AS SELECT i FROM generate_series(1, 3000) AS i")
        running = threads.submit(
            one.execute, "SELECT count(*) FROM long AS a, long AS b, long AS c WHERE a.i + b.i < c.i"
        )
        while not (found := [row for row in other.execute("SHOW STATEMENTS").fetchall() if "AS c" in row[4]]):
            pass
        session, user, state, age, _ = found[0]
        assert (user, state) == ("mynode", "active")
        assert age.total_seconds() >= 0
        assert other.execute(f"CANCEL {session}").fetchone() == (True,)
        with pytest.raises(psycopg.errors.QueryCanceled):
            running.result()
        states = other.execute(f"SELECT state FROM pg_stat_activity WHERE pid = {session}").fetchall()
        assert states == [("idle",)]
        assert other.execute("CANCEL 1000000").fetchone() == (False,)


def test_slow_statements_are_logged(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("MYNODE_LOG_MIN_DURATION_MS", "0")
    monkeypatch.setenv("MYNODE_LOG_FORMAT", "json")
    with forked_nodes.running_node(tmp_path) as address, connect(address) as client:
        client.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, name TEXT)")
        client.execute("SELECT name FROM t WHERE id = %s AND name <> 'secret'", (1,))
    log = (tmp_path / "node.log").read_text("utf-8")
    lines = [json.loads(line) for line in log.splitlines() if '"slow statement"' in line]
    (found,) = [line for line in lines if line["sql"].startswith("SELECT name")]
    assert "id = $1" in found["sql"]
    assert any("t_pkey" in line for line in found["plan"])
    assert found["ms"] >= 0
    assert "secret" not in log


def test_alter_system_turns_that_log_on_and_off_for_open_sessions(tmp_path: Path) -> None:
    def is_logged(client: psycopg.Connection) -> bool:
        client.execute(f"SELECT 1 AS {(name := f'probe_{next(numbers)}_')}")
        return name in (tmp_path / "node.log").read_text("utf-8")

    numbers = itertools.count()
    with forked_nodes.running_node(tmp_path) as address, connect(address) as pooled, connect(address) as operator:
        assert not is_logged(pooled)
        operator.execute("ALTER SYSTEM SET log_min_duration_statement = 0")
        assert any(is_logged(pooled) for _ in range(100_000))
        pooled.execute("SET log_min_duration_statement = '1h'")
        assert not is_logged(pooled)
        pooled.execute("RESET log_min_duration_statement")
        assert is_logged(pooled)
        operator.execute("ALTER ROLE mynode SET log_min_duration_statement = -1")
        assert not all(is_logged(pooled) for _ in range(100_000))


def test_the_progress_of_a_copy(node: str) -> None:
    query = """SELECT relid::regclass::text, command, bytes_processed, tuples_processed, tuples_excluded, state, query
        FROM pg_stat_progress_copy JOIN pg_stat_activity USING (pid)"""
    data = "".join(f"{number}\n" for number in range(10_000, 16_000))
    with connect(node) as client, connect(node) as other:
        client.execute("CREATE TABLE copied (id INT)")
        with client.cursor().copy(sql := "COPY copied FROM STDIN WHERE id > id - id") as copy:
            copy.write(data)
            while (seen := other.execute(query).fetchall())[0][2] < len(data):
                client.pgconn.flush()
        assert seen == [("copied", "COPY FROM", len(data), pytest.approx(6_000, abs=ROWS_AT_ONCE), 0, "active", sql)]
        assert other.execute(query).fetchall() == []


def test_loads_of_a_parallel_restore_do_not_conflict(node: str) -> None:
    with connect(node) as one, connect(node) as other:
        one.execute("CREATE TABLE one (id INT); CREATE TABLE other (id INT)")
        for client, table in ((one, "one"), (other, "other")):
            client.execute(f"BEGIN; TRUNCATE ONLY {table}")
            with client.cursor().copy(f"COPY {table} (id) FROM STDIN") as copy:
                copy.write("1\n")
        for client in (other, one):
            client.execute("COMMIT")
        assert one.execute("TABLE one UNION ALL TABLE other").fetchall() == [(1,), (1,)]


@pytest.mark.parametrize("taken", ["(4500, -1)", "(-1, 4500)"])
@pytest.mark.parametrize("level", ["READ COMMITTED", "SERIALIZABLE"])
def test_a_long_copy_shows_no_row_locks_and_still_holds_its_keys(node: str, taken: str, level: str) -> None:
    with connect(node) as client, connect(node) as other:
        client.execute("DROP TABLE IF EXISTS loaded; CREATE TABLE loaded (id INT PRIMARY KEY, u INT UNIQUE)")
        client.execute(f"BEGIN ISOLATION LEVEL {level}")
        with client.cursor().copy("COPY loaded FROM STDIN") as copy:
            copy.write("".join(f"{number}\t{number}\n" for number in range(5_000)))
        assert other.execute("SELECT count(*) < 10 FROM pg_locks").fetchone() == (True,)
        other.execute("SET lock_timeout = 1")
        with pytest.raises(psycopg.errors.LockNotAvailable):
            other.execute(f"INSERT INTO loaded VALUES {taken}")
        client.execute("COMMIT")
        assert other.execute("SELECT count(*) FROM loaded").fetchone() == (5_000,)


def test_a_long_copy_into_partitions_locks_its_rows(node: str) -> None:
    with connect(node) as client, connect(node) as other:
        client.execute("CREATE TABLE whole (id INT PRIMARY KEY) PARTITION BY LIST (id)")
        client.execute("CREATE TABLE part PARTITION OF whole DEFAULT")
        client.execute("BEGIN ISOLATION LEVEL READ COMMITTED")
        with client.cursor().copy("COPY whole FROM STDIN") as copy:
            copy.write("".join(f"{number}\n" for number in range(5_000)))
        with pytest.raises(psycopg.errors.LockNotAvailable):
            other.execute("SET lock_timeout = 1; INSERT INTO part VALUES (4500)")
        client.execute("COMMIT")


def test_advise_prints_each_statement_on_a_line_and_all_else_as_comments(node, capsys):
    with connect(node) as client:
        client.execute('CREATE DATABASE "odd\nDROP TABLE t;"')
    host, port = node.rsplit(":", 1)
    with psycopg.connect(host=host, port=port, user="mynode", dbname="odd\nDROP TABLE t;") as client:
        client.execute("CREATE TABLE t (id integer PRIMARY KEY); CREATE INDEX twice ON t (id)")
    show_advice(node, None, as_json=False)
    lines = capsys.readouterr().out.splitlines()
    assert lines[0] == "-- 1. no backup: the cluster"
    assert [line for line in lines if line and not line.startswith("--")] == ["DROP INDEX public.twice;"]
    show_advice(node, "mynode", as_json=True)
    assert [each["kind"] for each in json.loads(capsys.readouterr().out)] == ["no backup"]
