"""The corpus: queries that a good plan answers from few rows, each with its answer and a budget in rows read.

`schema.sql` has the tables. Each other file of SQL has one group of queries, in entries like this:

    -- primary key in a parameter                  the name
    SELECT name FROM customers WHERE id = $1;
    -- parameters: [7]                             in JSON; optional
    -- answer: 1 rows, 5d41402a                    PostgreSQL's number of rows, and their digest
    -- budget: 110                                 the most rows and index entries that it may read

The order of the rows counts if the statement itself has an ORDER BY, which must then leave no ties that the answer
shows. To add a query, write it without the last two lines, and run `python -m tests.corpus --pin`.

This module imports nothing of MyNode, because a benchmark runs the same queries on other versions.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import Final

FOLDER: Final = Path(__file__).parent
GROUPS: Final = tuple(sorted(path.stem for path in FOLDER.glob("*.sql") if path.stem != "schema"))
CUSTOMERS: Final = 2_000
"""The scale for which answers and budgets hold. The largest table has ten times as many rows."""

_ENTRY: Final = re.compile(
    r"-- (?P<name>.+)\n(?P<sql>[^;]+);"
    r"(\n-- parameters: (?P<parameters>.+))?(\n-- answer: (?P<answer>.+))?(\n-- budget: (?P<budget>\d+))?"
)


@dataclass(frozen=True)
class Query:
    """One entry. `answer` and `budget` are None until it is pinned."""

    group: str
    name: str
    sql: str
    parameters: list[object]
    answer: str | None
    budget: int | None

    @property
    def title(self) -> str:
        return f"{self.group}: {self.name}"

    @property
    def arguments(self) -> tuple[object, ...]:
        """The parameters as MyNode's values."""
        return tuple(map(_plain, self.parameters))

    def summary(self, rows: Iterable[Sequence[object]]) -> str:
        """These rows in the form of `answer`."""
        outer = self.sql
        while (shorter := re.sub(r"\([^()]*\)", "", outer)) != outer:
            outer = shorter
        lines = [repr(_plain(row)) for row in rows]
        if "ORDER BY" not in outer or "WITH TIES" in outer:
            lines.sort()
        return f"{len(lines)} rows, {sha256('\n'.join(lines).encode()).hexdigest()[:8]}"

    def text(self) -> str:
        """The entry as it stands in its file."""
        notes = {"parameters": self.parameters and json.dumps(self.parameters), "answer": self.answer}
        lines = [f"-- {key}: {value}" for key, value in {**notes, "budget": self.budget}.items() if value]
        return "\n".join([f"-- {self.name}", f"{self.sql};", *lines])


def _plain(value: object) -> object:
    return tuple(map(_plain, value)) if isinstance(value, (list, tuple)) else value


def schema(customers: int = CUSTOMERS) -> list[str]:
    """The statements that create and fill the tables."""
    text = re.sub(r"(?m)^--.*\n", "", (FOLDER / "schema.sql").read_text())
    return re.sub(r"(?<!:):n\b", str(customers), text).removesuffix(";\n").split(";\n")


def queries(group: str) -> list[Query]:
    """The entries of a group. Raises `ValueError` for one in another form."""
    found = []
    for text in (FOLDER / f"{group}.sql").read_text().strip().split("\n\n")[1:]:
        if (entry := _ENTRY.fullmatch(text)) is None:
            raise ValueError(f"{group}.sql has a malformed entry:\n{text}")
        parameters, budget = json.loads(entry["parameters"] or "[]"), entry["budget"] and int(entry["budget"])
        found.append(Query(group, entry["name"], entry["sql"], parameters, entry["answer"], budget))
    return found


def selected(words: Sequence[str]) -> list[Query]:
    """The queries whose titles begin with one of these texts; all if there are none."""
    everything = [query for group in GROUPS for query in queries(group)]
    return [query for query in everything if not words or query.title.startswith(tuple(words))]
