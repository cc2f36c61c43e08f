"""Shows how far a long statement has come, in one line of the terminal that is erased before the result appears."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from typing import Final

import trio

from mynode.base.errors import MyNodeError
from mynode.base.own_settings import EQUALS
from mynode.client.client import Client
from mynode.client.session import Session
from mynode.session.api import short_id
from mynode.tools.shell.printer import Printer

INTERVAL_S: Final = 1.0
_QUERY: Final = f"SELECT phase, done, total FROM pg_catalog.mynode_progress WHERE session {EQUALS} $1"


def progress_text(phase: str, done: int, total: int | None) -> str:
    """For example `scanning table: 250,000 of about 1,000,000 (25%)`."""
    return f"{phase}: {done:,}" + (f" of about {total:,} ({100 * done // max(total, done)}%)" if total else "")


@asynccontextmanager
async def showing_progress(client: Client, session: Session, printer: Printer) -> AsyncIterator[None]:
    """While the block runs a statement in `session`, ask for its progress in another session, and show it."""
    if not printer.shows_status:
        yield
        return
    failure: MyNodeError | None = None
    try:
        async with trio.open_nursery() as nursery:
            nursery.start_soon(_follow, client, session, printer)
            try:
                yield
            except MyNodeError as error:  # The nursery would wrap it in a group.
                failure = error
            nursery.cancel_scope.cancel()
    finally:
        printer.status("")
    if failure is not None:
        raise failure


async def _follow(client: Client, session: Session, printer: Printer) -> None:
    began = trio.current_time()
    await trio.sleep(INTERVAL_S)
    async with client.session() as observer:
        while True:
            text = "running"
            with suppress(MyNodeError):  # The node may be too busy, or too old to have the view.
                match (await observer.execute(_QUERY, (short_id(session.id),))).rows:
                    case [(str(phase), int(done), int() | None as total), *_]:
                        text = progress_text(phase, done, total)
            printer.status(f"{trio.current_time() - began:.0f} s, {text}")
            await trio.sleep(INTERVAL_S)
