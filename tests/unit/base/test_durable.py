"""The order of syncs and renames."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from mynode.base.disk import durable


def test_content_is_synced_before_it_gets_its_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    synced = []
    draft, final = tmp_path / "draft", tmp_path / "final"
    draft.mkdir()
    (draft / "table.csv").touch()
    monkeypatch.setattr(
        durable, "sync", lambda descriptor: synced.append((os.fstat(descriptor).st_ino, final.exists()))
    )
    durable.publish(draft, final)
    content, directory, parent = (path.stat().st_ino for path in (final / "table.csv", final, tmp_path))
    assert synced == [(content, False), (directory, False), (parent, True)]


def test_nothing_else_calls_fsync() -> None:
    """Elsewhere it would lack F_FULLFSYNC on macOS."""
    sources = Path(durable.__file__).parents[1].rglob("*.py")
    calls = ("os.fsync(", "os.fdatasync(")
    assert [path.name for path in sources if any(map(path.read_text("utf-8").count, calls))] == ["durable.py"]
