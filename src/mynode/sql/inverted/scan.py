"""Reads the rows that a search of inverted indexes leaves, in the order of the table."""

from __future__ import annotations

from collections.abc import Iterator
from math import inf, sqrt
from typing import Final

from mynode.mvcc.transaction import Transaction
from mynode.relation.keys import index_prefix
from mynode.relation.postings import Search, matching_share
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import Batches, ExecutionContext
from mynode.sql.execution.scan import TableScan
from mynode.sql.plan.knowledge import SearchTest
from mynode.values.types import Row

_ENTRIES_PER_TEST: Final = 200
_FETCHES_PER_TEST: Final = 16
"""What an exact search saves for each row: `to_tsvector` of a short document, in other units of work."""
_FIRST_ROWS: Final = 10


def searched(scan: TableScan, node: plan.IndexSearch, whole_table: Batches) -> Batches:
    """The candidates. If the values allow all rows, as in `tags @> '{}'`, `whole_table` reads them."""
    prefixes, values = _prefixes(scan.rows.table, node), Compiler().values(node.values)
    test = None if node.exactly is None else Compiler(scan.node.columns).rows(node.condition, None)

    def tested(batches: Iterator[list[Row]], context: ExecutionContext) -> Iterator[list[Row]]:
        return batches if test is None else (test(batch, context) for batch in batches)

    if len(prefixes) < len(node.indexes):  # The search was planned for a parent of this table.
        return lambda context: tested(whole_table(context), context)

    def found_by(search: Search, transaction: Transaction) -> Iterator[list[Row]]:
        return scan.of_keys(search.rows(transaction), transaction)

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        transaction, given = context.transaction.for_scan(is_locked=scan.node.is_locked), values(context)
        search: Search = node.search(iter(given), prefixes, context)
        size = search.size(transaction)
        exact = node.exactly and node.exactly(iter(given), prefixes, context)
        if exact and _pays(exact.size(transaction), size, size if scan.node.is_read_whole else min(size, _FIRST_ROWS)):
            yield from found_by(exact, transaction)
        else:
            yield from tested(whole_table(context) if size == inf else found_by(search, transaction), context)

    return run


def _pays(exact_entries: float, entries: float, tests: float) -> bool:
    """Whether the further entries that an exact search reads cost less than the tests that it saves."""
    return exact_entries < inf and exact_entries <= entries + _ENTRIES_PER_TEST * tests


def search_test(
    table: Table, node: plan.IndexSearch, rows: float, least: float, *, is_work: bool = False
) -> SearchTest:
    """The test for a table with so many rows. Shares below `least` count as 0, so that they share a plan.

    The share counts less if the search is exact, because any other way has to test each row.
    """
    prefixes = _prefixes(table, node)

    def estimate(values: Row, context: ExecutionContext) -> float:
        search, transaction = node.search(iter(values), prefixes, context), context.transaction
        exact = node.exactly and node.exactly(iter(values), prefixes, context)
        weight = _FETCHES_PER_TEST if exact and exact.size(transaction) < inf else 1
        if is_work:
            share = min(1, search.size(transaction) / rows) / weight
        else:  # `least` grows with the root of a row's cost.
            share = matching_share(search, transaction, rows) / sqrt(weight)
        return share if share >= least else 0

    return SearchTest(table.id, node.condition, node.values, is_work, estimate)


def _prefixes(table: Table, node: plan.IndexSearch) -> dict[str, bytes]:
    return {name: index_prefix(table.id, index.id) for name in node.indexes if (index := table.index(name))}
