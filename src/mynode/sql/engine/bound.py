"""The first step of `engine.planned`: binds a parsed statement, and says what it does."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import nullcontext
from typing import Final, get_args

from mynode.base.frozen import Frozen
from mynode.mvcc.locks import ACCESS_SHARE, ROW_EXCLUSIVE, Locks, Modes
from mynode.relation.acl import allows
from mynode.relation.catalog import Catalog
from mynode.relation.catalog_codec import encode_view
from mynode.relation.keys import routine_record_key, row_prefix, table_record_key
from mynode.relation.names import RelationKey, schema_of
from mynode.relation.roles import EVERYBODY, EXECUTE, INSERT, USAGE
from mynode.relation.routines import Routine
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.analysis.binding.bound_trees import binding
from mynode.sql.analysis.binding.parameters import ParameterTypes
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.catalog.privileges import Needs
from mynode.sql.catalog.statement_facts import Facts, current_facts
from mynode.sql.commands.schema.statements import Planner
from mynode.sql.optimizer.paths.usable_paths import note_computed_paths
from mynode.sql.plan.effects import plan_is_volatile
from mynode.sql.plan.rewriting import change_top, rewrite_plan
from mynode.sql.syntax import ast
from mynode.sql.syntax.parsed import ParsedStatement
lazy from mynode.sql.analysis.routines.embedded_sql import need_schemas
lazy from mynode.sql.commands.upgrade.definitions import converting_first
lazy from mynode.sql.optimizer import inlining

_DEFINING: Final = (
    *get_args(ast.SchemaChange),
    *get_args(ast.RoutineStatement),
    *get_args(ast.ExtensionStatement),
    *get_args(ast.MaterializedStatement),
    ast.CreateStatistics,
    ast.FillSchema,
    ast.PolicyStatement,
    ast.PublicationStatement,
    ast.Reindex,
)


class BoundStatement(Frozen, eq=False):
    """A logical plan that is not optimized yet, and what the binder has recorded about it.

    The optimizer can add to `tables` and `facts`, since it finds partitions. So read the properties after it has run.

    Attributes:
        inlined: the routines whose bodies have replaced calls.
        gone: the ids of those of which no call is left.
    """

    parsed: ParsedStatement
    node: plan.Plan
    tables: TableNames
    facts: Facts
    inlined: tuple[Routine, ...]
    gone: frozenset[int]

    @property
    def called(self) -> list[Routine]:
        """The routines that the plan calls."""
        return [routine for routine, _ in self.facts.calls if routine.id not in self.gone]

    @property
    def only_explains(self) -> bool:
        """Whether it is an EXPLAIN that does not run its statement."""
        return isinstance(self.node, plan.Explain) and not self.node.options.analyze

    @property
    def executed(self) -> plan.Plan:
        """The plan, or the one inside an EXPLAIN ANALYZE."""
        return self.node.plan if isinstance(self.node, plan.Explain) and self.node.options.analyze else self.node

    @property
    def may_only_read(self) -> bool:
        """Whether it changes data only if its VOLATILE functions or its procedure do."""
        is_read = self.parsed.is_read_only or isinstance(self.parsed.ast, ast.Call)
        return self.only_explains or (is_read and not (self.tables.locked or self.facts.calls_writing_function))

    @property
    def is_read_only(self) -> bool:
        """Whether it cannot change data."""
        return self.parsed.is_read_only and self.may_only_read and (self.only_explains or not self.facts.calls_writer)

    @property
    def has_index_expressions(self) -> bool:
        """Whether one of its tables has an index on expressions, or a partial index."""
        return any(index.expressions for table in self.tables.used.values() for index in table.indexes)

    @property
    def is_pure(self) -> bool:
        """Whether it is a query without effects, unless its routines have some."""
        return isinstance(self.node, plan.Select) and self.may_only_read and not plan_is_volatile(self.node.input)

    @property
    def needs_types(self) -> bool:
        """See `Planned.needs_types`."""
        catalog = self.tables.catalog
        has_own_names = bool(catalog.additions) or any(schema.types for schema in catalog.schemas.values())
        binds_late = catalog.has_partitions or self.has_index_expressions or not isinstance(self.node, plan.DataPlan)
        return has_own_names or binds_late

    @property
    def _may_change_rows(self) -> bool:
        if isinstance(self.node, plan.CreateTableAs):
            return self.node.with_data and bool(self.node.changes)
        return not self.only_explains and not isinstance(self.node, plan.SchemaPlan)

    def needs(self) -> Needs:
        """The privileges that it needs."""
        tables, calls = self.tables, self.facts.calls
        if calls:
            need_schemas(self.parsed.ast, calls, tables)
        for routine, _ in () if isinstance(self.node, plan.SchemaPlan) else calls:
            if routine.aggregation is not None:  # It has a result even if it never gets a row.
                tables.need(EXECUTE, routine)
        _need_schemas_of_types(self.parsed, tables, self.facts.searched)
        return Needs(tuple(tables.needs.values()))

    def intents(self) -> Locks:
        """See `LockNotes.intents`."""
        return self.tables.locked if self._may_change_rows else {}

    def uses(self) -> frozenset[tuple[bytes, Modes]]:
        """See `LockNotes.uses`. The privileges tell the named tables from those that only foreign keys lead to."""
        if isinstance(self.node, plan.LockTables):  # It asks for its own modes, perhaps with NOWAIT.
            return frozenset()
        may_insert = self._may_change_rows
        return frozenset(
            (row_prefix(need.object.id), ROW_EXCLUSIVE if may_insert and need.privilege == INSERT else ACCESS_SHARE)
            for need in self.tables.needs.values()
            if isinstance(need.object, Table)
        )

    def expanded(self) -> tuple[tuple[bytes, bytes | None], ...]:
        """See `Planned.expanded`."""
        catalog, views = self.tables.catalog, self.tables.used_views.values()
        searched = () if isinstance(self.node, plan.SchemaPlan) else self.facts.searched
        absent = sorted(key for key in searched if catalog.relation(key) is None)
        return (
            *((table_record_key(view.key, catalog.database), encode_view(view)) for view in views),
            *((routine_record_key(routine.id, catalog.database), None) for routine in self.inlined),
            *((table_record_key(key, catalog.database), None) for key in absent),
        )


def bind(parsed: ParsedStatement, catalog: Catalog, parameters: ParameterTypes) -> BoundStatement:
    """Call this while `recording`. Raises an `SqlError` if the statement is invalid."""
    tables, facts = TableNames(catalog), current_facts()
    tables.may_name_ctid, tables.past = parsed.names_row_versions, parsed.past
    planner, forget_types = Planner(tables, parameters), parameters.mark()
    must_convert = _defines(parsed) and bool(catalog.older_records())
    with binding(parsed.text) if parsed.is_bound else nullcontext():
        node = converting_first(parsed) if must_convert else planner.statement(parsed.ast)
    if not facts.keeps_stable and _may_change_settings(node, tables, facts):
        facts.keeps_stable = True
        if facts.has_folded_stable:  # The call that can change them may be bound last, and still run first.
            forget_types()
            facts.calls.clear()
            return bind(parsed, catalog, parameters)
    if planner.uses.shared:
        node = change_top(node, planner.uses.with_plans)
    inlined, gone = tuple[Routine, ...](), frozenset[int]()
    # A body must be bound with the role and the search path of its call, which a change of settings can precede.
    if not facts.changes_settings and any(routine.language == "sql" for routine, _ in facts.calls):
        node, inlined, gone = inlining.inline(node, tables, planner.ids)
    if any(index.expressions or index.is_inverted for table in tables.used.values() for index in table.indexes):
        node = rewrite_plan(node, note_computed_paths)  # It binds the expressions of indexes.
    return BoundStatement(parsed, node, tables, facts, inlined, gone)


def _may_change_settings(node: plan.Plan, tables: TableNames, facts: Facts) -> bool:
    """Whether the time zone or a style can change while the plan computes its rows."""
    node = node.plan if isinstance(node, plan.Explain) else node
    if not isinstance(node, (plan.DataPlan, plan.CreateTableAs)):
        return False
    if facts.may_change_settings or isinstance(node, plan.Select):
        return facts.may_change_settings
    of_views = any(view.triggers for view in tables.used_views.values())
    return of_views or any(each.timing == "BEFORE" for table in tables.used.values() for each in table.triggers)


def _defines(parsed: ParsedStatement) -> bool:
    """Whether the statement can create a definition, or change what one uses."""
    tree = parsed.ast.statement if isinstance(parsed.ast, ast.Explain) and parsed.ast.options.analyze else parsed.ast
    return not parsed.is_converted and isinstance(tree, _DEFINING) and not isinstance(tree, ast.CreateTableAs)


def _need_schemas_of_types(parsed: ParsedStatement, tables: TableNames, searched: Iterable[RelationKey]) -> None:
    """A type that is written with its schema needs USAGE on that. The search path has only usable schemas."""
    schemas = tables.catalog.schemas
    found = filter(None, map(schemas.get, set(map(schema_of, searched))))
    if not parsed.is_bound and not all(allows(each, {EVERYBODY}, USAGE, may_pass_on=False) for each in found):
        for node in ast.walk(parsed.ast):
            if isinstance(node, ast.TypeName) and node.schema is not None and node.schema in schemas:
                tables.need(USAGE, schemas[node.schema])
