"""CREATE, DROP and TRUNCATE."""

from __future__ import annotations

from dataclasses import replace

from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import databases, indexes, roles, schemas, views
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.names import ROLE_WORDS, parse_cascade, parse_relations, parse_tables
from mynode.sql.syntax.parser.refused import refuse
lazy from mynode.sql.syntax.parser import sequences, tables, types

# --- CREATE ---------------------------------------------------------------------------------------------------------


def parse_create(cursor: Cursor) -> ast.SchemaChange | ast.CreateDatabase | ast.CreateRole | ast.Execute:
    """`CREATE [TEMPORARY] {TABLE | [UNIQUE] INDEX | [OR REPLACE] VIEW | SCHEMA | SEQUENCE | DATABASE | ROLE} ...`."""
    position = cursor.advance().position
    if cursor.token.value == "database":
        return databases.parse_create_database(cursor, position)
    if cursor.token.value == "schema":
        return schemas.parse_create_schema(cursor, position)
    if cursor.token.value == "sequence":
        return sequences.parse_create_sequence(cursor, position)
    if cursor.token.value == "type":
        return types.parse_create_type(cursor, position)
    if cursor.token.value == "domain":
        return types.parse_create_domain(cursor, position)
    if cursor.token.value in ROLE_WORDS:
        return roles.parse_create_role(cursor, position)
    if cursor.token.value in ("global", "local", "temp", "temporary"):
        return _parse_create_temporary(cursor, position)
    if cursor.symbol == "UNLOGGED":  # Every change goes through the log, which only makes the table safer.
        cursor.advance()
        if cursor.token.value == "sequence":
            return sequences.parse_create_sequence(cursor, position)
        if cursor.symbol != "TABLE":
            raise cursor.error("TABLE")
    refuse(cursor, "CREATE")
    if cursor.accept("TABLE"):
        return tables.parse_create_table(cursor, position)
    cursor.hint("VIEW")
    if cursor.symbol in ("VIEW", "RECURSIVE"):
        return views.parse_create_view(cursor, or_replace=False, position=position)
    if cursor.accept("INDEX"):
        return indexes.parse_create_index(cursor, unique=False, position=position)
    if cursor.accept("UNIQUE"):
        cursor.expect("INDEX")
        return indexes.parse_create_index(cursor, unique=True, position=position)
    if cursor.accept_words("OR", "REPLACE"):
        is_temporary = cursor.token.value in ("temp", "temporary") and cursor.advance()
        refuse(cursor, "CREATE")
        view = views.parse_create_view(cursor, or_replace=True, position=position)
        return replace(view, view=tables.in_temporary_schema(view.view)) if is_temporary else view
    raise cursor.error()


def _parse_create_temporary(cursor: Cursor, position: int) -> ast.SchemaChange | ast.Execute:
    """`[GLOBAL | LOCAL] {TEMPORARY | TEMP} {TABLE | VIEW | SEQUENCE} ...` after CREATE."""
    if cursor.token.value in ("global", "local"):
        cursor.advance()
    if cursor.token.value not in ("temp", "temporary"):
        raise cursor.error("TEMPORARY")
    cursor.advance()
    if cursor.accept("TABLE"):
        return tables.parse_create_table(cursor, position, is_temporary=True)
    cursor.hint("VIEW")
    if cursor.symbol in ("VIEW", "RECURSIVE"):
        view = views.parse_create_view(cursor, or_replace=False, position=position)
        return replace(view, view=tables.in_temporary_schema(view.view))
    if cursor.token.value == "sequence":
        sequence = sequences.parse_create_sequence(cursor, position)
        return replace(sequence, sequence=tables.in_temporary_schema(sequence.sequence))
    raise cursor.error("SEQUENCE")


# --- DROP and TRUNCATE ----------------------------------------------------------------------------------------------


def parse_drop(cursor: Cursor) -> ast.SchemaChange | ast.DropDatabase | ast.DropRole | ast.ChangeOwned:
    """`DROP TABLE | INDEX | VIEW [IF EXISTS] name, ... [CASCADE | RESTRICT]`, or DROP of something else."""
    position = cursor.advance().position
    if cursor.token.value == "database":
        return databases.parse_drop_database(cursor, position)
    if cursor.token.value == "schema":
        return schemas.parse_drop_schema(cursor, position)
    if cursor.token.value == "sequence":
        return sequences.parse_drop_sequence(cursor, position)
    if cursor.token.value in ("type", "domain"):
        return types.parse_drop_type(cursor, position)
    if cursor.token.value in ROLE_WORDS:
        return roles.parse_drop_role(cursor, position)
    if cursor.token.value == "owned":
        return roles.parse_owned(cursor, position)
    kind: type[ast.DropTable | ast.DropIndex | ast.DropView]
    if cursor.accept("TABLE"):
        kind = ast.DropTable
    elif cursor.accept("INDEX"):
        kind = ast.DropIndex
    else:
        refuse(cursor, "CREATE")
        cursor.expect("VIEW")
        kind = ast.DropView
    if kind is ast.DropIndex:
        cursor.accept("CONCURRENTLY")
    if_exists = cursor.accept_words("IF", "EXISTS")
    return kind(parse_tables(cursor), if_exists, parse_cascade(cursor), position)


def parse_truncate(cursor: Cursor) -> ast.Truncate:
    """`TRUNCATE [TABLE] table, ... [RESTART IDENTITY | CONTINUE IDENTITY] [CASCADE | RESTRICT]`."""
    position = cursor.advance().position
    cursor.accept("TABLE")
    relations = parse_relations(cursor)
    restart_identity = cursor.accept_words("RESTART", "IDENTITY")
    if not restart_identity:
        cursor.accept_words("CONTINUE", "IDENTITY")
    return ast.Truncate(relations, restart_identity, parse_cascade(cursor), position)
