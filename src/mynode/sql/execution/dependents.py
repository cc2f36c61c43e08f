"""Keeps definitions in step with the objects that they name (`binding.dependencies`).

This runs after a statement has changed the catalog, and compares the catalog with the one before:

| a named object | its dependents |
|----------------|----------------|
| was renamed    | get the new name |
| is gone        | are dropped under CASCADE; otherwise the statement fails |

Objects disappear in many ways: a sequence goes with its schema, its table, its column, its identity or its owner. One
comparison covers them all, where a check in each statement would miss some.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import TypeAlias

from mynode.base.sql_errors import still_needed
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import (
    Catalog,
    change_view,
    discard,
    drop_relation,
    drop_routine,
    drop_table,
    put_object,
    put_schema,
    put_table,
)
from mynode.relation.routines import Routine
from mynode.relation.schema import Column, Partitioning, Table, View
from mynode.sql import plan
from mynode.sql.binding.dependencies import (
    Change,
    Definition,
    Kind,
    Name,
    changed_routine,
    changed_schema,
    changed_table,
    changed_view,
    definitions,
    described,
    exists,
    named_objects,
    renamed,
)
from mynode.sql.binding.late import held_queries, routines
from mynode.sql.binding.names import cascade_notices, resolve_type
from mynode.sql.execution import cascade, older_nodes
from mynode.sql.execution.context import Execute, Execution, ExecutionContext
from mynode.sql.functions.conversions import reads_times
from mynode.sql.schema.defining import stored_form
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import edited, parse_stored
from mynode.sql.syntax.keywords import string_literal
from mynode.values.datetime_texts import names_now
from mynode.values.text import parse_text

_Renaming: TypeAlias = Callable[[Name], Name | None]


def with_dependents(execute: Execute, statement: ast.Statement, node: plan.Plan, before: Catalog) -> Execute:
    """The execution of a statement, followed by the changes of the definitions that it affects.

    The execution raises `DependentObjectsError`.
    """
    if isinstance(node, plan.Explain) and node.options.analyze:
        node = node.plan
    if not isinstance(node, plan.SchemaPlan | plan.ChangeAccess) or isinstance(node, plan.CreateTableAs):
        return execute
    has_moments = any(isinstance(part, ast.StringLiteral) and names_now(part.value) for part in ast.walk(statement))
    only_adds = isinstance(node, plan.CreateTable | plan.CreateView | plan.CreateIndex | plan.CreateSequence)
    named = set() if only_adds else named_objects(before)
    if not named and not has_moments:
        return execute
    new_name = _renaming(node)

    def run(context: ExecutionContext) -> Execution:
        completion = yield from execute(context)
        transaction = context.transaction
        if has_moments:
            old = {(each.identity, each.text) for each in definitions(before)}
            change_definitions(
                transaction, lambda each: each.text if (each.identity, each.text) in old else _fixed(each, context.now)
            )
        if any(map(new_name, named)):
            change_definitions(transaction, lambda each: renamed(each.text, new_name))
        kept = {name for name in named if new_name(name) is None and exists(name, before)}
        check = partial(cascade.check_cascade, statement, node)
        dropped = list(_drop_dependents(transaction, before, kept, check))
        return replace(completion, notices=(*completion.notices, *cascade_notices(dropped)))

    return run


def refusing_new_forms(execute: Execute, before: Catalog) -> Execute:
    """A change of the schema that fails if it stores something that a member's older program cannot read."""

    def run(context: ExecutionContext) -> Execution:
        completion = yield from execute(context)
        if not context.numbers.all_upgraded():
            older_nodes.refuse_new_forms(context, before)
        return completion

    return run


def _renaming(node: plan.Plan) -> _Renaming:
    """A function that returns the new name of an object that the plan renames."""
    if isinstance(node, plan.RenameSchema):
        old, new = node.schema.name, node.new_name
        return lambda name: name._replace(schema=new) if name.schema == old else None
    moves = zip(node.before, node.after, strict=True) if isinstance(node, plan.Move) else ()
    return {
        Name.of(old.key, kind): Name.of(new.key, kind)
        for old, new in moves
        for kind in (Kind.RELATION, Kind.TYPE)
        if old.key != new.key and (kind is Kind.RELATION or isinstance(old, Table))
    }.get


def _fixed(definition: Definition, now: datetime) -> str:
    """The text with values in place of constants such as `'today'::date`."""
    edits: dict[int, str] = {}
    for node in ast.walk(parse_stored(definition.text)):
        match node:
            case ast.Cast(ast.StringLiteral(text, position), name) if names_now(text) and name.schema is None:
                type_ = resolve_type(name).base
                if reads_times(type_):
                    edits[position] = string_literal(stored_form(parse_text(text, type_, now)))
    return edited(definition.text, edits)


def _drop_dependents(
    transaction: Transaction, before: Catalog, named: set[Name], check: cascade.CheckCascade
) -> Iterator[str]:
    """Drop the definitions that name an object that is gone, and then their dependents. Yields their descriptions."""
    while named:
        catalog = Catalog.load(transaction, like=before)
        gone = {name for name in named if not exists(name, catalog)}
        suspects = definitions(catalog) if gone else ()
        broken = [(each, name) for each in suspects for name in each.names(before) if name in gone]
        if not broken:
            return
        losses = [cascade.Loss(each.identity, str(each), name, described(name, before)) for each, name in broken]
        check(losses)
        what, details = losses[0].lost_name, list(map(str, dict.fromkeys(losses)))
        yield from drop_definitions(transaction, [each for each, _ in broken], before, what, details)


def drop_definitions(
    transaction: Transaction, broken: list[Definition], intact: Catalog, what: str, details: list[str]
) -> list[str]:
    """Drop these definitions, and what uses a view or a function that goes with them. Returns their descriptions.

    Args:
        intact: a catalog in which they still have everything that they name.
        what, details: for the `DependentObjectsError` about a generated column or a partition key, which must stay.
    """
    before = Catalog.load(transaction)
    if functions := [each.owner for each in broken if isinstance(each.owner, Routine)]:
        functions, callers = routines.with_users(functions, intact)
        broken = [*broken, *(each for each in definitions(before) if each.identity in callers)]
    if any(isinstance(each.part, Column) and each.part.generated for each in broken):
        raise still_needed(what, details, "Drop the generated column first.")
    if any(isinstance(each.part, Partitioning) for each in broken):
        raise still_needed(what, details, "Drop the partitioned table first.")
    for routine in functions:
        drop_routine(transaction, routine)
    owners = [each.owner for each in broken if each.is_query and isinstance(each.owner, Table | View)]
    views = before.views_on(owner.key for owner in owners)
    for relation in (*owners, *views):
        if isinstance(relation, Table):
            drop_table(transaction, relation)
        else:
            drop_relation(transaction, relation.key)
    dropped = {each.identity for each in broken}
    change_definitions(transaction, lambda each: None if each.identity in dropped else each.text)
    more = held_queries.drop_broken(transaction, before) if before.holds_queries else []
    whole: list[Routine | View] = [*functions, *views]
    named = (*broken, *(Definition(each, None, "") for each in whole))
    return list(dict.fromkeys((*map(str, named), *more)))


def change_definitions(transaction: Transaction, change: Change) -> None:
    """Write the records whose definitions change."""
    catalog = Catalog.load(transaction)
    for schema in catalog.schemas.values():
        if (new_schema := changed_schema(schema, change)) != schema:
            put_schema(transaction, new_schema)
    for table in catalog.tables.values():
        if (new_table := changed_table(table, change)) != table:
            put_table(transaction, new_table)
            discard(transaction, table, new_table)
    for view in catalog.views.values():
        if (new_view := changed_view(view, change)) != view:
            change_view(transaction, new_view)
    for routine in catalog.routines.values():
        if (new_routine := changed_routine(routine, change)) != routine:
            put_object(transaction, new_routine)
