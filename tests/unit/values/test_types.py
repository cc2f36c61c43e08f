"""Names of types, and types of Python values."""

from __future__ import annotations

import uuid
from datetime import UTC, date, datetime
from decimal import Decimal

import pytest

from mynode.base.sql_errors import InvalidParameterValueError, SqlSyntaxError
from mynode.values.types import (
    ARRAYS,
    BIGINT,
    BOOLEAN,
    BPCHAR,
    BYTEA,
    DATE,
    FLOAT,
    INTEGER,
    NUMERIC,
    REAL,
    SMALLINT,
    STORED_TYPES,
    TEXT,
    TIMESTAMP,
    TIMESTAMPTZ,
    UUID,
    VARCHAR,
    AwareDatetime,
    SqlType,
    WideInteger,
    array_of,
    enum_type,
    python_types,
    record_of,
    type_from_text,
    type_named,
    type_of_oid,
    type_of_python,
)


@pytest.mark.parametrize(
    ("names", "meant"),
    [
        ("BOOLEAN BOOL", BOOLEAN),
        ("SMALLINT INT2", SMALLINT),
        ("INTEGER INT INT4", INTEGER),
        ("BIGINT INT8", BIGINT),
        ("NUMERIC DECIMAL DEC", NUMERIC),
        ("REAL FLOAT4", REAL),
        ("FLOAT DOUBLE FLOAT8", FLOAT),
        ("TEXT STRING", TEXT),
        ("VARCHAR", VARCHAR),
        ("BPCHAR", BPCHAR),
        ("TIMESTAMP", TIMESTAMP),
        ("TIMESTAMPTZ", TIMESTAMPTZ),
        ("BYTEA", BYTEA),
        ("DATE", DATE),
        ("UUID", UUID),
        ("NOSUCH timestamp BLOB", None),
    ],
)
def test_names(names: str, meant: SqlType | None) -> None:
    assert {type_named(name) for name in names.split()} == {meant}


@pytest.mark.parametrize(
    ("name", "meant"),
    [
        ("DOUBLE PRECISION", FLOAT),
        ("CHARACTER VARYING", VARCHAR),
        ("TIMESTAMP WITHOUT TIME ZONE", TIMESTAMP),
        ("TIMESTAMP WITH TIME ZONE", TIMESTAMPTZ),
    ],
)
def test_names_of_several_words(name: str, meant: SqlType) -> None:
    assert type_named(name) is meant


@pytest.mark.parametrize(
    ("name", "arguments", "text", "base", "modifier"),
    [
        ("NUMERIC", (10, 2), "numeric(10,2)", NUMERIC, 655366),
        ("DECIMAL", (5,), "numeric(5,0)", NUMERIC, 327684),
        ("VARCHAR", (20,), "character varying(20)", VARCHAR, 24),
        ("CHARACTER", (), "character(1)", BPCHAR, 5),
        ("CHAR VARYING", (3,), "character varying(3)", VARCHAR, 7),
        ("TIMESTAMP", (3,), "timestamp(3) without time zone", TIMESTAMP, 3),
        ("TIMESTAMPTZ", (0,), "timestamp(0) with time zone", TIMESTAMPTZ, 0),
        ("TEXT", (), "text", TEXT, -1),
    ],
)
def test_modifiers(name: str, arguments: tuple[int, ...], text: str, base: SqlType, modifier: int) -> None:
    """The last column is `atttypmod`, as PostgreSQL 15 shows it for a column of this type."""
    found = type_named(name, arguments)
    assert found is not None
    assert (found.name, str(found), found.base, found.modifier) == (text, text, base, modifier)
    assert (found.category, found.oid) == (base.category, base.oid)
    assert type_from_text(text) == found
    array = array_of(found)
    assert array is not None
    assert type_from_text(f"{text}[]") == array
    assert (array.base, array.element, array.modifier) == (array_of(base), found, modifier)


@pytest.mark.parametrize("sql_type", [*STORED_TYPES, *ARRAYS])
def test_types_read_back_from_their_names(sql_type: SqlType) -> None:
    assert type_from_text(sql_type.name) is sql_type
    assert sql_type.base is sql_type
    assert type_of_oid(sql_type.oid) is sql_type


@pytest.mark.parametrize("text", ["NOSUCH", "NUMERIC(", "NUMERIC(5,2", "UNKNOWN[]", "INTEGER[", ""])
def test_text_that_is_no_type(text: str) -> None:
    assert type_from_text(text) is None


@pytest.mark.parametrize(
    ("name", "arguments"), [("NUMERIC", (0,)), ("NUMERIC", (1001, 0)), ("VARCHAR", (0,)), ("FLOAT", (54,))]
)
def test_numbers_out_of_bounds(name: str, arguments: tuple[int, ...]) -> None:
    with pytest.raises(InvalidParameterValueError, match="must be between"):
        type_named(name, arguments)


@pytest.mark.parametrize(
    ("name", "arguments"), [("TEXT", (5,)), ("BOOLEAN", (1,)), ("NUMERIC", (1, 2, 3)), ("CHAR", (1, 2)), ("REAL", (4,))]
)
def test_types_that_take_no_such_numbers(name: str, arguments: tuple[int, ...]) -> None:
    with pytest.raises(InvalidParameterValueError if name == "NUMERIC" else SqlSyntaxError):
        type_named(name, arguments)


def test_python_values_say_their_types() -> None:
    noon = datetime(2026, 1, 2, 12)
    row = (True, 1, 2**31, Decimal(1), 1.0, "", b"", date(2026, 1, 2), noon, noon.replace(tzinfo=UTC), uuid.UUID(int=1))
    found = [type_of_python(python_type) for python_type in python_types(row)]
    assert found == [BOOLEAN, INTEGER, BIGINT, NUMERIC, FLOAT, TEXT, BYTEA, DATE, TIMESTAMP, TIMESTAMPTZ, UUID]
    assert python_types((noon, None)) == (datetime, type(None))
    assert python_types((noon.replace(tzinfo=UTC),)) == (AwareDatetime,)
    assert python_types((1, -(2**40))) == (int, WideInteger)
    assert type_of_python(list) is None


def test_messages_name_types_as_postgresql_does() -> None:
    assert f"{FLOAT}, {INTEGER}, {BPCHAR}" == "double precision, integer, character"


def test_types_with_one_name_have_different_hashes() -> None:
    rows = [record_of(((f"c{number}", INTEGER),)) for number in range(3)]
    enums = [enum_type("mood", 20_000 + 2 * number, 20_001 + 2 * number, ("a",)) for number in range(3)]
    types = [*rows, *enums, *map(array_of, (*rows, *enums))]
    assert len(set(map(hash, types))) == len(types)
