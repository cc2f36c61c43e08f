"""The meaning of a view's query, for the system tables that describe views."""

from __future__ import annotations

from mynode.base.frozen import Frozen
from mynode.base.sql_errors import UndefinedTableError, UndefinedTypeError
from mynode.relation.catalog import Catalog
from mynode.relation.names import RelationKey
from mynode.relation.schema import View
from mynode.sql.binding.late import view_planning
from mynode.sql.binding.notes import Notes
from mynode.sql.syntax import ast


class BoundView(Frozen):
    """A view's query, and what it means.

    Attributes:
        columns: the columns of tables that it names, also through other views: each a table's key and a slot.
    """

    tree: ast.Query
    notes: Notes
    columns: frozenset[tuple[RelationKey, int]]


def bound_view(view: View, catalog: Catalog) -> BoundView | None:
    """The meaning of a view's query in this catalog.

    None if it has none in this session: older versions stored some names without their schemas. One such view must not
    make the system tables unreadable.
    """
    try:
        return view_planning.bind_view(view, catalog)
    except UndefinedTableError, UndefinedTypeError:
        return None
