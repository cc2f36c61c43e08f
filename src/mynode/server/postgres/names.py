"""The prepared statements and portals of one client, which SQL and the protocol know by the same names.

| object             | ends with                                                                                  |
|--------------------|--------------------------------------------------------------------------------------------|
| named statement    | `Close`, DEALLOCATE, DISCARD ALL                                                           |
| unnamed statement  | `Close`, the next `Query`, or the next `Parse` without a name, even if that fails          |
| named portal       | `Close`, CLOSE, DISCARD ALL, its transaction, or ROLLBACK TO a savepoint before its `Bind` |
| unnamed portal     | the same, the next `Query`, or the next `Bind` without a name                              |

The session changes them only in statements that do not run ahead (`portals`), so the connection waits meanwhile.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from mynode.base.sql_errors import DuplicatePreparedStatementError, InvalidStatementNameError
from mynode.server.postgres.portals import Portal
from mynode.server.postgres.statements import Statement
from mynode.session.api import ColumnInfo
from mynode.sql.syntax.keywords import always_quoted
from mynode.values.types import SqlType


class Names:
    """Implements `session.api.ProtocolNames`.

    Args:
        keep: counts the memory of a new statement.
    """

    __slots__ = ("_keep", "binds", "portals", "statements")

    def __init__(self, keep: Callable[[Statement], None]) -> None:
        self._keep = keep
        self.statements: dict[str, Statement] = {}
        self.portals: dict[str, Portal] = {}
        self.binds = 0

    # --- statements ---------------------------------------------------------------------------------------------------

    def statement(self, name: str) -> Statement:
        """The statement with this name. Raises `InvalidStatementNameError`."""
        found = self.statements.get(name)
        if found is None:
            what = f'prepared statement "{name}"' if name else "unnamed prepared statement"
            raise InvalidStatementNameError(f"{what} does not exist")
        return found

    def prepare(
        self, name: str, whole: str, sql: str, types: Sequence[SqlType], columns: tuple[ColumnInfo, ...]
    ) -> None:
        """See `ProtocolNames.prepare`."""
        if name in self.statements:
            raise DuplicatePreparedStatementError(f'prepared statement "{name}" already exists')
        statement = self.statements[name] = Statement.of(sql)
        statement.prepare = whole
        statement.describe(types, columns)
        self._keep(statement)

    def prepared(self, name: str) -> tuple[str, tuple[ColumnInfo, ...]]:
        """See `ProtocolNames.prepared`."""
        statement = self.statement(name)
        types = f"({', '.join(map(str, statement.inferred))})" if statement.inferred else ""
        whole = statement.prepare or f"PREPARE {always_quoted(name)}{types} AS {statement.sql}"
        return whole, statement.known_columns

    def deallocate(self, name: str | None) -> None:
        """See `ProtocolNames.deallocate`."""
        for each in list(filter(None, self.statements)) if name is None else (name,):
            self.statement(each)
            del self.statements[each]

    def listed(self) -> Iterable[tuple[str, str, tuple[int, ...], bool, tuple[ColumnInfo, ...]]]:
        """See `ProtocolNames.listed`."""
        return [
            (name, each.prepare or each.sql, each.parameter_oids, bool(each.prepare), each.known_columns)
            for name, each in self.statements.items()
            if name
        ]

    # --- portals ------------------------------------------------------------------------------------------------------

    def portal_names(self) -> Iterable[str]:
        """See `ProtocolNames.portal_names`."""
        return self.portals.keys()

    def close_portal(self, name: str) -> bool:
        """See `ProtocolNames.close_portal`."""
        return self.portals.pop(name, None) is not None

    def close_portals(self, binds: int = 0) -> None:
        """See `ProtocolNames.close_portals`."""
        if not binds:
            self.portals.clear()
        for name in [name for name, each in self.portals.items() if each.number >= binds]:
            del self.portals[name]
