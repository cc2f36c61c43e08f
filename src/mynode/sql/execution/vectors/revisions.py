"""The decoded columns of a stretch, and how they follow its writes.

A column is kept with the version at which it was read, and with the keys of its rows. A scan of another version, newer
or older, asks `mvcc.lineage` which keys may differ, reads only these, and splices them in. The cache then has that
version. A transaction's own writes are spliced in likewise, but the result is not kept.

    kept at version 7     keys  a b c d       column  10 20 30 40
    written since         b = 21, c deleted, e = 50
    kept at version 9     keys  a b d e       column  10 21 40 50

Each column has its own version, so a scan pays only for the columns that it uses. Writers pay nothing.

Invariant: a column has one value for each key of its `Layout`, and both are those of the stretch at `Layout.version`.
"""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping, Sequence
from functools import cache
from itertools import chain, compress, islice
from typing import Final

import numpy as np

from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.base.limits import DECODED_COLUMNS_BYTES, MIB
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.mvcc.stretches import COLUMN_CACHE, Stretch
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.sql.execution.vectors.columns import Array, Objects, Vector, concatenated, only_nulls

type Decode = Callable[[Iterable[bytes], Sequence[Hashable], Transaction], Iterator[Sequence[Vector]]]
"""Decodes the columns with these names from records that the transaction has read, a portion at a time."""

DECODED_ROW_US: Final = 0.8
"""The approximate cost of scanning a row that is not in the cache."""
DECODED_BYTE_US: Final = 0.003
"""That of each of its bytes, if the row is long."""
_CHANGE_US: Final = 20.0
"""That of finding a changed row and its place."""
_STRETCH_US: Final = 400
"""That of splicing, however few rows have changed."""
_LEAF_US: Final = 30
"""That of a changed leaf, in which one row or all may have changed."""
_FEW_CHANGES: Final = 64
_FEW_VALUES: Final = 15
_STRETCH_BYTES: Final = 16 * MIB
_STRETCHES_IN_CACHE: Final = 8


class Keys:
    """Ascending keys, in little memory."""

    __slots__ = ("_data", "_starts", "_width")

    def __init__(self, data: bytes, lengths: Array | int) -> None:
        if not isinstance(lengths, int) and len(lengths) and lengths.min() == lengths.max():
            lengths = int(lengths[0])
        self._data, self._width = data, lengths if isinstance(lengths, int) else 0
        """The length of each key, if all have the same."""
        self._starts: Sequence[int] = (
            range(0, len(data) + 1, lengths)
            if isinstance(lengths, int)
            else memoryview(np.concatenate([[0], lengths.cumsum()]).astype(np.uint32))
        )

    @staticmethod
    def of(keys: Sequence[bytes]) -> Keys:
        """These keys."""
        return Keys(b"".join(keys), _lengths(keys))

    def __len__(self) -> int:
        return len(self._starts) - 1

    def __getitem__(self, position: int) -> bytes:
        return self._data[self._starts[position] : self._starts[position + 1]]

    @property
    def size_bytes(self) -> int:
        """The memory that they take."""
        return len(self._data) + (0 if self._width else 4 * len(self))

    def between(self, low: bytes, high: bytes) -> range:
        """The positions of the keys with low <= key < high."""
        is_all = len(self) and low <= self[0] and self[len(self) - 1] < high
        return range(len(self)) if is_all else range(bisect_left(self, low), bisect_left(self, high))

    def find(self, keys: Sequence[bytes]) -> tuple[list[int], list[bool]]:
        """For each of these keys, how many smaller ones there are, and whether it is there."""
        if self._data and set(map(len, keys)) == {self._width}:
            own, wanted = (np.frombuffer(each, f"S{self._width}") for each in (self._data, b"".join(keys)))
            positions = own.searchsorted(wanted)
            return positions.tolist(), (own.take(positions, mode="clip") == wanted).tolist()
        found, count = [bisect_left(self, key) for key in with_pauses(keys)], len(self)
        return found, [at < count and self[at] == key for at, key in zip(found, keys, strict=True)]

    def spliced(self, fresh: Sequence[bytes], pieces: list[slice]) -> Keys:
        """These pieces of its keys followed by the `fresh` ones, each of which is a piece by itself."""
        data, starts, count = memoryview(self._data), self._starts, len(self)
        parts: list[bytes | memoryview] = [
            data[starts[each.start] : starts[each.stop]] if each.stop <= count else fresh[each.start - count]
            for each in pieces
        ]
        if self._width and set(map(len, fresh)) <= {self._width}:
            return Keys(b"".join(parts), self._width)
        lengths = np.concatenate([np.full(count, self._width) if self._width else np.diff(starts), _lengths(fresh)])
        return Keys(b"".join(parts), np.concatenate([lengths[each] for each in pieces]))


def _lengths(keys: Sequence[bytes]) -> Array:
    return np.fromiter(map(len, keys), np.intp, len(keys))


class Layout:
    """The keys of a stretch at a version. The version moves when a scan finds that another has the same rows."""

    __slots__ = ("keys", "version")

    def __init__(self, keys: Keys, version: Version) -> None:
        self.keys, self.version = keys, version


class Columns(Frozen):
    """Vectors by their names, for the rows of a layout."""

    layout: Layout
    vectors: Mapping[Hashable, Vector]

    def __len__(self) -> int:
        return len(self.layout.keys)


class _Column(Frozen):
    layout: Layout
    vector: Vector
    size_bytes: int


class _Content(Frozen):
    """What the cache has for a stretch. `layout` is the one that was used last."""

    layout: Layout | None
    columns: Mapping[Hashable, _Column]


_NOTHING: Final = _Content(None, {})


def most_bytes() -> int:
    """A stretch whose vectors are larger is returned in parts, and is not kept."""
    return max(_STRETCH_BYTES, min(COLUMN_CACHE.limit_bytes, DECODED_COLUMNS_BYTES) // _STRETCHES_IN_CACHE)


def united(portions: Sequence[Vector]) -> Vector:
    """One vector for the cache. If its values are few, those that several portions have are merged."""
    whole = concatenated(portions) if portions else only_nulls(0)
    return (_merged(whole) if len(portions) > 1 else whole).compact()


def _merged(vector: Vector) -> Vector:
    return vector.without_repeats() if isinstance(vector, Objects) and 2 * len(vector.values) < len(vector) else vector


def keep(stretch: Stretch, columns: Columns | None, began: int) -> bool:
    """Add columns to the stretch, or only put it into the cache. Returns whether there was room."""
    content: _Content = stretch.content or _NOTHING
    if columns is not None:
        layout, old = columns.layout, content.columns
        new = {
            name: _Column(layout, each, old[name].size_bytes if _is(old.get(name), each) else each.size_bytes)
            for name, each in columns.vectors.items()
        }
        content = _Content(layout, {**old, **new})
    layouts = [content.layout, *(each.layout for each in content.columns.values())]
    sizes = {id(each.keys): each.keys.size_bytes for each in layouts if each}
    size_bytes = sum(sizes.values()) + sum([each.size_bytes for each in content.columns.values()])
    return COLUMN_CACHE.keep(stretch, content, size_bytes, began)


def _is(column: _Column | None, vector: Vector) -> bool:
    return column is not None and column.vector is vector


def revising_us(stretch: Stretch, names: Iterable[Hashable], view: ReadView) -> float | None:
    """About how long `revised` takes; None unless the cache has all these columns. It reads no changed leaf."""
    content: _Content = stretch.content or _NOTHING
    found = list(map(content.columns.get, names))
    if content.layout is None or None in found:
        return None
    version = min([content.layout.version, *(each.layout.version for each in found if each)])
    if not view.tree.newest_exceeds(stretch.low, stretch.high, version):
        return 0
    return _STRETCH_US + _LEAF_US * len(view.tree.leaves_since(stretch.low, stretch.high, version))


def revised(
    stretch: Stretch, names: Iterable[Hashable], reader: Transaction, decode: Decode, began: int
) -> Columns | None:
    """Those of these columns that the cache has, as the reader sees them. The reader must have written nothing.

    Columns are left out if so many rows have changed that decoding all is faster. None if not even the keys remain.
    """
    content: _Content = stretch.content or _NOTHING
    if content.layout is None:
        return None
    groups: dict[Layout, dict[Hashable, Vector]] = {content.layout: {}}
    for name in names:
        if (column := content.columns.get(name)) is not None:
            groups.setdefault(column.layout, {})[name] = column.vector
    current: list[Columns] = []
    for layout, vectors in groups.items():
        old = Columns(layout, vectors)
        if (keys := _changed_keys(stretch, old, reader.view)) == []:
            layout.version = max(layout.version, reader.version)
            current.append(old)
        elif keys is not None and (new := _spliced(old, keys, reader, decode)) is not None:
            current.append(new)
        else:
            _abandon(stretch, layout, began)
    if not current:
        return None
    found = Columns(current[0].layout, {name: vector for each in current for name, vector in each.vectors.items()})
    if (len(groups) > 1 or found.layout is not content.layout) and not keep(stretch, found, began):
        stretch.forget()
    return found


def with_own_writes(columns: Columns, low: bytes, high: bytes, reader: Transaction, decode: Decode) -> Columns | None:
    """The columns with what the reader has written in this range. None if it has written too much there."""
    written = chain.from_iterable(keys for keys, _ in reader.writes.chunks(low, high) or ())
    if len(keys := list(islice(written, (most := _most_changes(columns)) + 1))) > most:
        return None
    return _spliced(columns, keys, reader, decode) if keys else columns


def _abandon(stretch: Stretch, layout: Layout, began: int) -> None:
    if (content := stretch.content) is not None:
        others = {name: each for name, each in content.columns.items() if each.layout is not layout}
        stretch.content = _Content(None if content.layout is layout else content.layout, others)
        keep(stretch, None, began)


def _most_changes(columns: Columns) -> int:
    """Up to so many changes, splicing is faster than decoding all rows."""
    size_bytes = sum([each.size_bytes for each in columns.vectors.values()])
    row_us = max(DECODED_ROW_US, DECODED_BYTE_US * size_bytes / max(1, len(columns)))
    return max(_FEW_CHANGES, int(len(columns) * row_us / (row_us + _CHANGE_US)))


def _changed_keys(stretch: Stretch, old: Columns, view: ReadView) -> list[bytes] | None:
    """At least the keys at which the view differs from the columns, in order. None if they are too many."""
    layout, most = old.layout, cache(lambda: _most_changes(old))
    if (version := layout.version) == view.version:
        return []
    is_ahead, since = version < view.version and type(view) is ReadView, min(version, view.version)
    if (tree := view.tree if is_ahead else view.lineage.newest()) is None:
        return None
    changed: set[bytes] = set()
    for keys in tree.keys_since(stretch.low, stretch.high, since):
        pause_if_due()
        changed.update(keys)
        if len(changed) > most():
            return None
    for low, high in view.lineage.erased_since(since, stretch.low, stretch.high):
        kept = set(map(layout.keys.__getitem__, with_pauses(layout.keys.between(low, high))))
        seen = {key for keys, _ in with_pauses(view.scan_leaves(low, high, reads_long=False)) for key in keys}
        changed |= kept - seen if is_ahead else kept | seen  # A view's own tree has the versions of all its rows.
        if len(changed) > most():
            return None
    return sorted(changed)


def _spliced(old: Columns, keys: Sequence[bytes], reader: Transaction, decode: Decode) -> Columns | None:
    """The columns with the rows that the reader has at these keys, which ascend. None if these rows are too large."""
    positions, were_there = old.layout.keys.find(keys)
    are_there: list[bool] = []

    def records() -> Iterator[bytes]:
        for key in with_pauses(keys):
            are_there.append((record := reader.read_again(key)) is not None)
            if record is not None:
                yield record

    names, portions, size_bytes = list(old.vectors), [], 0
    for portion in decode(records(), names, reader):
        portions.append([each.compact() for each in portion])
        if (size_bytes := size_bytes + sum([each.size_bytes for each in portions[-1]])) > most_bytes():
            return None
    pieces, all_keys = _pieces(len(old), positions, were_there, are_there), old.layout.keys
    if are_there != were_there:
        all_keys = all_keys.spliced(list(compress(keys, are_there)), pieces)
    vectors = {
        name: _vector(old.vectors[name], [each[at] for each in portions], pieces) for at, name in enumerate(names)
    }
    return Columns(Layout(all_keys, reader.version), vectors)


def _pieces(
    length: int, positions: Sequence[int], were_there: Sequence[bool], are_there: Sequence[bool]
) -> list[slice]:
    """The rows afterwards, among the old rows followed by those that were read."""
    pieces, done, fresh = list[slice](), 0, length
    for position, was_there, is_there in zip(positions, were_there, are_there, strict=True):
        if done < position:
            pieces.append(slice(done, position))
        if is_there:
            pieces.append(slice(fresh, fresh + 1))
        done, fresh = position + was_there, fresh + is_there
    return [*pieces, slice(done, length)]


def _vector(old: Vector, fresh: Sequence[Vector], pieces: list[slice]) -> Vector:
    """Fresh rows repeat values that the old ones have. These are merged each time that the values have doubled."""
    pause_if_due()
    new = concatenated([old, *fresh] if len(old) or not fresh else fresh).take(pieces)
    before, after = (len(each.values) if isinstance(each, Objects) else 0 for each in (old, new))
    return (_merged(new) if after.bit_length() > max(before, _FEW_VALUES).bit_length() else new).compact()
