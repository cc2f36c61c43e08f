"""The short form of a ctid."""

import pytest

from mynode.base.sql_errors import FeatureNotSupportedError
from mynode.relation.keys import ROW_ID, row_prefix
from mynode.values.key_codec import encode_value
from mynode.values.row_addresses import (
    address_of,
    decode_address,
    digest_of,
    encode_address,
    key_at,
    parse_address,
    parse_digest,
)

TABLE = row_prefix(7)


@pytest.mark.parametrize("key", [encode_value(0), encode_value(2**31 - 1)])
@pytest.mark.parametrize("xmin", [3, 32_767, 2**32 - 1])
def test_the_short_form_finds_the_row(key, xmin):
    address = address_of(TABLE + key, xmin, is_in_partition=False)
    assert parse_address(decode_address(encode_address(address))) == address
    assert key_at(address, TABLE) == TABLE + key
    assert parse_address("(0,65535)") < address < parse_address("(1,0)")


@pytest.mark.parametrize("key", [encode_value(-1), encode_value(2**31), encode_value("a"), ROW_ID.pack(10**15, 3, 7)])
def test_other_keys_have_a_digest_which_is_no_value(key):
    address = address_of(TABLE + key, 3, is_in_partition=False)
    text = decode_address(encode_address(address))
    assert parse_digest(text) == digest_of(address)
    assert all(0 < digest_of(address_of(TABLE + key, n, is_in_partition=False))[1] < 2**15 for n in range(50))
    with pytest.raises(FeatureNotSupportedError):
        parse_address(text)


def test_rows_of_partitions_have_none():
    with pytest.raises(FeatureNotSupportedError):
        encode_address(address_of(TABLE + encode_value(1), 3, is_in_partition=True))
