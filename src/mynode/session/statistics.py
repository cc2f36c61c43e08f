"""How often and for how long each statement has run on a node.

Statements that differ only in their literals count as one. Parameters replace the literals, so that no secrets or data
are ever shown:

    SELECT name FROM users WHERE id = 7 AND password = 'x'
    SELECT name FROM users WHERE id = $1 AND password = $2

The names of savepoints are replaced too, since frameworks invent a new one each time.
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from math import inf
from typing import Final, TypeAlias

from mynode.base.limits import LONG_TEXT_CHARS
from mynode.base.measures import KINDS, Measures
from mynode.base.recently_used import RecentlyUsed
from mynode.sql.syntax.masking import without_literals
from mynode.sql.syntax.shapes import shape_of

RunBy: TypeAlias = tuple[str, str]
"""The names of a role and a database."""
STATEMENTS_KEPT: Final = 5_000
_MOST_TOTALS: Final = 64
"""If more roles and databases run one statement, the totals with the fewest calls are forgotten."""
_MOST_DETOURS: Final = 256
_SOON_CALLS: Final = 32
_WORD_CHARS: Final = 20
_SAVEPOINT: Final = re.compile(r'((?:RELEASE |ROLLBACK TO )?SAVEPOINT) (?:"\w+"|\w+);?', re.IGNORECASE)


@dataclass(slots=True)
class Totals:
    """One row of `pg_stat_statements`."""

    calls: int = 0
    errors: int = 0
    rows: int = 0
    total_s: float = 0.0
    least_s: float = inf
    most_s: float = 0.0


@dataclass(slots=True, eq=False)
class StatementCounts:
    """The runs of similar statements. `word` is their first, in lower case; `kind` is one of `KINDS`, or "other"."""

    text: str
    word: str
    kind: str
    calls: int = 0
    total_s: float = 0.0
    totals: dict[RunBy, Totals] = field(default_factory=dict)
    detours: int = 1
    """How many more runs are alone, before a batch (`session.short`) is tried again."""
    penalty: int = 0
    """The detours after the last failure."""
    failed_at: int | None = None
    """The number of calls at that failure."""
    writes_in_a_row: int = 0
    """For a query that calls VOLATILE routines: how many of its last runs have written in a batch."""

    def totals_for(self, by: RunBy) -> Totals:
        """The totals of one role in one database."""
        if by not in self.totals:
            if len(self.totals) >= _MOST_TOTALS:
                del self.totals[min(self.totals, key=lambda other: self.totals[other].calls)]
            self.totals[by] = Totals()
        return self.totals[by]

    def add_untimed(self, by: RunBy, calls: int, rows: int) -> None:
        """Count runs whose time counts for the statement with which they ran."""
        totals = self.totals_for(by)
        self.calls += calls
        totals.calls += calls
        totals.rows += rows

    def has_failed(self) -> None:
        """The shortcut has failed. Only failures that follow each other closely cause detours, twice as many each time.

        A new plan or a slow disk lets all runs of one moment fail. They count once, because runs that are alone queue
        for the locks of a hot row, and so are many times slower than a batch.
        """
        if self.calls != self.failed_at:
            is_again = self.failed_at is not None and self.calls - self.failed_at < self.penalty + _SOON_CALLS
            self.detours = self.penalty = min(2 * self.penalty + 1, _MOST_DETOURS) if is_again else 0
            self.failed_at = self.calls


class Statistics:
    """The statements of one node. If there are too many different ones, the least recently run are forgotten."""

    def __init__(self, measures: Measures) -> None:
        self._measures = measures
        self._known: RecentlyUsed[str, StatementCounts] = RecentlyUsed(STATEMENTS_KEPT)

    def counts_of(self, sql: str) -> StatementCounts:
        """The counts for this statement and similar ones."""
        found = self._known.get(sql)
        if found is None:
            found = self._known.get(key := _key_of(sql))
            if found is None:
                text = key if _SAVEPOINT.fullmatch(sql) else without_literals(sql)
                word = text.partition(" ")[0][:_WORD_CHARS].lower()
                found = self._known.get(text) or StatementCounts(text, word, word if word in KINDS else "other")
                for name in {key, text}:
                    self._known.put(name, len(name), found)
        return found

    def known(self, sql: str) -> StatementCounts | None:
        """Like `counts_of`, but None if no similar statement has run."""
        return self._known.get(sql) or self._known.get(_key_of(sql))

    def add(self, counts: StatementCounts, by: RunBy, seconds: float, rows: int, sqlstate: str | None) -> None:
        """Count a statement that has ended. `sqlstate` is its error code, if it failed."""
        counts.calls += 1
        counts.total_s += seconds
        totals = counts.totals.get(by) or counts.totals_for(by)
        totals.calls += 1
        if rows > 0:
            totals.rows += rows
        totals.total_s += seconds
        if not totals.least_s <= seconds <= totals.most_s:
            totals.least_s, totals.most_s = min(totals.least_s, seconds), max(totals.most_s, seconds)
        self._measures.statements[counts.kind].add(seconds)
        if sqlstate is not None:
            totals.errors += 1
            self._measures.errors[counts.kind, sqlstate] += 1

    def all(self) -> list[StatementCounts]:
        """The counts of all statements."""
        return list({id(counts): counts for counts in self._known.entries()}.values())


def _key_of(sql: str) -> str:
    """The same for similar statements, as far as that can be seen without tokenizing."""
    if len(sql) > LONG_TEXT_CHARS:  # A few hundred keys of this length would displace all others.
        return without_literals(sql)
    if (savepoint := _SAVEPOINT.fullmatch(sql)) is not None:
        return f"{savepoint[1]} $1"
    shape = shape_of(sql)
    return sql if shape is None else shape.key
