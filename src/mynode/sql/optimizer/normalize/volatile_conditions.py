"""How far a volatile condition moves down. Its place decides how often it runs, so the rules are PostgreSQL's.

| the condition                                   | is tested                                 |
|-------------------------------------------------|-------------------------------------------|
| uses one table                                  | on that table's rows, before the joins    |
| uses several tables of inner joins, or no table | on the joined rows                        |
| is on a view or a derived table                 | inside it, also in each branch of a UNION |
| … with GROUP BY, DISTINCT, a window or a LIMIT  | on its result                             |

Outer joins hold it back like any other condition.
"""

from __future__ import annotations

from collections.abc import Sequence, Set

from mynode.sql import plan
from mynode.sql.plan.effects import is_lock, only_locks
from mynode.sql.plan.expressions import Expression, PlanColumn, columns_in, columns_of, is_volatile
from mynode.sql.plan.parts import expressions, nodes, outer_columns


def may_pass(node: plan.QueryNode, condition: Expression) -> bool:
    """Whether a volatile condition may be tested below the node, if that has its columns."""
    if is_lock(condition):
        return False
    match node:
        case plan.Join() | plan.Sort() | plan.Project():
            return True
        case plan.LookupJoin():
            return bool(columns_in(condition))
        case plan.Apply():  # A sub-query that runs only once is cheaper, and so is tested first.
            return not outer_columns(node.subquery).isdisjoint(node.input.columns)
        case plan.Distinct():
            return isinstance(node.input, plan.SetOperation) and may_pass(node.input, condition)
        case plan.SetOperation():
            return node.operator is not plan.SetOperator.EXCEPT
    return False


def is_of_one_input(node: plan.QueryNode, used: Set[PlanColumn]) -> bool:
    """Whether there are such columns, and one input of these inner joins has all of them."""
    while isinstance(node, (plan.Filter, plan.Join)):
        if isinstance(node, plan.Filter):
            node = node.input
        elif node.kind is not plan.JoinKind.INNER:
            break
        elif used <= set(node.left.columns):
            node = node.left
        elif used <= set(node.right.columns):
            node = node.right
        else:
            return False
    return bool(used)


def is_filtered(node: plan.QueryNode) -> bool:
    """Whether it may have only a few of its tables' rows."""
    return not all(isinstance(each, (plan.Scan, plan.Join)) for each in nodes(node))


def side_for(node: plan.Apply, join: plan.Join, tests: Sequence[Expression]) -> plan.QueryNode | None:
    """The side of the join on which the sub-query belongs, if it or the conditions on its result are volatile."""
    if not tests or node.column.is_conditional or (only_locks(node.subquery) and not any(map(is_volatile, tests))):
        return None
    own = (outer_columns(node.subquery) | columns_of(expressions(node))).intersection(join.columns)
    used = own | columns_of(tests) - {node.column}
    if not own or not is_of_one_input(join, used) or join.kind is plan.JoinKind.FULL:
        return None
    if used <= set(join.left.columns):
        return join.left
    return join.right if join.kind is plan.JoinKind.INNER else None
