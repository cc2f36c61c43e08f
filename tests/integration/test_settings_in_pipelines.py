"""Parameters and results follow a time zone or a style that a routine has just set. The answers are PostgreSQL 18's."""

from random import Random
from struct import pack

import pytest

from mynode.server.postgres.server import PostgresServer
from tests.integration.test_postgres_pipelines import SYNC, execute, go_on, message, parse, run
from tests.support.proxied import proxied

DATE, TIMESTAMPTZ, INTERVAL, TIMESTAMPTZ_ARRAY, DATERANGE = 1082, 1184, 1186, 1185, 3912
MIDNIGHT = "timestamptz '2030-01-01 00:00+00'"
SET_UP = (
    "CREATE TABLE meeting (id serial, zone text, at timestamptz)",
    "CREATE FUNCTION use(name text, value text) RETURNS void LANGUAGE plpgsql"
    " AS $$ BEGIN PERFORM set_config(name, value, true); END $$",
    "CREATE FUNCTION enter() RETURNS trigger LANGUAGE plpgsql"
    " AS $$ BEGIN PERFORM use('timezone', new.zone); RETURN new; END $$",
    "CREATE TABLE visit (LIKE meeting INCLUDING ALL)",
    "CREATE TRIGGER enter BEFORE INSERT ON visit FOR EACH ROW EXECUTE FUNCTION enter()",
)


@pytest.fixture(params=["direct", "proxy"])
async def ask(request, nursery, autojump_clock):
    """Sends a pipeline, and returns its rows other than those of `use`, or its SQLSTATE."""
    async with proxied(nursery, *SET_UP, nodes=1) as it:
        if request.param == "direct":
            it.proxy = PostgresServer(it.cluster.nodes[1].front, Random(0))
        client = await it.connect()

        async def ask(*requests):
            await client.stream.send_all(b"".join(requests) + SYNC)
            rows = await client.answer()
            return rows if isinstance(rows, str) else [row for row in rows if row != ""]

        yield ask


def use(name, value):
    return run(f"SELECT use('{name}', '{value}')")


def hours(table):
    return run(f"SELECT to_char(at AT TIME ZONE 'UTC', 'HH24') FROM {table} ORDER BY id")


async def test_parameters_are_read_with_the_new_setting(ask):
    for name, value, oid, sent, expected in [
        ("timezone", "Asia/Tokyo", TIMESTAMPTZ, "2030-01-01 09:00", MIDNIGHT),
        ("timezone", "Asia/Tokyo", TIMESTAMPTZ_ARRAY, '{"2030-01-01 09:00"}', f"ARRAY[{MIDNIGHT}]"),
        ("datestyle", "DMY", DATE, "01/02/2030", "'2030-02-01'"),
        ("datestyle", "DMY", DATE, "31/01/2030", "'2030-01-31'"),
        ("intervalstyle", "sql_standard", INTERVAL, "-1 2:00:00", "'P-1DT-2H'"),
    ]:
        asked = parse(f"SELECT $1 = {expected}", "", oid) + execute(sent)
        for count in (1, 5):
            assert await ask(use(name, value), asked * count) == ["t"] * count, sent


async def test_a_binary_range_means_the_same_with_any_style(ask):
    february = pack("!Biiii", 2, 4, 31, 4, 32)  # Days since the year 2000.
    bind = message(b"B", b"\0\0", pack("!hhhi", 1, 1, 1, len(february)), february, pack("!h", 0))
    asked = parse("SELECT extract(month FROM lower($1))", "", DATERANGE) + bind + go_on()
    await ask(run("SET datestyle = SQL, MDY"))
    assert await ask(use("datestyle", "DMY"), asked * 4) == ["2"] * 4


async def test_a_batch_is_stored_in_the_new_zone(ask):
    insert = parse("INSERT INTO meeting (at) VALUES ($1)", "", TIMESTAMPTZ)
    assert await ask(use("timezone", "Asia/Tokyo"), insert, execute("2030-01-01 12:00") * 5) == []
    assert await ask(hours("meeting")) == ["03"] * 5
    assert await ask(use("timezone", "Asia/Tokyo"), insert, execute("2030-01-01"), execute("never")) == "22007"


@pytest.mark.parametrize(("table", "zone"), [("visit", "$1"), ("meeting", "set_config('timezone', $1, true)")])
async def test_each_row_of_a_batch_can_set_the_zone_for_the_next(ask, table, zone):
    insert = parse(f"INSERT INTO {table} (zone, at) VALUES ({zone}, $2)", "", 25, TIMESTAMPTZ)
    rows = (execute(each, "2030-01-01 12:00") for each in ("Asia/Tokyo", "America/New_York", "UTC", "UTC"))
    assert await ask(insert, *rows) == []
    assert await ask(hours(table)) == ["12", "03", "17", "12"]


async def test_a_batch_ends_at_a_role_without_the_privilege(ask):
    await ask(run("CREATE ROLE guest", "CREATE TABLE seen (who text)"))
    insert = parse("INSERT INTO seen VALUES (set_config('role', $1, true))")
    assert await ask(insert, *map(execute, ("none", "none", "guest", "none"))) == "42501"


async def test_each_result_is_written_with_the_settings_of_its_statement(ask):
    shown = run(f"SELECT {MIDNIGHT}")
    changes = use("timezone", "Asia/Tokyo"), shown, use("datestyle", "German"), shown, use("timezone", "UTC")
    for _ in range(3):
        assert await ask(shown, shown, *changes, shown) == [
            *["2030-01-01 00:00:00+00"] * 2,
            "2030-01-01 09:00:00+09",
            "01.01.2030 09:00:00 JST",
            "01.01.2030 00:00:00 UTC",
        ]


@pytest.mark.parametrize("call", ["use('timezone', 'Asia/Tokyo')", "set_config('timezone', 'Asia/Tokyo', true)"])
async def test_a_query_can_set_the_zone_of_its_own_rows(ask, call):
    for count in (1, 3000):
        query = run(f"SELECT {MIDNIGHT} FROM {call}, generate_series(1, {count})")
        assert await ask(query) == ["2030-01-01 09:00:00+09"] * count
        assert await ask(run("BEGIN"), query, run("COMMIT")) == ["2030-01-01 09:00:00+09"] * count
        assert await ask(run(f"SELECT {MIDNIGHT}")) == ["2030-01-01 00:00:00+00"]


async def test_a_write_can_set_the_zone_and_style_of_what_it_returns(ask):
    for table, zone, expected in [
        ("visit", "'Asia/Tokyo'", "2030-01-01 09:00:00+09"),
        ("meeting", "set_config('timezone', 'Asia/Tokyo', true)", "2030-01-01 09:00:00+09"),
        ("meeting", "set_config('datestyle', 'German', true)", "01.01.2030 00:00:00 UTC"),
    ]:
        assert await ask(run(f"INSERT INTO {table} (zone, at) VALUES ({zone}, {MIDNIGHT}) RETURNING at")) == [expected]
        assert await ask(run(f"SELECT {MIDNIGHT}")) == ["2030-01-01 00:00:00+00"]
    assert await ask(hours("meeting")) == ["00"] * 2
