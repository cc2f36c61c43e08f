"""Binds the WHEN of a trigger."""

from __future__ import annotations

from mynode.relation.routines import Trigger
from mynode.relation.schema import Table, View
from mynode.sql.binding.binder import Binder
from mynode.sql.binding.parameters import ParameterTypes
from mynode.sql.binding.scope import ColumnIds, Scope, Source
from mynode.sql.binding.session_context import as_stored
from mynode.sql.binding.whole_types import whole_of
from mynode.sql.plan.expressions import Expression, PlanColumn
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse_stored_expression


def bind_condition(
    trigger: Trigger, relation: Table | View, tree: ast.Expression | None = None
) -> tuple[Expression, tuple[PlanColumn, ...], tuple[PlanColumn, ...]]:
    """The condition of WHEN, and the columns of OLD and of NEW. `tree` is given before it is stored."""
    ids, names = ColumnIds(), [column.name for column in relation.columns]
    if isinstance(relation, Table):
        written = {slot: name for name, slot in trigger.condition_columns}
        names = [
            written.get(each.slot) or "'" * (each.name in written.values()) + each.name for each in relation.columns
        ]
    types = [whole_of(column.type, column.domain) for column in relation.columns]
    old, new = (
        tuple(
            ids.column(name, type_.base, nullable=True, source=row, declared=type_)
            for name, type_ in zip(names, types, strict=True)
        )
        for row in ("old", "new")
    )
    binder = Binder(Scope((Source("old", old), Source("new", new))), ParameterTypes({}), ids, "trigger WHEN conditions")
    if tree is not None:
        return binder.condition(tree, "WHEN"), old, new
    with as_stored():
        return binder.condition(parse_stored_expression(trigger.condition or "true"), "WHEN"), old, new
