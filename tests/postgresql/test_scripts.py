"""The statements in `scripts/` answer as PostgreSQL 18 did. Each has a line, and its answer is in the comment below it.

    python -m tests.postgresql.test_scripts NAME …         asks PostgreSQL again, and writes its answers

Rows are sorted. A statement without a comment succeeds and returns no rows.
"""

from __future__ import annotations

import sys
from pathlib import Path

import psycopg
import pytest

from tests.support.postgres_comparison import own_postgres
from tests.support.regression_files import ask_mynode, ask_postgres
from tests.support.sql_sessions import SessionDatabase

SCRIPTS = Path(__file__).with_name("scripts")
ANSWER = "--> "


def answered(text, ask):
    lines = []
    for line in text.splitlines():
        if line.startswith(ANSWER):
            continue
        lines.append(line)
        if line and not line.startswith("--"):
            answer = ask(line)
            rows = sorted("|".join("NULL" if each is None else each for each in row) for row in answer.rows)
            lines += [f"{ANSWER}ERROR {answer.sqlstate}"] if answer.sqlstate else [f"{ANSWER}[{row}]" for row in rows]
    return "".join(f"{line}\n" for line in lines)


@pytest.mark.parametrize("path", sorted(SCRIPTS.glob("*.sql")), ids=lambda path: path.stem)
def test_the_answers_are_those_of_postgresql(path):
    session, text = SessionDatabase().session(), path.read_text("utf-8")
    session.can_wait = True
    assert answered(text, lambda sql: ask_mynode(session, sql)) == text


def record(server, name):
    path = SCRIPTS / f"{name}.sql"
    server.execute(f"CREATE DATABASE of_{name}")
    with psycopg.connect(host=server.info.host, user="postgres", dbname=f"of_{name}", autocommit=True) as own:
        own.execute("SET timezone = 'UTC'")
        path.write_text(answered(path.read_text("utf-8"), lambda sql: ask_postgres(own, sql)), "utf-8")


if __name__ == "__main__":
    with own_postgres() as server:
        for name in sys.argv[1:]:
            record(server or sys.exit("`postgres` is not installed"), name)
