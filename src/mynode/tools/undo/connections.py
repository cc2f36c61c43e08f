"""The connection of a command, and its errors."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager

import psycopg
from psycopg.conninfo import make_conninfo

from mynode.base.errors import ConnectionFailedError, OperationRefusedError
from mynode.base.security.access import parse_target
from mynode.tools.importer.servers import Connection, connect, conninfo_of, message_of


@contextmanager
def connected(addresses: str, database: str, command: str) -> Iterator[Connection]:
    """A connection to a database of the cluster. The driver's errors leave the block as `MyNodeError`."""
    conninfo = make_conninfo(conninfo_of(parse_target(addresses), database), application_name=f"mynode {command}")
    try:
        with closing(connect(conninfo)) as connection:
            yield connection
    except psycopg.Error as error:
        kind = ConnectionFailedError if error.sqlstate is None else OperationRefusedError
        raise kind(message_of(error), hint=error.diag.message_hint) from None
