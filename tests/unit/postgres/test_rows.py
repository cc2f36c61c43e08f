from __future__ import annotations

from contextvars import copy_context
from datetime import UTC, date, datetime, time
from decimal import Decimal
from math import inf, nan
from uuid import UUID

import pytest

from mynode.server.postgres.rows import data_rows
from mynode.values.documents import Json, Jsonb
from mynode.values.output import text_of, text_of_real
from mynode.values.time_zones import use_session_zone, zone_named


def test_a_row_has_a_length_for_each_value() -> None:
    assert data_rows([text_of] * 2, [(7, None)]) == b"D\0\0\0\x0f\0\2\0\0\0\x017\xff\xff\xff\xff"


def test_many_rows_are_encoded_like_single_ones() -> None:
    columns = [
        [-1, 2**70],
        [1, None],
        [b"", b"\xff\0"],
        [None],
        [1, True, 1.5],
        [True, False, None],
        ["", "x" * 2_000],
        ["a", "é€", None],
        [Decimal("1.50"), Decimal("NaN")],
        [Decimal("1E+3"), Decimal("0E-9")],
        [date(1, 1, 1), date.max],
        [date(2020, 1, 1), datetime(2020, 1, 1)],
        [(1, None), b"\xff"],
        [(1, -2), (), (3,)],
        [((1,), (2,)), (3,)],
        [("a", "é"), ()],
        [(1.0, nan, 1e-9), (), (-0.0,)],
        [(Decimal("1.50"),), (Decimal("0E-9"), Decimal("NaN"))],
        [(UUID(int=1), UUID(int=2)), ()],
        *([("a", odd)] for odd in ("", "b,c", "null", "b c", "{", '"', "\\", None)),
        [0.0, -0.0, 10.0, 100.5, 1 / 3, 1e-4, 999_999_999_999_999.0],
        *([1.5, odd] for odd in (1e15, -1e15, 1e-5, -9e-5, 1e-9, 1e300, inf, nan)),
        [time(0), time(10, 0, 10), time(1, 2, 30, 1), time(1, 2, 3, 120_000)],
        [Jsonb('{"a": 1}'), None],
        [Json("[ ]"), Json('"é"')],
    ]
    rows = [tuple(column[number % len(column)] for column in (*columns, [b"\xff\0"])) for number in range(12)]
    encoders = [*[text_of] * len(columns), bytes]
    assert data_rows(encoders, rows) == b"".join(data_rows(encoders, [row]) for row in rows)


def test_many_reals_are_encoded_like_single_ones() -> None:
    rows = [(0.1, 1e6), (999_999.0, 2.0)] * 6
    assert data_rows([text_of_real] * 2, rows) == b"".join(data_rows([text_of_real] * 2, [row]) for row in rows)


@pytest.mark.parametrize("zone", ["UTC", "Asia/Kolkata", "America/St_Johns"])
@pytest.mark.parametrize("of_values", [None, UTC])
def test_many_timestamps_are_encoded_like_single_ones(zone, of_values) -> None:
    rows = [
        (datetime(year, 10, 10, 10, 0, second, fraction, of_values),)
        for year in (10, 2000)
        for second in (0, 10, 59)
        for fraction in (0, 1, 10, 100_000, 100_001, 120_000)
    ]
    context = copy_context()
    context.run(use_session_zone, zone_named(zone))
    assert context.run(data_rows, [text_of], rows) == b"".join(context.run(data_rows, [text_of], [row]) for row in rows)
