"""What has become of the objects of an older catalog: each still exists, or has a last version from before its drop.

The ids of objects are never used again, so an object exists during one range of versions, whose end a binary search
finds. The ids of databases are used again, and a copy of a database has the ids of its template's objects. So only
catalogs of the very same database are compared.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from itertools import chain
from typing import Any, TypeAlias

from mynode.base.ids import Version
from mynode.mvcc.history import historic_view
from mynode.mvcc.keyspace import DatabaseId
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.relation.databases import outlasts
from mynode.relation.routines import Routine
from mynode.relation.schema import Database, Schema, Sequence, Table, View

Object: TypeAlias = Table | View | Sequence | Schema | Database | Routine


def _identity(of: Object) -> tuple[type, object]:
    """The oldest views have no id."""
    return type(of), of.oid if isinstance(of, Table) else of.id or (of.key if isinstance(of, View) else 0)


def counterpart[T: Object](of: T, catalog: Catalog) -> T | None:
    """The same object in another catalog of its database, whatever its name is there."""
    known: Mapping[tuple[type, object], Any] | None = catalog.derived.get(counterpart)
    if known is None:
        objects = chain(
            catalog.databases.values(), catalog.schemas.values(), catalog.relations(), catalog.routines.values()
        )
        known = catalog.derived[counterpart] = {_identity(each): each for each in objects}
    return known.get(_identity(of))


def last_version(low: Version, high: Version, exists: Callable[[Version], bool]) -> Version:
    """A version after which something ceased to exist. It exists at `low`, and not at `high`."""
    while high - low > 1:
        middle = (low + high) // 2
        low, high = (middle, high) if exists(middle) else (low, middle)
    return low


class Fates:
    """Follows one database from a version in which it exists to the view `newest`.

    Args:
        today: a catalog of that view, which saves work if it is of the same database.

    Attributes:
        is_dropped: whether the database is gone.
        last: its newest catalog, or the last one before it was dropped.
    """

    def __init__(self, newest: ReadView, database: DatabaseId, since: Version, today: Catalog) -> None:
        self._newest, self._database = newest, database
        self._catalogs: dict[Version, Catalog] = {}
        self._lasts: dict[tuple[type, object], Catalog] = {}
        self._end, self.is_dropped = newest.version, not outlasts(newest, database, since)
        if self.is_dropped:
            self._end = last_version(since, self._end, lambda at: outlasts(historic_view(newest, at), database, since))
        self.last = today if today.database == database and not self.is_dropped else self._catalog(self._end)

    def last_with(self, of: Object, since: Version) -> Catalog:
        """The last catalog that has the object, which existed at the version `since`."""
        if counterpart(of, self.last) is not None:
            return self.last
        if (key := _identity(of)) not in self._lasts:
            version = last_version(since, self._end, lambda at: counterpart(of, self._catalog(at)) is not None)
            self._lasts[key] = self._catalog(version)
        return self._lasts[key]

    def _catalog(self, version: Version) -> Catalog:
        if version not in self._catalogs:
            like = next(reversed(self._catalogs.values()), None)
            self._catalogs[version] = Catalog.load(historic_view(self._newest, version), self._database, like=like)
        return self._catalogs[version]
