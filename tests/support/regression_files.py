"""Runs PostgreSQL's regression files statement by statement, here and in a real PostgreSQL, and compares the answers.

    python -m tests.support.regression_files DIR [NAME …] [--differences FILE] [--causes 40]

DIR is `src/test/regress/sql` of PostgreSQL 18's source. Each file runs in a database of its own, after
`test_setup.sql`. Two answers are the same if they have the same rows in any order, or the same SQLSTATE.

PostgreSQL runs only once: its answers are kept in DIR/answers. MyNode runs in this process, without a network.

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

from mynode.postgres.formats import shape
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
    "changes": "delete insert insert_conflict merge returning sequence temp transactions truncate update",
    "constraints": "alter_table constraints create_table create_table_like create_view foreign_key "
    "generated_stored generated_virtual identity",
    "functions": "create_aggregate create_function_sql create_procedure plpgsql polymorphism",
    "triggers": "triggers",
}
FILES = [name for names in SUBJECTS.values() for name in names.split()]
SETTINGS = ("SET timezone = 'America/Los_Angeles'", "SET default_transaction_isolation = 'read committed'")
STATEMENT_CPU_S = 5

_PIECE = re.compile(
    r"""(?P<comment>--[^\n]*) | (?P<nested>/\*) | (?P<command>\\[^\n]*)
    | [eE]'(?:[^'\\]|\\.|'')*' | '[^']*' | "[^"]*" | (?P<tag>\$(?:[^\W\d]\w*)?\$).*?(?P=tag)
    | :: | (?P<variable>:['"][a-z_]\w*['"]) | [\w$]+ | .""",
    re.VERBOSE | re.DOTALL,
)
_LEFT_OUT = re.compile(r"\s*(explain|copy)\b", re.IGNORECASE)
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


def record_answers(directory, names):
    (directory / "answers").mkdir(exist_ok=True)
    with own_postgres() as server:
        if server is None:
            sys.exit("PostgreSQL's answers are not recorded yet, and `postgres` is not installed")
        for name in names:
            server.execute(f"CREATE DATABASE of_{name}")
            with psycopg.connect(host=server.info.host, user="postgres", dbname=f"of_{name}", autocommit=True) as own:
                for sql in (*SETTINGS, *_statements(directory, "test_setup")):
                    ask_postgres(own, sql)
                answers = [asdict(ask_postgres(own, sql)) for sql in _statements(directory, name)]
            server.execute(f"DROP DATABASE of_{name} WITH (FORCE)")
            (directory / "answers" / f"{name}.json").write_text(json.dumps(answers))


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
        _, encoders = shape(answer.columns, ())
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

_CREATES = re.compile(
    r"create\s+(?:\w+\s+)*?(?:table|view|type|domain|function|procedure|aggregate|sequence|index|schema)\s+"
    r"(?:if not exists\s+)?(?:\w+\.)?(\w+)",
    re.IGNORECASE,
)


def differences(name, statements, expected, found):
    """Yields each difference with its cause: its own error, or the error that kept its table from being created."""
    missing, last_error = {}, ""
    for sql, there, here in zip(statements, expected, found, strict=True):
        created = _CREATES.match(sql)
        if here.is_like(there):
            if created and not here.sqlstate:
                missing.pop(created[1].lower(), None)
            continue
        inherited = [missing[word] for word in re.findall(r"\w+", here.message) if word in missing]
        if here.sqlstate == "25P02":
            cause = last_error
        elif inherited and "does not exist" in here.message:
            cause = inherited[0]
        elif here.sqlstate:
            cause = f"{here.sqlstate} {here.message[:100]}"
        else:
            cause = f"{name}: " + (f"no error {there.sqlstate}" if there.sqlstate else "other rows")
        last_error = cause if here.sqlstate else last_error
        if created and not there.sqlstate:
            missing[created[1].lower()] = cause
        yield {"file": name, "sql": sql, "cause": cause, "PostgreSQL": asdict(there), "MyNode": asdict(here)}


def main():
    parser = argparse.ArgumentParser(description=__doc__.partition("\n")[0])
    parser.add_argument("directory", type=Path)
    parser.add_argument("names", nargs="*", default=FILES)
    parser.add_argument("--differences", type=Path, help="write all of them to this file, as JSON")
    parser.add_argument("--causes", type=int, default=40, help="how many of the commonest causes to print")
    arguments = parser.parse_args()
    directory = arguments.directory
    if unknown := [name for name in arguments.names if not (directory / "answers" / f"{name}.json").exists()]:
        record_answers(directory, unknown)
    _run_file(_statements(directory, "test_setup"))
    total, different = 0, []
    for name in arguments.names:
        statements = _statements(directory, name)
        expected = [Answer(**each) for each in json.loads((directory / "answers" / f"{name}.json").read_text())]
        with ProcessPoolExecutor(1, get_context("fork")) as copy:
            found = list(differences(name, statements, expected, copy.submit(_run_file, statements).result()))
        total, different = total + len(statements), different + found
        sys.stdout.write(f"{name:22}{len(statements) - len(found):5} of {len(statements):5}\n")
        sys.stdout.flush()
    for cause, count in Counter(each["cause"] for each in different).most_common(arguments.causes):
        sys.stdout.write(f"{count:5}  {cause}\n")
    same = total - len(different)
    sys.stdout.write(f"{same:,} of {total:,} statements ({same / total:.1%}) give the same answer\n")
    if arguments.differences:
        arguments.differences.write_text(json.dumps(different, indent=1))


if __name__ == "__main__":
    main()
