from __future__ import annotations

from itertools import product

from mynode.mvcc.readset import ReadSet
from mynode.mvcc.validation import conflict, overwrites
from mynode.mvcc.writeset import WriteSet
from mynode.storage.tree import Tree, TreeEditor


def editor() -> TreeEditor:
    made = Tree.empty().edit()
    made.put(b"a", 1, b"A")
    made.put(b"m", 5, None)
    return made


def test_nothing_read_conflicts_with_nothing() -> None:
    assert conflict(editor(), 0, ReadSet()) is None


def test_a_key_written_after_the_view_conflicts() -> None:
    reads = ReadSet({b"a": None, b"none": None})
    assert conflict(editor(), 0, reads) == b"a"
    assert conflict(editor(), 1, reads) is None


def test_a_deletion_conflicts_too() -> None:
    assert conflict(editor(), 4, ReadSet({b"m": None})) == b"m"
    assert conflict(editor(), 4, ReadSet(ranges=[(b"k", b"z")])) == b"k"
    assert conflict(editor(), 5, ReadSet(ranges=[(b"k", b"z")])) is None


def test_a_key_that_appears_in_a_range_is_a_phantom() -> None:
    changed = editor()
    reads = ReadSet(ranges=[(b"b", b"c"), (b"x", None)])
    assert conflict(changed, 5, reads) is None
    changed.put(b"xyz", 6, b"new")
    assert conflict(changed, 5, reads) == b"x"
    assert conflict(changed.commit(), 5, reads) == b"x"


def test_a_key_that_was_there_may_change_and_not_go() -> None:
    changed = editor()
    reads = ReadSet(present={b"a": None})
    assert conflict(changed, 0, reads) is None
    changed.put(b"a", 6, None)
    assert conflict(changed, 5, reads) == b"a"
    changed.put(b"a", 7, b"again")
    assert conflict(changed, 5, reads) is None


def test_a_deletion_that_the_view_has_seen_is_none_since() -> None:
    assert conflict(editor(), 5, ReadSet(present={b"m": None})) is None


def test_overwrites_predicts_every_conflict() -> None:
    keys = (b"a", b"b", b"m")
    some: list[dict[bytes, None]] = [{}, *({key: None} for key in keys)]
    ranges = [[], *([(low, high)] for low in keys for high in (*keys, None) if high is None or low < high)]
    for key, value in product(keys, (None, b"", b"new")):
        writes, changed = WriteSet(), editor()
        writes.put(key, value)
        changed.put(key, 6, value)
        for parts in product(some, ranges, some):
            reads = ReadSet(*parts)
            assert overwrites(writes, reads) == (conflict(changed, 5, reads) is not None), (key, value, reads)


def test_many_ranges_conflict_exactly_like_each_of_them() -> None:
    ranges = [
        (b"\x02%04d%03d" % (table, low), b"\x02%04d%03d5" % (table, low)) for table in (1, 2) for low in range(50)
    ]
    reads = ReadSet(ranges=[*ranges, (b"\x02000299", None)])
    for key, found in ((b"0002007", b"0002007"), (b"00020079", None), (b"0000", None), (b"0003", b"000299")):
        changed = editor()
        changed.put(b"\x02" + key, 6, b"new")
        assert conflict(changed, 5, reads) == (found and b"\x02" + found)
