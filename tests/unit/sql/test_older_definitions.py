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
    store(database, replace(Catalog.load(database.view).views["v"], uses=()))
    use_search_path(())
    assert database.rows("SELECT definition FROM pg_views") == [(" SELECT last_value FROM s;",)]
    assert database.rows("SELECT deptype FROM pg_depend WHERE classid = 'pg_rewrite'::regclass") == [("i",)]


def test_an_older_index_keeps_its_reading_of_an_escaped_hyphen(database):
    key = "regexp_replace(a, '[a{}c]', '', 'g')".format
    database.execute("INSERT INTO t VALUES ('b-1'), ('b-2')")
    database.execute(f"CREATE UNIQUE INDEX older ON t ({key('-')})")  # It has the entries that the release made.
    table = Catalog.load(database.view).tables["t"]
    (index,) = table.indexes
    columns = tuple(replace(each, expression=key("\\-")) for each in index.columns)
    store(database, replace(table, indexes=(replace(index, columns=columns, reads_escapes=False),)))
    escaped = key("\\-")

    database.execute(f"INSERT INTO t VALUES ('b-1') ON CONFLICT ({escaped}) DO NOTHING")
    database.execute("DELETE FROM t WHERE a = 'b-2'")
    database.execute("INSERT INTO t VALUES ('c-2')")
    assert database.rows(f"SELECT a FROM t WHERE {key('-')} = '-2'") == [("c-2",)]
    query = f"SELECT a FROM t WHERE {escaped} = 'b1'"
    assert database.rows(query) == [("b-1",)]

    database.execute(f"CREATE INDEX newer ON t ({escaped})")
    assert "newer" in str(database.rows(f"EXPLAIN {query}"))
    assert database.rows(query) == [("b-1",)]


def test_an_older_index_keeps_its_reading_of_similar_to(database):
    database.execute(r"CREATE UNIQUE INDEX ON t (b) WHERE a SIMILAR TO '\d\%'")
    table = Catalog.load(database.view).tables["t"]
    store(database, replace(table, indexes=(replace(table.indexes[0], reads_escapes=False),)))
    insert = "INSERT INTO t SELECT $1, '2020-01-01' FROM generate_series(1, 2) ON CONFLICT DO NOTHING RETURNING a"
    assert [len(database.rows(insert, (text,))) for text in ("1%", "d%", "dx")] == [2, 1, 2]


def test_an_older_index_keeps_its_escaped_quotes(database):
    database.execute(r"""CREATE UNIQUE INDEX ON t (b) WHERE a SIMILAR TO 'x\"' OR substring(a, 'y#"_#"', '#') = '1'""")
    table = Catalog.load(database.view).tables["t"]
    store(database, replace(table, indexes=(replace(table.indexes[0], reads_escapes=False),)))
    insert = "INSERT INTO t SELECT $1, '2020-01-01' FROM generate_series(1, 2) ON CONFLICT DO NOTHING RETURNING a"
    assert [len(database.rows(insert, (text,))) for text in ("x", 'x"', "y1", "y2")] == [2, 1, 0, 2]


@pytest.mark.parametrize("escape", ["#", ".", "*"])
def test_an_older_index_keeps_its_reading_of_brackets(database, escape):
    database.execute(f"CREATE UNIQUE INDEX ON t (b) WHERE a SIMILAR TO '[[:alpha:]_][]%]_' ESCAPE '{escape}'")
    table = Catalog.load(database.view).tables["t"]
    store(database, replace(table, indexes=(replace(table.indexes[0], reads_escapes=False),)))
    insert = "INSERT INTO t SELECT $1, '2020-01-01' FROM generate_series(1, 2) ON CONFLICT DO NOTHING RETURNING a"
    assert [len(database.rows(insert, (text,))) for text in ("_]x", "a%x", ".*x", "a]x")] == [2, 2, 1, 0]


def test_an_older_index_keeps_its_reading_of_patterns_in_rows(database):
    database.execute("CREATE UNIQUE INDEX ON t (b) WHERE 'b' ~ a")
    database.execute("CREATE INDEX plain ON t (regexp_replace(a, '[a-c]', ''))")
    table = Catalog.load(database.view).tables["t"]
    store(database, replace(table, indexes=tuple(replace(each, reads_escapes=False) for each in table.indexes)))
    insert = "INSERT INTO t SELECT $1, '2020-01-01' FROM generate_series(1, 2) ON CONFLICT DO NOTHING RETURNING a"
    assert len(database.rows(insert, (r"[a\-c]",))) == 1
    assert "plain" in str(database.rows("EXPLAIN SELECT FROM t WHERE regexp_replace(a, '[a-c]', '') = 'x'"))


@pytest.mark.parametrize(
    "key", ["n::{}::text", "n::{}::varchar(20)", "'a' || n::{}", "ARRAY[n::{}]::text", "ARRAY[n]::{}[]::text[]::text"]
)
def test_an_older_index_keeps_its_text_of_a_real(database, key):
    database.execute("CREATE TABLE u (n integer)")
    database.execute("INSERT INTO u VALUES (1000000), (2000000)")
    database.execute(f"CREATE UNIQUE INDEX ON u (({key.format('float')}))")  # It has the entries that the release made.
    table, key = Catalog.load(database.view).tables["u"], key.format("real")
    (index,) = table.indexes
    store(database, replace(table, indexes=(replace(index, columns=(replace(index.columns[0], expression=key),)),)))

    database.execute("DELETE FROM u WHERE n = 2000000")
    insert = f"INSERT INTO u VALUES (1000000), (2000000) ON CONFLICT (({key})) DO NOTHING RETURNING n"
    assert database.rows(insert) == [(2000000,)]

    ((text,),) = database.rows(f"SELECT {key} FROM u WHERE n = 1000000")
    query = f"SELECT n FROM u WHERE {key} = '{text}'"
    assert database.rows(query) == [(1000000,)]
    database.execute(f"CREATE INDEX newer ON u (({key}))")
    assert "newer" in str(database.rows(f"EXPLAIN {query}"))
    assert database.rows(query) == [(1000000,)]


@pytest.mark.parametrize(("key", "bound"), [("a::real::text", "'1e+06'"), (r"a SIMILAR TO '\d+'", "true")])
def test_a_partition_key_does_not_have_the_meaning_of_an_older_index(database, key, bound):
    database.execute(f"CREATE TABLE p (a text) PARTITION BY LIST (({key}))")
    database.execute(f"CREATE TABLE part PARTITION OF p FOR VALUES IN ({bound})")
    database.execute("INSERT INTO p VALUES ('1000000')")
    assert database.rows(f"SELECT a FROM p WHERE ({key}) = {bound}") == [("1000000",)]


def test_an_index_gets_the_present_text_of_a_column_that_becomes_a_real(database):
    database.execute("CREATE TABLE u (n integer)")
    database.execute("CREATE UNIQUE INDEX ON u (n) WHERE n::text = '1e+06'")
    database.execute("ALTER TABLE u ALTER n TYPE real")
    insert = "INSERT INTO u VALUES (1e6), (1e6) ON CONFLICT DO NOTHING RETURNING n"
    assert database.rows(insert) == [(1e6,)]


@pytest.mark.parametrize(
    "key",
    ["a || 1e6::{}", "a || '1000000'::{}::varchar(7)", "a || '{{1e6}}'::{}[]::text", "a || 1e6::{}::text::bytea::text"],
)
def test_an_older_index_keeps_its_text_of_a_constant_real(database, key):
    database.execute("INSERT INTO t VALUES ('x')")
    database.execute(f"CREATE UNIQUE INDEX ON t (({key.format('float')}))")  # It has the entries that the release made.
    table, key = Catalog.load(database.view).tables["t"], key.format("real")
    (index,) = table.indexes
    store(database, replace(table, indexes=(replace(index, columns=(replace(index.columns[0], expression=key),)),)))
    assert database.rows(f"INSERT INTO t VALUES ('x') ON CONFLICT (({key})) DO NOTHING RETURNING a") == []

    ((text,),) = database.rows(f"SELECT {key} FROM t")
    query = f"SELECT a FROM t WHERE {key} = '{text}'"
    assert database.rows(query) == [("x",)]
    database.execute(f"CREATE INDEX newer ON t (({key}))")
    assert "newer" in str(database.rows(f"EXPLAIN {query}"))
    assert database.rows(query) == [("x",)]


def test_a_type_that_a_built_in_type_hides_is_printed_with_its_schema(database):
    database.execute("CREATE TYPE other AS ENUM ('a')")
    database.execute("CREATE TABLE u (a other, b other[], c inet)")
    database.execute("ALTER TYPE other RENAME TO inet")
    query = "SELECT format_type(atttypid, atttypmod) FROM pg_attribute WHERE attrelid = 'u'::regclass AND attnum > 0"
    assert database.rows(f"{query} ORDER BY attnum") == [("public.inet",), ("public.inet[]",), ("inet",)]
