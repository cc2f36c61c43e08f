"""The packages that a node imports on first use: routines, inverted indexes, and others.

They use the engine, so they are layers above it; but statements also need them. Every such call goes through one of
the names below. Search for `routines.`, for example, to find them all.
"""

from __future__ import annotations

from contextvars import ContextVar
from typing import TYPE_CHECKING, Final

from mynode.base.process.imports import LateModule
from mynode.relation.routines import Routine
from mynode.sql.syntax import ast

__all__ = [
    "CALLED",
    "collations",
    "extensions",
    "hedging",
    "held_queries",
    "inverted",
    "json_path_changes",
    "large_objects",
    "materialized",
    "partitions",
    "policies",
    "ranges",
    "routines",
    "spellings",
    "text_search",
    "view_planning",
    "writable_views",
]

if TYPE_CHECKING:
    from mynode.sql.collations import api as collations
    from mynode.sql.execution import hedging
    from mynode.sql.extensions import api as extensions
    from mynode.sql.functions import json_path_changes
    from mynode.sql.held_queries import api as held_queries
    from mynode.sql.inverted import api as inverted
    from mynode.sql.large_objects import api as large_objects
    from mynode.sql.materialized import api as materialized
    from mynode.sql.partitions import api as partitions
    from mynode.sql.plan import spellings
    from mynode.sql.planning import views as view_planning
    from mynode.sql.policies import api as policies
    from mynode.sql.ranges import api as ranges
    from mynode.sql.routines import api as routines
    from mynode.sql.text_search import api as text_search
    from mynode.sql.writable_views import api as writable_views
else:
    policies = LateModule("mynode.sql.policies.api", "row-level security")
    writable_views = LateModule("mynode.sql.writable_views.api", "changes through views")
    json_path_changes = LateModule("mynode.sql.functions.json_path_changes", "assignments to JSON subscripts")
    collations = LateModule("mynode.sql.collations.api", "collations")
    extensions = LateModule("mynode.sql.extensions.api", "extensions")
    text_search = LateModule("mynode.sql.text_search.api", "text search")
    inverted = LateModule("mynode.sql.inverted.api", "inverted indexes")
    hedging = LateModule("mynode.sql.execution.hedging", "this query's plan")
    held_queries = LateModule("mynode.sql.held_queries.api", "materialized views and policies")
    large_objects = LateModule("mynode.sql.large_objects.api", "large objects")
    materialized = LateModule("mynode.sql.materialized.api", "materialized views")
    partitions = LateModule("mynode.sql.partitions.api", "partitions")
    ranges = LateModule("mynode.sql.ranges.api", "exclusion constraints and indexes of ranges")
    spellings = LateModule("mynode.sql.plan.spellings", "indexes with expressions")
    view_planning = LateModule("mynode.sql.planning.views", "definitions of views")
    routines = LateModule("mynode.sql.routines.api", "functions and triggers")

CALLED: Final[ContextVar[list[tuple[Routine, ast.FunctionCall]]]] = ContextVar("routines that a plan calls")
"""While a statement is planned: the calls of routines that were bound, also those in views, defaults and checks."""
