"""Drops the materialized views and policies that have lost a table, a view or a column, or makes the statement fail.

Types, functions and sequences are named in their texts, so `execution.dependents` takes care of those.
"""

from __future__ import annotations

from collections.abc import Hashable, Iterator
from dataclasses import replace
from functools import partial

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import FeatureNotSupportedError, PrerequisiteStateError
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import FIRST_OID, Catalog
from mynode.relation.schema import Table, View
from mynode.sql import plan
from mynode.sql.binding.dependencies import Definition, Name, described
from mynode.sql.binding.names import TableNames, cascade_notices, shown, use_types
from mynode.sql.execution.cascade import CheckCascade, Loss, check_cascade, drop_definitions
from mynode.sql.execution.context import Execute, Execution, ExecutionContext
from mynode.sql.planning.views import bind_view
from mynode.sql.syntax import ast

_DROPPING = (plan.DropTable, plan.DropView, plan.DropSchema, plan.DropSequence, plan.AlterTable, plan.ChangeTypes)


def watched(execute: Execute, node: plan.Plan, statement: ast.Statement, tables: TableNames) -> Execute:
    """The execution of a statement in a database whose tables hold queries."""
    if isinstance(node, plan.Explain) and node.options.analyze:
        node = node.plan
    if isinstance(node, plan.DataPlan) or (isinstance(node, plan.CreateTableAs) and node.with_data):
        empty = [table for table in tables.used.values() if not table.is_populated]
        return _refusing(empty[0]) if empty else execute
    if not isinstance(node, _DROPPING):
        return execute
    before = tables.catalog

    def run(context: ExecutionContext) -> Execution:
        completion = yield from execute(context)
        dropped = drop_broken(context.transaction, before, partial(check_cascade, statement, node))
        return replace(completion, notices=(*completion.notices, *cascade_notices(dropped)))

    return run


def _refusing(table: Table) -> Execute:
    def run(_: ExecutionContext) -> Execution:
        raise PrerequisiteStateError(
            f'materialized view "{table.name}" has not been populated',
            hint="Use the REFRESH MATERIALIZED VIEW command.",
        )

    return run


def drop_broken(transaction: Transaction, before: Catalog, check: CheckCascade | None = None) -> list[str]:
    """Drop what has lost something since `before`, and its dependents. Returns their descriptions.

    Raises the errors of `check`, and `FeatureNotSupportedError` if a used column has another type.
    """
    now = Catalog.load(transaction, like=before)
    losses = [
        Loss.of(definition, what, lost)
        for table in with_pauses(now.tables_with("queries"))
        for policy, query in table.held_queries()
        for definition in [Definition(table, policy, query.query)]
        for lost, what in _lost(definition, query, before, now)
    ]
    use_types(now)
    if not losses:
        return []
    if check is not None:
        check(losses)
    return drop_definitions(transaction, losses, before)


def _lost(definition: Definition, query: View, before: Catalog, now: Catalog) -> Iterator[tuple[Hashable, str]]:
    """The objects that the query needs and that are gone, as in a `Loss`."""
    for key in filter(before.has_relation, dict.fromkeys(use.table for use in query.uses)):
        old, new = before.tables.get(key), now.tables.get(key)
        if not now.has_relation(key):
            yield Name.of(key), described(Name.of(key), before)
        elif old is not None and new is not None and (old.columns, old.primary_key) != (new.columns, new.primary_key):
            yield from _lost_parts(definition, query, old, new, before)


def _lost_parts(
    definition: Definition, query: View, old: Table, new: Table, before: Catalog
) -> Iterator[tuple[Hashable, str]]:
    types = {column.slot: column.type for column in new.columns}
    changed = [column for column in old.columns if types.get(column.slot) != column.type]
    lost_key = old.primary_key if _key_slots(old) != _key_slots(new) else None
    if not changed and lost_key is None:
        return
    bound = bind_view(query, before)
    for column in (column for column in changed if (old.key, column.slot) in bound.columns):
        if column.slot not in types:
            yield (old.key, column.slot), f"column {column.name} of table {shown(old.key)}"
        elif not _is_same_type(column.type.oid, types[column.slot].oid):
            user = "by a view or rule" if definition.is_query else "in a policy definition"
            raise FeatureNotSupportedError(
                f"cannot alter type of a column used {user}", detail=f'{definition} depends on column "{column.name}"'
            )
    if lost_key is not None and old.oid in bound.notes.keys:
        yield (old.key, lost_key.name), f"constraint {lost_key.name} on table {shown(old.key)}"


def _key_slots(table: Table) -> set[int]:
    return {table.columns[ordinal].slot for ordinal in table.primary_key.columns} if table.primary_key else set()


def _is_same_type(old: int, new: int) -> bool:
    """ALTER TYPE changes the copies in columns, but keeps the oid."""
    return old == new >= FIRST_OID
