from __future__ import annotations

from datetime import date, datetime
from decimal import Decimal

from mynode.postgres.formats import text_of
from mynode.postgres.rows import data_rows


def test_a_row_has_a_length_for_each_value() -> None:
    assert data_rows([text_of] * 2, [(7, None)]) == b"D\0\0\0\x0f\0\2\0\0\0\x017\xff\xff\xff\xff"


def test_many_rows_are_encoded_like_single_ones() -> None:
    columns = [
        [-1, 2**70],
        [1, None],
        [None],
        [1, True, 1.5],
        ["", "x" * 2_000],
        ["a", "é€", None],
        [Decimal("1.50"), Decimal("NaN")],
        [Decimal("1E+3"), Decimal("0E-9")],
        [date(1, 1, 1), date.max],
        [date(2020, 1, 1), datetime(2020, 1, 1)],
        [(1, None), b"\xff"],
    ]
    rows = [tuple(column[number % len(column)] for column in (*columns, [b"\xff\0"])) for number in range(12)]
    encoders = [*[text_of] * len(columns), bytes]
    assert data_rows(encoders, rows) == b"".join(data_rows(encoders, [row]) for row in rows)
