"""How definitions use the labels and attributes of types. Their texts do not show that, so they are bound."""

from __future__ import annotations

import re

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import DependentObjectsError, still_needed
from mynode.relation.catalog import Catalog
from mynode.relation.routines import Parameter
from mynode.relation.schema import Column, Policy, Table, UserType
from mynode.sql.binding.dependencies import Definition, definitions, names_in
from mynode.sql.binding.notes import Notes
from mynode.sql.plan.expressions import Expression
from mynode.sql.routines.data_types import POLYMORPHIC, referenced_type
from mynode.sql.routines.dependents import meaning_of
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import edited, parse_stored
from mynode.sql.syntax.keywords import string_literal
from mynode.values.types import SqlType, has_rows


def with_renamed_label(definition: Definition, enum: int, action: ast.RenameLabel, catalog: Catalog) -> str:
    """The text after a label of the type with the oid `enum` is renamed.

    Raises `DependentObjectsError` if the text form of an array or a row may contain the label.
    """
    label = re.compile(rf"(?<!\w){re.escape(action.old)}(?!\w)")
    parts = ast.walk(parse_stored(definition.text))
    if not any(isinstance(node, ast.StringLiteral) and label.search(node.value) for node in parts):
        return definition.text
    tree, notes = meaning_of(definition, catalog) or (None, Notes())
    edits: dict[int, str] = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.StringLiteral) and label.search(node.value):
            types = [each.type for each in notes.casts(node)] or (_targets(definition, catalog) if node is tree else [])
            if not types or not _contains(types[0], enum):
                continue
            if types[0].oid != enum:
                raise DependentObjectsError(
                    f'cannot rename the label "{action.old}" because the definition of {definition} contains it',
                    hint="Drop that, rename the label, then recreate what you dropped.",
                )
            if node.value == action.old:
                edits[node.position] = string_literal(action.new)
    return edited(definition.text, edits)


def refuse_used_attributes(old: UserType, change: ast.ChangeAttributes, catalog: Catalog) -> None:
    """Raises `DependentObjectsError` if a definition would fail or mean something else after the change."""
    known = {each.name for each in old.attributes}
    actions = [each for each in change.actions if isinstance(each, ast.AddColumn) or each.column.name in known]
    names = {each.column.name for each in actions}
    only_renames = all(isinstance(each, ast.RenameColumn) for each in actions)
    for definition in with_pauses(definitions(catalog) if actions else ()):
        tree, notes = (_may_have_rows(definition) and meaning_of(definition, catalog)) or (None, Notes())
        for node in ast.walk(tree):
            if isinstance(node, ast.Field) and node.name in names and _has_type(notes.bound(node.row), old.oid):
                what = f"column {node.name} of composite type {old.name}"
                raise still_needed(what, [f"{definition} depends on {what}"], "Drop that first.")
            targets = _targets(definition, catalog) if node is tree else []
            if _expands(node, notes, old.oid) or (not only_renames and _builds(node, notes, targets, old.oid)):
                raise DependentObjectsError(
                    f'cannot alter type "{old.name}" because {definition} depends on all its attributes',
                    hint="Drop that, alter the type, then recreate what you dropped.",
                )


def _may_have_rows(definition: Definition) -> bool:
    owner = definition.owner
    if not isinstance(owner, Table) or definition.is_query or isinstance(definition.part, Policy):
        return True
    return bool(names_in(definition.text)) or any(has_rows(column.type) for column in owner.columns)


def _expands(node: object, notes: Notes, oid: int) -> bool:
    """Whether the node turns a value of the type into columns: `(value).*`, or a function in FROM."""
    if isinstance(node, ast.Field) and node.name is None:
        values = [node.row]
    elif isinstance(node, ast.FunctionTable):
        if any((routine := notes.routine(call)) and routine.result == oid for call in node.calls):
            return True
        values = [each for call in node.calls for each in call.arguments]  # as in unnest and json_populate_record
    else:
        return False
    return any(_has_type(notes.bound(each), oid) for each in values)


def _builds(node: object, notes: Notes, targets: list[SqlType], oid: int) -> bool:
    """Whether the node gives the attributes of the type by position: `ROW(1, 2)` or `'(1,2)'`."""
    if not isinstance(node, ast.Expression) or (value := notes.bound(node)) is None:
        return False
    if not ("(" in node.value if isinstance(node, ast.StringLiteral) else has_rows(value.type)):
        return False
    types = (*(each.type for each in notes.casts(node)), *targets)
    return any(each.oid != value.type.oid and _contains(each, oid) for each in types)


def _targets(definition: Definition, catalog: Catalog) -> list[SqlType]:
    """The type to which the value of a default or a generated column is assigned; empty for other definitions."""
    match definition.part or definition.owner:
        case Column(type=type_) | UserType(type=type_):
            return [type_]
        case Parameter(type=reference) if reference not in POLYMORPHIC:
            return [referenced_type(reference, catalog).type]
    return []


def _has_type(value: Expression | None, oid: int) -> bool:
    return value is not None and (value.type.element or value.type).oid == oid


def _contains(type_: SqlType, oid: int) -> bool:
    return any(part.oid == oid for part in type_.parts())
