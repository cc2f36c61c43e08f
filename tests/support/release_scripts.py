"""Runs the SQL scripts of tests/releases/. It uses only `mynode.connect`, so it works with every release.

A script has one statement in each line; `\\connect NAME` changes the database. As a program, this takes a target and a
script, prints the answers, and keeps its last connection open until standard input ends.
"""

from __future__ import annotations

import hashlib
import sys
from collections.abc import Iterator
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path

import mynode

END = "-- end"


@contextmanager
def answers(target: str, script: Path) -> Iterator[str]:
    """Each statement, followed by its sorted rows or its SQLSTATE as comments. The last connection is still open."""
    lines = []
    with ExitStack() as opened:
        connection = opened.enter_context(closing(mynode.connect(target, autocommit=True)))
        for statement in script.read_text("utf-8").splitlines():
            lines.append(statement)
            if statement.startswith("\\connect "):
                opened.close()
                other = mynode.connect(target, autocommit=True, database=statement.split()[1])
                connection = opened.enter_context(closing(other))
                continue
            cursor = connection.cursor()
            try:
                cursor.execute(statement)
            except mynode.DatabaseError as error:
                lines.append(f"-- ERROR {error.sqlstate}")
            else:
                rows = cursor.fetchall() if cursor.description else []
                lines += sorted("-- " + " | ".join(map(_shown, row)) for row in rows)
        yield "\n".join([*lines, END, ""])


def _shown(value: object) -> str:
    text = repr(value)
    return text if len(text) < 100 else "md5 " + hashlib.md5(text.encode(), usedforsecurity=False).hexdigest()


if __name__ == "__main__":
    with answers(sys.argv[1], Path(sys.argv[2])) as found:
        sys.stdout.write(found)
        sys.stdout.flush()
        sys.stdin.read()
