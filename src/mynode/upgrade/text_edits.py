"""Finds the nodes of a syntax tree, and changes their tokens in the SQL text."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterator

from mynode.sql.syntax import ast
from mynode.sql.syntax.tokens import tokenize


def with_parents(tree: object) -> Iterator[tuple[object, object]]:
    """Each node of a syntax tree, after the node that contains it; None for the root."""
    waiting: list[tuple[object, object]] = [(None, tree)]
    while waiting:
        parent, node = waiting.pop()
        yield parent, node
        waiting += [(parent if isinstance(node, tuple) else node, part) for part in ast.parts(node)]


class Edits:
    """Changes to the tokens of a text. Everything between the tokens, such as comments, is kept."""

    def __init__(self, text: str) -> None:
        self._text = text
        self._tokens = list(tokenize(text))
        self._replaced: dict[int, str] = {}
        self._appended: dict[int, str] = {}

    def replace(self, position: int, word: str, *, with_parentheses: bool = False) -> None:
        """Replace the token at this position; `with_parentheses`, also the arguments that follow it."""
        first = self._token_at(position)
        last = self._closing(first + 1) if with_parentheses else first
        self._replaced |= dict.fromkeys(range(first, last + 1), "") | {first: word}

    def append_to_number(self, position: int, suffix: str) -> None:
        """Add to the number at this position, which may begin with a sign."""
        at = self._token_at(position)
        while self._tokens[at].symbol in ("-", "+", "("):
            at += 1
        if self._tokens[at].text[:1].isdigit():  # The parser also adds literals of its own.
            self._appended[at] = suffix

    def append_to_call(self, position: int, suffix: str) -> None:
        """Add to the call at this position, after its FILTER if it has one."""
        last = self._closing(self._token_at(position))
        if self._tokens[last + 1].text.lower() == "filter" and self._tokens[last + 2].symbol == "(":
            last = self._closing(last + 1)
        self._appended[last] = suffix

    def result(self) -> str:
        """The text with all changes."""
        text = self._text
        for at in sorted(self._replaced.keys() | self._appended.keys(), reverse=True):
            token = self._tokens[at]
            new = self._replaced.get(at, token.text) + self._appended.get(at, "")
            text = text[: token.position - 1] + new + text[token.position - 1 + len(token.text) :]
        return text

    def _token_at(self, position: int) -> int:
        """The token at this position, or the last part of a qualified name that begins there."""
        at = bisect_left(self._tokens, position, key=lambda token: token.position)
        return at + 2 if self._tokens[at + 1].symbol == "." else at

    def _closing(self, at: int) -> int:
        """The parenthesis that closes the first one from token `at` on."""
        depth = 0
        while True:
            symbol = self._tokens[at].symbol
            depth += (symbol == "(") - (symbol == ")")
            if symbol == ")" and depth == 0:
                return at
            at += 1
