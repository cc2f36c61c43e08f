"""The history: overwritten and deleted values, from which `AS OF SYSTEM TIME` reads older versions.

The tree holds, besides the records themselves:

| key                       | value                                                                               |
|---------------------------|-------------------------------------------------------------------------------------|
| f1 version key            | what entry `version` overwrote or deleted at `key`: the old version, the old value  |
| f0 03                     | the horizon: versions before this one cannot be read                                |
| f0 04 time                | a sample: the first version of this time or later, in ms since 1970                 |

Versions and times are 8 bytes big endian. All of this is replicated state, changed only by applying entries. So every
node that has version v gives the same answers about it, restarted or not.

**Reading version v.** If a key's record is of version v or older, it had this value at v. Otherwise, its value at v is
the one that was replaced first after v. If that value is itself newer than v, or if nothing was replaced after v, the
key did not exist. For example, `a` is inserted by entry 10, updated by entry 20 and deleted by entry 30:

| after entry | record of a | history                       | value at version 15                                  |
|-------------|-------------|-------------------------------|------------------------------------------------------|
| 20          | 20, "y"     | 20: (10, "x")                 | "x": entry 20 has replaced it                        |
| 30          | 30, deleted | 20: (10, "x"), 30: (20, "y")  | "x": it was replaced first after version 15          |

At version 5, `a` did not exist, because even "x" is newer. An insertion replaces nothing, so it adds nothing to the
history.

Invariants:

- The history of all versions since the watermark and the horizon is complete, so they can be read.
- The oldest records are removed first: those before the watermark, and then, if there are too many, the next oldest.
  The horizon moves with them.
- Removal depends only on the log's entries. Once there are too many records, each entry removes at least as many as it
  adds.
- The times and versions of samples rise together. A time t stands for all versions before the first sample after t.
  Going by the times of the entries, none of these is newer than t by more than `limits.TIME_SAMPLE_MS`.

**When clocks are set back**, so are the times of entries (`Entry.time_ms`). Samples with a later time than the newest
entry must be wrong, and are removed. Whatever happened while the clocks were wrong then counts as older than the moment
at which they were corrected. For example, the clocks are an hour fast from 10:00:05 to 10:00:20:

| version | entry's time | samples afterwards              | AS OF 10:00:10                                          |
|---------|--------------|---------------------------------|---------------------------------------------------------|
| 7       | 10:00:00     | 10:00:00 = 7                    |                                                         |
| 8       | 11:00:08     | 10:00:00 = 7, 11:00:08 = 8      | finds 7: the next sample, of 11:00:08, begins with 8    |
| 9       | 10:00:20     | 10:00:00 = 7, 10:00:20 = 9      | finds 8, which was indeed the newest at 10:00:10        |
"""

from __future__ import annotations

from collections.abc import Generator, Iterator
from dataclasses import dataclass
from typing import Final

from mynode.base.ids import Version
from mynode.base.invariant import invariant
from mynode.base.limits import (
    APPLY_STEP_WRITES,
    HISTORY_RECORDS,
    HISTORY_VALUE_BYTES,
    TIME_SAMPLE_MS,
    TOMBSTONES_PER_ENTRY,
)
from mynode.base.pausing import pause_if_due
from mynode.mvcc import keyspace
from mynode.mvcc.decoded import Decoder, Run
from mynode.mvcc.view import ReadView
from mynode.storage.tree import Tree, TreeEditor, TreeReader

_HISTORY: Final = keyspace.HISTORY
_HISTORY_END: Final = b"\xf2"
HORIZON_KEY: Final = keyspace.MACHINE + b"\x03"
_TIMES: Final = keyspace.MACHINE + b"\x04"
_TIMES_END: Final = keyspace.MACHINE + b"\x05"
_NUMBER_BYTES: Final = 8
_KEY_AT: Final = len(_HISTORY) + _NUMBER_BYTES


class History:
    """Writes the history while entries are applied, and removes records that are too old or over the limit.

    Attributes:
        horizon: versions before this one cannot be read.
        limit: how many records may be kept. If it is lowered, each entry removes a part of the excess.

    Invariant (`check_invariants`): the content is what `History(tree)` would read from the newest tree.
    """

    __slots__ = ("_first", "_last_time_ms", "_records", "_replaced_now", "horizon", "limit")

    def __init__(self, tree: Tree, *, limit: int = HISTORY_RECORDS) -> None:
        self.limit = limit
        self._records = sum(len(keys) for keys, _ in tree.scan_leaves(_HISTORY, _HISTORY_END))
        self._first = _first(tree)
        self.horizon = horizon(tree)
        last = next(tree.scan(_TIMES, _TIMES_END, reverse=True), None)
        self._last_time_ms = 0 if last is None else _number(last[0][len(_TIMES) :])
        self._replaced_now = 0

    def __len__(self) -> int:
        return self._records

    def keep(self, editor: TreeEditor, key: bytes, version: Version) -> None:
        """Entry `version` is about to write `key`: keep the value that it replaces."""
        replaced_version, value = editor.get(key) or (0, None)
        if value is None:
            return
        if len(value) > HISTORY_VALUE_BYTES:
            self._set_horizon(editor, version, version)
            return
        history_key = _HISTORY + _bytes(version) + key
        editor.put(history_key, version, _bytes(replaced_version) + value)
        if self._first is None:
            self._first = history_key
        self._records += 1
        self._replaced_now += 1

    def wants_sample(self, time_ms: int) -> bool:
        """Whether an entry of this time needs a sample: the last one is old enough, or the clocks were set back."""
        return time_ms > 0 and abs(time_ms - self._last_time_ms) >= TIME_SAMPLE_MS

    def sample(
        self, editor: TreeEditor, version: Version, time_ms: int, watermark: Version
    ) -> Generator[None, None, None]:
        """Add a sample for entry `version`, if `wants_sample`. Pauses if many samples have to be removed."""
        newest = _TIMES + _bytes(time_ms)
        if time_ms < self._last_time_ms:
            yield from self._forget_after(editor, newest)
        editor.put(newest, version, _bytes(version))
        self._last_time_ms = time_ms
        for _ in range(2):
            # The newest sample stays, however old it is: after a restart it tells when the next one is due.
            first = editor.first_key(_TIMES)
            sample = None if first is None or first >= newest else editor.get(first)
            if first is not None and sample is not None and sample[0] < watermark:
                editor.remove(first)

    def _forget_after(self, editor: TreeEditor, sample: bytes) -> Generator[None, None, None]:
        removed = 0
        while (later := editor.first_key(sample + b"\0")) is not None and later < _TIMES_END:
            editor.remove(later)
            removed += 1
            if removed % APPLY_STEP_WRITES == 0:
                yield

    def collect(self, editor: TreeEditor, version: Version, watermark: Version) -> Generator[None, None, None]:
        """After entry `version`, remove some of the records that are too old or over the limit. May pause."""
        left = max(TOMBSTONES_PER_ENTRY, 2 * self._replaced_now)
        self._replaced_now = 0
        new_horizon = 0
        while left and self._first is not None:
            replaced = _number(self._first[len(_HISTORY) : _KEY_AT])
            if replaced > watermark:
                if self._records <= self.limit:
                    break
                new_horizon = replaced
            editor.remove(self._first)
            self._first = _first(editor)
            self._records -= 1
            left -= 1
            if left % APPLY_STEP_WRITES == 0:
                yield
        if new_horizon > self.horizon:
            self._set_horizon(editor, version, new_horizon)

    def _set_horizon(self, editor: TreeEditor, version: Version, horizon: Version) -> None:
        self.horizon = horizon
        editor.put(HORIZON_KEY, version, _bytes(horizon))

    def check_invariants(self, tree: Tree) -> None:
        """Compare this object with one that is rebuilt from the tree."""
        anew = History(tree, limit=self.limit)
        invariant(self._records == anew._records, "the number of records in the history is right")
        invariant(self.horizon == anew.horizon, "the horizon matches the tree")
        invariant(self._first == anew._first, "the oldest record of the history is known")
        invariant(self._last_time_ms == anew._last_time_ms, "the newest time sample is known")


def _first(tree: TreeReader) -> bytes | None:
    """The key of the oldest record in the history."""
    key = tree.first_key(_HISTORY)
    return None if key is None or key >= _HISTORY_END else key


def horizon(tree: TreeReader) -> Version:
    """Versions before this one cannot be read. Nor can versions before the watermark (`mvcc.retention`)."""
    record = tree.get(HORIZON_KEY)
    return 0 if record is None or record[1] is None else _number(record[1])


def version_at(view: ReadView, time_ms: int) -> Version | None:
    """The newest version at that time, in ms since 1970; None if the samples in the view do not go back that far."""
    oldest = next(view.tree.scan(_TIMES, _TIMES_END), None)
    if oldest is None or _number(oldest[0][len(_TIMES) :]) > time_ms:
        return None
    later = next(view.tree.scan(_TIMES + _bytes(time_ms + 1), _TIMES_END), None)
    return view.version if later is None else later[1][0] - 1


@dataclass(frozen=True, slots=True)
class HistoricView(ReadView):
    """A view of an older version, made from a newer tree and its history.

    Attributes:
        replaced: the version and value that each key had at `version`, for all keys overwritten or deleted since; the
            value is None if the key did not exist.
    """

    replaced: dict[bytes, tuple[Version, bytes | None]]

    def get(self, key: bytes) -> bytes | None:
        """The value of a key at this version; None if there was none."""
        record = self.tree.get(key)
        return None if record is None else self.record_at(key, record)[1]

    def scan_leaves(
        self, low: bytes, high: bytes | None, *, reverse: bool = False
    ) -> Iterator[tuple[list[bytes], list[bytes]]]:
        """Like `Tree.scan_leaves`, at this version."""
        for keys, records in self.tree.scan_leaves(low, high, reverse=reverse):
            found = [(key, self.record_at(key, record)[1]) for key, record in zip(keys, records, strict=True)]
            yield [key for key, value in found if value is not None], [value for _, value in found if value is not None]

    def scan_decoded(self, decoder: Decoder, low: bytes, high: bytes | None, *, reverse: bool) -> Iterator[Run]:
        """Like `scan_leaves`, but with decoded values. The rows that the decoder keeps are too new for this view."""
        return ((keys, decoder.decode(values)) for keys, values in self.scan_leaves(low, high, reverse=reverse))

    def newest_in(self, low: bytes, high: bytes | None) -> Version:
        """The newest version of a record in the range, up to this version; 0 without records."""
        return max((self.record_at(key, record)[0] for key, record in self.tree.scan(low, high)), default=0)

    def newest_exceeds(self, low: bytes, high: bytes | None, version: Version) -> bool:
        """Whether the range has a record that is newer than `version`, up to this version."""
        return self.newest_in(low, high) > version

    def record_at(self, key: bytes, record: tuple[Version, bytes | None]) -> tuple[Version, bytes | None]:
        """The record of `key` at `version`, given its record now; (0, None) if the key did not exist."""
        if record[0] <= self.version:
            return record
        return self.replaced.get(key, _ABSENT)


_ABSENT: Final[tuple[Version, bytes | None]] = (0, None)


def historic_view(view: ReadView, version: Version) -> HistoricView:
    """The view of an older version, which must be neither before the watermark nor before the horizon."""
    replaced: dict[bytes, tuple[Version, bytes | None]] = {}
    leaves = view.tree.scan_leaves(_HISTORY + _bytes(version + 1), _HISTORY_END)
    for keys, records in leaves:
        pause_if_due()
        for history_key, (_, value) in zip(keys, records, strict=True):
            key = history_key[_KEY_AT:]
            if value is not None and key not in replaced:
                before = _number(value[:_NUMBER_BYTES])
                replaced[key] = (before, value[_NUMBER_BYTES:]) if before <= version else _ABSENT
    return HistoricView(version, view.tree, replaced)


def _bytes(number: int) -> bytes:
    return number.to_bytes(_NUMBER_BYTES, "big")


def _number(encoded: bytes) -> int:
    return int.from_bytes(encoded, "big")
