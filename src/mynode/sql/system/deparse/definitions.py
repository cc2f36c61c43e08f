"""Indexes and constraints as SQL text, exactly as PostgreSQL prints it, because some clients parse it."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace

from mynode.base.invariant import unreachable
from mynode.relation.definitions import is_bound
from mynode.relation.names import qualified
from mynode.relation.schema import (
    Check,
    Column,
    ForeignKey,
    Identity,
    Index,
    NotNull,
    PrimaryKey,
    ReferentialAction,
    Table,
    UserType,
)
from mynode.sql.analysis.binding.binder import Binder, check_condition
from mynode.sql.analysis.binding.domains import domain_scope
from mynode.sql.analysis.binding.index_expressions import column_types
from mynode.sql.analysis.binding.parameters import ParameterTypes
from mynode.sql.analysis.binding.scope import ColumnIds, Scope, Source
from mynode.sql.builtins.formatting import quote_identifier, quote_literal
from mynode.sql.catalog.additions import schema_prefix
from mynode.sql.catalog.index_methods import CLASSES, inverted_classes
from mynode.sql.catalog.names import shown, stored_name
from mynode.sql.catalog.objects import Constraint, Relation, key_columns
from mynode.sql.syntax import ast
from mynode.sql.syntax.keywords import quoted
from mynode.sql.syntax.parser import parse_stored_expression
from mynode.sql.system.deparse import definition_text
from mynode.sql.system.deparse.key_text import shown_expression, shown_keys
from mynode.values.types import TEXTS, SqlType


def method_of(index: Index | PrimaryKey) -> str:
    """The name of an index's access method."""
    return index.method if isinstance(index, Index) else "btree"


def pattern_classes(table: Table, index: Index | PrimaryKey) -> list[str | None]:
    """For each column of an index, its operator class, unless this is the default for the type."""
    if isinstance(index, PrimaryKey) or not index.classes:
        return [None] * len(index.columns)
    if index.method != "btree":
        found = inverted_classes(index.method, column_types(table, index), index.classes)
        return [None if each and each.is_default else name for name, each in zip(index.classes, found, strict=True)]
    declared = zip(index.classes, column_types(table, index), strict=True)
    return [name if name and "_pattern_" in name and type_.base in TEXTS else None for name, type_ in declared]


def index_columns(table: Table, index: Index | PrimaryKey, *, pretty: bool = False) -> str:
    """The columns of an index, as in CREATE INDEX."""
    parts = []
    texts = _keys(table, index, pretty=pretty)
    for column, text, name in zip(key_columns(index), texts, pattern_classes(table, index), strict=True):
        owner = next((each.extension for each in CLASSES if each.name == name), None)
        part = text + (f" {schema_prefix(owner)}{name}" if name else "") + (" DESC" if column.descending else "")
        if column.nulls_first != column.descending:
            part += " NULLS FIRST" if column.nulls_first else " NULLS LAST"
        parts.append(part)
    return ", ".join(parts)


def _keys(table: Table, index: Index | PrimaryKey, *, pretty: bool) -> list[str]:
    return shown_keys(table, key_columns(index), pretty=pretty)


def index_expressions(index: Index | PrimaryKey) -> str | None:
    """The stored expressions among the columns of an index, for `pg_index`; None if there are none."""
    return listed([column.expression for column in key_columns(index) if column.expression is not None])


def listed(texts: Sequence[str]) -> str | None:
    """Several definitions as one `pg_node_tree`. A document has no line breaks."""
    return ("\n" if all(map(is_bound, texts)) else ", ").join(texts) or None


def index_condition(table: Table, index: Index | PrimaryKey, *, pretty: bool = False) -> str | None:
    """The condition of a partial index; None for other indexes."""
    if isinstance(index, PrimaryKey) or index.condition is None:
        return None
    return shown_expression(table, index.condition, pretty=pretty)


def is_unique(index: Index | PrimaryKey) -> bool:
    """Whether clients see it as a unique index, as they do that of a deferrable UNIQUE constraint."""
    if isinstance(index, PrimaryKey):
        return True
    return index.is_unique or index.has_period or (index.is_constraint and not index.is_exclusion)


def index_definition(relation: Relation, column: int = 0, *, pretty: bool = False) -> str:
    """The CREATE INDEX statement of an index; or the text of one of its columns, by its number from 1."""
    table, index = relation.of, relation.index
    if not isinstance(table, Table) or index is None:
        unreachable(f"{relation.name} is not an index")
    if column:
        keys = [*_keys(table, index, pretty=pretty), *(_names(table, (ordinal,)) for ordinal in index.included)]
        return keys[column - 1] if 0 < column <= len(keys) else ""
    unique = "UNIQUE " if is_unique(index) else ""
    name = shown(table.key) if pretty else f"{quoted(table.schema)}.{quoted(table.name)}"
    name = name if table.partitioning is None else f"ONLY {name}"
    columns = index_columns(table, index, pretty=pretty)
    text = f"CREATE {unique}INDEX {quoted(index.name)} ON {name} USING {method_of(index)} ({columns})"
    text += _included(table, index) + _nulls(index)
    if isinstance(index, Index) and index.options:
        text += f" WITH ({', '.join(map(_option_text, index.options))})"
    condition = index_condition(table, index, pretty=pretty)
    return text if condition is None else f"{text} WHERE {condition}"


def _option_text(option: str) -> str:
    name, _, value = option.partition("=")
    return option if quote_identifier(value) == value else f"{name}='{value.replace("'", "''")}'"


def check_condition_text(check: Check, of: Table | UserType, *, pretty: bool = False) -> str:
    """The condition of a CHECK of a table or domain."""
    if isinstance(of, Table):
        return stored_text(check.condition, of, pretty=pretty)
    ids = ColumnIds()
    return definition_text.expression_text(
        check.condition, lambda node: check_condition(domain_scope(of, ids), node, ids), pretty=pretty, of_domain=True
    )


def check_definition(check: Check, of: Table | UserType, *, pretty: bool) -> str:
    """The same as `constraint_definition`, for a CHECK of a table or domain."""
    return (
        f"CHECK ({check_condition_text(check, of, pretty=pretty)}){' NO INHERIT' * check.no_inherit}{_validity(check)}"
    )


def _validity(constraint: Check | ForeignKey) -> str:
    return " NOT VALID" * constraint.not_valid if constraint.is_enforced else " NOT ENFORCED"


def stored_text(text: str, table: Table | None, *, pretty: bool = False) -> str:
    """What `pg_get_expr` returns for a stored expression, or for several with commas between them."""
    ids = ColumnIds()
    sources = (
        ()
        if table is None
        else (Source(table.name, ids.of_table(table, table.name), qualified=qualified(table.schema, table.name)),)
    )
    binder = Binder(Scope(sources), ParameterTypes({}), ids, "stored expressions")
    in_utc = table is not None and any(text == each for each in _always_in_utc(table))
    if is_bound(text):
        owners = (each for each in (table.columns if table else ()) if text in (each.default, each.generated))
        target = next((each.type for each in owners if each.type.base in TEXTS), None)
        parts = (
            definition_text.expression_text(each, binder.bind, table, pretty=pretty, in_utc=in_utc, target=target)
            for each in text.split("\n")
        )
        return ", ".join(parts)
    printed = definition_text.expression_text(
        f"ROW({text})", lambda row: list(map(binder.bind, getattr(row, "entries", ()))), pretty=pretty, in_utc=in_utc
    )
    return printed.removeprefix("ROW(").removesuffix(")")


def _always_in_utc(table: Table) -> Iterator[str | None]:
    yield from (column.generated for column in table.columns)
    for index in table.indexes:
        yield from (index.condition, index_expressions(index))


def constraint_definition(constraint: Constraint, *, pretty: bool) -> str:
    """A constraint as in CREATE TABLE, but without its name. Like PostgreSQL, this adds parentheses unless `pretty`."""
    table = constraint.table
    match constraint.of:
        case PrimaryKey() as key:
            return f"PRIMARY KEY ({_names(table, key.columns)}){_included(table, key)}"
        case NotNull() as own:
            names = _names(table, (ordinal for ordinal, each in table.not_nulls().items() if each == own))
            return f"NOT NULL {names}{' NO INHERIT' * own.no_inherit}{' NOT VALID' * own.not_valid}"
        case Index(is_exclusion=True, has_period=False) as index:
            return exclusion_text(table, index, pretty=pretty) + _modes(index)
        case Index() as index:
            words = "PRIMARY KEY" if index.is_primary else "UNIQUE" + _nulls(index)
            included = _included(table, index)
            names = _names(table, (column.ordinal for column in index.columns))
            return f"{words} ({names}{' WITHOUT OVERLAPS' * index.has_period}){included}{_modes(index)}"
        case Check() as check:
            return check_definition(check, table, pretty=pretty)
        case ForeignKey() as foreign:
            columns = _key_names([table.columns[ordinal].name for ordinal in foreign.columns], foreign)
            referenced = _key_names(foreign.referenced, foreign)
            text = f"FOREIGN KEY ({columns}) REFERENCES {shown(foreign.table)}({referenced})"
            text += " MATCH FULL" if foreign.match_full else ""
            for event, action in (("UPDATE", foreign.on_update), ("DELETE", foreign.on_delete)):
                if action is not ReferentialAction.NO_ACTION:
                    text += f" ON {event} {action.value}"
            if foreign.set_on_delete:
                cleared = (quoted(table.columns[foreign.columns[each]].name) for each in foreign.set_on_delete)
                text += f" ({', '.join(cleared)})"
            return text + _modes(foreign) + _validity(foreign)


def _key_names(names: Sequence[str], key: ForeignKey) -> str:
    return ", ".join([*map(quoted, names[:-1]), "PERIOD " * key.has_period + quoted(names[-1])])


def _included(table: Table, index: Index | PrimaryKey) -> str:
    return f" INCLUDE ({_names(table, index.included)})" if index.included else ""


def _nulls(index: Index | PrimaryKey) -> str:
    return " NULLS NOT DISTINCT" if isinstance(index, Index) and index.nulls_are_equal else ""


def _modes(constraint: ForeignKey | Index) -> str:
    return (" DEFERRABLE" if constraint.deferrable else "") + (" INITIALLY DEFERRED" if constraint.deferred else "")


def default_of(column: Column) -> str | None:
    """The default or the expression of a generated column, as `stored_text` needs it.

    If the column takes numbers from a sequence, this is `nextval(…)`.
    """
    if column.identity is Identity.SERIAL and column.sequence is not None:
        return f"nextval({quote_literal(shown(column.sequence.key, ()))}::regclass)"
    text = column.generated or column.default
    return text and with_type(text, column.type)


def with_type(default: str, type_: SqlType) -> str:
    """A default, with the type of its column if it is an older text that has none by itself, like `'tin'`."""
    if is_bound(default) or not isinstance(parse_stored_expression(default), (ast.StringLiteral, ast.NullLiteral)):
        return default
    return f"{default}::{stored_name(type_.base)}"


def _names(table: Table, ordinals: Iterable[int]) -> str:
    return ", ".join(quoted(table.columns[ordinal].name) for ordinal in ordinals)


def exclusion_text(table: Table, index: Index, *, pretty: bool) -> str:
    """The constraint as in CREATE TABLE, without its name and its modes."""
    singles = (
        replace(index, columns=(column,), classes=index.classes[ordinal : ordinal + 1])
        for ordinal, column in enumerate(index.columns)
    )
    columns = ", ".join(
        f"{index_columns(table, single, pretty=pretty)} WITH {operator}"
        for single, operator in zip(singles, index.operators, strict=True)
    )
    included = ", ".join(quoted(table.columns[ordinal].name) for ordinal in index.included)
    condition = index_condition(table, index, pretty=pretty)
    text = f"EXCLUDE USING {index.method} ({columns})" + (included and f" INCLUDE ({included})")
    return text if condition is None else f"{text} WHERE ({condition})"
