"""The versions of rows: which transaction wrote a row, and which row it was before.

**Ids.** The id of a transaction is an index of the log, so ids are unique and rise. Usually it is that of the entry
which commits the transaction. The tree stores that with each record anyway, so it costs nothing. The transactions of
a batch commit as one, and share it. A transaction that must know its id earlier, as for `RETURNING xmin`, *takes* the
index of an entry (`mvcc.taken_ids`). A restore begins a new log, whose `ID_OFFSET` lets ids continue.

**Notes.** Where a row's record and its history would mislead, the transaction also writes a *note*:

| the transaction has                            | value of the note                                       |
|------------------------------------------------|---------------------------------------------------------|
| taken an id, and written the row               | the id (8 bytes), then the origin if it is another key  |
| moved the row here from another key            | 0 (8 bytes), then that key, which is the row's *origin* |
| deleted a row here, and inserted another one   | a deletion; with an id, the origin is `NEW`             |

Notes are stored like the entries of an index (`keyspace.note_key`), so they are staged and dropped with their table.
Nodes of format 3 store them like any entry and never read them, so they need no cluster version.

Invariants: a note counts only for the record with the same version. Whoever deletes a row deletes its note, so there
is at most one for each row. An origin is a key from before the transaction, or from the row's insertion within it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from mynode.base.ids import Version
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.mvcc.history import NUMBER_BYTES, HistoricView, decode_number, encode_number, history_key, is_complete
from mynode.mvcc.keyspace import ID_OFFSET, INDEXES, ROWS, TABLE_BYTES, after_prefix, note_key, row_of_note
from mynode.mvcc.retention import retention_of
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import WriteSet
from mynode.storage.nodes import Record

NEW: Final = b"\0"
"""The origin of a row that was inserted in the place of a deleted one."""
FIRST_ID: Final = 3
"""PostgreSQL reserves the lower ids."""
_NO_ID: Final = encode_number(0)


def id_of(version: Version, offset: bytes | None) -> int:
    """The id for an index of the log, given the value of `ID_OFFSET`."""
    return version + FIRST_ID - (0 if offset is None else decode_number(offset))


class Writers:
    """Finds the ids of the transactions that wrote the rows of a view."""

    __slots__ = ("_has_notes", "_offset", "_view")

    def __init__(self, view: ReadView) -> None:
        self._view = view
        self._offset = view.get(ID_OFFSET)
        self._has_notes: dict[bytes, bool] = {}

    def of(self, key: bytes) -> int:
        """The id for an existing row."""
        version, _ = self._record(key)
        if (has_notes := self._has_notes.get(table := key[:TABLE_BYTES])) is None:
            has_notes = self._has_notes[table] = _has_notes(self._view, table)
        if has_notes:
            noted_at, note = self._record(note_key(key), reads_long=True)
            if noted_at == version and note is not None and not note.startswith(_NO_ID):
                return decode_number(note[:NUMBER_BYTES])
        return id_of(version, self._offset)

    def _record(self, key: bytes, *, reads_long: bool = False) -> Record:
        view = self._view
        record = view.tree.get(key, reads_long) or (0, None)
        return view.record_at(key, record) if isinstance(view, HistoricView) else record


def _has_notes(view: ReadView, table: bytes) -> bool:
    low = note_key(table)
    return view.tree.newest_exceeds(low, after_prefix(low), 0)


# --- writing ----------------------------------------------------------------------------------------------------------


def origin_of(writes: WriteSet, key: bytes) -> bytes:
    """The origin of an existing row, as the transaction with these writes sees it."""
    own = writes.find(note_key(key)) if writes.has_notes else None
    return key if own is None else noted_origin(key, own[0])


def noted_origin(key: bytes, note: bytes | None) -> bytes:
    """The origin of the row at this key, given the value that was written to its note."""
    return NEW if note is None else note[NUMBER_BYTES:] or key


def note_origin(writes: WriteSet, key: bytes, origin: bytes) -> None:
    """Note where the row comes from that is put at this key."""
    writes.put(note_key(key), None if origin == NEW else _NO_ID + origin)
    writes.has_notes = True


def forget(view: ReadView, writes: WriteSet, keys: Sequence[bytes]) -> None:
    """Delete the notes of these deleted rows of one table."""
    if len(keys) == 1 or writes.has_notes or _has_notes(view, keys[0][:TABLE_BYTES]):
        for note in map(note_key, keys if len(keys) == 1 else with_pauses(keys)):
            own = writes.find(note) if writes.has_notes else None
            if (own[0] if own else view.get(note)) is not None:
                writes.put(note, None)
                writes.has_notes = True


def moved_to(writes: WriteSet, tables: Sequence[bytes], origin: bytes) -> bytes | None:
    """The key to which the transaction has moved the row with this origin. It reads all its notes in these tables."""
    for low in map(note_key, tables):
        for notes, values in writes.chunks(low, after_prefix(low)) or ():
            pause_if_due()
            for key, note in zip(map(row_of_note, notes), values, strict=True):
                if noted_origin(key, note) == origin and (row := writes.find(key)) and row[0] is not None:
                    return key
    return None


def note_id(writes: WriteSet) -> None:
    """Before COMMIT: note the `taken_id` for each row that the transaction has written. Can pause."""
    written = encode_number(writes.taken_id)
    for keys, values in writes.chunks(ROWS, INDEXES) or ():
        for key, value in zip(with_pauses(keys), values, strict=True):
            if value is not None:
                origin = origin_of(writes, key)
                writes.put(note_key(key), written if origin == key else written + origin)


# --- following a row --------------------------------------------------------------------------------------------------


def can_follow(view: ReadView, since: Version) -> bool:
    """Whether `key_at` can go back to this version."""
    return is_complete(view, since)


def key_at(view: ReadView, key: bytes, since: Version) -> bytes | None:
    """The key that a row of the view had at an older version; None if the row is newer. It reads the history."""
    record = view.tree.get(key, False)
    note, trickled_until = view.tree.get(note_key(key)), retention_of(view.tree).since or view.version
    while record is not None and record[1] is not None and (version := record[0]) > since:
        pause_if_due()
        note = note and _as_of(view, note_key(key), note, version, trickled_until)
        origin = noted_origin(key, note[1]) if note is not None and note[0] == version else key
        if origin == NEW:
            return None
        if origin != key:
            key, record, note = origin, view.tree.get(origin, False), view.tree.get(note_key(origin))
        record = _as_of(view, key, record, version - 1, trickled_until)
    return None if record is None or record[1] is None else key


def _as_of(
    view: ReadView, key: bytes, record: Record | None, version: Version, trickled_until: Version
) -> Record | None:
    """The record that the key had at a version, given a later one. The value of a long row is left out."""
    while record is not None and (replaced_at := record[0]) > version:
        is_trickled = replaced_at <= trickled_until  # That history has another form; see `mvcc.trickle`.
        record = view.tree.get(history_key(replaced_at, key), is_trickled or key >= INDEXES)
        if is_trickled and record is not None and (value := record[1]) is not None:
            record = decode_number(value[:NUMBER_BYTES]), value[NUMBER_BYTES:]
    return record
