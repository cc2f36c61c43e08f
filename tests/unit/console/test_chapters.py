"""The documentation, as the console serves it."""

from __future__ import annotations

import pytest
from starlette.exceptions import HTTPException
from starlette.requests import Request

from mynode.console import chapters
from mynode.session.tracing import EXPLANATIONS


async def get(path):
    return await chapters.show_chapter(Request({"type": "http", "path": path, "headers": []}))


async def test_every_step_of_a_trace_has_its_chapter():
    for chapter in {"README.md"} | {each.chapter for each in EXPLANATIONS.values()}:
        assert b"<h1" in (await get(f"/architecture/{chapter}")).body


async def test_pages_in_any_folder_are_served_with_anchors_and_nothing_else(tmp_path, monkeypatch):
    (tmp_path / "docs/sql").mkdir(parents=True)
    (tmp_path / "docs/sql/types.md").write_text("## Dates, and `time`")
    (tmp_path / "private.md").write_text("")
    monkeypatch.setattr(chapters, "DOCS", tmp_path / "docs")
    assert b'<h2 id="dates-and-time">' in (await get("/sql/types.md")).body
    for path in ("/../private.md", f"/{tmp_path}/private.md", "/sql", "/missing.md"):
        with pytest.raises(HTTPException, match="404"):
            await get(path)
