"""Checks that every table has exactly the long values and the index entries that its rows require."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain, islice

from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.relation.database_names import FIRST_NAME, databases
from mynode.relation.indexes import IndexEntries
from mynode.relation.keys import ABOVE
from mynode.relation.long_values import POINTING, pointers_in, points_to
from mynode.relation.rows import TableRows, rows_in

MOST_PROBLEMS = 10
"""The maximum number of problems listed for one index, or for the long values of one table."""


def check_indexes(view: ReadView) -> list[str]:
    """A description of each problem in all databases; empty if there are none."""
    problems: list[str] = []
    for name, number in databases(view).items():
        catalog, place = Catalog.load(view, number), "" if name == FIRST_NAME else f' in database "{name}"'
        for table in catalog.tables.values():
            problems += _check_table(view, rows_in(catalog, table), place)
    return problems


def _check_table(view: ReadView, rows: TableRows, place: str) -> Iterator[str]:
    table = f'table "{rows.table.name}"{place}'
    if problems := list(_listed(table, chain(_missing_values(view, rows), _orphaned_values(view, rows)))):
        yield from problems
        return  # Its rows may not be readable.
    for entries in (each for each in rows.indexes if each.has_own_rules):  # The others are rebuilt before any use.
        found = chain(_missing(view, rows, entries), _superfluous(view, rows, entries))
        yield from _listed(f'index "{entries.index.name}" of {table}', found)


def _listed(name: str, problems: Iterator[str]) -> Iterator[str]:
    yield from (f"{name}: {problem}" for problem in islice(problems, MOST_PROBLEMS))
    if more := sum(1 for _ in problems):
        yield f"{name}: {more:,} more"


def _missing_values(view: ReadView, rows: TableRows) -> Iterator[str]:
    values = rows.long_values
    for key, record in view.scan(rows.low, rows.high) if values.may_exist else ():
        for slot, pointer in pointers_in(record).items():
            if record[0] != POINTING or values.key_of(pointer) != values.key_at(key, slot):
                yield f"the row at {key.hex()} has a misplaced pointer in slot {slot}"
            elif (value := view.get(values.key_of(pointer))) is None:
                yield f"the row at {key.hex()} lacks its long value in slot {slot}"
            elif not points_to(pointer, value):
                yield f"the row at {key.hex()} has a wrong long value in slot {slot}"


def _orphaned_values(view: ReadView, rows: TableRows) -> Iterator[str]:
    values = rows.long_values
    for keys, _ in view.scan_leaves(values.low, values.high, reads_long=False):
        for key in keys:
            row_key, slot = values.place_of(key)
            if (record := view.get(row_key)) is None or slot not in pointers_in(record):
                yield f"no row points to the long value at {key.hex()}"


def _missing(view: ReadView, rows: TableRows, entries: IndexEntries) -> Iterator[str]:
    """Rows that lack their entry. During a build, only the rows that the build has passed are checked."""
    reader = Transaction(view, record_reads=False)
    end = rows.high if entries.index.is_ready else view.get(entries.prefix) or rows.low
    for key, record in view.scan(rows.low, end):
        if any(view.get(entry) != key for entry in entries.keys(rows.keys_of(reader, record), key)):
            yield f"the row at {key.hex()} has no entry"


def _superfluous(view: ReadView, rows: TableRows, entries: IndexEntries) -> Iterator[str]:
    """Entries that no row requires, including the progress record of a build that has ended."""
    reader = Transaction(view, record_reads=False)
    low = entries.prefix if entries.index.is_ready else entries.prefix + b"\0"
    for entry, key in view.scan(low, entries.prefix + ABOVE):
        record = view.get(key)
        if record is None:
            yield f"the entry {entry.hex()} refers to {key.hex()}, where there is no row"
        elif entry not in entries.keys(rows.keys_of(reader, record), key):
            yield f"the entry {entry.hex()} refers to the row at {key.hex()}, which has other values"
