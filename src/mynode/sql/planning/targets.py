"""The table that an INSERT, UPDATE or DELETE changes, as the statement sees it."""

from __future__ import annotations

from dataclasses import replace

from mynode.relation.names import qualified
from mynode.relation.schema import NO_ID, Table
from mynode.sql import plan
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.scope import Source
from mynode.sql.binding.subqueries import Pending
from mynode.sql.plan.expressions import PlanColumn
from mynode.sql.planning.queries import QueryPlanner
from mynode.sql.syntax import ast


class Target:
    """A table that the statement names itself. `sql.writable_views` has the subclass for a table behind views.

    Attributes:
        table: for a view with INSTEAD OF triggers, a table without an id stands in.
        with_defaults, for_updates: the table with the defaults that an INSERT uses, and those of `SET a = DEFAULT`.
        tables: the names by which the table was found. They know whose privileges and policies count.
    """

    is_view = False

    def __init__(self, table: Table, named: ast.NamedTable, tables: TableNames) -> None:
        self.table = self.with_defaults = self.for_updates = table
        self.tables = tables
        self.table_name = named.table
        self.name = named.alias or named.table.name
        self._qualified = None if named.alias else qualified(table.schema, table.name)

    def translated(self, statement: ast.Change, queries: QueryPlanner) -> ast.Change:
        """The statement with the table's names for the columns that it assigns to."""
        return statement

    def need(self, privilege: str) -> None:
        """Note that the statement needs this privilege."""
        self.tables.need(privilege, self.table)

    def source(
        self, row: tuple[PlanColumn, ...], key: PlanColumn | None = None, *, is_new: bool = False
    ) -> tuple[Source, list[Pending]]:
        """What expressions see of a row of the table, and the sub-queries that compute some of these columns."""
        oid, marker = self.table.id and self.table.oid, key if self.table.partitioning else None
        return Source(self.name, row, oid=oid, qualified=self._qualified, marker=marker, is_new=is_new), []

    def rows(self, node: plan.QueryNode, scan: plan.Scan) -> tuple[plan.QueryNode, Source]:
        """Those of the scanned rows that the statement can change, and what expressions see of them."""
        source, _ = self.source(scan.table_columns, scan.key)
        return node, source if self.table.id == NO_ID else replace(source, row_key=scan.key, is_locked=True)

    def guards(self) -> tuple[plan.Guard, ...]:
        """The CHECK OPTIONs."""
        return ()
