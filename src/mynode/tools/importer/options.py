"""The command line of `mynode import`."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Literal

from mynode.base.security.access import Target
from mynode.tools.importer.servers import conninfo_of

type Mode = Literal["copy", "follow", "finish", "abort"]


@dataclass(frozen=True, slots=True)
class ImportOptions:
    """What to do.

    Attributes:
        source: a connection string.
        database: None for the source's name.
        copies_rights: whether new roles get their attributes, passwords and memberships, which hold in all databases.
    """

    source: str = field(repr=False)
    target: Target
    database: str | None
    mode: Mode
    skips_refused: bool
    copies_rights: bool

    @property
    def follows(self) -> bool:
        """Whether the import has a subscription."""
        return self.mode in ("follow", "finish")

    def conninfo(self, database: str) -> str:
        """The connection string for a database of the target."""
        return conninfo_of(self.target, database)
