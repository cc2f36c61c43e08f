"""Plans call a volatile function for the same rows as PostgreSQL 15 does."""

import pytest

from tests.support.sql_database import SqlDatabase

ROWS = 3000


@pytest.fixture(scope="module")
def database():
    database = SqlDatabase()
    database.execute("CREATE TABLE small (id INT PRIMARY KEY, x INT)")
    database.execute("INSERT INTO small VALUES (1, 1), (2, 1), (3, 2)")
    database.execute("CREATE TABLE big (id INT PRIMARY KEY, late BOOL)")
    database.execute(f"INSERT INTO big SELECT g, g > {ROWS - 300} FROM generate_series(1, {ROWS}) g")
    database.execute("ANALYZE")
    database.execute("CREATE FUNCTION v(i int) RETURNS int LANGUAGE plpgsql AS $$BEGIN RAISE INFO 'x'; RETURN i; END$$")
    database.execute("CREATE FUNCTION first_id() RETURNS int LANGUAGE sql AS 'SELECT id FROM big WHERE v(id) > 0'")
    return database


@pytest.mark.parametrize(
    ("sql", "calls"),
    [
        ("SELECT id FROM small WHERE v(x) IN (SELECT id FROM big)", 3),
        ("SELECT id FROM small WHERE v(id) NOT IN (SELECT id FROM small)", 3),
        ("SELECT 1 IN (v(1), v(2))", 2),
        ("SELECT count(*) FROM big WHERE v(id) > 0 AND late", 300),
        ("DO 'DECLARE z int; BEGIN SELECT id INTO z FROM big WHERE v(id) > 0; END'", 1),
        ("SELECT first_id()", 1),
        ("SELECT id FROM big, v(big.id) ORDER BY id LIMIT 3", 3),
        ("SELECT (SELECT count(*) FROM big WHERE id IN (SELECT * FROM v(small.x))) FROM small", 3),
        ("SELECT (SELECT max(q + x) FROM v((SELECT 1)) q) FROM small", 1),
        ("UPDATE small SET x = x RETURNING (SELECT 1), (SELECT q FROM v(x) q)", 3),
    ],
)
def test_the_number_of_calls(database, sql, calls):
    assert len(database.execute(sql).completion.notices) == calls
