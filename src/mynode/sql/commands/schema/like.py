"""`CREATE TABLE ... (LIKE source)`: takes columns, and what INCLUDING names, from a table, view or composite type.

The columns and constraints become syntax trees, as if they were written out, so they get the usual checks.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator
from dataclasses import replace

from mynode.relation.constraint_names import default_names
from mynode.relation.roles import SELECT
from mynode.relation.schema import (
    NO_ID,
    Check,
    Column,
    ExtendedStatistics,
    Identity,
    Index,
    NotNull,
    Sequence,
    Table,
    ViewColumn,
    new_table,
)
from mynode.sql.analysis.binding.defining import copied_expression, for_table
from mynode.sql.analysis.binding.index_expressions import column_names
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.catalog.additions import current_additions
from mynode.sql.catalog.names import full_type_name, stored_name, user_type_with_schema
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse_stored_expression, parse_type_name
from mynode.sql.system.deparse.definitions import default_of
lazy from mynode.sql.catalog import collations


def written_out(statement: ast.CreateTable, tables: TableNames) -> ast.CreateTable:
    """The statement with the columns and constraints that each LIKE stands for."""
    columns, constraints = list(statement.columns), list(statement.constraints)
    for like in reversed(statement.likes):
        source = _source(like, tables)
        columns[like.ordinal : like.ordinal] = [definition_of(column, source, like) for column in source.columns]
        constraints += _constraints(source, like)
    return replace(statement, columns=tuple(columns), constraints=tuple(constraints))


def completed(table: Table, statement: ast.CreateTable, tables: TableNames) -> Table:
    """The new table with the parts that CREATE TABLE has no syntax for: plain indexes, statistics and comments."""
    for like in statement.likes:
        source = _source(like, tables)
        for index in source.indexes if "indexes" in like.including else ():
            if index.is_ready and not _is_key(index):
                comment = index.comment if "comments" in like.including else None
                table = replace(table, indexes=(*table.indexes, _copied(index, source, table, tables, comment)))
        for original in source.live_statistics if "statistics" in like.including else ():
            copy = _copied_statistics(original, source, table, tables)
            copy = copy if "comments" in like.including else replace(copy, comment=None)
            table = replace(table, extended_statistics=(*table.extended_statistics, copy))
        if "comments" in like.including:
            of_columns = {column.name: column.comment for column in source.columns}
            columns = (replace(each, comment=of_columns.get(each.name, each.comment)) for each in table.columns)
            table = replace(table, columns=tuple(columns))
            constraints: tuple[Check | NotNull, ...] = (*source.checks, *source.not_nulls().values())
            for each in constraints:
                if each.comment is not None and (own := table.row_constraint(each.name)) is not None:
                    table = table.with_constraint(each.name, replace(own, comment=each.comment))
            table = _with_comments_of_keys(table, source) if "indexes" in like.including else table
    return table


def _with_comments_of_keys(table: Table, source: Table) -> Table:
    """As in PostgreSQL, the copies of keys get the comments of their indexes, but not those of their constraints."""

    def names(index: Index, of: Table) -> tuple[str, ...]:
        return tuple(of.columns[column.ordinal].name for column in index.columns)

    if table.primary_key is not None and source.primary_key is not None:
        table = replace(table, primary_key=replace(table.primary_key, comment=source.primary_key.comment))
    comments = {names(each, source): each.comment for each in source.indexes if _is_key(each) and each.comment}
    indexes = (
        replace(each, comment=comments.get(names(each, table), each.comment)) if _is_key(each) else each
        for each in table.indexes
    )
    return replace(table, indexes=tuple(indexes))


def _source(like: ast.LikeTable, tables: TableNames) -> Table:
    name = like.table
    own = (
        None
        if tables.has(name)
        else user_type_with_schema(ast.TypeName(name.name, (), name.position, schema=name.schema))
    )
    if own is not None and own[1].attributes:
        return _table_of(own[1].attributes, name.name, own[0].name)
    found = tables.view(name) or tables.find_stored(name)
    tables.need(SELECT, found)
    return found if isinstance(found, Table) else _table_of(found.columns, found.name, found.schema)


def _table_of(given: Iterable[ViewColumn], name: str, schema: str) -> Table:
    columns = tuple(Column(each.name, each.type, False, slot, domain=each.domain) for slot, each in enumerate(given))
    return new_table(name, columns, None, schema)


def definition_of(column: Column, source: Table, like: ast.LikeTable) -> ast.ColumnDefinition:
    """The definition of a column like this one of `source`."""
    is_identity = column.identity not in (None, Identity.SERIAL) and "identity" in like.including
    return ast.ColumnDefinition(
        column.name,
        replace(_type_name(column), position=like.position),
        _default_of(column) if "defaults" in like.including else None,
        column.identity if is_identity else None,
        copied_expression(column.generated, source) if column.generated and "generated" in like.including else None,
        like.position,
        _options(column.sequence) if is_identity and column.sequence else None,
        column.is_virtual and "generated" in like.including,
    )


def not_nulls_of(source: Table, position: int) -> Iterator[ast.NotNull]:
    """Copies of a table's NOT NULL constraints, with the same names."""
    for ordinal, each in source.not_nulls().items():
        column = ast.Identifier(source.columns[ordinal].name, position)
        yield ast.NotNull(each.name, column, position, each.not_valid, each.no_inherit)


def _is_key(index: Index) -> bool:
    return index.is_constraint and (index.has_period or not index.is_exclusion)


def _type_name(column: Column) -> ast.TypeName:
    text = stored_name(column.type)
    if column.domain is not None:
        text = full_type_name(column.domain.oid, column.domain.name) + "[]" * column.domain.is_array
    name = parse_type_name(text, is_stored=True)
    if column.type.collation == (column.domain and column.domain.type.collation):
        return name
    if column.type.collation is None:
        return replace(name, collation=ast.CollationName(None, "default", 0))
    found = collations.with_oid(column.type.collation.oid, current_additions())
    rules = column.type.collation.rules if column.type.is_keyed else None
    return replace(name, collation=ast.CollationName(found.schema, found.name, 0, rules))


def _default_of(column: Column) -> ast.StoredExpression | None:
    if column.identity is Identity.SERIAL and (text := default_of(column)) is not None:
        return ast.StoredExpression(parse_stored_expression(text), text)
    return None if column.default is None else copied_expression(column.default)


def _options(of: Sequence) -> ast.SequenceOptions:
    words = ("increment", "minvalue", "maxvalue", "start", "cache")
    numbers = zip(words, (of.increment, of.minimum, of.maximum, of.start, of.cache), strict=True)
    return ast.SequenceOptions(numbers=tuple(numbers), cycles=of.cycles)


def _constraints(source: Table, like: ast.LikeTable) -> Iterator[ast.TableConstraint]:
    """Checks keep their names. Keys get new ones, because a key's index needs a name that is free in the schema."""

    def named(ordinals: Iterable[int]) -> tuple[ast.Identifier, ...]:
        return tuple(ast.Identifier(source.columns[ordinal].name, like.position) for ordinal in ordinals)

    yield from not_nulls_of(source, like.position)
    for check in source.checks if "constraints" in like.including else ():
        condition = copied_expression(check.condition, source)
        yield ast.Check(check.name, condition, like.position, False, check.is_enforced, check.no_inherit)
    if "indexes" not in like.including:
        return
    if source.primary_key is not None:
        yield ast.PrimaryKey(None, named(source.primary_key.columns), like.position, named(source.primary_key.included))
    for index in source.indexes:
        if _is_key(index):
            columns = named(column.ordinal for column in index.columns)
            modes = index.deferrable, index.deferred, index.nulls_are_equal, index.is_primary
            yield ast.Unique(None, columns, like.position, *modes, named(index.included), index.has_period)


def _copied_statistics(
    original: ExtendedStatistics, source: Table, table: Table, tables: TableNames
) -> ExtendedStatistics:
    def named(slots: Container[int]) -> list[str]:
        return [column.name for column in source.columns if column.slot in slots]

    def moved(slots: Container[int]) -> tuple[int, ...]:
        return tuple(column.slot for column in table.columns if column.name in named(slots))

    having = (table, *tables.catalog.tables_with("extended statistics"))
    taken = {each.name for other in having for each in other.live_statistics if each.schema == table.schema}
    names = default_names(table.name, named(original.columns) + ["expr"] * len(original.expressions), "stat")
    return replace(
        original,
        id=NO_ID,
        schema=table.schema,
        name=next(name for name in names if name not in taken),
        slots=moved(original.slots),
        columns=moved(original.columns),
        expressions=tuple(for_table(text, source, table) for text in original.expressions),
    )


def _copied(index: Index, source: Table, table: Table, tables: TableNames, comment: str | None) -> Index:
    ordinals = {column.name: ordinal for ordinal, column in enumerate(table.columns)}

    def moved(ordinal: int) -> int:
        return ordinals[source.columns[ordinal].name]

    names = default_names(table.name, column_names(source, index), "excl" if index.is_exclusion else "idx")
    index = index.with_expressions(lambda text: for_table(text, source, table))
    return replace(
        index,
        id=NO_ID,
        first_id=NO_ID,
        name=next(name for name in names if table.index(name) is None and not tables.is_taken(table.schema, name)),
        columns=tuple(key if key.expression else replace(key, ordinal=moved(key.ordinal)) for key in index.columns),
        included=tuple(map(moved, index.included)),
        comment=comment,
    )
