"""Plans statements of all kinds."""

from __future__ import annotations

from typing import assert_never

from mynode.base.frozen import replace
from mynode.base.invariant import unreachable
from mynode.base.sql_errors import (
    DuplicateTableError,
    FeatureNotSupportedError,
)
from mynode.relation.dependencies import views_lost
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.analysis.binding.open_types import with_types
from mynode.sql.analysis.binding.parameters import ParameterTypes
from mynode.sql.analysis.binding.typed_calls import TypedCalls
from mynode.sql.analysis.planning.locking import lock_tables
from mynode.sql.analysis.planning.statements import DataPlanner
from mynode.sql.plan.expressions import ColumnValue
from mynode.sql.syntax import ast
lazy from mynode.sql.commands import relations as command_relations
lazy from mynode.sql.commands import statistics as command_statistics
lazy from mynode.sql.commands import verbs
lazy from mynode.sql.commands.ddl import (
    extension_statements,
    for_owner,
    materialized_views,
    policy_statements,
    publication_statements,
    refresh,
    routine_statements,
    schema_elements,
    subscription_statements,
)
lazy from mynode.sql.commands.partitions import definitions as partition_definitions
lazy from mynode.sql.commands.partitions import reindex
lazy from mynode.sql.commands.schema import (
    alter_relation,
    alter_table,
    analyze,
    foreign_keys,
    generated,
    indexes,
    like,
    schemas,
    sequences,
    truncate,
    types,
    views,
)
lazy from mynode.sql.commands.schema import tables as new_tables
lazy from mynode.sql.commands.schema.options import with_storage
lazy from mynode.sql.commands.upgrade import definitions as older_definitions
lazy from mynode.sql.system import show


class Planner(DataPlanner):
    """Plans one statement for one version of the catalog."""

    __slots__ = ()

    def statement(self, statement: ast.Statement) -> plan.Plan:
        """The plan of a statement. Raises `SqlError`."""
        match statement:
            case ast.Query() | ast.Insert() | ast.Update() | ast.Delete() | ast.Merge() | ast.WithChanges():
                return self.data_plan(statement)
            case ast.Explain():
                node = self._with_plan(statement.statement)
                return plan.Explain(
                    node if statement.options.analyze else self._with_dropped_views(node), statement.options
                )
            case ast.ShowTables():
                return plan.ShowTables()
            case ast.Maintain() if statement.analyzed is not None:
                return analyze.plan_analyze(statement, self._tables)
            case ast.Maintain(command, tables):
                for name in tables:
                    self._tables.find_stored(name)
                return plan.Nothing(command)
            case ast.Reindex():
                return reindex.plan_reindex(statement, self._tables)
            case ast.UpgradeDefinitions():
                return older_definitions.plan_statement(statement)
            case ast.LockTable():
                return lock_tables(statement, self._tables)
            case ast.SetConstraints(names, deferred):
                return plan.SetConstraints(names, deferred)
            case ast.Notify(channel, payload):
                return plan.Notify(channel, payload)
            case ast.Call(procedure):
                return routine_statements.plan_call(procedure, self._tables, self._parameters)
            case ast.Do(owner_of=ast.TableName() as table):
                return for_owner.plan_statement(table, statement.body)
            case ast.Do():
                return routine_statements.plan_do(statement)
            case ast.FillSchema():
                return schema_elements.plan_schema(statement)
            case ast.PolicyStatement():
                return policy_statements.plan_statement(statement)
            case ast.SubscriptionStatement():
                return subscription_statements.plan_statement(statement, self._parameters)
            case ast.PublicationStatement():
                return publication_statements.plan_statement(statement)
            case ast.CreateMaterializedView() | ast.RefreshMaterializedView():
                return materialized_views.plan_statement(statement)
            case ast.CreateStatistics() | ast.AlterStatistics():
                return command_statistics.plan_statistics(statement)
            case ast.QueryOfMaterialized(name):
                return plan.Select(refresh.rows_of(name, self._tables, self._queries()))
            case ast.ShowColumns():
                return self._show_columns(statement.table)
            case ast.ShowIndexes():
                return self._show_indexes(statement.table)
        if isinstance(statement, ast.RoutineStatement):
            return routine_statements.plan_statement(statement)
        if isinstance(statement, ast.ExtensionStatement):
            return extension_statements.plan_statement(statement)
        if isinstance(statement, ast.FromPast):
            raise FeatureNotSupportedError("only a session can read the past", position=statement.as_of.position)
        if isinstance(statement, ast.AccessChange):
            return plan.ChangeAccess(statement)
        if isinstance(statement, (ast.TransactionControl, ast.SessionControl)):
            raise FeatureNotSupportedError(
                "the session runs this statement without a plan", position=statement.position
            )
        return self._schema_plan(statement)

    def _with_plan(self, statement: ast.DataStatement | ast.SchemaChange) -> plan.DataPlan | plan.SchemaPlan:
        match statement:
            case ast.Query() | ast.Insert() | ast.Update() | ast.Delete() | ast.Merge() | ast.WithChanges():
                return self.data_plan(statement)
        return self._schema_plan(statement)

    def _with_dropped_views(self, node: plan.DataPlan | plan.SchemaPlan) -> plan.DataPlan | plan.SchemaPlan:
        """The plan as EXPLAIN shows it. When it runs, it finds its dependents afterwards."""
        catalog = self._tables.catalog
        match node:
            case plan.ChangeObjects(statement):
                return replace(node, dropped_views=command_relations.views_dropped_by(statement, self._tables))
            case plan.AlterTable(Table() as old, _, plan.Alteration() as done):
                return replace(node, alteration=replace(done, dropped_views=views_lost(old, done.table, catalog)))
        return node

    def _schema_plan(self, statement: ast.SchemaChange) -> plan.SchemaPlan:
        if isinstance(statement, ast.ObjectChange):
            return verbs.plan_change(statement)
        match statement:
            case ast.CreateTable():
                return self._create_table(statement)
            case ast.CreateTableAs():
                return self._create_table_as(statement)
            case ast.AlterTable() if same := alter_relation.as_alter_relation(statement, self._tables):
                return replace(alter_relation.alter_relation(same, self._tables), tag="ALTER TABLE")
            case ast.AlterRelation():
                return alter_relation.alter_relation(statement, self._tables)
            case ast.AlterTable():
                return alter_table.plan_alter_table(statement, self._tables, self.ids)
            case ast.Truncate():
                return truncate.plan_truncate(statement, self._tables)
            case ast.CreateView():
                return views.create_view(statement, self._tables)
            case ast.CreateIndex():
                planned = indexes.plan_create_index(statement, self._tables)
                generated.check_virtual(replace(planned.table, indexes=tuple(filter(None, [planned.draft]))))
                return planned
            case ast.CreateEnum() | ast.CreateComposite() | ast.CreateDomain():
                return types.create_type(statement, self._tables)
            case ast.AlterType():
                return types.alter_type(statement, self._tables)
            case ast.CreateSequence():
                return sequences.create_sequence(statement, self._tables)
            case ast.AlterSequence():
                return sequences.alter_sequence(statement, self._tables)
            case ast.CreateSchema():
                return schemas.create_schema(statement, self._tables)
        assert_never(statement)

    # --- changes of the schema ----------------------------------------------------------------------------------------

    def _schema_of(self, statement: ast.CreateTable | ast.CreateTableAs) -> str:
        """The schema of the new table. Notes that IF NOT EXISTS skips an existing one.

        Raises `DuplicateTableError` if an index has the name. IF NOT EXISTS only skips an existing table or view.
        """
        new, tables = statement.table, self._tables
        schema = tables.schema_for(new)
        if tables.is_taken(schema, new.name):
            error = DuplicateTableError(f'relation "{new.name}" already exists', position=new.position)
            if not tables.has(ast.TableName(schema, new.name, new.position)):
                raise error
            if statement.if_not_exists:
                tables.skip(error.message, error.sqlstate)
        return schema

    def _create_table_as(self, statement: ast.CreateTableAs) -> plan.CreateTableAs:
        schema = self._schema_of(statement)
        match self.data_plan(statement.query):
            case plan.WithChanges(changes, plan.Select(rows)):
                pass
            case plan.Select(rows):
                changes = ()
            case _:
                unreachable("the statement ends with a query")
        table = new_tables.table_of_query(statement, schema, rows)
        table = replace(table, on_commit=statement.on_commit)
        if any(column.type.is_keyed for column in table.columns):
            values, types = list(map(ColumnValue, rows.columns)), [column.type for column in table.columns]
            rows = with_types(rows, values, types, TypedCalls(ParameterTypes({})), self.ids, 0)
        return plan.CreateTableAs(table, rows, statement.if_not_exists, statement.with_data, changes)

    def _create_table(self, statement: ast.CreateTable) -> plan.CreateTable:
        if statement.partition_of is not None:
            statement = partition_definitions.written_out(statement, self._tables)
        statement = like.written_out(statement, self._tables)
        table = new_tables.define_table(statement, self._schema_of(statement), self.ids)
        table = new_tables.with_free_key_name(table, statement, self._tables)
        table = sequences.with_sequences(table, statement.columns, self._tables)
        if statement.partition_by is not None:
            table = partition_definitions.with_key(table, statement.partition_by)
        table = replace(table, indexes=indexes.unique_indexes(statement, table, self._tables))
        named = {constraint.name for constraint in statement.constraints if constraint.name is not None}
        keys = foreign_keys.foreign_keys(statement, table, self._tables, named | set(table.constraint_names()))
        table = replace(table, foreign_keys=keys, on_commit=statement.on_commit)
        table = with_storage(table, statement.options, is_unlogged=statement.is_unlogged)
        generated.check_virtual(table)
        return plan.CreateTable(like.completed(table, statement, self._tables), statement.if_not_exists)

    def _show_columns(self, name: ast.TableName) -> plan.Select:
        view = self._tables.view(name)
        if view is not None:
            return show.show_view_columns(self._queries().view(view, name).columns, self.ids)
        return show.show_columns(self._tables.find_stored(name), self.ids)

    def _show_indexes(self, name: ast.TableName) -> plan.Select:
        return show.show_indexes(
            None if self._tables.view(name) is not None else self._tables.find_stored(name), self.ids
        )
