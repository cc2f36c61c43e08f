from __future__ import annotations

from contextlib import suppress
from functools import cache

from mynode.base.disk.memory import MemoryDisk
from mynode.base.errors import DiskError
from mynode.storage.pages import PageEngine
from mynode.storage.pages.compaction import THOROUGH, compact
from mynode.storage.pages.format import FILE_NAME
from mynode.storage.pages.sizes import stored_bytes
from tests.support.page_engine import assert_sound, state_of

LENGTHS = {b"a": [3_000] * 200, b"b": [20] * 300 + [300_000, 5_000, 5_000]}


@cache
def loaded():
    """A file with the keys `a` first, and the keys `b` at its end."""
    disk = MemoryDisk()
    engine = PageEngine.open(disk)
    for version, (prefix, lengths) in enumerate(LENGTHS.items(), 1):
        editor = engine.tree.edit()
        for number, length in enumerate(lengths):
            editor.put(prefix + b"%04d" % number, version, bytes([number % 256]) * length)
        engine.adopt(editor.commit(), version)
        engine.checkpoint()
    return disk


def drop_first_half(engine):
    editor = engine.tree.edit()
    editor.remove_range(b"a", b"b")
    engine.adopt(editor.commit(), 3)


def run(engine):
    for needs_checkpoint in compact(engine, THOROUGH):
        if needs_checkpoint:
            engine.checkpoint(force=True)


def test_the_file_shrinks_to_what_its_records_take():
    disk = loaded().copy()
    engine = PageEngine.open(disk)
    assert 0.95 < stored_bytes(engine.tree, b"", b"z") / engine.file_bytes() <= 1
    drop_first_half(engine)
    expected = state_of(engine.tree)
    run(engine)
    assert engine.file_bytes() < 1.25 * stored_bytes(engine.tree, b"b", b"c") < 450_000
    assert stored_bytes(engine.tree, b"a", b"b") == 0
    assert state_of(PageEngine.open(disk).tree) == expected
    assert_sound(disk)


def test_a_hurried_checkpoint_leaves_the_rest_of_the_free_end_to_the_next(monkeypatch):
    monkeypatch.setattr("mynode.storage.pages.page_file._CUT_BYTES", 10_000)
    disk = loaded().copy()
    engine = PageEngine.open(disk)
    engine.checkpoint(force=True)
    needed, expected = engine.file_bytes(), state_of(engine.tree)
    disk.open(FILE_NAME).truncate(needed + 100_000)
    engine.begin_checkpoint(force=True).commit(is_hurried=lambda: True)
    assert needed + 90_000 <= engine.file_bytes() < needed + 100_000
    assert state_of(PageEngine.open(disk.copy()).tree) == expected
    engine.checkpoint(force=True)
    assert engine.file_bytes() < needed + 20_000
    assert_sound(disk)


def test_an_open_view_keeps_its_pages_until_it_is_gone():
    engine = PageEngine.open(loaded().copy(), cache_bytes=0)
    view, expected, before = engine.tree, state_of(engine.tree), engine.file_bytes()
    drop_first_half(engine)
    run(engine)
    assert state_of(view) == expected
    del view
    run(engine)
    assert engine.file_bytes() < before / 2


def test_the_power_can_fail_at_any_moment():
    whole = state_of(PageEngine.open(loaded().copy()).tree)
    half = {key: record for key, record in whole.items() if key >= b"b"}
    operations, is_done = 0, False
    while not is_done:
        disk = loaded().copy(seed=operations)
        engine = PageEngine.open(disk)
        disk.fail_power_after(operations)
        with suppress(DiskError):
            drop_first_half(engine)
            run(engine)
            is_done = True
        disk.crash()
        assert_sound(disk)
        recovered = PageEngine.open(disk)
        assert recovered.applied_index >= engine.durable_index
        assert state_of(recovered.tree) == (half if recovered.applied_index == 3 else whole)
        operations += 1
    assert operations > 40
