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

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from functools import partial
from typing import TypeAlias

from mynode.relation.catalog import Catalog
from mynode.relation.schema import Table, View
from mynode.sql import plan
from mynode.sql.binding.dependencies import (
    Definition,
    Kind,
    Name,
    definitions,
    exists,
    named_objects,
    renamed,
)
from mynode.sql.binding.late import routines
from mynode.sql.binding.names import cascade_notices, resolve_type
from mynode.sql.execution import cascade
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
    if not isinstance(node, (plan.SchemaPlan, plan.ChangeAccess)) or isinstance(node, plan.CreateTableAs):
        return execute
    has_moments = any(isinstance(part, ast.StringLiteral) and names_now(part.value) for part in ast.walk(statement))
    only_adds = isinstance(node, (plan.CreateTable, plan.CreateView, plan.CreateIndex, plan.CreateSequence))
    named = set() if only_adds else named_objects(before)
    may_use_rows = before.views or before.holds_queries or any(name.kind is not Kind.RELATION for name in named)
    follows = may_use_rows and _changes_columns(node)
    if not (named or has_moments or follows):
        return execute
    new_name = _renaming(node)

    def run(context: ExecutionContext) -> Execution:
        completion = yield from execute(context)
        transaction = context.transaction
        if has_moments:
            old = {(each.identity, each.text) for each in definitions(before)}
            cascade.change_definitions(
                transaction, lambda each: each.text if (each.identity, each.text) in old else _fixed(each, context.now)
            )
        if any(map(new_name, named)):
            cascade.change_definitions(transaction, lambda each: renamed(each.text, new_name))
        kept = {name for name in named if new_name(name) is None and exists(name, before)}
        check = partial(cascade.check_cascade, statement, node)
        dropped = list(cascade.drop_dependents(transaction, before, kept, check))
        if follows:
            dropped += routines.follow_columns(statement, before, context)
        return replace(completion, notices=(*completion.notices, *cascade_notices(dropped)))

    return run


def _changes_columns(node: plan.Plan) -> bool:
    match node:
        case plan.CreateView(new, View() as old) | plan.Move(_, [View() as old], [View() as new]):
            return old.columns != new.columns
    return isinstance(node, (plan.AlterTable, plan.ChangeTypes))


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
