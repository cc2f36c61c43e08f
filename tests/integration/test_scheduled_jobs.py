"""The leader runs pg_cron's jobs: once each, with their owners' rights, and not in copies (in virtual time)."""

from __future__ import annotations

from contextlib import asynccontextmanager

import pytest
import trio

from mynode.base.sql_errors import InsufficientPrivilegeError
from mynode.server.jobs.cron.jobs import Jobs
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from tests.integration.test_cluster_identity import newest, restore
from tests.integration.test_export import succeed

ENDED = "SELECT status, return_message FROM cron.job_run_details WHERE end_time IS NOT NULL"


@asynccontextmanager
async def cluster_with_cron(size):
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(size, seed=1, nursery=nursery)
        await cluster.start_all()
        leader = await cluster.leader()
        client = SqlClient(cluster.nodes[leader % size + 1])
        await client.execute("CREATE EXTENSION pg_cron")
        await client.execute(
            "CREATE TABLE t (what text DEFAULT current_user, id uuid PRIMARY KEY DEFAULT gen_random_uuid())"
        )
        yield cluster, client
        nursery.cancel_scope.cancel()


async def rows_when(client, sql, *parameters):
    for _ in range(120):
        if rows := await client.execute(sql, *parameters):
            return rows
        await trio.sleep(0.7)
    pytest.fail(f"no rows: {sql} {parameters}")


async def schedule_once(client, command, user="mynode", database="mynode"):
    """A yearly job whose run is overdue."""
    sql = "SELECT cron.schedule_in_database($1, '@yearly', $1, $2, $3)"
    await client.execute("BEGIN")
    ((job,),) = await client.execute(sql, command, database, user)
    await client.execute("UPDATE cron.mynode_state SET since = now() - interval '3 years' WHERE jobid = $1", job)
    await client.execute("COMMIT")
    return job


async def ending_of(client, job):
    ((status, message),) = await rows_when(client, f"{ENDED} AND jobid = $1", job)
    return f"{status}: {message}".splitlines()[0]


async def test_commands_run_with_the_rights_of_their_owners(autojump_clock):
    async with cluster_with_cron(1) as (_, client):
        for sql in (
            "CREATE ROLE ann LOGIN",
            "ALTER ROLE ann SET app.name = 'stored'",
            "GRANT INSERT ON t TO ann",
            "CREATE DATABASE other",
        ):
            await client.execute(sql)
        expected = {
            "RESET ROLE; RESET SESSION AUTHORIZATION; INSERT INTO t DEFAULT VALUES": "succeeded: INSERT 0 1",
            "INSERT INTO t SELECT current_setting('app.name')": "succeeded: INSERT 0 1",
            "INSERT INTO t SELECT current_setting('transaction_isolation')": "succeeded: INSERT 0 1",
            "INSERT INTO t VALUES ('undone'); DELETE FROM t": "failed: ERROR:  permission denied for table t",
            "INSERT INTO t VALUES ('kept'); COMMIT; SELECT 1 / 0": "failed: ERROR:  division by zero",
            "BEGIN; INSERT INTO t VALUES ('undone')": (
                "failed: the command has left a transaction open, which was rolled back"
            ),
            "SELECT generate_series(1, 3)": "succeeded: 3 rows",
            "VACUUM": "succeeded: VACUUM",
            "": "succeeded: ",
            "DO $$ BEGIN RAISE serialization_failure USING MESSAGE = 'always'; END $$": "failed: ERROR:  always",
        }
        jobs = {command: await schedule_once(client, command, "ann") for command in expected}
        assert {command: await ending_of(client, job) for command, job in jobs.items()} == expected
        assert sorted(await client.execute("SELECT what FROM t")) == [
            ("ann",),
            ("kept",),
            ("read committed",),
            ("stored",),
        ]

        advice = "SELECT count(*) FROM mynode_advice WHERE kind = 'failed job' AND datname = 'mynode'"
        for sql, count in (
            ("SET database = other", 4),
            ("SET database = mynode", 4),
            ("SET ROLE ann", 0),
            ("RESET ROLE", 4),
            ("GRANT USAGE ON SCHEMA cron TO PUBLIC", 4),
            ("SET ROLE ann", 4),
            ("RESET ROLE", 4),
        ):
            await client.execute(sql)
            assert await client.execute(advice) == [(count,)], sql

        elsewhere = await schedule_once(client, "TABLE t", "ann", "other")
        assert await ending_of(client, elsewhere) == 'failed: ERROR:  relation "t" does not exist'
        await client.execute("REVOKE CONNECT ON DATABASE other FROM PUBLIC")
        await client.execute("DELETE FROM cron.job_run_details")
        await client.execute("UPDATE cron.mynode_state SET since = '1960-01-01' WHERE jobid = $1", elsewhere)
        await client.execute("SELECT cron.alter_job($1, active := true)", elsewhere)
        assert "permission denied for database" in await ending_of(client, elsewhere)


async def test_no_privilege_lets_a_role_use_the_rights_of_another(autojump_clock):
    async with cluster_with_cron(1) as (_, client):
        for sql in (
            "CREATE ROLE ann LOGIN BYPASSRLS",
            "GRANT ALL ON SCHEMA cron TO ann",
            "GRANT ALL ON ALL TABLES IN SCHEMA cron TO ann",
            "GRANT ALL ON ALL SEQUENCES IN SCHEMA cron TO ann",
            "GRANT ALL ON ALL FUNCTIONS IN SCHEMA cron TO ann",
            "SELECT cron.schedule('@yearly', 'SELECT 1')",
            "SET ROLE ann",
            "SELECT cron.schedule('@yearly', 'SELECT 2')",
            "UPDATE cron.job SET command = 'SELECT 3' WHERE jobid = 2",
            "CREATE TEMP TABLE own AS TABLE cron.job",
            "CREATE TRIGGER x AFTER UPDATE ON own FOR EACH ROW EXECUTE FUNCTION cron.mynode_follow_change()",
        ):
            await client.execute(sql)
        for sql in (
            "UPDATE own SET active = true WHERE jobid = 2",
            "UPDATE cron.job SET command = '' WHERE jobid = 1",
            "UPDATE cron.job SET username = 'mynode' WHERE jobid = 2",
            "INSERT INTO cron.job (schedule, command, username) VALUES ('@yearly', '', 'mynode')",
            "SELECT cron.mynode_add(true, 'x', '@yearly', '', 'mynode', 'mynode', true)",
            "CREATE TRIGGER x BEFORE INSERT ON cron.job_run_details FOR EACH ROW EXECUTE FUNCTION "
            "cron.mynode_disable_copy()",
        ):
            with pytest.raises(InsufficientPrivilegeError):
                await client.execute(sql)


async def test_a_run_can_be_stopped(autojump_clock):
    async with cluster_with_cron(1) as (_, client):
        for stop in ("pg_terminate_backend(job_pid)", "pg_cancel_backend(job_pid)", "cron.unschedule(jobid)"):
            job = await schedule_once(client, f"INSERT INTO t SELECT pg_sleep(30)::text -- {stop}")
            await rows_when(
                client, "SELECT FROM pg_stat_activity WHERE application_name = 'pg_cron' AND state = 'active'"
            )
            await client.execute(f"SELECT {stop} FROM cron.job_run_details WHERE jobid = $1", job)
            assert (await ending_of(client, job)).startswith("failed")
        assert await client.execute("SELECT what FROM t") == []


async def test_runs_follow_the_clock_and_rest_in_between(autojump_clock):
    async with cluster_with_cron(1) as (cluster, client):
        await client.execute("SELECT cron.schedule('often', '1 second', 'SELECT 1')")
        await rows_when(client, "SELECT FROM cron.job_run_details WHERE runid = 6")
        await client.execute("SELECT cron.unschedule('often')")
        gaps = "SELECT round(extract(epoch FROM start_time - lag(start_time) OVER (ORDER BY runid)))::int"
        assert (await client.execute(f"{gaps} FROM cron.job_run_details"))[2:6] == [(1,)] * 4

        await client.execute("ALTER SYSTEM SET cron.timezone = 'Asia/Tokyo'")
        soon = "to_char((now() + interval '80 s') AT TIME ZONE 'Asia/Tokyo', 'MI HH24 * * *')"
        ((job,),) = await client.execute(f"SELECT cron.schedule({soon}, 'SELECT 1')")
        await trio.sleep(4)
        version = cluster.nodes[1].newest_view.value.version
        await trio.sleep(10)
        assert cluster.nodes[1].newest_view.value.version == version
        started = "SELECT extract(second FROM start_time) < 1 FROM cron.job_run_details WHERE jobid = $1"
        assert await rows_when(client, started, job) == [(True,)]


async def test_a_copy_and_a_new_role_of_the_same_name_get_no_jobs(autojump_clock):
    async with cluster_with_cron(1) as (_, client):
        await client.execute("CREATE ROLE ann LOGIN")
        await client.execute("SELECT cron.schedule('mine', '@yearly', 'SELECT 1')")
        await client.execute("SELECT cron.schedule_in_database('hers', '@yearly', 'SELECT 1', 'mynode', 'ann')")
        for sql in ("BEGIN", "DROP ROLE ann", "CREATE ROLE ann LOGIN SUPERUSER", "COMMIT"):
            await client.execute(sql)
        assert await rows_when(client, "SELECT jobname FROM cron.job WHERE NOT active") == [("hers",)]
        await client.execute("CREATE DATABASE copy TEMPLATE mynode")
        await client.execute("SET database = copy")
        await client.execute("SELECT cron.schedule('mine', '1 second', 'SELECT 1')")
        await rows_when(client, "SELECT FROM cron.job HAVING NOT bool_or(active)")
        assert await client.execute("TABLE cron.job_run_details") == []
        await client.execute("SELECT cron.alter_job(1, active := true)")
        assert await ending_of(client, 1) == "succeeded: 1 row"


async def test_a_copy_that_gets_the_id_of_its_dropped_original_gets_no_jobs(autojump_clock):
    async with cluster_with_cron(1) as (cluster, client):
        await client.execute("CREATE DATABASE shop TEMPLATE mynode")
        await client.execute("SET database = shop")
        await client.execute("SELECT cron.schedule('mine', '@yearly', 'SELECT 1')")
        oid = "SELECT oid FROM pg_database WHERE datname = current_database()"
        before, version = await client.execute(oid), cluster.nodes[1].newest_view.value.version
        await client.execute("RESET database")
        await client.execute("DROP DATABASE shop WITH (FORCE)")
        await client.execute(f"CREATE DATABASE copy TEMPLATE shop AS OF SYSTEM TIME {version}")
        await client.execute("SET database = copy")
        assert await client.execute(oid) == before
        assert await rows_when(client, "SELECT jobname FROM cron.job WHERE NOT active") == [("mine",)]


async def test_a_restored_cluster_goes_on_with_no_job_and_no_run(autojump_clock):
    async with cluster_with_cron(1) as (cluster, client):
        job = await schedule_once(client, "INSERT INTO t SELECT pg_sleep(3)::text")
        await rows_when(client, "TABLE cron.job_run_details")
        await restore(cluster, await newest(cluster))
        later = SqlClient(cluster.nodes[await cluster.leader()])
        assert await ending_of(later, job) == "failed: the run was interrupted, and its outcome is unknown"
        assert await later.execute("SELECT active, (SELECT count(*) FROM t) FROM cron.job") == [(False, 0)]


async def test_an_export_has_the_jobs_and_they_arrive_disabled(tmp_path):
    one, two, dump = ("--embedded", str(tmp_path / "one")), ("--embedded", str(tmp_path / "two")), str(tmp_path / "sql")
    await succeed("sql", *one, "-c", "CREATE EXTENSION pg_cron; SELECT cron.schedule('old', '@yearly', 'VACUUM')")
    await succeed("export", *one, "-o", dump)
    await succeed("sql", *two, "-f", dump)
    jobs = "SELECT string_agg(concat_ws(' ', jobid, jobname, active), ', ' ORDER BY jobid) FROM cron.job"
    assert "1 old f, 2 new t" in await succeed("sql", *two, "-c", f"SELECT cron.schedule('new', '@yearly', ''); {jobs}")


SLOW = "INSERT INTO t SELECT 'slow' FROM pg_sleep(3)"
SURVIVORS = {
    SLOW: (["slow"], "succeeded"),
    f"INSERT INTO t VALUES ('block'); {SLOW}": (["block", "slow"], "succeeded"),
    f"INSERT INTO t VALUES ('script'); COMMIT; {SLOW}": (["script"], "failed"),
    f"DO $$ BEGIN INSERT INTO t VALUES ('routine'); COMMIT; {SLOW}; END $$": (["routine"], "failed"),
}


@pytest.mark.parametrize("fault", ["crash", "partition"])
async def test_a_run_outlasts_its_leader_unless_it_has_committed_a_part(autojump_clock, fault):
    async with cluster_with_cron(3) as (cluster, client):
        jobs = [await schedule_once(client, command) for command in SURVIVORS]
        await rows_when(client, "SELECT FROM t HAVING count(*) = 2")
        leader = await cluster.leader()
        if fault == "crash":
            await cluster.crash(leader)
        else:
            cluster.network.partition([leader], list(cluster.nodes.keys() - {leader}))
        await trio.sleep(5)
        cluster.network.heal()
        endings = [(await ending_of(client, job)).split(":")[0] for job in jobs]
        await trio.sleep(5)
        assert endings == [status for _, status in SURVIVORS.values()]
        written = sorted(what for (what,) in await client.execute("SELECT what FROM t"))
        assert written == sorted(what for rows, _ in SURVIVORS.values() for what in rows)


async def test_a_run_whose_end_is_not_recorded_is_not_repeated(autojump_clock, monkeypatch):
    async with cluster_with_cron(3) as (cluster, client):
        commands = (
            "INSERT INTO t VALUES ('a')",
            "INSERT INTO t VALUES ('b'); SELECT 1",
            "INSERT INTO t SELECT 'c' RETURNING repeat('x', 1000000)",
            "CREATE TABLE u ()",
        )
        with monkeypatch.context() as patch:
            patch.setattr(Jobs, "finish", lambda *_: trio.Event().wait())
            jobs = [await schedule_once(client, command) for command in commands]
            await rows_when(client, "SELECT FROM t HAVING count(*) = 3 AND to_regclass('u') IS NOT NULL")
            await cluster.crash(await cluster.leader())
        await cluster.leader()
        assert [(await ending_of(client, job)).split(":")[0] for job in jobs] == ["succeeded"] * 4
        assert sorted(await client.execute("SELECT what FROM t")) == [("a",), ("b",), ("c",)]
