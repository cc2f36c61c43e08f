"""The prepared statements of a session, wherever they are kept.

MyNode's own clients take theirs to other nodes, as a part of `session.state`. A client of PostgreSQL's protocol has
them in its connection, where `Parse` and PREPARE share one set of names (`ProtocolNames`).
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from mynode.session.api import ColumnInfo
from mynode.sql.engine import Description
from mynode.sql.syntax import ast

if TYPE_CHECKING:
    from mynode.session.data import SessionData


def add(data: SessionData, prepare: ast.Prepare, whole: str, description: Description) -> None:
    """Carry out a valid PREPARE. Raises `DuplicatePreparedStatementError`, or the error of a limit."""
    if (names := data.backend.client.names) is not None:
        names.prepare(prepare.name, whole, prepare.text, *description)
    else:
        data.prepare(data.state.with_prepared(prepare.name, whole))
        data.result_types[prepare.name] = whole, description[1]


def find(data: SessionData, name: str) -> tuple[str, tuple[ColumnInfo, ...]]:
    """The PREPARE with this name, and the columns that it has promised. Raises `InvalidStatementNameError`.

    There are none if it was prepared on another node.
    """
    if (names := data.backend.client.names) is not None:
        return names.prepared(name)
    whole, known = data.state.text_of(name), data.result_types.get(name)
    return known if known is not None and known[0] == whole else (whole, ())


def remove(data: SessionData, name: str | None) -> None:
    """DEALLOCATE one statement; with None, all. Raises `InvalidStatementNameError`."""
    if (names := data.backend.client.names) is not None:
        names.deallocate(name)
        return
    data.state = data.state.without_prepared(name)
    if name is None:
        data.result_types.clear()
    else:
        data.result_types.pop(name, None)
