"""Long values are packed piece by piece, to the same bytes."""

import pytest

from mynode.base.limits import LONG_BYTES
from mynode.values.documents import Json, Jsonb
from mynode.values.packing import pack, pack_long

TEXT = "é" * (LONG_BYTES + 1)


@pytest.mark.parametrize("value", [TEXT, TEXT.encode(), Json(f'"{TEXT}"'), Jsonb(f'"{TEXT}"'), (TEXT, None)], ids=type)
def test_the_bytes_are_those_of_the_packer(value):
    row = (1, value, "short", *range(20))
    assert pack_long([row]) == pack([row])
