"""Puts the conditions of policies into a plan. A row must pass one permissive policy, and every restrictive one.

Policies become parts of the plan, so whatever runs a plan obeys them. In a database with row-level security, a cached
plan therefore belongs to one `relation.roles.viewer`.

    existing rows    a filter right above the scan, below a `plan.Barrier`    visible
    new rows         a `plan.Guard`                                           guards
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any

from mynode.base.sql_errors import (
    InsufficientPrivilegeError,
    InvalidObjectDefinitionError,
    SerializationFailureError,
    UndefinedColumnError,
)
from mynode.relation.catalog import Catalog
from mynode.relation.roles import EVERYBODY, ROW_SECURITY, role_with
from mynode.relation.schema import NO_ID, Table, View
from mynode.sql import plan
from mynode.sql.analysis.binding import virtual_columns
from mynode.sql.analysis.binding.bound_trees import MissingObjectError
from mynode.sql.analysis.binding.folding import folded
from mynode.sql.analysis.binding.scope import ColumnIds
from mynode.sql.analysis.binding.subqueries import Pending, per_row, with_needed, with_subqueries
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.analysis.planning.stored_selects import binding, select_of
from mynode.sql.builtins.function import Function
from mynode.sql.catalog.names import use_types
from mynode.sql.catalog.privileges import current_role, denied, is_restricted, reached_here, role_today, table_today
from mynode.sql.catalog.statement_facts import current_facts
from mynode.sql.plan.expressions import Call, ColumnValue, Constant, Expression, Or, PlanColumn, conjunction, rewrite
from mynode.sql.plan.rewriting import change_expressions, rewrite_query
from mynode.sql.runtime.context import ExecutionContext
from mynode.sql.syntax import ast
from mynode.values.types import BOOLEAN, Value


class _Policies:
    """The policies of a table for the reader of `tables`, over one row. `pending` collects their sub-queries."""

    def __init__(self, table: Table, row: Sequence[PlanColumn], tables: TableNames, ids: ColumnIds) -> None:
        self._table, self._tables, self._ids = table, tables, ids
        self._row, self._virtual = virtual_columns.as_subqueries(table, row, ids)
        self.pending: list[Pending] = []
        self._given: list[tuple[bool, list[tuple[bool, View]]]] = []

    def conditions(self, command: str, *, of_new: bool = False) -> Iterator[tuple[str | None, Expression]]:
        """All that must hold beyond the earlier results, each with the name of its policy if that is restrictive."""
        table, own = self._table, self._tables.catalog
        if table.id != NO_ID and (own.present is None or own.is_past):
            yield from self._of(table, own, command, of_new=of_new)
        if (present := own.present) is not None and (today := table_today(table, present)) is not None:
            yield from self._of(today, present, command, of_new=of_new)

    def _of(
        self, table: Table, catalog: Catalog, command: str, *, of_new: bool
    ) -> Iterator[tuple[str | None, Expression]]:
        if not table.has_row_security:
            return
        reader, own = self._tables.reader, self._tables.catalog
        role = current_role(own) if reader is None else role_with(own.roles, reader)
        if role is None:
            raise denied(table, "r")
        role = role if catalog is own else role_today(role, catalog)
        if not is_restricted(catalog, role, table):
            return
        if not ROW_SECURITY.get():
            raise InsufficientPrivilegeError(
                f'query would be affected by row-level security policy for table "{table.name}"'
            )
        roles = {EVERYBODY, *reached_here(catalog, role)}
        chosen = [
            (policy, condition)
            for policy in table.policies
            if policy.command in ("ALL", command) and not roles.isdisjoint(policy.roles)
            if (condition := (policy.check if of_new else None) or policy.using) is not None
        ]
        is_today = catalog is not self._tables.catalog
        if (meaning := (is_today, [(policy.is_permissive, each) for policy, each in chosen])) in self._given:
            return  # A policy for ALL has the same sub-queries for SELECT and UPDATE.
        self._given.append(meaning)
        permissive = [self._bound(each, is_today=is_today) for policy, each in chosen if policy.is_permissive]
        if not permissive:
            yield None, Constant(False, BOOLEAN)
            return
        yield None, permissive[0] if len(permissive) == 1 else Or(tuple(permissive))
        for policy, condition in chosen:
            if not policy.is_permissive:
                yield policy.name, self._bound(condition, is_today=is_today)

    def _bound(self, condition: View, *, is_today: bool) -> Expression:
        try:
            return self._condition(condition, is_today=is_today)
        except MissingObjectError, UndefinedColumnError:
            if not is_today or self._tables.catalog.is_past:
                raise
            raise SerializationFailureError(
                f'could not serialize access due to a concurrent change of a policy of table "{self._table.name}"',
                hint="Run the whole transaction again.",
            ) from None

    def _condition(self, condition: View, *, is_today: bool) -> Expression:
        table, catalog = self._table, self._tables.catalog
        use_types(catalog.present if is_today and catalog.present else catalog)
        try:
            select, named = select_of(condition)
        finally:
            use_types(catalog)
        if select.where is None:
            return Constant(True, BOOLEAN)
        has_query = any(isinstance(node, ast.Query) for node in ast.walk(select.where))
        if has_query and table.key in self._tables.in_policies:
            raise InvalidObjectDefinitionError(f'infinite recursion detected in policy for relation "{table.name}"')
        reads_more = any(isinstance(node, ast.NamedTable) for node in ast.walk(select.where))
        calls_routine = any(isinstance(node, ast.FunctionCall) and node.schema for node in ast.walk(select))
        is_today &= catalog.is_past
        if is_today and (reads_more or calls_routine):
            raise _not_in_past(table)
        inner = self._tables.in_view(condition, select.where)
        inner.reader, inner.in_policies = self._tables.reader, (*self._tables.in_policies, table.key)
        calls = len((facts := current_facts()).calls)
        with binding(condition, named, table, self._row, inner, self._ids) as binder:
            bound = binder.row_filter(select.where, "POLICY")
        if is_today and len(facts.calls) > calls:  # by an operator or a cast
            raise _not_in_past(table)
        pending = with_needed(
            [each for each in self._virtual if each not in self.pending], [bound], binder.take_pending()
        )
        self.pending += map(_subquery_asking_today, pending) if is_today else pending
        return _asking_today(bound) if is_today else bound

    def required(self, command: str, *, of_new: bool, what: str = "new row", kind: str = "") -> list[Expression]:
        """Values that raise an error unless the conditions hold."""
        return [
            _required(
                condition, f'{what} violates row-level security policy{named}{kind} for table "{self._table.name}"'
            )
            for name, condition in self.conditions(command, of_new=of_new)
            for named in ["" if name is None else f' "{name}"']
        ]


def _not_in_past(table: Table) -> InsufficientPrivilegeError:
    return InsufficientPrivilegeError(
        f'table "{table.name}" cannot be read at a past version under its row-level security policies',
        detail="A policy reads tables or calls functions, which could have allowed more in the past.",
    )


def _required(condition: Expression, message: str) -> Expression:
    def require(_: object, holds: Value) -> bool:
        if holds is not True:
            raise InsufficientPrivilegeError(message)
        return True

    return Call(Function("policy", (BOOLEAN,), BOOLEAN, require, strict=False, takes_context=True), (condition,))


def _filtered(node: plan.QueryNode, conditions: Sequence[Expression], pending: Sequence[Pending]) -> plan.QueryNode:
    condition = conjunction(tuple(conditions))
    if condition is None or (not pending and folded(condition) == Constant(True, BOOLEAN)):
        return node
    rows = plan.Filter(with_subqueries(node, pending), condition)
    return plan.Barrier(plan.Project(rows, tuple(map(ColumnValue, node.columns)), node.columns) if pending else rows)


def visible(
    node: plan.QueryNode, scan: plan.Scan, commands: Sequence[str], tables: TableNames, ids: ColumnIds
) -> plan.QueryNode:
    """The scanned rows that the policies of all these commands allow. Nothing above can see the others."""
    policies = _Policies(scan.table, scan.table_columns, tables, ids)
    conditions = [condition for command in commands for _, condition in policies.conditions(command)]
    return _filtered(node, list(dict.fromkeys(conditions)), policies.pending)


def merged(
    value: Expression, scan: plan.Scan, action: ast.Change, tables: TableNames, ids: ColumnIds, pending: list[Pending]
) -> Expression:
    """A value of a MERGE's action. It fails for a visible row that the action may not change. Extends `pending`."""
    policies = _Policies(scan.table, scan.table_columns, tables, ids)
    checks = policies.required(
        type(action).__name__.upper(), of_new=False, what="target row", kind=" (USING expression)"
    )
    pending += policies.pending
    types = (*[BOOLEAN] * len(checks), value.type)
    last = Function("policy", types, value.type, lambda *values: values[-1], strict=False, nullable=True)
    return Call(last, (*checks, value)) if checks else value


def guards(
    statement: ast.Insert | ast.Update, table: Table, tables: TableNames, ids: ColumnIds, *, reads: bool
) -> list[plan.Guard]:
    """The checks of new rows, and of the existing row in ON CONFLICT DO UPDATE. `reads`: also for SELECT."""
    own = type(statement).__name__.upper()
    moments = [(plan.Moment.INSERTED if own == "INSERT" else plan.Moment.UPDATED, own)]
    if isinstance(statement, ast.Insert) and statement.on_conflict and statement.on_conflict.update:
        moments += [(plan.Moment.CONFLICTING, "UPDATE"), (plan.Moment.UPDATED, "UPDATE")]
    found: list[plan.Guard] = []
    for moment, command in moments:
        row, is_new = ids.of_new_row(table), moment is not plan.Moment.CONFLICTING
        policies, kind = _Policies(table, row, tables, ids), "" if is_new else " (USING expression)"
        checks = policies.required(command, of_new=is_new, kind=kind)
        checks += policies.required("SELECT", of_new=False, kind=kind) if reads else ()
        if checks:
            found.append(plan.Guard(moment, row, per_row(row, None, (checks, policies.pending), ids)))
    return found


def _asking_today(condition: Expression) -> Expression:
    """The condition of one of today's policies. Its calls of `pg_has_role` and the like see today's catalog."""

    def changed(call: Expression) -> Expression | None:
        if not isinstance(call, Call) or not call.function.takes_context:
            return None
        compute = call.function.implementation

        def compute_today(context: ExecutionContext, *arguments: Any) -> Any:
            return compute(context if context.engine is None else context.engine.today(context), *arguments)

        return replace(call, function=replace(call.function, implementation=compute_today))

    return rewrite(condition, changed)


def _subquery_asking_today(pending: Pending) -> Pending:
    """The same for a sub-query in that condition."""
    query = rewrite_query(pending.subquery, lambda node: change_expressions(node, _asking_today))
    return replace(pending.with_operands(_asking_today), subquery=query)
