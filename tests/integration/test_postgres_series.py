"""Statements that run ahead get the same bytes as those that run one by one."""

from __future__ import annotations

from pathlib import Path
from random import Random

import pytest

from mynode.server.postgres.portals import Portals
from tests.integration.test_postgres_lines import CLOSE_PORTAL, answer, connected
from tests.integration.test_postgres_pipelines import SYNC, execute, go_on, message, parse, query, told
from tests.support.examples import IS_SOAK, seeds

SET_UP = [
    query("CREATE TABLE t (id int PRIMARY KEY, n int UNIQUE DEFERRABLE INITIALLY DEFERRED)"),
    query(
        "CREATE TABLE loud (id int); CREATE ROLE guest; GRANT ALL ON t, loud TO guest;"
        "CREATE FUNCTION tell() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE NOTICE 'x'; RETURN NULL; END $$;"
        "CREATE CONSTRAINT TRIGGER tell AFTER INSERT ON loud INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION tell()"
    ),
]
USUAL = [
    "SELECT id, n FROM t WHERE id >= {} ORDER BY id",
    "SELECT '2020-01-01 00:00'::timestamptz, 1 / 3::float, {}::int",
    "INSERT INTO t VALUES ({}, 0 + {})",
    "UPDATE t SET n = 1 WHERE id = {} RETURNING n",
    "DELETE FROM t WHERE id = {}",
    "SELECT 1 / {}::int",
]
UNUSUAL = [
    *("BEGIN", "COMMIT", "ROLLBACK") * 3,
    "BEGIN READ ONLY",
    "SAVEPOINT s",
    "ROLLBACK TO s",
    "RELEASE s",
    "SET timezone = 'Asia/Tokyo'",
    "SET LOCAL timezone = 'America/Lima'",
    "RESET ALL",
    *(f"SET LOCAL ROLE {role}" for role in ("mynode", "guest", "NONE")),
    "SELECT set_config('role', 'guest', false), set_config('extra_float_digits', '-9', true)",
    "RESET ROLE",
    "INSERT INTO loud VALUES ({})",
    "DROP TABLE IF EXISTS missing",
    "SELECT missing FROM t",
    "SELECT (",
    "SELECT generate_series(1, 3000)",
    "COPY (SELECT 1) TO STDOUT",
    "DEALLOCATE ALL",
    "",
]
PROBES = [go_on() + SYNC, execute("1") + SYNC, message(b"D", b"P\0") + SYNC]
"""They show the unnamed statement and portal, which clients do not use after an error."""


def part(sql: str, random: Random) -> bytes:
    values = [random.choice("0123012301230123x")] if "{}" in sql else []
    options = {"describes": random.random() < 0.5, "max_rows": random.choice((0, 0, 0, 0, 1))}
    if sql in USUAL and random.random() < 0.5:
        data = execute(*values, statement=f"s{USUAL.index(sql)}", **options)
    else:
        data = parse(sql.replace("{}", "$1")) + execute(*values, **options)
    return data + random.choice((b"",) * 20 + (CLOSE_PORTAL, go_on(), SYNC, SYNC))


def exchanges(random: Random) -> list[bytes]:
    found = SET_UP.copy()
    for _ in range(40 if IS_SOAK else 25):
        found += [query("ROLLBACK; DEALLOCATE ALL")]
        found += [b"".join(parse(sql.replace("{}", "$1"), f"s{at}") for at, sql in enumerate(USUAL)) + SYNC]
        texts = [random.choice(random.choice((USUAL, USUAL, UNUSUAL))) for _ in range(random.randint(2, 3))]
        for _ in range(6):
            found.append(query(random.choice(("SELECT 1", "SELECT 1", "BEGIN", "COMMIT", "ROLLBACK"))))
            if random.random() < 0.5:
                data = query(" ;\n".join(texts).replace("{}", random.choice("0123")))
            else:
                data = b"".join(part(sql, random) for sql in texts) + SYNC
            found.append(data + random.choice((b"", b"", b"", query("SELECT 2"))))
            if random.random() < 0.2:
                found.append(random.choice(PROBES))
    return [*found, query("ROLLBACK"), query("SELECT * FROM t ORDER BY id; SELECT * FROM loud ORDER BY id")]


@pytest.mark.parametrize("seed", seeds(1, soak=6))
async def test_series_are_answered_like_single_requests(tmp_path: Path, monkeypatch, seed: int) -> None:
    sent = exchanges(Random(seed))

    async def answers(name: str, **options: bool) -> list[tuple[bytes, bytes]]:
        async with connected(tmp_path / name, buffer_bytes=1 << 20, **options) as (_, client):
            found = []
            for data in sent:
                if data not in PROBES or b"SERROR" not in found[-1][1]:
                    found.append((data, await answer(client, data)))
            return found

    ahead, run_ahead = [], Portals.run_ahead
    monkeypatch.setattr(Portals, "run_ahead", lambda *given: ahead.append(run_ahead(*given)) or ahead[-1])
    on_socket, on_stream = await answers("socket"), await answers("stream", has_socket=False)
    assert ahead.count(True) > 50
    monkeypatch.setattr(Portals, "run_ahead", lambda *_: False)
    for expected, *found in zip(await answers("single"), on_socket, on_stream, strict=True):
        assert found == [expected] * 2, [list(told(replies)) for _, replies in (expected, *found)]


async def test_a_syntax_error_stops_a_text_that_begins_like_a_known_one(tmp_path: Path) -> None:
    async with connected(tmp_path) as (_, client):
        await answer(client, query("CREATE TABLE t (id int)"))
        for number in range(3):
            await answer(client, query(f"INSERT INTO t VALUES ({number}); COMMIT; SELECT 1"))
        for _ in range(2):
            assert "42601" in told(await answer(client, query("INSERT INTO t VALUES (3); COMMIT; SELECT 1 +")))
        assert "3" in told(await answer(client, query("SELECT count(*) FROM t")))
