"""Definitions in a cluster with older nodes, and those that an older version stored as they were written."""

from __future__ import annotations

from dataclasses import replace

import pytest

from mynode.base.sql_errors import DependentObjectsError, InvalidObjectDefinitionError
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog, put_object
from mynode.relation.names import DEFAULT_SEARCH_PATH, use_search_path
from mynode.upgrade.migration import STEPS
from mynode.values.styles import USUAL_STYLES, Styles, use_styles
from tests.support.sql_database import SqlDatabase


@pytest.fixture
def database():
    database = SqlDatabase()
    database.execute("CREATE TABLE t (a TEXT, b DATE)")
    yield database
    use_search_path(DEFAULT_SEARCH_PATH)
    use_styles(USUAL_STYLES)


def store(database, changed):
    transaction = Transaction(database.view)
    put_object(transaction, changed)
    assert database.commit(transaction)


def test_older_defaults_are_read_as_before_and_printed_with_that_meaning(database):
    database.execute("CREATE SEQUENCE s")
    table = Catalog.load(database.view).tables["t"]
    a, b = table.columns
    store(
        database, replace(table, columns=(replace(a, default="'n' || nextval('s')"), replace(b, default="'01/02/20'")))
    )
    use_styles(Styles(date_order="DMY"))
    assert database.rows("INSERT INTO t DEFAULT VALUES RETURNING a, b::text") == [("n1", "2020-01-02")]
    assert database.rows("SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef ORDER BY adnum") == [
        ("('n'::text || nextval(('s'::text)::regclass))",),
        ("'2020-01-02'::date",),
    ]


def test_an_older_view_that_needs_the_search_path_leaves_the_system_tables_readable(database):
    database.execute("CREATE SEQUENCE s")
    database.execute("CREATE VIEW v AS SELECT last_value FROM s")
    store(database, replace(Catalog.load(database.view).views["v"], query="SELECT last_value FROM s"))
    use_search_path(())
    assert database.rows("SELECT definition FROM pg_views") == [(" SELECT last_value FROM s;",)]
    assert database.rows("SELECT deptype FROM pg_depend WHERE classid = 'pg_rewrite'::regclass") == [("i",), ("n",)]


def test_a_type_that_a_built_in_type_hides_is_printed_with_its_schema(database):
    database.execute("CREATE TYPE other AS ENUM ('a')")
    database.execute("CREATE TABLE u (a other, b other[], c inet)")
    database.execute("ALTER TYPE other RENAME TO inet")
    query = "SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'u'::regclass AND attnum > 0"
    assert database.rows(f"{query} ORDER BY attnum") == [("public.inet",), ("public.inet[]",), ("inet",)]


def migrate(database):
    """The objects that the migration reports."""
    reported = []
    for step in STEPS:
        for task in list(step(Catalog.load(database.view))):
            database.execute(task.sql) if task.failure is None else reported.append(task.subject)
    return reported


def store_body(database, name, body):
    """As f7b6e3a stored a body after RETURN."""
    (routine,) = Catalog.load(database.view).overloads("public", name)
    path = (("search_path", ("public", "pg_temp")),)
    store(database, replace(routine, body=body, bound_body=None, casts=(), settings=path))


def test_an_older_body_keeps_the_built_in_functions(database):
    database.execute("CREATE FUNCTION upper(text) RETURNS text RETURN 'own'")
    database.execute("CREATE FUNCTION upper(int) RETURNS text RETURN 'number'")
    database.execute("CREATE FUNCTION f() RETURNS text RETURN ''")
    store_body(database, "f", "SELECT upper('a') || upper(1) || count(a) FROM t")
    use_search_path(("public", "pg_catalog"))
    assert database.rows("SELECT f()") == [("Anumber0",)]
    assert migrate(database) == []
    assert database.rows("SELECT f(), prosrc FROM pg_proc WHERE proname = 'f'") == [("Anumber0", "")]
    with pytest.raises(DependentObjectsError):
        database.execute("DROP TABLE t")


def test_what_cannot_be_bound_is_kept_and_reported_until_it_is_replaced(database):
    database.execute("CREATE FUNCTION f() RETURNS int RETURN 0")
    database.execute("CREATE TABLE u (a int CHECK (a > 0))")
    table = Catalog.load(database.view).tables["u"]
    store(database, replace(table, checks=(replace(table.checks[0], condition="public.lost(a)"),)))
    store_body(database, "f", "SELECT n FROM later")
    assert migrate(database) == migrate(database) == ["constraint u_a_check on table u", "function f()"]
    assert database.rows("SELECT pg_get_constraintdef(oid) FROM pg_constraint") == [("CHECK ((public.lost(a)))",)]
    with pytest.raises(InvalidObjectDefinitionError, match="could not be converted"):
        database.execute("INSERT INTO u VALUES (1)")
    database.execute("CREATE TABLE later AS SELECT 7 AS n")
    assert database.rows("SELECT f()") == [(7,)]
    database.execute("ALTER TABLE u DROP CONSTRAINT u_a_check")
    database.execute("CREATE OR REPLACE FUNCTION f() RETURNS int RETURN 1")
    assert migrate(database) == []
