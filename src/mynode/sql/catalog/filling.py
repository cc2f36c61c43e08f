"""How the rows of a system table are computed."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from mynode.base.frozen import Frozen
from mynode.sql.catalog.objects import CatalogObjects, Relation
from mynode.values.types import Row


class Filling(Frozen):
    """The rows of one system table.

    Attributes:
        columns: the names of the columns that have meaningful values, separated by spaces. The others have their
            `filler`.
        rows: returns the values of these columns for each row.
        of_relation: returns only the rows of one relation, if the first column is its oid and the table is large.
    """

    columns: str
    rows: Callable[[CatalogObjects], Iterable[Row]]
    of_relation: Callable[[Relation], Iterable[Row]] | None = None


def always(*rows: Row) -> Callable[[CatalogObjects], Iterable[Row]]:
    """The rows of a table that are the same in every catalog."""
    return lambda _: rows
