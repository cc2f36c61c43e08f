"""The catalogs that the engine keeps for each database, and how it notices that there is a newer one."""

from __future__ import annotations

from collections.abc import Callable, Collection
from dataclasses import replace
from typing import Any, Final

from mynode.base.caches import BUDGET, Cache, Charge
from mynode.base.ids import Version
from mynode.base.limits import KIB
from mynode.mvcc.keyspace import CATALOG, DatabaseId
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.relation.keys import CATALOG_END

_KEPT: Final = 4
"""Old transactions, and those that change the schema, each see a different catalog."""
_BUILT_IN: Final = 100
"""Once they have been queried, the rows of `pg_catalog` take as much memory as so many tables."""
_RELATION_BYTES: Final = 8 * KIB
_COPIED_BYTES: Final = 200
"""Each further catalog of a database shares the unchanged relations, and has only dicts of its own."""


class KnownCatalogs:
    """The last catalogs of a database that statements used.

    Args:
        forget: is called with a catalog that is no longer kept.

    Attributes:
        catalog: the last committed one.
        checked_at: the newest version known to have this catalog.
    """

    __slots__ = ("_charge", "_forget", "_recent", "catalog", "checked_at")

    def __init__(self, view: ReadView, database: DatabaseId, forget: Callable[[Catalog], None]) -> None:
        self.catalog = Catalog.load(view, database)
        self._charge = Charge(_size_bytes(self.catalog, _RELATION_BYTES))
        self.checked_at: Version = view.version
        self._recent: list[tuple[object, Catalog]] = [(self.catalog.version, self.catalog)]
        self._forget = forget

    def check(self, view: ReadView) -> None:
        """Make `catalog` that of the view. Usually it is the same, and then this is fast."""
        version = self.catalog.version
        if view.version < version or view.newest_exceeds(CATALOG, CATALOG_END, version):
            self.catalog = self._used(view.newest_in(CATALOG, CATALOG_END), view)
            self._charge = Charge(_size_bytes(self.catalog, _RELATION_BYTES))
        self.checked_at = view.version

    def changed_by(self, transaction: Transaction, committed: Catalog) -> Catalog:
        """The catalog of the transaction's view, with its own changes."""
        return self._used((committed.version, transaction.writes.chunk(CATALOG, CATALOG_END)), transaction)

    def all(self) -> list[Catalog]:
        """The catalogs that are kept."""
        return [each for _, each in self._recent]

    def _used(self, state: object, source: ReadView | Transaction) -> Catalog:
        found = next((each for known, each in reversed(self._recent) if known == state), None)
        found = found or self._loaded(source)
        recent = self._recent = [*(each for each in self._recent if each[1] is not found), (state, found)]
        if len(recent) > _KEPT:
            self._forget(recent.pop(1 if recent[0][1] is self.catalog else 0)[1])
        return found

    def _loaded(self, source: ReadView | Transaction) -> Catalog:
        new, known = Catalog.load(source, self.catalog.database, like=self.catalog), self.all()[::-1]
        if new.basis != self.catalog.basis:  # A transaction may have made the same schemas, routines and roles before.
            basis = next((each.basis for each in known if each.beside_relations == new.beside_relations), new.basis)
            new = replace(new, basis=basis)
        if before := next((each for each in known if each.basis == new.basis), None):
            new.derived[lasting_plans] = lasting_plans(before)
        new.derived[Charge] = Charge(_size_bytes(new, _COPIED_BYTES))  # Plans can keep it for long.
        return new


def lasting_plans(catalog: Catalog) -> Cache[object, Any]:
    """What has been planned for routines, in any catalog with this basis. Check its `Reliance` before use."""
    plans: Cache[object, Any] | None = catalog.derived.get(lasting_plans)
    if plans is None:
        plans = catalog.derived[lasting_plans] = Cache(16)
    return plans


def are_too_many(kept: Collection[KnownCatalogs]) -> bool:
    """Whether the catalogs of one database must go before those of another are kept."""
    return len(kept) > 1 and 2 * sum([_size_bytes(each.catalog, _RELATION_BYTES) for each in kept]) > BUDGET.limit_bytes


def _size_bytes(catalog: Catalog, relation_bytes: int) -> int:
    return (_BUILT_IN + len(catalog.tables) + len(catalog.views)) * relation_bytes
