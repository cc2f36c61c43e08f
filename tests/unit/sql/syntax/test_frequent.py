"""The statements that are recognized without tokens get the parser's tree."""

from __future__ import annotations

from itertools import product

import pytest

from mynode.sql.syntax.parser import parse
from mynode.sql.syntax.parser.frequent import parse_frequent

NAMES = [
    '"s14_X7"',
    '"a-b"',
    "sa_savepoint_3",
    "A_1",
    "int4",
    "select",
    "1a",
    "e1",
    "é1",
    '"é"',
    '""',
    "a1" * 40,
    "a1 b",
]
HEADS = ["a.b", "LOCAL A.b", "SESSION x", "local", "a.select", "time zone", "role", "search_path", "a b", "schema", "1"]
VALUES = ["''", "'A b'", "'a''b'", "'a\\'", "'a', 'b'", "'default'", "'é\n'", "'a'\n'b'", "'a"]


@pytest.mark.parametrize("end", ["", ";", " x"])
def test_a_recognized_text_has_the_same_tree(end: str) -> None:
    texts = [
        *map(" ".join, product(("SAVEPOINT", "release savepoint", "ROLLBACK TO SAVEPOINT"), NAMES)),
        *map("".join, product(("SET ", "set  "), HEADS, ("=", " = ", " to ", " "), VALUES)),
    ]
    trees = {text + end: tree for text in texts if (tree := parse_frequent(text + end, parse)) is not None}
    assert (len(trees) > 100) == (end != " x")
    assert {text: repr(tree) for text, tree in trees.items()} == {text: repr(parse(text)) for text in trees}
