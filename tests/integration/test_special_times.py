"""`now` and its relatives outside literals, and the time 24:00, on their way through the protocol."""

from __future__ import annotations

import pickle
from datetime import time
from struct import pack

import pytest

from mynode.client.parameters import checked_row
from mynode.values import packing
from mynode.values.datetimes import END_OF_DAY
from mynode.values.text import format_text, parse_text
from mynode.values.types import TIME, TIMETZ
from tests.integration.test_postgres_pipelines import COPY_DONE, message, query, run
from tests.integration.test_postgres_pipelines import client as client
from tests.integration.test_postgres_pipelines import sessions as sessions


def with_parameter(sql, value, oid=0, format_=0):
    parse = message(b"P", b"\0" + sql.encode() + b"\0" + pack(">hi", 1, oid))
    bind = message(b"B", b"\0\0" + pack(">hhhi", 1, format_, 1, len(value)) + value + b"\0\0")
    return parse + bind + message(b"E", bytes(5)) + message(b"S", b"")


@pytest.mark.parametrize(
    ("condition", "value", "oid"),
    [
        ("$1 = now()", b"NOW()", 0),
        ("$1 = now() AND 1 < 2", b"now", 1184),
        ("$1 - current_date = 1", b"tomorrow", 1082),
        ("now() = ANY ($1)", b"{epoch,now}", 0),
        ("now() = ANY ($1)", b"{epoch,now}", 1185),
        ("$1::tstzrange @> now()", b"[now,tomorrow)", 0),
        ("$1::time > '23:59:59.999999'", b"24:00", 1083),
    ],
)
async def test_a_parameter_means_the_same_as_a_literal(client, condition, value, oid):
    for _ in range(2):  # The second run has another time, and a known plan.
        await client.send(with_parameter(f"SELECT {condition}", value, oid))
        assert "t" in await client.replies()


async def test_copy_reads_the_time_of_its_transaction(client):
    await client.ask(run("CREATE TABLE times (a timestamptz, b date[], c time)", "BEGIN"))
    await client.send(query("COPY times FROM STDIN") + message(b"d", b"now\t{today}\t24:00\n" * 3) + COPY_DONE)
    assert await client.replies() == ["G", "COPY 3", "ZT"]
    counted = "SELECT count(*) FROM times WHERE a = now() AND b[1] = current_date AND c > '23:59:59.999999'"
    assert (await client.ask(run(counted)))[0] == "3"


async def test_the_end_of_the_day_has_a_binary_form(client):
    await client.send(with_parameter("SELECT $1", pack(">q", 86_400_000_000), 1083, 1))
    assert "24:00:00" in await client.replies()


@pytest.mark.parametrize(("text", "type_"), [("24:00:00", TIME), ("24:00:00-05:30", TIMETZ)])
def test_the_end_of_the_day_survives_a_round_trip(text, type_):
    value = parse_text(text, type_)
    copies = (
        packing.unpack_value(*packing.pack_value(value)),
        checked_row([value])[0][0],
        pickle.loads(pickle.dumps(value)),
    )
    assert [(each, format_text(each)) for each in copies] == [(value, text)] * 3
    assert time.max < END_OF_DAY != time.max
