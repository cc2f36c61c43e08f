"""Drops routines, and keeps them true to the catalog when other objects are renamed."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from mynode.relation.catalog import Catalog, drop_routine, put_object
from mynode.relation.routines import Routine, Trigger, TypeReference
from mynode.relation.schema import Table, View
from mynode.sql import plan
from mynode.sql.binding.names import TableNames
from mynode.sql.ddl.dependents import finish
from mynode.sql.execution.context import Execute, Execution, ExecutionContext


def all_triggers(catalog: Catalog) -> Iterator[tuple[Table | View, Trigger]]:
    """Every trigger with its table or view."""
    relations: list[Table | View] = [*catalog.tables_with("triggers"), *catalog.views.values()]
    return ((relation, trigger) for relation in relations for trigger in relation.triggers)


def drop_routines(routines: Sequence[Routine], tables: TableNames, context: ExecutionContext, *, cascade: bool) -> None:
    """Drop routines, and with `cascade` their dependents. Raises `DependentObjectsError`."""
    before = context.unrecorded_catalog()
    for routine in routines:
        drop_routine(context.transaction, routine)
    tables.notices += finish(before, context, cascades=cascade)


def with_dependents(execute: Execute, node: plan.SchemaPlan) -> Execute:
    """Wrap a change of the schema. Routines have the names of their schemas and of row types, so they follow it."""
    if not isinstance(node, (plan.Move, plan.RenameSchema)):
        return execute

    def run(context: ExecutionContext) -> Execution:
        before = context.unrecorded_catalog()
        completion = yield from execute(context)
        _follow(node, before, context)
        return completion

    return run


def _follow(node: plan.Move | plan.RenameSchema, catalog: Catalog, context: ExecutionContext) -> None:
    move = node if isinstance(node, plan.Move) else node.contents
    keys: dict[str, str] = {old.key: new.key for old, new in zip(move.before, move.after, strict=True)}
    schemas = {node.schema.name: node.new_name} if isinstance(node, plan.RenameSchema) else {}

    def moved(type_: TypeReference) -> TypeReference:
        return (keys.get(type_[0], type_[0]), type_[1]) if isinstance(type_, tuple) else type_

    for old in catalog.routines.values():
        parameters = tuple(replace(each, type=moved(each.type)) for each in old.parameters)
        new = replace(old, schema=schemas.get(old.schema, old.schema), parameters=parameters, result=moved(old.result))
        if old.aggregation is not None:
            new = replace(new, aggregation=replace(old.aggregation, state=moved(old.aggregation.state)))
        if new != old:
            put_object(context.transaction, new)
