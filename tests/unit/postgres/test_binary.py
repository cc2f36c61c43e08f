"""The binary format of values: bytes as PostgreSQL 15 sends them, round trips, and wrong bytes."""

from __future__ import annotations

import json
from collections.abc import Callable
from datetime import UTC, date, datetime
from decimal import Decimal

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mynode.base.errors import MyNodeError
from mynode.server.postgres import binary
from mynode.server.postgres.formats import shape
from mynode.values.arrays import Array
from tests.support.sql_sessions import SessionDatabase


@pytest.mark.parametrize(
    ("value", "data"),
    [
        ("-12345.67", "0003 0001 4000 0002 0001 0929 1a2c"),
        ("0", "0000 0000 0000 0000"),
        ("0.00", "0000 0000 0000 0002"),
        ("10000", "0001 0001 0000 0000 0001"),
        ("0.0001", "0001 ffff 0000 0004 0001"),
        ("0.00001230", "0001 fffe 0000 0008 04ce"),
        ("NaN", "0000 0000 c000 0000"),
    ],
)
def test_numeric_is_sent_as_postgresql_sends_it(value: str, data: str) -> None:
    assert binary.encode_numeric(Decimal(value)) == bytes.fromhex(data)


def test_times_count_from_the_year_2000() -> None:
    assert binary.encode_date(date(2000, 1, 2)) == bytes.fromhex("00000001")
    assert binary.encode_timestamp(datetime(1999, 12, 31, 23, 59, 59)) == (-1_000_000).to_bytes(8, "big", signed=True)


@given(value=st.decimals(allow_nan=False, allow_infinity=False, places=9) | st.integers().map(Decimal))
def test_numeric_comes_back_with_its_scale(value: Decimal) -> None:
    received = binary.decode_numeric(binary.encode_numeric(value))
    assert received == value
    assert received.as_tuple().exponent == value.as_tuple().exponent


@given(value=st.datetimes())
def test_times_come_back(value: datetime) -> None:
    aware = value.replace(tzinfo=UTC)
    assert binary.decode_timestamp(binary.encode_timestamp(value)) == value
    assert binary.decode_timestamptz(binary.encode_timestamptz(aware)) == aware
    assert binary.decode_date(binary.encode_date(value.date())) == value.date()


@pytest.mark.parametrize(
    ("array", "data"),
    [
        ((1, None, 3), "00000001 00000001 00000017 00000003 00000001 00000004 00000001 ffffffff 00000004 00000003"),
        ((), "00000000 00000000 00000017"),
        (
            ((1,), (2,)),
            "00000002 00000000 00000017 0000000200000001 0000000100000001 0000000400000001 0000000400000002",
        ),
    ],
)
def test_arrays_are_sent_as_postgresql_sends_them(array: Array, data: str) -> None:
    assert binary.encode_array(23, binary.encode_int(4))(array) == bytes.fromhex(data)
    assert binary.decode_array(binary.decode_int(4))(bytes.fromhex(data)) == array


@given(
    data=st.binary(max_size=40),
    decode=st.sampled_from(
        [
            binary.decode_boolean,
            binary.decode_array(binary.decode_int(4)),
            binary.decode_int(2),
            binary.decode_int(4),
            binary.decode_int(8),
            binary.decode_float(4),
            binary.decode_float(8),
            binary.decode_numeric,
            binary.decode_date,
            binary.decode_timestamp,
            binary.decode_timestamptz,
        ]
    ),
)
def test_any_bytes_are_a_value_or_a_typed_error(data: bytes, decode: Callable[[bytes], object]) -> None:
    try:
        decode(data)
    except MyNodeError as error:
        assert error.sqlstate in ("22P03", "22008")  # noqa: PT017


@pytest.mark.parametrize("is_binary", [0, 1])
def test_explained_json_is_sent_in_both_formats(is_binary: int) -> None:
    answer = SessionDatabase().session().answer("EXPLAIN (ANALYZE, FORMAT JSON) SELECT 1")
    (encode,) = shape(answer.columns, (is_binary,)).encoders
    assert json.loads(encode(answer.rows[0][0]))[0]["Plan"]["Node Type"] == "Result"
