"""`mynode undo` and `mynode restore-database`, against a real node."""

import io
import shutil
from itertools import count

import psycopg
import pytest
import trio

from mynode.base.errors import ConfigError, ConnectionFailedError, OperationRefusedError
from mynode.tools.undo.database import Restore, restore_database
from mynode.tools.undo.lost_rows import LostRows
from mynode.tools.undo.rows import Undo, undo
from tests.support.forked_nodes import run_mynode, running_node
from tests.support.source_server import eventually, run

pytestmark = pytest.mark.cluster
NUMBERS = count()
READER = """
CREATE DOMAIN title AS text NOT NULL;
CREATE TABLE feed (id int GENERATED ALWAYS AS IDENTITY PRIMARY KEY, "100% name" title UNIQUE, extra json,
    parent int REFERENCES feed ON DELETE CASCADE, twice int GENERATED ALWAYS AS (2 * id) STORED);
CREATE TABLE entry (id int PRIMARY KEY, feed int REFERENCES feed ON DELETE CASCADE) PARTITION BY RANGE (id);
CREATE TABLE low PARTITION OF entry FOR VALUES FROM (0) TO (20); CREATE TABLE high PARTITION OF entry DEFAULT;
CREATE TABLE tag (entry int REFERENCES entry ON DELETE CASCADE, word text);
CREATE TABLE pin (id int PRIMARY KEY, entry int REFERENCES entry ON DELETE SET NULL);
INSERT INTO feed ("100% name", extra, parent) VALUES ('a', '{}', NULL), (e'b\\x1b', NULL, 1), ('c', '[1]', NULL);
INSERT INTO entry VALUES (10, 1), (20, 2), (30, 3), (31, 3);
INSERT INTO tag VALUES (10, 'x'), (10, 'x'), (20, NULL), (30, 'y'); INSERT INTO pin VALUES (1, 20), (2, 30)"""
ALL_ROWS = " UNION ALL ".join(f"SELECT t::text FROM {name} t" for name in ("feed", "entry", "tag", "pin"))
PROPERTIES = """SELECT datdba::regrole::text, datacl::text, datconnlimit, shobj_description(oid, 'pg_database'),
    ARRAY(SELECT setrole::regrole || setconfig::text FROM pg_db_role_setting WHERE setdatabase = d.oid ORDER BY 1)
    FROM pg_database d WHERE datname = current_database()"""


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with running_node(tmp_path_factory.mktemp("node")) as address:
        run(f"postgresql://mynode@{address}/mynode", "CREATE ROLE ann LOGIN CREATEDB; CREATE ROLE bob")
        yield address


class Database:
    """A database of ann's, who is no superuser."""

    def __init__(self, node):
        self.node, self.name = node, f"reader{next(NUMBERS)}"
        self.run(f"CREATE DATABASE {self.name}", database="mynode")
        self.run(READER)

    def run(self, *statements, user="ann", database=None):
        return run(f"postgresql://{user}@{self.node}/{database or self.name}", *statements)

    def rows(self, database=None):
        return sorted(self.run(ALL_ROWS, database=database))

    def mistake(self, sql):
        return self.run(sql, "SELECT version FROM mynode_changes LIMIT 1")[0][0]

    def undo(self, version, table="feed", *, where=None, user="ann", skips_triggers=False, is_confirmed=True):
        undo(f"{self.node}?user={user}", self.name, Undo(version, [table], where, skips_triggers, is_confirmed))

    def restore(self, at, target=None, *, replaces=False, user="ann"):
        restore_database(f"{self.node}?user={user}", Restore(self.name, target or self.name, at, None, replaces))


@pytest.fixture
def database(node):
    return Database(node)


@pytest.mark.parametrize(
    "sql",
    ["DELETE FROM feed", "TRUNCATE feed RESTART IDENTITY CASCADE", """UPDATE feed SET "100% name" = id, extra = '0'"""],
)
def test_a_mistake_is_undone_once_with_its_cascades(database, sql, capsys):
    before = database.rows()
    version = database.mistake(sql)
    database.undo(version)
    assert database.rows() == before
    assert "\x1b" not in capsys.readouterr().out
    with pytest.raises(OperationRefusedError, match="have changed since"):
        database.undo(version)
    assert database.run("""INSERT INTO feed ("100% name") VALUES ('d') RETURNING id""") == [(4,)]


def test_only_the_chosen_rows_and_their_cascades_come_back(database):
    version = database.mistake("DELETE FROM feed WHERE id = 1; DELETE FROM entry WHERE id = 31; DELETE FROM feed")
    database.undo(version, where="id = 1")
    assert database.run("SELECT id FROM feed UNION ALL SELECT id FROM entry ORDER BY 1") == [(1,), (2,), (10,), (20,)]
    assert database.run("SELECT *, (SELECT count(*) FROM tag) FROM pin ORDER BY id") == [(1, 20, 3), (2, None, 3)]
    with pytest.raises(OperationRefusedError, match="foreign key"):
        database.undo(version, "entry", where="id = 31")


def test_nothing_is_put_back_unconfirmed_or_over_a_change_during_the_question(database, monkeypatch):
    class Meanwhile:
        def readline(self):
            database.run("UPDATE pin SET entry = 30 WHERE id = 1")
            return "y\n"

    version = database.mistake("DELETE FROM feed WHERE id = 1")
    for answer, words in ((io.StringIO(""), "nothing was put back"), (Meanwhile(), "pin have changed since")):
        monkeypatch.setattr("sys.stdin", answer)
        with pytest.raises(OperationRefusedError, match=words):
            database.undo(version, is_confirmed=False)
        assert database.run("SELECT id FROM feed") == [(3,)]


def test_others_can_write_meanwhile_except_to_the_chosen_rows(database, monkeypatch):
    def after_other_writes(rows):
        if rows.name == "public.pin":
            database.run("UPDATE pin SET entry = 31 WHERE id = 2; INSERT INTO tag VALUES (31, 'new')")
            with pytest.raises(psycopg.errors.LockNotAvailable):
                database.run("SELECT FROM pin WHERE id = 1 FOR UPDATE NOWAIT")
        return statements(rows)

    statements, version = LostRows.statements, database.mistake("DELETE FROM feed WHERE id = 1")
    monkeypatch.setattr(LostRows, "statements", after_other_writes)
    database.undo(version)
    assert database.run("SELECT *, (SELECT count(*) FROM tag) FROM pin ORDER BY id") == [(1, 20, 5), (2, 31, 5)]


def test_refusals(database):
    version = database.mistake("UPDATE tag SET word = 'z'; DELETE FROM pin")
    database.run("ALTER TABLE pin ADD note text")
    for table, words in {"tag": "no primary key", "pin": "columns", "feed": "no changes", "low": "partition"}.items():
        with pytest.raises(OperationRefusedError, match=words):
            database.undo(version, table)


def test_a_column_that_would_round_the_old_values_is_refused(database):
    database.run("CREATE TABLE price AS SELECT 1.234::numeric(9, 3) AS amount")
    version = database.mistake("DELETE FROM price")
    database.run("ALTER TABLE price ALTER amount TYPE numeric(9, 1)")
    with pytest.raises(OperationRefusedError, match="columns"):
        database.undo(version, "price")


def test_a_text_column_can_own_a_sequence(database):
    database.run("CREATE TABLE bill AS SELECT 'B-1' AS code; CREATE SEQUENCE codes OWNED BY bill.code")
    database.undo(database.mistake("DELETE FROM bill"), "bill")
    assert database.run("TABLE bill") == [("B-1",)]


def test_no_cascade_moves_a_row_that_was_put_back(database):
    database.run(
        "CREATE TABLE shelf (id int PRIMARY KEY, code int UNIQUE); INSERT INTO shelf VALUES (1, 1), (2, 2)",
        "CREATE TABLE book (id int PRIMARY KEY, shelf int REFERENCES shelf (code) ON UPDATE CASCADE)",
        "INSERT INTO book VALUES (1, 1), (2, 2)",
    )
    version = database.mistake("UPDATE shelf SET code = code - 1")
    with pytest.raises(OperationRefusedError, match=r"wrong row of public.shelf.*shelf = '1'"):
        database.undo(version, "shelf")
    database.undo(version, "shelf", where="code = 2")
    database.undo(version, "shelf", where="code = 1")
    assert database.run("TABLE shelf ORDER BY id") == database.run("TABLE book ORDER BY id") == [(1, 1), (2, 2)]


def test_rows_that_no_foreign_key_leads_to_are_named(database, capsys):
    database.run("INSERT INTO pin VALUES (3, NULL)")
    database.undo(database.mistake("TRUNCATE feed CASCADE"))
    assert "do not come back: 1 in public.pin." in capsys.readouterr().out


def test_only_a_superuser_skips_triggers_and_foreign_keys_hold_even_then(database):
    before = database.rows()
    database.run(
        "CREATE FUNCTION skip() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'",
        "CREATE TRIGGER skip BEFORE INSERT ON tag FOR EACH ROW EXECUTE FUNCTION skip()",
        "CREATE TRIGGER later AFTER INSERT ON entry FOR EACH ROW EXECUTE FUNCTION skip()",
    )
    version = database.mistake("DELETE FROM feed")
    with pytest.raises(OperationRefusedError, match="triggers have skipped 4"):
        database.undo(version)
    with pytest.raises(OperationRefusedError, match="only a superuser"):
        database.undo(version, skips_triggers=True)
    with pytest.raises(OperationRefusedError, match="foreign key"):
        database.undo(version, "tag", user="mynode", skips_triggers=True)
    command = f"undo {version} {database.node} -t feed -d {database.name} --skip-triggers --yes"
    code, output = trio.run(run_mynode, *command.split())
    assert (code, database.rows()) == (0, before), output
    assert "public.pin: 0 to insert, 2 to update\n  update id = '1': from entry = NULL to entry = '20'\n" in output
    assert database.run("SELECT DISTINCT tgenabled FROM pg_trigger WHERE NOT tgisinternal") == [("O",)]


def test_the_triggers_of_each_owner_run_with_its_rights_and_its_path(database):
    database.run(
        "CREATE TABLE audit (who text); GRANT INSERT ON audit TO PUBLIC; CREATE SCHEMA far",
        "CREATE VIEW far.log AS TABLE audit; GRANT USAGE ON SCHEMA far TO bob; GRANT INSERT ON far.log TO bob",
        "CREATE VIEW log AS SELECT who FROM audit; GRANT INSERT ON log TO bob",
        "CREATE FUNCTION note() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN "
        "INSERT INTO log VALUES (concat(current_user, ' in ', current_schema)); RETURN NULL; END$$",
        *(f"CREATE TRIGGER note AFTER INSERT ON {name} EXECUTE FUNCTION note()" for name in ("feed", "entry", "tag")),
    )
    before, version = database.rows(), database.mistake("DELETE FROM feed")
    database.run(
        f"ALTER TABLE entry OWNER TO bob; GRANT SELECT ON entry TO ann; ALTER ROLE bob IN DATABASE {database.name} "
        "SET search_path = far; ALTER TABLE feed ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY",
        user="mynode",
    )
    database.undo(version, user="mynode")
    database.run("ALTER TABLE feed DISABLE ROW LEVEL SECURITY")
    assert database.rows() == before
    assert database.run("TABLE audit ORDER BY 1") == [("ann in public",), ("ann in public",), ("bob in far",)]
    with pytest.raises(psycopg.errors.InsufficientPrivilege, match="SET ROLE"):
        database.run("DO FOR OWNER OF entry 'WITH gone AS (DELETE FROM tag) SELECT'")


def test_a_condition_finds_only_names_that_no_other_role_can_plant(database):
    database.run("CREATE FUNCTION is_first(int) RETURNS boolean RETURN $1 = 1")
    version = database.mistake("DELETE FROM feed")
    with pytest.raises(OperationRefusedError, match=r"is_first\(integer\) does not exist"):
        database.undo(version, where="is_first(id)", user="mynode")
    database.undo(version, where="is_first(id)")
    assert database.run("SELECT id FROM feed ORDER BY 1") == [(1,), (2,)]


def test_keys_of_citext_ignore_case(database):
    database.run(
        "CREATE EXTENSION citext; CREATE DOMAIN mail AS citext; CREATE TABLE person (mail mail PRIMARY KEY, n int)",
        "CREATE TABLE login (mail citext REFERENCES person ON DELETE CASCADE)",
        "INSERT INTO person VALUES ('Ada', 1); INSERT INTO login VALUES ('ADA')",
    )
    for mistake in ("DELETE FROM person", "UPDATE person SET mail = 'ada', n = 2"):
        database.undo(database.mistake(mistake), "person", user="mynode")
        assert database.run("SELECT p::text, l.mail::text FROM person p, login l") == [("(Ada,1)", "ADA")]


def test_a_view_cannot_take_the_place_of_the_table_during_the_question(database, monkeypatch):
    class Meanwhile:
        def readline(self):
            database.run("ALTER TABLE tag RENAME TO other; CREATE VIEW tag AS TABLE other")
            return "y\n"

    monkeypatch.setattr("sys.stdin", Meanwhile())
    with pytest.raises(OperationRefusedError, match="no longer a table"):
        database.undo(database.mistake("DELETE FROM tag"), "tag", user="mynode", is_confirmed=False)


def test_no_virtual_column_runs_the_checks_of_a_domain_for_its_reader(database):
    with pytest.raises(psycopg.errors.FeatureNotSupported, match="uses user-defined type"):
        database.run("ALTER TABLE tag ADD shown text GENERATED ALWAYS AS (word::title) VIRTUAL")


def give_properties(database):
    name = database.name
    database.run(
        f"REVOKE ALL ON DATABASE {name} FROM PUBLIC; GRANT CONNECT ON DATABASE {name} TO bob",
        f"ALTER DATABASE {name} SET work_mem = '9MB'; ALTER ROLE ann IN DATABASE {name} SET timezone = 'Asia/Tokyo'",
        f"ALTER DATABASE {name} CONNECTION LIMIT 50",
        f"COMMENT ON DATABASE {name} IS 'feeds'",
    )
    return database.rows(), database.run(PROPERTIES)


def test_a_database_comes_back_from_the_history(database):
    before = give_properties(database)
    at = str(database.mistake("DELETE FROM feed") - 1)
    database.run(f"ALTER DATABASE {database.name} RESET ALL")
    with pytest.raises(OperationRefusedError, match="exists"):
        database.restore(at)
    with pytest.raises(OperationRefusedError, match="future"):
        database.restore("2999-01-01", replaces=True)
    with pytest.raises(OperationRefusedError, match="did not exist at that time"):
        database.restore("1", replaces=True)
    with pytest.raises(ConfigError, match="cannot be replaced"):
        database.restore(at, "mynode", replaces=True)
    database.restore(at, "copy")
    assert (database.rows("copy"), database.run(PROPERTIES, database="copy")) == before
    assert database.run("TABLE feed") == []
    database.restore(at, replaces=True, user="mynode")
    assert (database.rows(), database.run(PROPERTIES)) == before
    assert database.run("SHOW work_mem") == [("9MB",)]
    assert database.run("SELECT datname FROM pg_database WHERE datname ~ '^restoring'") == []


@pytest.mark.parametrize("error", [psycopg.OperationalError, KeyboardInterrupt])
def test_the_copy_stays_if_the_answer_to_the_drop_is_lost(database, monkeypatch, capsys, error):
    def without_answer(connection, sql, *parameters):
        cursor = execute(connection, sql, *parameters)
        if sql.startswith("DROP DATABASE") and database.name in sql:
            raise error
        return cursor

    execute, before = psycopg.Connection.execute, database.rows()
    at = str(database.mistake("DELETE FROM feed") - 1)
    with monkeypatch.context() as patch:
        patch.setattr(psycopg.Connection, "execute", without_answer)
        with pytest.raises((ConnectionFailedError, KeyboardInterrupt)):
            database.restore(at, replaces=True)
    database.run(*capsys.readouterr().out.splitlines()[-2:], database="mynode")
    assert database.rows() == before


def test_a_refused_replacement_leaves_no_copy(database):
    at = str(database.mistake("DELETE FROM feed") - 1)
    with pytest.raises(OperationRefusedError, match="must be owner"):
        database.restore(at, "postgres", replaces=True)
    assert database.run("SELECT datname FROM pg_database WHERE datname ~ '^restoring'") == []


@pytest.mark.skipif(not shutil.which("pg_dump"), reason="needs pg_dump")
def test_a_database_comes_back_from_the_backup(database, tmp_path):
    def as_superuser(*statements):
        return database.run(*statements, user="mynode", database="mynode")

    before, url = give_properties(database), f"file://{tmp_path}/backup"
    as_superuser(
        "CREATE ROLE above; CREATE ROLE gone LOGIN SUPERUSER PASSWORD 'x' IN ROLE pg_read_all_data, above ADMIN bob",
        "ALTER ROLE gone SET work_mem = '1MB'; GRANT CREATE ON DATABASE mynode TO gone",
    )
    database.run(
        "GRANT SELECT ON feed TO gone; CREATE MATERIALIZED VIEW pins AS TABLE pin",
        "ALTER TABLE pin ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY; CREATE POLICY p ON pin USING (true)",
    )
    as_superuser(f"ALTER SYSTEM SET backup_url = '{url}'")
    eventually(lambda: trio.run(run_mynode, "backups", "verify", url)[0], 0)
    as_superuser("ALTER SYSTEM RESET backup_url", f"DROP DATABASE {database.name}")
    as_superuser("DROP OWNED BY gone; DROP ROLE gone, above")
    code, output = trio.run(run_mynode, "restore-database", database.name, database.node, "--from", url)
    assert code == 0, output
    assert (database.rows(), database.run(PROPERTIES)) == before
    assert as_superuser(
        "SELECT rolname, rolcanlogin, rolsuper, rolpassword, has_database_privilege(oid, 'mynode', 'CREATE'), "
        "EXISTS (SELECT FROM pg_auth_members WHERE r.oid IN (roleid, member)), "
        "r.oid IN (SELECT setrole FROM pg_db_role_setting) FROM pg_authid r WHERE rolname IN ('gone', 'above')"
    ) == [("gone", False, False, None, False, False, False)]
