"""Makes a node commit as 0.4.0 did while it had a logical slot, so that tests can feed `upgrade.older_commits`.

Such a commit has no events. It has a statement log at `keyspace.STATEMENTS`, unless it is large or changes the catalog.
Here, each change of a row is a statement of its own. Long values are not supported.
"""

from itertools import zip_longest
from types import SimpleNamespace

import msgspec

from mynode.mvcc.events import Events, encode, events_in
from mynode.mvcc.history import encode_number
from mynode.mvcc.keyspace import STATEMENTS, note_key
from mynode.mvcc.slots import Recording
from mynode.mvcc.writeset import WriteSet
from mynode.relation.recording import Recorder


def _record(recorder, old_keys, old, new_keys, new):
    for change in zip_longest(old_keys, old, new_keys, new):
        recorder._record_one(*change, may_collide=False)


def _add(recorder, change):
    old_key, new_key = change.old_key, change.new_key
    entries = [] if new_key is None else [new_key, change.new]
    if old_key not in (None, new_key):
        entries += old_key, None, note_key(old_key), None
        entries += () if new_key is None else (note_key(new_key), encode_number(0) + old_key)
    recorder._events.add(encode([*entries, b"", None]))


def commit_without_events(monkeypatch, *, has_log):
    """Call this before the slot is created. Without `has_log`, every commit is like a large one."""

    def write_of_log(writes, *, is_staged):
        if writes.events is None or not len(writes):
            return []
        found = list(map(msgspec.msgpack.decode, events_in(writes.events._pieces())))
        entries = [entry for statement in found for entry in statement] if all(found) else []
        return [(STATEMENTS, encode((entries, {}, (), writes.taken_id)))] if entries or writes.taken_id else []

    only_optional = SimpleNamespace(**dict.fromkeys(Recording.__members__, Recording.OPTIONAL))
    monkeypatch.setattr("mynode.server.replication.slot_client.Recording", only_optional)
    monkeypatch.setattr(Recorder, "_record", _record)
    monkeypatch.setattr(Recorder, "_add", _add if has_log else lambda *_: None)
    monkeypatch.setattr(Events, "define", lambda events, _key, _value: events.add(encode([])))
    monkeypatch.setattr(Events, "parts", lambda _: iter(()))
    monkeypatch.setattr(WriteSet, "has_parts", property(lambda writes: bool(writes.tables())))
    monkeypatch.setattr(WriteSet, "_write_of_events", write_of_log)
