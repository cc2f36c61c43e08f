"""What monitors and DuckDB rely on, through PostgreSQL's protocol."""

import struct
from unittest.mock import patch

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


def binary_addresses(connection, query):
    result = connection.execute(query, binary=True).pgresult
    return ["({},{})".format(*struct.unpack(">ih", result.get_value(row, 0))) for row in range(result.ntuples)]


def finds_rows_by_binary_addresses(connection):
    """As DuckDB does."""
    for name, key in (("t", "PRIMARY KEY (id)"), ("pairs", "PRIMARY KEY (n, id)"), ("loose", "CHECK (true)")):
        connection.execute(f"CREATE TABLE {name} (id bigint, n int DEFAULT 0, m int, {key})")
        connection.execute(f"INSERT INTO {name} VALUES (0), (7), (2147483647), (-1), (-2)")
        found = binary_addresses(connection, f"SELECT ctid FROM {name} WHERE id > -2")
        change = f"UPDATE {name} SET m = 1 FROM unnest(%s::text[]) AS address WHERE ctid = quote_literal(address)::tid"
        assert [connection.execute(change, [found]).rowcount for _ in range(2)] == [4, 0]
        assert connection.execute(f"SELECT id FROM {name} WHERE m IS NULL").fetchall() == [(-2,)]
        assert connection.execute(f"SELECT FROM {name} WHERE ctid NOT IN ('{found[0]}')").rowcount == 5
        for number in (7, -1):
            (address,) = binary_addresses(connection, f"SELECT ctid FROM {name} WHERE id = {number}")
            deletion = f"DELETE FROM {name} WHERE ctid IN ('{address}', '{found[0]}') RETURNING id"
            assert connection.execute(deletion).fetchall() == [(number,)]
    pages = "SELECT count(*) FROM t WHERE ctid BETWEEN %s::tid AND %s::tid"
    ranges = [("(0,0)", "(1000,0)"), ("(1000,0)", "(10000,0)"), ("(10000,0)", "(4294967295,0)")]
    assert [connection.execute(pages, each).fetchone()[0] for each in ranges] == [3, 0, 0]


def refuses_other_uses_of_a_digest(connection):
    class Address(bytes):
        pass

    class AddressDumper(psycopg.adapt.Dumper):
        format, oid = psycopg.pq.Format.BINARY, 27

        def dump(self, value):
            return bytes(value)

    connection.adapters.register_dumper(Address, AddressDumper)
    data = connection.execute("SELECT ctid FROM loose", binary=True).pgresult.get_value(0, 0)
    text = binary_addresses(connection, "SELECT ctid FROM loose")[0]
    for condition, values in ((f"<> '{text}'", ()), ("= %s::tid", [text]), ("= %b", [Address(data)])):
        with pytest.raises(psycopg.errors.FeatureNotSupported, match="this ctid"):
            connection.execute(f"SELECT FROM loose WHERE ctid {condition}", values)

    connection.execute("CREATE TABLE twins (k text PRIMARY KEY)")
    connection.execute("INSERT INTO twins VALUES ('a'), ('b')")
    with (
        patch("mynode.values.row_addresses.crc32", lambda _: 1),
        patch("mynode.values.row_addresses.crc_hqx", lambda *_: 1),
    ):
        first, _ = binary_addresses(connection, "SELECT ctid FROM twins")
        with pytest.raises(psycopg.errors.FeatureNotSupported, match="two rows"):
            connection.execute(f"DELETE FROM twins WHERE ctid = '{first}'")


async def test_what_tools_ask(tmp_path):
    def work():
        with psycopg.connect(url, autocommit=True, prepare_threshold=None) as connection:
            for check in (counts_transactions, resets_statements, finds_rows_by_binary_addresses):
                check(connection)
            refuses_other_uses_of_a_digest(connection)

    async with postgres_node(tmp_path / "data") as url:
        await in_thread(work)
