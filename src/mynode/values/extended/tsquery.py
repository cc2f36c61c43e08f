"""Values of TSQUERY: lexemes joined by `!`, `<N>`, `&` and `|`, which bind in this order: `'fat' & !'cat':*A`.

A chain of one operator is one node, so only parentheses and `!` make a tree deep. The empty query is None.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from typing import Final, TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import (
    InvalidParameterValueError,
    ProgramLimitExceededError,
    SqlSyntaxError,
    StatementTooComplexError,
)
from mynode.values.extended.reader import Reader
from mynode.values.extended.tsvector import (
    MAX_BYTES,
    MAX_LEXEME_BYTES,
    MAX_POSITION,
    QUOTED,
    WEIGHTS,
    after_spaces,
    check_length,
    checked,
    quoted,
    unescaped,
)
from mynode.values.text import shortened

NOT, AND, OR, PHRASE = "!", "&", "|", "<>"
MAX_DISTANCE: Final = MAX_POSITION + 1
_MOST_LEVELS: Final = 100
_POWERS: Final = {OR: 1, AND: 2, PHRASE: 3, NOT: 4}
_CODES: Final = {NOT: 1, AND: 2, OR: 3, PHRASE: 4}
"""The operators in the binary format."""
_OPERAND: Final = re.compile(
    rf"({QUOTED}|(?>(?:[^'\s\\!&|()<]|\\.)(?:[^:\s\\!&|()<]++|\\.)*))(?::([a-dA-D*]*+))?", re.S
)
_OPERATOR: Final = re.compile(r"[&|]|<(-|[0-9]++)>")


class Word(Frozen):
    """An operand. `weights` has the bit `1 << weight` for each weight that it accepts; 0 accepts all."""

    lexeme: str
    is_prefix: bool = False
    weights: int = 0


@dataclass(slots=True)
class Operation:
    """An operator with its operands. For a phrase, `distances` has one number for each pair of neighbours."""

    operator: str
    parts: list[Query]
    distances: list[int] = field(default_factory=list)


Query: TypeAlias = Word | Operation


class Part(Frozen):
    """A query that is being built, from which stop words may have been dropped.

    Attributes:
        query: None if all its words were dropped.
        before, after: how many positions its dropped words took at each end, which a phrase around it must skip.
    """

    query: Query | None
    before: int = 0
    after: int = 0

    def negated(self) -> Part:
        """`!self`."""
        return self if self.query is None else Part(Operation(NOT, [self.query]), self.before, self.after)

    def joined(self, operator: str, right: Part, distance: int = 1) -> Part:
        """`self operator right`. It can change the tree of `self`, so that a long chain is built in linear time."""
        left, is_phrase = self.query, operator == PHRASE
        if left is None and right.query is None:
            width = self.before + distance + right.before if is_phrase else max(self.before, right.before)
            return Part(None, width, width)
        if left is None:
            return Part(right.query, self.before + distance + right.before, right.after) if is_phrase else right
        if right.query is None:
            return Part(left, self.before, self.after + distance + right.after) if is_phrase else self
        if not (isinstance(left, Operation) and left.operator == operator):
            left = Operation(operator, [left])
        left.parts.append(right.query)
        if not is_phrase:
            return Part(left)
        left.distances.append(min(self.after + distance + right.before, MAX_DISTANCE))
        return Part(left, self.before, right.after)


def checked_distance(distance: int) -> int:
    """Returns the distance if a phrase can have it. Raises `InvalidParameterValueError`."""
    if not 0 <= distance <= MAX_DISTANCE:
        raise InvalidParameterValueError(
            f"distance in phrase operator must be an integer value between zero and {MAX_DISTANCE} inclusive"
        )
    return distance


def _deeper(level: int) -> int:
    if level >= _MOST_LEVELS:
        raise StatementTooComplexError(f"a tsquery can be nested at most {_MOST_LEVELS} levels deep")
    return level + 1


def parse(text: str, meaning: Callable[[Word], Part] = Part) -> Query | None:
    """The query of a text form. `meaning` can replace each operand. Raises `SqlError`."""
    check_length(text, "tsquery")
    if after_spaces(text, 0) == len(text):
        return None
    parser = _Parser(text, meaning)
    part = parser.expression(0, 0)
    if parser.offset < len(text):
        raise parser.invalid()
    return part.query


class _Parser:
    def __init__(self, text: str, meaning: Callable[[Word], Part]) -> None:
        self._text = text
        self._meaning = meaning
        self.offset = 0

    def invalid(self, what: str = "syntax error") -> SqlSyntaxError:
        return SqlSyntaxError(f'{what} in tsquery: "{shortened(self._text)}"')

    def _accept(self, symbol: str) -> bool:
        self.offset = after_spaces(self._text, self.offset)
        is_there = self._text.startswith(symbol, self.offset)
        self.offset += is_there
        return is_there

    def expression(self, power: int, level: int) -> Part:
        """The longest expression whose operators bind tighter than `power`."""
        left = self._operand(level)
        while True:
            self.offset = after_spaces(self._text, self.offset)
            found = _OPERATOR.match(self._text, self.offset)
            operator = "" if found is None else PHRASE if found[1] else found[0]
            if found is None or _POWERS[operator] <= power:
                return left
            self.offset = found.end()
            distance = 1 if found[1] in (None, "-") else checked_distance(int(found[1].lstrip("0")[:6] or 0))
            left = left.joined(operator, self.expression(_POWERS[operator], level), distance)

    def _operand(self, level: int) -> Part:
        pause_if_due()
        if self._accept(NOT):
            return self._operand(_deeper(level)).negated()
        if self._accept("("):
            inner = self.expression(0, _deeper(level))
            if not self._accept(")"):
                raise self.invalid()
            return inner
        if self.offset == len(self._text):
            raise self.invalid("no operand")
        found = _OPERAND.match(self._text, self.offset, self.offset + 4 * MAX_LEXEME_BYTES)
        if found is None or found[0][0] == ":":
            raise self.invalid()
        self.offset, marks = found.end(), (found[2] or "").upper()
        weights = sum(1 << weight for weight, letter in enumerate(WEIGHTS) if letter in marks)
        return self._meaning(Word(unescaped(found[1]), "*" in marks, weights))


def words(query: Query | None) -> Iterator[Word]:
    """The operands, from left to right."""
    if isinstance(query, Operation):
        for part in with_pauses(query.parts):
            yield from words(part)
    elif query is not None:
        yield query


def written(query: Query | None) -> str:
    """The canonical text. Raises `ProgramLimitExceededError` or `StatementTooComplexError`."""
    text = "" if query is None else _written(query, 0, 0)
    if len(text) > MAX_BYTES and sum(len(word.lexeme.encode()) + 1 for word in words(query)) > MAX_BYTES:
        raise ProgramLimitExceededError("tsquery is too large")
    return text


def _written(query: Query, around: int, level: int) -> str:
    pause_if_due()
    if isinstance(query, Word):
        marks = "*" * query.is_prefix + "".join(WEIGHTS[each] for each in (3, 2, 1, 0) if query.weights >> each & 1)
        return quoted(query.lexeme) + (marks and f":{marks}")
    power = _POWERS[query.operator]
    if query.operator == NOT:
        return NOT + _written(query.parts[0], power, _deeper(level))
    level = _deeper(level) if power < around else level
    texts = [_written(query.parts[0], power, level)]
    for ordinal, part in enumerate(query.parts[1:]):
        if query.operator == PHRASE:  # Phrases are not associative.
            distance = query.distances[ordinal]
            texts += ("<->" if distance == 1 else f"<{distance}>", _written(part, power + 1, level))
        else:
            texts += (query.operator, _written(part, power, level))
    return f"( {' '.join(texts)} )" if power < around else " ".join(texts)


def send(text: str) -> bytes:
    """The number of nodes, 4 bytes; the nodes of a binary tree, each operator before its right and left operands."""
    query = parse(text)
    nodes = [] if query is None else list(_sent(query))
    return len(nodes).to_bytes(4) + b"".join(nodes)


def _sent(query: Query) -> Iterator[bytes]:
    pause_if_due()
    if isinstance(query, Word):
        yield bytes((1, query.weights, query.is_prefix)) + query.lexeme.encode() + b"\0"
        return
    operator = bytes((2, _CODES[query.operator]))
    if query.operator == NOT:
        yield operator
    for ordinal in reversed(range(len(query.parts))):
        if ordinal:
            yield operator + (query.distances[ordinal - 1].to_bytes(2) if query.operator == PHRASE else b"")
        yield from _sent(query.parts[ordinal])


def receive(data: bytes) -> str:
    """The inverse of `send`. Raises `SqlError`."""
    reader = Reader(data, "tsquery")
    nodes = [_received(reader) for _ in range(reader.number(4))]
    reader.end()
    stack: list[tuple[Part, int]] = []
    """Operands, each with a bound for its depth."""
    for node in with_pauses(nodes[::-1]):
        if isinstance(node, Word):
            stack.append((Part(node), 0))
        elif len(stack) < (1 if node[0] == NOT else 2):
            raise reader.invalid()
        elif node[0] == NOT:
            part, level = stack.pop()
            stack.append((part.negated(), _deeper(level)))
        else:
            (right, right_level), (left, level) = stack.pop(), stack.pop()
            is_chain = isinstance(left.query, Operation) and left.query.operator == node[0]
            level = max(level if is_chain else _deeper(level), _deeper(right_level))
            stack.append((left.joined(node[0], right, node[1]), level))
    if len(stack) > 1:
        raise reader.invalid()
    return written(stack[0][0].query) if stack else ""


def _received(reader: Reader) -> Word | tuple[str, int]:
    kind, code = reader.number(1), reader.number(1)
    if kind == 1 and code < 1 << len(WEIGHTS):
        is_prefix = bool(reader.number(1))
        return Word(checked(reader.word()), is_prefix, code)
    operator = next((each for each, number in _CODES.items() if (kind, code) == (2, number)), None)
    if operator is None:
        raise reader.invalid()
    return operator, checked_distance(reader.number(2)) if operator == PHRASE else 1
