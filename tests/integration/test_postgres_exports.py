"""Large plain scans go from records to messages. The bytes must be those that decoded rows give."""

from functools import partial
from pathlib import Path
from unittest.mock import patch

import pytest

from mynode.server.postgres import stored_rows, stored_values
from tests.integration.test_postgres_lines import answer, bound, connected
from tests.integration.test_postgres_pipelines import SYNC, execute, go_on, parse, query

VALUES = {
    "i": "(n * 7919 % 3 - 1) * power(2::numeric, n % 63)::bigint",
    "s": "(n % 300 - 150)::smallint",
    "t": "repeat((ARRAY['a', 'é', ',\"', '', '😀'])[n % 5 + 1], n % 70)",
    "escapes": "CASE n % 97 WHEN 0 THEN E'a\\tb\\\\' WHEN 1 THEN E'\\n\\r|' WHEN 2 THEN '\\N' ELSE 'x' END",
    "long": "repeat('y', CASE n WHEN 5 THEN 70000 WHEN 500 THEN 1100000 ELSE n % 300 END)",
    "c": "(n % 1000)::char(5)",
    "m": "CASE n % 50 WHEN 0 THEN 'NaN' WHEN 1 THEN '-Infinity' ELSE round((n - 400) / 7.0, n % 12) END",
    "four": "(1000 + n % 9000)::numeric",
    "d": "date '0001-01-01' + n * 1217",
    "endless": "CASE n % 900 WHEN 1 THEN 'infinity' WHEN 2 THEN '-infinity' ELSE date '2020-01-01' + n END",
    "at": "timestamptz '2020-01-01 00:00+00' + n * interval '1.5 s'",
    "often": "timestamptz '2021-03-27 12:00+00' + n * interval '77.000010 s'",
    "rarely": "timestamptz '0200-01-01 00:00+00' + n * interval '1000 days 0.123456 s'",
    "clock": "timestamp '1969-12-31 23:59:58' + (n * power(10, n % 7)::int) * interval '1 microsecond'",
    "never": "CASE n % 900 WHEN 1 THEN 'infinity' WHEN 2 THEN '0001-01-01' ELSE timestamp '2020-01-01' END",
    "price": "round((n % 5 - 2) * power(10::numeric, n % 9) / (n % 3 + 1), n % 6)",
    "tiny": "round(n % 3 / power(10::numeric, n % 13), n % 13)",
    "huge": "(n % 2 * 9999999999999999 + 0.5)::numeric",
    "span": "(n - 9) * interval '1 month -2 days 3.5 s'",
    "noon": "time '12:00' + n * interval '1.25 s'",
    "raw": "json_build_array(n)",
    "b": "n % 2 = 0",
    "f": "n / 3::float8",
    "r": "(n / 3.0)::real",
    "j": "jsonb_build_object('k', n, 'é', E'\\n')",
    "bytes": "convert_to(n::text, 'UTF8')",
    "u": "md5(n::text)::uuid",
    "e": "'high'::level",
    "folded": "repeat('Äb', n % 200)::citext",
    "ordered": "repeat('Äb', n % 200) COLLATE \"en-US-x-icu\"",
    "nothing": "NULL::int",
    "a": "ARRAY[n, NULL]",
    "p": "ROW(n, 'x')::pair",
}
PLAIN = ", ".join(name for name in VALUES if name not in ("a", "p"))
COLUMNS = ", ".join(
    f"CASE WHEN n % {11 + ordinal} <> 0 THEN {value} END AS {name}"
    for ordinal, (name, value) in enumerate(VALUES.items())
)
SET_UP = [
    "CREATE EXTENSION citext",
    "CREATE TYPE level AS ENUM ('high')",
    "CREATE TYPE pair AS (x int, y text)",
    f"CREATE TABLE t AS SELECT n, 0 AS gone, {COLUMNS} FROM generate_series(1, 1200) AS n",
    "ALTER TABLE t ADD PRIMARY KEY (n), DROP COLUMN gone",
    "CREATE TABLE grown AS SELECT n FROM generate_series(1, 200) AS n",
    "ALTER TABLE grown ADD COLUMN added text DEFAULT 'old'",
    "CREATE TABLE shrunk AS SELECT ARRAY[[n]] AS gone, n FROM generate_series(1, 200) AS n",
    "ALTER TABLE shrunk DROP COLUMN gone",
    "SET timezone = 'Asia/Tokyo'",
]
WRITTEN = [
    query(f"SELECT {PLAIN} FROM t"),
    parse(f"SELECT n, {PLAIN} FROM t WHERE n > $1", "all") + bound("all", b"\0\0\0\1", formats=1),
    query("BEGIN; SET LOCAL timezone = 'UTC'; SELECT at, rarely FROM t; ROLLBACK"),
    query("BEGIN; SET LOCAL timezone = 'Europe/Lisbon'; SELECT often, rarely FROM t; ROLLBACK"),
    query("SELECT m, n FROM t WHERE n BETWEEN 700 AND 800"),
    query("SELECT n FROM t") + query("SELECT nothing FROM t"),
    parse("SELECT d, t FROM t WHERE n > $1", "after") + execute("1000", statement="after") + SYNC,
    query(f"COPY t ({PLAIN}) TO STDOUT"),
    query("COPY t (escapes, i) TO STDOUT (DELIMITER '|', NULL '', HEADER)"),
    query(f"COPY t ({PLAIN}) TO STDOUT (FORMAT binary)"),
    query(f"COPY t ({PLAIN}) TO STDOUT (FORMAT csv)"),
    query("COPY t (t) TO STDOUT (FORMAT csv, NULL 'aaaaa')"),
    query("COPY t (nothing, t) TO STDOUT (NULL 'é')"),
    query("BEGIN; DELETE FROM t WHERE n % 3 = 0; UPDATE t SET s = 1 WHERE n = 1; SELECT n, s FROM t; ROLLBACK"),
    query(  # The row with a long value comes decoded, between records.
        "BEGIN; DECLARE c SCROLL CURSOR FOR SELECT n, m, long FROM t; DELETE FROM t WHERE n = 7; FETCH 400 c;"
        "FETCH 300 c; FETCH BACKWARD 250 c; FETCH ABSOLUTE 900 c; MOVE 100 c; FETCH ALL c; FETCH PRIOR c; ROLLBACK"
    ),
    query("DECLARE c CURSOR WITH HOLD FOR SELECT n, t, d FROM t") + query("FETCH 3 c; FETCH ALL c; CLOSE c"),
    parse("SELECT n FROM t") + execute(max_rows=100) + go_on() + SYNC,
]
DECODED = [
    query("SELECT n, a FROM t"),
    query("SELECT p FROM t"),
    query("SELECT t, t FROM t"),
    query("TABLE grown"),
    query("TABLE shrunk"),
    query("COPY shrunk TO STDOUT"),
    query("COPY t (escapes, t) TO STDOUT (FORMAT csv, FORCE_QUOTE (t))"),
    query("COPY t (n, c) TO STDOUT (ENCODING 'latin1')"),
    query("SELECT n FROM t WHERE n BETWEEN 9 AND 8"),
    query("SELECT n FROM t WHERE n < 5"),
    query("SELECT n FROM t ORDER BY n DESC"),
    query("SET work_mem = 64; DECLARE c CURSOR WITH HOLD FOR SELECT n, t, d FROM t")  # Its blocks have few rows.
    + query("FETCH 3 c; FETCH ALL c; CLOSE c; RESET work_mem"),
]


async def test_records_give_the_same_messages_as_rows(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    written, columns = [], stored_rows._columns
    monkeypatch.setattr(stored_rows, "_columns", lambda *both: written.append(columns(*both)) or written[-1])
    unused = set(stored_values._WRITERS)

    def noting(key, write, stored):
        if (column := write(stored)) is not None:
            unused.discard(key)
        return column

    for key, write in stored_values._WRITERS.items():
        monkeypatch.setitem(stored_values._WRITERS, key, partial(noting, key, write))
    monkeypatch.setattr("mynode.sql.physical.vector_forms.LARGE_ROWS", -1)
    monkeypatch.setattr("mynode.session.runner.SHORT_ROWS_BYTES", -1)  # A short result is never exported.
    async with connected(tmp_path, buffer_bytes=2**20) as (_, client):
        for sql in SET_UP:
            assert b"SERROR" not in await answer(client, query(sql))
        with patch("mynode.sql.engine.build.rows_in", return_value=-1):
            expected = [await answer(client, data) for data in WRITTEN + DECODED]
        assert not written
        assert not [each for each in expected if b"SERROR" in each]
        await answer(client, query("DEALLOCATE ALL"))
        for data, messages in zip(WRITTEN + DECODED, expected, strict=True):
            written.clear()
            assert await answer(client, data) == messages, data
            assert any(written) == (data in WRITTEN), data
    assert not unused
