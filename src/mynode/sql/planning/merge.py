"""Plans MERGE: one join of the source with the table, and what each WHEN computes from its rows.

MERGE INTO t USING s ON t.id = s.id                 Merge(t)
WHEN MATCHED THEN UPDATE SET n = s.n                  Project(key of t, t.id, s.id, s.n)
WHEN NOT MATCHED THEN INSERT VALUES (s.id, s.n)         Join(LEFT, Scan(s), Scan(t))
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from mynode.base.sql_errors import FeatureNotSupportedError
from mynode.mvcc.locks import ROW_EXCLUSIVE
from mynode.relation.acl import ANY_COLUMN
from mynode.relation.roles import SELECT
from mynode.sql import plan
from mynode.sql.binding.scope import Scope
from mynode.sql.binding.stored_expressions import row_rules
from mynode.sql.binding.subqueries import Pending, per_row
from mynode.sql.plan.expressions import ColumnValue, Expression, PlanColumn, columns_of
from mynode.sql.plan.parts import outer_columns
from mynode.sql.planning import references
from mynode.sql.planning.changes import ChangePlanner
from mynode.sql.planning.from_clause import join_with_subqueries, named_rows, side_by_side
from mynode.sql.planning.targets import Target
from mynode.sql.syntax import ast
from mynode.values.types import TEXT
lazy from mynode.sql.policies import api as policies


class MergePlanner(ChangePlanner):
    """Plans one MERGE."""

    __slots__ = ()

    def merge(self, statement: ast.Merge) -> plan.Merge:
        """The plan of the statement. Raises an `SqlError` if the statement is invalid."""
        self._queries = self._queries.after_with(statement.common_tables, statement)
        return self._planned(partial(self._merge, statement), statement, self._merged_table(statement.table))

    def _merge(self, statement: ast.Merge, target: Target) -> plan.Merge:
        table, key = target.table, self._ids.column("(key)", TEXT, nullable=False)
        scan = plan.Scan(table, self._ids.of_table(table, target.name), key=key, is_locked=True)
        node = named_rows(scan, target.table_name)
        if self._tables.may_have_policies and target.assumes_reads:
            node = policies.visible(node, scan, ("SELECT",), target.tables, self._ids)
        node, own = target.rows(node, scan)
        source = self._queries.rows(statement.sources)
        both = side_by_side(Scope((own,)), source.scope, statement.table.position)
        joined = self._joined(statement, source.node, node, both)
        if all(each.action is None for each in statement.clauses):
            target.need(SELECT, ANY_COLUMN)
        assigned: set[int] = set()
        parts = [
            self._clause(each, target, scan, both if each.is_matched else source.scope, assigned)
            for each in statement.clauses
        ]
        clauses = tuple(
            plan.MergeClause(
                each.is_matched,
                condition and per_row(joined.columns, condition, ((), ()), self._ids),
                None if each.action is None else type(each.action).__name__.upper(),
                per_row(joined.columns, None, row, self._ids),
            )
            for each, (condition, row) in zip(statement.clauses, parts, strict=True)
        )
        used = {column for each in clauses for part in (each.condition, each.row) if part for column in _used(part)}
        columns = sorted((each for each in joined.columns if each in used or each == key), key=lambda each: each != key)
        rows = plan.Project(joined, tuple(map(ColumnValue, columns)), tuple(columns))
        return plan.Merge(table, rows, clauses, self._changes(statement, target, scan, assigned))

    def _merged_table(self, named: ast.NamedTable) -> Target:
        view = self._tables.view(named.table)
        table = view.as_table if view else self._tables.find_stored(named.table)
        if view or table.query:
            raise FeatureNotSupportedError(f'cannot execute MERGE on relation "{table.name}"')
        target = Target(table, named, self._tables)
        self._tables.intend(ROW_EXCLUSIVE, table)
        return target

    def _joined(
        self, statement: ast.Merge, source: plan.QueryNode, table: plan.QueryNode, scope: Scope
    ) -> plan.QueryNode:
        kind = plan.JoinKind.INNER if all(each.is_matched for each in statement.clauses) else plan.JoinKind.LEFT
        binder = self._queries.binder(scope, "JOIN conditions")
        condition = binder.row_filter(statement.condition, "JOIN/ON")
        if pending := binder.take_pending():
            return join_with_subqueries(plan.Join(kind, source, table, None), condition, pending, statement.position)
        return plan.Join(kind, source, table, condition)

    def _clause(
        self, clause: ast.MergeClause, target: Target, scan: plan.Scan, scope: Scope, assigned: set[int]
    ) -> tuple[tuple[Expression, Sequence[Pending]] | None, tuple[Sequence[Expression], Sequence[Pending]]]:
        """Its condition and its row, each with its sub-queries. Adds the columns that it sets to `assigned`."""
        condition, action = None, clause.action
        if clause.condition is not None:
            binder = self._queries.binder(scope, "MERGE WHEN conditions")
            condition = binder.row_filter(clause.condition, "WHEN"), binder.take_pending()
        if action is None:
            return condition, ((), ())
        target.need_for(action, self._queries)
        if isinstance(action, ast.Insert):
            binder = self._queries.binder(scope, "VALUES")
            return condition, (self._single_row(target.table, action, binder), binder.take_pending())
        row: list[Expression] = list(map(ColumnValue, scan.columns))
        binder = self._queries.binder(scope, "UPDATE")
        if isinstance(action, ast.Update):
            values = self._assignments(target.table, action.assignments, binder, row)
            assigned.update(values)
            row = [values.get(ordinal, old) for ordinal, old in enumerate(row)]
        pending = list(binder.take_pending())
        if self._tables.may_have_policies:
            row[0] = policies.merged(row[0], scan, action, target.tables, self._ids, pending)
        return condition, (row, pending)

    def _changes(
        self, statement: ast.Merge, target: Target, scan: plan.Scan, assigned: set[int]
    ) -> tuple[plan.ChangePlan, ...]:
        table, tables, ids = target.table, self._tables, self._ids
        actions = {type(each.action): each.action for each in statement.clauses}
        old = plan.ValueRows((), scan.columns)
        changes: list[plan.ChangePlan] = []
        if ast.Delete in actions:
            changes.append(plan.Delete(table, old, False, references.of_delete(table, tables, ids), None))
        if isinstance(update := actions.get(ast.Update), ast.Update):
            changes.append(self._update_of(update, target, old, tuple(sorted(assigned)), None, repeats=False))
        if isinstance(insert := actions.get(ast.Insert), ast.Insert):
            new, keys = plan.ValueRows((), scan.table_columns), references.of_insert(table, tables, ids)
            guards = self._guards(insert, target, reads=False)
            changes.append(plan.Insert(table, new, row_rules(table, ids), None, keys, None, guards))
        return tuple(changes)


def _used(part: plan.PerRow) -> set[PlanColumn]:
    if part.query is not None:
        return set(outer_columns(part.query))
    return set(columns_of(part.values if part.condition is None else (*part.values, part.condition)))
