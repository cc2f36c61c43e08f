"""The sessions in which MyNode's commands and the console run their own queries."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from mynode.base.own_settings import OWN_SETTINGS, WITHOUT_ROLE
from mynode.client.client import Client
from mynode.client.session import Session
from mynode.session.settings import DATABASE, Settings
from mynode.session.state import SessionState

AS_VIEWER: Final = {**WITHOUT_ROLE, "row_security": "on"}
"""For system views, which show what the login may see. The policies of pg_cron's tables decide a part of that."""


def own_session(client: Client, database: str, settings: Mapping[str, str], *, node: int | None = None) -> Session:
    """A new session with `OWN_SETTINGS` and these, which hide the stored defaults. `node` is as in `Client.session`."""
    session = client.session(node=node)
    session.state = SessionState(Settings({**OWN_SETTINGS, **settings, DATABASE: database})).encoded()
    return session
