"""Checks that every index has exactly the entries that the rows of its table require."""

from __future__ import annotations

from collections.abc import Iterator

from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.relation.database_names import FIRST_NAME, databases
from mynode.relation.indexes import IndexEntries
from mynode.relation.keys import ABOVE
from mynode.relation.rows import TableRows, rows_in

MOST_PROBLEMS = 10
"""The maximum number of problems listed for one index."""


def check_indexes(view: ReadView) -> list[str]:
    """A description of each problem in the indexes of all databases; empty if there are none."""
    problems: list[str] = []
    for name, number in databases(view).items():
        catalog, place = Catalog.load(view, number), "" if name == FIRST_NAME else f' in database "{name}"'
        for table in catalog.tables.values():
            problems += _check_table(view, rows_in(catalog, table), place)
    return problems


def _check_table(view: ReadView, rows: TableRows, place: str) -> Iterator[str]:
    for entries in (each for each in rows.indexes if each.has_own_rules):  # The others are rebuilt before any use.
        name = f'index "{entries.index.name}" of table "{rows.table.name}"{place}'
        count = 0
        for problem in (*_missing(view, rows, entries), *_superfluous(view, rows, entries)):
            if count < MOST_PROBLEMS:
                yield f"{name}: {problem}"
            count += 1
        if count > MOST_PROBLEMS:
            yield f"{name}: {count - MOST_PROBLEMS:,} more"


def _missing(view: ReadView, rows: TableRows, entries: IndexEntries) -> Iterator[str]:
    """Rows that lack their entry. During a build, only the rows that the build has passed are checked."""
    end = rows.high if entries.index.is_ready else view.get(entries.prefix) or rows.low
    for key, record in view.scan(rows.low, end):
        if any(view.get(entry) != key for entry in entries.keys(rows.decode(record), key)):
            yield f"the row at {key.hex()} has no entry"


def _superfluous(view: ReadView, rows: TableRows, entries: IndexEntries) -> Iterator[str]:
    """Entries that no row requires, including the progress record of a build that has ended."""
    low = entries.prefix if entries.index.is_ready else entries.prefix + b"\0"
    for entry, key in view.scan(low, entries.prefix + ABOVE):
        record = view.get(key)
        if record is None:
            yield f"the entry {entry.hex()} refers to {key.hex()}, where there is no row"
        elif entry not in entries.keys(rows.decode(record), key):
            yield f"the entry {entry.hex()} refers to the row at {key.hex()}, which has other values"
