"""The catalog that the engine keeps for each database, and how it notices that there is a newer one."""

from __future__ import annotations

from dataclasses import dataclass

from mynode.base.ids import Version
from mynode.mvcc.keyspace import CATALOG
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog
from mynode.relation.keys import CATALOG_END


@dataclass(slots=True)
class KnownCatalog:
    """The last catalog of a database that a statement used.

    Attributes:
        checked_at: the newest version known to have this catalog.
    """

    catalog: Catalog
    checked_at: Version

    def may_differ(self, view: ReadView) -> bool:
        """Whether the view may have a different catalog. This is fast, and usually false."""
        version = self.catalog.version
        return view.version < version or view.newest_exceeds(CATALOG, CATALOG_END, version)
