"""ON COMMIT actions of temporary tables, and finding the tables that ended sessions left behind.

A temporary table is a table like any other, in a schema of its session (`names`). ON COMMIT says what becomes of it:

| ON COMMIT     | before the transaction is proposed                                                              |
|---------------|-------------------------------------------------------------------------------------------------|
| PRESERVE ROWS | nothing                                                                                         |
| DELETE ROWS   | its writes to the table are forgotten, so no row of such a table ever leaves its transaction    |
| DROP          | the table is dropped, with its sequences and dependents                                             |
"""

from __future__ import annotations

from collections.abc import Iterator

from mynode.mvcc.keyspace import DatabaseId
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog, drop_sequence, drop_table
from mynode.relation.database_names import databases
from mynode.relation.dependencies import changes_between, dependents_on, drop_dependents, with_their_dependents
from mynode.relation.keys import ABOVE, index_prefix_of_table, row_prefix, schema_record_key, schemas_range
from mynode.relation.names import TEMPORARY
from mynode.relation.schema import OnCommit


def before_commit(transaction: Transaction, catalog: Catalog, schema: str) -> None:
    """Carry out the ON COMMIT actions of the temporary tables in this schema.

    `catalog` is the transaction's catalog. Nothing may be read or undone in the transaction afterwards.
    """
    has_dropped = False
    for table in [table for table in catalog.tables.values() if table.schema == schema]:
        if table.on_commit is OnCommit.DELETE_ROWS:
            for prefix in (row_prefix(table.id), index_prefix_of_table(table.id)):
                transaction.writes.forget(prefix)
        elif table.on_commit is OnCommit.DROP:
            for sequence in catalog.owned_by([table.key]):
                drop_sequence(transaction, sequence)
            drop_table(transaction, table)
            has_dropped = True
    if has_dropped:
        after = Catalog.load(transaction, like=catalog)
        lost = dependents_on(changes_between(catalog, after).gone, after)
        drop_dependents(transaction, with_their_dependents(lost, after), after)


def temporary_schemas(view: ReadView) -> Iterator[tuple[str, str]]:
    """The temporary schemas of all sessions, as pairs of database name and schema name."""
    for database, number in databases(view).items():
        for name in _names(view, number):
            yield database, name


def _names(view: ReadView, database: DatabaseId) -> Iterator[str]:
    start, _ = schemas_range(database)
    low = schema_record_key(f"{TEMPORARY}_", database)
    for key, _ in view.scan(low, low + ABOVE):
        yield key[len(start) :].decode()
