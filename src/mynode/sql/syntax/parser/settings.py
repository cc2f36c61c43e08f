"""SET, RESET, ALTER SYSTEM and SHOW. SHOW also lists tables, columns and indexes, as in MySQL."""

from __future__ import annotations

from typing import Final

from mynode.base.identifiers import fold
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.literals import integer_literal
from mynode.sql.syntax.parser.names import parse_table
from mynode.sql.syntax.parser.refused import XML
from mynode.sql.syntax.tokens import DECIMAL, IDENTIFIER, INTEGER, STRING

_NUMBERS: Final = frozenset({INTEGER, DECIMAL})


def parse_set(cursor: Cursor) -> ast.SetVariable | ast.SetTransaction | ast.SetConstraints:
    """`SET [SESSION | LOCAL] {name {TO | =} value, ... | {TIME ZONE | NAMES | SCHEMA} value}`, or SET CONSTRAINTS."""
    position = cursor.advance().position
    local = False
    if cursor.symbol in ("LOCAL", "SESSION") and cursor.following.symbol not in ("TO", "=", "."):
        local = cursor.advance().symbol == "LOCAL"
    if cursor.symbol == "SESSION" and cursor.following.value in ("authorization", "characteristics"):
        cursor.advance()
    if cursor.symbol == "TRANSACTION" or cursor.token.value == "characteristics":
        return _parse_set_transaction(cursor, position)
    if cursor.token.value == "constraints" and cursor.following.symbol not in ("TO", "=", "."):
        return _parse_set_constraints(cursor, position)
    return _parse_assignment(cursor, position, local=local)


def _parse_assignment(cursor: Cursor, position: int, *, local: bool = False) -> ast.SetVariable:
    if cursor.token.value in ("role", "authorization") and cursor.following.symbol not in ("TO", "=", "."):
        return _parse_set_role(cursor, position, local=local)
    if cursor.token.value == "xml" and cursor.following.value == "option":
        raise cursor.unsupported(*XML)
    if cursor.symbol == "TIME" and cursor.following.symbol == "ZONE":
        return ast.SetVariable(_parse_name(cursor), _parse_zone(cursor), local, position)
    if cursor.token.value == "schema" and cursor.following.symbol == STRING:
        name = "search_path"
        cursor.advance()
    elif cursor.token.value == "names" and cursor.following.symbol == STRING:
        name = "client_encoding"
        cursor.advance()
    else:
        name = _parse_name(cursor)
        if not cursor.accept("TO"):
            cursor.expect("=")
    return ast.SetVariable(name, _parse_values(cursor), local, position)


def _parse_zone(cursor: Cursor) -> tuple[str, ...] | None:
    """`value`, `INTERVAL 'text' [HOUR [TO MINUTE]]`, LOCAL or DEFAULT after TIME ZONE."""
    if cursor.accept("LOCAL"):
        return None
    if not cursor.accept("INTERVAL"):
        return _parse_values(cursor)
    text = cursor.expect(STRING).value
    if cursor.token.value == "hour":
        cursor.advance()
        if not cursor.accept("TO"):
            text = f"{text.partition(':')[0]} hours"
        elif cursor.word("MINUTE").value != "minute":
            raise cursor.unsupported("a time zone with other fields than HOUR TO MINUTE is")
        elif ":" not in text:
            text = f"{text} minutes"
    return (f"INTERVAL '{text}'",)


def _parse_set_role(cursor: Cursor, position: int, *, local: bool) -> ast.SetVariable:
    """`ROLE {name | NONE}`, or `AUTHORIZATION {name | DEFAULT}` after SET SESSION."""
    name = "role" if cursor.advance().value == "role" else "session_authorization"
    if cursor.accept("DEFAULT"):
        return ast.SetVariable(name, None, local, position)
    value = cursor.advance().value if cursor.symbol == STRING else cursor.word("a role").value
    return ast.SetVariable(name, (value,), local, position)


def _parse_set_transaction(cursor: Cursor, position: int) -> ast.SetTransaction:
    """`TRANSACTION modes`, or `CHARACTERISTICS AS TRANSACTION modes` after SET SESSION."""
    for_session = cursor.symbol != "TRANSACTION"
    if for_session:
        cursor.advance()
        cursor.expect("AS")
    cursor.expect("TRANSACTION")
    if cursor.token.value == "snapshot" and not for_session:
        cursor.advance()
        return ast.SetTransaction(None, None, for_session, position, cursor.expect(STRING).value)
    is_read_only, isolation, is_deferrable = parse_modes(cursor, needs_mode=True)
    return ast.SetTransaction(is_read_only, isolation, for_session, position, None, is_deferrable)


def _parse_set_constraints(cursor: Cursor, position: int) -> ast.SetConstraints:
    """`CONSTRAINTS ALL | name, ... | FOR COPY DEFERRED | IMMEDIATE`."""
    cursor.advance()
    names: list[str] | None = None
    if cursor.symbol == "FOR" and cursor.following.value == "copy":
        cursor.advance()
        cursor.advance()
        names = []
    elif not cursor.accept("ALL"):
        names = [parse_table(cursor).name]
        while cursor.accept(","):
            names.append(parse_table(cursor).name)
    if cursor.token.value not in ("deferred", "immediate"):
        raise cursor.error("DEFERRED", "IMMEDIATE")
    deferred = cursor.advance().value == "deferred"
    return ast.SetConstraints(None if names is None else tuple(names), deferred, position)


def parse_modes(cursor: Cursor, *, needs_mode: bool = False) -> tuple[bool | None, str | None, bool | None]:
    """`{READ ONLY | READ WRITE | ISOLATION LEVEL level | [NOT] DEFERRABLE} [,] ...`.

    Returns whether the transaction is READ ONLY, its level, and whether it is DEFERRABLE; None for what is not given.
    """
    is_read_only = isolation = is_deferrable = None
    while True:
        if cursor.accept("READ"):
            is_read_only = cursor.accept("ONLY")
            if not is_read_only:
                cursor.expect("WRITE")
        elif cursor.accept_words("ISOLATION", "LEVEL"):
            isolation = _parse_isolation_level(cursor)
        elif cursor.accept("DEFERRABLE"):
            is_deferrable = True
        elif cursor.accept_words("NOT", "DEFERRABLE"):
            is_deferrable = False
        elif needs_mode:
            raise cursor.error()
        else:
            return is_read_only, isolation, is_deferrable
        needs_mode = cursor.accept(",")


def _parse_isolation_level(cursor: Cursor) -> str:
    if cursor.accept("SERIALIZABLE"):
        return "serializable"
    if cursor.accept_words("REPEATABLE", "READ"):
        return "repeatable read"
    cursor.expect("READ")
    if cursor.accept("COMMITTED"):
        return "read committed"
    cursor.expect("UNCOMMITTED")
    return "read uncommitted"


def parse_reset(cursor: Cursor) -> ast.SetVariable:
    """`RESET name | ALL | SESSION AUTHORIZATION`."""
    position = cursor.advance().position
    return ast.SetVariable(_parse_name_or_all(cursor), None, local=False, position=position)


def parse_alter_system(cursor: Cursor, position: int) -> ast.AlterSystem:
    """`SYSTEM {SET name {TO | =} value, ... | RESET name | RESET ALL}` after ALTER."""
    cursor.advance()
    if cursor.accept("RESET"):
        return ast.AlterSystem(_parse_name_or_all(cursor), None, position)
    cursor.expect("SET")
    change = _parse_assignment(cursor, position)
    return ast.AlterSystem(change.name, change.values, position)


def parse_defaults(
    cursor: Cursor, kind: str, role: ast.Identifier | None, database: ast.Identifier | None, position: int
) -> ast.AlterDefaults:
    """`SET name {{TO | =} value, ... | FROM CURRENT}` or `RESET name | ALL`, after a role or a database."""
    if cursor.accept("RESET"):
        return ast.AlterDefaults(kind, role, database, _parse_name_or_all(cursor), None, False, position)
    cursor.expect("SET")
    if cursor.following.symbol not in ("TO", "=", ".", "FROM"):
        change = _parse_assignment(cursor, position)
        return ast.AlterDefaults(kind, role, database, change.name, change.values, False, position)
    name = _parse_name(cursor)
    if cursor.symbol == "FROM" and cursor.following.value == "current":
        cursor.advance()
        cursor.advance()
        return ast.AlterDefaults(kind, role, database, name, None, True, position)
    if not cursor.accept("TO"):
        cursor.expect("=")
    return ast.AlterDefaults(kind, role, database, name, _parse_values(cursor), False, position)


_STATEMENTS: Final = """SELECT pid AS session, usename AS "user", state,
    pg_catalog.clock_timestamp() OPERATOR(pg_catalog.-) query_start AS age, query
    FROM pg_catalog.pg_stat_activity ORDER BY pg_catalog.starts_with(state, 'idle'), query_start"""


def parse_show(cursor: Cursor) -> ast.Show | ast.ShowTables | ast.ShowColumns | ast.ShowIndexes | ast.Query:
    """`SHOW {name | ALL | STATEMENTS | TABLES | COLUMNS FROM table | INDEXES FROM table}`."""
    position = cursor.advance().position
    word = cursor.token.text.lower()
    if word in ("columns", "indexes") and cursor.following.symbol == "FROM":
        cursor.advance()
        cursor.expect("FROM")
        table = parse_table(cursor)
        return ast.ShowColumns(table, position) if word == "columns" else ast.ShowIndexes(table, position)
    if word == "tables" and cursor.following.symbol != ".":
        cursor.advance()
        return ast.ShowTables(position)
    if word == "statements":
        cursor.advance()
        return cursor.query_parser(Cursor(_STATEMENTS, cursor.query_parser, cursor.expression_parser))
    return ast.Show(_parse_name_or_all(cursor), position)


def parse_cancel(cursor: Cursor) -> ast.Query:
    """`CANCEL number`: cancels the statement of another session, by its number in SHOW STATEMENTS."""
    position = cursor.advance().position
    token = cursor.expect(INTEGER)
    number = integer_literal(token.value, token.position)
    call = ast.FunctionCall("pg_cancel_backend", (number,), False, False, None, (), position, is_built_in=True)
    select = ast.Select((ast.SelectExpression(call, "cancelled", position),), (), None, (), None, False, position)
    return ast.Query(select, (), None, None, (), position)


def _parse_name_or_all(cursor: Cursor) -> str | None:
    return None if cursor.accept("ALL") else _parse_name(cursor)


def _parse_name(cursor: Cursor) -> str:
    """`name`, `name.name`, or a name of several words: TIME ZONE or TRANSACTION ISOLATION LEVEL."""
    if cursor.symbol == "TIME" and cursor.accept_words("TIME", "ZONE"):
        return "timezone"
    if cursor.symbol == "TRANSACTION" and cursor.accept_words("TRANSACTION", "ISOLATION", "LEVEL"):
        return "transaction_isolation"
    if cursor.symbol == "SESSION" and cursor.following.symbol == "AUTHORIZATION":
        cursor.accept_words("SESSION", "AUTHORIZATION")
        return "session_authorization"
    name = cursor.name("a setting name").value
    while cursor.symbol == ".":
        cursor.advance()
        name += f".{cursor.name('a setting name').value}"
    return fold(name)


def _parse_values(cursor: Cursor) -> tuple[str, ...] | None:
    if cursor.accept("DEFAULT"):
        return None
    values = [_parse_value(cursor)]
    while cursor.accept(","):
        values.append(_parse_value(cursor))
    return tuple(values)


def _parse_value(cursor: Cursor) -> str:
    """A string, a number, or any word, even a reserved one such as ON."""
    sign = cursor.advance().text if cursor.symbol in ("-", "+") else ""
    if cursor.symbol in _NUMBERS:
        return sign.strip("+") + cursor.advance().value
    if sign or not (cursor.symbol in (STRING, IDENTIFIER) or cursor.symbol.isupper()):
        raise cursor.error("a number" if sign else "a value")
    return cursor.advance().value
