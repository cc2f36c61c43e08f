"""A load's check for duplicates reads the history in both of its forms."""

from unittest.mock import Mock

import pytest

from mynode.mvcc.readset import ReadSet
from mynode.mvcc.writeset import WriteSet
from mynode.transactions import loads
from mynode.transactions.guards import Guard
from tests.unit.mvcc.test_past import key_of, written


@pytest.mark.parametrize("since", [0, 1, 3])
def test_only_a_key_that_was_absent_is_a_duplicate(since, monkeypatch):
    old, new = key_of(1, 1), key_of(1, 2)
    newest = written([{old: b"a"}, {old: b"b", new: b"b"}, {old: b"c", new: b"c"}], since)
    writes, reads, duplicates = WriteSet(), ReadSet(), []
    for key in (old, new):
        writes.put(key, b"mine")
        reads.add_key(key)
    monkeypatch.setattr(loads, "shared_tables", lambda _: {old[:5]: [None]})
    monkeypatch.setattr(loads, "TableRows", Mock())
    monkeypatch.setattr(loads, "_insert_again", lambda rows, key, view: duplicates.append(key))
    loads.check_duplicates([Guard(2, reads)], writes, newest, None)
    assert duplicates == [new]
