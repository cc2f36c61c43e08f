"""`COPY FROM … ON_ERROR ignore`: leaves out the rows in which a text is no value of its column's type. No I/O.

Before each INSERT, one query asks the node which of the rows these are, so domains and the session's settings count as
they do for the INSERT. Every other error, such as a violated constraint, still fails the COPY.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from typing import Final

from mynode.base.sql_errors import InvalidTextRepresentationError
from mynode.sql.runtime.result import Notice
from mynode.sql.syntax import ast
from mynode.sql.syntax.keywords import string_literal
from mynode.values.text import shortened
from mynode.values.types import Row

_EQUALS: Final = "OPERATOR(pg_catalog.=)"
TYPES_QUERY: Final = f"""SELECT pg_catalog.json_object_agg(attname, pg_catalog.json_build_array(
        pg_catalog.format_type(atttypid, atttypmod),
        CASE WHEN typtype {_EQUALS} 'd' THEN pg_catalog.format_type(nullif(typarray, 0), NULL) END))::pg_catalog.text
    FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_type ON oid {_EQUALS} atttypid WHERE {{}}"""
"""For the columns that meet a condition: their types, and for domains their array types, which can hold a NULL."""


class Rejects:
    """The rows that one COPY has left out. `types` is the result of `TYPES_QUERY`.

    Attributes:
        query: finds the bad rows among those of its `parameter`.
        line: that of the last bad row.
    """

    def __init__(self, options: ast.CopyOptions, names: Sequence[str], types: object) -> None:
        self._options, self._names = options, names
        self.count = self.line = 0
        known = json.loads(str(types))
        tests = [self._test(at, *known[name]) for at, name in enumerate(names) if name in known]
        self.query = (
            "SELECT pg_catalog.json_object_agg(n, bad)::pg_catalog.text FROM ("
            f"SELECT n, CASE WHEN false THEN 0 {' '.join(tests)} END AS bad "
            "FROM pg_catalog.jsonb_array_elements($1::pg_catalog.text::pg_catalog.jsonb) WITH ORDINALITY AS data (r, n)"
            ") AS checked WHERE bad IS NOT NULL"
        )

    def _test(self, at: int, type_name: str, array_name: str | None) -> str:
        def field(ordinal: int) -> str:
            return f"(r OPERATOR(pg_catalog.->>) {ordinal})"

        test = f"NOT pg_catalog.pg_input_is_valid({field(at)}, {string_literal(type_name)})"
        if array_name is not None:
            refuses_null = f"NOT pg_catalog.pg_input_is_valid('{{NULL}}', {string_literal(array_name)})"
            test += f" OR coalesce({field(at)}, {field(at + len(self._names))}) IS NULL AND {refuses_null}"
        return f"WHEN {test} THEN {at}"

    @staticmethod
    def parameter(rows: Sequence[Row]) -> str:
        """The value of the query's only parameter."""
        return json.dumps(rows, ensure_ascii=False)

    def sifted(self, rows: Sequence[Row], lines: Sequence[int], answer: object) -> Iterator[int | Notice]:
        """The ordinals of the good rows, and the notices about the others. `answer` is the result of the query.

        Raises `InvalidTextRepresentationError` if there are more bad rows than REJECT_LIMIT allows.
        """
        bad, limit = json.loads(str(answer or {})), self._options.reject_limit
        for at, (row, line) in enumerate(zip(rows, lines, strict=True)):
            if (column := bad.get(str(at + 1))) is None:
                yield at
                continue
            self.count, self.line = self.count + 1, line
            if self._options.log_verbosity == "verbose":
                value = "null input" if row[column] is None else f'"{shortened(str(row[column]))}"'
                where = f'at line {line} for column "{self._names[column]}"'
                yield Notice(f"skipping row due to data type incompatibility {where}: {value}")
            if limit and self.count > limit:
                message = f"skipped more than REJECT_LIMIT ({limit}) rows due to data type incompatibility"
                raise InvalidTextRepresentationError(message)

    def summary(self) -> tuple[Notice, ...]:
        """The notice at the end of the COPY, if there is one."""
        if not self.count or self._options.log_verbosity == "silent":
            return ()
        return (
            Notice(
                f"{self.count} {'row was' if self.count == 1 else 'rows were'} skipped due to data type incompatibility"
            ),
        )
