"""How definitions use the labels and attributes of types. Their texts do not show that, so they are bound."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import TypeAlias

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import DependentObjectsError
from mynode.relation.catalog import Catalog
from mynode.relation.schema import Policy, Table, UserType
from mynode.sql.binding.dependencies import Definition, definitions, names_in
from mynode.sql.binding.notes import Notes
from mynode.sql.plan.expressions import Expression
from mynode.sql.routines.dependents import meaning_of
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import edited, parse_stored
from mynode.sql.syntax.keywords import string_literal
from mynode.values.types import SqlType, has_rows

_Action: TypeAlias = ast.AddColumn | ast.DropColumn | ast.RenameColumn | ast.SetType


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
            types = [each.type for each in notes.casts(node)]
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


def broken_by(old: UserType, change: ast.ChangeAttributes, catalog: Catalog) -> Iterator[tuple[Definition, str | None]]:
    """The definitions that would fail or mean something else after the change.

    Each comes with the attribute that it names, or with None if it depends on the whole list of attributes.
    """
    known = {each.name for each in old.attributes}
    actions = [each for each in change.actions if isinstance(each, ast.AddColumn) or each.column.name in known]
    names = {each.column.name for each in actions}
    only_renames = all(isinstance(each, ast.RenameColumn) for each in actions)
    for definition in with_pauses(definitions(catalog) if actions else ()):
        tree, notes = (_may_have_rows(definition) and meaning_of(definition, catalog)) or (None, Notes())
        for node in ast.walk(tree):
            match node:
                case ast.Field(row, name) if (name is None or name in names) and _has_type(notes.bound(row), old.oid):
                    yield definition, name
                case ast.FunctionTable() if _expands(node, notes, old.oid) and _affects(actions, node, tree):
                    yield definition, None
                case _ if not only_renames and _builds(node, notes, old.oid):
                    yield definition, None


def _may_have_rows(definition: Definition) -> bool:
    owner = definition.owner
    if not isinstance(owner, Table) or definition.is_query or isinstance(definition.part, Policy):
        return True
    return bool(names_in(definition.text)) or any(has_rows(column.type) for column in owner.columns)


def _expands(table: ast.FunctionTable, notes: Notes, oid: int) -> bool:
    """Whether the attributes of the type become columns of this item of FROM."""
    return any(
        result.oid == oid
        if (result := notes.result(call))
        else any(_has_type(notes.bound(each), oid) for each in call.arguments)
        for call in table.calls
    )


def _affects(actions: Sequence[_Action], table: ast.FunctionTable, query: object) -> bool:
    """Whether the query may notice these changes of the table's columns. A stored query has no `*`."""
    call, *others = table.calls
    is_last = not (others or table.with_ordinality or (call.name == "unnest" and len(call.arguments) > 1))
    keep_positions = (ast.RenameColumn, ast.AddColumn) if is_last else (ast.RenameColumn,)
    if table.columns and not all(isinstance(each, keep_positions) for each in actions):
        return True
    names = {each.column.name for each in actions}
    names |= {each.new_name.name for each in actions if isinstance(each, ast.RenameColumn)}
    for node in ast.walk(query):
        match node:
            case ast.ColumnReference(source, name) if name in names and source in (None, table.alias or call.name):
                return True
            case ast.Field(name=entry) if entry is None or entry in names:
                return True
            case ast.Join() if node.natural or any(each.name in names for each in node.using):
                return True
            case ast.JoinedTables(alias=str()):
                return True
    return False


def _builds(node: object, notes: Notes, oid: int) -> bool:
    """Whether the node gives the attributes of the type by position: `ROW(1, 2)` or `'(1,2)'`."""
    if not isinstance(node, ast.Expression) or (value := notes.bound(node)) is None:
        return False
    if not ("(" in node.value if isinstance(node, ast.StringLiteral) else has_rows(value.type)):
        return False
    return any(each.type.oid != value.type.oid and _contains(each.type, oid) for each in notes.casts(node))


def _has_type(value: Expression | None, oid: int) -> bool:
    return value is not None and (value.type.element or value.type).oid == oid


def _contains(type_: SqlType, oid: int) -> bool:
    return any(part.oid == oid for part in type_.parts())
