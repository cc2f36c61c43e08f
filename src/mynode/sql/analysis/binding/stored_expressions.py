"""Binds the expressions that the schema stores: defaults, generated columns, CHECK constraints and WHEN conditions.

They are bound when they are created (`binding.defining`), and again for each plan that uses them.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from functools import partial
from typing import Final

from mynode.base.invariant import unreachable
from mynode.base.sql_errors import NumericOutOfRangeError, StringTooLongError
from mynode.relation.names import qualified
from mynode.relation.schema import Column, Table
from mynode.sql import plan
from mynode.sql.analysis.binding.binder import Binder, check_condition
from mynode.sql.analysis.binding.bound_trees import bound
from mynode.sql.analysis.binding.domains import checked_value, with_attribute_rules
from mynode.sql.analysis.binding.notes import current_notes
from mynode.sql.analysis.binding.parameters import ParameterTypes
from mynode.sql.analysis.binding.scope import ColumnIds, Scope, Source
from mynode.sql.builtins.function import Function
from mynode.sql.builtins.sequences import next_number
from mynode.sql.plan.expressions import (
    Call,
    Coalesce,
    ColumnValue,
    Constant,
    Expression,
    IsNull,
    Not,
    PlanColumn,
    substitute,
)
from mynode.sql.syntax import ast
from mynode.values.types import ANY, BOOLEAN, UNKNOWN, SqlType
lazy from mynode.sql.analysis.partitions import tree as partition_tree

_IS_COMPUTED: Final = Function("is_computed", (ANY,), BOOLEAN, lambda _: True, strict=False)
"""A domain raises its own errors, so its rule holds if the value can be computed."""


def default_binder() -> Binder:
    """A binder for the default of a parameter."""
    return Binder(Scope(), ParameterTypes({}), ColumnIds(), "DEFAULT expressions")


def bind_default(node: ast.Expression, type_: SqlType, column_name: str, ids: ColumnIds) -> Expression:
    """The value of a DEFAULT, cast to the type of its column. Raises `SqlError`.

    As in PostgreSQL, a constant that does not fit is an error only for the rows that get it.
    """
    binder = Binder(Scope(), ParameterTypes({}), ids, "DEFAULT expressions")
    value = binder.bind(node)
    try:
        return binder.assigned_value(value, type_, column_name, node.position)
    except StringTooLongError, NumericOutOfRangeError:
        if value.type is UNKNOWN:
            value = binder.assigned_value(value, type_.base, column_name, node.position)
        return binder.assigned_value(Coalesce((value,), value.type), type_, column_name, node.position)


def default_of(column: Column, table: Table, ids: ColumnIds) -> Expression:
    """The value of the column in a new row for which none is given."""
    if column.identity is not None:
        return Call(next_number(column, needs_usage=not table.numbers_itself(column)), ())
    default = column.default or (column.domain.default if column.domain and not column.domain.is_array else None)
    if default is None:
        return Constant(None, column.type.base)
    return bound(default, lambda tree: bind_default(tree, column.type, column.name, ids))


def bind_check(node: ast.Expression, table: Table, columns: Sequence[PlanColumn], ids: ColumnIds) -> Expression:
    """The condition of a CHECK constraint, over the table's columns. Raises `SqlError`."""
    scope = Scope((Source(table.name, tuple(columns), qualified=qualified(table.schema, table.name)),))
    return check_condition(scope, node, ids)


def bind_generated(
    node: ast.Expression, column: Column, table: Table, columns: Sequence[PlanColumn], ids: ColumnIds
) -> Expression:
    """The value of a generated column, over the table's columns. Raises `SqlError`."""
    scope = Scope((Source(table.name, tuple(columns), qualified=qualified(table.schema, table.name)),))
    binder = Binder(scope, ParameterTypes({}), ids, "column generation expressions")
    return binder.assigned(node, column.type, column.name)


def bind_when(table: Table, node: ast.Expression) -> tuple[Expression, tuple[PlanColumn, ...], tuple[PlanColumn, ...]]:
    """The condition of a trigger, and the columns of OLD and of NEW. Raises `SqlError`."""
    ids = ColumnIds()
    old, new = (tuple(each.called(each.name, row) for each in ids.of_new_row(table)) for row in ("old", "new"))
    binder = Binder(Scope((Source("old", old), Source("new", new))), ParameterTypes({}), ids, "trigger WHEN conditions")
    if (notes := current_notes()) is not None:
        notes.has_versions = True
    return binder.condition(node, "WHEN"), old, new


def runnable_when(
    table: Table, node: ast.Expression
) -> tuple[Expression, tuple[PlanColumn, ...], tuple[PlanColumn, ...]]:
    """Like `bind_when`, but over stored rows, which lack the values of virtual columns."""
    (condition, old, new), ids = bind_when(table, node), ColumnIds()
    return _expanded(condition, virtual_values(table, old, ids) | virtual_values(table, new, ids)), old, new


def over_stored_row(value: Expression, table: Table, row: Sequence[PlanColumn]) -> Expression:
    """The expression for a stored row, which lacks the values of virtual columns."""
    return _expanded(value, virtual_values(table, row, ColumnIds()))


def virtual_values(table: Table, row: Sequence[PlanColumn], ids: ColumnIds) -> dict[PlanColumn, Expression]:
    """The values of the virtual columns of a stored row."""
    return {
        row[at]: _generated(column, table, row, ids) for at, column in enumerate(table.columns) if column.is_virtual
    }


def _generated(column: Column, table: Table, row: Sequence[PlanColumn], ids: ColumnIds) -> Expression:
    named = [each.called(own.name, table.name) for each, own in zip(row, table.columns, strict=True)]
    bind = partial(bind_generated, column=column, table=table, columns=named, ids=ids)
    return bound(column.generated or unreachable("the column is generated"), bind, table, in_utc=True)


def _expanded(value: Expression, virtual: Mapping[PlanColumn, Expression]) -> Expression:
    if not virtual:
        return value
    return substitute(value, lambda part: virtual.get(part.column) if isinstance(part, ColumnValue) else None)


def row_rules(table: Table, ids: ColumnIds) -> plan.RowRules:
    """The generated columns and CHECK constraints of the table, bound for a plan that adds or changes rows."""
    is_computed = any(column.generated for column in table.columns)
    columns = ids.of_new_row(table) if is_computed else ids.of_table(table, table.name)
    generated: list[tuple[int, Expression]] = []
    checks: list[plan.CheckRule] = []
    virtual = virtual_values(table, columns, ids) if is_computed else {}
    for ordinal, column in enumerate(table.columns):
        if column.generated is not None and not column.is_virtual:
            generated.append((ordinal, _generated(column, table, columns, ids)))
        elif column.is_virtual and table.triggers:  # They may have assigned to it.
            generated.append((ordinal, Constant(None, column.type.base)))
        if column.is_virtual and column.null_constraint is not None:
            has_value = Not(IsNull(virtual[columns[ordinal]]))
            checks.append(plan.CheckRule(column.null_constraint.name, has_value, ordinal))
    checks += domain_rules(table, columns, ids)
    for check in sorted((each for each in table.checks if each.is_enforced), key=lambda check: check.name):
        condition = bound(check.condition, lambda tree: bind_check(tree, table, columns, ids), table)
        checks.append(plan.CheckRule(check.name, _expanded(condition, virtual)))
    if table.partition is not None:
        checks.append(partition_tree.within_bounds(table, columns))
    return plan.RowRules(table, columns, tuple(generated), tuple(checks))


def domain_rules(table: Table, columns: Sequence[PlanColumn], ids: ColumnIds) -> Iterator[plan.CheckRule]:
    """A rule for each column with a domain. It has the name of the domain."""
    for column, value in zip(table.columns, map(ColumnValue, columns), strict=True):
        if (restricted := with_attribute_rules(value)) is not value:  # COPY assigns values without a binder.
            yield plan.CheckRule(column.type.name, Call(_IS_COMPUTED, (restricted,)))
        if column.domain is not None:
            checked = checked_value(value, column.domain, ids, check_condition)
            yield plan.CheckRule(column.domain.name, Call(_IS_COMPUTED, (checked,)))
