"""The core of the shell: runs statements and commands, one at a time, and shows their results."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from contextlib import closing
from functools import partial
from itertools import chain
from typing import Final

import trio
lazy from trio_util import wait_any

from mynode.base.errors import ConfigError, ConnectionFailedError, MyNodeError, OutcomeUnknownError, QueryCanceledError
from mynode.client.client import Client
from mynode.client.result import Result
from mynode.sql.syntax import ast
from mynode.sql.syntax.tokens import split_statements
from mynode.tools.shell.contact import answering_nodes
from mynode.tools.shell.copying import (
    CopyData,
    Incoming,
    RowWriter,
    copy_statement,
    file_data,
    query_of,
    split_command,
)
from mynode.tools.shell.printer import Printer
from mynode.tools.shell.progress import progress_text, showing_progress
from mynode.tools.shell.refusals import Refusals
lazy from mynode.tools.shell.meta_commands import run_command

CANCEL_TIMEOUT_S: Final = 2.0
"""How long the shell waits for the answer to a cancelled statement."""
_UNTRACED: Final = frozenset({"SET", "RESET", "SHOW", "PREPARE", "DEALLOCATE", "DISCARD"})
"""The tags of statements that are never traced."""


class Shell:
    """A SQL session with a printer for its results.

    Attributes:
        is_done: the shell has ended, by `\\q` or because the script was interrupted.
        shows_timing: print the duration of each statement.
        shows_trace: print the trace of each statement; the session's setting `tracing` is on then.
        failure: the last error shown, or None.
        refusals: collects the errors of missing features; None if every error is printed.
        restriction: the key of `\\restrict`, while commands are turned off.
        last_tag: the last statement's command tag.
    """

    def __init__(self, client: Client, printer: Printer) -> None:
        self.client = client
        self.session = client.session()
        self.printer = printer
        self.is_done = False
        self.shows_timing = False
        self.shows_trace = False
        self.failure: MyNodeError | None = None
        self.last_tag = ""
        self.refusals: Refusals | None = None
        self.restriction: str | None = None
        self._running: trio.CancelScope | None = None
        self._is_cancelling = False
        self._has_contact = False
        self._incoming: Incoming | None = None
        """The COPY FROM whose data follows."""

    def cancel(self) -> bool:
        """Cancel the running statement. The second call no longer waits for the node's answer.

        Returns False if no statement is running and no result is being printed.
        """
        if self._running is None:
            return False
        if not self._is_cancelling and self.session.cancel():
            self._is_cancelling = True
            self._running.deadline = trio.current_time() + CANCEL_TIMEOUT_S
        else:
            self._is_cancelling |= self.session.is_in_doubt
            self._running.cancel()
        return True

    async def run(self, text: str | CopyData, *, keeps_going: bool = False) -> bool:
        """Run a command, or the statements in `text` up to the first failure (all if it `keeps_going`).

        Returns whether all succeeded.
        """
        if isinstance(text, CopyData):
            return await self._take_data(text)
        if text.lstrip().startswith("\\"):
            return await self._guarded("", partial(run_command, self, text))
        went_well = True
        for sql in split_statements(text):
            went_well &= await self._guarded(sql, partial(self._run_statement, sql))
            if self.is_done or not (went_well or keeps_going):
                break
        return went_well

    async def _take_data(self, data: CopyData) -> bool:
        """Take data for the last COPY FROM. If that statement failed, the data is ignored."""
        incoming = self._incoming
        if incoming is None:
            return True

        async def take() -> None:
            await self._feed(incoming, data.text.encode())
            if data.is_last:
                await self._end_copy(incoming)

        went_well = await self._guarded(data.sql, take)
        if data.is_last or not went_well:
            self._incoming = None
        return went_well

    async def _run_statement(self, sql: str) -> None:
        copy = copy_statement(sql)
        if copy is None:
            async with showing_progress(self.client, self.session, self.printer):
                result = await self._execute(sql)
            self.last_tag = result.tag
            await self.printer.result(result)
            if self.shows_trace and is_traced(result.tag):
                await self.printer.result(await self.session.execute("SHOW TRACE"))
            for notification in self.session.take_notifications():
                self.printer.notification(notification)
        elif copy.is_from:
            self._incoming = await Incoming.begin(self.session, copy, self.printer.notices)
        else:
            self.printer.data((await self._data_of(copy))[0].decode(copy.options.encoding))

    async def _data_of(self, copy: ast.Copy) -> tuple[bytes, int]:
        """The data of a COPY TO, and the number of its rows."""
        result = await self._execute(await query_of(self._execute, copy))
        self.printer.notices(result)
        writer = RowWriter(copy.options, result.columns, self.printer.formulas)
        data = writer.first + writer.data(result.rows)
        self.printer.warn_of_formulas()
        return data, len(result.rows)

    async def copy_file(self, argument: str) -> None:
        """Run `\\copy`."""
        copy, path = split_command(argument)
        if copy.is_from:
            with closing(file_data(path, copy.options.encoding)) as pieces:
                first = next(pieces, b"")
                incoming = await Incoming.begin(self.session, copy, self.printer.notices, is_file=True)
                async with incoming.all_or_nothing():
                    for data in chain([first], pieces):
                        await self._feed(incoming, data)
            await self._end_copy(incoming)
            if incoming.warning is not None:
                self.printer.error_note(f"WARNING:  {incoming.warning}")
            return
        data, count = await self._data_of(copy)
        try:
            path.write_bytes(data)
        except OSError as error:
            raise ConfigError(f"cannot write {path}: {error.strerror}") from error
        self._ended_copy(count)

    async def _feed(self, incoming: Incoming, data: bytes) -> None:
        await incoming.take(data)
        self.printer.status(progress_text("rows copied", incoming.count, None))

    async def _end_copy(self, incoming: Incoming) -> None:
        async with showing_progress(self.client, self.session, self.printer):
            count = await incoming.end()
        self._ended_copy(count)

    def _ended_copy(self, count: int) -> None:
        self.last_tag = f"COPY {count}"
        if self.printer.format == "table":
            self.printer.note(self.last_tag)

    async def _guarded(self, sql: str, run: Callable[[], Awaitable[None]]) -> bool:
        """Run a statement, or a command (without `sql`), and print its error. Returns whether it succeeded."""
        started = trio.current_time()
        self._is_cancelling = False
        with trio.CancelScope() as scope:
            self._running = scope
            try:
                await run()
            except MyNodeError as error:
                return self.failed(error, sql)
            finally:
                self._running = None
            if self.shows_timing and sql:
                self.printer.note(f"Time: {1000 * (trio.current_time() - started):.3f} ms")
            return True
        if self._is_cancelling:
            return self.failed(
                OutcomeUnknownError("the node did not confirm the cancellation: the statement may have been executed")
            )
        return self.failed(QueryCanceledError("canceling statement due to user request"))

    def failed(self, error: MyNodeError, sql: str = "") -> bool:
        """Print the error of a statement or command. Returns False, for the caller to pass on."""
        self.failure = error
        self.printer.status("")
        if self.refusals is None or not self.refusals.add(error, sql):
            self.printer.error(error, sql)
        return False

    async def _execute(self, sql: str) -> Result:
        """Run one statement. Until the first answer has arrived, also check whether any node answers at all.

        The client itself tries all nodes until the statement's deadline. That is right for a cluster that has just lost
        a node, but too long if the address was mistyped.
        """
        if self._has_contact:
            return await self.session.execute(sql)
        outcomes: list[Result | MyNodeError] = []

        async def run() -> None:
            try:
                outcomes.append(await self.session.execute(sql))
            except MyNodeError as error:
                outcomes.append(error)

        async def look_for_nodes() -> None:
            try:
                await self.require_contact()
            except ConnectionFailedError as error:
                unknown = OutcomeUnknownError(f"{error.message}: the statement may have been executed")
                outcomes.append(unknown if self.session.is_in_doubt else error)
            else:
                await trio.sleep_forever()

        await wait_any(run, look_for_nodes)
        if isinstance(outcomes[0], MyNodeError):
            raise outcomes[0]
        self._has_contact = True
        return outcomes[0]

    async def require_contact(self) -> int:
        """See `answering_nodes`."""
        answering = await answering_nodes(self.client)
        self._has_contact = True
        return answering


def is_traced(tag: str) -> bool:
    """Whether statements with this tag are traced, in sessions that trace."""
    return tag.partition(" ")[0] not in _UNTRACED
