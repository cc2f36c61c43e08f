"""Makes the columns of a stretch that has changed from those that the cache had for it before.

Most columns are simply decoded again after a write. But a row with an embedding is long, and reading it takes a hundred
times as long as computing its distance. So for such a scan, the cache also knows which version of which key each row is
(`Origins`), and keeps the columns after their stretch has changed. The next scan reads only the rows that differ.

Invariant: in the views of one state machine, a key and a version determine a record. So a kept row is right for every
such view that has this version of its key, however old or new the view is. A transaction's own writes have no version.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence, Set
from itertools import chain, compress, count, repeat
from typing import Any, Final

import numpy as np

from mynode.base.invariant import unreachable
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.mvcc.stretches import COLUMN_CACHE, Stretch
from mynode.sql.execution.vectors.columns import Array, Vector, concatenated
from mynode.storage.nodes import Record, version_of

type Decode = Callable[[Iterable[bytes], Sequence[Hashable]], Iterator[Sequence[Vector]]]
"""Decodes the columns with these names from records, a portion at a time."""

_OWN: Final = -1
"""In place of a version, for a row that the transaction has written."""
_MOST_OWN_WRITES: Final = 4_096
_KEY_BYTES: Final = 60


class Origins:
    """The key and the version of each row of a stretch, as an item of the cache."""

    def __init__(self, keys: list[bytes], records: Sequence[Record]) -> None:
        are_rows = [value is not None for _, value in records]
        self.keys = list(compress(keys, are_rows))
        self.versions: Array = np.fromiter(map(version_of, compress(records, are_rows)), np.int64, len(self.keys))
        self.size_bytes = sum(map(len, self.keys)) + _KEY_BYTES * len(self.keys)

    @staticmethod
    def of(stretch: Stretch) -> Origins | None:
        """Those of the rows that its reader sees. No long value is read. None if the reader has written very many."""
        keys: list[bytes] = []
        records: list[Record] = []
        for leaf_keys, leaf in stretch.reader.view.tree.scan_leaves(stretch.low, stretch.high, reads_long=False):
            keys += leaf_keys
            records += leaf
        own: dict[bytes, Record] = {}
        for written, values in stretch.reader.writes.chunks(stretch.low, stretch.high) or ():
            own.update(
                (key, (_OWN, None if value is None else b"")) for key, value in zip(written, values, strict=True)
            )
            if len(own) > _MOST_OWN_WRITES:
                return None
        if not own:
            return Origins(keys, records)
        merged = dict(zip(keys, records, strict=True)) | own
        return Origins(keys := sorted(merged), list(map(merged.__getitem__, keys)))


def revised(
    stretch: Stretch, wanted: Set[Hashable], known: Set[Hashable], decode: Decode, most_bytes: int
) -> dict[Hashable, Any] | None:
    """The columns of the stretch by their names, and its `Origins`. None if it has to be read as a whole.

    Args:
        wanted, known: the names of the columns that the scan needs, and of all that the table has now. Those that other
            scans have needed are carried along.
        most_bytes: the limit for the rows that are new.
    """
    earlier = [items for items in COLUMN_CACHE.find_earlier(stretch) if wanted <= items.keys()]
    if not earlier or (origins := Origins.of(stretch)) is None:
        return None
    names = [name for name in known if all(name in items for items in earlier)]
    places = _places(origins, [items[Origins] for items in earlier])
    new = np.flatnonzero(places < 0)
    places[new] = sum(len(items[Origins].keys) for items in earlier) + np.arange(len(new))
    parts: list[Mapping[Hashable, Vector]] = [*earlier]
    read, size_bytes = stretch.reader.read_again, 0
    records = (read(origins.keys[at]) or unreachable("the row exists") for at in with_pauses(new.tolist()))
    for vectors in decode(records, names):
        if (size_bytes := size_bytes + sum(each.size_bytes for each in vectors)) > most_bytes:
            return None
        parts.append(dict(zip(names, vectors, strict=True)))
    pause_if_due()
    columns = {name: concatenated([each[name] for each in parts]).take(places).compact() for name in names}
    return {**columns, Origins: origins}


def _places(origins: Origins, earlier: Sequence[Origins]) -> Array:
    """For each row, its ordinal among all earlier rows; -1 if it is not among them."""
    ordinals = dict(zip(chain.from_iterable(each.keys for each in earlier), count()))
    places = np.fromiter(map(ordinals.get, origins.keys, repeat(-1)), np.intp, len(origins.keys))
    versions = np.concatenate([each.versions for each in earlier])
    return np.where(versions.take(places) == origins.versions, places, -1)
