"""A large result, taken in batches while the node produces it."""

from __future__ import annotations

from mynode.base.ids import Version
from mynode.client.statement import Statement
from mynode.session.api import ColumnInfo, Row, StatementReply


class RowStream:
    """Use `async for batch in rows`. Each batch is a list of rows, never empty.

    Attributes:
        columns: available from the beginning.
        tag, rows_affected, version: as in `Result`; set after the last batch was taken (before that, `tag` is "").
    """

    def __init__(self, statement: Statement, first: StatementReply) -> None:
        self.columns: tuple[ColumnInfo, ...] = first.columns or ()
        self.tag = ""
        self.rows_affected = -1
        self.version: Version = first.version
        self._statement = statement
        self._reply: StatementReply | None = first

    def __aiter__(self) -> RowStream:
        return self

    async def __anext__(self) -> list[Row]:
        """The next batch. Raises the statement's error, without a retry, because rows were already returned."""
        while not self.tag:
            reply = self._reply or await self._statement.next_reply()
            self._reply = None
            if reply.completion is not None:
                self.tag = reply.completion.tag
                self.rows_affected = reply.completion.rows_affected
                self.version = reply.version
            if reply.rows:
                return list(reply.rows)
        raise StopAsyncIteration
