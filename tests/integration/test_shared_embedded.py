"""All connections of a process share the embedded node of a directory, and `serve` gives it a URL."""

import json
import re
import subprocess
import sys
import threading
from contextlib import closing
from pathlib import Path

import pytest
import trio

import mynode
import mynode.trio
from mynode.base.errors import DiskError
from mynode.server.node import Node
from mynode.storage.data_directory import DataDirectory


def rows(connection, sql):
    return connection.cursor().execute(sql).fetchall()


def check_unlocked(directory):
    DataDirectory.open_existing(directory).close()


def test_connections_are_isolated_and_close_in_any_order(tmp_path):
    (tmp_path / "link").symlink_to("db")
    first = mynode.connect(f"file:{tmp_path}/db", autocommit=True)
    with closing(first), closing(mynode.connect(f"file:{tmp_path}/link/")) as second:
        first.cursor().execute("CREATE TABLE t (a int)")
        second.cursor().execute("INSERT INTO t SELECT generate_series(1, 30000)")
        assert rows(first, "SELECT count(*) FROM t") == [(0,)]
        first.cursor().execute("SELECT pg_advisory_lock(1)")
        first.close()
        second.cursor().execute("SELECT pg_advisory_lock(1)")
        second.commit()
        assert len(rows(second, "SELECT a, repeat('x', 100) FROM t")) == 30000
    check_unlocked(tmp_path / "db")


def test_threads_open_and_close_at_the_same_time(tmp_path):
    with mynode.connect(f"file:{tmp_path}") as connection:
        connection.cursor().execute("CREATE TABLE t (a int)")

    def work():
        for _ in range(4):
            with mynode.connect(f"file:{tmp_path}") as own:
                own.cursor().execute("INSERT INTO t VALUES (1)")

    threads = [threading.Thread(target=work) for _ in range(3)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    with mynode.connect(f"file:{tmp_path}") as connection:
        assert rows(connection, "SELECT count(*) FROM t") == [(12,)]
    check_unlocked(tmp_path)


async def test_a_trio_client_outlasts_the_first(tmp_path):
    async def hold(task_status):
        async with mynode.trio.connect(f"file:{tmp_path}") as first:
            await first.execute("CREATE TABLE t (a int)")
            task_status.started()
            await trio.sleep_forever()

    async with trio.open_nursery() as outer:
        scope = trio.CancelScope()
        ended = trio.Event()

        async def run_first(task_status):
            with scope:
                await hold(task_status)
            ended.set()

        await outer.start(run_first)
        async with mynode.trio.connect(f"file:{tmp_path}") as second, second.transaction() as session:
            await session.execute("INSERT INTO t VALUES (1)")
            scope.cancel()
            await ended.wait()
            assert (await session.execute("SELECT a FROM t")).rows == [(1,)]
    check_unlocked(tmp_path)


async def test_a_trio_client_joins_a_connection(tmp_path):
    with mynode.connect(f"file:{tmp_path}", autocommit=True) as connection:
        connection.cursor().execute("CREATE TABLE t AS SELECT 1 AS a")
        async with mynode.trio.connect(f"file:{tmp_path}") as client:
            assert (await client.execute("SELECT a FROM t")).rows == [(1,)]
            assert [report.status.node_id for report in await client.status()] == [1]


def test_a_connection_outlasts_the_programs_loop(tmp_path):
    async def open_both():
        async with mynode.trio.connect(f"file:{tmp_path}") as client:
            await client.execute("CREATE TABLE t AS SELECT 1 AS a")
            with pytest.raises(mynode.Error, match="runs in this thread's Trio loop"):
                mynode.connect(f"file:{tmp_path}")
            connection = await trio.to_thread.run_sync(mynode.connect, f"file:{tmp_path}")
            await trio.to_thread.run_sync(connection.cursor().execute, "INSERT INTO t VALUES (2)")
            return connection

    with closing(trio.run(open_both)) as connection:
        with pytest.raises(mynode.OperationalError) as lost:
            connection.commit()
        assert lost.value.sqlstate == "40001"
        assert rows(connection, "SELECT a FROM t") == [(1,)]
    check_unlocked(tmp_path)


async def test_a_failure_of_the_node_reaches_every_client(tmp_path, monkeypatch):
    run, must_fail = Node.run, trio.Event()

    async def run_until_it_fails(node):
        async with trio.open_nursery() as nursery:
            nursery.start_soon(run, node)
            await must_fail.wait()
            raise DiskError("the disk is gone")

    async def use(task_status):
        with pytest.RaisesGroup(DiskError, flatten_subgroups=True):
            async with mynode.trio.connect(f"file:{tmp_path}") as client:
                await client.execute("SELECT 1")
                task_status.started()
                await trio.sleep_forever()

    monkeypatch.setattr(Node, "run", run_until_it_fails)
    monkeypatch.setattr("mynode.client.embedded.node.STOP_TIMEOUT_S", 0)
    async with trio.open_nursery() as nursery:
        await nursery.start(use)
        await nursery.start(use)
        must_fail.set()
    check_unlocked(tmp_path)


SERVING = """
import json, subprocess, sys
from pathlib import Path
import django.conf, django.db, psycopg, pytest

url = mynode.serve("shop.db")
assert url == engine.url.render_as_string(hide_password=False)
assert Path("shop.db/url").stat().st_mode & 0o777 == 0o600
other = [sys.executable, "-c", "import mynode; print(mynode.serve('shop.db'), end='')"]
assert subprocess.check_output(other, text=True) == url

django.conf.settings.configure(DATABASES=DATABASES)
django.setup()
django.db.connection.cursor().execute("INSERT INTO visit VALUES (now())")
with mynode.connect("file:shop.db") as embedded:
    embedded.cursor().execute("DROP ROLE IF EXISTS ada")
    embedded.cursor().execute("CREATE USER ada PASSWORD 'hers'")
    print(url, *embedded.cursor().execute("SELECT count(*) FROM visit").fetchone())
with psycopg.connect(url, user="ada", password="hers") as ada:
    assert ada.execute("SELECT current_user").fetchone() == ("ada",)
with pytest.raises(psycopg.OperationalError, match="password authentication failed"):
    psycopg.connect(url, **json.loads(sys.argv[1]))
"""


@pytest.mark.cluster
def test_the_documented_url_serves_sqlalchemy_and_django(tmp_path):
    document = (Path(__file__).parents[2] / "docs/python.md").read_text("utf-8")
    examples = [each for each in re.findall(r"^```python\n(.*?)^```$", document, re.M | re.S) if ".serve(" in each]

    def run(wrong_login):
        command = [sys.executable, "-c", "\n".join([*examples, SERVING]), json.dumps(wrong_login)]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr
        assert [line for line in done.stderr.splitlines() if "login failed" not in line] == []
        return re.fullmatch(r"postgresql://mynode:(\w{32})@127.0.0.1:\d+/mynode (\d)\n", done.stdout).groups()

    password, visits = run({"user": "nobody"})
    assert visits == "1"
    assert run({"password": password})[1] == "2"
