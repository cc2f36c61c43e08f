"""The text form of row values."""

import pytest

from mynode.values.records import split_record


@pytest.mark.parametrize(
    ("entry", "text"), [('""', ""), ('""""', '"'), ('"""a"', '"a'), ('"a"""', 'a"'), ('a""b', "ab"), ('""",)"', '",)')]
)
def test_quotes_are_read_as_in_postgresql(entry, text):
    assert split_record(f"({entry},)", 2) == [text, None]
