"""Which foreign keys an INSERT, UPDATE or DELETE must check, and which tables ON DELETE and ON UPDATE can change."""

from __future__ import annotations

from collections.abc import Collection

from mynode.relation.names import RelationKey
from mynode.relation.schema import ForeignKey, ReferentialAction, Table
from mynode.sql import plan
from mynode.sql.analysis.binding.scope import ColumnIds
from mynode.sql.analysis.binding.stored_expressions import default_of, row_rules
from mynode.sql.analysis.binding.table_names import TableNames

_CHANGES_ROWS = frozenset((ReferentialAction.CASCADE, ReferentialAction.SET_NULL, ReferentialAction.SET_DEFAULT))


def of_insert(table: Table, tables: TableNames, ids: ColumnIds) -> plan.ForeignKeys | None:
    """The foreign keys to check for new rows, if there are any."""
    if not table.enforced_keys:
        return None
    for foreign_key in table.enforced_keys:
        tables.known(foreign_key.table)
    return plan.ForeignKeys(())


def of_update(table: Table, assigned: Collection[int], tables: TableNames, ids: ColumnIds) -> plan.ForeignKeys | None:
    """The foreign keys to check when these columns change; None if they are not part of any.

    Args:
        assigned: the ordinals of the columns.
    """
    refers = any(ordinal in assigned for key in table.enforced_keys for ordinal in key.columns)
    names = {table.columns[ordinal].name for ordinal in assigned}
    is_referred_to = any(not names.isdisjoint(key.referenced) for _, key in referring(table, tables))
    if not refers and not is_referred_to:
        return None
    return _reach(table, tables, ids)


def of_delete(table: Table, tables: TableNames, ids: ColumnIds) -> plan.ForeignKeys | None:
    """The foreign keys to check for deleted rows; None if no table refers to this one."""
    return _reach(table, tables, ids) if referring(table, tables) else None


def _reach(table: Table, tables: TableNames, ids: ColumnIds) -> plan.ForeignKeys:
    """Finds all tables that can change, because their foreign keys have a CASCADE, SET NULL or SET DEFAULT action.

    The statement then depends on these tables, and on all tables to which they refer.
    """
    changed = [table]
    cascaded: dict[RelationKey, Table] = {}
    for parent in changed:  # the list grows during the loop
        for foreign_key in parent.enforced_keys:
            tables.known(foreign_key.table)
        for child, foreign_key in referring(parent, tables):
            if {foreign_key.on_delete, foreign_key.on_update} & _CHANGES_ROWS and child.key not in cascaded:
                cascaded[child.key] = child
                changed.append(child)
    return plan.ForeignKeys(
        tuple(
            plan.CascadedTable(row_rules(child, ids), tuple(default_of(column, child, ids) for column in child.columns))
            for child in cascaded.values()
        )
    )


def referring(table: Table, tables: TableNames) -> list[tuple[Table, ForeignKey]]:
    """The foreign keys that refer to the table or, if it is a partition, to a table above it; each with its table."""
    children = map(tables.known, table.referenced_by)
    found = [(child, key) for child in children for key in child.enforced_keys if key.table == table.key]
    return found if table.partition is None else found + referring(tables.known(table.partition.parent), tables)
