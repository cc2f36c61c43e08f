"""The operator classes of JSONB.

Each scalar in a document has a term: a hash of the keys that lead to it, and of its value. Arrays are left out of the
path, because containment ignores the position of an element. `jsonb_ops` also has a term for each key that `?` finds.

    {"tags": ["a", "b"], "n": 1}        hash(tags, "a"), hash(tags, "b"), hash(n, 1); key tags, key n
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from decimal import Decimal
from hashlib import blake2b
from typing import Final

from mynode.relation.postings import EVERYTHING, Search, all_of, any_of
from mynode.sql.inverted.terms import Column, Finder, Terms
from mynode.values.arrays import elements
from mynode.values.documents import Jsonb
from mynode.values.json_texts import quoted, tokens, unquoted
from mynode.values.numeric_keys import encode_numeric

_HASH_BYTES: Final = 8
_STRING: Final = r'"(?:[^"\\]|\\.)*"'
_STEPS: Final = rf"(?:\.{_STRING}|\[\*\])*"
_EQUALS: Final = rf"({_STEPS}) == ({_STRING}|-?[0-9.]+|true|false|null)"
_COMPARISON: Final = re.compile(rf"\(\$(){_EQUALS}\)")
_FILTER: Final = re.compile(rf"\$({_STEPS})\?\(@{_EQUALS}\)")
_LONGEST_PATH: Final = 1_000


def _step(path: bytes, part: bytes) -> bytes:
    return blake2b(path + part, digest_size=_HASH_BYTES).digest()


def _scalar(path: bytes, token: str) -> bytes:
    is_number = token[0] in "-0123456789"
    return b"v" + _step(path, b"#" + encode_numeric(Decimal(token)) if is_number else b"=" + token.encode())


def _key(token: str) -> bytes:
    return b"k" + token.encode()


def _terms(document: Jsonb, *, with_keys: bool) -> Iterator[bytes]:
    around = [b""]
    """The paths of the open arrays and objects."""
    path = b""
    for token, is_key in tokens(document.text):
        if token in ("[", "{"):
            around.append(path)
        elif token in ("]", "}"):
            around.pop()
            path = around[-1]
        else:
            if with_keys and len(around) <= 2 and token[0] == '"' and (is_key or document.text[0] != "{"):
                yield _key(token)
            if is_key:
                path = _step(around[-1], token.encode())
            else:
                yield _scalar(path, token)


def _keys(column: Column, keys: tuple[str | None, ...]) -> Iterable[Search]:
    return (column.has(_key(quoted(key))) for key in elements(keys) if key is not None)


def _by_path(form: re.Pattern[str]) -> Finder:
    """For the canonical text of a path that compares one place with a constant: `($."a"."b" == 1)`."""

    def find(column: Column, text: str) -> Search:
        found = form.fullmatch(text.removeprefix("strict ")) if len(text) <= _LONGEST_PATH else None
        if found is None:
            return EVERYTHING
        path = b""
        for key in re.findall(_STRING, found[1] + found[2]):
            path = _step(path, quoted(unquoted(key)).encode())
        return column.has(_scalar(path, quoted(unquoted(found[3])) if found[3][0] == '"' else found[3]))

    return find


def _class(*, with_keys: bool) -> Terms:
    def contains(column: Column, document: Jsonb) -> Search:
        return all_of(map(column.has, _terms(document, with_keys=with_keys)))

    finders: dict[tuple[str, int], Finder] = {
        ("@>", 0): contains,
        ("<@", 1): contains,
        ("@@", 0): _by_path(_COMPARISON),
        ("@?", 0): _by_path(_FILTER),
    }
    if with_keys:
        finders["?", 0] = lambda column, key: column.has(_key(quoted(key)))
        finders["?|", 0] = lambda column, keys: any_of(_keys(column, keys))
        finders["?&", 0] = lambda column, keys: all_of(_keys(column, keys))
    return Terms(lambda document: _terms(document, with_keys=with_keys), finders)


DOCUMENTS: Final = _class(with_keys=True)
PATHS: Final = _class(with_keys=False)
