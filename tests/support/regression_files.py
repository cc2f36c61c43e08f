"""Runs PostgreSQL's regression files statement by statement, here and in a real PostgreSQL, and compares the answers.

    python -m tests.support.regression_files DIR [NAME …] [--differences FILE] [--causes 40]

DIR is `src/test/regress/sql` of PostgreSQL 18's source. Each file runs in a database of its own, after
`test_setup.sql`. Two answers are the same if they have the same rows in any order, or the same SQLSTATE.

PostgreSQL's answers are kept in DIR/answers. MyNode runs in this process, without a network.

A statement that fails only in MyNode leaves the two databases different, and so changes later answers. Therefore
PostgreSQL runs each file a second time, in which every statement that failed in MyNode fails, too. What differs in that
run differs *for the same data*. Both counts are printed.

Left out are EXPLAIN, whose plans are MyNode's own, and what only psql can run: its commands, statements with its
variables, and COPY. So the tables that `test_setup.sql` fills from files stay empty.
"""

from __future__ import annotations

import argparse
import json
import re
import signal
import sys
import traceback
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from multiprocessing import get_context
from pathlib import Path

import psycopg

from mynode.server.postgres.formats import shape
from tests.support.postgres_comparison import own_postgres
from tests.support.sql_sessions import SessionDatabase

SUBJECTS = {
    "types": (
        "arrays bit boolean char date domain enum expressions float4 float8 horology inet int2 int4 int8 interval json "
        "jsonb jsonb_jsonpath jsonpath name numeric numerology oid regex rowtypes strings text time timestamp "
        "timestamptz timetz uuid varchar"
    ),
    "queries": (
        "aggregates case comments errors functional_deps groupingsets join limit portals prepare rangefuncs select "
        "select_distinct select_distinct_on select_having select_implicit select_into subselect tsrf union window with"
    ),
    "changes": "delete insert insert_conflict merge returning sequence temp transactions truncate updatable_views "
    "update",
    "constraints": "alter_table constraints create_table create_table_like create_view foreign_key "
    "generated_stored generated_virtual identity without_overlaps",
    "functions": "create_aggregate create_function_sql create_procedure plpgsql polymorphism",
    "triggers": "triggers",
    "privileges": "create_role privileges",
}
FILES = [name for names in SUBJECTS.values() for name in names.split()]
SETTINGS = ("SET timezone = 'America/Los_Angeles'", "SET default_transaction_isolation = 'read committed'")
STATEMENT_CPU_S = 5
FOLLOWS = "only follows a statement that failed in MyNode"

_PIECE = re.compile(
    r"""(?P<comment>--[^\n]*) | (?P<nested>/\*) | (?P<command>\\[^\n]*)
    | [eE]'(?:[^'\\]|\\.|'')*' | '[^']*' | "[^"]*" | (?P<tag>\$(?:[^\W\d]\w*)?\$).*?(?P=tag)
    | :: | (?P<variable>:['"][a-z_]\w*['"]) | [\w$]+ | .""",
    re.VERBOSE | re.DOTALL,
)
_LEFT_OUT = re.compile(r"\s*(explain|copy)\b", re.IGNORECASE)
_NEEDS_OWN_MESSAGE = re.compile(
    r"(begin|start|commit|end|rollback|abort|savepoint|release|call|do|vacuum|discard)\b|[\w\s]*\bconcurrently\b",
    re.IGNORECASE,
)
"""These behave differently beside another statement. They keep their effect, which can only add differences."""
_NO_COLUMN = "failed_in_mynode"
_COPY_DATA = re.compile(r"[^\n]*\n.*?^\\\.$", re.DOTALL | re.MULTILINE)


@dataclass(frozen=True)
class Answer:
    """`sqlstate` is empty if the statement succeeded."""

    sqlstate: str
    message: str
    rows: list[list[str | None]]

    def is_like(self, other):
        return self.sqlstate == other.sqlstate and Counter(map(tuple, self.rows)) == Counter(map(tuple, other.rows))


def statements_of(text: str) -> Iterator[str]:
    """Splits a file as psql does: at a semicolon outside quotes, parentheses and BEGIN ATOMIC … END."""
    offset, pieces, words, depth, has_variable = 0, [], [], 0, False
    while offset < len(text):
        piece = _PIECE.match(text, offset)
        offset, word = piece.end(), piece[0].lower()
        if piece["nested"]:
            offset = _end_of_comment(text, offset)
        has_variable |= bool(piece["variable"])
        if word == "(" or word == "atomic" or (word == "case" and "atomic" in words):
            depth += 1
        elif word == ")" or (word == "end" and "atomic" in words):
            depth = max(0, depth - 1)
        if (word == ";" and not depth) or word.startswith(("\\g", "\\;")):
            sql = "".join(pieces).strip()
            if words[:1] == ["copy"] and "stdin" in words and (data := _COPY_DATA.match(text, offset)):
                offset = data.end()
            if sql and not has_variable and not _LEFT_OUT.match(sql):
                yield sql
            offset = piece.start() + 2 if word.startswith("\\;") else offset
            pieces, words, depth, has_variable = [], [], 0, False
        elif piece["comment"] or piece["nested"] or piece["command"]:
            pieces.append(" ")
        else:
            pieces.append(piece[0])
            words += word.split()[:1]


def _end_of_comment(text, offset):
    depth = 1
    for mark in re.compile(r"/\*|\*/").finditer(text, offset):
        depth += 1 if mark[0] == "/*" else -1
        if not depth:
            return mark.end()
    return len(text)


def _statements(directory, name):
    return list(statements_of((directory / f"{name}.sql").read_text(errors="replace")))


# --- PostgreSQL ------------------------------------------------------------------------------------------------------


def run_in_postgres(server, directory, name, failed=()):
    """PostgreSQL's answers. The statements whose numbers are in `failed` have no effect."""
    server.execute("CREATE DATABASE mynode OWNER mynode")
    with psycopg.connect(host=server.info.host, user="mynode", dbname="mynode", autocommit=True) as own:
        for sql in (*SETTINGS, *_statements(directory, "test_setup")):
            ask_postgres(own, sql)
        statements = enumerate(_statements(directory, name))
        answers = [(_without_effect if number in failed else ask_postgres)(own, sql) for number, sql in statements]
    server.execute("DROP DATABASE mynode WITH (FORCE)")
    for (role,) in server.execute("SELECT oid::regrole::text FROM pg_roles WHERE rolname ~ '^regress'").fetchall():
        ask_postgres(server, f"DROP OWNED BY {role}; DROP ROLE {role}")
    return answers


def _without_effect(connection, sql):
    """Says whether the statement fails, and rolls it back: a second one in the same message always fails."""
    if _NEEDS_OWN_MESSAGE.match(sql):
        return ask_postgres(connection, sql)
    answer = ask_postgres(connection, f"{sql}; SELECT {_NO_COLUMN}")
    return Answer("", "", []) if answer.sqlstate == "42703" and _NO_COLUMN in answer.message else answer


def ask_postgres(connection, sql):
    result = connection.pgconn.exec_(sql.encode())
    if sqlstate := result.error_field(psycopg.pq.DiagnosticField.SQLSTATE):
        return Answer(sqlstate.decode(), _text(result.error_field(psycopg.pq.DiagnosticField.MESSAGE_PRIMARY)), [])
    columns = range(result.nfields)
    return Answer("", "", [[_text(result.get_value(row, each)) for each in columns] for row in range(result.ntuples)])


def _text(data):
    return None if data is None else bytes(data).decode(errors="replace")


# --- MyNode ----------------------------------------------------------------------------------------------------------


class _Ready:
    """The database after `test_setup.sql`. Each file gets a copy of it, with a copy of this process."""

    database = SessionDatabase()


def _run_file(statements):
    session = _Ready.database.session()
    session.can_wait = True
    for sql in SETTINGS:
        session.execute(sql)
    answers = []
    for sql in statements:
        try:
            with _limited_time():
                answers.append(ask_mynode(session, sql))
        except Exception as error:  # A bug of MyNode costs one statement, and is the first thing to read afterwards.
            place = traceback.extract_tb(error.__traceback__)[-1]
            answers.append(Answer("XX000", f"{error!r} at {Path(place.filename).name}:{place.lineno}", []))
    return answers


def ask_mynode(session, sql):
    answer = session.answer(sql)
    if answer.error is not None:
        return Answer(answer.error.sqlstate, str(answer.error), [])

    def as_texts():
        encoders = shape(answer.columns, ()).encoders
        return [
            [None if value is None else _text(encode(value)) for encode, value in zip(encoders, row, strict=True)]
            for row in answer.rows
        ]

    return Answer("", "", session.in_context(as_texts))


@contextmanager
def _limited_time():
    def stop(*_):
        raise TimeoutError(f"more than {STATEMENT_CPU_S} s")

    signal.signal(signal.SIGVTALRM, stop)
    signal.setitimer(signal.ITIMER_VIRTUAL, STATEMENT_CPU_S)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_VIRTUAL, 0)


# --- the comparison --------------------------------------------------------------------------------------------------


def differences(name, statements, expected, for_same_data, found):
    """Yields each difference from either run of PostgreSQL. The second run names the cause."""
    for sql, there, again, here in zip(statements, expected, for_same_data, found, strict=True):
        if here.is_like(again):
            cause = FOLLOWS
        elif here.sqlstate:
            cause = f"{here.sqlstate} {here.message[:100]}"
        else:
            cause = f"{name}: " + (f"no error {again.sqlstate}" if again.sqlstate else "other rows")
        if not here.is_like(there) or not here.is_like(again):
            answers = {"PostgreSQL": asdict(there), "for the same data": asdict(again), "MyNode": asdict(here)}
            yield {"file": name, "sql": sql, "cause": cause, **answers}


def summary(different, total, run):
    """The counts for one run of PostgreSQL."""
    pairs = [(Answer(**each[run]), Answer(**each["MyNode"])) for each in different]
    unlike = [there.sqlstate + here.sqlstate for there, here in pairs if not here.is_like(there)]
    same = total - len(unlike)
    return f"{same:,} of {total:,} statements ({same / total:.1%}) give the same answer, {unlike.count('')} other rows"


def compare(server, directory, name):
    """The number of the file's statements, and its differences."""
    statements, kept = _statements(directory, name), directory / "answers" / f"{name}.json"
    if not kept.exists():
        kept.parent.mkdir(exist_ok=True)
        kept.write_text(json.dumps([asdict(each) for each in run_in_postgres(server, directory, name)]))
    expected = [Answer(**each) for each in json.loads(kept.read_text())]
    with ProcessPoolExecutor(1, get_context("fork")) as copy:
        found = copy.submit(_run_file, statements).result()
    failed = {number for number, here in enumerate(found) if here.sqlstate}
    is_refused = any(not expected[number].sqlstate for number in failed)
    for_same_data = run_in_postgres(server, directory, name, failed) if is_refused else expected
    return len(statements), list(differences(name, statements, expected, for_same_data, found))


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("directory", type=Path)
    parser.add_argument("names", nargs="*", default=FILES)
    parser.add_argument("--differences", type=Path, help="write all of them to this file, as JSON")
    parser.add_argument("--causes", type=int, default=40, help="how many of the commonest causes to print")
    arguments = parser.parse_args()
    directory = arguments.directory
    _run_file(_statements(directory, "test_setup"))
    total, different = 0, []
    with own_postgres() as server:
        if server is None:
            sys.exit("`postgres` is not installed")
        server.execute("CREATE ROLE mynode SUPERUSER LOGIN")
        for name in arguments.names:
            count, found = compare(server, directory, name)
            total, different = total + count, different + found
            sys.stdout.write(f"{name:22}{summary(found, count, 'PostgreSQL')}\n")
            sys.stdout.flush()
    for cause, count in Counter(each["cause"] for each in different).most_common(arguments.causes):
        sys.stdout.write(f"{count:5}  {cause}\n")
    sys.stdout.write(f"{summary(different, total, 'PostgreSQL')}\n")
    sys.stdout.write(f"For the same data: {summary(different, total, 'for the same data')}\n")
    if arguments.differences:
        arguments.differences.write_text(json.dumps(different, indent=1))


if __name__ == "__main__":
    main()
