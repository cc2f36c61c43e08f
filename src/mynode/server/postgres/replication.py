"""The commands of a connection with `replication=database`. It can run ordinary SQL too.

A slot's snapshot is the version of its creation. So any session of any node can import it, for as long as the slot has
not moved.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from typing import Final

import trio

from mynode.actors.ports import SessionPort
from mynode.base.sql_errors import (
    ActiveTransactionError,
    InvalidCatalogNameError,
    ObjectInUseError,
)
from mynode.loop.driver import in_task
from mynode.mvcc.keyspace import DatabaseId
from mynode.mvcc.slots import check_valid, current_position
from mynode.relation.database_names import id_of_database
from mynode.relation.pgoutput import lsn_text
from mynode.server.postgres import replies
from mynode.server.postgres.change_stream import ChangeStream
from mynode.server.postgres.exchange import Exchange
from mynode.server.postgres.replication_commands import (
    AlterSlot,
    Command,
    CreateSlot,
    DropSlot,
    IdentifySystem,
    Start,
    parse_command,
)
from mynode.server.postgres.rows import data_rows
from mynode.server.postgres.session import PostgresSession, StatementFailed
from mynode.session.api import Row, TransactionStatus
from mynode.session.setting_values import DURATION
from mynode.sql.builtins.slots import Creator, check_may_drop, check_may_replicate, check_plugin, check_readable
from mynode.values.output import text_of
from mynode.values.types import BIGINT, TEXT

_WAIT_S: Final = 0.1
"""How often DROP_REPLICATION_SLOT … WAIT looks at the slot."""
_TIMELINE: Final = 1


async def check_login(sessions: SessionPort, user: str) -> None:
    """Raises `InsufficientPrivilegeError` unless the user may open a replication connection."""
    check_may_replicate((await sessions.fresh_roles()).get(user), "start a WAL sender process")


class Replication:
    """Runs the replication commands of one connection. The leader drops its temporary slots after it has ended."""

    def __init__(self, exchange: Exchange, session: PostgresSession, sessions: SessionPort, user: str) -> None:
        self._exchange = exchange
        self._session = session
        self._sessions = sessions
        self._slots = sessions.slots
        self._user = user

    async def run(self, text: str) -> bool:
        """Run a simple query if it is such a command. Raises `MyNodeError` and `StatementFailed`."""
        if (command := parse_command(text)) is None:
            return False
        await in_task(partial(self._run, command))
        return True

    async def _run(self, command: Command) -> None:
        if self._session.status is TransactionStatus.FAILED:
            await self._session.refuse()
        await check_login(self._sessions, self._user)
        match command:
            case IdentifySystem():
                await self._identify()
            case CreateSlot():
                await self._create(command)
            case DropSlot():
                await self._drop(command)
            case AlterSlot(name):  # Its options ask for what all slots do, or for what does not exist.
                await self._slots.find(name)
            case Start():
                await self._start(command)
        self._exchange.replies += replies.command_complete(command.tag)

    async def _show(self, name: str) -> str:
        return str((await self._session.run(f"SHOW {name}")).rows[0][0])

    async def _database(self) -> DatabaseId:
        name = await self._show("database")
        if (found := id_of_database(self._slots.newest_view(), name)) is None:
            raise InvalidCatalogNameError(f'database "{name}" does not exist')
        return found

    def _answer(self, names: Sequence[str], row: Row) -> None:
        types = [BIGINT if isinstance(value, int) else TEXT for value in row]
        columns = [replies.WireColumn(name, type_.oid, type_.length) for name, type_ in zip(names, types, strict=True)]
        self._exchange.replies += replies.columns(columns) + data_rows([text_of] * len(row), [row])

    async def _identify(self) -> None:
        position = lsn_text(current_position(await self._slots.fresh_view()))
        row = str(self._slots.system_id), _TIMELINE, position, await self._show("database")
        self._answer(("systemid", "timeline", "xlogpos", "dbname"), row)

    async def _create(self, command: CreateSlot) -> None:
        check_plugin(command.plugin)
        is_in_block = self._session.status is TransactionStatus.OPEN
        if command.snapshot != "nothing" and is_in_block != (command.snapshot == "use"):
            where = "must not be called inside" if is_in_block else "must be called inside"
            raise ActiveTransactionError(f"{command.tag} ... (SNAPSHOT '{command.snapshot}') {where} a transaction")
        creator = Creator(self._session.pid, command.is_temporary, self._check_connected)
        slot = await self._slots.create(command.name, await self._database(), command.plugin, creator)
        if command.snapshot == "use":
            try:
                await self._session.run(f"SET TRANSACTION SNAPSHOT '{slot.version}'")
            except StatementFailed as failed:
                await self._slots.drop(slot)
                raise failed.without_position() from None
        snapshot = str(slot.version) if command.snapshot == "export" else None
        names = "slot_name", "consistent_point", "snapshot_name", "output_plugin"
        self._answer(names, (slot.name, lsn_text(slot.position), snapshot, slot.plugin))

    async def _drop(self, command: DropSlot) -> None:
        while True:
            try:
                slot = await self._slots.find(command.name)
                check_may_drop((await self._sessions.fresh_roles()).get(self._user), slot)
                await self._slots.check_free(slot, self._session.pid)
                return await self._slots.drop(slot)
            except ObjectInUseError:
                if not command.waits:
                    raise
            await trio.sleep(_WAIT_S)
            self._check_connected()

    def _check_connected(self) -> None:
        self._session.check_cancelled()
        self._exchange.check_running()

    async def _start(self, command: Start) -> None:
        if self._session.is_in_transaction:
            raise ActiveTransactionError(f"{command.tag} cannot run inside a transaction block")
        slot = await self._slots.find(command.name)
        check_readable(check_valid(slot, slot), await self._database())
        timeout_ms = DURATION.number("wal_sender_timeout", await self._show("wal_sender_timeout"))
        stream = ChangeStream(self._exchange, self._session, self._slots, timeout_ms / 1000)
        await stream.run(slot, command, partial(check_login, self._sessions, self._user))
        self._exchange.replies += replies.COPY_DONE + replies.command_complete("COPY 0")
