"""The history: how it is written, and how old versions are read from it."""

from random import Random

import pytest

from mynode.mvcc import history
from mynode.mvcc.history import historic_view
from mynode.mvcc.keyspace import ROWS
from mynode.mvcc.past import Past
from mynode.mvcc.view import ReadView
from mynode.storage.nodes import LONG_VALUE_BYTES
from mynode.storage.tree import Tree


def content_after_writes(at_once):
    random, tree = Random(1), Tree.empty()
    past, editor = Past(tree, 100), tree.edit()
    past.retain(editor, 1, 100, 60)
    for version in (2, 3, 3, 4, 5, 5, 6):
        numbers = sorted(random.sample(range(400), 250))
        values = random.choices([b"%d" % version, None, b"", bytes(LONG_VALUE_BYTES + version)], [80, 15, 4, 1], k=250)
        writes = [(ROWS + b"%09d" % number, value) for number, value in zip(numbers, values, strict=True)]
        for start in range(0, len(writes), at_once):
            past.write(editor, writes[start : start + at_once], version)
        tree = editor.commit()
        editor = tree.edit()
    tree.check_invariants()
    past.check_invariants(tree)
    return list(tree.scan(b"", None))


def test_the_history_does_not_depend_on_how_writes_are_grouped():
    assert content_after_writes(1) == content_after_writes(100)


def key_of(table, number):
    return ROWS + table.to_bytes(4) + b"%05d" % number


def written(entries, since=1):
    """The view after these entries, whose versions begin at 2. Before `since`, the history has its older form."""
    tree = Tree.empty()
    past, editor = Past(tree, 10**6), tree.edit()
    for version, writes in enumerate([{}, *entries], 1):
        past.write(editor, sorted(writes.items()), version)
        if version == since:
            past.retain(editor, version, 10**6, 60)
    return ReadView(len(entries) + 1, editor.commit())


@pytest.mark.parametrize(("seed", "since", "most_noted"), [(1, 1, 1000), (2, 30, 1000), (3, 0, 1000), (4, 1, 3)])
def test_every_old_version_reads_as_it_was(seed, since, most_noted, monkeypatch):
    monkeypatch.setattr(history, "_MOST_NOTED", most_noted)
    random, keys = Random(seed), [key_of(table, number) for table in (1, 2, 3) for number in range(25)]
    entries = []
    for version in range(2, 80):
        values = [b"%d" % version, None, b"", b"%d" % version * LONG_VALUE_BYTES][: 4 if 0 < since < version else 3]
        chosen = random.sample(keys[: 10 + 2 * version], random.choice([1, 3, 14]))
        entries.append({key: random.choices(values, [20, 3, 1, 1][: len(values)])[0] for key in chosen})
    newest, state = written(entries, since), {}
    for version, writes in enumerate(entries, 2):
        state |= writes
        view = historic_view(newest, version)
        assert view.records(ROWS, key_of(4, 0)) == {key: value for key, value in state.items() if value is not None}
        assert [view.get(key) for key in keys] == [state.get(key) for key in keys]


def all_rows(value):
    return {key_of(1, number): value for number in range(100)}


def single_rows():
    random = Random(1)
    return [{key_of(1, random.randrange(100)): b"new"} for _ in range(10_000)]


@pytest.mark.parametrize(
    ("later", "found"),
    [
        (lambda: [all_rows(b"old")] + [all_rows(b"new")] * 100, 100),
        (lambda: [{}] + [all_rows(b"new")] * 100, 0),
        (lambda: [all_rows(b"old"), *single_rows()], 100),
        (lambda: [all_rows(b"old"), *[{key_of(2, 0): b"other"}] * 3_000, *single_rows()], 100),
    ],
    ids=["rewritten", "inserted later", "one by one", "after other work"],
)
def test_a_scan_does_not_visit_every_rewrite(later, found, monkeypatch):
    view, get, calls = historic_view(written(later()), 2), Tree.get, []
    monkeypatch.setattr(Tree, "get", lambda *arguments: calls.append(1) or get(*arguments))
    assert list(view.records(key_of(1, 0), key_of(2, 0)).values()) == [b"old"] * found
    assert len(calls) < 500
