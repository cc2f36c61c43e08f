"""Builds the function that executes a `ModifyTable`."""

from __future__ import annotations

from collections.abc import Sequence

from mynode.relation.catalog import Catalog
from mynode.relation.schema import NO_ID, Table
from mynode.sql import plan
from mynode.sql.execution import numbered_rows, operators
from mynode.sql.execution.build_queries import QueryBuilder
from mynode.sql.execution.modify.statement import BulkInsert, modify_table, once_each, with_records
from mynode.sql.execution.modify.targets import DELETE, INSERT, UPDATE, Change, Target, leaf_of
from mynode.sql.execution.output import Returning
from mynode.sql.execution.row_checks import RowCheck
from mynode.sql.physical.nodes import AtOnce, BeforeStatement, Values
from mynode.sql.physical.statements import ModifyTable, PerRowQueries
from mynode.sql.plan.compiler import Compiler
from mynode.sql.plan.expressions import PlanColumn
from mynode.sql.plan.parts import assigned_by
from mynode.sql.runtime.context import Batches, Execute, Execution, ExecutionContext, PerRow, in_batches
from mynode.values.types import Row
lazy from mynode.sql.analysis.partitions import tree as partition_tree
lazy from mynode.sql.execution import dependent_join
lazy from mynode.sql.execution.modify import merge
lazy from mynode.sql.execution.modify.foreign_keys import ForeignKeys
lazy from mynode.sql.execution.modify.routing import Router


class ModifyBuilder:
    """Builds one change.

    Args:
        builder: builds its queries.
        catalog: see `execution.build.Builder`.
    """

    def __init__(self, builder: QueryBuilder, catalog: Catalog, queries: PerRowQueries) -> None:
        self._builder, self._catalog, self._queries = builder, catalog, queries

    def statement(self, node: ModifyTable, *, is_alone: bool) -> Execute:
        """The function that executes the change. Unless it `is_alone`, it is a part of a statement with WITH."""
        planned = node.origin
        if isinstance(planned, plan.Merge):
            return self._merge(node, planned, is_alone=is_alone)
        returning, upsert = self._returning(planned), self._upsert(planned)
        is_insert = isinstance(planned, plan.Insert)
        change = Change(
            (INSERT, UPDATE) if upsert is not None else (type(planned).__name__.upper(),),
            assigned_by(planned),
            node.runs_routines,
            self._guards(planned),
            planned.on_conflict if isinstance(planned, plan.Insert) else None,
            upsert,
            returns=returning is not None,
            returns_keys=is_insert and len(planned.input.columns) > len(planned.table.columns),
            returns_replaced=isinstance(planned, plan.Insert) and bool(planned.replaced),
            has_one_row=_has_one_row(node),
        )
        target = self._target(planned.table, change, [planned])
        execute = modify_table(target, self._source(node, planned, change), returning)
        return _looking_back(execute) if node.looks_back else execute

    def _source(self, node: ModifyTable, planned: plan.ChangePlan, change: Change) -> Batches:
        source, width = self._builder.query(node.input), len(planned.table.columns)
        if not isinstance(planned, plan.Insert) and planned.repeats:
            source = once_each(source, width)
        if not node.runs_routines:
            return source
        if not isinstance(planned, plan.Insert) and planned.table.id != NO_ID:
            source = with_records(source, width)
        if _has_one_row(node):
            return source
        source = source if node.is_interleaved else operators.gathered(source)
        return operators.row_by_row(source) if change.returns else source  # RETURNING can call routines, too.

    def _merge(self, node: ModifyTable, planned: plan.Merge, *, is_alone: bool) -> Execute:
        source, columns, changes = self._builder.query(node.input), node.input.columns, planned.changes
        clauses = [
            merge.Clause(
                each.match,
                None if each.condition is None else self._per_row(each.condition, columns),
                each.event,
                self._per_row(each.row, columns),
            )
            for each in planned.clauses
        ]
        written = (self._guards(each, plan.Moment.WRITTEN).get(plan.Moment.WRITTEN) for each in changes)
        guard = next(filter(None, written), None)
        returned = planned.returning
        returning = None if returned is None else self._returned(returned, (*planned.written, *columns), None)
        events = tuple(event for event in (INSERT, UPDATE, DELETE) if any(each.event == event for each in clauses))
        change = Change(
            events,
            tuple(ordinal for each in changes for ordinal in assigned_by(each)),
            node.runs_routines,
            {moment: check for each in changes for moment, check in self._guards(each).items()},
            returns=returning is not None or guard is not None,
            returns_keys=returning is not None,
            inserts_wait=events != (INSERT,),
        )
        target = self._target(planned.table, change, changes)
        return merge.merge(merge.Merge(target, source, clauses, guard, returning, node.is_interleaved, is_alone))

    def insert_all(self, node: plan.Plan) -> BulkInsert | None:
        """For an INSERT of one row of VALUES that runs no routines: the way to execute it for many rows at once.

        None if the result could differ from executing the statement once for each row.
        """
        match node:
            case plan.Insert(input=plan.ValueRows((values,)), on_conflict=None, returning=None):
                is_of_tree = node.table.partitioning or node.table.partition
                tables = partition_tree.whole_tree(node.table, self._catalog) if is_of_tree else [node.table]
                if {table.key for table in tables} & {each.table for table in tables for each in table.foreign_keys}:
                    return None
                if not all(each.moment is plan.Moment.INSERTED and not each.values.query for each in node.guards):
                    return None
                target = self._target(node.table, Change((INSERT,), guards=self._guards(node)), [node])
                compute = numbered_rows.for_parameters(values, Compiler(memoizes=False).row_for_each(values))
                if target.router is not None:
                    return BulkInsert(compute, lambda rows: modify_table(target, lambda _: in_batches(rows), None))
                return BulkInsert(compute, lambda rows: modify_table(target, lambda _: iter((rows,)), None))
        return None

    def _target(self, table: Table, change: Change, parts: Sequence[plan.ChangePlan]) -> Target:
        """Of several parts, DELETE and UPDATE come first. Their foreign keys reach as far as any."""
        if table.id == NO_ID:
            return Target(table, change)
        if table.partitioning is not None:
            return Target(table, change, router=Router(table, change, self._catalog))
        tables = self._builder.tables
        rules = next((each.rules for each in parts if not isinstance(each, plan.Delete)), None)
        planned = next((each.foreign_keys for each in parts if each.foreign_keys), None)
        foreign_keys = None if planned is None else ForeignKeys(planned, tables, self._catalog)
        arbiters = () if change.on_conflict is None else change.on_conflict.constraints
        return Target(table, change, leaf_of(tables[table.key], rules, foreign_keys, change, arbiters))

    def _returning(self, node: plan.Insert | plan.Update | plan.Delete) -> Returning | None:
        guard = self._guards(node, plan.Moment.WRITTEN).get(plan.Moment.WRITTEN)
        if node.returning is None:
            return guard and Returning(lambda rows, context: list(guard(rows, context)[:0]), ())
        replaced = node.replaced if isinstance(node, plan.Insert) else ()
        return self._returned(node.returning, (*node.input.columns, *replaced), guard)

    def _returned(self, node: plan.Returning, columns: Sequence[PlanColumn], guard: RowCheck | None) -> Returning:
        compute = self._per_row(node.values, (*columns, *node.nulls))
        return Returning(
            _after(guard, _padded(compute, len(columns), node.nulls) if node.nulls else compute), node.columns
        )

    def _upsert(self, node: plan.ChangePlan) -> PerRow | None:
        """Computes the rows of ON CONFLICT DO UPDATE."""
        update = node.on_conflict.update if isinstance(node, plan.Insert) and node.on_conflict else None
        guard = self._guards(node, plan.Moment.CONFLICTING).get(plan.Moment.CONFLICTING)
        return None if update is None else _after(guard, self._per_row(update.values, update.columns))

    def _guards(self, node: plan.ChangePlan, *moments: plan.Moment) -> dict[plan.Moment, RowCheck]:
        """The guards for these moments; by default, those of new rows."""
        return {
            guard.moment: _passing(self._per_row(guard.values, guard.columns))
            for guard in (() if isinstance(node, plan.Delete) else node.guards)
            if guard.moment in (moments or (plan.Moment.INSERTED, plan.Moment.UPDATED))
        }

    def _per_row(self, per_row: plan.PerRow, columns: Sequence[PlanColumn]) -> PerRow:
        if per_row.query is not None:
            return dependent_join.found_for_each(self._builder.query(self._queries[id(per_row)][1]), columns)
        return Compiler(columns).rows(per_row.condition, per_row.values)


def _has_one_row(node: ModifyTable) -> bool:
    source = node.input.input if isinstance(node.input, BeforeStatement) else node.input
    return isinstance(source, AtOnce) or (isinstance(source, Values) and len(source.rows) == 1)


def _looking_back(execute: Execute) -> Execute:
    """Keeps the tables as they were before the statement, for upserts and for sub-queries that run for changed rows."""

    def run(context: ExecutionContext) -> Execution:
        context.before = context.before or context.transaction.at_present()
        return execute(context)

    return run


def _passing(compute: PerRow) -> RowCheck:
    def check(rows: Sequence[Row], context: ExecutionContext) -> Sequence[Row]:
        compute(rows, context)
        return rows

    return check


def _padded(compute: PerRow, width: int, nulls: Sequence[PlanColumn]) -> PerRow:
    padding = (None,) * len(nulls)
    return lambda rows, context: compute([row[:width] + padding for row in rows], context)


def _after(guard: RowCheck | None, compute: PerRow) -> PerRow:
    return compute if guard is None else lambda rows, context: compute(guard(rows, context), context)
