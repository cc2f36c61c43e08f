"""Bounds what the PostgreSQL clients of a node keep in its memory without running a statement.

This is what is left between two requests: an incomplete request, prepared statements, and portals with their
parameters. One request can have 134 MiB, so a thousand clients could fill the node's memory with incomplete requests.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Final, Protocol

import trio

from mynode.base.errors import QueryMemoryError
from mynode.base.limits import KIB, MAX_KEPT_BYTES, MIB

ENTRY_BYTES: Final = KIB
"""The approximate size of a statement or portal, without its text and parameters."""
_COUNTED_BYTES: Final = 128 * KIB


class _Named(Protocol):
    @property
    def kept_bytes(self) -> int: ...


@dataclass(slots=True, eq=False)
class Share:
    """The memory held for one client.

    Attributes:
        incomplete_bytes: the request that has not arrived completely.
        named: the client's statements and portals.
        named_bytes: their size, as of the last `count`.
    """

    scope: trio.CancelScope
    memory: KeptMemory
    incomplete_bytes: int = 0
    named: Sequence[Mapping[str, _Named]] = ()
    named_bytes: int = 0
    _new_bytes: int = 0

    @property
    def total_bytes(self) -> int:
        """The total."""
        return self.incomplete_bytes + self.named_bytes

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
    """The shares of all clients. If they are too large together, the connection with the largest one is closed."""

    def __init__(self, limit_bytes: int = MAX_KEPT_BYTES) -> None:
        self._limit_bytes = limit_bytes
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
                f"the clients of this node keep more than {self._limit_bytes // MIB} MiB, and this one keeps the most",
                hint="Close prepared statements that you no longer need, and send smaller requests.",
            )

    def check(self) -> None:
        """Call this when a share has grown."""
        if sum([share.total_bytes for share in self._shares]) > self._limit_bytes:
            largest = max(self._shares, key=lambda share: share.total_bytes)
            self._shares.discard(largest)
            largest.scope.cancel()
