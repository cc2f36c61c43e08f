"""The pages of docs/ as web pages, so that the console can link to them without a network.

A page's URL is its path below docs/, so that the links between pages, and to pictures, work as they are written.
"""

from __future__ import annotations

import re
from html import escape
from itertools import pairwise
from pathlib import Path
from typing import Final

from markdown_it import MarkdownIt
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import FileResponse, HTMLResponse, Response

_PACKAGED: Final = Path(__file__).with_name("docs")
DOCS: Final = _PACKAGED if _PACKAGED.is_dir() else Path(__file__).parents[3] / "docs"
"""A wheel has a copy of docs/ in this package (see pyproject.toml); a checkout has the original."""

_PAGE: Final = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>{name} · MyNode</title>
<link rel="stylesheet" href="/static/style.css">
<body class="chapter">
<p><a href="/">The cluster</a> · <a href="/architecture/README.md">All chapters</a></p>
{text}
"""


async def show_chapter(request: Request) -> Response:
    """Answer `GET /PATH` with the page or picture docs/PATH."""
    name = request.url.path.removeprefix("/")
    path = {each.relative_to(DOCS).as_posix(): each for each in DOCS.rglob("*") if each.is_file()}.get(name)
    if path is None:
        raise HTTPException(404, f"The documentation has no page {name}.")
    if path.suffix != ".md":
        return FileResponse(path)
    return HTMLResponse(_PAGE.format(name=escape(path.stem), text=_render(path.read_text("utf-8"))))


def _render(markdown: str) -> str:
    """Headings get the anchors that GitHub gives them."""
    parser = MarkdownIt().enable("table")
    tokens = parser.parse(markdown)
    for token, title in pairwise(tokens):
        if token.type == "heading_open":
            token.attrSet("id", re.sub(r"[^\w -]", "", title.content.lower()).replace(" ", "-"))
    return str(parser.renderer.render(tokens, parser.options, {}))
