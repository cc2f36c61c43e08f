"""Proves from unique keys, groups and limits that a join has at most one partner for each left row.

The proofs use no estimates, and hold before and after the rules that choose indexes and joins.
"""

from __future__ import annotations

from collections.abc import Iterable, Set

from mynode.relation.paths import access_paths
from mynode.sql import plan
from mynode.sql.optimizer.comparisons import comparisons, equated_sides
from mynode.sql.optimizer.estimate import finds_single_rows
from mynode.sql.optimizer.paths.usable_paths import keys_of
from mynode.sql.plan.effects import plan_is_volatile
from mynode.sql.plan.expressions import ColumnValue, Constant, Expression, conjuncts, is_volatile
from mynode.sql.plan.parts import expressions


def is_one_to_one(join: plan.Join | plan.LookupJoin) -> bool:
    """Whether it returns each left row exactly once, and may as well be computed for only some of them."""
    is_total = isinstance(join, plan.LookupJoin) and join.kind is plan.JoinKind.INNER and has_one_row(join.right)
    if not (is_total or (join.kind is plan.JoinKind.LEFT and adds_no_rows(join))):
        return False
    return not plan_is_volatile(join.right) and not any(map(is_volatile, expressions(join)))


def adds_no_rows(join: plan.Join | plan.LookupJoin) -> bool:
    """Whether it returns each left row at most once, and no other rows."""
    if join.kind in plan.ONE_SIDED or join.kind is plan.JoinKind.FULL:
        return join.kind in plan.ONE_SIDED
    if isinstance(join, plan.LookupJoin):
        return is_unique(join.right)
    sides = frozenset(join.left.columns), frozenset(join.right.columns)
    conditions = conjuncts(join.condition) if join.condition else ()
    keys = join.keys if isinstance(join, plan.HashJoin) else ()
    pairs = (*keys, *filter(None, (equated_sides(each, *sides) for each in conditions)))
    return is_unique(join.right, {key for _, key in pairs} | _fixed(conditions))


def has_one_row(node: plan.QueryNode) -> bool:
    """Whether it is an aggregate of all rows, or a SELECT without FROM."""
    while isinstance(node, (plan.Project, plan.Apply)):
        node = node.input
    if isinstance(node, plan.Aggregation):
        return not (node.keys or node.more_keys)
    return isinstance(node, plan.ValueRows) and len(node.rows) == 1


def is_unique(node: plan.QueryNode, given: Set[Expression] = frozenset()) -> bool:
    """Whether at most one row has any combination of the `given` values without a NULL."""
    match node:
        case plan.PathScan(access=plan.KeyPoints((_,))) if finds_single_rows(node):
            return True
        case plan.Scan():
            given = given | _fixed(node.settled if isinstance(node, plan.PathScan) else ())
            return any(path.is_unique and given >= set(keys_of(node, path)) for path in access_paths(node.table))
        case plan.Filter():
            return is_unique(node.input, given | _fixed(conjuncts(node.condition)))
        case plan.Project():
            pairs = zip(map(ColumnValue, node.columns), node.values, strict=True)
            return is_unique(node.input, {value for column, value in pairs if column in given})
        case plan.Aggregation(more_keys=()):
            return given >= set(map(ColumnValue, node.columns[: len(node.keys)]))
        case plan.Distinct():
            return given >= set(map(ColumnValue, node.columns))
        case plan.FirstOfEach():
            return given >= set(node.keys) and not any(map(is_volatile, node.keys))
        case plan.Limit(limit=Constant(value=0 | 1)):
            return True
        case plan.Limit() | plan.Sort() | plan.Apply() | plan.Barrier():
            return is_unique(node.input, given)
        case plan.Join() | plan.LookupJoin():
            return is_unique(node.left, given) and adds_no_rows(node)
    return has_one_row(node)


def _fixed(conditions: Iterable[Expression]) -> set[Expression]:
    return {test.operand for test in comparisons(conditions) if test.operator == "="}
