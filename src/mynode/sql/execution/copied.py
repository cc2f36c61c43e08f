"""The input of a COPY FROM, which arrives as an INSERT of one row with many rows of parameters.

Those of `executemany` must act like separate statements, which triggers and foreign keys can tell apart from one. The
rows of a COPY need not. So they all take the place of that row in the plan, and pass its WHERE and defaults together.
"""

from __future__ import annotations

from typing import Final

from mynode.sql import plan
from mynode.sql.execution import numbered_rows
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import Batches
from mynode.sql.plan.expressions import ParameterValue, walk
from mynode.sql.plan.parts import expressions

COPIED: Final = object()
"""The key of the rows of parameters in `ExecutionContext.kept`."""


def copied_row(node: plan.Plan) -> plan.ValueRows | None:
    """The single row of a plain INSERT, if nothing else uses the parameters."""
    if not isinstance(node, plan.Insert) or node.on_conflict or node.returning or node.guards:
        return None
    source = node.input
    while isinstance(source, plan.Filter | plan.Project):
        if any(isinstance(part, ParameterValue) for each in expressions(source) for part in walk(each)):
            return None
        source = source.input
    return source if isinstance(source, plan.ValueRows) and len(source.rows) == 1 else None


def copied_rows(row: plan.ValueRows, *, one_by_one: bool) -> Batches:
    """The operator that computes this row for each row of parameters."""
    (values,) = row.rows
    compute = Compiler(recalls=False).row_for_each(values)
    if one_by_one:
        return lambda context: (compute((each,), context) for each in context.kept[COPIED])
    compute_all = numbered_rows.for_parameters(values, compute)
    return lambda context: iter([compute_all(context.kept[COPIED], context)])
