"""The input of a COPY FROM, which arrives as an INSERT of one row with many rows of parameters.

Those of `executemany` must act like separate statements, which triggers and foreign keys can tell apart from one. The
rows of a COPY need not. So they all take the place of that row in the plan, and pass its WHERE and defaults together.

If routines or sub-queries could tell its requests apart, all its rows are one execution (`session.copying`).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager
from typing import Final

from mynode.base.copy_errors import with_copied_row
from mynode.base.errors import MyNodeError
from mynode.base.invariant import unreachable
from mynode.base.sql_errors import InsufficientPrivilegeError
from mynode.relation.roles import role_with
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.catalog.privileges import current_role, is_member
from mynode.sql.execution import numbered_rows
from mynode.sql.plan.compiler import Compiler
from mynode.sql.plan.expressions import Expression, ParameterValue, walk
from mynode.sql.plan.parts import expressions
from mynode.sql.runtime.acting import as_owner
from mynode.sql.runtime.context import Batches, Execute, Execution, ExecutionContext
from mynode.values.types import Row

COPIED: Final = object()
"""The key of the rows of parameters in `ExecutionContext.kept`."""
_CURRENT: Final = object()
"""That of the ordinal of the row that is being inserted."""


def has_subqueries(node: plan.Plan) -> bool:
    """Whether the policies or CHECK OPTIONs of an INSERT read tables."""
    return isinstance(node, plan.Insert) and any(guard.values.query for guard in node.guards)


def copied_row(node: plan.Plan) -> plan.ValueRows | None:
    """The single row of a plain INSERT, if nothing else uses the parameters."""
    if not isinstance(node, plan.Insert) or node.on_conflict or node.returning:
        return None
    source = node.input
    while isinstance(source, (plan.Filter, plan.Project)):
        if any(isinstance(part, ParameterValue) for each in expressions(source) for part in walk(each)):
            return None
        source = source.input
    return source if isinstance(source, plan.ValueRows) and len(source.rows) == 1 else None


def copied_rows(values: Sequence[Expression], *, one_by_one: bool) -> Batches:
    """The operator that computes this row for each row of parameters."""
    compute = Compiler(memoizes=False).row_for_each(values)
    compute_all = numbered_rows.for_parameters(values, compute)

    def each(context: ExecutionContext) -> Iterator[list[Row]]:
        for ordinal, parameters in enumerate(context.kept[COPIED]):
            context.kept[_CURRENT] = ordinal
            yield compute((parameters,), context)
        context.kept[_CURRENT] = None

    return each if one_by_one else lambda context: iter([compute_all(context.kept[COPIED], context)])


def as_table_owner(table: Table, context: ExecutionContext, *, is_action: bool = False) -> AbstractContextManager[None]:
    """`as_owner`, at a client's request. Raises `InsufficientPrivilegeError` unless the role could SET ROLE."""
    catalog = context.unrecorded_catalog()
    owner = role_with(catalog.roles, table.owner) or unreachable("a table has an owner")
    if not is_member(catalog, current_role(catalog), owner, by_set_role=True):
        raise InsufficientPrivilegeError(f'must be able to SET ROLE "{owner.name}"')
    return as_owner(table, context, is_action=is_action)


def naming_rows(execute: Execute) -> Execute:
    """For gathered rows. Its errors say which row has failed; see `base.copy_errors`."""

    def run(context: ExecutionContext) -> Execution:
        try:
            return (yield from execute(context))
        except MyNodeError as error:
            error.context = with_copied_row(error.context, context.kept.get(_CURRENT))
            raise

    return run
