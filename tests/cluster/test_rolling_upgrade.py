"""A cluster of the last release is upgraded node by node under load, goes back, and keeps every object and write.

A slot and a continuous backup that the release has begun miss nothing either.
"""

from __future__ import annotations

import json
from itertools import count
from pathlib import Path

import trio

from mynode.base.disk.real import RealDisk
from mynode.base.ids import NodeId
from mynode.base.process.exit_codes import EXIT_DAMAGED, EXIT_USAGE
from mynode.base.security.cluster_token import TOKEN_FILE
from mynode.base.versions import FORMAT, PREVIOUS_FORMAT
from mynode.storage.data_directory import required_format
from mynode.testing.cluster import real_cluster
from mynode.tools.cluster.admin.restore import restore
from mynode.trio import connect
from tests.cluster.test_backups import addresses, id_of
from tests.support import last_release
from tests.support.forked_nodes import open_node, run_mynode
from tests.support.release_scripts import answers

SCRIPTS = Path(__file__).parents[1] / "releases" / "7740a554"

pytestmark = last_release.MARKS

PATIENCE_S = 90
COLUMNS = 'name TEXT COLLATE "en-x-icu", code CHAR(8), weight REAL, at TIMESTAMPTZ, phone TEXT'
KEYS = (
    "lower(name)",
    "upper(code)",
    "(weight::text)",
    "(at AT TIME ZONE 'Europe/Oslo')",
    r"regexp_replace(phone, '\D', '', 'g')",
)
"""They depend on rules that a release can change. Each has a unique index."""
PERSON = """INSERT INTO person SELECT 'Maß ' || n, 'c' || n, n + 0.1, to_timestamp(1e9 + 1e6 * n), ? || n
    FROM (SELECT ?::integer) AS given (n)"""
LETTER = "Dear reader, " * 1_000
"""It is stored apart from its row."""
RARE = "SELECT 'infinity'::interval AS term, '0044-03-15 BC'::date AS day, '[0:1]={1,2}'::integer[] AS bounded"
"""Values with forms of their own in a row."""
DEFINITIONS = (
    "CREATE FUNCTION made.f{n}(n integer) RETURNS integer IMMUTABLE LANGUAGE sql AS 'SELECT n + 1'",
    "CREATE TABLE made.t{n} (id serial PRIMARY KEY)",
    "ALTER TABLE made.t{n} ADD n integer CHECK (n > 0)",
    "CREATE UNIQUE INDEX ON made.t{n} (made.f{n}(n))",
    "CREATE VIEW made.v{n} AS SELECT id FROM made.t{n} WHERE made.f{n}(n) > 1",
    "CREATE ROLE role_{n}",
    "GRANT SELECT ON made.v{n} TO role_{n}",
    "ALTER ROLE role_{n} SET work_mem = '9MB'",
    "ALTER SYSTEM SET my.newest = {n}",
    "CREATE TEMP TABLE own AS SELECT {n} AS n",
)


async def check_people(cluster, numbers):
    """Every node writes entries that the old nodes find, and finds the duplicates among those of the others."""
    target = ",".join(map(str, cluster.addresses))
    async with connect(target) as client:
        # A transaction runs on its own node, and not in the leader's batcher.
        sessions = {node: client.session(node=at) for at, node in enumerate(cluster.node_ids)}
        for session in sessions.values():
            async with session.transaction():
                await session.execute(PERSON, ("+47 ", next(numbers)))
                await session.execute("UPDATE mail SET n = n + 1, body = body || ''")
                await session.execute(f"INSERT INTO rare {RARE}")
        for node, session in sessions.items():
            assert (await session.execute("SELECT body FROM mail")).rows == [(LETTER,)]
            assert (await session.execute(f"TABLE rare EXCEPT {RARE}")).rows == []
            for column in ("name", "code", "weight", "at", "phone"):
                duplicates = f"INSERT INTO person ({column}) SELECT {column} FROM person WHERE phone LIKE '+%'"
                async with session.transaction():
                    result = await session.execute(f"{duplicates} ON CONFLICT DO NOTHING")
                assert result.rows_affected == 0, (node, column)


async def wait_for_backup(cluster):
    """Whichever release leads has uploaded everything that is committed now."""
    with trio.fail_after(PATIENCE_S):
        begun = trio.current_time()
        while True:
            waited_ms = 1000 * (trio.current_time() - begun)
            ages = [status.backup_age_ms for status in await cluster.statuses()]
            if None not in ages and max(ages) <= waited_ms:
                return
            await trio.sleep(0.2)


def run_script(target, name):
    with answers(target, SCRIPTS / name) as found:
        return found


async def change_the_schema(cluster, numbers):
    """Each node defines objects, roles and defaults, and all nodes use them."""
    async with connect(addresses(cluster)) as client:
        sessions = [client.session(node=at) for at in range(len(cluster.node_ids))]
        for session in sessions:
            number = next(numbers)
            for sql in DEFINITIONS:
                await session.execute(sql.format(n=number))
            for other in sessions:
                await other.execute(f"INSERT INTO made.t{number} (n) VALUES (?)", (next(numbers),))
            assert (await session.execute(f"SELECT count(*) FROM made.v{number}, own")).rows == [(len(sessions),)]


async def change_release(cluster, upgraded, node_id):
    """Upgrade the node, or let it go back."""
    assert await cluster.stop(node_id) == 0
    upgraded ^= {node_id}
    await cluster.start(node_id)
    await cluster.wait_until_caught_up(timeout_s=PATIENCE_S)


async def finish(cluster):
    token = str(cluster.plan.directory / TOKEN_FILE)
    return await run_mynode("upgrade", "finish", addresses(cluster), "--cluster-token-file", token)


async def back_up(cluster, path, *options):
    token = str(cluster.plan.directory / TOKEN_FILE)
    code, said = await run_mynode("backup", str(path), addresses(cluster), "--cluster-token-file", token, *options)
    assert code == 0, said


async def restore_with_last_release(directory, *sources):
    return await last_release.run_old_mynode("restore", *sources, "--data-dir", directory, "--nodes", 1)


async def trial_of(cluster):
    """As the leader reports it."""
    _, said = await run_mynode("status", addresses(cluster), "--format", "json")
    return max(json.loads(said), key=lambda report: report.get("role") == "leader")["trial"]


def files_in(directory):
    return {path: path.read_bytes() for path in directory.rglob("*") if path.is_file()}


async def rows_restored(directory, open_restored):
    async with (
        real_cluster(directory, nodes=1, cluster_id=id_of(directory), open_node=open_restored) as cluster,
        connect(addresses(cluster)) as client,
    ):
        return set((await client.execute("SELECT name, n FROM t", timeout=PATIENCE_S)).rows)


async def test_a_cluster_is_upgraded_goes_back_and_is_upgraded_for_good(tmp_path: Path) -> None:
    upgraded: set[NodeId] = set()
    (store := tmp_path / "backup").mkdir()
    settings = {"backup_url": store.as_uri(), "workers": None}
    async with real_cluster(tmp_path, nodes=3, settings=settings, open_node=last_release.opener(upgraded)) as cluster:
        await cluster.wait_for_leader()
        target = addresses(cluster)
        for name in ("first.sql", "second.sql"):
            assert "-- ERROR" not in await trio.to_thread.run_sync(run_script, target, name)
        async with connect(target, spread="round_robin") as client:
            await client.execute("CREATE TABLE t (id SERIAL PRIMARY KEY, name TEXT CHECK (name <> ''), n INTEGER)")
            await client.execute("CREATE UNIQUE INDEX ON t (lower(name))")
            await client.execute(f"CREATE TABLE person ({COLUMNS})")
            await client.execute("CREATE TABLE mail (n INTEGER, body TEXT)")
            await client.execute("INSERT INTO mail VALUES (0, ?)", (LETTER,))
            await client.execute(f"CREATE TABLE rare AS {RARE}")
            await client.execute("CREATE SCHEMA made")
            await client.execute("SELECT pg_create_logical_replication_slot('of_t', 'test_decoding')")
            for key in KEYS:
                await client.execute(f"CREATE UNIQUE INDEX ON person ({key})")
            numbers = count(1)
            written, progress = [], trio.Condition()

            async def write(writer):
                async with client.session() as session:
                    for number in count():
                        if ending.is_set():
                            return
                        name = f"{writer} {number}"
                        await session.execute("INSERT INTO t (name, n) VALUES (?, 0)", (name,))
                        await session.execute("UPDATE t SET n = n + 1 WHERE lower(name) = ?", (name,))
                        written.append((name, 1))
                        async with progress:
                            progress.notify_all()

            async def work():
                enough = len(written) + 20
                async with progress:
                    while len(written) < enough:
                        await progress.wait()
                await check_people(cluster, numbers)
                await change_the_schema(cluster, numbers)
                await wait_for_backup(cluster)

            ending = trio.Event()
            async with trio.open_nursery() as writers:
                for writer in "abc":
                    writers.start_soon(write, writer)
                for node_id in cluster.node_ids:
                    await work()
                    code, said = await finish(cluster)
                    assert (code, "until all nodes are upgraded" in said) == (1, True), said
                    await change_release(cluster, upgraded, node_id)
                await client.execute("ALTER SYSTEM SET mynode.upgrade_trial = '2d'")
                before_the_backup = set(written)
                await work()
                assert 86_400_000 < (await trial_of(cluster))["remaining_ms"] <= 2 * 86_400_000
                assert "\nupgrade: on trial for another 4" in (await run_mynode("status", target))[1]
                assert (await last_release.run_old_mynode("status", target))[0] == 0
                in_trial = (await client.execute("SELECT now()::text")).rows[0][0]
                await back_up(cluster, tmp_path / "early")
                for name, source in (("in trial", store.as_uri()), ("from a file", tmp_path / "early")):
                    code, said = await restore_with_last_release(tmp_path / name, source)
                    assert code == 0, said
                for node_id in cluster.node_ids:
                    await change_release(cluster, upgraded, node_id)
                    await work()
                for node_id in cluster.node_ids:
                    await change_release(cluster, upgraded, node_id)
                assert await finish(cluster) == (0, "the upgrade is finished\n")
                await work()
                ending.set()
            assert await trial_of(cluster) is None
            assert await finish(cluster) == (0, "no upgrade is on trial\n")
            await back_up(cluster, tmp_path / "late")
            await back_up(cluster, tmp_path / "added", "--since", str(tmp_path / "early"))

            await cluster.stop(2)
            upgraded.remove(2)
            files = files_in(cluster.plan.node_directory(2))
            await cluster.start(2)
            assert await cluster.wait_for_end(2) == EXIT_DAMAGED
            assert "another version of MyNode wrote this" in cluster.log(2)
            assert files_in(cluster.plan.node_directory(2)) == files
            upgraded.add(2)
            await cluster.start(2)
            await cluster.wait_until_caught_up(timeout_s=PATIENCE_S)

            assert sorted((await client.execute("SELECT name, n FROM t")).rows) == sorted(written)
            changes = "SELECT count(*) FROM pg_logical_slot_peek_changes('of_t', NULL, NULL) WHERE data LIKE ?"
            assert (await client.execute(changes, ("table public.t: %",), timeout=PATIENCE_S)).rows == [
                (2 * len(written),)
            ]
        await wait_for_backup(cluster)
        found = await trio.to_thread.run_sync(run_script, target, "questions.sql")
        assert found.splitlines() == (SCRIPTS / "answers.sql").read_text("utf-8").splitlines()

    assert await rows_restored(tmp_path / "in trial", last_release.opener(())) >= before_the_backup
    files = [str(tmp_path / "early"), str(tmp_path / "added")]
    for sources in ([store.as_uri()], [str(tmp_path / "late")], files):
        code, said = await restore_with_last_release(tmp_path / "refused", *sources)
        assert (code, "version of MyNode" in said) == (EXIT_USAGE, True), said
    await trio.to_thread.run_sync(restore, files, tmp_path / "from files", 1, None, None)
    assert required_format(RealDisk(tmp_path / "from files" / "node-1")) == FORMAT
    await trio.to_thread.run_sync(restore, [store.as_uri()], tmp_path / "back", 1, in_trial, None)
    assert await rows_restored(tmp_path / "back", last_release.opener(())) >= before_the_backup
    await trio.to_thread.run_sync(restore, [store.as_uri()], restored := tmp_path / "restored", 1, None, None)
    assert required_format(RealDisk(restored / "node-1")) == FORMAT
    assert await rows_restored(restored, open_node) == set(written)


async def test_an_empty_cluster_keeps_to_its_trial_until_the_time_is_up(tmp_path: Path) -> None:
    """An end that was called off leaves a record that the last release does not know."""
    upgraded: set[NodeId] = set()
    async with (
        real_cluster(tmp_path, nodes=3, open_node=last_release.opener(upgraded)) as cluster,
        connect(addresses(cluster)) as client,
    ):
        await cluster.wait_until_caught_up(timeout_s=PATIENCE_S)
        for node_id in cluster.node_ids:
            await change_release(cluster, upgraded, node_id)
        await client.execute("CREATE TABLE t AS SELECT 1 AS n")
        assert [status.format for status in await cluster.statuses()] == [PREVIOUS_FORMAT] * 3

        await cluster.kill(3)  # The others close their directories, and open them again.
        code, said = await finish(cluster)
        assert (code, "node 3" in said) == (1, True), said
        with trio.fail_after(PATIENCE_S):
            while required_format(RealDisk(cluster.plan.node_directory(1))) != PREVIOUS_FORMAT:  # noqa: ASYNC110
                await trio.sleep(0.2)
        await cluster.start(3)
        for node_id in (3, 1, 1, 3):
            await cluster.wait_until_caught_up(timeout_s=PATIENCE_S)
            await change_release(cluster, upgraded, node_id)
        await client.execute("ALTER SYSTEM SET mynode.upgrade_trial = '3s'")
        with trio.fail_after(PATIENCE_S):
            while {status.format for status in await cluster.statuses()} != {FORMAT}:  # noqa: ASYNC110
                await trio.sleep(0.2)
        assert (await client.execute("TABLE t")).rows == [(1,)]


async def test_an_embedded_database_has_a_trial_unless_it_is_new(tmp_path: Path) -> None:
    old, new = str(tmp_path / "old"), str(tmp_path / "new")
    assert (await last_release.run_old_mynode("sql", "--embedded", old, "-c", "CREATE TABLE t (n integer)"))[0] == 0
    assert (await run_mynode("sql", "--embedded", old, "-c", "CREATE VIEW v AS TABLE t"))[0] == 0
    assert (await last_release.run_old_mynode("sql", "--embedded", old, "-c", "INSERT INTO v VALUES (1)"))[0] == 0
    assert await run_mynode("upgrade", "finish", "--embedded", old) == (0, "the upgrade is finished\n")
    assert (await run_mynode("upgrade", "finish", "--embedded", new))[0] == EXIT_USAGE
    assert (await run_mynode("sql", "--embedded", new, "-c", "CREATE TABLE v ()"))[0] == 0
    for directory in (old, new):
        code, said = await last_release.run_old_mynode("sql", "--embedded", directory, "-c", "TABLE v")
        assert (code != 0, "another version of MyNode wrote this" in said) == (True, True), said
        assert (await run_mynode("sql", "--embedded", directory, "-c", "TABLE v"))[0] == 0
