"""What a PostgreSQL client can send as bytes, without a driver: pipelines, rare requests and wrong ones."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from datetime import timedelta
from itertools import count, pairwise
from pathlib import Path
from random import Random
from struct import pack, unpack_from

import pytest
import trio
from trio.testing import memory_stream_pair, wait_all_tasks_blocked

from mynode.actors.ports import SessionPort
from mynode.base.limits import MIB
from mynode.client.embedded import open_embedded
from mynode.server.postgres.client_stream import ClientStream
from mynode.server.postgres.connection import PostgresConnection
from mynode.server.postgres.exchange import Exchange
from mynode.server.postgres.kept_memory import KeptMemory
from mynode.server.postgres.portals import AHEAD_AT_MOST, Portals
from mynode.server.postgres.requests import RequestReader
from mynode.server.postgres.scripts import Scripts
from mynode.server.postgres.server import PostgresServer
from mynode.server.postgres.session import NO_TIMEOUT_MS, PostgresSession
from mynode.session.api import StatementRequest
from tests.support.examples import seeds

SYNC = b"S\0\0\0\4"
COPY_DONE = b"c\0\0\0\4"
FAIL = b"f\0\0\0\5\0"


def message(kind: bytes, *parts: bytes) -> bytes:
    body = b"".join(parts)
    return kind + pack("!i", len(body) + 4) + body


def parse(sql: str, name: str = "", *oids: int) -> bytes:
    return message(b"P", f"{name}\0{sql}\0".encode(), pack("!h", len(oids)), *(pack("!I", oid) for oid in oids))


def execute(*values: str, statement: str = "", portal: str = "", max_rows: int = 0, describes: bool = False) -> bytes:
    fields = b"".join(pack("!i", len(value)) + value.encode() for value in values)
    return (
        message(b"B", f"{portal}\0{statement}\0".encode(), pack("!hh", 0, len(values)), fields, pack("!h", 0))
        + (message(b"D", f"P{portal}\0".encode()) if describes else b"")
        + go_on(portal, max_rows)
    )


def query(sql: str) -> bytes:
    return message(b"Q", f"{sql}\0".encode())


def go_on(portal: str = "", max_rows: int = 0) -> bytes:
    return message(b"E", f"{portal}\0".encode(), pack("!i", max_rows))


def run(*statements: str) -> bytes:
    return b"".join(parse(sql) + execute() for sql in statements)


def told(data: bytes) -> Iterator[str]:
    """Each reply in short: a row's first value, a command's tag, an error's SQLSTATE, or the letter of its kind."""
    at = 0
    while at < len(data):
        kind, (length,) = chr(data[at]), unpack_from("!i", data, at + 1)
        body = data[at + 5 : at + 1 + length]
        at += 1 + length
        match kind:
            case "D":
                yield body[6 : 6 + int.from_bytes(body[2:6], "big")].decode()
            case "C":
                yield body[:-1].decode()
            case "E":
                yield next(field[1:].decode() for field in body.split(b"\0") if field[:1] == b"C")
            case "Z":
                yield f"Z{body.decode()}"
            case "1" | "2" | "S":
                continue
            case _:
                yield kind


class Client:
    def __init__(self, stream: trio.abc.Stream, session: PostgresSession) -> None:
        self._stream = stream
        self.session = session

    async def send(self, requests: bytes) -> None:
        await self._stream.send_all(requests)

    async def replies(self) -> list[str]:
        """Up to the next point at which the node is ready."""
        data = b""
        with trio.fail_after(30):
            while data[-6:-1] != b"Z\0\0\0\5":
                data += await self._stream.receive_some()
        return list(told(data))

    async def ask(self, requests: bytes) -> list[str]:
        await self.send(requests + SYNC)
        return await self.replies()


@pytest.fixture
async def sessions(tmp_path: Path) -> AsyncIterator[SessionPort]:
    async with open_embedded(tmp_path / "data") as transport:
        yield transport.sessions


_seeds = count()


@asynccontextmanager
async def connected(sessions: SessionPort, early: bytes = b"") -> AsyncIterator[Client]:
    """A client that has sent `early` together with its start-up."""
    reader = RequestReader()
    reader.feed(early)
    ours, its = memory_stream_pair()
    session = PostgresSession(sessions, "mynode", Random(next(_seeds)))

    async def serve(exchange):
        async with ClientStream(its).line(exchange, session.dispatcher) as exchange.line:
            await session.driver.run(PostgresConnection(exchange, session, Scripts()).serve())

    with KeptMemory().share() as share:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(serve, Exchange(session.driver, reader, share))
            client = Client(ours, session)
            assert await client.replies() == ["ZI"]
            yield client
            nursery.cancel_scope.cancel()
    session.close()


@pytest.fixture
async def client(sessions: SessionPort) -> AsyncIterator[Client]:
    async with connected(sessions) as client:
        await client.ask(run("CREATE TABLE t (a INTEGER PRIMARY KEY)"))
        yield client


async def test_each_statement_has_its_answer_in_order(client: Client) -> None:
    numbers = range(2 * AHEAD_AT_MOST + 3)
    requests = parse("SELECT $1::INTEGER", "s")
    for number in numbers:
        requests += execute(str(number), statement="s", describes=number % 2 == 0)
    found = await client.ask(requests)
    assert found == [
        *(word for number in numbers for word in (*("T" * (number % 2 == 0)), str(number), "SELECT 1")),
        "ZI",
    ]


async def test_a_long_statement_is_described_only_if_no_bind_follows(client: Client, monkeypatch) -> None:
    async def in_two_parts(column: str, rest: bytes) -> list[str]:
        await client.send(parse(f"SELECT {column} /* {'x' * 9_000} */"))
        await wait_all_tasks_blocked()
        return await client.ask(rest)

    assert await in_two_parts("nothing", b"") == ["42703", "ZI"]
    monkeypatch.delattr(PostgresSession, "describe")
    assert await in_two_parts("7", execute()) == ["7", "SELECT 1", "ZI"]
    assert await in_two_parts("nothing", execute()) == ["42703", "ZI"]


async def test_an_error_undoes_a_pipeline_and_hides_what_follows(client: Client) -> None:
    found = await client.ask(run(*(f"INSERT INTO t VALUES ({a})" for a in (1, 2, 3, 2, 4, 5))))
    assert found == ["INSERT 0 1"] * 3 + ["23505", "ZI"]
    assert await client.ask(run("SELECT count(*) FROM t")) == ["0", "SELECT 1", "ZI"]


async def test_an_error_in_an_explicit_transaction_leaves_it_failed(client: Client) -> None:
    await client.ask(run("BEGIN", "INSERT INTO t VALUES (1)", "SAVEPOINT s"))
    assert await client.ask(run("SELECT 7", "SELECT 1/0", "INSERT INTO t VALUES (2)")) == [
        "7",
        "SELECT 1",
        "22012",
        "ZE",
    ]
    assert await client.ask(run("SELECT 1", "SELECT 2")) == ["25P02", "ZE"]
    assert await client.ask(run("ROLLBACK TO s", "SELECT count(*) FROM t", "COMMIT")) == [
        "ROLLBACK",
        "1",
        "SELECT 1",
        "COMMIT",
        "ZI",
    ]


async def test_rollback_can_be_prepared_in_a_failed_transaction(client: Client) -> None:
    """pgjdbc does so."""
    await client.ask(run("BEGIN", "SELECT 1/0"))
    assert await client.ask(parse("SELECT 1", "query")) == ["25P02", "ZE"]
    assert await client.ask(parse("ROLLBACK", "end") + run("ROLLBACK")) == ["ROLLBACK", "ZI"]


async def test_a_wrong_request_is_answered_after_the_statements_before_it(client: Client) -> None:
    wrong_value = parse("SELECT $1", "", 23) + execute("x")
    ran = run("SELECT 1", "SELECT 2", "SELECT 3")
    answers = ["1", "SELECT 1", "2", "SELECT 1", "3", "SELECT 1"]
    assert await client.ask(ran + wrong_value + run("SELECT 4")) == [*answers, "22P02", "ZI"]
    assert await client.ask(run("SELECT 1", "SELECT 1", "SELECT 1/0") + wrong_value) == [
        *answers[:2] * 2,
        "22012",
        "ZI",
    ]


async def test_a_wrong_request_fails_an_explicit_transaction(client: Client) -> None:
    await client.ask(run("BEGIN", "INSERT INTO t VALUES (1)"))
    assert await client.ask(parse("SELECT $1", "", 23) + execute("x")) == ["22P02", "ZE"]
    assert await client.ask(run("COMMIT", "SELECT count(*) FROM t")) == ["ROLLBACK", "0", "SELECT 1", "ZI"]


async def test_after_an_error_no_name_is_taken(client: Client) -> None:
    named = parse("SELECT 5", "s") + execute(statement="s", portal="p")
    assert await client.ask(run("SELECT 1", "SELECT 1/0") + named) == ["1", "SELECT 1", "22012", "ZI"]
    assert await client.ask(named) == ["5", "SELECT 1", "ZI"]


async def test_portions_keep_their_place(client: Client) -> None:
    three = "SELECT a FROM (VALUES (1), (2), (3)) v (a)"
    requests = run("SELECT 8", "SELECT 9") + parse(three) + execute(max_rows=2) + go_on() + run("SELECT 10")
    twice = execute() + go_on()
    assert await client.ask(requests + parse("SELECT 11") + twice) == [
        "8",
        "SELECT 1",
        "9",
        "SELECT 1",
        "1",
        "2",
        "s",
        "3",
        "SELECT 1",
        "10",
        "SELECT 1",
        "11",
        "SELECT 1",
        "SELECT 0",
        "ZI",
    ]


async def test_a_setting_counts_for_the_parameters_that_follow(client: Client) -> None:
    zone = "SELECT set_config('timezone', 'Asia/Tokyo', false)"
    noon = parse("SELECT $1 = '2024-01-01 03:00Z'::TIMESTAMPTZ", "", 1184) + execute("2024-01-01 12:00")
    assert await client.ask(run("SELECT 1", "SELECT 2", zone) + noon) == [
        "1",
        "SELECT 1",
        "2",
        "SELECT 1",
        "Asia/Tokyo",
        "SELECT 1",
        "t",
        "SELECT 1",
        "ZI",
    ]


async def test_a_cancel_ends_the_statement_that_runs_and_those_behind(client: Client, sessions: SessionPort) -> None:
    await client.ask(run("INSERT INTO t VALUES (1)"))
    async with connected(sessions) as other:
        await other.ask(run("BEGIN", "SELECT a FROM t FOR UPDATE"))
        await client.send(run("SELECT 1", "SELECT 2", "SELECT a FROM t FOR UPDATE", "INSERT INTO t VALUES (2)") + SYNC)
        await wait_all_tasks_blocked()
        client.session.cancel()
        assert await client.replies() == ["1", "SELECT 1", "2", "SELECT 1", "57014", "ZI"]
    assert await client.ask(run("SELECT count(*) FROM t")) == ["1", "SELECT 1", "ZI"]


def cancel_after_late(client, monkeypatch):
    receive = client.session.take_reply

    def cancel_too_late():
        reply = receive()
        if reply and ("late",) in reply.rows:
            client.session.cancel()
        return reply

    monkeypatch.setattr(client.session, "take_reply", cancel_too_late)


async def test_a_cancel_between_two_statements_ends_their_query(client: Client, monkeypatch) -> None:
    script = query("INSERT INTO t VALUES (1); SELECT 'late'; INSERT INTO t VALUES (2)")
    cancel_after_late(client, monkeypatch)
    for _ in range(3):  # A known text is not checked again.
        await client.send(script)
        assert await client.replies() == ["INSERT 0 1", "T", "late", "SELECT 1", "57014", "ZI"]
        await client.send(query("SELECT 7; SELECT count(*) FROM t"))
        assert await client.replies() == ["T", "7", "SELECT 1", "T", "0", "SELECT 1", "ZI"]


@pytest.mark.parametrize("more", [0, 1, AHEAD_AT_MOST + 9])
async def test_a_cancel_between_two_statements_ends_their_pipeline(client: Client, monkeypatch, more) -> None:
    cancel_after_late(client, monkeypatch)
    answers = await client.ask(run("SELECT 'late'", "INSERT INTO t VALUES (1)", *["SELECT 1"] * more))
    assert answers[:2] + answers[-2:] == ["late", "SELECT 1", "57014", "ZI"]
    client.session.cancel()  # It comes while the session is idle, so it cancels nothing.
    assert await client.ask(run("SELECT 1", "SELECT count(*) FROM t")) == ["1", "SELECT 1", "0", "SELECT 1", "ZI"]


@pytest.mark.parametrize("sql", ["INSERT INTO t VALUES (1)", "DELETE FROM t"])
async def test_a_cancel_ends_a_pipeline_whose_statements_have_not_begun(client: Client, monkeypatch, sql) -> None:
    settle = Portals.settle

    async def cancel_first(portals):
        if portals.ahead:
            client.session.cancel()
        await settle(portals)

    with monkeypatch.context() as patch:
        patch.setattr(Portals, "settle", cancel_first)
        assert (await client.ask(run("INSERT INTO t VALUES (0)", *[sql] * 9)))[-2:] == ["57014", "ZI"]
    assert (await client.ask(run(*["SELECT count(*) FROM t"] * 9)))[-3:] == ["0", "SELECT 1", "ZI"]


async def test_what_runs_ahead_of_a_failed_statement_is_refused(client: Client, sessions: SessionPort) -> None:
    """Also outside of transactions, where nothing else would prevent it."""
    texts = ("INSERT INTO t VALUES (1)", "SELECT 1/0", "INSERT INTO t VALUES (2)", "INSERT INTO t VALUES (3)")
    connection = sessions.connect("mynode")
    connection.submit(
        [
            StatementRequest(bytes(16), number, sql, (), NO_TIMEOUT_MS, is_retry=False, floor=0, runs_ahead=number > 1)
            for number, sql in enumerate(texts, 1)
        ]
    )
    states = []
    while len(states) < len(texts):
        states += [reply.error and reply.error.sqlstate for reply in await connection.replies()]
    connection.close()
    assert states == [None, "22012", "25P02", "25P02"]
    assert await client.ask(run("SELECT a FROM t")) == ["1", "SELECT 1", "ZI"]


# --- rare requests ---------------------------------------------------------------------------------------------------


async def test_requests_can_arrive_with_the_start_up(sessions: SessionPort) -> None:
    async with connected(sessions, early=query("SELECT 1")) as client:
        assert await client.replies() == ["T", "1", "SELECT 1", "ZI"]


async def test_a_syntax_error_at_the_end_of_a_text_prevents_all_of_it(client: Client) -> None:
    await client.send(query("INSERT INTO t VALUES (1); COMMIT; SELEC 2"))
    assert await client.replies() == ["42601", "ZI"]
    assert await client.ask(run("SELECT count(*) FROM t")) == ["0", "SELECT 1", "ZI"]


async def test_a_portal_without_rows_runs_once(client: Client) -> None:
    assert await client.ask(run("INSERT INTO t VALUES (1)") + go_on()) == ["INSERT 0 1", "55000", "ZI"]
    assert await client.ask(run("SELECT count(*) FROM t")) == ["0", "SELECT 1", "ZI"]


async def test_portals_end_with_their_transaction(client: Client) -> None:
    three = parse("VALUES (1), (2), (3)")
    await client.ask(run("BEGIN") + three + execute(portal="p", max_rows=1))
    assert await client.ask(go_on("p", 1)) == ["2", "s", "ZT"]
    await client.send(query("COMMIT"))
    await client.replies()
    assert await client.ask(go_on("p")) == ["34000", "ZI"]


async def test_a_cursor_is_also_a_portal(client: Client) -> None:
    await client.ask(run("BEGIN", "DECLARE c CURSOR FOR VALUES (1), (2), (3)"))
    assert await client.ask(go_on("c", 2)) == ["1", "2", "s", "ZT"]
    assert await client.ask(run("FETCH c")) == ["3", "FETCH 1", "ZT"]


async def test_a_client_can_declare_more_parameters_than_there_are(client: Client) -> None:
    assert await client.ask(parse("SELECT $1 + 1", "", 23, 23) + execute("1", "2")) == ["2", "SELECT 1", "ZI"]


async def test_a_copy_can_have_a_condition(client: Client) -> None:
    await client.ask(run("CREATE TABLE u (a INTEGER PRIMARY KEY, b VARCHAR(2))"))
    copy = query("COPY u FROM stdin WHERE a > 1 AND b <> 'no'")
    await client.send(copy + message(b"d", b"1\tx\n2\tx\n3\tno\n4\t\\N\n5\ty\n") + COPY_DONE)
    assert await client.replies() == ["G", "COPY 2", "ZI"]
    await client.send(copy + message(b"d", b"6\tlong\n") + COPY_DONE)
    assert await client.replies() == ["G", "22001", "ZI"]
    await client.send(query("COPY u FROM stdin WHERE c"))
    assert await client.replies() == ["42703", "ZI"]


async def test_the_condition_of_a_copy_sees_the_types_of_the_columns(client: Client) -> None:
    await client.ask(
        run("CREATE TYPE cidr AS ENUM ('z', 'a')", "CREATE TABLE u (a public.cidr, b cidr, c public.cidr[])")
    )
    copy = query("COPY u FROM stdin WHERE a > 'z' AND masklen(b) = 8")
    await client.send(copy + message(b"d", b"z\t1/8\t{}\na\t1/8\t{z}\na\t1.1/16\t{}\n") + COPY_DONE)
    assert await client.replies() == ["G", "COPY 1", "ZI"]


@pytest.mark.parametrize("target", ["date", "shown"])
async def test_a_copy_with_a_condition_needs_no_row_type(client: Client, target: str) -> None:
    await client.ask(run("CREATE TYPE size AS ENUM ('s', 'l')", "CREATE TABLE date (a size)"))
    await client.ask(run("CREATE VIEW shown AS SELECT a FROM date"))
    await client.send(query(f"COPY {target} FROM stdin WHERE a > 's'") + message(b"d", b"s\nl\n") + COPY_DONE)
    assert await client.replies() == ["G", "COPY 1", "ZI"]


# --- until the connection ends ---------------------------------------------------------------------------------------


async def told_at_all(server: PostgresServer, *requests: bytes) -> list[str]:
    """What a client is told that starts, sends these requests at once, and leaves."""
    ours, its = memory_stream_pair()

    async def serve() -> None:
        async with its:
            await server.serve(its)

    start = pack("!ii", 21, 196_608) + b"user\0mynode\0\0"
    data = b""
    async with trio.open_nursery() as nursery:
        nursery.start_soon(serve)
        await ours.send_all(start + b"".join(requests))
        await ours.send_eof()
        with trio.fail_after(30):
            async for part in ours:
                data += part
    first, key, ready, *others = told(data)
    assert (first, key, ready) == ("R", "K", "ZI")
    return others


@pytest.fixture
async def server(sessions: SessionPort) -> PostgresServer:
    server = PostgresServer(sessions, Random(next(_seeds)))
    await told_at_all(server, query("CREATE TABLE t (a INTEGER PRIMARY KEY)"))
    return server


async def test_requests_before_a_broken_one_are_answered(server: PostgresServer) -> None:
    assert await told_at_all(server, query("SELECT 1"), message(b"!"), SYNC) == ["T", "1", "SELECT 1", "ZI", "08P01"]


async def test_only_data_may_follow_a_copy_in(server: PostgresServer) -> None:
    """Otherwise nobody knows whether more data or requests follow."""
    copy, data = query("COPY t FROM stdin"), message(b"d", b"1\n")
    assert await told_at_all(server, copy, data, SYNC, COPY_DONE) == ["G", "COPY 1", "ZI"]
    assert await told_at_all(server, copy, data, query("SELECT 1"), COPY_DONE) == ["G", "08P01"]


async def test_the_client_that_keeps_too_much_is_sent_away(sessions: SessionPort) -> None:
    server = PostgresServer(sessions, Random(0), max_kept_bytes=MIB)
    beginning = b"Q" + pack("!i", 2 * MIB) + bytes(MIB + 1)
    assert await told_at_all(server, beginning) == ["53200"]
    statements = [parse("SELECT 1", f"s{number}") + execute(statement=f"s{number}") for number in range(1_100)]
    assert (await told_at_all(server, *statements, SYNC))[-1] == "53200"


COPY_IN = message(b"C", b"Sc\0") + parse("COPY t FROM stdin", "c") + execute(statement="c")
"""The name keeps others from running it again without data."""
EXTENDED = [
    parse("SELECT 1"),
    parse("SELEC 1"),
    parse("SELECT $1::INTEGER", "s"),
    parse("COMMIT"),
    parse("BEGIN"),
    parse(""),
    execute(),
    execute("x", statement="s"),
    execute("5", statement="s", portal="p", max_rows=1, describes=True),
    go_on(),
    go_on("p"),
    message(b"C", b"Ss\0"),
    message(b"C", b"Pp\0"),
    message(b"D", b"Ss\0"),
    message(b"H"),
    message(b"B", b"\0s\0\0\1"),
    message(b"E", b"\0"),
    message(b"P", b"caf\xe9\0\0"),
    message(b"D", b"?"),
    COPY_DONE,
    run("INSERT INTO t VALUES (1)"),
    run("SELECT 1/0"),
    run("ROLLBACK"),
    run("DEALLOCATE ALL"),
    run("SAVEPOINT a"),
    *(COPY_IN + message(b"d", row) + end for row in (b"7\n", b"x\n") for end in (COPY_DONE, FAIL)),
    run("COPY t TO stdout"),
]
TEXTS = ["SELECT 1", "INSERT INTO t VALUES (2)", "BEGIN", "COMMIT", "SELECT 1/0", "SELEC", "", "COPY t TO stdout"]


@pytest.mark.parametrize("seed", seeds(3))
async def test_whatever_a_client_sends_it_can_follow_the_answers(server: PostgresServer, seed: int) -> None:
    """Each series of requests ends with one "ready", and nothing comes between an error and that."""
    random = Random(seed)
    for _ in range(8):
        series = [
            query(";".join(random.choices(TEXTS, k=random.randint(1, 3))))
            if random.random() < 0.3
            else b"".join(random.choices(EXTENDED, k=random.randint(0, 6))) + SYNC
            for _ in range(6)
        ]
        found = await told_at_all(server, *series, query("ROLLBACK"), query("SELECT 'the end'"))
        assert found[-4:] == ["T", "the end", "SELECT 1", "ZI"], series
        assert sum(word in ("ZI", "ZT", "ZE") for word in found) == len(series) + 2, series
        for word, following in pairwise(found):
            assert following[0] == "Z" or not re.fullmatch(r"\d[0-9A-Z]{4}", word), (found, series)


async def test_an_implicit_transaction_has_postgresql_s_rules(client: Client) -> None:
    insert = "INSERT INTO t VALUES (1)"
    for wrong in ("ROLLBACK TO s", "SAVEPOINT s", "COMMIT AND CHAIN"):
        assert await client.ask(run(insert, wrong)) == ["INSERT 0 1", "25P01", "ZI"]
    assert await client.ask(run(insert, "BEGIN nonsense")) == ["INSERT 0 1", "42601", "ZI"]
    assert await client.ask(run("SET my.x = 1", "SET TRANSACTION READ ONLY", insert)) == ["SET", "SET", "25006", "ZI"]
    assert await client.ask(run("SELECT set_config('my.x', '2', true)")) == ["2", "SELECT 1", "ZI"]
    assert await client.ask(run("SHOW my.x", "BEGIN READ ONLY", insert)) == ["", "SHOW", "BEGIN", "25006", "ZE"]


async def test_a_statement_with_an_error_does_not_take_its_name(client: Client) -> None:
    assert await client.ask(parse("SELECT nope", "s") + execute(statement="s")) == ["42703", "ZI"]
    assert await client.ask(parse("SELECT 7", "s") + execute(statement="s")) == ["7", "SELECT 1", "ZI"]


async def test_a_committed_write_is_not_reported_as_failed(client: Client) -> None:
    two_formats = message(b"B", b"\0\0", pack("!5h", 0, 0, 2, 1, 1))
    assert await client.ask(parse("INSERT INTO t VALUES (1) RETURNING a") + two_formats + go_on()) == ["40003", "ZI"]


async def test_rows_without_columns_are_described(client: Client) -> None:
    await client.send(query("BEGIN READ ONLY DEFERRABLE; SELECT FROM generate_series(1, 1)"))
    assert await client.replies() == ["BEGIN", "T", "", "SELECT 1", "ZT"]


def inserts(sql: str, values, **how) -> bytes:
    return parse(sql) + b"".join(execute(str(value), **how) for value in values)


@pytest.fixture
def requests_sent(client, monkeypatch) -> list[str]:
    """The texts that sessions are asked to run."""
    texts, start = [], PostgresSession.start
    monkeypatch.setattr(
        PostgresSession,
        "start",
        lambda self, sql, *values, **how: texts.append(sql) or start(self, sql, *values, **how),
    )
    return texts


@pytest.mark.parametrize("how", [{}, {"describes": True, "max_rows": 1}], ids=["libpq", "JDBC"])
async def test_a_batch_of_inserts_is_one_request(client: Client, requests_sent, how) -> None:
    sql = "INSERT INTO t VALUES ($1)"
    found = await client.ask(inserts(sql, range(50), **how) + run("SELECT sum(a) FROM t"))
    assert found == [*"n" * bool(how), "INSERT 0 1"] * 50 + ["1225", "SELECT 1", "ZI"]
    assert requests_sent == ["BEGIN", sql, "SELECT sum(a) FROM t", "COMMIT"]
    counted = await client.ask(run(f"SELECT calls || ' ' || rows FROM pg_stat_statements WHERE query = '{sql}'"))
    assert counted[0] == "50 50"


async def test_a_batch_of_other_writes_is_one_request(client: Client, requests_sent, monkeypatch) -> None:
    monkeypatch.setattr("mynode.session.repeated.LONGEST", timedelta(minutes=10))
    sql = "INSERT INTO u VALUES ($1) ON CONFLICT DO NOTHING"
    await client.ask(run("CREATE TABLE u (a INTEGER PRIMARY KEY)"))
    assert await client.ask(inserts(sql, (1, 1, 2, 2, 3, 3))) == ["INSERT 0 1", "INSERT 0 0"] * 3 + ["ZI"]
    assert requests_sent[-3:] == ["BEGIN", sql, "COMMIT"]


@pytest.mark.parametrize(("wrong", "sqlstate"), [(3, "23505"), ("x", "22P02"), (2**31, "22003")])
@pytest.mark.parametrize("place", [4, AHEAD_AT_MOST + 4])
async def test_a_wrong_row_of_a_batch_fails_in_its_place(client: Client, wrong, sqlstate, place) -> None:
    found = await client.ask(inserts("INSERT INTO t VALUES ($1)", [*range(place), wrong, -1, -2]))
    assert found == ["INSERT 0 1"] * place + [sqlstate, "ZI"]
    assert await client.ask(run("SELECT count(*) FROM t")) == ["0", "SELECT 1", "ZI"]


async def test_inserts_that_depend_on_each_other_run_one_by_one(client: Client) -> None:
    await client.ask(run("CREATE TABLE tree (id INTEGER PRIMARY KEY, parent INTEGER REFERENCES tree)"))
    sql = "INSERT INTO tree VALUES ($1, nullif($1::INTEGER - 1, 0))"
    assert await client.ask(inserts(sql, (1, 3, 2))) == ["INSERT 0 1", "23503", "ZI"]
    assert await client.ask(inserts(sql, (1, 2, 3))) == ["INSERT 0 1"] * 3 + ["ZI"]
    assert await client.ask(inserts("INSERT INTO t VALUES ($1), (-$1::INTEGER)", (1, 2))) == ["INSERT 0 2"] * 2 + ["ZI"]


async def test_the_updates_of_a_batch_lock_in_their_order(client: Client, sessions: SessionPort) -> None:
    await client.ask(run("INSERT INTO t VALUES (1), (2), (3)"))
    async with connected(sessions) as other:
        await other.ask(run("BEGIN", "SELECT FROM t WHERE a = 3 FOR UPDATE"))
        await client.send(inserts("UPDATE t SET a = a WHERE a = $1", (3, 2, 1), max_rows=1) + SYNC)
        await wait_all_tasks_blocked()
        assert await other.ask(run("SELECT FROM t FOR UPDATE NOWAIT", "COMMIT")) == [
            *[""] * 3,
            "SELECT 3",
            "COMMIT",
            "ZI",
        ]
        assert await client.replies() == ["UPDATE 1"] * 3 + ["ZI"]


async def test_each_statement_of_a_batch_has_its_own_notices(client: Client) -> None:
    body = "BEGIN UPDATE t SET a = a WHERE a = n; IF n = 2 THEN RAISE NOTICE 'two'; END IF; END"
    await client.ask(run("INSERT INTO t VALUES (1)", f"CREATE PROCEDURE p(n int) LANGUAGE plpgsql AS $${body}$$"))
    for _ in range(3):
        told = await client.ask(inserts("CALL p($1)", (1, 2, 3, 2)))
        assert told == ["CALL", "N", "CALL", "CALL", "N", "CALL", "ZI"]


async def test_missing_values_have_postgresql_s_codes(client: Client) -> None:
    for _ in range(3):
        await client.send(query("SELECT $1"))
        assert await client.replies() == ["42P02", "ZI"]
        assert await client.ask(parse("SELECT $1, $2") + execute("1")) == ["08P01", "ZI"]


def retyped(*values: int) -> bytes:
    """As psycopg's `executemany` does if the types of its rows differ."""
    return b"".join(
        parse("INSERT INTO t VALUES ($1)", f"s{at}", (21, 23)[at % 2]) + execute(str(value), statement=f"s{at}")
        for at, value in enumerate(values)
    )


async def test_a_statement_that_is_prepared_for_each_row_is_not_described_again(client: Client, monkeypatch) -> None:
    described, describe = [], PostgresSession.describe
    monkeypatch.setattr(PostgresSession, "describe", lambda *given: described.append(given) or describe(*given))
    assert await client.ask(retyped(*range(9))) == ["INSERT 0 1"] * 9 + ["ZI"]
    assert len(described) <= 1
    assert await client.ask(execute("70000", statement="s7")) == ["INSERT 0 1", "ZI"]
    assert await client.ask(execute("70001", statement="s8")) == ["22003", "ZI"]


@pytest.mark.parametrize("good", [1, 5, AHEAD_AT_MOST + 3])
async def test_nothing_is_prepared_after_an_error(client: Client, good) -> None:
    values = [*range(good), 0, *range(1_000, 1_300)]
    assert await client.ask(retyped(*values)) == ["INSERT 0 1"] * good + ["23505", "ZI"]
    assert await client.ask(run("SELECT count(*) FROM pg_prepared_statements")) == [str(good + 1), "SELECT 1", "ZI"]


@pytest.mark.parametrize("bound", ["s0", "day"])
async def test_a_statement_with_wrong_types_fails_and_leaves_its_name_free(client: Client, bound) -> None:
    wrong = parse("INSERT INTO t VALUES ($1)", "day", 1082) + execute("20260102", statement=bound)
    assert await client.ask(retyped(1) + wrong) == ["INSERT 0 1", "42804", "ZI"]
    assert await client.ask(parse("SELECT count(*) FROM t", "day") + execute(statement="day")) == [
        "0",
        "SELECT 1",
        "ZI",
    ]


async def test_the_texts_of_a_batch_do_not_get_the_type_that_its_first_null_takes(client: Client) -> None:
    sql, null = "INSERT INTO u VALUES ($1)", message(b"B", b"\0\0", pack("!hhih", 0, 1, -1, 0)) + go_on()
    await client.ask(run("CREATE TABLE u (s TEXT)"))
    await client.ask(parse(sql, "", 3802) + execute("[1,2]"))
    await client.ask(run("BEGIN") + parse(sql) + null + execute("[3,4]") * 5 + run("COMMIT"))
    assert await client.ask(run("SELECT max(s) FROM u")) == ["[3,4]", "SELECT 1", "ZI"]


async def test_a_failing_query_after_an_unexecuted_portal_ends_once(client: Client) -> None:
    unexecuted = parse("SELECT 1") + message(b"B", b"\0\0", pack("!hhh", 0, 0, 0))
    await client.ask(run("BEGIN"))
    assert (await client.ask(unexecuted + query("SELECT 1 / 0") + query("ROLLBACK"))) == [
        "22012",
        "ZE",
        "ROLLBACK",
        "ZI",
        "ZI",
    ]
