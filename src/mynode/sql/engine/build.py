"""Lowers a plan of any kind to a physical plan, and builds the function that executes it."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial

from mynode.base.invariant import unreachable
from mynode.relation.catalog import Catalog, relation_keys
from mynode.relation.names import INTERNAL, RelationKey, name_of, schema_of, search_path
from mynode.relation.routines import Routine
from mynode.relation.rows import TableRows
from mynode.sql import plan
from mynode.sql.execution import copied, operators
from mynode.sql.execution.build import Builder
from mynode.sql.execution.key_ranges import ranges_of, rows_in
from mynode.sql.execution.output import long_ordinals, select
from mynode.sql.execution.tallying import note_scans
from mynode.sql.physical import statements
from mynode.sql.physical.demands import ALL_ROWS
from mynode.sql.physical.lower_statements import StatementLowering
from mynode.sql.physical.scans import lowered_scan
from mynode.sql.runtime.context import Batches, Execute, ExecutionContext, Export, letting_go, typed_if_deep
from mynode.sql.runtime.counts import tally_key
from mynode.values.types import Row
lazy from mynode.sql.commands.ddl import build as ddl
lazy from mynode.sql.commands.ddl.schema_changes import create_table_as, when_settled
lazy from mynode.sql.commands.ddl.schema_statement import SchemaStatement
lazy from mynode.sql.execution import analyze
lazy from mynode.sql.execution.modify.statement import BulkInsert
lazy from mynode.sql.execution.vectors.export import exported
lazy from mynode.sql.optimizer.paths.costs import estimates_of
lazy from mynode.sql.physical import vector_forms
lazy from mynode.sql.physical.explain import Explained, Explanation


class StatementBuilder:
    """Makes the executable forms of one plan, which uses these tables and calls these routines.

    Args:
        catalog: see `execution.build.Builder`.
        schema_statement: given if the statement can change the schema.

    Attributes:
        tables: access to the rows of each table, by name.
    """

    def __init__(
        self,
        tables: Iterable[TableRows],
        called: Sequence[Routine],
        catalog: Catalog | None,
        schema_statement: SchemaStatement | None,
    ) -> None:
        self._schema_statement = schema_statement
        self._builder = Builder(tables, catalog)
        self.tables = self._builder.tables
        calls_writers = any(routine.volatility == "v" for routine in called)
        self._lowering = StatementLowering(self.tables, uses_routines=bool(called), calls_writers=calls_writers)

    @property
    def uses_routines(self) -> bool:
        """After `statement`: whether the plan calls the user's functions or fires triggers."""
        return self._lowering.uses_routines

    @property
    def reads_much(self) -> bool:
        """After `statement`: see `Lowering`."""
        return self._lowering.reads_much

    @property
    def operators(self) -> int:
        """After `statement`: about how many the plan has."""
        return self._lowering.operators

    def statement(self, node: plan.Plan) -> Execute:
        """The function that executes the statement."""
        if isinstance(node, (plan.DataPlan, plan.SchemaPlan)):
            return self._built(self._lowered(node), self._lowering)
        match node:
            case plan.Notify(channel, payload):
                return operators.notifying(channel, payload)
            case plan.Compiled(execute):
                self._lowering.uses_routines = True
                return self._defining(node, execute)
            case plan.ShowTables():
                return select(operators.value_rows(_shown_tables), [0], tag="SHOW")
            case plan.Explain():
                return self._explain(node)
        return ddl.build(node)

    def _lowered(self, node: plan.DataPlan | plan.SchemaPlan) -> Explained:
        if isinstance(node, plan.DataPlan):
            return self._lowering.statement(node)
        return self._lowering.create_table_as(node) if isinstance(node, plan.CreateTableAs) else node

    def _built(self, node: Explained, lowering: StatementLowering) -> Execute:
        match node:
            case statements.Select() | statements.ModifyTable() | statements.WithChanges():
                execute = self._builder.statement(node)
            case statements.CreateTableAs():
                execute = self._defining(node.origin, when_settled(create_table_as(node.origin, self._source(node))))
            case _:
                lowering.uses_routines |= ddl.fires_triggers(node)
                execute = self._defining(node, ddl.build(node))
        execute = letting_go(execute) if lowering.keeps_rows else execute
        return typed_if_deep(execute) if lowering.is_deep else execute

    def _source(self, node: statements.CreateTableAs) -> Batches:
        if isinstance(node.input, statements.WithChanges):
            return self._builder.statement(node.input)
        return self._builder.query(node.input)

    def _defining(self, node: plan.SchemaPlan | plan.Compiled, change: Execute) -> Execute:
        return partial((self._schema_statement or unreachable("it can change the schema")).run, node, change)

    def _explain(self, node: plan.Explain) -> Execute:
        explanation, uses_routines = Explanation(node.options, estimates_of(node)), self.uses_routines
        statement = self._lowered(node.plan)
        if not node.options.analyze:
            self._lowering.uses_routines = uses_routines  # It fires no triggers.
            lines = explanation.rows(statement)
            return select(operators.value_rows(lambda _: lines), [0], tag="EXPLAIN")
        self._builder.measures = True
        execute = self._built(statement, self._lowering)
        if isinstance(node.plan, plan.SchemaPlan):
            execute = analyze.measured_statement(execute, statement)
        return analyze.analyzed(execute, statement, explanation)

    def insert_all(self, node: plan.Plan) -> BulkInsert | None:
        """See `execution.build.Builder.insert_all`."""
        return None if self.uses_routines else self._builder.insert_all(node)

    def copy_all(self, node: plan.Plan) -> Execute | None:
        """For the INSERT of a COPY: one statement for all the rows of parameters in `context.kept[copied.COPIED]`."""
        if not isinstance(node, plan.Insert) or (row := copied.copied_row(node)) is None:
            return None
        calls_writers = self._lowering.calls_writers
        lowering = StatementLowering(self.tables, uses_routines=self.uses_routines, calls_writers=calls_writers)
        lowering.copied, lowering.is_interleaved = row, self.uses_routines or copied.has_subqueries(node)
        return self._built(lowering.statement(node), lowering)

    def export(self, node: plan.Plan) -> Callable[[ExecutionContext], Export | None] | None:
        """For a query that only picks columns of a range of a table: a function that returns the rows as records.

        It returns None for a range that is not worth loading numpy.
        """
        if not isinstance(node, plan.Select) or (picked := vector_forms.picked_columns(node.input)) is None:
            return None
        (scan, ordinals), long = picked, long_ordinals(node.input.columns)
        rows = self.tables[scan.table.key]
        ranges = ranges_of(lowered_scan(scan, ALL_ROWS), rows)

        def run(context: ExecutionContext) -> Export | None:
            transaction, keys = context.transaction.for_scan(), ranges(context)
            if len(keys) != 1 or (count := rows_in(transaction, keys)) <= vector_forms.LARGE_ROWS:
                return None
            note_scans(context, tally_key(scan.table, scan.path), rows=round(count))
            return exported(rows, ordinals, long, transaction, keys[0])

        return run


def _shown_tables(context: ExecutionContext) -> list[Row]:
    return [_shown(key) for key in relation_keys(context.transaction) if schema_of(key) != INTERNAL]


def _shown(key: RelationKey) -> Row:
    """The name of a relation for SHOW TABLES, qualified unless its schema is on the search path."""
    schema, name = schema_of(key), name_of(key)
    return (name if schema in search_path() else f"{schema}.{name}",)
