"""Reads the rows of `pg_catalog` by the names of their columns."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from typing import Any

from mynode.sql.catalog.system_tables import PG_CATALOG, system_tables
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.execution.operators import catalog_rows, catalog_rows_with
from mynode.values.types import Row, Value

type NamedRow = dict[str, Any]


def all_rows(table: str, context: ExecutionContext) -> Iterator[Row]:
    """The rows that `SELECT *` returns."""
    return chain.from_iterable(catalog_rows(f"{PG_CATALOG}.{table}", frozenset())(context))


def rows_with(context: ExecutionContext, table: str, column: str, value: Value, also: str = "") -> Iterator[NamedRow]:
    """The rows with this value in a column. Of the columns that take long, such as `reltuples`, it computes `also`."""
    name = f"{PG_CATALOG}.{table}"
    columns = [each.name for each in system_tables()[name].columns]
    unused = frozenset(at for at, each in enumerate(columns) if each != also)
    scan = catalog_rows_with(name, unused, columns.index(column), lambda _: (value,))
    return (dict(zip(columns, row, strict=True)) for batch in scan(context) for row in batch)


def row_of(context: ExecutionContext, table: str, oid: int) -> NamedRow:
    """The row with this oid; empty if there is none."""
    return next(rows_with(context, table, "oid", oid), {})
