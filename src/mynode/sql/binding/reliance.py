"""What a plan relies on in the catalog, and so which changes it survives.

| the plan                                                     | lasts as long as                                     |
|--------------------------------------------------------------|------------------------------------------------------|
| changes the schema, runs routines, or uses temporary objects  | `Catalog.version`                                    |
| uses partitions or a sequence, or writes through a view      | `Catalog.generation`                                 |
| any other                                                    | `Catalog.basis`, and the relations that it looked up |

A name that was looked up in vain counts too: a new table can hide one that comes later on the search path.
"""

from __future__ import annotations

from collections.abc import Iterable

from mynode.base.frozen import Frozen
from mynode.base.limits import LONG_BYTES
from mynode.relation.catalog import Catalog, CatalogVersion
from mynode.relation.names import TEMPORARY, RelationKey, is_temporary, schema_of, search_path
from mynode.relation.roles import SELECT, USAGE
from mynode.relation.schema import Sequence
from mynode.sql.binding.names import TableNames
from mynode.sql.syntax import ast


class Reliance(Frozen):
    """For catalogs with the plan's `Catalog.basis`. A plan has one of the three attributes, as in the table above."""

    version: CatalogVersion | None = None
    generation: CatalogVersion | None = None
    relations: tuple[tuple[RelationKey, object], ...] = ()

    def holds_in(self, catalog: Catalog) -> bool:
        """Whether the plan is valid in this catalog."""
        if self.version is not None:
            return self.version == catalog.version
        if self.generation is not None:
            return self.generation == catalog.generation
        return all(catalog.relation(key) is found for key, found in self.relations)


def reliance_of(
    text: str, tree: ast.Statement, tables: TableNames, searched: Iterable[RelationKey], *, uses_routines: bool
) -> Reliance:
    """What a statement relies on that was planned with these names. For `searched`, see `names.SEARCHED`."""
    catalog, keys = tables.catalog, (*tables.used, *tables.used_views)
    if (
        uses_routines
        or not isinstance(tree, ast.Query | ast.Insert | ast.Update | ast.Delete)
        or len(text) > LONG_BYTES
    ):
        return Reliance(version=catalog.version)
    lowered = text.lower()
    if TEMPORARY in lowered or "u&" in lowered or any(map(is_temporary, (*search_path(), *map(schema_of, keys)))):
        return Reliance(version=catalog.version)
    relations = {key: catalog.relation(key) for key in (*keys, *searched)}
    if (
        any(table.partitioning or table.partition for table in tables.used.values())
        or any(isinstance(each, Sequence) for each in relations.values())
        or (tables.used_views and any(need.privilege not in (SELECT, USAGE) for need in tables.needs.values()))
    ):
        return Reliance(generation=catalog.generation)
    return Reliance(relations=tuple(relations.items()))
