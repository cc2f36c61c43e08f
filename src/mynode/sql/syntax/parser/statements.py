"""Statements: the first word decides which function parses the rest."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from typing import Final

from mynode.base.sql_errors import FeatureNotSupportedError, SqlError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import copying, cursors, explain_options, maintenance, objects, roles
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.ddl import parse_create, parse_drop, parse_truncate
from mynode.sql.syntax.parser.discard import parse_discard
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.locking import parse_lock
from mynode.sql.syntax.parser.names import parse_list, parse_table, parse_type
from mynode.sql.syntax.parser.notifications import parse_listen, parse_notify, parse_unlisten
from mynode.sql.syntax.parser.prepared import parse_execute
from mynode.sql.syntax.parser.queries import QUERY_STARTS, parse_query
from mynode.sql.syntax.parser.refused import TWO_PHASES, refuse
from mynode.sql.syntax.parser.settings import parse_cancel, parse_modes, parse_reset, parse_set, parse_show
from mynode.sql.syntax.parser.with_changes import CHANGES, first_word, parse_with_statement
from mynode.sql.syntax.tokens import END, STRING
lazy from mynode.sql.syntax.parser import alter, materialized, routines


def parse_statement(cursor: Cursor) -> ast.Statement:
    """One statement, without the semicolon after it."""
    parse = _STATEMENTS.get(first_word(cursor)) or _STATEMENTS_BY_NAME.get(cursor.token.text.lower())
    if parse is None:
        raise _unknown_statement(cursor)
    return parse(cursor)


def _unknown_statement(cursor: Cursor) -> SqlError:
    refuse(cursor)
    return cursor.error(*_SHOWN)


def _parse_upgrade(cursor: Cursor) -> ast.UpgradeDefinitions:
    position = cursor.advance().position
    cursor.expect_word("DEFINITIONS")
    has_table = cursor.token.text.upper() == "OF" and cursor.advance()
    return ast.UpgradeDefinitions(parse_table(cursor) if has_table else None, position)


def _parse_begin(cursor: Cursor) -> ast.Begin:
    token = cursor.advance()
    if token.symbol == "START":
        cursor.expect("TRANSACTION")
    else:
        _skip_transaction_word(cursor)
    is_read_only, isolation, is_deferrable = parse_modes(cursor)
    return ast.Begin(is_read_only, token.position, isolation, is_deferrable)


def _parse_commit(cursor: Cursor) -> ast.Commit:
    position = cursor.advance().position
    _skip_transaction_word(cursor)
    return ast.Commit(position, _parse_chain(cursor))


def _parse_rollback(cursor: Cursor) -> ast.Rollback | ast.RollbackTo:
    position = cursor.advance().position
    _skip_transaction_word(cursor)
    if cursor.accept("TO"):
        return ast.RollbackTo(_parse_savepoint_name(cursor), position)
    return ast.Rollback(position, _parse_chain(cursor))


def _parse_chain(cursor: Cursor) -> bool:
    """`[AND [NO] CHAIN]`. Returns whether the next transaction begins at once."""
    if not cursor.accept("AND"):
        return False
    chains = not cursor.accept("NO")
    if cursor.token.text.lower() != "chain":
        raise cursor.error("CHAIN")
    cursor.advance()
    return chains


def _parse_savepoint(cursor: Cursor) -> ast.Savepoint:
    position = cursor.advance().position
    return ast.Savepoint(cursor.name("a savepoint name").value, position)


def _parse_release(cursor: Cursor) -> ast.Release:
    position = cursor.advance().position
    return ast.Release(_parse_savepoint_name(cursor), position)


def _parse_savepoint_name(cursor: Cursor) -> str:
    cursor.accept("SAVEPOINT")
    return cursor.name("a savepoint name").value


def _skip_transaction_word(cursor: Cursor) -> None:
    if cursor.token.value == "prepared":
        raise cursor.unsupported(*TWO_PHASES)
    if not cursor.accept("WORK"):
        cursor.accept("TRANSACTION")


def _parse_call(cursor: Cursor) -> ast.Call:
    position = cursor.advance().position
    procedure = parse_expression(cursor)
    if not isinstance(procedure, ast.FunctionCall):
        raise cursor.error("(")
    return ast.Call(procedure, position)


def _parse_explain(cursor: Cursor) -> ast.Explain | ast.ExplainTrace | ast.Execute:
    """`EXPLAIN [options] statement`."""
    position = cursor.advance().position
    is_query = cursor.symbol == "(" and cursor.following.symbol in QUERY_STARTS
    options = ast.ExplainOptions() if is_query else explain_options.parse_explain_options(cursor)
    parse = _EXPLAINABLE.get(first_word(cursor))
    if parse is None:
        raise cursor.error(*(word for word in _SHOWN if word in _EXPLAINABLE), "EXECUTE")
    start = cursor.token.position
    statement = parse(cursor)
    if not isinstance(statement, (ast.DataStatement, ast.SchemaChange, ast.Execute)):
        command = cursor.text_since(start).split()[:2]
        raise FeatureNotSupportedError(
            f"EXPLAIN of {' '.join(command).upper()} is not supported: it has no plan", position=start
        )
    if options.trace:
        return ast.ExplainTrace(cursor.text_since(start), position)
    if isinstance(statement, ast.Execute):
        return replace(statement, explained=options)
    return ast.Explain(statement, options, position)


def _parse_maintenance(cursor: Cursor) -> ast.Statement:
    return maintenance.parse_maintenance(cursor)


def _parse_do(cursor: Cursor) -> ast.Statement:
    return routines.parse_do(cursor)


def _parse_refresh(cursor: Cursor) -> ast.Statement:
    return materialized.parse_refresh(cursor)


def _parse_reindex(cursor: Cursor) -> ast.Statement:
    return maintenance.parse_reindex(cursor)


def _parse_cursor_statement(cursor: Cursor) -> ast.Statement:
    if cursor.token.value == "declare":
        return cursors.parse_declare(cursor)
    return cursors.parse_close(cursor) if cursor.token.value == "close" else cursors.parse_fetch(cursor)


def _parse_privileges(cursor: Cursor) -> ast.Statement:
    return roles.parse_reassign(cursor) if cursor.token.value == "reassign" else roles.parse_grant(cursor)


def _parse_alter(cursor: Cursor) -> ast.Statement:
    return alter.parse_alter(cursor)  # A table that named this function would load its module.


def _parse_data_statement(cursor: Cursor) -> ast.DataStatement:
    parse = _DATA_STATEMENTS.get(first_word(cursor))
    if parse is None:
        raise cursor.error(*(word for word in _SHOWN if word in _DATA_STATEMENTS))
    return parse(cursor)


# --- prepared statements --------------------------------------------------------------------------------------------


def _parse_prepare(cursor: Cursor) -> ast.Prepare | ast.PrepareTransaction:
    """`PREPARE name [(type, ...)] AS statement`, or `PREPARE TRANSACTION 'name'`."""
    position = cursor.advance().position
    if cursor.symbol == "TRANSACTION" and cursor.following.symbol == STRING:
        cursor.advance()
        cursor.advance()
        return ast.PrepareTransaction(position)
    name = cursor.name("a statement name").value
    types = parse_list(cursor, parse_type) if cursor.accept("(") else ()
    cursor.expect("AS")
    start = cursor.token.position
    statement = _parse_data_statement(cursor)
    return ast.Prepare(name, types, statement, cursor.text_since(start), position)


def _parse_deallocate(cursor: Cursor) -> ast.Deallocate:
    """`DEALLOCATE [PREPARE] name | ALL`."""
    position = cursor.advance().position
    if cursor.symbol == "PREPARE" and cursor.following.symbol not in (";", END):
        cursor.advance()
    return ast.Deallocate(None if cursor.accept("ALL") else cursor.name("a statement name").value, position)


_DATA_STATEMENTS: Final[dict[str, Callable[[Cursor], ast.DataStatement]]] = {
    "SELECT": parse_query,
    "VALUES": parse_query,
    "WITH": parse_with_statement,
    "(": parse_query,
    "TABLE": parse_query,
    **CHANGES,
}
_EXPLAINABLE: Final[dict[str, Callable[[Cursor], ast.Statement]]] = {
    **_DATA_STATEMENTS,
    "EXECUTE": parse_execute,
    "CREATE": parse_create,
    "ALTER": _parse_alter,
    "DROP": parse_drop,
    "TRUNCATE": parse_truncate,
}
_STATEMENTS: Final[dict[str, Callable[[Cursor], ast.Statement]]] = {
    **_EXPLAINABLE,
    "PREPARE": _parse_prepare,
    "DEALLOCATE": _parse_deallocate,
    "SET": parse_set,
    "RESET": parse_reset,
    "SHOW": parse_show,
    "BEGIN": _parse_begin,
    "START": _parse_begin,
    "COMMIT": _parse_commit,
    "END": _parse_commit,
    "ROLLBACK": _parse_rollback,
    "ABORT": _parse_rollback,
    "SAVEPOINT": _parse_savepoint,
    "RELEASE": _parse_release,
    "EXPLAIN": _parse_explain,
    "ANALYSE": _parse_maintenance,
    "ANALYZE": _parse_maintenance,
    "GRANT": _parse_privileges,
}
_STATEMENTS_BY_NAME: Final[dict[str, Callable[[Cursor], ast.Statement]]] = {
    "call": _parse_call,
    "cancel": parse_cancel,
    "discard": parse_discard,
    **dict.fromkeys(("close", "declare", "fetch", "move"), _parse_cursor_statement),
    "copy": lambda cursor: copying.parse_copy(cursor, _parse_data_statement),
    "listen": parse_listen,
    "unlisten": parse_unlisten,
    "notify": parse_notify,
    "comment": objects.parse_comment,
    "do": _parse_do,
    "refresh": _parse_refresh,
    "reindex": _parse_reindex,
    "reassign": _parse_privileges,
    "revoke": _parse_privileges,
    "lock": parse_lock,
    "upgrade": _parse_upgrade,
    "vacuum": _parse_maintenance,
}
"""Statements whose first word is not a keyword."""
_SHOWN: Final = (
    "SELECT",
    "VALUES",
    "INSERT",
    "UPDATE",
    "DELETE",
    "CREATE",
    "ALTER",
    "DROP",
    "TRUNCATE",
    "BEGIN",
    "COMMIT",
    "ROLLBACK",
    "SAVEPOINT",
    "EXPLAIN",
)
"""The statements that a hint lists."""
