"""What ParameterStatus tells a client. Poolers rely on it to give each of their clients its own settings."""

from random import Random

import pytest

from mynode.server.postgres.server import PostgresServer
from tests.support.proxied import proxied

USUAL = '"$user", public'
NAMES = """application_name client_encoding DateStyle default_transaction_read_only in_hot_standby integer_datetimes
    IntervalStyle is_superuser scram_iterations search_path server_encoding server_version session_authorization
    standard_conforming_strings TimeZone"""
STEPS = [
    ("SET search_path = a, public", "a, public"),
    ("""SET search_path = "B c", 'd'""", '"B c", d'),
    ("SET search_path = ''", '""'),
    ("RESET search_path", USUAL),
    ("SELECT set_config('search_path', 'a,b', false)", "a,b"),
    ("SELECT set_config('search_path', 'c', true)", "a,b"),
    ("SELECT 1", "a,b"),
    ("BEGIN; SET search_path = c", "c"),
    ("SAVEPOINT s; SET LOCAL search_path = d", "d"),
    ("ROLLBACK TO s", "c"),
    ("ROLLBACK", "a,b"),
    ("BEGIN; SET LOCAL SCHEMA 'e'", "e"),
    ("COMMIT", "a,b"),
    ("BEGIN; SET search_path = f", "f"),
    ("SAVEPOINT s; SET search_path = x; SELECT 1 / 0", "f"),
    ("ROLLBACK TO s; RELEASE s", "f"),
    ("SELECT 1 / 0", "a,b"),
    ("COMMIT", "a,b"),
    ("SET search_path = g; SELECT 1 / 0", "a,b"),
    ("INSERT INTO public.t SELECT set_config('search_path', 'h', false)", "h"),
    ("SELECT public.with_clause()", "h"),
    ("DO $$ BEGIN SET search_path = i; END $$", "i"),
    ("RESET ALL", USUAL),
    ("SET search_path = j", "j"),
    ("DISCARD ALL", USUAL),
]
"""Each statement, and the value that PostgreSQL 18 has reported after it."""
SET_UP = (
    "CREATE TABLE t (path text)",
    "CREATE FUNCTION with_clause() RETURNS int SET search_path = z LANGUAGE sql AS 'SELECT 1'",
)


@pytest.mark.parametrize("is_direct", [True, False])
async def test_every_change_of_the_search_path_is_reported(nursery, autojump_clock, is_direct):
    async with proxied(nursery, *SET_UP) as it:
        if is_direct:
            it.proxy = PostgresServer(it.cluster.nodes[1].front, Random(0))
        a = await it.connect()
        assert sorted(a.reported) == sorted(NAMES.split())
        assert (a.reported["search_path"], a.reported["scram_iterations"]) == (USUAL, "4096")
        found = []
        for sql, _ in STEPS:
            await a(sql)
            found.append((sql, a.reported["search_path"]))
        assert found == STEPS


async def test_the_first_report_has_the_start_up_and_the_stored_defaults(nursery, autojump_clock):
    async with proxied(nursery, "ALTER ROLE mynode SET search_path = stored, public") as it:
        assert (await it.connect()).reported["search_path"] == "stored, public"
        a = await it.connect(options="-c search_path=a,b")
        assert a.reported["search_path"] == "a,b"
        await a("SET search_path = c", "RESET ALL")
        assert a.reported["search_path"] == "a,b"


async def test_the_reports_stay_true_after_a_move(nursery, autojump_clock):
    async with proxied(nursery, *SET_UP) as it:
        a = await it.at("followers")
        await a("SET search_path = a", "BEGIN", "SET search_path = b", "INSERT INTO public.t VALUES ('')")
        heal = await it.harm("kill", a.place)
        assert await a("SHOW search_path") == [a.reported["search_path"]] == ["b"]
        assert await a("ROLLBACK", "SHOW search_path") == [a.reported["search_path"]] == ["a"]
        await heal()
        await it.harm("kill", a.place)
        assert await a("SHOW search_path") == [a.reported["search_path"]] == ["a"]
        assert await a("RESET search_path", "SHOW search_path") == [a.reported["search_path"]] == [USUAL]


async def test_scram_iterations_decide_about_new_passwords(nursery, autojump_clock):
    async with proxied(nursery, nodes=1) as it:
        a = await it.connect()
        await a("SET scram_iterations = 42", "CREATE USER ada PASSWORD 'secret'")
        assert a.reported["scram_iterations"] == "42"
        assert await a("SELECT left(rolpassword, 17) FROM pg_authid WHERE rolname = 'ada'") == ["SCRAM-SHA-256$42:"]
        assert [await a(f"SET scram_iterations = {count}") for count in (0, 100_001)] == ["22023", "22023"]
