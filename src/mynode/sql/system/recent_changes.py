"""The view `mynode_changes`: how many rows each recent version has updated, deleted or truncated in each table.

Invariant: a role sees a table's counts only if it could count them itself, with AS OF SYSTEM TIME and under no policy.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Final

from mynode.base.ids import Version
from mynode.base.sql_errors import InsufficientPrivilegeError, UndefinedObjectError
from mynode.mvcc.history import historic_view, present_of
from mynode.mvcc.replacements import Replacements
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.relation.databases import outlasts
from mynode.relation.fates import Fates
from mynode.relation.keys import row_prefix
from mynode.relation.names import is_temporary
from mynode.relation.schema import Table
from mynode.sql.catalog.hindsight import Hindsight
from mynode.sql.runtime.context import ExecutionContext
from mynode.values.types import Row

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)


def batches(context: ExecutionContext, only: Version | None = None) -> Iterator[list[Row]]:
    """The rows of each version, or `only` of that one. The newest come first, so that a LIMIT saves the other work."""
    view = context.transaction.view
    replacements, tables = Replacements(view), _ReadableTables(view, context.unrecorded_catalog())
    for version in replacements.versions() if only is None else [only] * (only in replacements.kept):
        rows: list[Row] = []
        for prefix, counts in replacements.counts(version, partial(tables.has, version - 1)).items():
            table, time_ms = tables.by_prefix[prefix], replacements.time_ms(version)
            time = None if time_ms is None else _EPOCH + timedelta(milliseconds=time_ms)
            rows.append(
                (version, time, table.oid, table.schema, table.name, counts.updated, counts.deleted, counts.dropped)
            )
        if rows:
            yield rows


class _ReadableTables:
    """The tables whose rows the current role may all read, at versions that never rise from one call to the next."""

    def __init__(self, view: ReadView, catalog: Catalog) -> None:
        self._view, self._today = view, catalog.present or catalog
        self._then: Catalog | None = None
        self._fates: Fates | None = None
        self._hindsight: Hindsight | None = None
        self._verdicts: dict[bytes, bool] = {}
        self.by_prefix: dict[bytes, Table] = {}

    def has(self, version: Version, prefix: bytes) -> bool:
        if self._then is None or self._then.version > version:
            self._go_back(version)
        if prefix not in self._verdicts:
            self._verdicts[prefix] = prefix in self.by_prefix and self._shows(self.by_prefix[prefix])
        return self._verdicts[prefix]

    def _go_back(self, version: Version) -> None:
        view, today = self._view, self._today
        self._then = then = Catalog.load(historic_view(view, version), today.database, like=self._then)
        self._verdicts, self.by_prefix = {}, {}
        if outlasts(view, today.database, version):
            self._fates = self._fates or Fates(present_of(view), today.database, version, today)
            self._hindsight = Hindsight(then, version, today, self._fates)
            self.by_prefix = {row_prefix(it.id): it for it in then.tables.values() if not is_temporary(it.schema)}

    def _shows(self, table: Table) -> bool:
        try:
            return self._hindsight is not None and self._hindsight.shows(table)
        except UndefinedObjectError, InsufficientPrivilegeError:  # The role did not exist yet.
            return False
