"""The text that the catalog stores for a definition. It means the same in every session.

    written in Tokyo     at > '1 June 2026' AND state <> 'lost'::state AND nextval('counter') > 0
    stored               at > '2026-05-31 15:00:00+00'::timestamp with time zone AND state <> 'lost'::shop.state
                             AND nextval('public.counter'::regclass) > 0

Only the constants and names that depend on the session are replaced. Storing the printed form
(`binding.definition_text`) would also work, but then a mistake in printing would change what tables accept.

Every call of a routine gets its schema, so a stored call without one always means a built-in function.

A constant such as `'today'` gets its type here and its value when the statement runs (`execution.dependents`), because
planning has no clock.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator
from dataclasses import replace
from typing import Final

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import InvalidNameError, UndefinedTableError
from mynode.relation.names import RelationKey, real_schema, relation_key, search_path
from mynode.relation.schema import Column
from mynode.sql.binding.dependencies import Kind, Name
from mynode.sql.binding.late import collations
from mynode.sql.binding.names import STAND_INS, can_be_hidden, current_catalog, schema_of_type, stored_name
from mynode.sql.binding.notes import Notes, taking_notes
from mynode.sql.binding.scope import ColumnIds
from mynode.sql.binding.session_context import as_stored
from mynode.sql.binding.stored_expressions import bind_default
from mynode.sql.catalog.objects import objects_of
from mynode.sql.functions.object_names import read_name
from mynode.sql.plan.expressions import Constant, Expression
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import edited
from mynode.sql.syntax.keywords import quoted, string_literal
from mynode.sql.syntax.parser import parse_stored_expression
from mynode.sql.syntax.references import relation_argument
from mynode.values.text import format_text
from mynode.values.types import REGCLASS, SEARCH_NAMES, Category, SqlType, Value

_READ_BY_SETTINGS: Final = (Category.TIME, Category.INTERVAL)


def for_storing(
    written: ast.StoredExpression, bind: Callable[[ast.Expression], object], new: Container[RelationKey] = ()
) -> str:
    """The text to store for an expression. Raises the errors of `bind`, and `UndefinedTableError`.

    Args:
        new: the relations that the statement creates, which the expression may name.
    """
    bind(written.expression)  # Only this tree has positions in the statement, for errors.
    tree = parse_stored_expression(written.text, as_written=not written.is_copy)
    with taking_notes() as notes:
        bind(tree)
    return edited(written.text, dict(fixed_parts(tree, notes, new)))


def copied_expression(text: str) -> ast.StoredExpression:
    """A text from the catalog as a part of a new definition."""
    return ast.StoredExpression(parse_stored_expression(text), text, is_copy=True)


def with_stored_default(column: Column, default: ast.StoredExpression, new: Container[RelationKey] = ()) -> Column:
    """The column with this default. As in PostgreSQL, a plain DEFAULT NULL is the same as none."""
    text = for_storing(default, lambda node: bind_default(node, column.type, column.name, ColumnIds()), new)
    is_none = isinstance(default.expression, ast.NullLiteral) and column.domain is None and not column.type.modifiers
    return replace(column, default=None if is_none else text)


def bound_as_stored(text: str, bind: Callable[[ast.Expression], Expression]) -> Expression:
    """A stored expression, bound as every session binds it."""
    with as_stored(in_utc=True):
        return bind(parse_stored_expression(text))


def fixed_parts(tree: object, notes: Notes, new: Container[RelationKey] = ()) -> Iterator[tuple[int, str]]:
    """The positions of the tokens whose meaning depends on the session, with the texts that replace them."""
    nodes = list(ast.walk(tree))
    typed = {id(node.operand) for node in with_pauses(nodes) if isinstance(node, ast.Cast)}
    relations = {id(relation_argument(node)) for node in with_pauses(nodes) if isinstance(node, ast.FunctionCall)}
    for node in with_pauses(nodes):
        if isinstance(node, ast.TypeName) and (schema := schema_of_type(node)) is not None:
            yield node.position, str(Name(Kind.TYPE, schema, node.identifier))
        elif isinstance(node, ast.TypeName) and (can_be_hidden(node) or node.name in STAND_INS):
            yield node.position, f"pg_catalog.{'bit(1)' if node.name == 'bit' else node.name}"
        elif isinstance(node, ast.FunctionCall) and (routine := notes.routine(node)) is not None:
            yield node.position, Name(Kind.FUNCTION, routine.schema, routine.name).stored(node.routine)
        elif isinstance(node, (ast.TypeName, ast.FunctionCall)) and node.schema is not None:
            yield node.position, quoted(node.name)  # It belongs to an extension, which can move to another schema.
        elif isinstance(node, ast.CollationName) and not node.is_of_code_points:
            found = collations.find_collation(node)
            yield node.position, f"{quoted(found.schema)}.{quoted(found.name)}"
        elif isinstance(node, ast.StringLiteral) and (casts := notes.casts(node)):
            value = casts[0]
            type_, text = REGCLASS if id(node) in relations else value.type, node.value
            if type_ is REGCLASS:
                text = _full_name(text, new)
            elif isinstance(value, Constant) and type_ in SEARCH_NAMES:
                text = str(value.value)
            elif _innermost(type_).category not in _READ_BY_SETTINGS:
                continue
            elif isinstance(value, Constant):
                text = stored_form(value.value)
            yield node.position, string_literal(text) + ("" if id(node) in typed else f"::{stored_name(type_)}")


def _innermost(type_: SqlType) -> SqlType:
    """The type of an array's elements or of a range's bounds."""
    inner = type_.element or type_.subtype
    return type_ if inner is None else _innermost(inner)


def stored_form(value: Value) -> str:
    """A text form of the value that every session reads in the same way."""
    with as_stored(in_utc=True):
        return format_text(value)


def _full_name(text: str, new: Container[RelationKey]) -> str:
    """The name of a relation with its schema. Raises `UndefinedTableError` or `InvalidNameError`."""
    if text == "-" or text.isdigit():
        return text
    parts = read_name(text)
    if parts is None:
        raise InvalidNameError("invalid name syntax")
    schema, name = parts
    objects = objects_of(current_catalog())
    for candidate in ("pg_catalog", *search_path()) if schema is None else (real_schema(schema),):
        if relation_key(candidate, name) in new or objects.relation(candidate, name) is not None:
            return str(Name(Kind.RELATION, candidate, name))
    raise UndefinedTableError(f'relation "{text}" does not exist')
