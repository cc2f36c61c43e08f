"""The chapters of docs/architecture as web pages, so that the console can link to them without a network."""

from __future__ import annotations

from pathlib import Path
from typing import Final

from markdown_it import MarkdownIt
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import HTMLResponse, Response

CHAPTERS: Final = Path(__file__).parents[3] / "docs" / "architecture"
"""They exist only in a checkout of the repository, not in a wheel or an image."""

_PAGE: Final = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>{name} · MyNode</title>
<link rel="stylesheet" href="/static/style.css">
<body class="chapter">
<p><a href="/">The cluster</a> · <a href="README.md">All chapters</a></p>
{text}
"""


async def show_chapter(request: Request) -> Response:
    """Answer `GET /architecture/NAME`."""
    name = request.path_params["name"]
    if name not in {path.name for path in CHAPTERS.glob("*.md")}:
        raise HTTPException(404, f"See docs/architecture/{name} in MyNode's repository.")
    text = MarkdownIt().enable("table").render((CHAPTERS / name).read_text("utf-8"))
    return HTMLResponse(_PAGE.format(name=name.removesuffix(".md"), text=text))
