"""Row counts of tables: recorded in a plan for its estimates, and checked later to detect a stale plan.

A count is an estimate from the shape of the storage tree (`Tree.estimated_count`), made when a statement is planned, on
the node that plans it. No exact count is stored: all inserts into a table would have to write it, and so would
conflict. Nodes may therefore choose different plans, but these return the same rows.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Final, TypeAlias

from mynode.relation.keys import ABOVE, row_prefix
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.optimizer.rewriting import Rule
from mynode.storage.tree import Tree

CountRows: TypeAlias = Callable[[Table], float]
"""Estimates how many rows a table has."""

_FEWEST_ROWS: Final = 100.0
"""Smaller tables count as this many rows, because they may grow while the plan is in use."""
_OUTGROWN: Final = 8
"""A plan is stale when a table has grown or shrunk by this factor. An estimate may be off by half."""
_RECOUNT_AFTER: Final = 256
"""Tables are counted again, which takes some µs, when the database has gained or lost this many records."""


def row_counter(tree: Tree) -> CountRows:
    """A function that estimates how many rows a table has in this tree."""

    def count_rows(table: Table) -> float:
        low = row_prefix(table.id)
        return max(tree.estimated_count(low, low + ABOVE), _FEWEST_ROWS)

    return count_rows


def note_table_rows(count_rows: CountRows) -> Rule:
    """The rule that writes into each scan how many rows its table has."""

    def rule(node: plan.QueryNode) -> plan.QueryNode:
        return replace(node, table_rows=count_rows(node.table)) if isinstance(node, plan.Scan) else node

    return rule


class TableSizes:
    """The row count of each table in a plan at planning time. Without `count_rows` the plan never goes stale."""

    __slots__ = ("_records_at_count", "_rows")

    def __init__(self, tables: Iterable[Table], count_rows: CountRows | None) -> None:
        self._rows = () if count_rows is None else tuple((table, count_rows(table)) for table in tables)
        self._records_at_count: int | None = None

    def still_hold(self, tree: Tree) -> bool:
        """Whether all tables are still about the size that the plan assumed. Most calls only compare two numbers."""
        records = tree.count
        if self._records_at_count is not None and abs(records - self._records_at_count) < _RECOUNT_AFTER:
            return True
        count_rows = row_counter(tree)
        for table, rows in self._rows:
            rows_now = count_rows(table)
            if rows_now > rows * _OUTGROWN or rows_now * _OUTGROWN < rows:
                return False
        self._records_at_count = records
        return True
