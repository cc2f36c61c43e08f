"""Requests of PostgreSQL clients: bytes in any portions, right and wrong."""

from __future__ import annotations

from itertools import pairwise
from struct import pack

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mynode.base.errors import ProtocolViolationError
from mynode.server.postgres.requests import (
    Bind,
    CancelKey,
    Close,
    CopyData,
    CopyDone,
    CopyFail,
    Describe,
    EncryptionRequest,
    Execute,
    Flush,
    Malformed,
    Parse,
    Password,
    Query,
    Request,
    RequestReader,
    StartUp,
    Sync,
    Terminate,
)
from mynode.server.postgres.scripts import Scripts


def framed(kind: bytes, body: bytes = b"") -> bytes:
    return kind + pack("!i", len(body) + 4) + body


def opening(code: int, body: bytes = b"") -> bytes:
    return pack("!ii", len(body) + 8, code) + body


EXAMPLES: dict[bytes, Request] = {
    framed(b"Q", b"SELECT 1\0"): Query("SELECT 1"),
    framed(b"P", b"s\0SELECT $1\0" + pack("!HI", 1, 2_950)): Parse("s", "SELECT $1", (2_950,)),
    framed(b"B", b"p\0s\0" + pack("!Hhh", 2, 0, 1) + pack("!Hi2si", 2, 2, b"42", -1) + pack("!Hh", 1, 1)): Bind(
        "p", "s", (0, 1), (b"42", None), (1,)
    ),
    framed(b"D", b"Ss\0"): Describe(is_portal=False, name="s"),
    framed(b"E", b"p\0" + pack("!i", 100)): Execute("p", 100),
    framed(b"C", b"P\0"): Close(is_portal=True, name=""),
    framed(b"H"): Flush(),
    framed(b"S"): Sync(),
    framed(b"d", b"1\t2\n"): CopyData(b"1\t2\n"),
    framed(b"c"): CopyDone(),
    framed(b"f", b"no more\0"): CopyFail("no more"),
    framed(b"p", b"secret\0"): Password(b"secret\0"),
    framed(b"X"): Terminate(),
}


def read(*portions: bytes) -> list[Request]:
    reader = RequestReader()
    found: list[Request] = []
    for portion in portions:
        reader.feed(portion)
        found += reader.requests()
    return found


@pytest.mark.parametrize("data", EXAMPLES, ids=lambda data: chr(data[0]))
def test_each_kind_of_request(data: bytes) -> None:
    assert read(data) == [EXAMPLES[data]]


@given(cuts=st.lists(st.integers(min_value=0, max_value=sum(map(len, EXAMPLES)))))
def test_requests_arrive_in_any_portions(cuts: list[int]) -> None:
    data = b"".join(EXAMPLES)
    places = [0, *sorted(cuts), len(data)]
    assert read(*(data[start:end] for start, end in pairwise(places))) == [*EXAMPLES.values()]


@pytest.mark.parametrize(
    ("data", "sqlstate"),
    [
        (framed(b"Q", b"SELECT 1"), "08P01"),
        (framed(b"Q", b"caf\xe9\0"), "22021"),
        (framed(b"Q", b"SELECT 1\0more"), "08P01"),
        (framed(b"B", b"\0\0" + pack("!HHi", 0, 1, 1_000)), "08P01"),
        (framed(b"B", b"\0\0" + pack("!Hh", 1, 7)), "08P01"),
        (framed(b"P", b"\0\0" + pack("!H", 65_535)), "08P01"),
        (framed(b"D", b"X\0"), "08P01"),
    ],
)
def test_a_wrong_body_is_one_error_and_the_next_request_is_read(data: bytes, sqlstate: str) -> None:
    malformed, following = read(data + framed(b"S"))
    assert isinstance(malformed, Malformed)
    assert malformed.error.sqlstate == sqlstate
    assert malformed.is_query == data.startswith(b"Q")
    assert following == Sync()


@pytest.mark.parametrize("data", [framed(b"Z"), b"Q" + pack("!i", 3), b"Q" + pack("!i", 2**31 - 1), b"GET / HTTP/1.1"])
def test_wrong_framing_ends_the_connection(data: bytes) -> None:
    with pytest.raises(ProtocolViolationError):
        read(data)


@given(data=st.binary(max_size=200))
def test_any_bytes_are_requests_or_a_protocol_violation(data: bytes) -> None:
    try:
        read(data)
    except ProtocolViolationError as error:
        assert error.sqlstate == "08P01"  # noqa: PT017


@given(kind=st.sampled_from("QPBDECHSdcfpX"), body=st.binary(max_size=100))
def test_any_body_is_one_request(kind: str, body: bytes) -> None:
    assert len(read(framed(kind.encode(), body))) == 1


def test_what_opens_a_connection() -> None:
    reader = RequestReader()
    reader.feed(opening(80_877_103))
    assert reader.opening() == EncryptionRequest(is_gss=False)
    reader.feed(opening(80_877_102, pack("!ii", 7, 99)))
    assert reader.opening() == CancelKey(7, 99)
    start = opening(196_608, b"user\0ada\0database\0mynode\0\0")
    reader.feed(start[:20])
    assert reader.opening() is None
    reader.feed(start[20:] + framed(b"S"))
    assert reader.opening() == StartUp({"user": "ada", "database": "mynode"})
    assert [*reader.requests()] == [Sync()]
    assert reader.is_empty


@pytest.mark.parametrize(
    "data",
    [
        opening(131_072, b"user\0a\0\0"),
        opening(196_608, b"user\0\0"),
        opening(196_608, b"user\0ada"),
        pack("!ii", 7, 196_608),
        pack("!ii", 20_000, 196_608),
        opening(80_877_102, b"1234"),
    ],
)
def test_a_wrong_opening_is_refused(data: bytes) -> None:
    reader = RequestReader()
    reader.feed(data)
    with pytest.raises(ProtocolViolationError):
        reader.opening()


@pytest.mark.parametrize("portion", [1, 7, 1_000])
def test_a_request_over_the_limit_is_one_error_and_copy_data_has_no_limit(portion: int) -> None:
    data = framed(b"S") + framed(b"B", b"x" * 200) + framed(b"d", b"y" * 200) + framed(b"S")
    reader, found = RequestReader(max_bytes=100), []
    for start in range(0, len(data), portion):
        reader.feed(data[start : start + portion])
        while more := reader.requests():
            found += more
        assert reader.waiting_bytes < 5
    first, refused, *pieces, last = found
    assert (first, refused.error.sqlstate, last) == (Sync(), "54000", Sync())
    assert b"".join(piece.data for piece in pieces) == b"y" * 200


def test_statements_of_a_simple_query_keep_the_trace_comment() -> None:
    parent = f"traceparent='00-{'a' * 32}-{'b' * 16}-01'"
    for sql in (f"SELECT 1 /*app='x',{parent}*/", f"SELECT 1; /*{parent}*/", f"/*{parent}*/ SELECT 1"):
        assert [text for _, text in Scripts().checked(sql)] == [f"SELECT 1 /*{parent}*/"]
    assert Scripts().checked(f"SELECT $${parent}$$") == [(0, f"SELECT $${parent}$$")]
