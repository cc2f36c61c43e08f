"""`mynode advise`: prints the view `mynode_advice`. Each statement has a line of its own, and all else is a comment."""

from __future__ import annotations

import json
import sys
import textwrap
from collections.abc import Iterator, Mapping
from typing import Final

import trio

import mynode.trio
from mynode.client.own_sessions import AS_VIEWER, own_session

_COLUMNS: Final = ("rank", "kind", "datname", "subject", "evidence", "statement")
_QUERY: Final = f"SELECT {', '.join(_COLUMNS)} FROM pg_catalog.mynode_advice"
_WIDTH: Final = 120


def show_advice(addresses: str, database: str | None, *, as_json: bool) -> None:
    """Print the advice for the cluster, and for all databases or for one. Raises `MyNodeError`."""
    found = [
        each for each in trio.run(_read, addresses, database) if database is None or each["datname"] in (None, database)
    ]
    lines = [json.dumps(found)] if as_json else [line for each in found for line in _lines(each)][:-1]
    sys.stdout.write("".join(f"{line}\n" for line in lines or ["-- There is nothing to do."]))


async def _read(addresses: str, database: str | None) -> list[dict[str, object]]:
    async with (
        mynode.trio.connect(addresses) as client,
        own_session(client, database or "mynode", AS_VIEWER) as session,
    ):
        return [dict(zip(_COLUMNS, row, strict=True)) for row in (await session.execute(_QUERY)).rows]


def _lines(advice: Mapping[str, object]) -> Iterator[str]:
    place = "" if advice["datname"] is None else f", in the database {advice['datname']}"
    yield _printable(f"-- {advice['rank']}. {advice['kind']}: {advice['subject']}{place}")
    indent = "--    "
    yield from textwrap.wrap(
        _printable(str(advice["evidence"])), _WIDTH, initial_indent=indent, subsequent_indent=indent
    )
    if advice["statement"] is not None:
        yield str(advice["statement"])
    yield ""


def _printable(text: str) -> str:
    """A line break in a name would end the comment."""
    return "".join(each if each.isprintable() else " " for each in text)
