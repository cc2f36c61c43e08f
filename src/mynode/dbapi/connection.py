"""`connect` and `Connection` of PEP 249."""

from __future__ import annotations

import weakref
from collections.abc import Callable, Iterable, Sequence
from contextlib import AbstractAsyncContextManager
from math import inf
from pathlib import Path
from types import TracebackType
from typing import ClassVar, NoReturn

from mynode.base.ids import DEFAULT_DATABASE
from mynode.client.background import BackgroundSession
from mynode.client.client import Client
from mynode.client.result import Result
from mynode.dbapi import errors
from mynode.dbapi.cursor import Cursor
from mynode.session.api import TransactionStatus
from mynode.session.signals import Notification
lazy from mynode import trio as mynode_trio
lazy from mynode.client.embedded.hosts import check_may_block


def connect(
    target: str,
    *,
    timeout: float | None = None,
    autocommit: bool = False,
    database: str = DEFAULT_DATABASE,
) -> Connection:
    """Connect to a cluster, or open a node inside this process.

    Args:
        target: the nodes as `host:port,host:port`, with options as in `mynode.base.security.access`; or `file:DIR` for
            a node in this process with its data in DIR.
        timeout: seconds for a statement, including all attempts. With None, it can take as long as a node works on it.
        autocommit: see `Connection.autocommit`.
        database: the database for all statements.

    Raises:
        OperationalError: no node can be reached, or DIR cannot be used.
    """

    def open_client() -> AbstractAsyncContextManager[Client]:
        return mynode_trio.connect(target, timeout=timeout, database=database)

    if target.startswith(mynode_trio.EMBEDDED):
        with errors.translated_errors():
            check_may_block(Path(target.removeprefix(mynode_trio.EMBEDDED)))
    return open_connection(open_client, autocommit=autocommit)


def open_connection(
    make_client: Callable[[], AbstractAsyncContextManager[Client]], *, autocommit: bool = False
) -> Connection:
    """A connection that uses the client from `make_client`, which is called in the connection's thread."""
    with errors.translated_errors():
        return Connection(BackgroundSession(make_client), autocommit=autocommit)


class Connection:
    """One SQL session. Threads may share it (`threadsafety` 2); their statements run one after another, in the same
    transaction.

    Used as a context manager, it commits at the end of the block, or rolls back if the block raised, and closes.

    As PEP 249 suggests, the exceptions are also attributes: `connection.IntegrityError`.
    """

    Warning: ClassVar = errors.Warning
    Error: ClassVar = errors.Error
    InterfaceError: ClassVar = errors.InterfaceError
    DatabaseError: ClassVar = errors.DatabaseError
    DataError: ClassVar = errors.DataError
    OperationalError: ClassVar = errors.OperationalError
    IntegrityError: ClassVar = errors.IntegrityError
    InternalError: ClassVar = errors.InternalError
    ProgrammingError: ClassVar = errors.ProgrammingError
    NotSupportedError: ClassVar = errors.NotSupportedError

    def __init__(self, session: BackgroundSession, *, autocommit: bool) -> None:
        self._session = session
        self._autocommit = autocommit
        self._is_closed = False
        self._stop_if_forgotten = weakref.finalize(self, session.stop)
        self._stop_if_forgotten.atexit = False

    @property
    def autocommit(self) -> bool:
        """If True, each statement runs in a transaction of its own. If False (the default), the first statement begins
        a transaction, which `commit` or `rollback` ends. Can be changed while no transaction is open."""
        return self._autocommit

    @autocommit.setter
    def autocommit(self, value: bool) -> None:
        self.check_open()
        if self.in_transaction:
            raise errors.ProgrammingError(
                "autocommit cannot be set inside a transaction", sqlstate="25001", hint="Commit or roll back first."
            )
        self._autocommit = bool(value)

    @property
    def in_transaction(self) -> bool:
        """Whether a transaction is open, or has failed and needs `rollback`."""
        return self._session.transaction_status is not TransactionStatus.IDLE

    def cursor(self) -> Cursor:
        """A new cursor."""
        self.check_open()
        return Cursor(self)

    def commit(self) -> None:
        """Commit the transaction, if one is open.

        Raises:
            OperationalError: with `sqlstate` 40001, it was rolled back; run the whole transaction again. With 40003, it
                may or may not have been committed.
            ProgrammingError: it was rolled back, because one of its statements had failed.
        """
        self.check_open()
        with errors.translated_errors():
            self._session.commit()

    def rollback(self) -> None:
        """Roll the transaction back, if one is open."""
        self.check_open()
        with errors.translated_errors():
            self._session.rollback()

    def notifications(self, timeout: float | None = 0) -> list[Notification]:
        """Take the notifications that have arrived on the channels of LISTEN, in order.

        If there are none, wait for up to `timeout` seconds, or without a limit if it is None. None arrive while a
        transaction is open.

        Raises:
            OperationalError: notifications may have been lost at this point. Run LISTEN again, then check the data for
                what was missed.
        """
        self.check_open()
        if timeout is not None and not timeout >= 0:
            raise errors.ProgrammingError("the timeout must be None, or at least 0 seconds", sqlstate="22023")
        with errors.translated_errors():
            return self._session.notifications(inf if timeout is None else timeout)

    def close(self) -> None:
        """Close the connection, and an embedded node that has no other. An open transaction is rolled back.

        May be called twice. In a forked child, the parent's connection stays open.
        """
        self._is_closed = True
        self._stop_if_forgotten.detach()
        self._session.close()

    def __reduce__(self) -> NoReturn:
        raise TypeError("a connection cannot be copied or pickled: open one in each process")

    def __enter__(self) -> Connection:
        self.check_open()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._is_closed:
            return
        try:
            if error is None:
                self.commit()
        finally:
            self.close()  # rolls back an open transaction

    def run(self, sql: str, parameters: Sequence[object]) -> Result:
        """Run one statement, for `Cursor.execute`."""
        self.check_open()
        with errors.translated_errors():
            return self._session.execute(sql, parameters, begins=not self._autocommit)

    def run_many(self, sql: str, rows: Iterable[Sequence[object]]) -> Result:
        """Run one statement for each row of parameters, for `Cursor.executemany`."""
        self.check_open()
        with errors.translated_errors():
            return self._session.execute_many(sql, rows, begins=not self._autocommit)

    def check_open(self) -> None:
        """Raise `InterfaceError` if the connection is closed, or was opened before this process was forked."""
        if self._is_closed:
            raise errors.InterfaceError("the connection is closed", sqlstate="08003")
        if not self._session.owner.is_here:
            with errors.translated_errors():
                self._session.owner.check("connection")
