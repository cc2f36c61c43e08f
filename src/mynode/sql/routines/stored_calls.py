"""Keeps each stored call with its routine when routines are created, renamed or moved.

A stored call has its routine's schema and name, and its arguments choose among the overloads. If a change would make
them choose another one or none, the call also gets the routine's id: `public./*17*/f(x)`. Other calls stay without an
id, so that they can follow a column to a new type.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import (
    AmbiguousFunctionError,
    FeatureNotSupportedError,
    UndefinedFunctionError,
    WrongObjectTypeError,
)
from mynode.relation.catalog import Catalog, put_object
from mynode.relation.routines import Routine
from mynode.sql.binding.dependencies import Definition, definitions_naming, renamed
from mynode.sql.binding.notes import Notes
from mynode.sql.execution.cascade import change_definitions
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.routines.dependents import called_as, meaning_of
from mynode.sql.routines.resolution import candidates_for, chosen
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import edited


def put_routine(new: Routine, context: ExecutionContext) -> None:
    """Store a new or changed routine, and the definitions whose calls must change with it."""
    before = context.unrecorded_catalog()
    old = before.routines.get(new.id, new)
    put_object(context.transaction, new)
    names = {called_as(old), called_as(new)}
    is_alone = all(each.id == new.id for each in before.overloads(new.schema, new.name))
    takes_same = new.id in before.routines and old.parameters == new.parameters
    if len(names) == 1 and (is_alone or takes_same):
        return
    after = context.unrecorded_catalog()
    texts = {
        (each.identity, each.text): _with_same_meaning(each, old, before, after)
        for each in with_pauses(definitions_naming(names, after))
    }
    if any(text != now for (_, text), now in texts.items()):
        change_definitions(context.transaction, lambda each: texts.get((each.identity, each.text), each.text))
    broken = _broken(new, context.unrecorded_catalog()) if old.name != new.name else set()
    if broken and (newly_broken := broken - _broken(old, before)):
        raise FeatureNotSupportedError(
            f"cannot rename function {old.name}, because {min(newly_broken)} names a table or a column after it",
            hint="Give the call an alias there.",
        )


def _broken(routine: Routine, catalog: Catalog) -> set[str]:
    """The definitions that have the routine's name, and cannot be bound."""
    callers = with_pauses(definitions_naming({called_as(routine)}, catalog))
    return {str(each) for each in callers if meaning_of(each, catalog) is None}


def _with_same_meaning(definition: Definition, old: Routine, before: Catalog, after: Catalog) -> str:
    new = after.routines[old.id]
    if (meaning := meaning_of(definition, before)) is not None:
        return edited(definition.text, dict(_new_names(*meaning, new, after)))
    if before.overloads(old.schema, old.name) == [old]:
        return renamed(definition.text, {called_as(old): called_as(new)}.get)
    return definition.text


def _new_names(tree: object, notes: Notes, new: Routine, after: Catalog) -> Iterator[tuple[int, str]]:
    """The positions of the calls of the routine and its overloads, with the names that they now need."""
    name = called_as(new)
    for node in (each for each in with_pauses(ast.walk(tree)) if isinstance(each, ast.FunctionCall)):
        if (meant := notes.routine(node)) and (meant.id == new.id or called_as(meant) == name):
            plain = replace(node, schema=new.schema, name=new.name, routine=None)
            yield node.position, name.stored(None if _finds(plain, meant, notes, after) else meant.id)


def _finds(call: ast.FunctionCall, meant: Routine, notes: Notes, catalog: Catalog) -> bool:
    """Whether the call's name and arguments are enough to choose this routine."""
    if meant.aggregation is None and any(each.aggregation for each in candidates_for(call, catalog)):
        return False
    given = [bound.type for each in call.arguments if (bound := notes.bound(each))]
    try:
        choice = chosen(call, given, catalog, meant.kind)
    except AmbiguousFunctionError, UndefinedFunctionError, WrongObjectTypeError:
        return False
    return choice is not None and choice.routine.id == meant.id
