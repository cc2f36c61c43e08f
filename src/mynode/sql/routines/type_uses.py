"""How definitions use the labels and attributes of types. Their texts do not show that, so they are bound."""

from __future__ import annotations

from mynode.base.sql_errors import DependentObjectsError
from mynode.relation.catalog import Catalog
from mynode.relation.routines import Parameter
from mynode.relation.schema import Column, UserType
from mynode.sql.binding.dependencies import Definition
from mynode.sql.binding.notes import Notes
from mynode.sql.routines.data_types import POLYMORPHIC, referenced_type
from mynode.sql.routines.dependents import meaning_of
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import edited
from mynode.sql.syntax.keywords import string_literal
from mynode.values.types import SqlType


def with_renamed_label(definition: Definition, enum: int, action: ast.RenameLabel, catalog: Catalog) -> str:
    """The text after a label of the type with the oid `enum` is renamed.

    Raises `DependentObjectsError` if the text form of an array or a row may contain the label.
    """
    tree, notes = meaning_of(definition, catalog) or (None, Notes())
    edits: dict[int, str] = {}
    for node in ast.walk(tree):
        if isinstance(node, ast.StringLiteral) and action.old in node.value:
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


def _targets(definition: Definition, catalog: Catalog) -> list[SqlType]:
    """The type to which the value of a default or a generated column is assigned; empty for other definitions."""
    match definition.part or definition.owner:
        case Column(type=type_) | UserType(type=type_):
            return [type_]
        case Parameter(type=reference) if reference not in POLYMORPHIC:
            return [referenced_type(reference, catalog).type]
    return []


def _contains(type_: SqlType, oid: int) -> bool:
    return any(part.oid == oid for part in type_.parts())
