"""A read view: the state as of one raft index."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from itertools import chain, starmap
from operator import itemgetter
from typing import Any, Final

from mynode.base.ids import Term, Version
from mynode.base.pausing import pause_if_due
from mynode.mvcc.decoded import Decoder, Part
from mynode.mvcc.events import Feed
from mynode.mvcc.gaps import WORTH_NOTING, Gaps
from mynode.mvcc.keyspace import ROWS, is_of_table
from mynode.mvcc.lineage import Lineage
from mynode.storage.tree import FAN_OUT, Tree

_value_of: Final[Any] = itemgetter(1)


@dataclass(frozen=True, slots=True)
class ReadView:
    """An immutable state, readable for as long as somebody holds it. Deleted keys are not visible."""

    version: Version
    """The raft index of the last entry applied to it."""
    tree: Tree
    term: Term = field(default=0, repr=False, compare=False, kw_only=True)
    """The term of that entry; 0 if it is not known."""
    gaps: Gaps = field(default_factory=Gaps, repr=False, compare=False, kw_only=True)
    lineage: Lineage = field(default_factory=Lineage, repr=False, compare=False, kw_only=True)
    feed: Feed = field(default_factory=Feed, repr=False, compare=False, kw_only=True)
    """These three are shared by the views of one machine."""

    def get(self, key: bytes) -> bytes | None:
        """The value of `key`; None if there is none."""
        record = self.tree.get(key)
        return None if record is None else record[1]

    def scan(self, low: bytes, high: bytes | None, *, reverse: bool = False) -> Iterator[tuple[bytes, bytes]]:
        """Keys with low <= key < high (None: to the end) and their values, in key order."""
        for keys, values in self.scan_leaves(low, high, reverse=reverse):
            yield from zip(keys, values, strict=True)

    def few_items(self, low: bytes, high: bytes, most: int) -> list[tuple[bytes, bytes]] | None:
        """The items of `scan`, if they are at most so many and can be found quickly; otherwise None."""
        return self.tree.few_items(low, high, most)

    def rows_at(self, decoder: Decoder, keys: Sequence[bytes]) -> list[Any]:
        """`Decoder.rows_at` for one or more keys."""
        return decoder.rows_at(self.tree, keys)

    def records(self, low: bytes, high: bytes) -> dict[bytes, bytes]:
        """All that `scan` returns, at once."""
        return dict(chain.from_iterable(starmap(zip, self.scan_leaves(low, high))))

    def scan_leaves(
        self, low: bytes, high: bytes | None, *, reverse: bool = False, reads_long: bool = True
    ) -> Iterator[tuple[list[bytes], list[bytes]]]:
        """Like `scan`, but a leaf at a time: parallel lists, perhaps empty, which the caller must not change."""
        start, end = self._past_gap(low, high, reverse)
        if end is not None and end <= ROWS and not reverse:
            leaves = self.gaps.scan_catalog(self.tree, start, end)
        else:
            leaves = self.tree.scan_leaves(start, end, reverse=reverse, reads_long=reads_long)
        deleted, has_begun = 0, False
        for all_keys, records in leaves:
            keys, values = all_keys, list(map(_value_of, records))
            if not all(values):  # some are None or empty
                values = [value for value in values if value is not None]
            if len(values) < len(keys):
                deleted += len(keys) - len(values)
                keys = [key for key, (_, value) in zip(all_keys, records, strict=True) if value is not None]
            if not values and is_of_table(all_keys[0]):  # Callers pause only after rows, and millions may be deleted.
                pause_if_due()
            if values and not has_begun:
                has_begun = True
                if deleted >= WORTH_NOTING:
                    self._note_gap(low, high, keys, reverse)
            yield keys, values
        if not has_begun and deleted >= WORTH_NOTING:
            self._note_gap(low, high, (), reverse)

    def scan_parts(
        self, decoder: Decoder, low: bytes, high: bytes | None, first: int, *, reverse: bool
    ) -> Iterator[Part]:
        """Like `scan_leaves`, but with the rows that are kept in place of their values; see `Decoder.parts`."""
        start, end = self._past_gap(low, high, reverse)
        parts, empty = decoder.parts(self.tree.leaves(start, end, reverse=reverse), first, reverse=reverse), 0
        while (part := next(parts, None)) and not part[0]:
            empty += 1
            pause_if_due()
        if empty * FAN_OUT >= WORTH_NOTING:
            self._note_gap(low, high, part[0] if part else (), reverse)
        if part:
            yield part
            yield from parts

    def _past_gap(self, low: bytes, high: bytes | None, reverse: bool) -> tuple[bytes, bytes | None]:
        if not reverse:
            return self.gaps.end(self.tree, self.version, low, reverse=False), high
        return low, high and self.gaps.end(self.tree, self.version, high, reverse=True)

    def _note_gap(self, low: bytes, high: bytes | None, first_keys: Sequence[bytes], reverse: bool) -> None:
        start, end = (high, low) if reverse else (low, high)
        if first_keys:
            end = first_keys[0] + b"\0" if reverse else first_keys[0]
        if start is not None and end is not None:
            self.gaps.note(self.version, start, end, reverse=reverse)

    def newest_in(self, low: bytes, high: bytes | None) -> Version:
        """The newest version in the range, deletions included; 0 if nothing was ever there."""
        return self.tree.newest_in(low, high)

    def newest_exceeds(self, low: bytes, high: bytes | None, version: Version) -> bool:
        """Whether `newest_in` of the range is newer than `version`; reads fewer nodes than `newest_in`."""
        return self.tree.newest_exceeds(low, high, version)
