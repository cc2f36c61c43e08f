"""Reads the rows that a search of inverted indexes leaves, in the order of the table."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from math import inf, sqrt
from typing import Final

from msgspec.structs import replace

from mynode.base.limits import ROWS_PER_BATCH
from mynode.mvcc.transaction import Transaction
from mynode.relation.keys import index_prefix
from mynode.relation.postings import Search, matching_share
from mynode.relation.rows import TableRows
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import Batches, ExecutionContext
from mynode.sql.execution.scan import Given, rows_of
from mynode.sql.plan.expressions import PlanColumn
from mynode.sql.plan.knowledge import SearchTest
from mynode.values.types import Row

_ENTRIES_PER_TEST: Final = 200
_FETCHES_PER_TEST: Final = 16
"""What an exact search saves for each row: `to_tsvector` of a short document, in other units of work."""
_FIRST_ROWS: Final = 10


def searched(
    rows: TableRows, columns: Sequence[PlanColumn], node: plan.IndexSearch, whole_table: Batches, give: Given
) -> Batches:
    """The candidates. If the values allow all rows, as in `tags @> '{}'`, `whole_table` reads them."""
    prefixes, values = _prefixes(rows.table, node), Compiler().values(node.values)
    test = None if node.exactly is None else Compiler(columns).rows(node.condition, None)

    def tested(batches: Iterator[list[Row]], context: ExecutionContext) -> Iterator[list[Row]]:
        return batches if test is None else (test(batch, context) for batch in batches)

    if len(prefixes) < len(node.indexes):  # The search was planned for a parent of this table.
        return lambda context: tested(whole_table(context), context)

    fetch, later = replace(give, fetches=True, is_direct=False), ROWS_PER_BATCH if give.is_read_whole else 1

    def found_by(search: Search, transaction: Transaction) -> Iterator[list[Row]]:
        return rows_of(rows, ((key, key) for key in search.rows(transaction)), fetch, transaction, later=later)

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        transaction, given = context.transaction.for_scan(is_locked=give.is_locked), values(context)
        search: Search = node.search(iter(given), prefixes, context)
        size = search.size(transaction)
        exact = node.exactly and node.exactly(iter(given), prefixes, context)
        if exact and _pays(exact.size(transaction), size, size if give.is_read_whole else min(size, _FIRST_ROWS)):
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
