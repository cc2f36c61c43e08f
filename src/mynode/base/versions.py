"""The PostgreSQL version that clients see, and the version of the format that nodes exchange.

| format | new in the log                                              |
|--------|-------------------------------------------------------------|
| 1      |                                                             |
| 2      | transactions in parts (`machine.commands.PartCommand`)      |
| 3      | states of sequences (`relation.counter_records`)            |
|        | notifications (`relation.notifications`)                    |
|        | routines, triggers, composite types (`relation.routines`)   |
|        | constraint modes, view options (`relation.catalog_codec`)   |
|        | inverted indexes, extensions (`relation.extensions`)        |
|        | collections of garbage, chained history (`mvcc.past`)       |

While nodes are upgraded one by one, some of them still run the old program. So each node tells the others its format,
and writes nothing into the log that one of them cannot read. For format 3, `actors.auxiliary.formats` decides.
"""

from __future__ import annotations

from collections.abc import Callable
from contextvars import ContextVar
from typing import Final

from mynode import __version__

POSTGRESQL_VERSION: Final = "15.18"
POSTGRESQL_VERSION_NUMBER: Final = 150_018
FORMAT: Final = 3
"""The newest format that this program reads and writes."""
ALL_UPGRADED: Final[ContextVar[Callable[[], bool]]] = ContextVar("whether all nodes read it", default=lambda: True)
"""Returns whether all members read `FORMAT`. A session sets it for its statements."""
PARTS_FORMAT: Final = 2
LOCKS_FORMAT: Final = 3
SERVER_VERSION: Final = f"{POSTGRESQL_VERSION} (MyNode {__version__})"
