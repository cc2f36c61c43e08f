"""`mynode import` from a real PostgreSQL. test_tutorial.py runs the commands of docs/moving.md."""

from __future__ import annotations

import os
import re
import shutil
import signal
from collections.abc import Iterator
from pathlib import Path

import psycopg
import pytest
import trio

from mynode.tools.importer import rows
from mynode.tools.importer.dump import PgDump
from mynode.tools.importer.record import Record, create_record, read_record
from mynode.tools.importer.servers import begin_snapshot, connect, value
from mynode.tools.importer.tables import tables_of
from tests.support.examples import IS_SOAK
from tests.support.forked_nodes import ForkedProcess, run_mynode, running_node
from tests.support.source_server import SourceServer, eventually, run, source_server

pytestmark = [pytest.mark.cluster, pytest.mark.skipif(not shutil.which("postgres"), reason="needs PostgreSQL")]
SHOP = (
    "CREATE TABLE orders (id serial PRIMARY KEY, item text); CREATE TABLE log (line text)",
    "INSERT INTO orders (item) VALUES ('first'); INSERT INTO log VALUES ('a'), ('a')",
)
CONTENTS = "SELECT array(SELECT o::text FROM orders o ORDER BY id), array(SELECT line FROM log ORDER BY 1)"
LEFT_BEHIND = (
    "SELECT slot_name::text FROM pg_replication_slots UNION ALL SELECT pubname FROM pg_publication "
    "UNION ALL SELECT relname FROM pg_class WHERE relreplident = 'f'"
)


@pytest.fixture(scope="module")
def server() -> Iterator[SourceServer]:
    with source_server() as running:
        yield running


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    with running_node(tmp_path_factory.mktemp("node")) as address:
        yield address


def _started(arguments: list[str], output: Path, awaited: str) -> ForkedProcess:
    output.touch()
    process = ForkedProcess(arguments, os.environ, output)
    eventually(lambda: bool(re.search(f"{awaited}|error", output.read_text())), True)
    return process


async def test_refusals_are_listed_first_and_the_rest_is_moved_whole(server: SourceServer, node: str) -> None:
    run(server.url(), "CREATE DATABASE rich TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'de'")
    run(
        old := server.url("rich"),
        "CREATE ROLE readers; CREATE ROLE app LOGIN PASSWORD 'x' IN ROLE readers; CREATE ROLE stranger",
        """ALTER ROLE app SET search_path = "My s", public; ALTER DATABASE rich SET timezone = 'Europe/Oslo'""",
        'CREATE SCHEMA "My s"; CREATE TABLE "My s"."T%" (name text PRIMARY KEY, n int GENERATED ALWAYS AS (7) STORED)',
        """INSERT INTO "My s"."T%" VALUES ('Z'), ('ä'); GRANT SELECT ON "My s"."T%" TO readers""",
        "CREATE TABLE a (n int); INSERT INTO a VALUES (0); ALTER TABLE a ADD CONSTRAINT c CHECK (n > 0) NOT VALID",
        "COMMENT ON CONSTRAINT c ON a IS 'since today'; CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM a",
        "CREATE SEQUENCE s; SELECT setval('s', 50, false), lo_from_bytea(77, 'large')",
        "CREATE FUNCTION text() RETURNS text LANGUAGE sql AS $$SELECT '\n\\connect x;\n'$$",
        "CREATE TABLE heir () INHERITS (a); CREATE INDEX ON heir (n); CREATE RULE r AS ON DELETE TO a DO NOTHING",
    )
    cluster, new = (f"postgresql://mynode@{node}/{name}" for name in ("mynode", "rich"))
    before = run(cluster, names := "SELECT datname FROM pg_database UNION SELECT rolname FROM pg_roles ORDER BY 1")
    code, said = await run_mynode("import", old, node)
    assert (code, run(cluster, names)) == (1, before)
    assert re.findall(r"^  (\S.*)", said, re.MULTILINE) == [
        "CREATE TABLE public.heir",
        "CREATE RULE r AS",
        "and 2 more statements that need these",
    ]
    code, said = await run_mynode("import", old, node, "--skip-refused")
    assert code == 0, said
    for query in (
        'SELECT * FROM "My s"."T%" ORDER BY name',
        "SELECT n, (TABLE total), nextval('s'), lo_get(77), text(), current_setting('timezone') FROM a",
        "SELECT convalidated, obj_description(oid, 'pg_constraint') FROM pg_constraint WHERE conrelid = 'a'::regclass",
        """SELECT rolpassword FROM pg_authid WHERE rolname = 'app' AND pg_has_role(oid, 'readers', 'USAGE')""",
    ):
        assert run(new, query) == run(old, query)
    if IS_SOAK:
        assert (await run_mynode("import", new, node, "--database=richer"))[0] == 0
    assert run(new, "SELECT count(*) FROM pg_roles WHERE rolname = 'stranger'") == [(0,)]
    assert run(new.replace("mynode@", "app:x@"), "SHOW search_path") == [('"My s", public',)]


async def test_from_mynode_only_stored_defaults_are_copied(node: str) -> None:
    cluster, source = (f"postgresql://mynode@{node}/{name}" for name in ("mynode", "levels"))
    stored = "SELECT unnest(setconfig) FROM pg_db_role_setting, pg_database d WHERE d.oid = setdatabase AND datname = "
    run(cluster, "CREATE DATABASE levels")
    assert (await run_mynode("import", source, node, "--database=plain"))[0] == 0
    run(cluster, "ALTER SYSTEM SET default_transaction_isolation = 'repeatable read'")
    assert (await run_mynode("import", source, node, "--database=chosen"))[0] == 0
    run(cluster, "ALTER SYSTEM RESET ALL")
    assert run(cluster, f"{stored} 'plain'") == []
    assert run(cluster, f"{stored} 'chosen'") == [("default_transaction_isolation=repeatable read",)]


async def test_an_interrupted_import_goes_on_or_is_aborted(server: SourceServer, node: str, tmp_path: Path) -> None:
    run(server.url(), "CREATE DATABASE cut")
    run(old := server.url("cut"), *SHOP)
    arguments, new = ["import", old, node], f"postgresql://mynode@{node}/cut"
    following = _started([*arguments, "--follow"], tmp_path / "first", "created the schema")
    following.send_signal(signal.SIGKILL)
    await following.wait()
    following = _started([*arguments, "--follow"], tmp_path / "second", "caught up")
    run(new, "INSERT INTO orders VALUES (2, 'in the way')")
    run(old, "INSERT INTO orders (item) VALUES ('second')")
    assert await following.wait() == 1
    assert "Remote row (id, item)=(2, second)" in (tmp_path / "second").read_text()
    assert (await run_mynode(*arguments, "--abort"))[0] == 0
    assert run(old, LEFT_BEHIND) == run(new, "SELECT * FROM mynode_subscriptions") == []


async def test_a_difference_is_reported(server: SourceServer, node: str, tmp_path: Path) -> None:
    run(server.url(), "CREATE DATABASE differs")
    run(old := server.url("differs"), *SHOP)
    following = _started(["import", old, node, "--follow"], tmp_path / "follow", "caught up")
    run(f"postgresql://mynode@{node}/differs", "UPDATE orders SET item = 'changed'")
    run(old, "CREATE TABLE late ()")
    code, said = await run_mynode("import", old, node, "--finish")
    assert (code, await following.wait()) == (1, 0)
    assert '"public"."orders" differs: some of its 1 rows have other values' in said
    assert "the source's schema has changed" in said
    assert "only in the source: CREATE TABLE public.late" in said


async def test_a_migration_on_both_sides_is_no_difference(server: SourceServer, node: str, tmp_path: Path) -> None:
    run(server.url(), "CREATE DATABASE migrated")
    run(old := server.url("migrated"), *SHOP, "CREATE TABLE gone (); CREATE RULE r AS ON DELETE TO log DO NOTHING")
    new = f"postgresql://mynode@{node}/migrated"
    following = _started(["import", old, node, "--follow", "--skip-refused"], tmp_path / "follow", "caught up")
    for url in (new, old):
        run(
            url,
            "ALTER TABLE orders DROP item, ADD state varchar(9) DEFAULT 'new' CHECK (state IN ('new', 'paid'))",
            "CREATE VIEW paid AS SELECT id FROM orders WHERE state = 'paid'; CREATE TABLE late (n int)",
            "DROP TABLE gone; ALTER TABLE log ADD CHECK (line <> 'a') NOT VALID",
        )
    run(old, "INSERT INTO late VALUES (1); UPDATE orders SET state = 'paid'")
    code, said = await run_mynode("import", old, node, "--finish")
    assert (code, await following.wait()) == (0, 0), said
    assert run(new, "SELECT (TABLE paid), (TABLE late)") == [(1, 1)]
    assert run(new, "SELECT datname FROM pg_database WHERE datname LIKE 'mynode_import%'") == []


async def test_rows_find_their_partitions_if_the_hash_differs(server: SourceServer, node: str, tmp_path: Path) -> None:
    """PostgreSQL hashes the oids of an enum's values."""
    run(server.url(), "CREATE DATABASE hashed")
    run(
        old := server.url("hashed"),
        "CREATE TYPE mood AS ENUM ('a', 'b', 'c', 'd', 'e', 'f', 'g', 'h')",
        "CREATE TABLE keyed (m mood, n int, PRIMARY KEY (m, n)) PARTITION BY HASH (m)",
        "CREATE TABLE top (m mood NOT NULL, n int) PARTITION BY LIST ((n > 0))",
        "CREATE TABLE loose PARTITION OF top DEFAULT PARTITION BY HASH ((ARRAY[m]))",
        *(
            f"CREATE TABLE {name}{n} PARTITION OF {name} FOR VALUES WITH (MODULUS 3, REMAINDER {n})"
            for name in ("keyed", "loose")
            for n in range(3)
        ),
        "CREATE UNIQUE INDEX own ON loose1 (m); ALTER TABLE loose1 REPLICA IDENTITY USING INDEX own",
        *(f"INSERT INTO {name} SELECT unnest(enum_range(NULL::mood)), 1" for name in ("keyed", "top")),
    )
    following = _started(["import", old, node, "--follow"], tmp_path / "follow", "caught up")
    for name in ("keyed", "top"):
        run(old, f"DELETE FROM {name} WHERE m = 'a'; UPDATE {name} SET m = 'a' WHERE m = 'b'; UPDATE {name} SET n = 2")
    code, said = await run_mynode("import", old, node, "--finish")
    assert (code, await following.wait()) == (0, 0), said
    assert run(old, LEFT_BEHIND) == []
    assert run(old, "SELECT relname FROM pg_class WHERE relreplident = 'i'") == [("loose1",)]
    assert (await run_mynode("import", old, node, "--database=hashed_once"))[0] == 0
    for name in ("hashed", "hashed_once"):
        found = "SELECT count(*), sum(n) FROM (TABLE keyed UNION ALL TABLE top) t WHERE m IN ('a', 'c', 'd', 'h')"
        assert run(f"postgresql://mynode@{node}/{name}", found) == [(8, 16)]


async def test_the_statements_that_would_fail_are_listed(server: SourceServer, node: str) -> None:
    """The importing user is no superuser, and the extension is in another database."""
    run(
        server.url(),
        "CREATE ROLE mover LOGIN PASSWORD 'x'; CREATE ROLE web LOGIN PASSWORD 'x'; CREATE EXTENSION pg_stat_statements",
        "ALTER ROLE web SET search_path = app",
        "CREATE DATABASE used OWNER mover",
    )
    old, web = (server.url("used").replace("postgres@", f"{name}:x@") for name in ("mover", "web"))
    run(old, "CREATE SCHEMA app; CREATE TABLE app.t (n serial, at date); CREATE TABLE app.secret ()")
    run(old, "GRANT ALL ON SCHEMA app TO web; GRANT ALL ON app.t, app.t_n_seq, app.secret TO web")
    run(
        web,
        "INSERT INTO t (at) VALUES (date '2030-01-01' + interval '1 day')",
        *["SELECT extract(year FROM at), num_nulls('a'), query_to_xml('', true, true, '') FROM t WHERE n < 0"] * 2,
        "/* from a view */ TABLE secret",
        "CREATE TEMP TABLE own (n int)",
        "TABLE own",
    )
    run(old, "REVOKE ALL ON app.secret FROM web")
    run(server.url("used"), *["SELECT interval '1' day, pg_ls_dir('.')"] * 3)
    code, said = await run_mynode("import", old, node, "--database=hidden")
    assert (code, "MyNode refuses none" in said, "6 statements of other roles are hidden" in said) == (0, True, True)
    run(server.url(), "GRANT pg_read_all_stats TO mover")
    code, said = await run_mynode("import", old, node)
    run(server.url(), "DROP EXTENSION pg_stat_statements")
    assert (code, re.findall(r"^  (\w+, \d+) calls?: .*\n +([^(\n]*\w)", said, re.MULTILINE)) == (
        0,
        [
            ("postgres, 3", "function pg_ls_dir is not supported"),
            ("web, 2", "function query_to_xml is not supported"),
            ("web, 1", "permission denied for table secret"),
        ],
    ), said
    assert run(f"postgresql://mynode@{node}/used", "SELECT count(*), nextval('app.t_n_seq') FROM app.t") == [(1, 2)]


async def test_the_copy_has_the_stemmers_of_the_source(server: SourceServer, node: str) -> None:
    cluster, found = f"postgresql://mynode@{node}", "SELECT words @@ plainto_tsquery('english', 'added') FROM note"
    run(server.url(), "CREATE DATABASE words")
    run(f"{cluster}/mynode", "CREATE DATABASE older", "ALTER DATABASE older SET mynode.stemmers = 15")
    for old, name in ((server.url("words"), "words"), (f"{cluster}/older", "older_copy")):
        run(old, "CREATE TABLE note AS SELECT to_tsvector('english', 'added') AS words")
        code, said = await run_mynode("import", old, node, f"--database={name}")
        assert (code, run(f"{cluster}/{name}", found)) == (0, [(True,)]), said


async def test_a_failed_copy_goes_on_with_a_new_snapshot(server: SourceServer, node: str) -> None:
    run(server.url(), "CREATE DATABASE again")
    run(old := server.url("again"), *SHOP, "CREATE TABLE words (word text PRIMARY KEY)")
    run(old, "INSERT INTO words VALUES (repeat('x', 20000))")  # PostgreSQL compresses the key.
    code, said = await run_mynode("import", old, node)
    assert (code, "COPY words, line 1" in said) == (1, True), said
    run(old, "UPDATE words SET word = 'short'; UPDATE orders SET item = 'changed'")
    code, said = await run_mynode("import", old, node)
    assert (code, said.count("was copied before")) == (0, 1), said
    assert run(f"postgresql://mynode@{node}/again", CONTENTS) == run(old, CONTENTS)


async def test_a_table_whose_updates_would_fail_is_not_published(server: SourceServer, node: str) -> None:
    run(server.url(), "CREATE DATABASE generated")
    twice = "a int, b int GENERATED ALWAYS AS (a * 2) STORED"
    tables = {"in_key": ", PRIMARY KEY (b)", "keyless": "", "fine": ", PRIMARY KEY (a)", "whole": ", PRIMARY KEY (a)"}
    run(old := server.url("generated"), *(f"CREATE TABLE {name} ({twice}{key})" for name, key in tables.items()))
    run(old, "ALTER TABLE whole REPLICA IDENTITY FULL")
    code, said = await run_mynode("import", old, node, "--follow")
    [(is_strict,)] = run(old, "SELECT current_setting('server_version_num')::int >= 180000")
    refused = ["in_key", "keyless", "whole"] if is_strict else ["in_key"]  # Older servers can update the other two.
    assert (code, re.findall(r'the table "public"."(\w+)"', said)) == (1, refused), said
    assert run(old, LEFT_BEHIND) == [("whole",)]


@pytest.mark.parametrize("is_cluster", [False, True], ids=["from PostgreSQL", "from MyNode"])
async def test_finish_waits_for_the_writer_of_another_role(
    server: SourceServer, node: str, tmp_path: Path, is_cluster: bool
) -> None:
    """The importing user is no superuser, so most of `pg_stat_activity` is hidden from it."""
    name = "owner_here" if is_cluster else "owner_there"
    first = f"postgresql://mynode@{node}/postgres" if is_cluster else server.url()
    run(first, f"CREATE ROLE {name} LOGIN REPLICATION PASSWORD 'x'", f"CREATE DATABASE {name} OWNER {name}")
    old = f"{first.removesuffix('postgres')}{name}"
    run(old, f"SET ROLE {name}", *SHOP, "CREATE MATERIALIZED VIEW total AS SELECT count(*) FROM orders")
    arguments = ["import", re.sub(r"\w+@", f"{name}:x@", old), node, f"--database={name}_copy"]
    following = _started([*arguments, "--follow"], tmp_path / "follow", "caught up")
    assert "caught up" in (tmp_path / "follow").read_text()
    with psycopg.connect(old) as writer:
        writer.execute("INSERT INTO orders (item) VALUES ('late')")
        finishing = _started([*arguments, "--finish"], tmp_path / "finish", "still being written|ready")
        assert "ready" not in (tmp_path / "finish").read_text()
    assert (await finishing.wait(), await following.wait()) == (0, 0), (tmp_path / "finish").read_text()
    assert run(f"postgresql://mynode@{node}/{name}_copy", f"{CONTENTS}, (TABLE total)") == [
        (["(1,first)", "(2,late)"], ["a", "a"], 2)
    ]


def test_no_role_gains_a_right_or_loses_a_membership(tmp_path: Path) -> None:
    """As on a managed server, `postgres` is no superuser. It needs servers of its own, because it changes that name."""
    memberships = (
        "SELECT roleid::regrole::text, member::regrole::text, grantor = 10, admin_option, inherit_option, set_option "
        "FROM pg_auth_members WHERE roleid = 'team'::regrole ORDER BY 2, 3"
    )
    with source_server() as server, running_node(tmp_path) as node:
        old, new = server.url(), f"postgresql://mynode@{node}/managed"
        run(old, "CREATE ROLE provider LOGIN SUPERUSER PASSWORD 'x'")
        run(
            old.replace("postgres@", "provider:x@"),
            "ALTER ROLE postgres RENAME TO first; CREATE ROLE postgres LOGIN CREATEROLE",
            "ALTER DATABASE postgres OWNER TO postgres",
        )
        run(
            old,
            "CREATE ROLE team; GRANT team TO postgres; CREATE ROLE worker; GRANT team TO worker WITH ADMIN OPTION",
            "CREATE FUNCTION secrets() RETURNS bigint LANGUAGE sql SECURITY DEFINER "
            "AS 'SELECT count(*) FROM pg_authid'",
        )
        run(cluster := new.replace("managed", "mynode"), "CREATE ROLE team CREATEDB IN ROLE pg_read_all_data")
        code, said = trio.run(run_mynode, "import", old, node, "--database=managed", "--skip-refused")
        assert (code, 'would gain CREATEDB, membership in "pg_read_all_data"' in said) == (1, True), said
        run(cluster, "DROP ROLE team")
        code, said = trio.run(run_mynode, "import", old, node, "--database=managed")
        assert code == 0, said
        assert run(new, memberships) == run(old, memberships)
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            run(new, "SELECT secrets()")


def test_the_code_of_a_table_runs_as_its_owner(node: str) -> None:
    cluster = f"postgresql://mynode@{node}"
    schema = """
        CREATE SCHEMA s AUTHORIZATION keeper; SET ROLE keeper;
        CREATE FUNCTION s.is_keeper() RETURNS bool LANGUAGE plpgsql AS $$ BEGIN
            BEGIN RESET ROLE; EXCEPTION WHEN insufficient_privilege THEN NULL; END;
            RETURN current_user = 'keeper';
        END $$;
        CREATE FUNCTION s.guard() RETURNS trigger LANGUAGE plpgsql
            AS 'BEGIN ASSERT s.is_keeper(); RETURN coalesce(NEW, OLD); END';
        CREATE DOMAIN s.guarded AS int CHECK (VALUE = 0 OR s.is_keeper());
        CREATE TABLE s.plain (n int CHECK (n = 0 OR current_user = 'keeper'));
        CREATE TABLE s.checked (n int CHECK (n = 0 OR s.is_keeper()));
        CREATE TABLE s.typed (n s.guarded);
        CREATE TABLE s.fired (n int); INSERT INTO s.fired VALUES (0);
        CREATE TRIGGER g BEFORE INSERT OR DELETE ON s.fired FOR EACH ROW EXECUTE FUNCTION s.guard();
        ALTER TABLE s.fired ENABLE ALWAYS TRIGGER g;
        ALTER TABLE s.plain ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY"""
    names = "plain", "checked", "typed", "fired"
    old, new = f"{cluster}/uncoded", f"{cluster}/coded"
    run(f"{cluster}/mynode", "CREATE ROLE keeper; CREATE USER ann", "CREATE DATABASE uncoded", "CREATE DATABASE coded")
    run(old, "CREATE SCHEMA s", *(f"CREATE TABLE s.{name} AS SELECT generate_series(1, 3) n" for name in names))
    run(new, schema)
    with connect(old) as source, connect(new) as target:
        rows.copy_tables(source, target, tables_of(source))
    assert [run(new, f"SELECT sum(n) FROM s.{name}") for name in names] == [[(6,)]] * len(names)
    assert run(new, "SELECT tgenabled FROM pg_trigger WHERE tgname = 'g'") == [("A",)]
    run(new, "GRANT USAGE ON SCHEMA s TO ann; GRANT INSERT ON s.checked TO ann")
    with (
        connect(new.replace("mynode@", "ann@")) as ann,
        pytest.raises(psycopg.errors.InsufficientPrivilege, match="SET ROLE"),
        ann.cursor().copy("COPY s.checked FROM STDIN (AS_OWNER)") as copy,
    ):
        copy.write("1\n")


async def test_the_owner_of_the_target_cannot_forge_a_record(server: SourceServer, node: str) -> None:
    run(f"postgresql://mynode@{node}/mynode", "CREATE USER forger", "CREATE DATABASE forged OWNER forger")
    forged = "CREATE SCHEMA mynode_import; CREATE VIEW mynode_import.record AS SELECT current_user AS json"
    run(f"postgresql://forger@{node}/forged", forged)
    code, said = await run_mynode("import", server.url(), node, "--database=forged")
    assert (code, "was not created by an import" in said) == (1, True), said


def test_default_privileges_do_not_open_the_record(node: str) -> None:
    run(f"postgresql://mynode@{node}/mynode", "CREATE ROLE anybody", "CREATE DATABASE generous")
    with connect(f"postgresql://mynode@{node}/generous") as target:
        target.execute("ALTER DEFAULT PRIVILEGES GRANT ALL ON TABLES TO PUBLIC, anybody")
        create_record(target, record := Record("source", None, (), "", ()))
        assert read_record(target) == record
        assert not value(target, "SELECT has_table_privilege('anybody', 'mynode_import.record', 'UPDATE')")


async def test_the_superuser_keeps_its_settings_in_the_database(server: SourceServer, node: str) -> None:
    run(server.url(), "CREATE DATABASE tokyo", "ALTER ROLE postgres SET timezone = 'Asia/Tokyo'")
    code, said = await run_mynode("import", server.url("tokyo"), node)
    run(server.url(), "ALTER ROLE postgres RESET ALL")
    assert code == 0, said
    zones = [run(f"postgresql://postgres@{node}/{name}", "SHOW timezone") for name in ("tokyo", "mynode")]
    assert zones == [[("Asia/Tokyo",)], [("UTC",)]]


def test_large_objects_come_from_the_snapshot_of_the_rows(server: SourceServer, node: str) -> None:
    cluster = f"postgresql://mynode@{node}"
    run(server.url(), "CREATE DATABASE large")
    run(f"{cluster}/mynode", "CREATE DATABASE large", "CREATE DATABASE larger")
    run(server.url("large"), "SELECT lo_from_bytea(77, 'early')")
    for old, new in ((server.url("large"), f"{cluster}/large"), (f"{cluster}/large", f"{cluster}/larger")):
        with connect(old) as source, connect(new) as target:
            begin_snapshot(source)
            run(old, "SELECT lo_unlink(77), lo_from_bytea(78, 'late')")
            rows.copy_large_objects(source, target, PgDump(old, source))
        assert run(new, "SELECT oid, lo_get(oid) FROM pg_largeobject_metadata") == [(77, b"early")]
