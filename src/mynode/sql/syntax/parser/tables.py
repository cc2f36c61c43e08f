"""CREATE TABLE, with its columns and constraints, which ALTER TABLE can add, too."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from mynode.base.frozen import replace
from mynode.base.sql_errors import (
    InvalidForeignKeyError,
    InvalidTableDefinitionError,
    SqlSyntaxError,
)
from mynode.relation.names import TEMPORARY
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import partitions, sequences
from mynode.sql.syntax.parser.constraint_modes import OF_CHECK, OF_FOREIGN_KEY, OF_KEY, OF_NOT_NULL, parse_modes
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.indexes import (
    parse_default,
    parse_exclusion,
    parse_included,
    parse_nulls,
    parse_stored_expression,
    skip_index_options,
)
from mynode.sql.syntax.parser.names import (
    parse_collation,
    parse_column,
    parse_columns,
    parse_names,
    parse_table,
    parse_type,
)
from mynode.sql.syntax.parser.prepared import parse_execute
from mynode.sql.syntax.parser.refused import TYPED_TABLES, accept_tablespace, refuse
from mynode.sql.syntax.parser.storage import parse_storage_parameters
from mynode.sql.syntax.parser.with_changes import parse_top_query

CONSTRAINT_STARTS: Final = frozenset({"CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN", "NOT"})
"""The words that begin a constraint of a table. All are reserved, so no column can have such a name."""

_AFTER_NAMES: Final = ("as", "on", "with", "tablespace")
"""The words that can follow the name or the columns in CREATE TABLE AS."""
_NO_QUERY: Final = ast.Query(ast.Select((), (), None, (), None, False, 0), (), None, None, (), 0)


def at_constraint(cursor: Cursor) -> bool:
    """Whether a constraint of a table begins here. A column can have the name `exclude`."""
    return cursor.symbol in CONSTRAINT_STARTS or (
        cursor.token.value == "exclude" and cursor.following.symbol in ("USING", "(")
    )


def in_temporary_schema(name: ast.TableName) -> ast.TableName:
    """The name in CREATE TEMPORARY, with the schema `pg_temp`. Raises `InvalidTableDefinitionError`."""
    if name.schema not in (None, TEMPORARY):
        raise InvalidTableDefinitionError(
            "cannot create temporary relation in non-temporary schema", position=name.position
        )
    return replace(name, schema=TEMPORARY)


def parse_create_table(
    cursor: Cursor, position: int, *, is_temporary: bool = False
) -> ast.CreateTable | ast.CreateTableAs | ast.Execute:
    """`[IF NOT EXISTS] table (element, ...)`, or `... table [(columns)] AS query`, after CREATE TABLE."""
    if_not_exists = cursor.accept_words("IF", "NOT", "EXISTS")
    table = parse_table(cursor)
    if is_temporary:
        table = in_temporary_schema(table)
    if cursor.token.value == "of":
        raise cursor.unsupported(*TYPED_TABLES)
    if cursor.token.value in _AFTER_NAMES:
        return _parse_filled_table(cursor, table, if_not_exists, (), position)
    columns: list[ast.ColumnDefinition] = []
    constraints: list[ast.TableConstraint] = []
    likes: list[ast.LikeTable] = []
    partition_of = None
    if cursor.token.value == "partition":
        partition_of = _parse_partition_of(cursor, table, columns, constraints)
    else:
        cursor.expect("(")
        if cursor.at_name() and cursor.following.symbol in (",", ")"):
            names = parse_names(cursor)
            if cursor.token.value not in _AFTER_NAMES:
                raise cursor.error("AS", hint="Columns need types, except in CREATE TABLE ... AS.")
            return _parse_filled_table(cursor, table, if_not_exists, names, position)
        if cursor.symbol != ")":
            _parse_element(cursor, table, columns, constraints, likes)
            while cursor.accept(","):
                _parse_element(cursor, table, columns, constraints, likes)
        cursor.expect(")")
    partition_by = partitions.parse_partition_by(cursor)
    options: ast.RelationOptions = ()
    if cursor.symbol == "WITH":
        cursor.advance()
        options = parse_storage_parameters(cursor)
    elif cursor.symbol == "WITHOUT" and cursor.following.value == "oids":
        cursor.advance()
        cursor.advance()
    on_commit = _parse_on_commit(cursor, table)
    refuse(cursor)
    accept_tablespace(cursor)
    if cursor.symbol == "USING":
        raise cursor.unsupported("access methods are")
    return ast.CreateTable(
        table,
        if_not_exists,
        tuple(columns),
        tuple(constraints),
        position,
        on_commit,
        tuple(likes),
        partition_by,
        partition_of,
        options,
    )


def _parse_partition_of(
    cursor: Cursor, table: ast.TableName, columns: list[ast.ColumnDefinition], constraints: list[ast.TableConstraint]
) -> ast.PartitionOf:
    """`PARTITION OF parent [({column [WITH OPTIONS] [constraint ...] | constraint}, ...)] bound`."""
    cursor.advance()
    cursor.expect_word("OF")
    parent = parse_table(cursor)
    if cursor.accept("("):
        while True:
            if at_constraint(cursor):
                constraints.append(parse_table_constraint(cursor))
            else:
                columns.append(parse_column_definition(cursor, table, constraints, has_type=False))
            if not cursor.accept(","):
                break
        cursor.expect(")")
    return ast.PartitionOf(parent, partitions.parse_bound(cursor))


def _parse_on_commit(cursor: Cursor, table: ast.TableName) -> ast.OnCommit | None:
    """`[ON COMMIT {PRESERVE ROWS | DELETE ROWS | DROP}]`."""
    position = cursor.token.position
    if not cursor.accept_words("ON", "COMMIT"):
        return None
    if table.schema != TEMPORARY:
        raise InvalidTableDefinitionError("ON COMMIT can only be used on temporary tables", position=position)
    if cursor.accept("DROP"):
        return ast.OnCommit.DROP
    deletes = cursor.accept("DELETE")
    if not deletes:
        if cursor.token.value != "preserve":
            raise cursor.error("PRESERVE")
        cursor.advance()
    cursor.expect("ROWS")
    return ast.OnCommit.DELETE_ROWS if deletes else None


def _parse_filled_table(
    cursor: Cursor, table: ast.TableName, if_not_exists: bool, columns: tuple[ast.Identifier, ...], position: int
) -> ast.CreateTableAs | ast.Execute:
    """`[WITH (parameters)] [ON COMMIT ...] AS {query | EXECUTE ...} [WITH [NO] DATA]`."""
    options = parse_storage_parameters(cursor) if cursor.symbol == "WITH" and cursor.advance() else ()
    on_commit = _parse_on_commit(cursor, table)
    accept_tablespace(cursor)
    cursor.expect("AS")
    query = parse_execute(cursor) if cursor.symbol == "EXECUTE" else parse_top_query(cursor)
    with_data = True
    if cursor.accept("WITH"):
        with_data = not cursor.accept("NO")
        if cursor.token.value != "data":
            raise cursor.error("DATA")
        cursor.advance()
    if isinstance(query, ast.Execute):
        creation = ast.CreateTableAs(table, if_not_exists, columns, _NO_QUERY, with_data, position, on_commit, options)
        return replace(query, creation=creation)
    return ast.CreateTableAs(table, if_not_exists, columns, query, with_data, position, on_commit, options)


def _parse_element(
    cursor: Cursor,
    table: ast.TableName,
    columns: list[ast.ColumnDefinition],
    constraints: list[ast.TableConstraint],
    likes: list[ast.LikeTable],
) -> None:
    """A column, a constraint or a LIKE of the table, which is added to its list."""
    if cursor.symbol == "LIKE":
        likes.append(_parse_like(cursor, len(columns)))
    elif at_constraint(cursor):
        constraints.append(parse_table_constraint(cursor))
    else:
        columns.append(parse_column_definition(cursor, table, constraints))


_PARTS: Final = (
    "comments", "compression", "constraints", "defaults", "generated", "identity", "indexes", "statistics",
    "storage",
)  # fmt: skip


def _parse_like(cursor: Cursor, ordinal: int) -> ast.LikeTable:
    """`LIKE table [{INCLUDING | EXCLUDING} {part | ALL} ...]`."""
    position = cursor.advance().position
    table = parse_table(cursor)
    including: set[str] = set()
    while cursor.token.value in ("including", "excluding"):
        change = including.update if cursor.advance().value == "including" else including.difference_update
        if cursor.token.value not in ("all", *_PARTS):
            raise cursor.error("ALL", *map(str.upper, _PARTS))
        part = cursor.advance().value
        change(_PARTS if part == "all" else (part,))
    return ast.LikeTable(table, tuple(sorted(including)), ordinal, position)


# --- constraints of a table -----------------------------------------------------------------------------------------


def parse_table_constraint(cursor: Cursor) -> ast.TableConstraint:
    """`[CONSTRAINT name] {PRIMARY KEY | UNIQUE | CHECK | FOREIGN KEY | EXCLUDE | NOT NULL} ...`."""
    name = _parse_constraint_name(cursor)
    position = cursor.token.position
    if cursor.accept_words("NOT", "NULL"):
        column, modes = parse_column(cursor), parse_modes(cursor, "NOT NULL", OF_NOT_NULL)
        return ast.NotNull(name, column, position, bool(modes.not_valid), bool(modes.no_inherit))
    if cursor.accept_words("FOREIGN", "KEY"):
        columns = _parse_referring(cursor)
        cursor.expect("REFERENCES")
        return _parse_reference(cursor, name, *columns, position=position, of_column=False)
    if cursor.token.value == "exclude":
        index, operators = parse_exclusion(cursor)
        modes = parse_modes(cursor, "EXCLUDE", OF_KEY)
        return ast.Exclude(name, index, operators, position, bool(modes.deferrable), bool(modes.deferred))
    if (constraint := _parse_key_or_check(cursor, name, None)) is None:
        raise cursor.error()
    return constraint


def _parse_key_or_check(cursor: Cursor, name: str | None, column: ast.Identifier | None) -> ast.TableConstraint | None:
    """A PRIMARY KEY, UNIQUE or CHECK of the table or of a `column`, if one begins here."""
    position, of_column = cursor.token.position, column is not None
    if cursor.accept("CHECK"):
        condition, modes = parse_parenthesized(cursor), parse_modes(cursor, "CHECK", OF_CHECK, of_column=of_column)
        flags = bool(modes.not_valid), modes.is_enforced is not False, bool(modes.no_inherit)
        return ast.Check(name, condition, position, *flags)
    is_primary = cursor.accept_words("PRIMARY", "KEY")
    if not (is_primary or cursor.accept("UNIQUE")):
        return None
    nulls_are_equal = not is_primary and parse_nulls(cursor)
    columns, has_period = ((column,), False) if column else _parse_key_columns(cursor)
    included = () if column else parse_included(cursor)
    skip_index_options(cursor)
    modes = parse_modes(cursor, "PRIMARY KEY" if is_primary else "UNIQUE", OF_KEY, of_column=of_column)
    if is_primary and not (modes.deferrable or has_period):
        return ast.PrimaryKey(name, columns, position, included)
    timing = bool(modes.deferrable), bool(modes.deferred)
    return ast.Unique(name, columns, position, *timing, nulls_are_equal, is_primary, included, has_period)


def _parse_key_columns(cursor: Cursor) -> tuple[tuple[ast.Identifier, ...], bool]:
    """`(column, ... [WITHOUT OVERLAPS])`. Returns the columns, and whether the last is a period."""
    columns: list[ast.Identifier] = []
    while cursor.accept("," if columns else "("):
        columns.append(parse_column(cursor))
    if has_period := bool(columns) and cursor.accept("WITHOUT"):
        cursor.expect_word("OVERLAPS")
    cursor.expect(")" if columns else "(")
    return tuple(columns), has_period


def _parse_referring(cursor: Cursor) -> tuple[tuple[ast.Identifier, ...], bool]:
    """`(column, ... [, PERIOD column])`. Returns the columns, and whether the last is a period."""
    cursor.expect("(")
    columns, has_period = [parse_column(cursor)], False
    while not has_period and cursor.accept(","):
        if has_period := cursor.token.value == "period" and cursor.following.symbol not in (",", ")"):
            cursor.advance()
        columns.append(parse_column(cursor))
    cursor.expect(")")
    return tuple(columns), has_period


def _parse_constraint_name(cursor: Cursor) -> str | None:
    return cursor.name("a constraint name").value if cursor.accept("CONSTRAINT") else None


def parse_parenthesized(cursor: Cursor) -> ast.StoredExpression:
    """`(expression)`."""
    cursor.expect("(")
    condition = parse_stored_expression(cursor)
    cursor.expect(")")
    return condition


def _parse_reference(
    cursor: Cursor,
    name: str | None,
    columns: tuple[ast.Identifier, ...],
    has_period: bool,
    *,
    position: int,
    of_column: bool,
) -> ast.ForeignKey:
    """`table [(columns)] [MATCH FULL | SIMPLE] [ON DELETE action] [ON UPDATE action] [modes]` after REFERENCES."""
    table = parse_table(cursor)
    referenced, to_period = _parse_referring(cursor) if cursor.symbol == "(" else ((), has_period)
    if has_period != to_period:
        sides = ("referencing", "referenced") if has_period else ("referenced", "referencing")
        message = "foreign key uses PERIOD on the {} table but not the {} table".format(*sides)
        raise InvalidForeignKeyError(message, position=position)
    match_full = cursor.accept("MATCH") and _parse_match(cursor)
    actions: dict[str, ast.ReferentialAction] = {}
    set_columns: tuple[ast.Identifier, ...] = ()
    while cursor.accept("ON"):
        event = cursor.symbol
        if event in actions or event not in ("DELETE", "UPDATE"):
            raise cursor.error(*(word for word in ("DELETE", "UPDATE") if word not in actions))
        cursor.advance()
        actions[event] = _parse_action(cursor)
        if cursor.symbol == "(" and actions[event].value.startswith("SET"):
            if event == "UPDATE":
                raise cursor.unsupported(f"a column list with {actions[event].value} for ON UPDATE is")
            set_columns = parse_columns(cursor)
    on_delete, on_update = (actions.get(event, ast.ReferentialAction.NO_ACTION) for event in ("DELETE", "UPDATE"))
    modes = parse_modes(cursor, "FOREIGN KEY", OF_FOREIGN_KEY, of_column=of_column)
    rules = on_delete, on_update, match_full, position, bool(modes.deferrable), bool(modes.deferred)
    more = bool(modes.not_valid), set_columns, modes.is_enforced is not False, has_period
    return ast.ForeignKey(name, columns, table, referenced, *rules, *more)


def _parse_match(cursor: Cursor) -> bool:
    """`FULL | SIMPLE`. Returns whether it is FULL."""
    if cursor.token.value == "partial":
        raise cursor.unsupported("MATCH PARTIAL is")
    if cursor.accept("FULL"):
        return True
    if cursor.token.value != "simple":
        raise cursor.error("SIMPLE")
    cursor.advance()
    return False


def _parse_action(cursor: Cursor) -> ast.ReferentialAction:
    if cursor.accept_words("NO", "ACTION"):
        return ast.ReferentialAction.NO_ACTION
    if cursor.accept("RESTRICT"):
        return ast.ReferentialAction.RESTRICT
    if cursor.accept("CASCADE"):
        return ast.ReferentialAction.CASCADE
    cursor.expect("SET")
    action = ast.ReferentialAction.SET_NULL if cursor.accept("NULL") else ast.ReferentialAction.SET_DEFAULT
    if action is ast.ReferentialAction.SET_DEFAULT:
        cursor.expect("DEFAULT")
    return action


# --- columns --------------------------------------------------------------------------------------------------------


@dataclass(slots=True)
class _Column:
    """The parts of a column's definition that are already parsed. `shown` names the column in errors."""

    name: ast.Identifier
    shown: str
    not_null: bool = False
    nullable: bool = False
    default: ast.StoredExpression | None = None
    identity: ast.Identity | None = None
    options: ast.SequenceOptions | None = None
    generated: ast.StoredExpression | None = None
    collation: ast.CollationName | None = None
    is_virtual: bool = False


def parse_column_definition(
    cursor: Cursor, table: ast.TableName, constraints: list[ast.TableConstraint], *, has_type: bool = True
) -> ast.ColumnDefinition:
    """`name type [constraint ...]`. Adds the constraints to the table's `constraints`."""
    name = cursor.name("a column name")
    column = _Column(ast.Identifier(name.value, name.position), f'for column "{name.value}" of table "{table.name}"')
    if has_type:
        type_name = parse_type(cursor)
    else:
        type_name = ast.TypeName("", (), name.position)
        if cursor.accept("WITH"):
            cursor.expect_word("OPTIONS")
    while _parse_column_constraint(cursor, column, constraints):
        if column.nullable and (column.not_null or column.identity):
            raise _conflict("conflicting NULL/NOT NULL declarations", column)
    return ast.ColumnDefinition(
        name.value,
        replace(type_name, collation=column.collation),
        column.default,
        column.identity,
        column.generated,
        name.position,
        column.options,
        column.is_virtual,
    )


def _parse_column_constraint(cursor: Cursor, column: _Column, constraints: list[ast.TableConstraint]) -> bool:
    """A constraint, default or identity of a column. Returns False if nothing of this kind is here."""
    parse_modes(cursor, "", (), of_column=True)
    name = _parse_constraint_name(cursor)
    position = cursor.token.position
    if cursor.accept("COLLATE"):
        column.collation = parse_collation(cursor)
    elif cursor.token.value in ("compression", "storage"):
        cursor.word(f"a {cursor.advance().value} method")
    elif cursor.accept_words("NOT", "NULL"):
        column.not_null = True
        modes = parse_modes(cursor, "NOT NULL", OF_NOT_NULL, of_column=True)
        constraints.append(ast.NotNull(name, column.name, position, no_inherit=bool(modes.no_inherit)))
    elif cursor.accept("NULL"):
        column.nullable = True
    elif (constraint := _parse_key_or_check(cursor, name, column.name)) is not None:
        constraints.append(constraint)
    elif cursor.accept("REFERENCES"):
        constraints.append(_parse_reference(cursor, name, (column.name,), False, position=position, of_column=True))
    elif cursor.accept("DEFAULT"):
        if column.default is not None:
            raise _conflict("multiple default values specified", column)
        column.default, collation = parse_default(cursor)
        column.collation = collation or column.collation
    elif cursor.accept("GENERATED"):
        _parse_generated(cursor, column)
    elif name is not None:
        raise cursor.error()
    else:
        return False
    _refuse_two_values(column)
    return True


def _parse_generated(cursor: Cursor, column: _Column) -> None:
    """`{ALWAYS | BY DEFAULT} AS {IDENTITY | (expression) [VIRTUAL | STORED]}` after GENERATED."""
    kind = parse_identity_kind(cursor)
    cursor.expect("AS")
    if cursor.symbol != "(":
        if column.identity is not None:
            raise _conflict("multiple identity specifications", column)
        column.identity = _after_as(cursor, kind)
        column.options = sequences.parse_identity_options(cursor)
        return
    if kind is not ast.Identity.ALWAYS:
        raise _conflict("GENERATED ALWAYS must be specified", column)
    if column.generated is not None:
        raise _conflict("multiple generation clauses specified", column)
    column.generated = parse_parenthesized(cursor)
    column.is_virtual = cursor.token.value != "stored"
    if cursor.token.value in ("stored", "virtual"):
        cursor.advance()


def _refuse_two_values(column: _Column) -> None:
    parts = (("default", column.default), ("identity", column.identity), ("generation expression", column.generated))
    given = [name for name, part in parts if part is not None]
    if len(given) > 1:
        raise _conflict(f"both {given[0]} and {given[1]} specified", column)


def parse_identity_kind(cursor: Cursor) -> ast.Identity:
    """`ALWAYS | BY DEFAULT` after GENERATED."""
    if cursor.accept("ALWAYS"):
        return ast.Identity.ALWAYS
    cursor.expect("BY")
    cursor.expect("DEFAULT")
    return ast.Identity.BY_DEFAULT


def parse_identity(cursor: Cursor) -> ast.Identity:
    """`ALWAYS | BY DEFAULT AS IDENTITY` after GENERATED."""
    kind = parse_identity_kind(cursor)
    cursor.expect("AS")
    return _after_as(cursor, kind)


def _after_as(cursor: Cursor, identity: ast.Identity) -> ast.Identity:
    cursor.expect("IDENTITY")
    return identity


def _conflict(what: str, column: _Column) -> SqlSyntaxError:
    return SqlSyntaxError(f"{what} {column.shown}", position=column.name.position)
