"""The layout of a relay's frames: both ways, and against frames that nobody of ours would send."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC
from typing import cast

import msgpack
import pytest
from hypothesis import given
from hypothesis import strategies as st

from mynode.base.errors import ErrorSubject, ProtocolViolationError
from mynode.base.limits import MAX_MESSAGE_BYTES, MAX_PARAMETERS
from mynode.base.sql_errors import InvalidParameterValueError, NumericOutOfRangeError, ProgramLimitExceededError
from mynode.server.rpc.batches import pack_batches
from mynode.server.rpc.relay_codec import ClientCodec, NodeCodec
from mynode.session.api import (
    CancelRequest,
    CloseRequest,
    ColumnInfo,
    Completion,
    ErrorInfo,
    Notice,
    SessionRequest,
    StatementReply,
    StatementRequest,
    TransactionStatus,
    Value,
)
from tests.support.examples import CHARACTERS

SESSION_ID = bytes(range(16))

numbers = st.integers(0, 2**63 - 1)
texts = st.text(CHARACTERS, max_size=20)
values = st.one_of(
    st.none(),
    st.booleans(),
    st.integers(-(2**63), 2**63 - 1),
    st.floats(allow_nan=False),
    texts,
    st.binary(max_size=20),
    st.decimals(allow_nan=False, allow_infinity=False, places=4),
    st.dates(),
    st.datetimes(),
    st.datetimes(timezones=st.just(UTC)),
    st.uuids(),
)
session_ids = st.binary(min_size=16, max_size=16)
states = st.none() | st.binary(max_size=20)
rows = st.lists(values, max_size=4).map(tuple)
requests: st.SearchStrategy[SessionRequest] = st.one_of(
    st.builds(StatementRequest, session_ids, numbers, texts, rows, numbers, st.booleans(), numbers, states),
    st.builds(
        lambda request, more: replace(request, more=tuple(more)),
        st.builds(StatementRequest, session_ids, numbers, texts, rows, numbers, st.booleans(), numbers),
        st.lists(rows, min_size=1, max_size=3),
    ),
    st.builds(CancelRequest, session_ids, numbers),
    st.builds(CloseRequest, session_ids),
)
notices = st.lists(st.builds(Notice, texts, texts, texts, st.none() | texts), max_size=2).map(tuple)
names = st.none() | texts
subjects = st.none() | st.builds(ErrorSubject, names, names, names, names, names)
replies = st.builds(
    StatementReply,
    session_ids,
    numbers,
    numbers,
    columns=st.none() | st.lists(st.builds(ColumnInfo, texts, texts), max_size=3).map(tuple),
    rows=st.lists(rows, max_size=3).map(tuple),
    completion=st.none() | st.builds(Completion, texts, st.integers(-1, 2**40), st.integers(1, 3), notices),
    error=st.none()
    | st.builds(
        ErrorInfo, texts, texts, st.none() | numbers, st.none() | texts, st.none() | texts, st.booleans(), subjects
    ),
    transaction=st.none() | st.sampled_from(TransactionStatus),
    state=states,
).map(lambda reply: reply if reply.is_final else replace(reply, transaction=None, is_of_write=bool(reply.transaction)))
anything = st.recursive(
    st.one_of(st.none(), st.booleans(), st.integers(-(2**63), 2**64 - 1), st.floats(), texts, st.binary(max_size=20)),
    lambda inner: st.lists(inner, max_size=9) | st.dictionaries(texts, inner, max_size=2),
    max_leaves=20,
)


def refuse(_request: StatementRequest, error: Exception) -> None:
    raise error


CLIENT, NODE = ClientCodec(), NodeCodec(is_for_proxy=False, refuse=refuse)
encode_request, decode_replies, decode_requests, encode_replies = CLIENT.encode, CLIENT.decode, NODE.decode, NODE.encode


def item(**changed: object) -> list[object]:
    """A statement; `rows` are its parameters if they are not plain."""
    usual = {"tag": 0, "id": SESSION_ID, "sequence": 1, "sql": "SELECT 1", "plain": [], "timeout_ms": 1, "floor": 0}
    rows, is_retry = msgpack.packb(changed.pop("rows")) if "rows" in changed else b"", changed.pop("is_retry", False)
    unusual = [rows, is_retry, None, None, False, False, None, None]
    return [*(usual | changed).values(), None, None, [], False, b"", unusual]


def reply_item(**changed: object) -> list[object]:
    usual = {"tag": 0, "id": SESSION_ID, "sequence": 1, "version": 0, "columns": None, "rows": b"", "completion": None}
    return [*(usual | {"error": None} | changed).values(), None, None, None, None, False, None]


def test_the_items_of_these_tests_are_valid_unless_changed() -> None:
    assert decode_requests(msgpack.packb([item(rows=[[1]])])) == [replace(statement("SELECT 1", 1), timeout_ms=1)]
    assert decode_replies(msgpack.packb([reply_item()])) == [StatementReply(SESSION_ID, 1, 0)]


def statement(sql: str, *parameters: Value) -> StatementRequest:
    return StatementRequest(SESSION_ID, 1, sql, parameters, 1000, False, 0)


@given(st.lists(requests, max_size=5))
def test_requests_arrive_as_sent(sent: list[SessionRequest]) -> None:
    batches = pack_batches([encode_request(request) for request in sent])
    assert [request for batch in batches for request in decode_requests(batch)] == sent


@given(st.lists(replies, max_size=5))
def test_replies_arrive_as_sent(sent: list[StatementReply]) -> None:
    batches = pack_batches(encode_replies(sent))
    assert [reply for batch in batches for reply in decode_replies(batch)] == sent


@given(st.binary(max_size=60) | anything.map(msgpack.packb))
def test_whatever_arrives_is_decoded_or_refused(batch: bytes) -> None:
    for decode in (decode_requests, decode_replies):
        try:
            decode(batch)
        except ProtocolViolationError:
            continue


@pytest.mark.parametrize(
    "item",
    [
        item(id=SESSION_ID[:15]),
        item(sequence=-1),
        item(rows=[]),
        item(rows=[1]),
        item(rows=[[1], [[{}]]]),
        item(sql=b"SELECT 1"),
        item(plain=None),
        item(rows=[[[msgpack.Timestamp(1)]]]),
        item(plain=[{}]),
        item(rows=[[[[[[[[[1]]]]]]]]]),
        item(rows=[[[2**63]]]),
        item(rows=[[2**63]]),
        item(plain=[2**63]),
        item(rows=[[msgpack.Timestamp(1)]]),
        item(plain=[0] * (MAX_PARAMETERS + 1)),
        item(rows=[[0] * (MAX_PARAMETERS + 1)]),
        item(timeout_ms=2**63),
        item(is_retry=0),
        item(floor=2**64 - 1),
        [1, SESSION_ID, True],
        [4, SESSION_ID, 1],
        [1, SESSION_ID],
        "no array",
    ],
)
def test_a_malformed_request_is_refused(item: object) -> None:
    with pytest.raises(ProtocolViolationError):
        decode_requests(msgpack.packb([item]))


@pytest.mark.parametrize(
    "item",
    [
        reply_item(columns=5),
        reply_item(columns=msgpack.packb({})),
        reply_item(columns=msgpack.packb([[["a"]], None])),
        reply_item(rows=5),
        reply_item(completion=["TAG"]),
        reply_item(error=["42601", "message"]),
        reply_item(version=None),
    ],
)
def test_a_malformed_reply_is_refused(item: object) -> None:
    with pytest.raises(ProtocolViolationError):
        decode_replies(msgpack.packb([item]))


def test_what_cannot_be_sent_is_said_before() -> None:
    with pytest.raises(InvalidParameterValueError):
        encode_request(statement("SELECT '\ud800'"))
    with pytest.raises(NumericOutOfRangeError):
        encode_request(statement("SELECT ?", 2**64))
    with pytest.raises(InvalidParameterValueError):
        encode_request(statement("SELECT ?", cast(Value, object())))
    with pytest.raises(ProgramLimitExceededError):
        encode_request(statement("SELECT ?", bytes(MAX_MESSAGE_BYTES)))


def test_batches_are_bounded_and_a_large_item_goes_alone() -> None:
    items = [encode_request(statement("x" * size)) for size in (10, 10, 500, 10)]
    batches = list(pack_batches(items, most_bytes=200))
    assert [len(decode_requests(batch)) for batch in batches] == [2, 1, 1]
    assert b"".join(items) == b"".join(batch[1:] for batch in batches)
    many = [encode_request(CloseRequest(SESSION_ID))] * 100_000
    assert len(decode_requests(next(pack_batches(many, most_bytes=10**9)))) == 100_000
    assert list(pack_batches([])) == []
