"""The description of a result names the table's column that each value comes from."""

import psycopg
import pytest

from tests.support.postgres_clients import in_thread, postgres_node

ORIGINS = {
    "SELECT * FROM a WHERE id = 1": ["a.id", "a.x"],
    "SELECT x AS other, id + 1, id::BIGINT FROM a ORDER BY x LIMIT 1": ["a.x", None, None],
    "SELECT b.id, a.id FROM a JOIN b ON a.id = b.id": ["b.id", "a.id"],
    "SELECT * FROM a FULL JOIN b USING (id)": [None, "a.x", "b.x"],
    "WITH c AS (SELECT x FROM a) SELECT x, count(*) FROM c GROUP BY x": ["a.x", None],
    "SELECT x FROM a UNION ALL SELECT x FROM b": [None],
    "SELECT * FROM v": [None, None],
    "UPDATE a SET x = b.x FROM b RETURNING a.x, b.id": ["a.x", "b.id"],
    "FETCH FROM open": ["b.x"],
}


@pytest.fixture
async def url(tmp_path):
    async with postgres_node(tmp_path / "data") as address:
        yield address


def origins(connection, result):
    query = "SELECT max(attrelid::regclass || '.' || attname) FROM pg_attribute WHERE attrelid = %s AND attnum = %s"
    places = [(result.ftable(at), result.ftablecol(at)) for at in range(result.nfields)]
    return [connection.execute(query, place).fetchone()[0] for place in places]


def described(connection, sql):
    """`pgconn.describe_prepared` would keep the GIL, and so block the node."""
    connection.pgconn.send_prepare(b"", sql)
    connection.wait(psycopg.generators.execute(connection.pgconn))
    connection.pgconn.send_describe_prepared(b"")
    return connection.wait(psycopg.generators.execute(connection.pgconn))[0]


async def test_columns_name_their_origins(url):
    def work():
        with psycopg.connect(url) as connection:
            connection.execute(
                "CREATE TABLE a (id INT PRIMARY KEY, gone INT, x TEXT); ALTER TABLE a DROP gone;"
                "CREATE TABLE b (id INT PRIMARY KEY, x TEXT); CREATE VIEW v AS SELECT * FROM a;"
                "DECLARE open CURSOR FOR SELECT x FROM b"
            )
            return {sql: origins(connection, connection.execute(sql).pgresult) for sql in ORIGINS}

    assert await in_thread(work) == ORIGINS


async def test_one_text_names_the_table_that_it_means_now(url):
    def work():
        found = []
        with psycopg.connect(url, autocommit=True, prepare_threshold=0) as connection:
            for schema in ("one", "two"):
                connection.execute(f"CREATE SCHEMA {schema}")
                connection.execute(f"CREATE TABLE {schema}.t (x TEXT)")
            for schema in ("one", "two") * 3:
                connection.execute(f"SET search_path = {schema}")
                results = [connection.execute("SELECT x FROM t").pgresult for _ in range(3)]
                results += [described(connection, b"INSERT INTO t VALUES ('') RETURNING x") for _ in range(3)]
                connection.execute("RESET search_path")
                found.append({name for result in results for name in origins(connection, result)})
        return found

    assert await in_thread(work) == [{"one.t.x"}, {"two.t.x"}] * 3


async def test_the_rows_that_a_short_write_returns_are_those_of_a_query(url):
    """Its stored outcome has only their texts."""
    columns = "p, ps, n, ARRAY[(p).c]"

    def run():
        with psycopg.connect(url, autocommit=True) as connection:

            def values(sql, format_):
                result = connection.pgconn.exec_params(sql.encode(), None, None, None, format_)
                return [result.get_value(0, at) for at in range(result.nfields)]

            connection.execute("CREATE TYPE pair AS (c char(3), r real); CREATE TYPE nest AS (p pair, ps pair[])")
            connection.execute("CREATE TABLE t (p pair, ps pair[], n nest)")
            connection.execute("""INSERT INTO t SELECT p, ps, (p, ps)::nest
                FROM (SELECT ('a', 0.1)::pair AS p, ARRAY[('b', 2)::pair, NULL] AS ps) AS given""")
            for format_ in (0, 1) * 3:
                queried = values(f"SELECT {columns} FROM t", format_)
                assert b"a  " in queried[0]
                assert b"a  " in queried[3]
                assert values(f"UPDATE t SET p = p RETURNING {columns}", format_) == queried

    await in_thread(run)
