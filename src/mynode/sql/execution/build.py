"""Builds the function that executes a query or a change, from its physical plan.

The operators that find the rows come from `build_queries`. This module adds what returns them, and `modify.build` what
writes them.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Final, assert_never

from mynode.relation.catalog import Catalog
from mynode.relation.rows import TableRows
from mynode.sql import plan
from mynode.sql.execution.build_queries import QueryBuilder
from mynode.sql.execution.output import long_ordinals, select, select_at_once
from mynode.sql.physical import statements
from mynode.sql.physical.nodes import AtOnce
from mynode.sql.runtime.context import Execute
lazy from mynode.sql.execution import analyze
lazy from mynode.sql.execution.modify import with_changes
lazy from mynode.sql.execution.modify.build import ModifyBuilder

if TYPE_CHECKING:
    from mynode.sql.execution.modify.statement import BulkInsert

_NO_PARTITIONS: Final = Catalog(0, {})


class Builder(QueryBuilder):
    """Builds the statement of one plan.

    Args:
        catalog: the plan's catalog, if it has partitions. Other plans do not keep theirs alive.
    """

    def __init__(self, tables: Iterable[TableRows], catalog: Catalog | None = None) -> None:
        super().__init__(tables)
        self._partitioned = catalog or _NO_PARTITIONS

    def statement(self, node: statements.DataStatement) -> Execute:
        """The function that executes the statement."""
        if isinstance(node, statements.Select):
            return self._statement(node)
        return with_changes.checking_unique(self._statement(node), self.tables.values())

    def _statement(self, node: statements.DataStatement, *, is_alone: bool = True) -> Execute:
        match node:
            case statements.Select(AtOnce() as source):
                return select_at_once(self.at_once(source.input), long_ordinals(source.columns))
            case statements.Select(source):
                return select(self.query(source), long_ordinals(source.columns), is_paced=node.is_paced)
            case statements.WithChanges():
                *common, main = (self._statement(each, is_alone=False) for each in (*node.changes, node.statement))
                return with_changes.with_changes(node.origin, common, main)
            case statements.ModifyTable():
                execute = ModifyBuilder(self, self._partitioned, node.queries).statement(node, is_alone=is_alone)
                return analyze.measured_statement(execute, node) if self.measures else execute
        assert_never(node)

    def insert_all(self, node: plan.Plan) -> BulkInsert | None:
        """See `ModifyBuilder.insert_all`."""
        return ModifyBuilder(self, self._partitioned, {}).insert_all(node)
