"""The parts of a plan that are made late have the settings of that plan, whatever its first session has set since."""

import pytest

from mynode.base.sql_errors import CheckViolationError
from tests.support.sql_sessions import SessionDatabase

TOKYO = "SET timezone = 'Asia/Tokyo'"


def run(database, *statements):
    session = database.session()
    return [session.execute(sql) for sql in statements][-1]


def test_the_check_of_a_partition():
    database = SessionDatabase()
    body = "BEGIN PERFORM set_config('timezone', current_setting('my.zone'), true); RETURN NULL; END"
    run(
        database,
        "CREATE TABLE t (k INT, at TIMESTAMPTZ CHECK (at >= DATE '2024-01-01')) PARTITION BY LIST (k)",
        "CREATE TABLE t1 PARTITION OF t DEFAULT",
        f"CREATE FUNCTION set_zone() RETURNS trigger LANGUAGE plpgsql AS $${body}$$",
        "CREATE TRIGGER set_zone BEFORE INSERT ON t EXECUTE FUNCTION set_zone()",
    )
    sql = "INSERT INTO t VALUES (1, '2023-12-31 20:00Z')"
    for zone in ("Asia/Tokyo", "UTC"):
        with pytest.raises(CheckViolationError):
            run(database, f"SET my.zone = '{zone}'", sql)


def test_the_second_plan_of_a_cursor():
    database = SessionDatabase()
    run(
        database,
        "CREATE TABLE t (id INT PRIMARY KEY, n INT UNIQUE, late BOOL)",
        "INSERT INTO t SELECT n, n, n > 5400 FROM generate_series(1, 6000) AS n",
        "ANALYZE",
    )
    day = "date_trunc('day', TIMESTAMPTZ '2024-01-28 20:00Z')::text"
    cursor = "BEGIN", f"DECLARE c CURSOR FOR SELECT {day} FROM t WHERE late ORDER BY n LIMIT 2"
    run(database, *cursor, TOKYO, "FETCH c")
    assert run(database, *cursor, "FETCH c") == [("2024-01-28 00:00:00+00",)]


def test_the_first_state_of_an_aggregate():
    database = SessionDatabase()
    run(
        database,
        "CREATE FUNCTION keep(TIMESTAMPTZ, INT) RETURNS TIMESTAMPTZ AS 'SELECT $1' LANGUAGE sql",
        "CREATE AGGREGATE start(INT) (sfunc = keep, stype = TIMESTAMPTZ, initcond = '2024-01-01')",
    )
    assert run(database, TOKYO, "SELECT start(1)::text") == [("2024-01-01 00:00:00+09",)]
    assert run(database, "SELECT start(1)::text") == [("2024-01-01 00:00:00+00",)]


@pytest.mark.parametrize(
    ("key", "depends"),
    [
        *((each, True) for each in ("zs::text", "zs::date[]", "spans::text", "ROW(z)::text", "quote_literal(z)")),
        ("ns::text", True),  # It does not, but PostgreSQL's `array_out` is STABLE.
        *((each, False) for each in ("ns::text[]", "spans::time[]", "z AT TIME ZONE 'UTC'")),
    ],
)
def test_a_key_that_depends_on_the_session_is_refused(key, depends):
    session, columns = SessionDatabase().session(), "(z TIMESTAMPTZ, zs TIMESTAMPTZ[], spans INTERVAL[], ns INT[])"
    session.execute(f"CREATE TABLE t {columns}")
    assert (session.answer(f"CREATE INDEX ON t (({key}))").error is not None) == depends
    assert (session.answer(f"CREATE TABLE p {columns} PARTITION BY LIST (({key}))").error is not None) == depends
