"""Copies `a = 5` across a join on `a = b`, if the side of `b` has a volatile condition.

    SELECT * FROM orders JOIN item ON item.order_id = orders.id WHERE item.order_id = 5 AND try_claim(orders.id)

As in PostgreSQL, this claims only order 5, whichever plan the search chooses. Without a volatile condition, the search
reaches the same by a look-up if that pays.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from mynode.base.frozen import replace
from mynode.sql import plan
from mynode.sql.optimizer.comparisons import equated
from mynode.sql.optimizer.normalize.push_down_filters import filtered
from mynode.sql.optimizer.normalize.rule import rule
from mynode.sql.plan.effects import has_volatile_test, is_safe
from mynode.sql.plan.expressions import Call, ColumnValue, Expression, PlanColumn, conjuncts, is_fixed
from mynode.sql.plan.parts import nodes
from mynode.sql.plan.rewriting import change_inputs


@rule(plan.Filter, if_any=has_volatile_test)
def share_constants(node: plan.QueryNode) -> plan.QueryNode:
    if not any(map(has_volatile_test, nodes(node))):
        return node
    if isinstance(node, plan.Join) and node.kind is not plan.JoinKind.FULL:
        on = () if node.condition is None else conjuncts(node.condition)
        known = _constants([*_conditions(node), *on])
        left = _narrowed(node.left, _constants(list(_conditions(node))))
        node = replace(node, left=left, right=_narrowed(node.right, known))
    return change_inputs(node, share_constants.rewrite)


def _narrowed(side: plan.QueryNode, known: dict[PlanColumn, Call]) -> plan.QueryNode:
    own = _constants(list(_conditions(side)))
    new = [known[column] for column in side.columns if column in known and column not in own]
    return filtered(side, new) if new and any(map(has_volatile_test, nodes(side))) else side


def _conditions(node: plan.QueryNode) -> Iterator[Expression]:
    """Those that hold for all rows of the node."""
    match node:
        case plan.Filter():
            yield from (*conjuncts(node.condition), *_conditions(node.input))
        case plan.Join(plan.JoinKind.INNER | plan.JoinKind.SEMI, left, right, condition):
            yield from (*(() if condition is None else conjuncts(condition)), *_conditions(left), *_conditions(right))
        case plan.Join(plan.JoinKind.LEFT | plan.JoinKind.ANTI, left):
            yield from _conditions(left)


def _constants(conditions: Sequence[Expression]) -> dict[PlanColumn, Call]:
    """For each column that must equal a constant or a parameter, the condition that says so."""
    known: dict[PlanColumn, Call] = {}
    pairs: list[tuple[PlanColumn, PlanColumn]] = []
    for condition in conditions:
        if not isinstance(condition, Call) or (pair := equated(condition)) is None:
            continue
        for one, other in (pair, pair[::-1]):
            if not isinstance(one, ColumnValue) or one.type != other.type:
                continue
            if isinstance(other, ColumnValue):
                pairs.append((one.column, other.column))
            elif is_fixed(other) and is_safe(other):
                known[one.column] = replace(condition, arguments=(one, other))
    while found := {new: known[old] for old, new in pairs if old in known and new not in known}:
        known |= {new: replace(old, arguments=(ColumnValue(new), old.arguments[1])) for new, old in found.items()}
    return known
