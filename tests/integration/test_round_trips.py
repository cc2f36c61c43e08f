"""Every kind of object survives `pg_dump` and `mynode export`, with what it depends on."""

import shutil
import subprocess
from pathlib import Path

import psycopg
import pytest
import trio

from tests.support.forked_nodes import run_mynode
from tests.support.postgres_clients import postgres_node

FEATURES = (Path(__file__).parents[1] / "scripts" / "psql" / "features.sql").read_text("utf-8")
OBJECTS = """SELECT array_agg(what ORDER BY what) FROM (
    SELECT concat(policyname, qual, with_check, roles) FROM pg_policies
    UNION ALL SELECT pg_get_triggerdef(oid) || tgenabled::text FROM pg_trigger
    UNION ALL SELECT indexdef FROM pg_indexes
    UNION ALL SELECT pg_get_constraintdef(oid) FROM pg_constraint
    UNION ALL SELECT concat(relname, relrowsecurity, relispopulated, reloptions, pg_get_viewdef(oid)) FROM pg_class
        WHERE relnamespace = 'app'::regnamespace
    UNION ALL SELECT v::text FROM app.visitor AS v
    UNION ALL SELECT concat(tableoid::regclass, l) FROM app.log AS l) AS objects (what)"""
BODIES = """CREATE TYPE e AS ENUM ('a');
CREATE TABLE labels AS SELECT 'a'::e AS x;
CREATE FUNCTION plain() RETURNS TEXT RETURN CASE WHEN true THEN 'a'::e::text END;
CREATE FUNCTION reading() RETURNS TEXT BEGIN ATOMIC SELECT 1; SELECT labels.x::text || plain() FROM labels; END;
CREATE FUNCTION label(x e) RETURNS TEXT RETURN upper(x::text);
CREATE CAST (e AS TEXT) WITH FUNCTION label;
CREATE FUNCTION later() RETURNS TEXT RETURN 'a'::e::text;
CREATE TABLE checked (a INT);
CREATE FUNCTION is_small() RETURNS BOOL RETURN (SELECT count(*) < 9 FROM checked);
ALTER TABLE checked ADD CHECK (is_small());"""
PRIVILEGES = "SELECT relname, relacl, relowner FROM pg_class WHERE relnamespace = 'app'::regnamespace ORDER BY 1"


def run(*command, text=""):
    done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
    assert done.stderr == ""
    return done.stdout


def described(url, *queries):
    with psycopg.connect(url) as connection:
        return [connection.execute(query).fetchall() for query in queries]


@pytest.mark.skipif(shutil.which("pg_dump") is None, reason="needs pg_dump: apt install postgresql-client")
async def test_a_dump_and_an_export_have_everything(tmp_path):
    def dump(url):
        run("psql", url, "-Xq", text=f"CREATE ROLE clerk; CREATE DATABASE one; {FEATURES}")
        copy = url.replace("/mynode", "/one")
        run("psql", copy, "-Xq", text=run("pg_dump", url))
        original = described(url, OBJECTS, PRIVILEGES)
        assert described(copy, OBJECTS, PRIVILEGES) == original
        return original[0]

    def load_export(url):
        run("psql", url, "-Xq", "-c", "CREATE ROLE clerk", "-f", str(tmp_path / "export.sql"))
        found = described(url, OBJECTS)[0]
        run("psql", url, "-Xq", text="SET client_min_messages = error; DROP SCHEMA library, app CASCADE")
        assert described(url, "SELECT * FROM pg_trigger", "SELECT * FROM pg_policy") == [[], []]
        return found

    async with postgres_node(tmp_path / "data") as url:
        original = await trio.to_thread.run_sync(dump, url)
    assert (await run_mynode("export", "--embedded", str(tmp_path / "data"), "-o", str(tmp_path / "export.sql")))[
        0
    ] == 0
    async with postgres_node(tmp_path / "other") as url:
        assert await trio.to_thread.run_sync(load_export, url) == original


@pytest.mark.skipif(shutil.which("pg_dump") is None, reason="needs pg_dump: apt install postgresql-client")
async def test_a_restored_body_uses_the_same_casts(tmp_path):
    def load(url, script):
        run("psql", url, "-Xq", text=script)
        assert described(url, "SELECT plain(), reading(), later(), is_small()") == [[("a", "aa", "A", True)]]
        return run("pg_dump", url)

    async with postgres_node(tmp_path / "data") as url:
        dump = await trio.to_thread.run_sync(load, url, BODIES)
    export = (await run_mynode("export", "--embedded", str(tmp_path / "data")))[1]
    for name, script in (("dump", dump), ("export", export)):
        async with postgres_node(tmp_path / name) as url:
            await trio.to_thread.run_sync(load, url, script)
    (tmp_path / "export.sql").write_text(export, "utf-8")
    assert (await run_mynode("sql", "--embedded", str(tmp_path / "shell"), "-f", str(tmp_path / "export.sql")))[0] == 0
