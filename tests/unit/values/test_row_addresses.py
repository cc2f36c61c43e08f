"""The short forms of a ctid."""

import pytest

from mynode.base.sql_errors import PrerequisiteStateError
from mynode.relation.keys import ROW_ID, row_prefix
from mynode.values import row_addresses
from mynode.values.key_codec import encode_value
from mynode.values.row_addresses import address_of, decode_address, encode_address, key_at, parse_address

TABLE = row_prefix(7)


@pytest.mark.parametrize("key", [encode_value(0), encode_value(2**31 - 1), ROW_ID.pack(10**15, 3, 70_000)])
@pytest.mark.parametrize("xmin", [3, 32_767, 2**32 - 1])
def test_the_short_form_finds_the_row(key, xmin):
    address = address_of(TABLE + key, xmin, is_in_partition=False)
    assert parse_address(decode_address(encode_address(address))) == address
    assert key_at(address, TABLE) == TABLE + key
    assert parse_address("(0,65535)") < address < parse_address("(1,0)")


def test_a_forgotten_block_is_an_error(monkeypatch):
    monkeypatch.setattr(row_addresses, "MOST_BLOCKS", 1)
    monkeypatch.setattr(row_addresses, "_BLOCKS", row_addresses._Blocks())
    old, new = (address_of(TABLE + ROW_ID.pack(time, 0, 0), 3, is_in_partition=False) for time in (1, 2))
    old_form, new_form = (decode_address(encode_address(each)) for each in (old, new))
    assert parse_address(new_form) == new
    with pytest.raises(PrerequisiteStateError):
        parse_address(old_form)
