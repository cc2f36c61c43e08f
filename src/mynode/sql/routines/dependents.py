"""Keeps routines and triggers true to the catalog when other objects are dropped or renamed, and drops routines.

A routine depends on its schema and on the types in its signature; a trigger on its function and on the columns that it
names. As in PostgreSQL, nothing depends on what a body mentions.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Sequence
from contextlib import nullcontext
from dataclasses import replace
from functools import partial
from typing import Final

from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import FeatureNotSupportedError, SqlError
from mynode.relation.catalog import Catalog, drop_routine, put_object
from mynode.relation.routines import Parameter, Routine, Trigger, TypeReference
from mynode.relation.schema import Check, Column, Index, Table, UserType, View
from mynode.sql import plan
from mynode.sql.binding.binder import Binder
from mynode.sql.binding.coercion import coerce
from mynode.sql.binding.dependencies import Definition, Kind, Name, definitions, definitions_naming, names_in
from mynode.sql.binding.names import TableNames, shown, types_of, use_types
from mynode.sql.binding.notes import Notes, taking_notes
from mynode.sql.binding.parameters import ParameterTypes
from mynode.sql.binding.scope import ColumnIds, Scope, Source
from mynode.sql.binding.session_context import as_stored
from mynode.sql.execution.cascade import (
    CheckCascade,
    Loss,
    check_cascade,
    drop_definitions,
    refusal,
)
from mynode.sql.execution.context import Execute, Execution, ExecutionContext
from mynode.sql.planning.views import bind_view
from mynode.sql.routines.conditions import bind_condition
from mynode.sql.routines.data_types import POLYMORPHIC, exists, referenced_type, type_text
from mynode.sql.routines.texts import described
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse_stored_expression
from mynode.values.casts import CastLevel
from mynode.values.types import BOOLEAN, SqlType

_OF_RESOURCES: Final = "53", "54"
"""The classes of errors that do not show a definition to be broken."""


def all_triggers(catalog: Catalog) -> Iterator[tuple[Table | View, Trigger]]:
    """Every trigger with its table or view."""
    relations: list[Table | View] = [*catalog.tables_with("triggers"), *catalog.views.values()]
    return ((relation, trigger) for relation in relations for trigger in relation.triggers)


def drop_routines(
    routines: Sequence[Routine],
    tables: TableNames,
    context: ExecutionContext,
    *,
    cascade: bool,
    intact: Catalog | None = None,
) -> None:
    """Drop routines, and with `cascade` the triggers and definitions that call them. Raises `DependentObjectsError`.

    Args:
        intact: the catalog before the statement, if that has already dropped their schema or their types.
    """
    catalog, named = context.unrecorded_catalog(), {each.id for each in routines}
    intact = intact or catalog
    names, losses = with_users(routines, catalog, intact)
    triggers = [each for each in all_triggers(catalog) if each[1].function in names]
    of_triggers = [Loss(each.id, _trigger(table, each), None, names[each.function]) for table, each in triggers]
    losses = [each for each in losses if each.dependent not in named]
    if (of_triggers or losses) and not cascade:
        raise refusal([*of_triggers, *losses])
    _drop_triggers(triggers, context)
    for id_ in names:
        drop_routine(context.transaction, catalog.routines[id_])
    dropped = [name for id_, name in names.items() if id_ not in named] + [each.dependent_name for each in of_triggers]
    if losses:
        dropped += drop_definitions(context.transaction, losses, intact)
    tables.cascade(dropped)


def with_users(routines: Sequence[Routine], catalog: Catalog, intact: Catalog) -> tuple[dict[int, str], list[Loss]]:
    """The descriptions of these routines and of those that need them, by id, and what their users lose.

    The users are those in `catalog`, but their names are resolved in `intact`.
    """
    names: dict[int, str] = {}
    losses: list[Loss] = []
    while new := {each.id: each for each in routines if each.id not in names}:
        names |= {id_: described(each, intact) for id_, each in new.items()}
        users = [(each, names[id_]) for each in catalog.routines.values() for id_ in each.parts if id_ in new]
        calls = _callers(new.values(), catalog, intact)
        callers = [(each, names[id_]) for each, called in calls for id_ in sorted(called) if id_ in new]
        losses += [Loss(each.id, described(each, intact), None, what) for each, what in users]
        losses += [Loss.of(each, what) for each, what in callers]
        routines = [each for each, _ in users] + [each.owner for each, _ in callers if isinstance(each.owner, Routine)]
    return names, losses


def called_as(routine: Routine) -> Name:
    """The name by which definitions call the routine."""
    return Name(Kind.FUNCTION, routine.schema, routine.name)


def _callers(routines: Collection[Routine], catalog: Catalog, intact: Catalog) -> Iterator[tuple[Definition, set[int]]]:
    """Each definition with the ids of what it calls among these routines and their overloads.

    Binding is slow, so it is left to what a name cannot tell: overloads, operators and casts.
    """
    nameless = {each.id for each in routines if not each.is_called}
    overloads = {called_as(each): {one.id for one in intact.overloads(each.schema, each.name)} for each in routines}
    for definition in definitions(catalog) if nameless else definitions_naming(overloads.keys(), catalog):
        pause_if_due()
        named = [overloads[name] for name in names_in(definition.text) if name in overloads]
        called = {id_ for ids in named if len(ids) == 1 for id_ in ids}
        if possible := nameless.union(*named) - called:
            called |= possible & _called_by(definition, intact)
        yield definition, called


def _called_by(definition: Definition, catalog: Catalog) -> set[int]:
    notes = notes_of(definition, catalog)
    return set() if notes is None else {each.id for each in notes.routines.values()}


def notes_of(definition: Definition, catalog: Catalog) -> Notes | None:
    """What the parts of a definition mean; None if it no longer binds."""
    meaning = meaning_of(definition, catalog)
    return None if meaning is None else meaning[1]


def meaning_of(definition: Definition, catalog: Catalog) -> tuple[ast.Expression | ast.Query, Notes] | None:
    """Like `notes_of`, with the syntax tree that the notes refer to."""
    try:
        return _bound(definition, catalog)
    except SqlError as error:
        if error.sqlstate.startswith(_OF_RESOURCES):
            raise
        return None


def query_of(definition: Definition) -> View | None:
    """The query that has the text, if it is that of a view, a materialized view or a policy."""
    owner = definition.owner
    queries = [owner] if isinstance(owner, View) else []
    queries += [query for _, query in owner.held_queries()] if isinstance(owner, Table) else []
    return next((each for each in queries if each.query == definition.text), None)


def _bound(definition: Definition, catalog: Catalog) -> tuple[ast.Expression | ast.Query, Notes]:
    owner, ids = definition.owner, ColumnIds()
    if (view := query_of(definition)) is not None:
        bound = bind_view(view, catalog)
        return bound.tree, bound.notes
    if isinstance(owner, View):
        owner = owner.as_table
    if isinstance(owner, Table):
        columns = ids.of_table(owner, owner.name)
    else:
        columns = () if isinstance(owner, Routine) else (ids.column("value", owner.type.base, nullable=True),)
    use_types(catalog)
    tree = parse_stored_expression(definition.text)
    in_index = types_of(owner) if isinstance(definition.part, Index) and isinstance(owner, Table) else nullcontext()
    with in_index, as_stored(), taking_notes() as notes:
        if isinstance(definition.part, Trigger) and isinstance(owner, Table):
            bind_condition(definition.part, owner, tree)
        else:
            parameters = ParameterTypes({})
            value = Binder(Scope((Source(owner.name, columns),)), parameters, ids, "stored expressions").bind(tree)
            if (target := _target(definition, catalog)) is not None:
                coerce(value, target.base, CastLevel.ASSIGNMENT, parameters, 0)
    return tree, notes


def _target(definition: Definition, catalog: Catalog) -> SqlType | None:
    """The type to which the value of a check, a default or a generated column is converted."""
    match definition.part or definition.owner:
        case Check():
            return BOOLEAN
        case Column(type=type_) | UserType(type=type_):
            return type_
        case Parameter(type=reference) if reference not in POLYMORPHIC:
            return referenced_type(reference, catalog).type
    return None


def _drop_triggers(triggers: Sequence[tuple[Table | View, Trigger]], context: ExecutionContext) -> None:
    ids = {trigger.id for _, trigger in triggers}
    for relation in {relation.key: relation for relation, _ in triggers}.values():
        kept = tuple(trigger for trigger in relation.triggers if trigger.id not in ids)
        put_object(context.transaction, replace(relation, triggers=kept))


def _trigger(relation: Table | View, trigger: Trigger) -> str:
    return f"trigger {trigger.name} on {'table' if isinstance(relation, Table) else 'view'} {shown(relation.key)}"


def with_dependents(execute: Execute, node: plan.SchemaPlan, tree: ast.Statement) -> Execute:
    """Wrap a change of the schema: afterwards, routines and triggers follow it, are dropped, or make it fail."""
    if not isinstance(node, _AFFECTING):
        return execute

    def run(context: ExecutionContext) -> Execution:
        before = context.unrecorded_catalog()
        completion = yield from execute(context)
        if isinstance(node, (plan.Move, plan.RenameSchema)):
            _follow(node, before, context)
            return completion
        tables = TableNames(context.unrecorded_catalog())
        check = partial(check_cascade, tree, node)
        _check_columns(before, tables, context, check)
        tables.catalog = context.unrecorded_catalog()
        _check_routines(before, tables, context, check)
        return replace(completion, notices=(*completion.notices, *tables.notices))

    return run


_AFFECTING = (
    plan.Move,
    plan.RenameSchema,
    plan.DropSchema,
    plan.DropTable,
    plan.DropView,
    plan.ChangeTypes,
    plan.AlterTable,
)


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


def _schema_and_types(routine: Routine) -> set[str | TypeReference]:
    return {routine.schema, *routine.types}


def _check_routines(before: Catalog, tables: TableNames, context: ExecutionContext, check: CheckCascade) -> None:
    catalog = tables.catalog
    lost: dict[int, Loss] = {}
    users = catalog.memory.by_term(catalog.routines, _schema_and_types)
    doubtful = users.keys() - catalog.schemas.keys()
    missing = [each for each in doubtful if isinstance(each, str) or not exists(each, catalog)]
    affected = {routine.id: routine for each in missing for routine in users[each]}
    for _, routine in sorted(affected.items()):
        gone = [] if routine.schema in catalog.schemas else [f"schema {routine.schema}"]
        gone += [f"type {type_text(each, before)}" for each in routine.types if not exists(each, catalog)]
        if gone and routine.is_constructor:  # It needs no CASCADE, and `execution.dependents` finds its callers.
            drop_routine(context.transaction, routine)
        elif gone:
            lost[routine.id] = Loss(routine.id, described(routine, before), None, gone[0])
    if lost:
        check(list(lost.values()))
        tables.cascade([each.dependent_name for each in lost.values()])
        drop_routines([catalog.routines[id_] for id_ in lost], tables, context, cascade=True, intact=before)


def _check_columns(before: Catalog, tables: TableNames, context: ExecutionContext, check: CheckCascade) -> None:
    lost: list[tuple[Table | View, Trigger]] = []
    for table, trigger in all_triggers(tables.catalog):
        old = before.tables.get(table.key)
        if old is None or not isinstance(table, Table):
            continue
        slots = {*trigger.columns, *(slot for _, slot in trigger.condition_columns)}
        used = {f"column {each.name} of table {shown(table.key)}": each for each in old.columns if each.slot in slots}
        types = {column.slot: column.type for column in table.columns}
        if gone := [((table.key, column.slot), what) for what, column in used.items() if column.slot not in types]:
            check([Loss(trigger.id, _trigger(table, trigger), *each) for each in gone])
            lost.append((table, trigger))
            continue
        for what, column in used.items():
            if types[column.slot].oid != column.type.oid:
                raise FeatureNotSupportedError(
                    "cannot alter type of a column used in a trigger definition",
                    detail=f"{_trigger(table, trigger)} depends on {what}",
                )
    tables.cascade([_trigger(*each) for each in lost])
    _drop_triggers(lost, context)
