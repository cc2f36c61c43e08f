"""The keys of collations are stored in indexes, so they must never change."""

import pickle
from hashlib import sha256
from itertools import product

import pytest

from mynode.values.citext import Citext
from mynode.values.extended import icu
from mynode.values.extended.collations import collator

RULES = ["", "d", *map("".join, product("123", ("", "c"), ("", "u"), ("", "n"), ("", "s"), ("", "d")))]
TEXTS = ["", "Item 007-b", "Straße", "É" * 20_000, "a" * 20_000, *(f"a{chr(code)}B" for code in range(1, 400))]


def test_the_keys_stay_the_same():
    keys = (collator(rules)(text).folded for rules in RULES for text in TEXTS)
    assert sha256("\0".join(keys).encode()).hexdigest()[:32] == "f2bb7215ba09e5e8dddb1041d046ffc1"


@pytest.mark.parametrize(
    "make", [Citext.of, *map(collator, ("d", "1", "3d", "2nd", "i:sv", "n:und-u-ks-level1", "c:de:de"))]
)
def test_texts_are_compared_by_their_keys(make):
    texts = ("", "a", "A", "á", "b", "01", "1")
    for left, right in product(map(make, texts), pickle.loads(pickle.dumps(list(map(make, texts))))):
        found = (left == right, hash(left) == hash(right), left < right, left <= right, left > right, left >= right)
        a, b = left.folded, right.folded
        assert found == (a == b, a == b, a < b, a <= b, a > b, a >= b)


def test_the_keys_of_icu_stay_the_same():
    """Another version of ICU needs a migration of the columns that have these keys."""
    rules = ("i:und", "i:sv", "i:zh", "n:und-u-ks-level2", "n:und-u-kn", "c:en_US:en_US")
    keys = (collator(each)(text).folded for each in rules for text in (*TEXTS, "日本語 한글 Ёж"))
    assert sha256("\0".join(keys).encode()).hexdigest()[:32] == "7bb9e3a4003db75ef83f55a83d8655d3"


def test_the_locales_keep_their_numbers():
    """Columns store the oids of built-in collations, which follow from this order."""
    assert sha256(" ".join(icu.locales()).encode()).hexdigest()[:32] == "b10e8bd60d68d5275f4c556b500fbce5"


@pytest.mark.parametrize(
    ("rules", "words"),
    [
        ("i:sv", "a z å ä ö"),
        ("i:cs", "c d h ch i"),
        ("i:pl", "az ą lz ł zz ź ż"),
        ("i:es", "nz ña o"),
        ("i:de-u-co-phonebk", "ad ä af"),
        ("i:ru", "е ё я a"),
        ("i:und-u-kn", "2 10 ٢٠ 100"),
        ("i:en", "_a a-b a-c ab"),
        ("c:en_US:en_US", "_a a a-b ab Ab a-c"),
    ],
)
def test_orders(rules, words):
    assert sorted(words.split(), reverse=True, key=collator(rules).key) == words.split()[::-1]


def test_icu_never_gets_a_long_run_of_marks(monkeypatch):
    """It would take a minute for this one."""
    given = []
    monkeypatch.setattr(icu.Order, "_key", lambda _, __, text: given.append(text) or b"")
    collator("i:und").key("a" + "\u0301\u0316\u0f71" * 30_000)
    assert max(len(run) for text in given for run in text.split("\N{COMBINING GRAPHEME JOINER}")) < 200


@pytest.mark.parametrize("rules", ["i:en", "c:en_US:en_US"])
def test_a_late_letter_outweighs_an_early_case_or_accent(rules):
    middle = "x" * 70_000
    first, second, third = map(collator(rules).key, (f"A{middle}a", f"á{middle}b", f"a{middle}c"))
    assert first < second < third


def test_long_texts_are_equal_in_any_normal_form():
    collate = collator("n:und-u-ks-level2")
    assert collate("Été " * 5_000) == collate("e\u0301te\u0301 " * 5_000)
