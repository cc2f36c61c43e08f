"""The parser: recursive descent for statements, and Pratt's method for expressions (see `expressions`).

Each subject has a module. Each function parses one construct, which its docstring shows: it gets the `Cursor` at
the first token of the construct, and leaves it at the first token after it. In these docstrings, `[...]` can be left
out, `|` separates alternatives, `{...}` groups them, and `, ...` repeats what is before it.
"""

from __future__ import annotations

from dataclasses import replace

from mynode.base.limits import MAX_STATEMENT_BYTES
from mynode.base.sql_errors import (
    FeatureNotSupportedError,
    ProgramLimitExceededError,
    SqlSyntaxError,
    StatementTooComplexError,
)
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.names import parse_type
from mynode.sql.syntax.parser.past import refuse_comparison
from mynode.sql.syntax.parser.queries import parse_insert_values, parse_query
from mynode.sql.syntax.parser.signatures import parse_signature, parse_written_type
from mynode.sql.syntax.parser.statements import parse_statement
from mynode.sql.syntax.tokens import END


def parse(text: str, *, is_stored: bool = False) -> ast.Statement:
    """The syntax tree of a text with one statement, with or without a semicolon at its end.

    Raises:
        SqlSyntaxError: with the position of the first wrong token, and a hint that says what was expected there.
        FeatureNotSupportedError: for SQL that is not supported yet, with its position.
        ProgramLimitExceededError: the text is longer than `MAX_STATEMENT_BYTES`, or has too many parameters.
        StatementTooComplexError: the statement is nested more than `MAX_NESTING` deep.
        UndefinedParameterError: for the parameter $0, or a parameter where none is allowed, with its position.
    """
    _check_size(text)
    cursor = Cursor(text, parse_query, parse_expression)
    cursor.is_stored = is_stored
    if cursor.symbol in (";", END):
        raise SqlSyntaxError("the statement is empty", position=1)
    try:
        statement = parse_statement(cursor)
    except RecursionError:
        # This happens only if the caller's stack is deep already: MAX_NESTING is far below Python's limit.
        raise StatementTooComplexError("the statement is nested too deeply") from None
    ended = cursor.accept(";")
    while ended and cursor.accept(";"):
        pass
    if ended and cursor.symbol != END:
        raise SqlSyntaxError("only one statement can be executed at a time", position=cursor.token.position)
    if cursor.symbol != END:
        raise cursor.error(END)
    if cursor.into is not None:
        statement = _into_table(statement, *cursor.into)
    if cursor.table_as_of is not None:
        return _with_past_tables(statement, cursor.table_as_of, cursor.as_of)
    if cursor.as_of is None:
        return statement
    whole = _as_of(statement, cursor.as_of)
    refuse_comparison(statement, frozenset(cursor.as_of_selects))
    return whole


def _with_past_tables(
    statement: ast.Statement,
    when: ast.IntegerLiteral | ast.StringLiteral | ast.Parameter,
    of_query: ast.Expression | None,
) -> ast.FromPast:
    if of_query is not None:
        raise FeatureNotSupportedError(
            "AS OF SYSTEM TIME cannot be combined with FOR SYSTEM_TIME", position=of_query.position
        )
    if not isinstance(statement, (ast.DataStatement, ast.CreateTableAs, ast.Explain)):
        raise FeatureNotSupportedError(
            "FOR SYSTEM_TIME is only for queries, changes of rows and CREATE TABLE AS", position=when.position
        )
    return ast.FromPast(statement, when, statement.position)


def _as_of(statement: ast.Statement, when: ast.IntegerLiteral | ast.StringLiteral) -> ast.Statement:
    match statement:
        case ast.Query() | ast.CreateDatabase():
            return replace(statement, as_of=when)
        case ast.CreateTableAs(query=ast.Query() as query):
            return ast.FromPast(replace(statement, query=replace(query, as_of=when)), when, statement.position)
        case ast.Insert(source=ast.Query() as query, on_conflict=clause, returning=items, common_tables=()) if all(
            when.position < later.position for later in (clause, *items) if later is not None
        ):
            return ast.FromPast(replace(statement, source=replace(query, as_of=when)), when, statement.position)
    raise FeatureNotSupportedError(
        "AS OF SYSTEM TIME is for queries only",
        position=when.position,
        hint="The query can be that of CREATE TABLE AS, or of an INSERT that does not begin with WITH.",
    )


def _into_table(statement: ast.Statement, select_position: int, table: ast.TableName) -> ast.CreateTableAs:
    """`SELECT ... INTO table` as CREATE TABLE ... AS. INTO must be in the first SELECT of the statement."""
    first: object = statement.statement if isinstance(statement, ast.WithChanges) else statement
    while isinstance(first, (ast.Query, ast.SetOperation)):
        first = first.body if isinstance(first, ast.Query) else first.operands[0]
    is_first = isinstance(first, ast.Select) and first.position == select_position
    if not (is_first and isinstance(statement, (ast.Query, ast.WithChanges))):
        raise SqlSyntaxError("SELECT ... INTO is not allowed here", position=table.position)
    return ast.CreateTableAs(table, False, (), statement, True, statement.position)


def parse_stored_expression(text: str, *, as_written: bool = False) -> ast.Expression:
    """The syntax tree of an expression that an older release has stored; with `as_written`, of a user's text."""
    cursor = Cursor(text, parse_query, parse_expression)
    cursor.is_stored = not as_written
    expression = parse_expression(cursor)
    cursor.expect(END)
    return expression


def parse_type_name(text: str, *, is_stored: bool = False) -> ast.TypeName:
    """The syntax tree of a text such as `numeric(10, 2)[]`."""
    _check_size(text)
    cursor = Cursor(text, parse_query, parse_expression)
    cursor.is_stored = is_stored
    name = parse_type(cursor)
    cursor.expect(END)
    return name


def parse_variable_type(text: str) -> ast.WrittenType:
    """The syntax tree of a variable's type in PL/pgSQL."""
    cursor = Cursor(text, parse_query, parse_expression)
    written = parse_written_type(cursor, of_variable=True)
    cursor.expect(END)
    return written


def parse_routine_text(text: str) -> ast.ObjectName:
    """The syntax tree of a routine as `regprocedure` names it."""
    cursor = Cursor(text, parse_query, parse_expression)
    name = parse_signature(cursor, ast.ObjectKind.ROUTINE)
    cursor.expect(END)
    return name


def parse_stored_query(text: str) -> ast.Query:
    """Like `parse_stored_expression`, for the query of a view."""
    cursor = Cursor(text, parse_query, parse_expression)
    cursor.is_stored = True
    query = parse_query(cursor)
    cursor.expect(END)
    return query


def parse_each_value(rows: ast.ConstantRows) -> ast.Values | ast.Query:
    """The syntax tree that these rows would have if they were few."""
    cursor = Cursor(rows.text, parse_query, parse_expression)
    cursor.skip_to(rows.position - 1)
    return parse_insert_values(cursor)


def _check_size(text: str) -> None:
    size = len(text)
    if size <= MAX_STATEMENT_BYTES < 4 * size and not text.isascii():
        size = len(text.encode(errors="surrogatepass"))
    if size > MAX_STATEMENT_BYTES:
        raise ProgramLimitExceededError(f"the statement is longer than {MAX_STATEMENT_BYTES:,} bytes")
