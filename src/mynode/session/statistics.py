"""How often and for how long each statement has run on a node, and how its tables were used.

Statements that differ only in their literals count as one. Parameters replace the literals, so that no secrets or data
are ever shown:

    SELECT name FROM users WHERE id = 7 AND password = 'x'
    SELECT name FROM users WHERE id = $1 AND password = $2

The names of savepoints are replaced too, since frameworks invent a new one each time.
"""

from __future__ import annotations

import re
from collections import OrderedDict, defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from functools import partial
from itertools import groupby
from typing import Final, TypeAlias

from mynode.base.caches import Cache
from mynode.base.limits import LONG_TEXT_CHARS, LONG_TEXTS_CHARS
from mynode.base.measures import KINDS, Measures
from mynode.mvcc.keyspace import INDEXES, ROWS, TABLE_BYTES, DatabaseId
from mynode.relation.schema import FIRST_OID
from mynode.sql.runtime.counts import (
    Counts,
    Reset,
    ResetDatabase,
    ResetStatements,
    RunBy,
    Totals,
    new_tallies,
    query_id,
)
from mynode.sql.runtime.session import NodeFigures
from mynode.sql.syntax.masking import without_literals
from mynode.sql.syntax.shapes import shape_of

RunAs: TypeAlias = tuple[str, str, str]
"""A `RunBy`, and the setting `search_path`."""
Ended: TypeAlias = tuple[str, RunAs, float, int, str | None, bool]
"""A run of a statement: its text, for whom it counts, its seconds and rows, its error code, and whether it has ended a
transaction."""
STATEMENTS_KEPT: Final = 5_000
_MOST_TOTALS: Final = 64
"""If more roles and databases run one statement, the totals with the fewest calls are forgotten."""
_WORD_CHARS: Final = 20
_ROLLBACKS: Final = frozenset(("rollback", "rollback;", "abort", "abort;"))
_SAVEPOINT: Final = re.compile(r'((?:RELEASE |ROLLBACK TO )?SAVEPOINT) (?:"\w+"|\w+);?', re.IGNORECASE)


@dataclass(slots=True)
class _Transactions:
    """How the transactions of one database have ended, for `pg_stat_database`."""

    since: datetime
    committed: int = 0
    rolled_back: int = 0


@dataclass(slots=True, eq=False)
class StatementCounts:
    """The runs of similar statements. `word` is their first, in lower case; `kind` is one of `KINDS`."""

    text: str
    word: str
    kind: str
    totals: dict[RunBy, Totals] = field(default_factory=dict)

    def totals_for(self, run_as: RunAs) -> Totals:
        """The totals of one role in one database."""
        if (by := run_as[:2]) not in self.totals:
            if len(self.totals) >= _MOST_TOTALS:
                del self.totals[min(self.totals, key=lambda other: self.totals[other].calls)]
            self.totals[by] = Totals(run_as[2])
        return self.totals[by]


class Statistics:
    """The statements of one node. If there are too many different ones, the least recently run are forgotten.

    This is `sql.runtime.session.NodeStatistics`.

    Attributes:
        tallies: the node's engine counts in these.
    """

    def __init__(self, measures: Measures) -> None:
        self.measures = measures
        self.started = self._began = self._statements_since = measures.started
        self.tallies = new_tallies()
        self._table_resets: dict[DatabaseId, datetime] = {}
        self._revision = 0
        self._transactions: defaultdict[str, _Transactions] = defaultdict(partial(_Transactions, self.started))
        self._known: OrderedDict[str, StatementCounts] = OrderedDict()
        self._chars = 0
        self._texts: Cache[str, str] = Cache(2)
        """The text under which a statement counts, by its `_key_of`."""

    def counts_of(self, sql: str) -> StatementCounts:
        """The counts for this statement and similar ones."""
        known = self._known
        if (text := self._texts.get(sql)) is None and (text := self._texts.get(key := _key_of(sql))) is None:
            text = key if _SAVEPOINT.fullmatch(sql) else without_literals(sql)
            self._texts.put(key, len(key), text)
        if (found := known.get(text)) is not None:
            known.move_to_end(text)
            return found
        return self._new(text)

    def _new(self, text: str) -> StatementCounts:
        known = self._known
        word = text.partition(" ")[0][:_WORD_CHARS].lower()
        found = known[text] = StatementCounts(text, word, word if word in KINDS else "other")
        self._chars += len(text)
        while len(known) > STATEMENTS_KEPT or self._chars > LONG_TEXTS_CHARS:
            self._chars -= len(known.popitem(last=False)[0])
        return found

    def add(self, runs: Iterable[Ended]) -> None:
        """Count these runs. Those of a turn are often alike, and are then counted together."""
        for run, alike in groupby(runs):
            self._add(run, len(list(alike)))

    def _add(self, run: Ended, calls: int) -> None:
        sql, by, seconds, rows, sqlstate, ends_transaction = run
        counts = self.counts_of(sql)
        totals = counts.totals.get(by[:2]) or counts.totals_for(by)
        totals.calls += calls
        if rows > 0:
            totals.rows += calls * rows
        totals.total_s += calls * seconds
        if not totals.least_s <= seconds <= totals.most_s:
            totals.least_s, totals.most_s = min(totals.least_s, seconds), max(totals.most_s, seconds)
        self.measures.statements[counts.kind].add(seconds, calls)
        if sqlstate is not None:
            totals.errors += calls
            self.measures.errors[counts.kind, sqlstate] += calls
        if ends_transaction:
            if sqlstate is None and counts.word not in _ROLLBACKS:
                self._transactions[by[1]].committed += calls
            else:
                self._transactions[by[1]].rolled_back += calls

    def note_conflict(self, database: DatabaseId, key: bytes) -> None:
        """A transaction has failed because this key has changed. It counts for the oid that the table's id implies."""
        if key[:1] in (ROWS, INDEXES):
            self.tallies[database][FIRST_OID + int.from_bytes(key[1:TABLE_BYTES])].conflicts += 1

    def all(self) -> list[StatementCounts]:
        """The counts of all statements."""
        return list(self._known.values())

    def figures(self, sessions: Mapping[int, str]) -> NodeFigures:
        """Those of the node, which has these sessions."""
        transactions = {name: (it.committed, it.rolled_back, it.since) for name, it in self._transactions.items()}
        misses = self.measures.gauges.get(("cache_misses", ""))
        return NodeFigures(sessions, transactions, self.measures.checkpoints, None if misses is None else int(misses()))

    def take_transactions(self) -> dict[str, tuple[int, int]]:
        """Return how many were committed and rolled back in each database, and go on from 0."""
        taken = {name: (each.committed, each.rolled_back) for name, each in self._transactions.items()}
        self._transactions.clear()
        return taken

    def absorb_transactions(self, taken: Mapping[str, tuple[int, int]]) -> None:
        """Add those of another process of this node."""
        for name, (committed, rolled_back) in taken.items():
            self._transactions[name].committed += committed
            self._transactions[name].rolled_back += rolled_back

    def counts(self, *, statements: bool = True, tables: bool = True) -> Counts:
        """What this node has counted. It shares its parts with the node, so pack or merge it before the next await."""
        known = self._known.values() if statements else ()
        return Counts(
            self._began,
            self._statements_since,
            {each.text: each.totals for each in known if each.totals},
            {database: dict(own) for database, own in self.tallies.items()} if tables else {},
            self._table_resets,
        )

    def take(self) -> Counts:
        """Return the `counts`, and go on from 0."""
        counts = self.counts()
        for each in self._known.values():
            each.totals = {}
        self.tallies.clear()
        return counts

    def absorb(self, counts: Counts) -> None:
        """Add the counts of an earlier or another process of this node."""
        self._revision += 1
        if counts.began < self._began:
            self._began, self._statements_since = counts.began, counts.statements_since
            self._table_resets = counts.table_resets | self._table_resets
        for text, theirs in counts.statements.items():
            own = self._known.get(text) or self._new(text)
            for by, totals in theirs.items():
                own.totals_for((*by, totals.search_path)).add(totals)
        for database, tallies in counts.tables.items():
            for key, tally in tallies.items():
                self.tallies[database][key].add(tally)

    def reset(self, reset: Reset) -> None:
        """Carry it out on this node."""
        self._revision += 1
        now = datetime(1970, 1, 1, tzinfo=UTC) + timedelta(microseconds=reset.now_us)
        if isinstance(reset, ResetDatabase):
            self._transactions[reset.name] = _Transactions(now)
            self._table_resets[reset.id] = now
            self.tallies.pop(reset.id, None)
            return
        for each in self._known.values():
            if reset.query_id is None or reset.query_id == query_id(each.text):
                each.totals = {
                    (role, database): totals
                    for (role, database), totals in each.totals.items()
                    if reset.role not in (None, role) or reset.database not in (None, database)
                }
        if reset == ResetStatements(reset.now_us):
            self._statements_since = now

    def activity(self) -> int:
        """A number that changes whenever the `counts` do, so that counting need not set a flag.

        The batcher also changes rows for the statements of other nodes.
        """
        tallies = (each for own in self.tallies.values() for each in own.values())
        uses = sum(each.scans + each.inserted + each.updated + each.deleted for each in tallies)
        return hash((self._revision, sum(each.count for each in self.measures.statements.values()), uses))


def _key_of(sql: str) -> str:
    """The same for similar statements, as far as that can be seen without tokenizing."""
    if len(sql) > LONG_TEXT_CHARS:  # A few hundred keys of this length would displace all others.
        return without_literals(sql)
    if (savepoint := _SAVEPOINT.fullmatch(sql)) is not None:
        return f"{savepoint[1]} $1"
    shape = shape_of(sql)
    return sql if shape is None else shape.key
