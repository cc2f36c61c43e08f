"""A text with too many parts is refused before any of them becomes a value."""

from __future__ import annotations

import tracemalloc

import pytest

from mynode.base.limits import MAX_ARRAY_ELEMENTS, MAX_RANGES, MAX_ROW_BYTES
from mynode.base.sql_errors import InvalidTextRepresentationError, ProgramLimitExceededError
from mynode.server.postgres.formats import decoder
from mynode.values.portions import has_more_items
from mynode.values.records import split_record
from mynode.values.text import parse_text
from mynode.values.types import type_from_text


@pytest.mark.parametrize(
    ("name", "start", "part", "count", "end"),
    [
        ("ltree", "", "ab.", 1_000_000, "a"),
        ("lquery", "", "ab|", 1_000_000, "a"),
        ("ltxtquery", "", "ab&", 1_000_000, "a"),
        ("int4[]", "{", "1000,", MAX_ARRAY_ELEMENTS, "1}"),
        ("text[]", "{", '{"a,\\""},', MAX_ARRAY_ELEMENTS, "{b}}"),
        ("int4multirange", "{", "[1,2),", MAX_RANGES, "[1,2)}"),
        ("hstore", "", "ab=>c,", MAX_ARRAY_ELEMENTS, "a=>b"),
        ("pg_snapshot", "1:99:", "20,", 1_000_000, "30"),
        ("varbit", "x", "f", MAX_ROW_BYTES // 4, "f"),
    ],
)
def test_it_takes_no_more_memory_than_copies_of_the_text(name, start, part, count, end):
    text, type_ = start + part * count + end, type_from_text(name)
    parse_text(start + end, type_)
    tracemalloc.start()
    try:
        with pytest.raises(ProgramLimitExceededError):
            parse_text(text, type_)
        assert tracemalloc.get_traced_memory()[1] < 3 * len(text)
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("count", [1, 2, 1_024, 1_025, 3_000])
@pytest.mark.parametrize("item", ["a", "", '"a,b"', "a\\,b", '"a\\",b"'])
def test_only_commas_outside_quotes_count(item, count):
    text = ",".join([item] * (count + 1))
    assert has_more_items(text, count)
    assert not has_more_items(text, count + 1)


def test_a_row_is_read_only_up_to_its_first_extra_entry():
    with pytest.raises(InvalidTextRepresentationError) as raised:
        split_record('(1,2,3,"', 2)
    assert raised.value.detail == "Too many columns."


@pytest.mark.parametrize(
    ("name", "words"), [("int4[]", (1, 0, 23, 2**30, 1)), ("hstore", (2**30,)), ("pg_snapshot", (2**30, 0, 1, 0, 2))]
)
def test_a_binary_value_is_refused_by_its_header(name, words):
    with pytest.raises(ProgramLimitExceededError):
        decoder(type_from_text(name), 1)(b"".join(word.to_bytes(4) for word in words))
