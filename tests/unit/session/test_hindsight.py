"""The past shows nothing that the present hides, whatever DDL has come in between.

Each table has a secret of its own, and no row ever changes. So a role may find a secret in the past only where the same
way still leads to it today, or where the role was the last owner of what is gone.
"""

from __future__ import annotations

from random import Random

import pytest

from mynode.base.sql_errors import InsufficientPrivilegeError
from mynode.machine.commands import CollectCommand
from mynode.mvcc.garbage import Collection
from tests.support.examples import SEED
from tests.support.sql_sessions import SessionDatabase

SCHEMA = """CREATE USER eve; CREATE USER boss; CREATE USER heir; CREATE SCHEMA vault; CREATE SCHEMA open;
    GRANT ALL ON SCHEMA public, open TO PUBLIC; GRANT ALL ON SCHEMA vault TO heir;
    CREATE TABLE plain AS SELECT 1 AS id, 'plain' AS v; GRANT SELECT ON plain TO eve;
    CREATE TABLE own AS SELECT 'own' AS v; ALTER TABLE own OWNER TO eve;
    CREATE TABLE tree (id int, v text) PARTITION BY RANGE (id); CREATE TABLE other (LIKE tree) PARTITION BY LIST (id);
    CREATE TABLE branch PARTITION OF tree FOR VALUES FROM (0) TO (10) PARTITION BY LIST (id);
    CREATE TABLE leaf PARTITION OF branch FOR VALUES IN (1); INSERT INTO tree VALUES (1, 'leaf');
    GRANT SELECT ON tree TO eve, boss; SET ROLE boss; CREATE VIEW crown AS TABLE tree;
    CREATE TABLE a AS SELECT 'a' AS v; CREATE VIEW inner_a AS TABLE a; CREATE VIEW outer_a AS TABLE inner_a;
    CREATE TABLE b AS SELECT 'b' AS v; CREATE FUNCTION deep(text) RETURNS text LANGUAGE plpgsql RETURN_B;
    CREATE FUNCTION mask(text) RETURNS text IMMUTABLE LANGUAGE sql AS 'SELECT deep($1)';
    CREATE VIEW masked AS SELECT mask(v) AS v FROM b;
    CREATE TABLE c AS SELECT 'c' AS v; CREATE VIEW inner_c AS TABLE c;
    CREATE FUNCTION inner_f() RETURNS text STABLE LANGUAGE sql AS 'SELECT v FROM inner_c';
    CREATE FUNCTION definer() RETURNS text SECURITY DEFINER LANGUAGE sql AS 'SELECT inner_f()';
    CREATE VIEW calling AS SELECT definer() AS v;
    GRANT SELECT ON crown, outer_a, masked, calling TO eve"""
BODY = "AS $$ BEGIN RETURN $1; END $$"
WAYS = {
    "plain": "plain",
    "own": "own",
    "tree": "leaf",
    "crown": "leaf",
    "outer_a": "a",
    "masked": "b",
    "calling": "c",
}
"""The relations that eve reads, each with its secret."""
NOTHING = "AS SELECT NULL::text AS v"
HIDING = [
    # A change, and the ways that it closes
    ("REVOKE SELECT ON plain FROM eve", "plain"),
    ("ALTER TABLE plain SET SCHEMA vault", "plain"),
    ("ALTER TABLE plain SET SCHEMA open; REVOKE ALL ON SCHEMA open FROM PUBLIC", "plain"),
    ("ALTER TABLE plain DROP v; ALTER TABLE plain ADD v text", "plain"),
    ("DROP TABLE plain; CREATE TABLE plain (v text); ALTER TABLE plain OWNER TO eve", "plain"),
    ("ALTER TABLE plain ENABLE ROW LEVEL SECURITY", "plain"),
    ("ALTER TABLE own OWNER TO heir", "own"),
    ("ALTER TABLE own OWNER TO heir; DROP TABLE own", "own"),
    ("ALTER TABLE own SET SCHEMA vault; DROP TABLE vault.own", "own"),
    ("ALTER TABLE own SET SCHEMA vault; DROP SCHEMA vault CASCADE", "own"),
    ("ALTER TABLE branch DETACH PARTITION leaf", "tree crown"),
    ("ALTER TABLE tree DETACH PARTITION branch", "tree crown"),
    ("ALTER TABLE branch DETACH PARTITION leaf; ALTER TABLE other ATTACH PARTITION leaf DEFAULT", "tree crown"),
    ("ALTER TABLE branch DETACH PARTITION leaf; GRANT SELECT ON leaf TO boss", "tree crown"),
    ("ALTER TABLE branch DETACH PARTITION leaf; GRANT SELECT (id) ON leaf TO eve", "tree crown"),
    (
        "ALTER TABLE branch DETACH PARTITION leaf; GRANT SELECT ON leaf TO eve;"
        " ALTER TABLE leaf ENABLE ROW LEVEL SECURITY",
        "tree crown",
    ),
    ("DROP TABLE leaf", "tree crown"),
    (f"CREATE OR REPLACE VIEW inner_a {NOTHING}", "outer_a"),
    (f"CREATE OR REPLACE VIEW outer_a {NOTHING}; DROP VIEW inner_a", "outer_a"),
    ("ALTER VIEW inner_a SET (security_invoker)", "outer_a"),
    ("ALTER VIEW inner_a OWNER TO heir; GRANT SELECT ON inner_a TO boss", "outer_a"),
    ("ALTER TABLE a SET SCHEMA vault", "outer_a"),
    ("CREATE OR REPLACE FUNCTION mask(text) RETURNS text RETURN NULL", "masked"),
    ("CREATE OR REPLACE FUNCTION deep(text) RETURNS text RETURN NULL", "masked"),
    ("ALTER FUNCTION deep RENAME TO old; CREATE FUNCTION deep(text) RETURNS text RETURN NULL", "masked"),
    ("ALTER FUNCTION deep RENAME TO old", "masked"),
    ("ALTER FUNCTION deep SET SCHEMA vault", "masked"),
    (f"CREATE OR REPLACE VIEW inner_c {NOTHING}", "calling"),
    (f"ALTER VIEW inner_c RENAME TO old_c; CREATE VIEW inner_c {NOTHING}; GRANT ALL ON inner_c TO boss", "calling"),
    ("ALTER VIEW inner_c RENAME v TO w; CREATE OR REPLACE VIEW inner_c AS SELECT v AS w, '' AS v FROM c", "calling"),
    ("DROP VIEW inner_c", "calling"),
    ("CREATE OR REPLACE FUNCTION inner_f() RETURNS text RETURN NULL", "calling"),
    ("ALTER FUNCTION definer SECURITY INVOKER", "calling"),
]
HARMLESS = [
    "ALTER TABLE plain ADD w int",
    "ALTER TABLE plain ALTER id TYPE bigint",
    "ALTER TABLE plain SET SCHEMA open",
    "ALTER TABLE plain OWNER TO heir",
    "ALTER TABLE a RENAME TO renamed",
    "ALTER TABLE b RENAME v TO w",
    "ALTER VIEW inner_a RENAME TO renamed_view",
    "ALTER FUNCTION mask RENAME TO renamed",
    "COMMENT ON FUNCTION deep IS 'no change'",
    "ALTER TABLE leaf SET SCHEMA vault",
    "CREATE TABLE twig PARTITION OF branch DEFAULT",
    "CREATE INDEX ON c (v)",
]
READABLE_ANYWAY = [
    "DROP TABLE own",
    "ALTER TABLE own DROP v",
    "ALTER TABLE own SET SCHEMA open; DROP SCHEMA open CASCADE",
    "ALTER TABLE plain OWNER TO eve; DROP TABLE plain",
    "ALTER TABLE branch DETACH PARTITION leaf; GRANT SELECT ON leaf TO eve",
    "ALTER TABLE leaf OWNER TO eve; DROP TABLE leaf",
]
CLAUSES = "AS OF SYSTEM TIME", "FOR SYSTEM_TIME AS OF"


def administer(database, script, *, name="mynode", may_fail=False):
    session = database.session()
    session.execute(f"SET database = {name}")
    for sql in script.split(";"):
        error = session.answer(sql.replace("RETURN_B", BODY)).error
        assert may_fail or error is None, (sql, error)
    session.execute("SET database = mynode")  # DROP DATABASE would wait for it.
    return database.machine.applied_index


@pytest.fixture(scope="module")
def original():
    database = SessionDatabase()
    administer(database, SCHEMA)
    return database


def open_ways(database, version, user="eve"):
    """Those on which the user finds the secret in the past. Both clauses must agree."""
    session, found = database.session(user=user), set()
    for name, secret in WAYS.items():
        answers = [session.answer(f"SELECT v FROM {name} {clause} {version}") for clause in CLAUSES]
        for answer in answers:
            assert answer.error is None or isinstance(answer.error, InsufficientPrivilegeError), answer.error
        shown = [(secret,) in answer.rows for answer in answers]
        assert shown[0] or not shown[1]  # The second needs all columns.
        found |= {name} if shown[0] else set()
    return found


@pytest.mark.parametrize(("change", "closed"), [*HIDING, *((each, "") for each in HARMLESS + READABLE_ANYWAY)])
def test_a_change_closes_exactly_its_ways(original, change, closed):
    database = original.copy()
    then = database.machine.applied_index
    administer(database, change)
    assert open_ways(database, then) == WAYS.keys() - closed.split()


@pytest.mark.parametrize("seed", range(SEED, SEED + 12))
def test_no_series_of_changes_shows_what_today_hides(original, seed):
    """The present is the model: whatever eve finds in the past, she also finds in some relation of today."""
    database, random = original.copy(), Random(seed)
    then = database.machine.applied_index
    changes = [sql for change in (*(each for each, _ in HIDING), *HARMLESS) for sql in change.split(";")]
    changes = [sql for sql in changes if not ("DROP" in sql and ("own" in sql or "SCHEMA" in sql))]
    changes.remove(" ALTER TABLE plain OWNER TO eve")  # An owner may read what it has dropped.
    for _ in range(3):
        administer(database, ";".join(random.sample(changes, 4)), may_fail=True)
        eve = database.session(user="eve")
        names = database.session().execute("SELECT oid::regclass::text FROM pg_class WHERE oid >= 16384")
        today = {value for (name,) in names for row in eve.answer(f"TABLE {name}").rows for value in row}
        assert {WAYS[name] for name in open_ways(database, then)} <= today


def test_an_owner_reads_through_its_own_old_definitions(original):
    database = original.copy()
    then = database.machine.applied_index
    administer(database, f"CREATE OR REPLACE VIEW inner_a {NOTHING}; DROP FUNCTION deep; DROP TABLE c CASCADE")
    assert open_ways(database, then, "boss") == {"tree", "crown", "outer_a", "masked", "calling"}


def test_a_redefined_function_is_harmless_without_borrowed_rights(original):
    database = original.copy()
    then = database.machine.applied_index
    administer(database, "CREATE OR REPLACE FUNCTION mask(text) RETURNS text RETURN NULL")
    answer = database.session(user="eve").execute(f"SELECT mask(v) FROM plain AS OF SYSTEM TIME {then}")
    assert answer == [("plain",)]


@pytest.mark.parametrize("kind", ["VIRTUAL", "STORED"])
def test_a_generated_column_that_masks_today_has_no_past(original, kind):
    database = original.copy()
    then = administer(
        database,
        f"SET ROLE boss; CREATE TABLE card (id int, n text, shown text GENERATED ALWAYS AS (n) {kind});"
        " INSERT INTO card VALUES (1, 'secret'); GRANT SELECT (id, shown) ON card TO eve",
    )
    eve, query = database.session(user="eve"), f"SELECT shown FROM card AS OF SYSTEM TIME {then}"
    administer(database, "ALTER TABLE card RENAME n TO number; ALTER TABLE card ADD more int")
    assert eve.execute(query) == [("secret",)]
    administer(database, "ALTER TABLE card ALTER shown SET EXPRESSION AS ('***')")
    with pytest.raises(InsufficientPrivilegeError):
        eve.execute(query)
    assert eve.execute(query.replace("shown", "id")) == [(1,)]
    assert database.session(user="boss").execute(query) == [("secret",)]


def test_an_operator_in_a_policy_counts_as_a_function(original):
    database = original.copy()
    then = administer(database, "CREATE OPERATOR ~ (FUNCTION = mask, RIGHTARG = text)")
    administer(
        database, "ALTER TABLE plain ENABLE ROW LEVEL SECURITY; CREATE POLICY p ON plain USING (~ v IS NOT NULL)"
    )
    administer(database, "CREATE OR REPLACE FUNCTION mask(text) RETURNS text RETURN NULL")
    assert "plain" not in open_ways(database, then)


@pytest.mark.parametrize(
    ("change", "listed"),
    [
        ("DROP TABLE own", "leaf own plain"),
        ("ALTER TABLE own OWNER TO heir; DROP TABLE own", "leaf plain"),
        ("ALTER TABLE plain SET SCHEMA vault", "leaf own"),
        ("ALTER TABLE plain DROP v", "leaf own"),
        ("ALTER TABLE branch DETACH PARTITION leaf", "own plain"),
        ("ALTER TABLE branch DETACH PARTITION leaf; GRANT SELECT ON leaf TO eve", "leaf own plain"),
    ],
)
def test_the_list_of_changes_follows_the_same_rules(original, change, listed):
    database = original.copy()
    database.apply(CollectCommand(Collection(0)))  # The view knows only the history since the first collection.
    then = administer(database, "DELETE FROM plain; DELETE FROM own; DELETE FROM tree")
    administer(database, change)
    for clause in ("", f"AS OF SYSTEM TIME {then}"):
        rows = database.session(user="eve").execute(f"SELECT DISTINCT relname FROM mynode_changes {clause}")
        assert sorted(name for (name,) in rows) == listed.split(), clause


@pytest.mark.parametrize(
    ("change", "is_readable"),
    [
        ("SELECT lo_unlink(7)", True),
        ("ALTER LARGE OBJECT 7 OWNER TO heir; SELECT lo_unlink(7)", False),
        ("ALTER LARGE OBJECT 7 OWNER TO heir; SELECT lo_unlink(7); SET ROLE eve; SELECT lo_create(7)", False),
    ],
)
def test_a_removed_large_object_belongs_to_its_last_owner(original, change, is_readable):
    database = original.copy()
    then = administer(database, "SET ROLE eve; SELECT lo_from_bytea(7, 'secret')")
    administer(database, change)
    answer = database.session(user="eve").answer(f"SELECT lo_get(7) FROM own AS OF SYSTEM TIME {then}")
    assert answer.rows == [(b"secret",)] if is_readable else isinstance(answer.error, InsufficientPrivilegeError)


def shop():
    database = SessionDatabase()
    administer(database, "CREATE USER eve CREATEDB; CREATE USER heir; CREATE DATABASE shop OWNER eve")
    return database, administer(database, "SET ROLE eve; CREATE TABLE t AS SELECT 'secret' AS v", name="shop")


@pytest.mark.parametrize(
    ("inside", "outside", "may_copy"),
    [
        ("DROP TABLE t", "SELECT", True),
        ("SELECT", "DROP DATABASE shop WITH (FORCE)", True),
        ("ALTER TABLE t OWNER TO heir; DROP TABLE t", "SELECT", False),
        ("ALTER TABLE t OWNER TO heir", "DROP DATABASE shop WITH (FORCE)", False),
        ("SELECT", "ALTER DATABASE shop OWNER TO heir; DROP DATABASE shop WITH (FORCE)", False),
        ("CREATE SCHEMA vault; ALTER TABLE t SET SCHEMA vault", "SELECT", False),
    ],
)
def test_only_the_last_owner_copies_the_past(inside, outside, may_copy):
    database, then = shop()
    administer(database, inside, name="shop")
    administer(database, outside)
    error = database.session(user="eve").answer(f"CREATE DATABASE c TEMPLATE shop AS OF SYSTEM TIME {then}").error
    assert error is None if may_copy else isinstance(error, InsufficientPrivilegeError)


@pytest.mark.parametrize("removal", ["DROP DATABASE shop", "ALTER DATABASE shop RENAME TO old"])
@pytest.mark.parametrize("owner", ["eve", "heir"])
def test_a_copy_with_the_same_name_gives_no_right_to_the_past_of_the_original(removal, owner):
    database, then = shop()
    administer(database, "CREATE DATABASE twin TEMPLATE shop OWNER eve")
    administer(database, f"ALTER TABLE t OWNER TO {owner}", name="shop")
    administer(database, f"{removal}; ALTER DATABASE twin RENAME TO shop")
    eve = database.session(user="eve")
    eve.execute("SET database = shop")
    for clause in CLAUSES:
        answer = eve.answer(f"SELECT v FROM t {clause} {then}")
        assert answer.rows == [("secret",)] if owner == "eve" else isinstance(answer.error, InsufficientPrivilegeError)
