"""Each built-in function, operator and cast has the volatility that PostgreSQL 18 gives it, as far as users can tell.

python -m tests.integration.test_declared_volatility         asks PostgreSQL again, and writes its answers
"""

from __future__ import annotations

import sys
from collections import defaultdict
from itertools import permutations
from pathlib import Path

import psycopg

from tests.postgresql.test_volatility import EXTENSIONS
from tests.support.postgres_comparison import own_postgres
from tests.support.regression_files import ask_mynode
from tests.support.sql_sessions import SessionDatabase

IN_CATALOG = Path(__file__).with_name("volatility_in_pg_proc.expected")
IN_COLUMNS = Path(__file__).with_name("volatility_in_columns.expected")
SET_UP = (
    *(f'CREATE EXTENSION "{name}"' for name in EXTENSIONS),
    "CREATE TYPE mood AS ENUM ('a')",
    "CREATE TYPE pair AS (a int, b text)",
)
LISTED = "SELECT proname::text, oidvectortypes(proargtypes), provolatile::text FROM pg_proc ORDER BY 1, 2"
CAST_TYPES = """bool int4 int8 oid numeric float8 text varchar bpchar name citext bytea date timestamp timestamptz time
    timetz interval uuid json jsonb inet hstore tsvector regclass regconfig int4range tstzrange int4[] text[] date[]
    timestamptz[] mood mood[] pair"""
STAND_INS = [
    dict.fromkeys(('"any"', "anyelement", "anynonarray", "anycompatible", "anycompatiblenonarray"), single)
    | dict.fromkeys(("anyarray", "anycompatiblearray"), f"{single}[]")
    | {"anyrange": f"{ranges}range", "anymultirange": f"{ranges}multirange", "anyenum": "mood", "record": "pair"}
    for single, ranges in (("integer", "int4"), ("timestamptz", "tstz"))
]


def new_session():
    session = SessionDatabase().session()
    assert not any(ask_mynode(session, sql).sqlstate for sql in SET_UP)
    return session


def table_with(call, types):
    """A table with a generated column of the call, whose arguments are `{}`."""
    columns = "".join(f"c{at} {type_}, " for at, type_ in enumerate(types))
    value = call.format(*(f"c{at}" for at in range(len(types))))
    return f"CREATE TABLE t ({columns}g bool GENERATED ALWAYS AS (({value}) IS NULL) STORED)"


def answer_here(session, sql):
    return ask_mynode(session, f"EXPLAIN {sql}").sqlstate or "ok"


def lines_of(path):
    return [line.split("\t") for line in path.read_text("utf-8").splitlines()]


def test_pg_proc_is_that_of_postgresql():
    """If PostgreSQL has other types of parameters, one of its functions with the name must agree."""
    exact, by_name = {}, defaultdict(set)
    for volatility, name, types in lines_of(IN_CATALOG):
        exact[name, types] = {volatility}
        by_name[name].add(volatility)
    listed = [row for row in ask_mynode(new_session(), LISTED).rows if row[0] in by_name]
    assert len(listed) > 2000
    assert [row for row in listed if row[2] not in exact.get((row[0], row[1]), by_name[row[0]])] == []


def is_allowed_only_here(call, types):
    """The manual promises `unaccent` and the casts of enums. `pg_typeof` is a constant."""
    casts_enum = "::" in call and "mood" in {call.partition("::")[2].removesuffix("[]"), types[0].removesuffix("[]")}
    return call.startswith(('"unaccent"', '"pg_typeof"')) or (casts_enum and ("[]" in call) == ("[]" in types[0]))


def test_generated_columns_take_the_calls_that_postgresql_takes():
    session, differing = new_session(), []
    for expected, call, *types in lines_of(IN_COLUMNS):
        found = answer_here(session, table_with(call, types))
        if found != expected and not (found == "ok" and is_allowed_only_here(call, types)):
            differing.append((call.format(*types), found))
    assert not differing, differing


def test_an_index_refuses_what_needs_a_session():
    session = new_session()
    ask_mynode(session, "CREATE TABLE t (a timestamptz, b timestamptz, s text)")
    keys = "age(a, b)", "crypt(s, s)", "age(a)", "quote_literal(a)", "quote_literal(s)", "unaccent(s)"
    found = [ask_mynode(session, f"CREATE INDEX ON t (({key}))").sqlstate or "ok" for key in keys]
    assert found == ["0A000", "0A000", "42P17", "42P17", "ok", "ok"]


def test_definitions_that_an_earlier_release_allowed_go_on_working(monkeypatch):
    session = new_session()
    with monkeypatch.context() as earlier:
        earlier.setattr("mynode.sql.commands.schema.indexes.may_be_stored", lambda *_: True)
        for sql in (
            "CREATE TABLE t (k int, a int[], shown text GENERATED ALWAYS AS (a::text) STORED) PARTITION BY LIST (k)",
            "CREATE UNIQUE INDEX ON t (k, (a::text))",
        ):
            assert not ask_mynode(session, sql).sqlstate
    for sql, sqlstate in (
        ("CREATE TABLE one PARTITION OF t DEFAULT", None),
        ("INSERT INTO t VALUES (1, '{1}')", None),
        ("INSERT INTO t VALUES (1, '{1}')", "23505"),
        ("ALTER TABLE t RENAME a TO b", None),
        ("REINDEX TABLE one", None),
        ("CREATE TABLE u (LIKE t INCLUDING ALL)", None),
        ("ALTER TABLE u ALTER k TYPE bigint", None),
        ("CREATE INDEX ON u ((b::text))", "42P17"),
    ):
        assert (ask_mynode(session, sql).sqlstate or None) == sqlstate, sql
    assert ask_mynode(session, "SELECT shown FROM t WHERE b::text = '{1}'").rows == [["{1}"]]


def calls_of(server):
    functions = """SELECT format('"%s"', proname), proargtypes::regtype[]::text[], provariadic::regtype::text
        FROM pg_proc WHERE prokind = 'f' AND NOT proretset"""
    operators = "SELECT oprname::text, oprleft::regtype::text, oprright::regtype::text FROM pg_operator"
    for name, types, repeated in server.execute(functions).fetchall():
        given = types if repeated == "-" else [*types[:-1], repeated, repeated]
        yield f"{name}({', '.join(['{}'] * len(given))})", given
    for name, left, right in server.execute(operators).fetchall():
        yield (f"{name} {{}}", [right]) if left == "-" else (f"{{}} {name} {{}}", [left, right])
    yield from ((f"{{}}::{target}", [source]) for source, target in permutations(CAST_TYPES.split(), 2))


def answers_of(server, session):
    """For each call that both understand."""
    calls = {(call, *map(each.get, types, types)) for call, types in calls_of(server) for each in STAND_INS}
    for call, *types in sorted(calls):
        answer, sql = "ok", table_with(call, types)
        try:
            with server.transaction(force_rollback=True):
                server.execute(sql)
        except psycopg.Error as error:
            answer = error.sqlstate
        if answer in ("ok", "42P17") and answer_here(session, sql) in ("ok", "42P17"):
            yield answer, call, *types


def write(path, lines):
    path.write_text("".join("\t".join(line) + "\n" for line in lines), "utf-8")


if __name__ == "__main__":
    with own_postgres() as server:
        for sql in SET_UP if server else sys.exit("`postgres` is not installed"):
            server.execute(sql)
        session = new_session()
        known = {row[0] for row in ask_mynode(session, LISTED).rows}
        write(IN_CATALOG, ((row[2], *row[:2]) for row in server.execute(LISTED) if row[0] in known))
        write(IN_COLUMNS, answers_of(server, session))
