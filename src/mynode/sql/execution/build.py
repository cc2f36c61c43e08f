"""Builds the executable form of a plan: a function that takes a context and executes the statement.

This module chooses how a statement runs, and how it writes rows. The operators that find the rows come from
`build_queries`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Final, assert_never

from mynode.relation.catalog import Catalog
from mynode.relation.routines import Routine
from mynode.relation.rows import TableRows
from mynode.sql import plan
from mynode.sql.execution import (
    carried,
    changes,
    copied,
    foreign_keys,
    hedging,
    insert_or,
    merge,
    numbered_rows,
    operators,
    subqueries,
    with_changes,
)
from mynode.sql.execution.build_queries import QueryBuilder, each_row, rows_function
from mynode.sql.execution.change_inputs import direct_scans, reads_at_once
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import (
    Batches,
    Execute,
    Execution,
    ExecutionContext,
    Export,
    PerRow,
    letting_go,
    typed_if_deep,
)
from mynode.sql.execution.output import Returning, long_ordinals, select, select_at_once
from mynode.sql.execution.row_checks import RowCheck, row_check
from mynode.sql.execution.vectors.choice import is_large, picked_columns
from mynode.sql.optimizer.rewriting import tops_of
from mynode.sql.plan.expressions import PlanColumn, is_volatile
from mynode.sql.plan.knowledge import Knowledge
from mynode.sql.plan.parts import assigned_by, is_volatile_plan, nodes, nodes_read_whole, only_inserts, volatile_sources
from mynode.values.types import Row
lazy from mynode.sql.execution.vectors import build as vectors
lazy from mynode.sql.partitions import api as partitions
lazy from mynode.sql.routines import api as routines

_NO_PARTITIONS: Final = Catalog(0, {})


class Builder(QueryBuilder):
    """Builds the statement of one plan.

    Args:
        catalog: the plan's catalog, if it has partitions. Other plans do not keep theirs alive.
    """

    __slots__ = ("_among_changes", "_bets", "_in_merge", "_partitioned")

    def __init__(
        self, tables: Iterable[TableRows], called: Sequence[Routine] = (), catalog: Catalog | None = None
    ) -> None:
        super().__init__(tables, called)
        self._among_changes = self._in_merge = False
        self._partitioned = catalog or _NO_PARTITIONS
        self._bets: tuple[plan.QueryNode, Knowledge] | None = None
        """The part of the statement that can lose a bet, and the knowledge of its plan."""

    def hedged(self, node: plan.Plan, knowledge: Knowledge, careful: Callable[[Knowledge], Execute]) -> Execute:
        """Like `statement`, with a second plan if the first makes a bet (`optimizer.bets`) that it can give up."""
        if not (knowledge.is_used and knowledge.can_restart) or isinstance(node, plan.Explain):
            return self.statement(node)
        top = tops_of(node)[0]
        has_bets = any(isinstance(part, (plan.Scan, plan.LookupJoin)) and part.stake for part in nodes(top))
        # A page calls a volatile function in FROM for few rows, as in PostgreSQL. But no call may be repeated.
        if not has_bets or self._calls_writers or volatile_sources(top):
            return self.statement(node)
        self._bets = top, knowledge
        return hedging.hedged(self.statement(node), node, knowledge, careful)

    def statement(self, node: plan.Plan) -> Execute:
        """The function that executes a query or a change of rows."""
        assert isinstance(node, plan.DataPlan)
        execute = self._statement(node)
        if not isinstance(node, plan.Select):
            execute = with_changes.checking_unique(execute, self.tables.values())
        return self._finished(execute)

    def _finished(self, execute: Execute) -> Execute:
        if self._keeps_rows:
            execute = letting_go(execute)
        return typed_if_deep(execute) if self._is_deep else execute

    def _statement(self, node: plan.DataPlan) -> Execute:
        if isinstance(node, (plan.Select, plan.Update, plan.Delete, plan.Merge)):
            self._read_whole.update(map(id, nodes_read_whole(node.input)))
        elif isinstance(node, plan.Insert):
            self._stored_whole.update(map(id, nodes_read_whole(node.input)))
        if isinstance(node, plan.ChangePlan) and self._calls_writers:
            self._is_interleaved = True
        if isinstance(node, plan.ChangePlan) and node.table.partitioning is not None:
            return self._routed(node)
        if isinstance(node, plan.ChangePlan) and (self.uses_routines or _fires_triggers(node)):
            return self._row_by_row(node)
        if isinstance(node, (plan.Update, plan.Delete)) and not self._among_changes:
            self._direct = direct_scans(node)
        if isinstance(node, plan.ChangePlan) and not (self._among_changes or isinstance(node.input, plan.ValueRows)):
            self._carried = carried.carried_by(node, self.tables[node.table.key])
        match node:
            case plan.Select():
                at_once = self._at_once(node.input)
                if at_once is not None:
                    return select_at_once(at_once, long_ordinals(node.input.columns))
                return select(self.query(node.input), long_ordinals(node.input.columns))
            case plan.Insert():
                return self._insert(node)
            case plan.Update():
                target, source, returning = self._target(node), self._changed(node), self._returning(node)
                return _looking_back(
                    node,
                    changes.update(
                        target, source, returning, assigned=node.assigned, moves=node.moves, in_merge=self._in_merge
                    ),
                )
            case plan.Delete():
                rows, references = self.tables[node.table.key], self._foreign_keys(node.foreign_keys)
                deleted = changes.delete(rows, references, self._changed(node), self._returning(node))
                return _looking_back(node, deleted)
            case plan.WithChanges(common, statement):
                self._among_changes = True
                self.uses_routines |= any(map(self._fires, (*(each.change for each in common), statement)))
                steps, main = [self._step(change.change) for change in common], self._step(statement)
                return with_changes.with_changes(node, steps, main, uses_routines=self.uses_routines)
            case plan.Merge():
                return self._merge(node)
        assert_never(node)

    def _row_by_row(self, node: plan.ChangePlan) -> Execute:
        """A change during which routines run, which can read and write the same table between two rows."""
        source = self._found(node.input) if isinstance(node, plan.Insert) else self._changed(node)
        self.uses_routines = True
        execute = routines.change(
            node,
            self.tables.get(node.table.key),
            source,
            self._foreign_keys(node.foreign_keys),
            self._returning(node),
            self._upsert(node),
            self._guards(node),
            is_interleaved=self._is_interleaved,
        )
        return _looking_back(node, execute)

    def _routed(self, node: plan.ChangePlan) -> Execute:
        """A change of a partitioned table."""
        self.uses_routines |= self._fires(node)
        source = self._source(node) if isinstance(node, plan.Insert) else self._changed(node)
        new_rows = self._upsert(node)
        return _looking_back(
            node,
            partitions.change(
                node,
                self._partitioned,
                source,
                self._returning(node),
                new_rows,
                self._guards(node),
                is_interleaved=self._is_interleaved,
                uses_routines=self.uses_routines,
            ),
        )

    def _fires(self, node: plan.Select | plan.ChangePlan) -> bool:
        """Whether a part of the statement can fire triggers."""
        if isinstance(node, plan.Select) or node.table.partitioning is None:
            return not isinstance(node, plan.Select) and _fires_triggers(node)
        tables = [rows.table for rows in self.tables.values()]
        return any(each.may_fire("INSERT") if only_inserts(node) else each.triggers for each in tables)

    def _merge(self, node: plan.Merge) -> Execute:
        self.uses_routines |= any(map(self._fires, node.changes))
        self._among_changes = self._in_merge = True
        self._is_interleaved = self._calls_writers
        source, columns = self.query(node.input), node.input.columns
        clauses = [
            merge.Clause(
                each.is_matched,
                None if each.condition is None else self._per_row(each.condition, columns),
                each.event,
                self._per_row(each.row, columns),
            )
            for each in node.clauses
        ]
        if not self.uses_routines:
            return merge.in_batches(source, clauses, list(map(self._statement, node.changes)))
        assigned = [ordinal for each in node.changes for ordinal in assigned_by(each)]
        guards = {moment: guard for each in node.changes for moment, guard in self._guards(each).items()}
        if node.table.partitioning is not None:
            return merge.row_by_row(
                source, clauses, partitions.writers(node.table, assigned, self._partitioned, guards)
            )
        rules = next((each.rules for each in node.changes if not isinstance(each, plan.Delete)), None)
        # Those of DELETE and UPDATE, which come first, reach as far as any.
        references = self._foreign_keys(next((each.foreign_keys for each in node.changes if each.foreign_keys), None))
        writers = routines.writers(rules, self.tables[node.table.key], assigned, references, guards)
        return merge.row_by_row(source, clauses, writers)

    def _step(self, node: plan.Select | plan.ChangePlan) -> with_changes.Step:
        return id(node), self._statement(node)

    def _insert(self, node: plan.Insert) -> Execute:
        target, source, returning = self._target(node), self._source(node), self._returning(node)
        if node.on_conflict is None:
            return _looking_back(node, changes.insert(target, source, returning))
        new_rows = self._upsert(node)
        constraints, with_xmax = node.on_conflict.constraints, node.xmax is not None
        assigned = node.on_conflict.update.assigned if node.on_conflict.update else ()
        return _looking_back(
            node,
            insert_or.insert_or(
                target, source, constraints, new_rows, returning, assigned=assigned, with_xmax=with_xmax
            ),
        )

    def insert_all(self, node: plan.Plan) -> changes.BulkInsert | None:
        """For an INSERT of one row of VALUES: the way to execute it for many rows of parameters at once.

        None if the result could differ from executing the statement once for each row.
        """
        match node:
            case plan.Insert(input=plan.ValueRows((values,)), xmax=None, on_conflict=None, returning=None) if (
                not self.uses_routines
            ):
                is_plain = node.table.partitioning is None
                is_of_tree = node.table.partitioning or node.table.partition
                tables = partitions.whole_tree(node.table, self._partitioned) if is_of_tree else [node.table]
                if {table.key for table in tables} & {each.table for table in tables for each in table.foreign_keys}:
                    return None
                if not all(
                    is_plain and each.moment is plan.Moment.INSERTED and not each.values.query for each in node.guards
                ):
                    return None
                target = self._target(node)
                compute = numbered_rows.for_parameters(values, Compiler(recalls=False).row_for_each(values))
                if not is_plain:
                    return changes.BulkInsert(compute, partitions.insert_all(node, self._partitioned))
                return changes.BulkInsert(compute, lambda rows: changes.insert(target, lambda _: iter((rows,)), None))
        return None

    def copy_all(self, node: plan.Plan) -> Execute | None:
        """For the INSERT of a COPY: one statement for all the rows of parameters in `context.kept[copied.COPIED]`."""
        if (row := copied.copied_row(node)) is None:
            return None
        builder = self._fresh()
        builder._copied, builder._is_interleaved = row, self.uses_routines or copied.has_subqueries(node)
        return builder.statement(node)

    def export(self, node: plan.Plan) -> Callable[[ExecutionContext], Export | None] | None:
        """For a query that only picks columns of a range of a table: a function that returns the rows as records.

        It returns None for a range that is not worth loading numpy.
        """
        if not isinstance(node, plan.Select) or (picked := picked_columns(node.input)) is None:
            return None
        (table, ordinals), long = picked, long_ordinals(node.input.columns)
        rows, ranges = self.tables[table.table.key], self.ranges(table)

        def run(context: ExecutionContext) -> Export | None:
            transaction, keys = context.transaction.for_scan(), ranges(context)
            is_worth_it = len(keys) == 1 and is_large(transaction, keys)
            return vectors.exported(rows, ordinals, long, transaction, keys[0]) if is_worth_it else None

        return run

    def _returning(self, node: plan.Insert | plan.Update | plan.Delete) -> Returning | None:
        guard = self._guards(node, plan.Moment.WRITTEN).get(plan.Moment.WRITTEN)
        if node.returning is None:
            return guard and Returning(lambda rows, context: list(guard(rows, context)[:0]), ())
        xmax = (node.xmax,) if isinstance(node, plan.Insert) and node.xmax else ()
        compute = self._per_row(node.returning.values, (*node.input.columns, *xmax))
        return Returning(_after(guard, compute), node.returning.columns)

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
            return subqueries.found_for_each(self.query(per_row.query), columns)
        return Compiler(columns).rows(per_row.condition, per_row.values)

    def _target(self, node: plan.Insert | plan.Update) -> changes.Target:
        target = self.target(node.rules, node.foreign_keys)
        if not node.guards:
            return target
        guards = self._guards(node)
        inserted, updated = (
            row_check(node.rules, guards.get(each)) for each in (plan.Moment.INSERTED, plan.Moment.UPDATED)
        )
        return replace(target, check=inserted if isinstance(node, plan.Insert) else updated, check_upsert=updated)

    def target(self, rules: plan.RowRules, foreign_keys: plan.ForeignKeys | None) -> changes.Target:
        """One of the plan's tables, ready to be written under these rules."""
        return changes.Target(self.tables[rules.table.key], row_check(rules), self._foreign_keys(foreign_keys))

    def _foreign_keys(self, node: plan.ForeignKeys | None) -> foreign_keys.ForeignKeys | None:
        if node is None:
            return None
        cascaded = {
            table.rules.table.id: foreign_keys.CascadedTable(
                self.tables[table.rules.table.key], row_check(table.rules), Compiler().values(table.defaults)
            )
            for table in node.cascaded
        }
        return foreign_keys.ForeignKeys(self.tables, cascaded, self._partitioned)

    def _changed(self, node: plan.Update | plan.Delete) -> Batches:
        rows = self._source(node, len(node.table.columns))
        return changes.once_each(rows, len(node.table.columns)) if node.repeats else rows

    def _source(self, node: plan.Insert | plan.Update | plan.Delete, key_ordinal: int | None = None) -> Batches:
        """The input of a change. If RETURNING can tell, as `currval` can, each row is computed just before its turn."""
        if self._in_merge:
            return merge.collected(type(node).__name__.upper())
        if node.returning is None or self._among_changes or self._measures or self._bets:
            return self._found(node.input, key_ordinal)
        values = node.returning.values
        can_tell = any(map(is_volatile, values.values)) if values.query is None else is_volatile_plan(values.query)
        return self._one_by_one(node.input) if can_tell else self._found(node.input, key_ordinal)

    def _one_by_one(self, node: plan.QueryNode) -> Batches:
        if isinstance(node, plan.ValueRows):
            return each_row(node)
        if isinstance(node, plan.Project):
            source, compute = self._one_by_one(node.input), rows_function(node)
            return lambda context: (compute(batch, context) for batch in source(context))
        if isinstance(node, plan.InitPlan):
            return subqueries.on_demand(node, self._one_by_one(node.input), self.query(node.result))
        if isinstance(node, plan.With):
            return self._with(node, self._one_by_one(node.input))
        found = self._found(node)
        return lambda context: ([row] for batch in found(context) for row in batch)

    def _found(self, node: plan.QueryNode, key_ordinal: int | None = None) -> Batches:
        """The rows that a statement changes. They are collected first if it could otherwise read its own writes."""
        if self._among_changes or self._bets:
            rows = self.query(node)
            if self._bets:
                rows = hedging.before_writes(rows, self._bets[1], has_bets=node is self._bets[0])
            return with_changes.as_before(rows, key_ordinal) if self._among_changes else rows
        rows_of = self._at_once(node)
        if self._is_interleaved:
            return self.query(node) if rows_of is None else lambda context: iter([rows_of(context.before_statement())])
        if rows_of is not None:
            return operators.value_rows(rows_of)
        if isinstance(node, plan.Project) and isinstance(node.input, plan.FunctionRows) and node.input.count:
            return operators.value_rows(numbered_rows.for_all(node.values, node.input.count, self.query(node)))
        return self.query(node) if reads_at_once(node, self._direct) else operators.gathered(self.query(node))


def _looking_back(node: plan.Insert | plan.Update | plan.Delete, execute: Execute) -> Execute:
    """Lets sub-queries that run for changed rows see the tables as they were before the statement."""
    per_row = [] if node.returning is None else [node.returning.values]
    if isinstance(node, plan.Insert) and node.on_conflict is not None and node.on_conflict.update is not None:
        per_row.append(node.on_conflict.update.values)
    per_row += [] if isinstance(node, plan.Delete) else [guard.values for guard in node.guards]
    if all(each.query is None for each in per_row):
        return execute

    def run(context: ExecutionContext) -> Execution:
        context.before = context.before or context.transaction.at_present()
        return execute(context)

    return run


def _passing(compute: PerRow) -> RowCheck:
    def check(rows: Sequence[Row], context: ExecutionContext) -> Sequence[Row]:
        compute(rows, context)
        return rows

    return check


def _after(guard: RowCheck | None, compute: PerRow) -> PerRow:
    return compute if guard is None else lambda rows, context: compute(guard(rows, context), context)


def _fires_triggers(node: plan.ChangePlan) -> bool:
    cascaded = () if node.foreign_keys is None else node.foreign_keys.cascaded
    is_view = any(each.timing == "INSTEAD OF" for each in node.table.triggers)  # It has no rows to write in batches.
    if is_view or any(each.rules.table.triggers for each in cascaded):
        return True
    if isinstance(node, plan.Insert):
        return node.table.may_fire("INSERT") or (not only_inserts(node) and node.table.may_fire("UPDATE"))
    return (
        node.table.may_fire("UPDATE", node.assigned) if isinstance(node, plan.Update) else node.table.may_fire("DELETE")
    )
