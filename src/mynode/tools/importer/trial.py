"""Finds out what the target refuses by trying it: each statement runs under a savepoint of one transaction.

So the list is complete for this very release, and if it is not empty, a rollback leaves nothing behind.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

import psycopg

from mynode.base.identifiers import read_identifier
from mynode.tools.importer.dump import NAME
from mynode.tools.importer.servers import Connection, is_passing, message_of, say

_CREATED: Final = re.compile(rf"CREATE [A-Z ]+ (?:{NAME}\.)?({NAME})")
_AFTER_ROWS: Final = re.compile(r"ALTER (TABLE|DOMAIN) .* NOT VALID", re.DOTALL)
"""Old rows may violate such a constraint."""
_WITH_BODY: Final = re.compile(r"CREATE (?=FUNCTION |PROCEDURE )")
_MISSING: Final = "42P01", "42704", "42883", "3F000"
NOT_UNDERSTOOD: Final = "0A000", "42601"
_SHOWN_CHARS: Final = 110


class Trial:
    """Runs statements in the target's open transaction.

    Attributes:
        refusals: a line for each problem.
        consequences: how many further statements have failed because they need a refused object.
        postponed: the statements that are accepted, but have to run after the rows were copied.
        left_out: the statements of `run` that have failed.
    """

    def __init__(self, target: Connection) -> None:
        self._target = target
        self._lacking: set[str] = set()
        self.refusals: list[str] = []
        self.consequences = 0
        self.postponed: list[str] = []
        self.left_out: list[str] = []

    def run(self, statements: Iterable[str]) -> None:
        """Run these, and keep the effects of those that are accepted."""
        for statement in statements:
            waits = bool(_AFTER_ROWS.fullmatch(statement))
            error = self._error_of(statement, keeps=not waits)
            if error is not None and self.postponed and statement.startswith("COMMENT ON CONSTRAINT"):
                waits, error = True, self._error_of(*self.postponed, statement, keeps=False)
            if error is not None:
                self._refuse(statement, error)
            elif waits:
                self.postponed.append(statement)

    def run_if_possible(self, statements: Iterable[str]) -> None:
        """Like `run`, but a refusal is only noted."""
        for statement in statements:
            if (error := self._error_of(statement, keeps=True)) is not None:
                say(f"note: left out {describe(statement, error)}")

    def check(self, statement: str, what: str) -> None:
        """Try a statement without keeping its effects. `what` stands for it in the refusal."""
        if (error := self._error_of(statement, keeps=False)) is not None:
            self.refusals.append(describe(what, error))

    def check_bodies(self, statements: Iterable[str]) -> None:
        """A dump creates routines before the tables that they use, without looking at their bodies. So look now.

        A body may name something that the source lacks too, which is no reason to refuse it.
        """
        settings = "SET LOCAL check_function_bodies = on", "SET LOCAL search_path = DEFAULT"
        for statement in filter(_WITH_BODY.match, statements):
            created = _CREATED.match(statement)
            if created is not None and read_identifier(created[1]) in self._lacking:
                continue
            error = self._error_of(*settings, _WITH_BODY.sub("CREATE OR REPLACE ", statement, 1), keeps=False)
            if error is not None and error.sqlstate in NOT_UNDERSTOOD:
                self.refusals.append(describe(statement, error))
            elif error is not None and not self.refusals:
                say(f"note: a routine may fail: {describe(statement, error)}")

    def _error_of(self, *statements: str, keeps: bool) -> psycopg.Error | None:
        try:
            with self._target.transaction(force_rollback=not keeps):
                for statement in statements:
                    self._target.execute(statement)
        except psycopg.Error as error:
            if is_passing(error):
                raise
            return error
        return None

    def _refuse(self, statement: str, error: psycopg.Error) -> None:
        self.left_out.append(statement)
        words = re.findall(r'[^ ".(]+', error.diag.message_primary or "")
        if error.sqlstate in _MISSING and not self._lacking.isdisjoint(words):
            self.consequences += 1
        else:
            self.refusals.append(describe(statement, error))
        if created := _CREATED.match(statement):
            self._lacking.add(read_identifier(created[1]))


def first_line(statement: str) -> str:
    """Enough of a statement to recognize it."""
    first = statement.partition("\n")[0].rstrip(" (")
    return f"{first[:_SHOWN_CHARS]}{'…' * (len(first) > _SHOWN_CHARS)}"


def describe(statement: str, error: psycopg.Error) -> str:
    """The first line of a statement, and the reason why it is refused."""
    hint = f" ({error.diag.message_hint})" if error.diag.message_hint else ""
    return f"{first_line(statement)}\n      {message_of(error)}{hint}"
