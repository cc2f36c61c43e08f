"""What monitors and DuckDB rely on, through PostgreSQL's protocol."""

import struct

import psycopg
import pytest

from tests.support.postgres_clients import in_thread, postgres_node


def counts_transactions(connection):
    connection.execute("SELECT pg_stat_reset()")  # the first commit
    for sql in ("BEGIN", "SELECT 1", "COMMIT", "BEGIN", "ROLLBACK"):
        connection.execute(sql)
    with pytest.raises(psycopg.errors.DivisionByZero):
        connection.execute("SELECT 1 / 0")
    query = "SELECT numbackends, xact_commit, xact_rollback, blks_hit FROM pg_stat_database WHERE datname = 'mynode'"
    assert connection.execute(query).fetchall() == [(1, 2, 2, None)]
    assert connection.execute("SELECT system_identifier > 0 FROM pg_control_system()").fetchone() == (True,)
    assert None not in connection.execute("TABLE pg_stat_bgwriter").fetchone()
    assert connection.execute("SELECT max(age(datfrozenxid)) FROM pg_database").fetchone() == (None,)


def resets_statements(connection):
    connection.execute("CREATE SCHEMA tools; CREATE EXTENSION pg_stat_statements SCHEMA tools")
    listed = "SELECT query FROM tools.pg_stat_statements WHERE query ~ '^VALUES' ORDER BY 1"
    connection.execute("VALUES (1)")
    connection.execute("VALUES (1, 2)")
    connection.execute(
        "SELECT tools.pg_stat_statements_reset(0, 0, queryid) FROM pg_stat_statements WHERE query = 'VALUES ($1)'"
    )
    assert connection.execute(listed).fetchall() == [("VALUES ($1, $2)",)]
    connection.execute("CREATE ROLE guest; GRANT USAGE ON SCHEMA tools TO guest; SET ROLE guest")
    hidden = "SELECT DISTINCT queryid, query FROM tools.pg_stat_statements(true) WHERE userid = 10"
    assert connection.execute(hidden).fetchall() == [(None, "<insufficient privilege>")]
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        connection.execute("SELECT tools.pg_stat_statements_reset()")
    connection.execute("RESET ROLE; SELECT tools.pg_stat_statements_reset()")
    assert connection.execute(listed).fetchall() == []


def finds_rows_by_binary_addresses(connection):
    def addresses(query):
        result = connection.execute(query, binary=True).pgresult
        return ["({},{})".format(*struct.unpack(">iH", result.get_value(row, 0))) for row in range(result.ntuples)]

    connection.execute(
        "CREATE TABLE t (id bigint PRIMARY KEY, n int); INSERT INTO t VALUES (0), (7), (2147483647), (-1)"
    )
    found = addresses("SELECT ctid FROM t WHERE id >= 0")
    change = "UPDATE t SET n = 1 FROM unnest(%s::text[]) AS address WHERE ctid = quote_literal(address)::tid"
    assert [connection.execute(change, [found]).rowcount for _ in range(2)] == [3, 0]
    (seventh,) = addresses("SELECT ctid FROM t WHERE id = 7")
    assert connection.execute(f"DELETE FROM t WHERE ctid IN ('{seventh}') RETURNING id").fetchall() == [(7,)]
    with pytest.raises(psycopg.errors.FeatureNotSupported):
        addresses("SELECT ctid FROM t")
    pages = "SELECT count(*) FROM t WHERE ctid BETWEEN %s::tid AND %s::tid"
    ranges = [("(0,0)", "(1000,0)"), ("(1000,0)", "(10000,0)"), ("(10000,0)", "(4294967295,0)")]
    assert [connection.execute(pages, each).fetchone()[0] for each in ranges] == [3, 0, 0]


async def test_what_tools_ask(tmp_path):
    def work():
        with psycopg.connect(url, autocommit=True, prepare_threshold=None) as connection:
            for check in (counts_transactions, resets_statements, finds_rows_by_binary_addresses):
                check(connection)

    async with postgres_node(tmp_path / "data") as url:
        await in_thread(work)
