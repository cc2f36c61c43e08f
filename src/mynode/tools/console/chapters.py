"""The manual as web pages, so that the console can link to it without a network.

The manual is docs/, and the other files of the repository to which its pages link. A file's URL is its path in the
repository, without `docs/`. Every link to a file leads somewhere: one to a file that is not in the manual becomes text.
"""

from __future__ import annotations

import posixpath
import re
from collections import Counter
from collections.abc import Mapping, Sequence
from html import escape
from itertools import pairwise
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from markdown_it import MarkdownIt
from markdown_it.token import Token
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import FileResponse, HTMLResponse, Response

_PACKAGED: Final = Path(__file__).with_name("manual")
ROOT: Final = _PACKAGED if _PACKAGED.is_dir() else Path(__file__).parents[4]
"""A wheel has a copy of `FILES` in this package (see pyproject.toml); a checkout has the originals."""
FILES: Final = ("docs", "deploy", "README.md", "CHANGELOG.md", "compose.yaml", "jepsen/README.md")

POLICY: Final = {
    "Content-Security-Policy": "frame-ancestors 'none'; default-src 'self'; style-src 'self' 'unsafe-inline'"
}
"""A header for all pages: they load nothing from other websites, and no other website may show them in a frame."""

_PAGE: Final = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>{name} · MyNode</title>
<link rel="icon" href="/static/icon.svg">
<link rel="stylesheet" href="/static/style.css">
<body class="chapter">
<p><a href="/">The cluster</a> · <a href="/README.md">The manual</a> ·
<a href="/architecture/README.md">How it works</a></p>
{text}
"""


async def show_chapter(request: Request) -> Response:
    """Answer `GET /PATH` with a page, a picture or a text file of the manual."""
    files = _files()
    name = files.get(request.url.path)
    if name is None:
        raise HTTPException(404, f"The manual has no page {request.url.path}.")
    path = ROOT / name
    if path.suffix != ".md":
        return FileResponse(path, media_type=None if path.parent.name == "pictures" else "text/plain")
    text = _render(path.read_text("utf-8"), posixpath.dirname(name), files)
    return HTMLResponse(_PAGE.format(name=escape(path.stem), text=text), headers=POLICY)


def _files() -> dict[str, str]:
    """The paths of all files in the repository, by URL."""
    paths = [path for each in FILES for path in (ROOT / each, *(ROOT / each).rglob("*")) if path.is_file()]
    return {_url(name): name for name in [path.relative_to(ROOT).as_posix() for path in paths]}


def _url(name: str) -> str:
    return f"/{name.removeprefix('docs/')}"


def _render(markdown: str, directory: str, files: Mapping[str, str]) -> str:
    parser = MarkdownIt().enable("table")
    tokens = parser.parse(markdown)
    _add_anchors(tokens)
    for token in tokens:
        _resolve_links(token.children or [], directory, files)
    text = str(parser.renderer.render(tokens, parser.options, {}))
    return text.replace("<table>", '<div class="scroll" tabindex="0"><table>').replace("</table>", "</table></div>")


def _add_anchors(tokens: Sequence[Token]) -> None:
    """Headings get the anchors that GitHub gives them."""
    used: Counter[str] = Counter()
    for token, title in pairwise(tokens):
        if token.type == "heading_open":
            words = "".join(child.content for child in title.children or ())
            anchor = re.sub(r"[^\w -]", "", words.lower()).replace(" ", "-")
            token.attrSet("id", f"{anchor}-{used[anchor]}" if used[anchor] else anchor)
            used[anchor] += 1


def _resolve_links(tokens: Sequence[Token], directory: str, files: Mapping[str, str]) -> None:
    is_dead = False
    for token in tokens:
        if token.type == "link_close":
            token.hidden = is_dead
        elif token.type in ("link_open", "image"):
            attribute = "src" if token.type == "image" else "href"
            link = urlsplit(str(token.attrs[attribute]))
            is_dead = False
            if link.path and not (link.scheme or link.netloc):
                url = _url(posixpath.normpath(posixpath.join(directory, link.path)))
                token.attrs[attribute] = link._replace(path=url).geturl()
                token.hidden = is_dead = url not in files
