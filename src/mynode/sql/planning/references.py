"""Which foreign keys an INSERT, UPDATE or DELETE must check, and which tables ON DELETE and ON UPDATE can change."""

from __future__ import annotations

from collections.abc import Collection

from mynode.relation.schema import ForeignKey, ReferentialAction, Table
from mynode.sql import plan
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.scope import ColumnIds
from mynode.sql.binding.stored_expressions import default_of, row_rules

_CHANGES_ROWS = frozenset((ReferentialAction.CASCADE, ReferentialAction.SET_NULL, ReferentialAction.SET_DEFAULT))


def of_insert(table: Table, tables: TableNames, ids: ColumnIds) -> plan.ForeignKeys | None:
    """The foreign keys to check for new rows, if there are any."""
    if not table.foreign_keys:
        return None
    for foreign_key in table.foreign_keys:
        tables.known(foreign_key.table)
    return plan.ForeignKeys(())


def of_update(table: Table, assigned: Collection[int], tables: TableNames, ids: ColumnIds) -> plan.ForeignKeys | None:
    """The foreign keys to check when these columns change; None if they are not part of any.

    Args:
        assigned: the ordinals of the columns.
    """
    refers = any(ordinal in assigned for key in table.foreign_keys for ordinal in key.columns)
    names = {table.columns[ordinal].name for ordinal in assigned}
    children = [tables.known(name) for name in table.referenced_by]
    is_referred_to = any(
        key.table == table.key and not names.isdisjoint(key.referenced)
        for child in children
        for key in child.foreign_keys
    )
    if not refers and not is_referred_to:
        return None
    return _reach(table, tables, ids)


def of_delete(table: Table, tables: TableNames, ids: ColumnIds) -> plan.ForeignKeys | None:
    """The foreign keys to check for deleted rows; None if no table refers to this one."""
    return _reach(table, tables, ids) if table.referenced_by else None


def _reach(table: Table, tables: TableNames, ids: ColumnIds) -> plan.ForeignKeys:
    """Finds all tables that can change, because their foreign keys have a CASCADE, SET NULL or SET DEFAULT action.

    The statement then depends on these tables, and on all tables to which they refer.
    """
    changed = [table]
    for parent in changed:  # the list grows during the loop
        for foreign_key in parent.foreign_keys:
            tables.known(foreign_key.table)
        for name in parent.referenced_by:
            child = tables.known(name)
            if child not in changed and any(_changes(foreign_key, parent) for foreign_key in child.foreign_keys):
                changed.append(child)
    return plan.ForeignKeys(
        tuple(
            plan.CascadedTable(row_rules(child, ids), tuple(default_of(column, ids) for column in child.columns))
            for child in changed
            if any(_changes(foreign_key, parent) for foreign_key in child.foreign_keys for parent in changed)
        )
    )


def _changes(foreign_key: ForeignKey, parent: Table) -> bool:
    return foreign_key.table == parent.key and bool({foreign_key.on_delete, foreign_key.on_update} & _CHANGES_ROWS)
