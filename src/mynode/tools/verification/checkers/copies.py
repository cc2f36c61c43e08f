"""The tables that a consumer rebuilds from a snapshot and the changes after it. It is as strict as a database."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple, assert_never

from mynode.relation import pgoutput

type CopiedRow = tuple[object, ...]
type Snapshot = Mapping[str, tuple[Sequence[str], Iterable[CopiedRow]]]
"""The columns and the rows of each table, by its name."""


class WrongChange(Exception):
    """A change cannot be applied, or the copy differs from its source."""


class Reference(NamedTuple):
    """A foreign key to the first column of a table."""

    table: str
    column: str
    parent: str


class _Table:
    """Rows by their replica identity, once that is known. Columns that were added after the snapshot are left out."""

    def __init__(self, columns: Sequence[str], rows: Iterable[CopiedRow]) -> None:
        self.columns = columns
        self._places: Sequence[int] = ()
        self._key: Sequence[int] = range(len(columns))
        self._is_keyed = False
        self._rows: dict[CopiedRow, list[CopiedRow]] = {}
        for row in rows:
            self.add(row)

    def rows(self) -> list[CopiedRow]:
        return [row for same in self._rows.values() for row in same]

    def describe(self, relation: pgoutput.Relation) -> None:
        names, rows = [column.name for column in relation.columns], self.rows()
        self._places = [names.index(name) for name in self.columns]
        key = [at for at, place in enumerate(self._places) if relation.columns[place].is_key]
        self._key, self._is_keyed = key or range(len(self.columns)), bool(key) and relation.identity != "f"
        self.clear()
        for row in rows:
            self.add(row)

    def row_of(self, fields: pgoutput.Fields) -> CopiedRow:
        return tuple(fields[place] for place in self._places)

    def clear(self) -> None:
        self._rows = {}

    def add(self, row: CopiedRow) -> None:
        same = self._rows.setdefault(tuple(row[at] for at in self._key), [])
        if same and self._is_keyed:
            raise WrongChange(f"the key of {row} is taken by {same[0]}")
        same.append(row)

    def remove(self, row: CopiedRow) -> None:
        if not (same := self._rows.get(tuple(row[at] for at in self._key))):
            raise WrongChange(f"there is no row with the key of {row}")
        same.pop()

    def values(self, column: str) -> list[object]:
        at = self.columns.index(column)
        return [row[at] for row in self.rows() if row[at] is not None]


class Copy:
    """Applies whole transactions, and checks these constraints. Raises `WrongChange`.

    Args:
        unique: tables, each with a column whose values must differ after every row.
        references: must hold after every transaction. As from PostgreSQL, a cascade comes after its cause.

    Attributes:
        position: the end of the last transaction that it has.
        applied: how many changes of each kind it has applied.
    """

    def __init__(
        self,
        snapshot: Snapshot,
        position: pgoutput.Lsn,
        unique: Sequence[tuple[str, str]] = (),
        references: Sequence[Reference] = (),
    ) -> None:
        self._tables = {name: _Table(*contents) for name, contents in snapshot.items()}
        self._names: dict[int, str] = {}
        self._unique, self._references = unique, references
        self._open: list[pgoutput.Message] = []
        self.position = position
        self.applied = Counter[str]()

    def reconnect(self) -> None:
        """A new stream begins, which describes the tables again."""
        self._open, self._names = [], {}

    def take(self, message: pgoutput.Message) -> None:
        """The next message. A transaction that the copy has already is skipped."""
        if isinstance(message, pgoutput.Begin) == bool(self._open):
            raise WrongChange(f"{message} is out of place")
        self._open.append(message)
        if isinstance(message, pgoutput.Commit):
            transaction, self._open = self._open, []
            for each in transaction:
                if message.end_lsn > self.position or isinstance(each, pgoutput.Relation):
                    try:
                        self._apply(each)
                    except WrongChange as error:
                        raise WrongChange(f"{error}, at {each} in {transaction[:40]}") from None
            self.position = max(self.position, message.end_lsn)

    def _apply(self, message: pgoutput.Message) -> None:
        self.applied[type(message).__name__] += 1
        match message:
            case pgoutput.Begin():
                return
            case pgoutput.Commit():
                self._check_references()
            case pgoutput.Relation():
                self._names[message.oid] = message.name
                columns = [column.name for column in message.columns]
                self._tables.setdefault(message.name, _Table(columns, ())).describe(message)
            case pgoutput.Truncate(oids):
                for oid in oids:
                    self._tables[self._names[oid]].clear()
            case pgoutput.Insert() | pgoutput.Update() | pgoutput.Delete():
                table = self._tables[name := self._names[message.oid]]
                if not isinstance(message, pgoutput.Insert):
                    old = message.old if isinstance(message, pgoutput.Delete) else message.old or message.new
                    table.remove(table.row_of(old))
                if not isinstance(message, pgoutput.Delete):
                    table.add(table.row_of(message.new))
                self._check_unique(name)
            case _:
                assert_never(message)

    def _check_unique(self, changed: str) -> None:
        for name, column in self._unique:
            if name == changed and len(values := self._tables[name].values(column)) > len(set(values)):
                raise WrongChange(f"{name}.{column} has a value twice")

    def _check_references(self) -> None:
        for name, column, above in self._references:
            parent = self._tables[above]
            if lost := set(self._tables[name].values(column)).difference(parent.values(parent.columns[0])):
                raise WrongChange(f"{name}.{column} refers to {lost}, which {above} lacks")

    def compare(self, snapshot: Snapshot) -> None:
        """Check that it has the rows of a snapshot at its position."""
        for name, (columns, rows) in snapshot.items():
            table = self._tables.get(name) or _Table(columns, ())
            places = [columns.index(column) for column in table.columns]
            wanted, found = Counter(tuple(row[at] for at in places) for row in rows), Counter(table.rows())
            if wanted != found:
                raise WrongChange(f"{name} lacks {[*wanted - found][:5]}, and must not have {[*found - wanted][:5]}")
