"""Reads the rows that a search of inverted indexes leaves, in the order of the table."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from math import inf

from mynode.relation.keys import index_prefix
from mynode.relation.paths import records_at
from mynode.relation.postings import Search, matching_share
from mynode.relation.rows import TableRows
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import Batches, ExecutionContext
from mynode.sql.execution.operators import computed
from mynode.sql.execution.scan import Given, rows_of
from mynode.sql.plan.knowledge import SearchTest
from mynode.values.types import Row


def searched(rows: TableRows, scan: plan.Scan, node: plan.IndexSearch, whole_table: Batches, give: Given) -> Batches:
    """The candidates. If the values allow all rows, as in `tags @> '{}'`, `whole_table` reads them."""
    prefixes, values = _prefixes(rows.table, node), Compiler().values(node.values)

    def by(search_for: Callable[..., Search] | None, otherwise: Batches) -> Batches:
        if search_for is None or len(prefixes) < len(node.indexes):  # It may have been planned for a parent table.
            return otherwise

        def run(context: ExecutionContext) -> Iterator[list[Row]]:
            transaction = context.transaction.for_scan(is_locked=give.is_locked)
            search = search_for(iter(values(context)), prefixes, context)
            if search.size(transaction) == inf:
                yield from otherwise(context)
            else:
                yield from rows_of(
                    rows, records_at(transaction, [search.rows(transaction)]), give, transaction, first=1
                )

        return run

    candidates = by(node.search, whole_table)
    if node.exactly is None:
        return candidates
    return by(node.exactly, computed(candidates, Compiler(scan.columns).rows(node.condition, None)))


def search_test(
    table: Table, node: plan.IndexSearch, rows: float, least: float, *, is_work: bool = False
) -> SearchTest:
    """The test for a table with so many rows. Shares below `least` count as 0, so that they share a plan."""
    prefixes = _prefixes(table, node)

    def estimate(values: Row, context: ExecutionContext) -> float:
        search, transaction = node.search(iter(values), prefixes, context), context.transaction
        share = min(1, search.size(transaction) / rows) if is_work else matching_share(search, transaction, rows)
        return share if share >= least else 0

    return SearchTest(table.id, node.condition, node.values, is_work, estimate)


def _prefixes(table: Table, node: plan.IndexSearch) -> dict[str, bytes]:
    return {name: index_prefix(table.id, index.id) for name in node.indexes if (index := table.index(name))}
