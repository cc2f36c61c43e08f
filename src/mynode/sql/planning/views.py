"""Plans the query of a view on its own, to find out what its parts mean."""

from __future__ import annotations

from mynode.relation.catalog import Catalog
from mynode.relation.schema import View
from mynode.sql import plan
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.notes import taking_notes
from mynode.sql.binding.parameters import ParameterTypes
from mynode.sql.binding.scope import ColumnIds
from mynode.sql.binding.session_context import as_stored
from mynode.sql.catalog.bound_views import BoundView
from mynode.sql.plan.parts import nodes
from mynode.sql.planning.queries import QueryPlanner
from mynode.sql.syntax.parser import parse_stored_query


def bind_view(view: View, catalog: Catalog) -> BoundView:
    """The meaning of a view's query in this catalog."""
    tree, tables = parse_stored_query(view.query), TableNames(catalog, only_defines=True).in_view(view)
    with taking_notes() as notes, as_stored():
        query = QueryPlanner(tables, ParameterTypes({}), ColumnIds()).query(tree)
    columns = frozenset(
        (scan.table.key, column.slot)
        for scan in nodes(query)
        if isinstance(scan, plan.Scan)
        for column, planned in zip(scan.table.columns, scan.table_columns, strict=True)
        if planned in notes.columns
    )
    return BoundView(tree, notes, columns)
