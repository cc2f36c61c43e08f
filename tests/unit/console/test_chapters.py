"""The documentation, as the console serves it."""

from __future__ import annotations

import re
import tomllib
from html import unescape
from urllib.parse import urldefrag, urljoin

import pytest
from starlette.exceptions import HTTPException
from starlette.requests import Request

from mynode.session.tracing import EXPLANATIONS
from mynode.tools.console import chapters


async def get(path):
    return await chapters.show_chapter(Request({"type": "http", "path": path, "headers": []}))


async def test_every_step_of_a_trace_has_its_chapter():
    for chapter in {"README.md"} | {each.chapter for each in EXPLANATIONS.values()}:
        assert b"<h1" in (await get(f"/architecture/{chapter}")).body


async def test_pages_in_any_folder_are_served_with_anchors_and_nothing_else(tmp_path, monkeypatch):
    (tmp_path / "docs/sql").mkdir(parents=True)
    (tmp_path / "docs/sql/types.md").write_text("## Dates, and `time`\n## Dates and time\n[a secret](../../private.md)")
    (tmp_path / "private.md").write_text("")
    monkeypatch.setattr(chapters, "ROOT", tmp_path)
    page = (await get("/sql/types.md")).body.decode()
    assert re.findall('<h2 id="(.*?)"', page) == ["dates-and-time", "dates-and-time-1"]
    assert re.search(r"<p>\s*a secret</p>", page)
    for path in ("/private.md", "/../private.md", f"/{tmp_path}/private.md", "/sql", "/missing.md"):
        with pytest.raises(HTTPException, match="404"):
            await get(path)


async def test_every_link_of_the_manual_leads_to_its_place_and_no_diagram_is_source():
    files = chapters._files()
    pages = {url: (await get(url)).body.decode() for url in files if url.endswith(".md")}
    broken = []
    for url, page in pages.items():
        assert "language-mermaid" not in page, f"{url} needs a picture instead"
        written = (chapters.ROOT / files[url]).read_text("utf-8")
        links = re.findall(r'<(?:a href|img src)="([^"]*)"', page.partition("</p>")[2])
        if files[url].startswith("docs/"):
            assert len(links) >= len(re.findall(r"\]\([\w./#-]+\.\w+[\w#-]*\)", written)), f"{url} has lost a link"
        for link in links:
            target, anchor = urldefrag(urljoin(url, unescape(link)))
            if target.startswith("/") and (target not in files or (anchor and f'id="{anchor}"' not in pages[target])):
                broken.append((url, link))
    assert broken == []
    assert (await get("/deploy/mynode.service")).media_type == "text/plain"


def test_a_wheel_and_an_image_have_the_whole_manual():
    project = tomllib.loads((chapters.ROOT / "pyproject.toml").read_text("utf-8"))
    included = project["tool"]["hatch"]["build"]["targets"]["wheel"]["force-include"]
    assert included == {name: f"mynode/tools/console/manual/{name}" for name in chapters.FILES}
    assert {f"!{name}" for name in chapters.FILES} <= set((chapters.ROOT / ".dockerignore").read_text("utf-8").split())
    assert set(chapters.FILES) <= set((chapters.ROOT / "Dockerfile").read_text("utf-8").split())
