"""Turns texts and JSON documents into lexemes with positions."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Set
from functools import lru_cache
from typing import Final

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import InvalidParameterValueError
from mynode.relation.extensions import Configuration
from mynode.sql.text_search.dictionaries import Lexize, first_lexeme
from mynode.sql.text_search.parser import Kind, tokens
from mynode.values import json_texts
from mynode.values.documents import Json
from mynode.values.late import tsvector
from mynode.values.late.tsvector import MAX_BYTES, MAX_LEXEME_BYTES, MAX_POSITION

_KEPT_CONFIGURATIONS: Final = 64
_MOST_POSITIONS: Final = 255
_PARTS: Final = ("string", "numeric", "boolean", "key")


@lru_cache(_KEPT_CONFIGURATIONS)
def _lexizers(configuration: Configuration) -> Mapping[int, Lexize]:
    return {kind: first_lexeme(dictionaries) for kind, dictionaries in configuration.mapping}


def analyzed(configuration: Configuration, text: str) -> Iterator[tuple[Kind, str, str | None]]:
    """Each token with its kind and its lexeme, which is empty for a stop word and None if the token is not indexed.

    Every token with a lexeme, even an empty one, takes a position. Tokens that are too long are left out.
    """
    lexizers = _lexizers(configuration)
    for kind, token in tokens(text):
        if len(token) <= MAX_LEXEME_BYTES // 4 or len(token.encode()) <= MAX_LEXEME_BYTES:
            lexize = lexizers.get(kind)
            yield kind, token, None if lexize is None else lexize(token)


def lexemes_of(configuration: Configuration, text: str) -> Iterator[str]:
    """The lexeme at each position, which is empty for a stop word."""
    return (lexeme for _, _, lexeme in analyzed(configuration, text) if lexeme is not None)


def to_vector(configuration: Configuration, *texts: str, gap: int = 1) -> str:
    """The vector of the texts. A gap between their positions keeps phrases from matching across two of them."""
    lexemes: dict[str, list[int]] = {}
    position = 0
    for text in with_pauses(texts):
        has_words = False
        for lexeme in lexemes_of(configuration, text):
            position += 1
            if lexeme:
                has_words = True
                positions = lexemes.setdefault(tsvector.checked(lexeme), [])
                if len(positions) < _MOST_POSITIONS:
                    positions.append(min(position, MAX_POSITION))
            if len(lexemes) > MAX_BYTES // 4:  # It is too long already.
                return tsvector.written(lexemes)
        position += gap * has_words
    return tsvector.written(lexemes)


def document_to_vector(configuration: Configuration, document: Json, wanted: Json | None = None) -> str:
    """The vector of a document's strings, or of the kinds of parts that `wanted` names."""
    return to_vector(configuration, *_texts(document, {"string"} if wanted is None else _kinds(wanted)))


def _texts(document: Json, kinds: Set[str]) -> Iterable[str]:
    for token, is_key in json_texts.tokens(document.text):
        kind = "key" if is_key else {'"': "string", "t": "boolean", "f": "boolean"}.get(token[0], "numeric")
        if kind in kinds and token[0] not in "[]{}n":
            yield json_texts.unquoted(token) if token[0] == '"' else token


def _kinds(wanted: Json) -> Set[str]:
    hint = 'Possible values are: "string", "numeric", "boolean", "key", and "all".'
    if wanted.text[0] == "{":
        raise InvalidParameterValueError("wrong flag type, only arrays and scalars are allowed")
    kinds: set[str] = set()
    for token in json_texts.elements(wanted.text) if wanted.text[0] == "[" else (wanted.text,):
        if token[0] != '"':
            raise InvalidParameterValueError("flag array element is not a string", hint=hint)
        kind = json_texts.unquoted(token).lower()
        if kind not in (*_PARTS, "all"):
            raise InvalidParameterValueError(f"wrong flag in flag array: {token[:60]}", hint=hint)
        kinds.update(_PARTS if kind == "all" else (kind,))
    return kinds
