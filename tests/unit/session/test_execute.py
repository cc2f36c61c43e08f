"""EXECUTE runs its prepared statement as if the client had sent that."""

from __future__ import annotations

from dataclasses import replace

from tests.support.sql_sessions import SessionDatabase


def test_declared_types_of_its_own_parameters_are_not_those_of_the_statement() -> None:
    session = SessionDatabase().session()
    session.execute("PREPARE next (TEXT, INTEGER) AS SELECT $1 || 'x', $2 + 1")
    request = replace(session.request("EXECUTE next('a', $1)", 5), parameter_types=("integer",))
    replies = session.replies(session.steps(request))
    assert [(reply.rows, reply.error) for reply in replies] == [([("ax", 6)], None)]


def test_rows_and_names_of_objects_are_arguments() -> None:
    session = SessionDatabase().session()
    session.execute("CREATE TYPE pair AS (a INTEGER, b TEXT)")
    session.execute("PREPARE p (pair, regclass, regtype[]) AS SELECT ($1).b, $2::oid, $3[1]::text")
    replies = session.replies(session.steps(session.request("EXECUTE p((1, 'x y'), 'pg_class', '{int4}')")))
    assert [(reply.rows, reply.error) for reply in replies] == [([("x y", 1259, "integer")], None)]
