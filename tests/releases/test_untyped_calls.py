"""Calls of d7b95e6 that later overloads or types could take over, beside their meanings in PostgreSQL."""

from collections import Counter

import pytest

from mynode.sql.functions.registry import all_functions
from tests.support.sql_database import SqlDatabase


@pytest.mark.parametrize(
    ("expression", "value"),
    [
        ("pg_typeof(1.5)", "numeric"),
        ("pg_typeof(1) = 'integer' AND pg_typeof(1) LIKE 'int%'", True),
        ("CASE pg_typeof(1) WHEN 'integer' THEN upper(pg_typeof(1)) END", "INTEGER"),
        ("(SELECT string_agg(t, ',') FROM (SELECT pg_typeof(1) AS t) AS s WHERE t <> 'other')", "integer"),
        ("""'{"a": 2}' @@ '$.a > 1'""", True),
        ("""'{"a": 1}' @@ '$.a != 1'""", False),
        ("substring('abc' FROM '2' FOR '2')", "bc"),
        ("trunc('1.5')", 1.0),
        ("trunc(NULL)", None),
        ("get_bit('ab'::bytea, '2')", 0),
        ("set_bit('ab'::bytea, '2', '1')", b"eb"),
        ("bit_count('ab')", 6),
        ("length(coalesce((SELECT table_name FROM information_schema.tables LIMIT 0), repeat('x', 100)))", 100),
        ("pg_stat_get_numscans(1::oid)", 0),
    ],
)
def test_as_in_the_release(expression, value):
    assert SqlDatabase().rows(f"SELECT {expression}") == [(value,)]


@pytest.mark.parametrize(
    "condition",
    [
        "pg_typeof(1) = 'int4'::regtype AND pg_typeof(1)::oid = 23 AND pg_typeof(1)::int = 23",
        "pg_typeof(1) IN ('int8'::regtype, 'int4'::regtype) AND pg_typeof(1) = ANY ('{int4}'::regtype[])",
        "CASE pg_typeof(1) WHEN 'int4'::regtype THEN true END",
        "format_type(pg_typeof(1), NULL) = 'integer'",
        "EXISTS (SELECT FROM pg_type WHERE oid = pg_typeof(1) AND typname = 'int4')",
        "number_of(pg_typeof(1)) = 23 AND type_of(1)::oid = 23",
        "'a fat cat costs $5' @@ 'cat $5'",
        """substring('foobar' FROM '%#"o_b#"%' FOR '#') = 'oob'""",
    ],
)
def test_as_in_postgresql(condition):
    database = SqlDatabase()
    database.execute("CREATE FUNCTION number_of(t regtype) RETURNS oid LANGUAGE sql AS 'SELECT t::oid'")
    database.execute("CREATE FUNCTION type_of(anyelement) RETURNS regtype LANGUAGE sql AS 'SELECT pg_typeof($1)'")
    assert database.rows(f"SELECT {condition}") == [(True,)]


def test_definitions_can_have_the_name_of_a_type():
    database = SqlDatabase()
    database.execute("CREATE TABLE t AS SELECT pg_typeof(1) AS a")
    database.execute("ALTER TABLE t ADD CHECK (pg_typeof(a) = 'text')")
    assert database.rows("INSERT INTO t SELECT a FROM t RETURNING a") == [("integer",)]


def test_no_function_is_defined_twice():
    counts = Counter((each.name, each.parameters) for each in all_functions())
    assert [signature for signature, count in counts.items() if count > 1] == []
