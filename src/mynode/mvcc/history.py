"""The history: overwritten and deleted values, from which `AS OF SYSTEM TIME` reads older versions.

The tree holds, besides the records themselves:

| key                       | record                                                                              |
|---------------------------|-------------------------------------------------------------------------------------|
| f1 version key            | the record that entry `version` replaced at `key`, with its own version             |
| f0 03                     | the horizon: users cannot ask for older versions, whatever the watermark is         |
| f0 04 time                | a sample: the first version of this time or later, in ms since 1970                 |

Versions and times are 8 bytes big endian. All of this is replicated state, changed only by applying entries. So every
node that has version v gives the same answers about it, restarted or not.

**Reading version v.** A record's version names the entry that wrote it, and so the place in the history of the record
before it. A reader follows this chain until it finds a record of version v or older. If the chain ends first, the key
did not exist. For example, `a` is inserted by entry 10, updated by entry 20 and deleted by entry 30:

| after entry | record of a | history                       | value at version 15                                  |
|-------------|-------------|-------------------------------|------------------------------------------------------|
| 20          | 20, "y"     | 20: (10, "x")                 | "x", in one step                                     |
| 30          | 30, deleted | 20: (10, "x"), 30: (20, "y")  | "x", in two steps                                    |

At version 5, `a` did not exist, because entry 10 replaced nothing. The history is ordered by version and not by key, so
that it grows at one end and expires at the other, by whole leaves. A long value stays in its pages when it enters the
history. `Chains` skips the middle of long chains. Entries up to `Retention.since` wrote their history in another form
(`mvcc.trickle`), so all readers go through `historic_view`, which knows both.

Invariants:

- The history of all versions since the watermark and the horizon is complete, so they can be read.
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

from collections.abc import Generator, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any, Final

from mynode.base.ids import Version
from mynode.base.limits import APPLY_STEP_WRITES, TIME_SAMPLE_MS
from mynode.base.pausing import pause_if_due
from mynode.mvcc import keyspace
from mynode.mvcc.decoded import Decoder, Part
from mynode.mvcc.retention import retention_of
from mynode.mvcc.view import ReadView
from mynode.storage.nodes import Record
from mynode.storage.tree import Tree, TreeEditor, TreeReader

HISTORY_END: Final = b"\xf2"
HORIZON_KEY: Final = keyspace.MACHINE + b"\x03"
TIMES: Final = keyspace.MACHINE + b"\x04"
TIMES_END: Final = keyspace.MACHINE + b"\x05"
NUMBER_BYTES: Final = 8
KEY_AT: Final = len(keyspace.HISTORY) + NUMBER_BYTES
_ABSENT: Final[Record] = (0, None)
_LONG_CHAIN: Final = 4
_MOST_NOTED: Final = 100_000
"""How many keys a view remembers the oldest links of. They take about 10 MB."""


def history_key(version: Version, key: bytes = b"") -> bytes:
    """Where the record is kept that entry `version` replaced at `key`; without a key, where that entry's begin."""
    return keyspace.HISTORY + encode_number(version) + key


class Samples:
    """Writes the samples of time while entries are applied.

    Invariant: `last_time_ms` is the time of the newest sample in the tree.
    """

    __slots__ = ("last_time_ms",)

    def __init__(self, tree: Tree) -> None:
        last = next(tree.scan(TIMES, TIMES_END, reverse=True), None)
        self.last_time_ms = 0 if last is None else decode_number(last[0][len(TIMES) :])

    def is_due(self, time_ms: int) -> bool:
        """Whether an entry of this time needs a sample: the last one is old enough, or the clocks were set back."""
        return time_ms > 0 and abs(time_ms - self.last_time_ms) >= TIME_SAMPLE_MS

    def add(self, editor: TreeEditor, version: Version, time_ms: int) -> Generator[None, None, bytes]:
        """Add a sample for entry `version`, and return its key. Pauses if many samples have to be removed."""
        newest, removed = TIMES + encode_number(time_ms), 0
        while time_ms < self.last_time_ms and (later := editor.first_key(newest + b"\0")) and later < TIMES_END:
            editor.remove(later)
            removed += 1
            if removed % APPLY_STEP_WRITES == 0:
                yield
        editor.put(newest, version, encode_number(version))
        self.last_time_ms = time_ms
        return newest


def horizon(tree: TreeReader) -> Version:
    """Versions before this one cannot be read. Nor can versions before the watermark (`mvcc.retention`)."""
    record = tree.get(HORIZON_KEY)
    return 0 if record is None or record[1] is None else decode_number(record[1])


def oldest_version(view: ReadView) -> Version:
    """The oldest version that `AS OF SYSTEM TIME` can read."""
    return max(retention_of(view.tree).oldest_wanted(view.version), horizon(view.tree))


def is_complete(view: ReadView, version: Version) -> bool:
    """Whether the history has this version. It may, for an open transaction, although it has expired."""
    retention = retention_of(view.tree)
    has_no_gap = version >= horizon(view.tree) or 0 < retention.since <= version
    return has_no_gap and version >= retention.watermark(view.version)


def version_at(view: ReadView, time_ms: int) -> Version | None:
    """The newest version at that time, in ms since 1970; None if the samples in the view do not go back that far."""
    oldest = view.tree.first_key(TIMES)
    if oldest is None or not oldest.startswith(TIMES) or decode_number(oldest[len(TIMES) :]) > time_ms:
        return None
    later = next(view.tree.scan(TIMES + encode_number(time_ms + 1), TIMES_END), None)
    return view.version if later is None else later[1][0] - 1


@dataclass(frozen=True, slots=True)
class HistoricView(ReadView):
    """A view of an older version, made from a newer tree and its history.

    Attributes:
        chains: lead back to `version`, or to `Retention.since` if that is later.
        replaced: the record that each key had at `version`, for the keys that entries up to `since` have replaced.
    """

    chains: Chains = field(repr=False, compare=False)
    replaced: dict[bytes, Record]

    def get(self, key: bytes) -> bytes | None:
        """The value of a key at this version; None if there was none."""
        record = self.tree.get(key)
        return None if record is None else self.record_at(key, record)[1]

    def scan_leaves(
        self, low: bytes, high: bytes | None, *, reverse: bool = False, reads_long: bool = True
    ) -> Iterator[tuple[list[bytes], list[bytes]]]:
        """Like `Tree.scan_leaves`, at this version."""
        for keys, records in self.tree.scan_leaves(low, high, reverse=reverse, reads_long=reads_long):
            pause_if_due()
            found = [(key, self.record_at(key, record)[1]) for key, record in zip(keys, records, strict=True)]
            yield [key for key, value in found if value is not None], [value for _, value in found if value is not None]

    def few_items(self, low: bytes, high: bytes, most: int) -> None:
        """At an old version, nothing can be found quickly."""

    def rows_at(self, decoder: Decoder, keys: Sequence[bytes]) -> list[Any]:
        """At an old version, each key needs its own search."""
        return decoder.rows_by(self.get, keys)

    def scan_parts(
        self, decoder: Decoder, low: bytes, high: bytes | None, first: int, *, reverse: bool
    ) -> Iterator[Part]:
        """The parts of `scan_leaves`. The rows that the decoder keeps are too new for this view."""
        return ((keys, values, False) for keys, values in self.scan_leaves(low, high, reverse=reverse))

    def newest_in(self, low: bytes, high: bytes | None) -> Version:
        """The newest version of a record in the range, up to this version; 0 without records."""
        return max((self.record_at(key, record)[0] for key, record in self.tree.scan(low, high)), default=0)

    def newest_exceeds(self, low: bytes, high: bytes | None, version: Version) -> bool:
        """Whether the range has a record that is newer than `version`, up to this version."""
        return self.tree.newest_exceeds(low, high, version) and self.newest_in(low, high) > version

    def record_at(self, key: bytes, record: Record) -> Record:
        """The record of `key` at `version`, given its record now; (0, None) if the key did not exist."""
        if record[0] <= self.version:
            return record
        record = self.chains.follow(key, record)
        return record if record[0] <= self.version else self.replaced.get(key, _ABSENT)


class Chains:
    """Follows the chains of keys back to one version, without visiting all their links.

    A chain has a link for each write of its key, but only the oldest link after the version counts. Every record of
    the key in the history is a link, so a reader may jump to any that it can find. It finds them in two ways:

    - Neighbours are often written together. So it tries the entry at which the last chain has ended.
    - It reads the history forwards from the version, where the first record of a key is its oldest link. That search
      goes on by one leaf for each link of a long chain, so it never costs much more than it can save.

    A scan of a table therefore costs at most about one pass over the history, and usually far less.

    Invariant: for a key in `_oldest`, the entry with that version has put a record of the key into the history.
    """

    __slots__ = ("_last_end", "_next", "_oldest", "_tree", "_version")

    def __init__(self, tree: Tree, version: Version) -> None:
        self._tree = tree
        self._version = version
        self._last_end: Version = 0
        self._oldest: dict[bytes, Version] = {}
        self._next: dict[bytes, bytes] = {}
        """Where the search goes on, by table."""

    def follow(self, key: bytes, record: Record) -> Record:
        """The first record in the chain that is not newer than the version; (0, None) if the chain ends before."""
        steps, entry = 0, 0
        while record[0] > self._version:
            pause_if_due()
            if steps >= _LONG_CHAIN:
                self._search(key[: keyspace.TABLE_BYTES])
            jump = self._oldest.get(key) or (self._last_end if steps == 1 else 0)
            if 0 < jump < record[0] and (found := self._tree.get(history_key(jump, key), False)):
                entry, record = jump, found
            elif found := self._tree.get(history_key(record[0], key), False):
                entry, record = record[0], found
            else:
                record = _ABSENT
            steps += 1
        if steps > 1:
            self._last_end = entry
        if steps > _LONG_CHAIN:
            if len(self._oldest) >= _MOST_NOTED:  # The scan has passed most of these keys, and needs others now.
                self._oldest.clear()
            self._oldest[key] = entry
        return (self._tree.get(history_key(entry, key)) or _ABSENT) if entry and record[1] == b"" else record

    def _search(self, table: bytes) -> None:
        """Note the links in the next leaf, and skip what its last entry has replaced in other tables."""
        low = self._next.get(table) or history_key(self._version + 1, table)
        if low == HISTORY_END or len(self._oldest) >= _MOST_NOTED:
            return
        places, _ = next(self._tree.scan_leaves(low, HISTORY_END, reads_long=False), ([], []))
        for place in places:
            if place.startswith(table, KEY_AT):
                self._oldest.setdefault(place[KEY_AT:], _entry_of(place))
        if not places:
            self._next[table] = HISTORY_END
        elif (last := places[-1]).startswith(table, KEY_AT):
            self._next[table] = last + b"\0"
        else:
            self._next[table] = history_key(_entry_of(last) + (last[KEY_AT:] > table), table)


def _entry_of(place: bytes) -> Version:
    return decode_number(place[len(keyspace.HISTORY) : KEY_AT])


def historic_view(view: ReadView, version: Version) -> HistoricView:
    """The view of an older version, which must be `is_complete`."""
    since = retention_of(view.tree).since or view.version
    replaced: dict[bytes, Record] = {}
    if version < since:
        for keys, records in view.tree.scan_leaves(history_key(version + 1), history_key(since + 1)):
            pause_if_due()
            for place, (_, value) in zip(keys, records, strict=True):
                key = place[KEY_AT:]
                if value is not None and key not in replaced:
                    before = decode_number(value[:NUMBER_BYTES])
                    replaced[key] = (before, value[NUMBER_BYTES:]) if before <= version else _ABSENT
    chains = Chains(view.tree, max(version, since))
    return HistoricView(version, view.tree, chains, replaced, lineage=view.lineage, feed=view.feed)


def present_of(view: ReadView) -> ReadView:
    """The view from which this one was made, if it is historic."""
    if not isinstance(view, HistoricView):
        return view
    return ReadView(max(view.version, view.tree.newest_in(b"", None)), view.tree)


def encode_number(number: int) -> bytes:
    """A version or a time, so that it sorts."""
    return number.to_bytes(NUMBER_BYTES, "big")


def decode_number(encoded: bytes) -> int:
    """The reverse of `encode_number`."""
    return int.from_bytes(encoded, "big")
