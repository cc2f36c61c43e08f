"""Indexes and constraints as SQL text, exactly as PostgreSQL prints it, because some clients parse it."""

from __future__ import annotations

from collections.abc import Iterable

from mynode.base.invariant import unreachable
from mynode.relation.names import DEFAULT_SEARCH_PATH
from mynode.relation.schema import (
    Check,
    Column,
    ForeignKey,
    Identity,
    Index,
    PrimaryKey,
    ReferentialAction,
    Table,
)
from mynode.sql.binding.definition_text import definition_text, key_text, pretty_text
from mynode.sql.binding.index_expressions import bind_index_expression, column_types, in_utc, shown_index
from mynode.sql.binding.names import shown
from mynode.sql.binding.scope import ColumnIds
from mynode.sql.catalog.objects import Constraint, Relation, key_columns
from mynode.sql.functions.catalog import for_showing
from mynode.sql.functions.formatting import quote_literal
from mynode.sql.plan.expressions import ColumnValue
from mynode.sql.syntax import ast
from mynode.sql.syntax.keywords import quoted
from mynode.sql.syntax.parser import parse_stored_expression
from mynode.sql.syntax.tokens import tokenize
from mynode.values.types import TEXTS


def pattern_classes(table: Table, index: Index | PrimaryKey) -> list[str | None]:
    """For each column of an index, its operator class, unless this is the default for the type."""
    if isinstance(index, PrimaryKey) or not index.classes:
        return [None] * len(index.columns)
    declared = zip(index.classes, column_types(table, index), strict=True)
    return [name if name and "_pattern_" in name and type_.base in TEXTS else None for name, type_ in declared]


def index_columns(table: Table, index: Index | PrimaryKey, *, pretty: bool = False) -> str:
    """The columns of an index, as in CREATE INDEX."""
    parts = []
    texts = _keys(table, index, pretty=pretty)
    for column, text, name in zip(key_columns(index), texts, pattern_classes(table, index), strict=True):
        part = text + (f" {name}" if name else "") + (" DESC" if column.descending else "")
        if column.nulls_first != column.descending:
            part += " NULLS FIRST" if column.nulls_first else " NULLS LAST"
        parts.append(part)
    return ", ".join(parts)


def _keys(table: Table, index: Index | PrimaryKey, *, pretty: bool) -> list[str]:
    if isinstance(index, PrimaryKey):
        return [quoted(table.columns[ordinal].name) for ordinal in index.columns]
    keys = shown_index(table, index).keys
    return [quoted(key.column.name) if isinstance(key, ColumnValue) else key_text(key, pretty=pretty) for key in keys]


def index_expressions(table: Table, index: Index | PrimaryKey) -> str | None:
    """The expressions among the columns of an index, for `pg_index`; None if there are none."""
    if isinstance(index, PrimaryKey) or all(column.expression is None for column in index.columns):
        return None
    keys = shown_index(table, index).keys
    return ", ".join(definition_text(key) for key in keys if not isinstance(key, ColumnValue))


def index_condition(table: Table, index: Index | PrimaryKey, *, pretty: bool = False) -> str | None:
    """The condition of a partial index; None for other indexes."""
    if isinstance(index, PrimaryKey) or index.condition is None:
        return None
    condition = shown_index(table, index).condition
    if condition is None:
        return None
    return pretty_text(condition) if pretty else definition_text(condition)


def index_definition(relation: Relation, column: int = 0, *, pretty: bool = False) -> str:
    """The CREATE INDEX statement of an index; or the text of one of its columns, by its number from 1."""
    table, index = relation.of, relation.index
    if not isinstance(table, Table) or index is None:
        unreachable(f"{relation.name} is not an index")
    if column:
        keys = _keys(table, index, pretty=pretty)
        return keys[column - 1] if 0 < column <= len(keys) else ""
    unique = "UNIQUE " if isinstance(index, PrimaryKey) or index.is_unique or index.deferrable else ""
    name = shown(table.key) if pretty else f"{quoted(table.schema)}.{quoted(table.name)}"
    columns = index_columns(table, index, pretty=pretty)
    text = f"CREATE {unique}INDEX {quoted(index.name)} ON {name} USING btree ({columns})"
    if isinstance(index, Index) and index.included:
        text += f" INCLUDE ({_names(table, index.included)})"
    condition = index_condition(table, index, pretty=pretty)
    return text if condition is None else f"{text} WHERE {condition}"


def check_definition(check: Check, *, pretty: bool) -> str:
    """The same as `constraint_definition`, for a CHECK of a table or domain."""
    condition = _without_parentheses(for_showing(check.condition))
    return f"CHECK ({condition})" if pretty else f"CHECK (({condition}))"


def constraint_definition(constraint: Constraint, *, pretty: bool) -> str:
    """A constraint as in CREATE TABLE, but without its name. Like PostgreSQL, this adds parentheses unless `pretty`."""
    table = constraint.table
    match constraint.of:
        case PrimaryKey() as key:
            return f"PRIMARY KEY ({_names(table, key.columns)})"
        case Index() as index:
            return f"UNIQUE ({_names(table, (column.ordinal for column in index.columns))}){_modes(index)}"
        case Check() as check:
            return check_definition(check, pretty=pretty)
        case ForeignKey() as foreign:
            columns = _names(table, foreign.columns)
            referenced = ", ".join(map(quoted, foreign.referenced))
            text = f"FOREIGN KEY ({columns}) REFERENCES {shown(foreign.table)}({referenced})"
            text += " MATCH FULL" if foreign.match_full else ""
            for event, action in (("UPDATE", foreign.on_update), ("DELETE", foreign.on_delete)):
                if action is not ReferentialAction.NO_ACTION:
                    text += f" ON {event} {action.value}"
            return text + _modes(foreign)


def _modes(constraint: ForeignKey | Index) -> str:
    return (" DEFERRABLE" if constraint.deferrable else "") + (" INITIALLY DEFERRED" if constraint.deferred else "")


def default_of(table: Table, column: Column) -> str | None:
    """The default as SQL text, or the expression of a generated column.

    If the column takes numbers from a sequence, this is `nextval(…)`.
    """
    if column.generated is not None:
        row = ColumnIds().of_table(table, table.name)
        with in_utc():
            return definition_text(bind_index_expression(parse_stored_expression(column.generated), table, row))
    if column.identity is not Identity.SERIAL or column.sequence is None:
        return column.default
    return f"nextval({quote_literal(shown(column.sequence.key, DEFAULT_SEARCH_PATH))}::regclass)"


def _without_parentheses(expression: str) -> str:
    """Removes parentheses around the whole expression: `((x > 5))` becomes `x > 5`, but `(a) = (b)` stays."""
    *tokens, end = tokenize(expression)
    opened: list[int] = []
    closed_by: dict[int, int] = {}
    for ordinal, token in enumerate(tokens):
        if token.symbol == "(":
            opened.append(ordinal)
        elif token.symbol == ")":
            closed_by[opened.pop()] = ordinal
    pairs = 0
    while closed_by.get(pairs) == len(tokens) - 1 - pairs:
        pairs += 1
    stop = tokens[-pairs].position if pairs else end.position
    return expression[tokens[pairs].position - 1 : stop - 1].rstrip()


def columns_in(condition: str, table: Table) -> tuple[int, ...]:
    """The ordinals of the table's columns that the condition uses."""
    tree = parse_stored_expression(condition)
    named = {node.column for node in ast.walk(tree) if isinstance(node, ast.ColumnReference)}
    return tuple(ordinal for ordinal, column in enumerate(table.columns) if column.name in named)


def _names(table: Table, ordinals: Iterable[int]) -> str:
    return ", ".join(quoted(table.columns[ordinal].name) for ordinal in ordinals)
