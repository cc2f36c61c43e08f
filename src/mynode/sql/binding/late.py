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
    "cascade",
    "collations",
    "definitions",
    "extensions",
    "hedging",
    "inverted",
    "json_path_changes",
    "large_objects",
    "materialized",
    "older_definitions",
    "partitions",
    "policies",
    "ranges",
    "routines",
    "spellings",
    "text_search",
    "writable_views",
]

if TYPE_CHECKING:
    from mynode.sql import cascade
    from mynode.sql.collations import api as collations
    from mynode.sql.execution import hedging
    from mynode.sql.extensions import api as extensions
    from mynode.sql.functions import json_path_changes
    from mynode.sql.inverted import api as inverted
    from mynode.sql.large_objects import api as large_objects
    from mynode.sql.materialized import api as materialized
    from mynode.sql.partitions import api as partitions
    from mynode.sql.plan import spellings
    from mynode.sql.planning import definitions
    from mynode.sql.policies import api as policies
    from mynode.sql.ranges import api as ranges
    from mynode.sql.routines import api as routines
    from mynode.sql.text_search import api as text_search
    from mynode.sql.writable_views import api as writable_views
    from mynode.upgrade import definitions as older_definitions
else:
    policies = LateModule("mynode.sql.policies.api", "row-level security")
    writable_views = LateModule("mynode.sql.writable_views.api", "changes through views")
    json_path_changes = LateModule("mynode.sql.functions.json_path_changes", "assignments to JSON subscripts")
    collations = LateModule("mynode.sql.collations.api", "collations")
    extensions = LateModule("mynode.sql.extensions.api", "extensions")
    text_search = LateModule("mynode.sql.text_search.api", "text search")
    inverted = LateModule("mynode.sql.inverted.api", "inverted indexes")
    hedging = LateModule("mynode.sql.execution.hedging", "this query's plan")
    cascade = LateModule("mynode.sql.cascade", "dependent objects")
    older_definitions = LateModule("mynode.upgrade.definitions", "definitions of older releases")
    large_objects = LateModule("mynode.sql.large_objects.api", "large objects")
    materialized = LateModule("mynode.sql.materialized.api", "materialized views")
    partitions = LateModule("mynode.sql.partitions.api", "partitions")
    ranges = LateModule("mynode.sql.ranges.api", "exclusion constraints and indexes of ranges")
    spellings = LateModule("mynode.sql.plan.spellings", "indexes with expressions")
    definitions = LateModule("mynode.sql.planning.definitions", "stored definitions")
    routines = LateModule("mynode.sql.routines.api", "functions and triggers")

CALLED: Final[ContextVar[list[tuple[Routine, ast.FunctionCall]]]] = ContextVar("routines that a plan calls")
"""While a statement is planned: the calls of routines that were bound, also those in views, defaults and checks."""
