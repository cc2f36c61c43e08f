"""Sends a row with a long value in pieces, so that it is never copied whole and other tasks can run."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from functools import partial
from itertools import chain
from typing import Final, TypeAlias

import trio

from mynode.base.limits import PORTION
from mynode.base.pausing import with_pauses
from mynode.loop.driver import in_task
from mynode.server.postgres.exchange import Exchange
from mynode.server.postgres.long_work import in_turns
from mynode.session.api import Row, Value
from mynode.values.documents import Json, Jsonb
from mynode.values.output import Encode, text_of
from mynode.values.portions import portions

_PIECE: Final = 4 * PORTION
Pieces: TypeAlias = Callable[[], Iterable[bytes]]
"""Encodes something anew at each call. A message begins with its length, so its body is encoded twice."""


def encoded(encoders: Sequence[Encode], row: Row) -> list[Pieces | None]:
    """The values of the row; None is NULL. Pieces of text end between two characters."""
    pairs = zip(encoders, row, strict=True)
    return [None if value is None else partial(_pieces, encode, value) for encode, value in pairs]


def _pieces(encode: Encode, value: Value) -> Iterable[bytes]:
    if isinstance(value, (Json, Jsonb)):  # The empty document stands for the prefix of binary JSONB.
        return chain((encode(type(value)("")),), map(str.encode, portions(value.text, _PIECE)))
    if type(value) is str and encode in (text_of, str.encode):
        return map(encode, portions(value, _PIECE))
    if isinstance(value, bytes) and value:
        parts = enumerate(map(encode, portions(value, _PIECE)))
        return (part.removeprefix(b"\\x") if number and encode is text_of else part for number, part in parts)
    return (encode(value),)


def length_of(pieces: Pieces) -> int:
    """The number of bytes. Can pause."""
    return sum(map(len, with_pauses(pieces())))


def with_lengths(values: Sequence[Pieces | None]) -> Pieces:
    """The body of a message with a row, which is also a row of a binary COPY. Can pause."""
    lengths = [-1 if pieces is None else length_of(pieces) for pieces in values]

    def body() -> Iterator[bytes]:
        yield len(values).to_bytes(2, "big")
        for length, pieces in zip(lengths, values, strict=True):
            yield length.to_bytes(4, "big", signed=True)
            yield from () if pieces is None else pieces()

    return body


async def send_long(exchange: Exchange, kind: bytes, prepare: Callable[[], Pieces]) -> None:
    """Send a message of this kind. If encoding its body raises, nothing of it has been sent."""
    body = await in_turns(_PIECE, prepare)
    length = await in_turns(_PIECE, partial(length_of, body))
    exchange.replies += kind + (4 + length).to_bytes(4, "big")
    for piece in body():
        exchange.replies += piece
        await exchange.flush_if_large()
        await in_task(trio.lowlevel.checkpoint)
