"""Text forms of values: what is read, what is refused, how floats look."""

from __future__ import annotations

from collections.abc import Callable
from contextvars import copy_context
from datetime import UTC
from functools import partial
from itertools import product

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mynode.base.sql_errors import (
    CharacterNotInRepertoireError,
    InvalidTextRepresentationError,
    NumericOutOfRangeError,
    SqlError,
)
from mynode.values.text import check_text, format_float, format_text, parse_text, parse_texts
from mynode.values.time_zones import use_session_zone, zone_named
from mynode.values.types import BIGINT, BOOLEAN, FLOAT, INTEGER, OID, REAL, SMALLINT, SqlType, type_from_text


@pytest.mark.parametrize(
    ("text", "target", "value"),
    [
        ("12", INTEGER, 12),
        (" -7\n", INTEGER, -7),
        ("+0009", INTEGER, 9),
        ("9223372036854775807", BIGINT, 2**63 - 1),
        ("-9223372036854775808", BIGINT, -(2**63)),
        (".5", FLOAT, 0.5),
        ("5.", FLOAT, 5.0),
        (" 1E-3 ", FLOAT, 0.001),
        ("-Infinity", FLOAT, float("-inf")),
        ("+inf", FLOAT, float("inf")),
        ("0e99999", FLOAT, 0.0),
        ("TRUE", BOOLEAN, True),
        (" of ", BOOLEAN, False),
        ("n", BOOLEAN, False),
    ],
)
def test_what_is_read(text: str, target: SqlType, value: object) -> None:
    assert parse_text(text, target) == value


@pytest.mark.parametrize(
    ("text", "target"),
    [
        *((text, INTEGER) for text in ("", "-", "1.0", "1e3", "0x", "1__000", "٣", "1 2")),
        *((text, FLOAT) for text in ("", ".", "e5", "1e", "1_0.0", "--inf", "infinit", "nan1", "0x1p3")),
        *((text, BOOLEAN) for text in ("", "o", "2", "tru e", "yess")),
    ],
)
def test_what_is_no_value(text: str, target: SqlType) -> None:
    with pytest.raises(InvalidTextRepresentationError, match=f"invalid input syntax for type {target}"):
        parse_text(text, target)


@pytest.mark.parametrize(
    ("text", "target"),
    [
        ("9223372036854775808", BIGINT),
        ("-9223372036854775809", BIGINT),
        ("9" * 5_000, INTEGER),
        ("2147483648", INTEGER),
        ("-32769", SMALLINT),
        ("4294967296", OID),
        ("1e39", REAL),
        ("1e400", FLOAT),
        ("-1e400", FLOAT),
        ("1e-400", FLOAT),
    ],
)
def test_what_is_out_of_range(text: str, target: SqlType) -> None:
    with pytest.raises(NumericOutOfRangeError):
        parse_text(text, target)


@pytest.mark.parametrize("text", ["a\0b", "\ud800", "ok\udfff"])
def test_text_that_cannot_be_stored(text: str) -> None:
    with pytest.raises(CharacterNotInRepertoireError):
        check_text(text)
    with pytest.raises(CharacterNotInRepertoireError):
        parse_text(text, INTEGER)


@pytest.mark.parametrize(
    ("value", "text"),
    [
        (0.0, "0"),
        (-0.0, "-0"),
        (1.0, "1"),
        (0.1, "0.1"),
        (-1234.5, "-1234.5"),
        (1e14, "100000000000000"),
        (999999999999999.9, "999999999999999.9"),
        (1e15, "1e+15"),
        (123456789012345678.0, "1.2345678901234568e+17"),
        (1e16, "1e+16"),
        (0.0001, "0.0001"),
        (-0.00009999, "-9.999e-05"),
        (0.00001234, "1.234e-05"),
        (5e-324, "5e-324"),
        (1.7976931348623157e308, "1.7976931348623157e+308"),
        (float("nan"), "NaN"),
        (float("-inf"), "-Infinity"),
    ],
)
def test_floats_look_as_in_postgresql(value: float, text: str) -> None:
    assert format_float(value) == text


@pytest.mark.parametrize(
    "name",
    [
        "smallint",
        "integer",
        "bigint",
        "numeric",
        "float8",
        "date",
        "timestamp",
        "timestamptz",
        "text",
        "boolean",
        "uuid",
        *("real", "time", "inet", "integer[]", "text[]", "date[]", "int2vector"),
    ],
)
def test_many_texts_are_read_like_single_ones(name: str) -> None:
    def outcome(parse: Callable[[], object]) -> str:
        try:
            return repr(parse())
        except SqlError as error:
            return error.message

    type_ = type_from_text(name)
    assert type_ is not None
    for text in (
        "",
        "7",
        "-0",
        "-0.00",
        "-0.50",
        "007.10",
        "1_0",
        *("21.55", "16777217", "0.123456789", "1.5e-07", "2e-45", "1e-50", "1e+39", "-0e+00", "1e-400"),
        *("t", "true", "false", "f", "tru", "T", "tf", "True", "FALSE", "TRUE", "0", "1", "01"),
        *("01:02", "01:02.5", "2020-01-01 01:02", "2020-01-01T01:02-0530", "2020-01-01 24:00", "2020-01-01+01"),
        *("a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11", "A0EEBC999C0B4EF8BB6D6BB9BD380A11", "a0eebc99-9c0b"),
        *("a0eebc99-9c0b4ef8-bb6d6bb9-bd380a11", "a0eebc9-99c0b-4ef8-bb6d-6bb9bd380a11", "a" * 36, "-" * 32),
        *("2020-01-01T01:02:03", "2020-01-01T01:02:03.45Z", "2020-01-01T24:00:00Z", "2020-01-01T01:02:03+01"),
        "32768",
        "9" * 19,
        "1\x002",
        "\u0661",
        "\ud800",
        "1.",
        "2020-02-29",
        "2021-02-29",
        "0000-01-01",
        "2020-01-01 24:00:00",
        "2020-01-01 01:02:03.45",
        "2020-01-01 01:02:03.45-05:30",
        "0001-01-01 00:00:00+01",
        "9999-12-31 23:00:00-02",
        *("01:02:03", "01:02:03.45", "24:00:00", "23:59:60", "01:60:00"),
        *("10.0.0.255", "10.0.0.256", "10.0.0.01", "10.0.0.1/8", "10.0.0"),
        *("{}", "{1,NULL}", '{"1","a b"}', "{{1},{2}}", "{2020-01-01}", '{"\0"}', "{1,", "1 2"),
    ):
        single = outcome(lambda text=text: [None, parse_text(text, type_)])
        assert outcome(partial(parse_texts, [None, text], type_)) == single


@pytest.mark.parametrize("length", [999, 1_000, 1_001, 30_000])
def test_a_long_array_keeps_all_elements(length: int) -> None:
    assert parse_text(f"{{{','.join(map(str, range(length)))}}}", type_from_text("integer[]")) == tuple(range(length))


@pytest.mark.parametrize("name", ["date", "timestamp", "timestamp with time zone"])
def test_usual_times_are_read_like_others(name: str) -> None:
    def outcome(text: str) -> object:
        try:
            return parse_text(text, type_from_text(name))
        except SqlError as error:
            return error.sqlstate

    clocks, zones = ("", " 01:02", "T01:02:03.4", " 01:02:03Z", " 24:00"), ("", "Z", "+01", "-0530", "-05:30", "+16")
    for text in map("".join, product(("2020-02-29", "2021-02-29"), clocks, ("", " "), zones)):
        assert outcome(text) == outcome(f" {text}"), text


def test_many_times_without_an_offset_are_in_the_zone_of_the_session() -> None:
    type_, texts = type_from_text("timestamptz"), ["2026-03-29 02:30", "2026-10-25 02:30:00", "2026-07-01"]
    (context := copy_context()).run(use_session_zone, zone_named("Europe/Oslo"))
    found = [f"{each:%m-%d %H:%M%z}" for each in context.run(parse_texts, texts, type_)]
    assert found == ["03-29 01:30+0000", "10-25 01:30+0000", "06-30 22:00+0000"]


def test_many_arrays_keep_their_own_elements() -> None:
    texts = ["{1,2}", "{}", None, "{NULL}", "{3}"]
    assert parse_texts(texts, type_from_text("integer[]")) == [(1, 2), (), None, (None,), (3,)]


@given(st.datetimes())
def test_timestamps_are_written_as_iso_without_trailing_zeros(value) -> None:
    expected = value.isoformat(" ").rstrip("0") if value.microsecond else value.isoformat(" ")
    assert (format_text(value), format_text(value.replace(tzinfo=UTC))) == (expected, expected + "+00")


@pytest.mark.parametrize("name", ["text", "integer", "boolean", "numeric", "date", "bytea"])
def test_simple_arrays_are_read_like_others(name: str) -> None:
    def outcome(text: str) -> str:
        try:
            return repr(parse_text(text, type_from_text(f"{name}[]")))
        except SqlError as error:
            return error.message

    parts = ["1", '"1"', '"1,2"', '" 1"', '""', "null", '"NULL"', "t", '"{a}"', "-0.50", '"2020-01-01"', "é"]
    parts += ["a@b/c", "+1", "1:2"]
    for first, second in product(parts, repeat=2):
        assert outcome(f"{{{first},{second}}}") == outcome(f"{{ {first},{second}}}")
