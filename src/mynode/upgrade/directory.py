"""Converts a data directory whose raft log has format 2, once, before the node opens it.

| what                | in format 2                         | afterwards                          |
|---------------------|-------------------------------------|-------------------------------------|
| the time of a write | the last field of its command       | a field of its log entry            |
| numbers in SQL text | every integer and float has 64 bits | the text says so (`wide_numbers`)   |
| times in SQL text   | are in UTC                          | the text says so (`utc_times`)      |

A catalog record is converted in the same way wherever it is found, in the tree or in an entry, and keeps its version.
So nodes end up with the same tables and definitions, however far their checkpoints had come.

The tree is converted first, then the segments from the oldest to the newest, each by a rename. The directory counts as
old until the newest segment is replaced, and converting a record twice changes nothing. So after a crash the next start
simply begins again.
"""

from __future__ import annotations

from contextlib import closing
from typing import Any, Final

import msgpack

from mynode.base.disk import Disk
from mynode.base.errors import ProtocolViolationError
from mynode.mvcc import keyspace
from mynode.raft.messages import Entry, EntryKind
from mynode.storage.incoming_snapshot import INSTALL_NAME, IncomingSnapshot
from mynode.storage.pages import PageEngine
from mynode.storage.pages.format import FILE_NAME, META_PAGES
from mynode.storage.raft_log.conversion import convert_segments
from mynode.storage.raft_log.recovery import recover
from mynode.upgrade.utc_times import with_utc_times
from mynode.upgrade.wide_numbers import with_wide_numbers

_RELATIONS: Final = keyspace.CATALOG + b"t"
_RELATIONS_END: Final = keyspace.CATALOG + b"u"
_WRITES_FIELD: Final = {1: 6, 2: 3}
"""Where a command has its writes, by its tag: 1 is a transaction, 2 a batch."""


def upgrade_directory(disk: Disk) -> None:
    """Convert the files in `disk`.

    Raises:
        CorruptionError: a file is damaged.
        DiskError: the disk failed or is full; a later call continues.
    """
    log = recover(disk)
    if log is None:
        return
    IncomingSnapshot(disk).discard()
    for name in {FILE_NAME, INSTALL_NAME}.intersection(disk.list()):
        _convert_tree(disk, name)
    convert_segments(disk, log, converted_entry)


def _convert_tree(disk: Disk, name: str) -> None:
    with closing(PageEngine.open_read_only(disk, name=name)) as engine:
        editor = engine.tree.edit()
        for key, (version, record) in engine.tree.scan(_RELATIONS, _RELATIONS_END):
            if record is not None:
                editor.put(key, version, _converted_relation(record))
        engine.adopt(editor.commit(), engine.applied_index, engine.applied.term)
        for _ in range(META_PAGES):  # A node falls back on the older checkpoint if the newer one is damaged.
            engine.checkpoint(force=True)


def converted_entry(entry: Entry) -> Entry:
    """An entry of a segment of format 2, as this version would have written it."""
    if entry.kind is not EntryKind.COMMAND:
        return entry
    try:
        *fields, time_ms = msgpack.unpackb(entry.payload)
    except (ValueError, TypeError, msgpack.UnpackException) as error:
        raise ProtocolViolationError(f"entry {entry.index} is not a command: {error}") from error
    if fields[0] in _WRITES_FIELD:
        writes = fields[_WRITES_FIELD[fields[0]]]
        for at in range(0, len(writes), 2):
            if writes[at].startswith(_RELATIONS) and writes[at + 1] is not None:
                writes[at + 1] = _converted_relation(writes[at + 1])
    return Entry(entry.term, entry.index, entry.kind, entry.proposal_id, msgpack.packb(fields), time_ms)


def _converted_relation(record: bytes) -> bytes:
    """The record of a table or view, with SQL text that means today what it meant when it was written."""
    fields: dict[str, Any] = msgpack.unpackb(record)
    if "query" in fields:
        query = with_wide_numbers(fields["query"], [type_ for _, type_ in fields["columns"]])
        fields["query"] = with_utc_times(query, is_query=True)
    else:
        zoned = {column["name"] for column in fields["columns"] if column["type"].endswith("WITH TIME ZONE")}
        for column in fields["columns"]:
            if "default" in column:
                column["default"] = with_utc_times(
                    with_wide_numbers(column["default"]), is_zoned=column["name"] in zoned
                )
        for check in fields.get("checks", ()):
            check["condition"] = with_utc_times(with_wide_numbers(check["condition"]), zoned_columns=zoned)
    converted: bytes = msgpack.packb(fields)
    return converted
