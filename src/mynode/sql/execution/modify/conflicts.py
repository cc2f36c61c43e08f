"""ON CONFLICT: finds the existing row with which a new one conflicts."""

from __future__ import annotations

from collections.abc import Callable, Collection

from mynode.base.sql_errors import CardinalityError
from mynode.mvcc.transaction import Transaction
from mynode.relation.rows import TableRows
from mynode.values.types import Row

type Finder = Callable[[Transaction, Row], bytes | None]
"""Returns the key of the conflicting row, or None. The search enters the read set."""


def conflict_finder(rows: TableRows, constraints: Collection[str], *, only_whether: bool) -> Finder:
    """A function that finds a conflicting row in one of the named constraints (primary key or unique indexes).

    With `only_whether`, it returns arbitrary bytes instead of the row's key. The row's other columns then stay out of
    the read set, so changes to them do not conflict.
    """
    primary_key = rows.table.primary_key
    by_key = primary_key is not None and primary_key.name in constraints
    indexes = [index for index in rows.indexes if index.index.name in constraints]

    def is_there(transaction: Transaction, row: Row) -> bytes | None:
        if by_key and transaction.is_taken(rows.key_of(row)):
            return b""
        return b"" if indexes and any(index.has(transaction.for_search(), row) for index in indexes) else None

    def find(transaction: Transaction, row: Row) -> bytes | None:
        if by_key:
            key = rows.key_of(row)
            if transaction.get(key) is not None:
                return key
        found = (index.find(transaction, row) for index in indexes)
        return next((key for key in found if key is not None), None)

    return is_there if only_whether else find


def changed_twice() -> CardinalityError:
    """The error for a new row that conflicts with one that its own statement has written."""
    return CardinalityError(
        "ON CONFLICT DO UPDATE command cannot affect row a second time",
        hint="Ensure that no rows proposed for insertion within the same command have duplicate constrained values.",
    )
