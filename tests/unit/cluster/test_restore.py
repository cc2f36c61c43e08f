"""A client sends the newest version that it has seen, and its writes wait for it. So versions must never go back."""

from contextlib import closing
from pathlib import Path

import pytest

from mynode.base.disk.real import RealDisk
from mynode.storage.pages import PageEngine
from mynode.tools.cluster.admin import restore

NOW_S = 1_900_000_000
ENTRIES_PER_S = 100_000


@pytest.fixture
def restored(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    def first_version(backup: int, at_s: int) -> int:
        monkeypatch.setattr(restore, "time_ns", lambda: at_s * 10**9)
        directory = tmp_path / str(at_s)
        restore.make_cluster(directory, 1, iter(()), backup)
        with closing(PageEngine.open(RealDisk(directory / "node-1"))) as engine:
            return engine.applied_index

    return first_version


def test_a_later_restore_begins_after_all_versions_of_the_earlier_ones(restored):
    first = restored(500, NOW_S)
    again = restored(500, NOW_S + 60)
    assert again > first + 60 * ENTRIES_PER_S
    of_restored = restored(again + 500, NOW_S + 120)
    assert of_restored > again + 60 * ENTRIES_PER_S
    assert restored(400, NOW_S + 180) > of_restored + 60 * ENTRIES_PER_S


def test_a_clock_that_is_far_behind_does_not_take_versions_back(restored):
    first = restored(500, NOW_S)
    assert restored(first + 500, 0) > first + 86_400 * ENTRIES_PER_S
