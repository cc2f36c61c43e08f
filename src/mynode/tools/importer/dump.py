"""Runs pg_dump. It knows every kind of object that the source can have, also those that MyNode has never heard of."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from hashlib import sha256
from io import TextIOWrapper
from pathlib import Path
from tempfile import TemporaryFile
from typing import Final

from psycopg.conninfo import conninfo_to_dict, make_conninfo

from mynode.base.errors import ConfigError, OperationRefusedError
from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable
from mynode.sql.syntax.keywords import always_quoted
from mynode.sql.syntax.tokens import split_statements
from mynode.tools.importer.servers import Connection, value
lazy from mynode.tools.shell.script import ScriptCutter

QUOTED: Final = r'"(?:[^"]|"")*"'
NAME: Final = rf"(?:{QUOTED}|[a-z_][a-z0-9_]*)"
"""A name in a dump."""
_ABOUT_DATABASE: Final = re.compile(
    rf"((?:CREATE|ALTER|COMMENT ON|(?:GRANT|REVOKE) [A-Z, ]+ ON|ALTER ROLE {NAME} IN) DATABASE ){NAME}"
)
_ALWAYS: Final = "--encoding=UTF8", "--no-password", "--no-tablespaces"
_SCHEMA: Final = "--schema-only", "--create", "--no-publications", "--no-subscriptions"
_LARGE_OBJECTS: Final = "--data-only", "--blobs", "--exclude-schema=*"


class Dump(Frozen):
    """The statements for a database, under its new name.

    Attributes:
        create: its CREATE DATABASE.
        of_database: its owner, privileges, comment and settings.
        objects: everything in it.
    """

    create: str
    of_database: tuple[str, ...]
    objects: tuple[str, ...]

    @property
    def digest(self) -> str:
        """It differs after any change of the objects. The session's settings depend on the version of pg_dump."""
        return sha256("\0".join(each for each in self.objects if not each.startswith("SET ")).encode()).hexdigest()


class PgDump:
    """A pg_dump that can read the source. Its methods raise `ConfigError` or `OperationRefusedError`.

    Args:
        server: a connection of the same user to that server. pg_dump gets its role, whatever role is stored.
    """

    def __init__(self, conninfo: str, server: Connection) -> None:
        self._conninfo = conninfo
        self._major = server.info.server_version // 10_000
        self._role = f"--role={value(server, 'SELECT current_user')}"

    def schema(self, database: str) -> Dump:
        """The schema, for a database with this name."""
        of_database, objects = list[str](), list[str]()
        for statement in self._statements(*_SCHEMA):
            if found := _ABOUT_DATABASE.match(statement):
                of_database.append(found[1] + always_quoted(database) + statement[found.end() :])
            else:
                objects.append(statement)
        create = re.sub(r" ENCODING = '\w+'", " ENCODING = 'UTF8'", of_database[0])
        return Dump(create, tuple(of_database[1:]), tuple(objects))

    def large_objects(self, snapshot: str) -> Iterator[str]:
        """The statements that create the large objects of an exported snapshot, with their owners and privileges."""
        return self._statements(*_LARGE_OBJECTS, f"--snapshot={snapshot}")

    def _statements(self, *arguments: str) -> Iterator[str]:
        options = conninfo_to_dict(self._conninfo)
        password = options.pop("password", None)  # Other users of the machine can read a command line.
        environment = os.environ | ({"PGPASSWORD": str(password)} if password else {})
        command = [self._program(), *_ALWAYS, self._role, *arguments, f"--dbname={make_conninfo('', **options)}"]
        with (
            TemporaryFile() as errors,
            subprocess.Popen(command, stdout=subprocess.PIPE, stderr=errors, env=environment) as process,
        ):
            cutter = ScriptCutter()
            with TextIOWrapper(process.stdout or unreachable("it is a pipe"), "utf-8", newline="\n") as lines:
                for line in lines:
                    yield from _statements_of(cutter.feed(line))
            if process.wait():
                errors.seek(0)
                raise OperationRefusedError(
                    " ".join(errors.read().decode(errors="replace").split()) or "pg_dump failed"
                )
            yield from _statements_of(cutter.rest())

    def _program(self) -> str:
        for program in filter(None, (shutil.which("pg_dump"), *Path("/usr/lib/postgresql").glob("*/bin/pg_dump"))):
            said = subprocess.run([program, "--version"], capture_output=True, text=True, check=False).stdout
            if (major := re.search(r"\d+", said)) and int(major[0]) >= self._major:
                return str(program)
        raise ConfigError(
            f"the schema is read by pg_dump {self._major} or later, which is not installed",
            hint="Install PostgreSQL's client programs, and put them on the PATH.",
        )


def _statements_of(pieces: Iterator[object]) -> Iterator[str]:
    """Without the commands for psql."""
    texts = (piece for piece in pieces if isinstance(piece, str) and not piece.lstrip().startswith("\\"))
    return (statement for text in texts for statement in split_statements(text))
