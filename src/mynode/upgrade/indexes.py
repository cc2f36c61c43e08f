"""The steps of the migration for indexes and partition keys that were computed by other rules (`values.rules`)."""

from __future__ import annotations

from collections.abc import Iterator

from mynode.base.sql_errors import SqlError
from mynode.relation.catalog import Catalog
from mynode.relation.defaults import defaults_for
from mynode.relation.names import DEFAULT_PATH, is_temporary
from mynode.relation.schema import Index, Table
from mynode.sql.catalog.names import use_types
from mynode.sql.syntax.keywords import quoted
from mynode.upgrade.tasks import Task
from mynode.values.rules import differing
lazy from mynode.sql.analysis.partitions import tree as partition_tree
lazy from mynode.sql.commands.partitions import reindex
lazy from mynode.sql.system.partition_links import inherited_from


def outdated_indexes(catalog: Catalog) -> Iterator[Task]:
    """Rebuild them one by one, while others write. If that fails, the index stays as it is."""
    use_types(catalog)
    for table in _lasting_tables(catalog):
        for index in filter(_is_outdated, table.indexes):
            if not reindex.is_twin(index, table) and not _follows_parent(index, table, catalog):
                name = f"{quoted(table.schema)}.{quoted(index.name)}"
                yield Task(f"index {name}", f"REINDEX INDEX CONCURRENTLY {name}", differing(index.rules))


def outdated_partitions(catalog: Catalog) -> Iterator[Task]:
    """Move the rows that now belong to another partition. Their checks run as the table's owner, with its path."""
    use_types(catalog)
    for table in _lasting_tables(catalog):
        if table.partitioning is not None and _may_be_misplaced(table, catalog):
            name = f"{quoted(table.schema)}.{quoted(table.name)}"
            rules = differing(table.partitioning.rules)
            path = defaults_for(catalog.defaults, table.owner, catalog.database).get("search_path", DEFAULT_PATH)
            yield Task(f"the partition key of {name}", f"REINDEX TABLE {name}", rules, path=path)


def _lasting_tables(catalog: Catalog) -> Iterator[Table]:
    return (table for table in catalog.tables.values() if not is_temporary(table.schema))


def _is_outdated(index: Index) -> bool:
    return index.has_rules and (not index.rules or bool(differing(index.rules)))


def _follows_parent(index: Index, table: Table, catalog: Catalog) -> bool:
    """Whether the index of a partition is rebuilt with that of its parent."""
    node = None if table.partition is None else partition_tree.node_of(table, catalog)
    if node is None or node.parent is None:
        return False
    try:
        above = node.parent.table.index(inherited_from(index.name, node) or "")
    except SqlError:  # A task of its own reports why it cannot be bound.
        return False
    return above is not None and _is_outdated(above)


def _may_be_misplaced(table: Table, catalog: Catalog) -> bool:
    try:
        return partition_tree.node_of(table, catalog).is_outdated
    except SqlError:  # Its task reports why the key cannot be bound.
        return True
