"""A change of a table or type does not break a view that reaches its columns through a function."""

import pytest

from mynode.base.sql_errors import DependentObjectsError
from tests.support.sql_sessions import SessionDatabase


@pytest.fixture
def run():
    execute = SessionDatabase().session().execute
    execute("CREATE TYPE mood AS ENUM ('sad')")
    execute("CREATE TABLE t AS SELECT 1 AS a, 2 AS b, 'sad'::mood AS c")
    execute("CREATE FUNCTION f() RETURNS SETOF t LANGUAGE sql AS 'TABLE t'")
    return execute


@pytest.mark.parametrize(
    ("query", "change"),
    [
        ("a FROM f()", "TABLE t DROP a"),
        ("a FROM f()", "TABLE t DROP a, DROP b CASCADE"),
        ("a FROM f()", "TABLE t ALTER a TYPE TEXT"),
        ("x FROM f() AS f (x)", "TABLE t DROP a"),
        ("(f()).a", "TABLE t ALTER a TYPE TEXT"),
        ("a FROM f() NATURAL JOIN (SELECT 1 AS z) AS s", "TABLE t ADD z INT"),
    ],
)
def test_a_change_that_would_break_the_view_is_refused(run, query, change):
    run(f"CREATE VIEW w AS SELECT {query}")
    with pytest.raises(DependentObjectsError, match="view w"):
        run(f"ALTER {change}")
    assert run("TABLE w")


@pytest.mark.parametrize(
    ("query", "change"),
    [
        ("* FROM f()", "TABLE t RENAME a TO z"),
        ("(f()).*", "TABLE t ADD z INT"),
        ("(SELECT z FROM f()) FROM (SELECT 1 AS z) AS s", "TABLE t ADD z INT"),
        ("a FROM json_populate_record(NULL::t, '{}')", "TABLE t RENAME a TO z"),
        ("* FROM (SELECT 'sad'::mood) AS s", "TYPE mood RENAME TO z"),
        ("(NULL::t).*", "TABLE t ADD z INT"),
        ("(f).*FROM f()", "TABLE t ADD z INT"),
        ("z FROM f(), (SELECT 9 AS z) AS s", "TABLE t ADD z INT"),
        ("* FROM (SELECT (f()).*) AS s", "TABLE t RENAME a TO z"),
        ("(SELECT a FROM f()) FROM (SELECT 9 AS a) AS s", "TABLE t RENAME a TO z"),
        ('"a"FROM f() GROUP BY a ORDER BY a', "TABLE t RENAME a TO z"),
        ("a FROM json_to_record('{}') AS r (a INT, b INT, c INT), f() AS f (x)", "TABLE t RENAME a TO z"),
        ("'sad'::mood ORDER BY mood", "TYPE mood RENAME TO z"),
        ("(t).a FROM (SELECT NULL::t) AS s", "TABLE t RENAME TO z"),
        ("* FROM f()", "TABLE t ADD z INT"),
        ("* FROM f()", "TYPE mood RENAME TO z"),
        ("a FROM f()", "TABLE t DROP b, ALTER c TYPE TEXT"),
        ("x FROM f() AS f (x)", "TABLE t RENAME a TO z"),
        ("(f()).*", "TABLE t RENAME a TO z"),
        ("t.*, (t).b AS x FROM t, f()", "TABLE t RENAME b TO z"),
        ("(t).* FROM t, f()", "TABLE t ADD z INT"),
        ("a FROM json_populate_record(NULL::t, '{}')", "TABLE t RENAME TO z"),
    ],
)
def test_other_changes_keep_its_rows(run, query, change):
    run(f"CREATE VIEW w AS SELECT {query}")
    rows = run("TABLE w")
    run(f"ALTER {change}")
    assert run("TABLE w") == rows


def test_policies_and_materialized_views_follow_too(run):
    run("CREATE MATERIALIZED VIEW m AS SELECT (f()).*")
    run("CREATE POLICY p ON t USING (a IN (SELECT a FROM f()))")
    run("ALTER TABLE t RENAME a TO z")
    run("ALTER TABLE t ADD a INT")
    run("REFRESH MATERIALIZED VIEW m")
    assert run("SELECT a, b FROM m") == [(1, 2)]
    assert "z IN ( SELECT f.z AS a" in run("SELECT qual FROM pg_policies")[0][0]


@pytest.mark.parametrize("change", ["ALTER TABLE t DROP c CASCADE", "DROP TYPE mood CASCADE"])
def test_cascade_drops_the_view_with_the_column(run, change):
    run("CREATE VIEW w AS SELECT c::text FROM f()")
    run(change)
    assert run("SELECT to_regclass('w')") == [(None,)]
