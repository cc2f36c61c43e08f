"""Bounds what the PostgreSQL clients of a node or a proxy keep in its memory.

At a node, this is what is left between two requests: an incomplete request, prepared statements, and portals with their
parameters. One request can have 134 MiB, so a thousand clients could fill the node's memory with incomplete requests.
A proxy also counts what is in transit between its clients and the nodes, and the journals of their transactions.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final, Protocol

import trio

from mynode.base.errors import QueryMemoryError
from mynode.base.limits import KIB, MAX_KEPT_BYTES, MIB

ENTRY_BYTES: Final = KIB
"""The approximate size of a statement or portal, without its text and parameters."""
_COUNTED_BYTES: Final = 128 * KIB
_CHECKS_PER_LIMIT: Final = 64


class _Named(Protocol):
    @property
    def kept_bytes(self) -> int: ...


@dataclass(slots=True, eq=False)
class Share:
    """The memory held for one client.

    Attributes:
        transit_bytes: returns what is on its way from or to the client.
        incomplete_bytes: the request that has not arrived completely.
        named: the client's statements and portals.
        named_bytes: their size, as of the last `count`.
        is_too_large: whether `scope` has been cancelled for that.
    """

    scope: trio.CancelScope
    memory: KeptMemory
    transit_bytes: Callable[[], int] = int
    incomplete_bytes: int = 0
    named: Sequence[Mapping[str, _Named]] = ()
    named_bytes: int = 0
    is_too_large: bool = False
    _new_bytes: int = 0

    def add(self, new: _Named) -> None:
        """Note a new statement or portal. Removed ones are subtracted from time to time."""
        self._new_bytes += new.kept_bytes
        if self._new_bytes > _COUNTED_BYTES:
            self._new_bytes = 0
            self.count()
            self.memory.check()

    def count(self) -> None:
        """Update `named_bytes`."""
        self.named_bytes = sum([each.kept_bytes for kind in self.named for each in kind.values()])


class KeptMemory:
    """The shares of all clients. If they are too large together, the connection with the largest one is closed.

    The most that one client has in transit does not count, so that a result with the largest rows can always be read.

    Args:
        common_bytes: returns what else counts, but has a lower limit of its own.
    """

    def __init__(self, limit_bytes: int = MAX_KEPT_BYTES, common_bytes: Callable[[], int] = int) -> None:
        self._limit_bytes, self._common_bytes = limit_bytes, common_bytes
        self._unchecked_bytes = 0
        self._shares: set[Share] = set()

    @contextmanager
    def share(self) -> Iterator[Share]:
        """The share of a new client, until the end of the block. Raises `QueryMemoryError` if it becomes too large."""
        with trio.CancelScope() as scope:
            share = Share(scope, self)
            self._shares.add(share)
            try:
                yield share
            finally:
                self._shares.discard(share)
        if scope.cancelled_caught:
            raise QueryMemoryError(
                f"the clients keep more than {self._limit_bytes // MIB} MiB in memory, and this one keeps the most",
                hint="Close unused prepared statements, send smaller requests, and read results and notifications.",
            )

    def check(self) -> None:
        """Call this when a share has grown."""
        self._unchecked_bytes = 0
        while self._shares:
            transit = {share: share.transit_bytes() for share in self._shares}
            sizes = {share: size + share.incomplete_bytes + share.named_bytes for share, size in transit.items()}
            if sum(sizes.values()) - max(transit.values()) + self._common_bytes() <= self._limit_bytes:
                return
            self._shares.discard(largest := max(sizes, key=sizes.__getitem__))
            largest.is_too_large = True
            largest.scope.cancel()

    def note_transit(self, size_bytes: int) -> None:
        """So much more is in transit. Most of it leaves at once, so this checks only now and then."""
        self._unchecked_bytes += size_bytes
        if self._unchecked_bytes > self._limit_bytes // _CHECKS_PER_LIMIT:
            self.check()

    def used_bytes(self) -> int:
        """All that counts, for operators."""
        shares = (share.transit_bytes() + share.incomplete_bytes + share.named_bytes for share in self._shares)
        return sum(shares) + self._common_bytes()
