"""The keys of collations are stored in indexes, so they must never change."""

import pickle
from hashlib import sha256
from itertools import product

import pytest

from mynode.values.citext import Citext
from mynode.values.late.collations import collator

RULES = ["", "d", *map("".join, product("123", ("", "c"), ("", "u"), ("", "n"), ("", "s"), ("", "d")))]
TEXTS = ["", "Item 007-b", "Straße", "É" * 20_000, "a" * 20_000, *(f"a{chr(code)}B" for code in range(1, 400))]


def test_the_keys_stay_the_same():
    keys = (collator(rules)(text).folded for rules in RULES for text in TEXTS)
    assert sha256("\0".join(keys).encode()).hexdigest()[:32] == "f2bb7215ba09e5e8dddb1041d046ffc1"


@pytest.mark.parametrize("make", [Citext.of, *map(collator, ("d", "1", "3d", "2nd"))])
def test_texts_are_compared_by_their_keys(make):
    texts = ("", "a", "A", "á", "b", "01", "1")
    for left, right in product(map(make, texts), pickle.loads(pickle.dumps(list(map(make, texts))))):
        found = (left == right, hash(left) == hash(right), left < right, left <= right, left > right, left >= right)
        a, b = left.folded, right.folded
        assert found == (a == b, a == b, a < b, a <= b, a > b, a >= b)
