"""The result of a statement."""

from __future__ import annotations

from mynode.base.frozen import Frozen
from mynode.base.ids import Version
from mynode.session.api import ColumnInfo, Notice, Row


class Result(Frozen):
    """The result of a statement.

    Attributes:
        columns, rows: empty for a statement that returns no rows.
        tag: PostgreSQL's command tag, for example `INSERT 0 1`.
        rows_affected: -1 for statements to which it does not apply.
        version: the version of the database that a query saw or a change created.
        attempts: how often the statement was sent.
        runs: the number of rows of parameters for which it ran.
        notices: messages for people, such as PostgreSQL's NOTICE.
    """

    columns: tuple[ColumnInfo, ...]
    rows: list[Row]
    tag: str
    rows_affected: int
    version: Version
    attempts: int = 1
    runs: int = 1
    notices: tuple[Notice, ...] = ()
