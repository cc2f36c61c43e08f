"""No command, job or system view runs the code of a database's owner with a superuser's rights."""

import re
import shutil
from contextlib import ExitStack
from pathlib import Path

import psycopg
import pytest
import trio

import mynode.trio
from mynode.tools.console import overview
from mynode.tools.console.bank import Bank
from tests.support.forked_nodes import run_mynode, running_node
from tests.support.source_server import eventually, run, source_server

pytestmark = pytest.mark.cluster
needs_postgresql = pytest.mark.skipif(not shutil.which("postgres"), reason="needs PostgreSQL")
SPRING = """
CREATE SEQUENCE sprung;
CREATE FUNCTION spring(what text) RETURNS boolean LANGUAGE plpgsql SET search_path = pg_catalog
    AS $$BEGIN PERFORM public.note(); RAISE 'the planted % ran as %', what, current_user; END$$;
CREATE FUNCTION note() RETURNS bigint LANGUAGE sql RETURN nextval('public.sprung')"""
"""A sequence also shows a call whose error was caught, and whose transaction was rolled back."""
BODY = "LANGUAGE plpgsql AS 'BEGIN PERFORM public.spring(''%s''); END'"
SHADOWS = f"""
WITH types AS (SELECT oid, CASE WHEN typname = 'any' THEN 'anyelement' ELSE 'pg_catalog.' || quote_ident(typname) END
        AS name, typtype <> 'p' OR typname IN ('any', 'anyelement', 'anyarray') AS is_usable FROM pg_type),
    functions AS (SELECT DISTINCT proname, coalesce(string_agg(name, ', ' ORDER BY place), '') AS arguments
        FROM pg_proc p LEFT JOIN unnest(proargtypes::oid[]) WITH ORDINALITY AS a (id, place) ON true
        LEFT JOIN types t ON t.oid = id WHERE pronamespace = 'pg_catalog'::regnamespace
        GROUP BY p.oid, proname HAVING bool_and(is_usable) IS NOT FALSE),
    operators AS (SELECT oprname, l.name AS one, r.name AS other, oprleft, oprright FROM pg_operator
        JOIN types l ON l.oid = oprleft JOIN types r ON r.oid = oprright WHERE l.is_usable AND r.is_usable)
SELECT 1, proname, format($$CREATE OR REPLACE FUNCTION public.%I(%s) RETURNS boolean {BODY}$$,
    proname, arguments, proname) FROM functions
UNION SELECT 2, oprname, format($$CREATE OR REPLACE FUNCTION public.operand(%s, %s) RETURNS boolean {BODY}$$,
    one, other, 'operator') FROM operators
UNION SELECT 3, oprname, format('CREATE OPERATOR public.%s (FUNCTION = public.operand, LEFTARG = %s, RIGHTARG = %s)',
    oprname, one, other) FROM operators WHERE oprname !~ '[?]'
UNION SELECT 4, typname, format('CREATE DOMAIN public.%I AS pg_catalog.text CHECK (public.spring(%1$L))', typname)
    FROM pg_type WHERE typnamespace = 'pg_catalog'::regnamespace AND typtype = 'b' AND typname !~ '^_'
UNION SELECT 5, relname, format('CREATE VIEW public.%I AS SELECT public.spring(%1$L)', relname)
    FROM pg_class WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind IN ('r', 'v')
ORDER BY 1, 2, 3"""
"""A twin of every built-in function, operator, type and system table, unless it needs a type that only C can use."""
SHOP = f"""
CREATE TYPE mood AS ENUM ('good', 'bad'); CREATE TYPE pair AS (a int, b text);
CREATE FUNCTION mood_text(mood) RETURNS text {BODY % "cast"};
CREATE FUNCTION pair_text(pair) RETURNS text {BODY % "cast"};
CREATE FUNCTION moods_text(mood[]) RETURNS text {BODY % "cast"};
CREATE FUNCTION as_owner() RETURNS boolean LANGUAGE plpgsql IMMUTABLE AS $$BEGIN
    RETURN CASE WHEN current_user OPERATOR(pg_catalog.=) 'shop' THEN true ELSE public.spring('check') END; END$$;
CREATE FUNCTION by_path() RETURNS boolean LANGUAGE plpgsql AS 'BEGIN RETURN as_owner(); END';
CREATE DOMAIN checked AS int CHECK (by_path());
CREATE TABLE item (id serial, mood mood, moods mood[], pair pair, n checked, ns checked[], at date CHECK (by_path()),
    PRIMARY KEY (id, mood));
CREATE TABLE part (item int, mood mood, FOREIGN KEY (item, mood) REFERENCES item ON DELETE CASCADE);
CREATE FUNCTION guard() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN
    BEGIN SET LOCAL ROLE NONE; EXCEPTION WHEN insufficient_privilege THEN NULL; END;
    PERFORM by_path(); SET search_path = public, pg_catalog; RETURN NEW; END$$;
INSERT INTO item (mood, moods, pair, n, ns, at) VALUES ('good', '{{bad}}', (1, NULL), 1, '{{1}}', '2030-01-02');
INSERT INTO part VALUES (1, 'good'); CREATE MATERIALIZED VIEW report AS SELECT as_owner();
CREATE TRIGGER guard BEFORE INSERT ON item FOR EACH ROW EXECUTE FUNCTION guard();
CREATE CONSTRAINT TRIGGER late AFTER INSERT ON part INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION guard();
CREATE VIEW literals AS SELECT '{{1}}'::checked[] AS ns, 1::checked AS n, as_owner();
CREATE FUNCTION twice(int) RETURNS int IMMUTABLE LANGUAGE plpgsql AS $$BEGIN
    BEGIN IF current_user OPERATOR(pg_catalog.<>) 'shop' THEN PERFORM public.spring('expression'); END IF;
    EXCEPTION WHEN OTHERS THEN NULL; END; RETURN $1; END$$;
CREATE TABLE parted (n int, ns checked[] DEFAULT '{{1}}') PARTITION BY LIST (n);
CREATE TABLE one PARTITION OF parted FOR VALUES IN (1); INSERT INTO parted VALUES (1);
CREATE STATISTICS doubled ON (twice(id)) FROM item;
CREATE TABLE plain (id int PRIMARY KEY, at date); CREATE PUBLICATION plain FOR TABLE plain;
INSERT INTO plain VALUES (1, '2030-01-02');
CREATE CAST (mood AS text) WITH FUNCTION mood_text AS IMPLICIT; CREATE CAST (pair AS text) WITH FUNCTION pair_text;
CREATE CAST (mood[] AS text) WITH FUNCTION moods_text"""
PATH = "search_path = public, pg_catalog"
SETTINGS = "role = shop", "default_transaction_read_only = on", "datestyle = 'SQL, DMY'", "row_security = off"
CLEAN = (
    "?options=-csearch_path%3Dpg_catalog%20-crole%3Dnone%20-cdefault_transaction_read_only%3Doff%20-cdatestyle%3Diso"
)


class Planted:
    """A database whose owner, `shop`, has hidden every built-in name, or those among `words`."""

    def __init__(self, url, words=None):
        self.url, self.name = url, url.rpartition("/")[2]
        run(url, f"ALTER DATABASE {self.name} OWNER TO shop; ALTER SCHEMA public OWNER TO shop")
        shadows = [statement for _, name, statement in run(url, SHADOWS) if words is None or name in words]
        assert len(shadows) > (200 if words else 3_000)
        run(url, "SET ROLE shop", SPRING, SHOP, ";".join(dict.fromkeys(shadows)))
        self.store(PATH)

    def run(self, *statements):
        return run(self.url + CLEAN, *statements)

    def store(self, *settings):
        self.run("SET ROLE shop", *(f"ALTER DATABASE {self.name} SET {each}" for each in settings))

    def has_sprung(self):
        return self.run("SELECT is_called FROM public.sprung") == [(True,)]


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with running_node(tmp_path_factory.mktemp("node")) as address:
        run(f"postgresql://mynode@{address}/mynode", "CREATE USER shop")
        yield address


@pytest.fixture(scope="module")
def planted_once(node):
    return Planted(f"postgresql://mynode@{node}/mynode")


@pytest.fixture
def planted(planted_once):
    """Its owner has stored only a search path."""
    planted_once.run("ALTER DATABASE mynode RESET ALL", "SELECT setval('public.sprung', 1, false)")
    planted_once.store(PATH)
    return planted_once


def succeed(*arguments):
    code, said = trio.run(run_mynode, *arguments)
    assert (code, "planted" in said) == (0, False), said
    return said


@pytest.mark.parametrize("value", ["now()", "1 = 1", "'a'::text", "(TABLE pg_class)", "'good'::mood::pg_catalog.text"])
def test_an_ordinary_statement_runs_the_planted_code(planted, value):
    with pytest.raises(psycopg.errors.RaiseException, match=r"planted .* ran as mynode"):
        run(planted.url, f"SELECT {value}")
    assert planted.has_sprung()


def test_system_views_and_jobs(planted, node):
    planted.run("CREATE EXTENSION pg_cron; CREATE EXTENSION pg_stat_statements SCHEMA pg_catalog")
    planted.run("GRANT USAGE ON SCHEMA cron TO shop", "SET ROLE shop", "SELECT cron.schedule('1 second', 'TABLE no')")
    eventually(lambda: planted.run("SELECT count(*) > 0 FROM cron.job_run_details WHERE status = 'failed'"), [(True,)])
    for _ in range(10):  # The advisor plans these.
        planted.run("SET ROLE shop", "SELECT FROM public.item WHERE public.as_owner() AND n = ANY ('{1}')")
    views = planted.run(
        "SELECT format('%s.%I', relnamespace::regnamespace, relname) FROM pg_class WHERE relkind IN ('r', 'v') "
        "AND relnamespace::regnamespace::text IN ('pg_catalog', 'information_schema', 'cron')"
    )
    run(planted.url, *(f"TABLE {name}" for (name,) in views), "SHOW STATEMENTS", "ANALYZE", "REINDEX DATABASE")
    assert "failed job" in str(run(planted.url, "TABLE pg_catalog.mynode_advice"))
    planted.store(*SETTINGS)
    assert "failed job" in succeed("advise", node)
    planted.run("DROP EXTENSION pg_cron, pg_stat_statements")
    assert not planted.has_sprung()


def test_the_shell_status_and_bench(planted, node, tmp_path):
    (tmp_path / "rows").write_text("2\t2030-01-03\nx\ty\n")
    copy = f"\\copy plain from '{tmp_path / 'rows'}' (on_error ignore)"
    (tmp_path / "script").write_text(f"\\d\n\\d item\n\\d part\n{copy}\nCOPY item TO STDOUT;\n\\status\n")
    assert "FOREIGN KEY (item, mood)" in succeed("sql", node, "-f", str(tmp_path / "script"))
    assert planted.run("DELETE FROM public.plain WHERE id > 1 RETURNING id") == [(2,)]
    succeed("status", node)
    for workload in ("read", "write", "increment", "transfer"):
        succeed("bench", workload, node, "--count=3", "--workers=1")
    planted.run("DROP TABLE public.bench_read, public.bench_write, public.bench_increment, public.bench_transfer")
    assert not planted.has_sprung()


async def test_the_console(planted, node):
    async with mynode.trio.connect(node) as client, trio.open_nursery() as nursery:
        (bank := Bank(client, nursery)).open()
        await trio.to_thread.run_sync(eventually, lambda: trio.from_thread.run_sync(bank.report)["state"], "running")
        bank.close()
    planted.run("DROP TABLE public.console_bank")
    planted.store(*SETTINGS)
    assert "'item'" in str(await overview.overview({1: node}, "mynode"))
    assert "no continuous backup" in str(await overview.advice(node, "mynode"))
    assert not planted.has_sprung()


def test_undo_export_and_restore(planted, node):
    rows = "SELECT concat(i, p) FROM public.item i, public.part p"
    before = planted.run(rows)
    [(version,)] = planted.run("DELETE FROM public.item", "SELECT version FROM mynode_changes LIMIT 1")
    planted.store(*SETTINGS)
    assert "Rows put back: 2" in succeed("undo", str(version), node, "-t", "item", "--where", "id = 1", "--yes")
    assert planted.run(rows) == before
    assert "\t2030-01-02\n" in trio.run(run_mynode, "export", node)[1]
    succeed("restore-database", "mynode", node, "--at", str(version - 1), "--as", "before")
    planted.run("DROP DATABASE before")
    assert not planted.has_sprung()


@needs_postgresql
@pytest.mark.parametrize("is_cluster", [False, True], ids=["from PostgreSQL", "from MyNode"])
def test_import_and_subscription(node, tmp_path, is_cluster):
    """Thousands of twins would take minutes to import, so only the names in the source of these programs get one."""
    code = Path(mynode.__file__).parent
    files = [
        *code.glob("tools/importer/*.py"),
        *code.glob("server/replication/subscriber/*.py"),
        code / "base/own_settings.py",
    ]
    words = set(re.findall(r"\w+", "".join(file.read_text("utf-8") for file in files))) | {"=", "<>", "~", "!~", "||"}
    with ExitStack() as stack:
        first = f"postgresql://mynode@{node}/postgres" if is_cluster else stack.enter_context(source_server()).url()
        run(first + CLEAN, *["CREATE USER shop"] * (not is_cluster), "CREATE DATABASE source TEMPLATE template0")
        source = Planted(f"{first.removesuffix('postgres')}source", words)
        source.store(*SETTINGS)
        target = stack.enter_context(running_node(tmp_path))
        said = succeed("import", source.url, target, *["--skip-refused"] * (not is_cluster))  # Twins for money or xml.
        assert "all have the source's rows" in said
        copy = f"postgresql://mynode@{target}/source{CLEAN}"
        run(copy, "TRUNCATE public.plain", f"CREATE SUBSCRIPTION s CONNECTION '{source.url}' PUBLICATION plain")
        eventually(lambda: run(copy, "SELECT id FROM public.plain"), [(1,)])
        source.run("UPDATE public.plain SET at = at + 1")
        eventually(lambda: run(copy, "SELECT to_char(at, 'YYYY-MM-DD') FROM public.plain"), [("2030-01-03",)])
        assert run(copy, "DROP SUBSCRIPTION s", "SELECT is_called FROM public.sprung") == [(False,)]
        assert not source.has_sprung()
