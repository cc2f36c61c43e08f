"""Lowers a dependent join: decides when its sub-query may run, and whether results can be used again."""

from __future__ import annotations

from mynode.sql import plan
from mynode.sql.physical import nodes as physical
from mynode.sql.plan.effects import computes_volatile, has_volatile_source, plan_is_volatile
from mynode.sql.plan.expressions import ColumnValue, OuterValue, is_volatile
from mynode.sql.plan.parts import expressions, nodes, outer_columns


def lowered_apply(
    node: plan.Apply, source: physical.RowNode, subquery: physical.RowNode, *, is_read_whole: bool
) -> physical.Apply:
    """The physical node over the lowered inputs."""
    if isinstance(node.question, plan.ForDomain):
        question, keys, outer = node.question.question, node.question.keys, [node.question.rows]
    else:
        question, outer = node.question, sorted(outer_columns(node.subquery), key=lambda column: column.id)
        keys = tuple(ColumnValue(each) if each in node.input.columns else OuterValue(each) for each in outer)
    has_effects = plan_is_volatile(node.subquery)
    return physical.Apply(
        node,
        source,
        subquery,
        question,
        node.guard,
        keys,
        tuple(each.id for each in outer),
        default=node.question.default if isinstance(node.question, plan.ForDomain) else (),
        is_flat=isinstance(node.question, plan.ForDomain),
        is_repeatable=not (keys and has_effects) or _calls_only_once(node),
        has_effects=has_effects or any(map(is_volatile, expressions(node))),
        is_read_whole=is_read_whole,
        reads_ahead=isinstance(node.question, plan.ForDomain) and node.question.is_whole,
    )


def _calls_only_once(node: plan.Apply) -> bool:
    """Whether its only effects are those of functions in FROM which PostgreSQL would not call again either."""
    source = node.input
    while isinstance(source, plan.Apply):
        source = source.input
    # RETURNING has only outer columns.
    has_new_row = not source.columns or not outer_columns(node.subquery).isdisjoint(node.input.columns)
    if has_new_row and not all(each.runs_once for each in filter(has_volatile_source, nodes(node.subquery))):
        return False
    return not computes_volatile(node.subquery)
