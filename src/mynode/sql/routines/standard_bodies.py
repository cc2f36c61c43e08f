"""Writes a body after RETURN or BEGIN ATOMIC for a dump, so that it still ignores later casts after a restore.

PostgreSQL binds such a body when it is created, without the routine's search path. So its names need their schemas, and
a dump must create their objects first. Tables and routines can in turn need the routine, and an extension's operators
need the search path. So a body that uses them is quoted, unless an existing cast would then change its meaning.
"""

from __future__ import annotations

from contextvars import copy_context
from typing import NamedTuple

from msgspec.structs import replace

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import SqlError
from mynode.relation.catalog import Catalog
from mynode.relation.names import RelationKey, relation_key, use_search_path
from mynode.relation.routines import Routine
from mynode.sql.binding.dependencies import Kind, Name, names_in
from mynode.sql.binding.late import CALLED
from mynode.sql.binding.names import TableNames, use_types
from mynode.sql.binding.notes import taking_notes
from mynode.sql.binding.scope import ColumnIds
from mynode.sql.plan.expressions import Call
from mynode.sql.planning.queries import QueryPlanner
from mynode.sql.routines.data_types import POLYMORPHIC, referenced_type
from mynode.sql.routines.dependents import OF_RESOURCES
from mynode.sql.routines.frames import parameters_of
from mynode.sql.routines.invocation import body_of
from mynode.sql.routines.settings import path_for
from mynode.sql.schema.defining import fixed_parts
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import edited
from mynode.sql.syntax.references import named_tables
from mynode.values.types import extension_of


class StandardBody(NamedTuple):
    """The queries of a body, and its place in a dump.

    Attributes:
        is_expression: it was written after RETURN. Only such a body is stored without a semicolon.
        relations, routines, extensions: what it uses, including casts and operators. These must come before it.
        ignored: the casts that it would use if it were created now. These must come after it.
    """

    is_expression: bool
    queries: list[str]
    relations: set[RelationKey]
    routines: set[Routine]
    extensions: set[str]
    ignored: set[Routine]

    @property
    def text(self) -> str:
        """The end of CREATE FUNCTION."""
        if self.is_expression:
            return "RETURN" + self.queries[0].removeprefix("SELECT")
        return "BEGIN ATOMIC\n" + "".join(f" {query};\n" for query in self.queries) + "END"


def standard_body(routine: Routine, catalog: Catalog) -> StandardBody | None:
    """None if a dump must write a quoted body."""
    if routine.casts is None or any(each in POLYMORPHIC for each in routine.types):
        return None
    if (body := _tried(routine, catalog)) is None:
        return None
    if later := {each for each in catalog.of_kind("cast") if each.function not in routine.casts}:
        recreated = _tried(replace(routine, casts=None), catalog)
        body.ignored.update((later & recreated.routines if recreated else later) - body.routines)
    return body if body.ignored or not (body.relations or body.routines or body.extensions) else None


def _tried(routine: Routine, catalog: Catalog) -> StandardBody | None:
    try:
        return copy_context().run(_bound, routine, catalog)
    except SqlError as error:
        if error.sqlstate.startswith(OF_RESOURCES):
            raise
        return None


def _bound(routine: Routine, catalog: Catalog) -> StandardBody | None:
    """None unless all statements are queries. It changes the context variables."""
    CALLED.set([])
    use_types(catalog)
    if (path := dict(routine.settings).get("search_path")) is None or not isinstance(
        statements := body_of(routine), list
    ):
        return None
    use_search_path(path_for(path))
    types = [referenced_type(each, catalog).type for each in routine.signature]
    body = StandardBody(len(statements) == 1 and not routine.body.endswith(";"), [], set(), set(), set(), set())
    for sql in with_pauses(statements):
        tree, tables = sql.parsed.ast, TableNames(catalog, only_defines=True)
        if not isinstance(tree, ast.Query) or not sql.parsed.is_read_only:
            return None
        with taking_notes() as notes:
            QueryPlanner(tables, parameters_of(sql, types), ColumnIds()).query(tree)
        edits = dict(fixed_parts(tree, notes))
        for reference, _ in named_tables(tree):
            if reference.table.schema is None and (used := tables.named.get(reference.table.name)):
                edits[reference.table.position] = str(Name(Kind.RELATION, used.schema, used.name))
        body.queries.append(text := edited(sql.text, edits))
        keys = (relation_key(name.schema, name.name) for name in names_in(text) if name.kind is not Kind.FUNCTION)
        body.relations.update(key for key in keys if key in catalog.tables or key in catalog.views)
        body.relations.update(each.key for each in tables.named.values())
        body.routines.update(notes.routines.values())
        for each in with_pauses(notes.all_bound()):
            if extension := (isinstance(each, Call) and each.function.extension) or extension_of(each.type):
                body.extensions.add(extension)
    return body
