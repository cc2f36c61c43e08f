"""Definitions in a cluster with older nodes, and those that an older version stored as they were written."""

from __future__ import annotations

from dataclasses import replace

import pytest

from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog, put_object
from mynode.relation.names import DEFAULT_SEARCH_PATH, use_search_path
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
