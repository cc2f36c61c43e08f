"""Values in msgpack: the bytes, which are a format on disk and wire, and what is refused."""

from __future__ import annotations

import uuid
from datetime import UTC, date, datetime, timedelta, timezone
from decimal import Decimal

import msgpack
import pytest

from mynode.values.packing import pack, pack_rows, pack_value, unpack_value
from mynode.values.types import Value


@pytest.mark.parametrize(
    ("value", "code", "data"),
    [
        (Decimal("-1.50"), 1, b"-1.50"),
        (Decimal("1E-7"), 1, b"0.0000001"),
        (Decimal("NaN"), 1, b"NaN"),
        (Decimal("-Infinity"), 1, b"-Infinity"),
        (date(1, 1, 1), 2, b"\0\0\0\x01"),
        (datetime(1970, 1, 1, 0, 0, 0, 1), 3, b"\0" * 7 + b"\x01"),
        (datetime(1970, 1, 1, tzinfo=UTC), 4, b"\0" * 8),
        (uuid.UUID(int=1), 5, b"\0" * 15 + b"\x01"),
    ],
)
def test_bytes(value: Value, code: int, data: bytes) -> None:
    assert pack_value(value) == msgpack.ExtType(code, data)
    assert repr(unpack_value(code, data)) == repr(value)


def test_a_time_zone_becomes_utc() -> None:
    oslo = datetime(1970, 1, 1, 2, tzinfo=timezone(timedelta(hours=2)))
    assert pack_value(oslo) == msgpack.ExtType(4, b"\0" * 8)


def test_there_is_no_minus_zero() -> None:
    assert str(unpack_value(1, b"-0.0")) == "0.0"


@pytest.mark.parametrize(
    ("code", "data"),
    [
        (0, b""),
        (11, b"\0" * 16),
        (99, b"\0" * 16),
        *((1, text) for text in (b"", b"1e999999999", b"sNaN", b"1_0", b" 1", b".5", b"5.", b"9" * 16_385)),
        (2, b"\x7f\xff\xff\xfe"),
        (2, b"\xff\0\0\0"),
        (2, b"\0"),
        (3, b"\x81" + b"\xff" * 7),
        *((32, msgpack.packb(each)) for each in (1, [[0], "a"], [["0"], [1]], [[0, 0], [[1], 2]])),
        (4, b"\0" * 7),
        (5, b"\0" * 15),
    ],
)
def test_what_is_no_value(code: int, data: bytes) -> None:
    with pytest.raises(ValueError, match=r"is not a SQL value|out of range|invalid length|invalid array"):
        unpack_value(code, data)


def test_what_cannot_be_packed() -> None:
    with pytest.raises(TypeError):
        msgpack.packb([object()], default=pack_value)
    with pytest.raises(OverflowError):
        msgpack.packb([2**64], default=pack_value)


@pytest.mark.parametrize(
    "column",
    [
        [0, -33, 128, 2**63 - 1, -(2**63), None, True],
        [0.1, float("inf"), -0.0],
        ["", "ä" * 40, b"", b"\0" * 300],
        [Decimal("-1.50"), Decimal("NaN"), Decimal("-Infinity"), Decimal("1" * 300)],
        [Decimal("1E-7"), Decimal("0E-8"), Decimal("1.5")],
        [None, Decimal("1.5")],
        [date(1, 1, 1), None],
        [datetime(1970, 1, 1, tzinfo=UTC), uuid.UUID(int=1), None],
        [datetime.min, None, datetime.max],
        [datetime(1969, 1, 1, tzinfo=UTC), datetime(2026, 1, 1, 0, 0, 0, 1, tzinfo=UTC)],
        [datetime(1970, 1, 1, tzinfo=UTC), datetime(1970, 1, 1)],
        [uuid.UUID(int=2**127 + 1), None],
        [(1, None), (), None, (Decimal("1.0"),)],
    ],
)
def test_columns_are_packed_to_the_same_bytes_as_rows(column) -> None:
    assert pack_rows([column, range(len(column))]) == [pack((value, at)) for at, value in enumerate(column)]
