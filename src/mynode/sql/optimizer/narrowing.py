"""Turns a finished plan into a look-up, for a join with a view, a nested join or a table with a policy.

    SELECT * FROM post LEFT JOIN (post_tag JOIN tag ON tag.id = tag_id) ON post_id = post.id WHERE post.id = 7

The condition `post_id = post.id` goes down to `post_tag`, which is then read by an index. That leaves few rows for the
join with `tag`, which is chosen again. The condition is only a hint: it may get lost on its way, and the caller still
tests it at the top.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due
from mynode.sql import plan
from mynode.sql.optimizer.costs import RUN, cost_of
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.optimizer.normalize.barriers import admitted
from mynode.sql.optimizer.normalize.outer_to_inner import never_true
from mynode.sql.plan.expressions import (
    ColumnValue,
    Constant,
    Expression,
    PlanColumn,
    columns_in,
    conjunction,
    is_built_in,
    is_volatile,
    substitute,
)
from mynode.sql.plan.parts import expressions, nodes, partition_columns

_TINY: Final = 5 * RUN
_PLAIN: Final = (plan.Scan, plan.ValueRows, plan.Filter, plan.Project, plan.SetOperation, plan.Barrier)


class Narrowing(Frozen):
    """How the parts of a plan are chosen again.

    Attributes:
        read: takes a scan, perhaps with its filter, and the conditions that reach it. None if no index helps.
        choose: takes a join that has all its conditions and no keys.
    """

    read: Callable[[plan.QueryNode, Sequence[Expression]], plan.QueryNode | None]
    choose: Callable[[plan.Join], plan.QueryNode]

    def of(self, node: plan.QueryNode, conditions: Sequence[Expression]) -> plan.QueryNode | None:
        """A plan that reads less, and has at least the rows that pass the conditions; None if there is none."""
        pause_if_due()
        conditions = [part for part in conditions if set() < columns_in(part) <= set(node.columns)]
        match node:
            case _ if not conditions:
                return None
            case plan.Scan() | plan.Filter(input=plan.Scan()):
                return self.read(node, conditions)
            case plan.Join() | plan.LookupJoin() if node.kind is not plan.JoinKind.FULL:
                return self._of_join(node, conditions)
            case plan.SetOperation(plan.SetOperator.UNION):
                return self._of_union(node, conditions)
            case plan.Barrier():
                node, conditions = admitted(node, conditions)
            case plan.Project() if not any(map(is_volatile, node.values)):
                pairs = zip(node.columns, node.values, strict=True)
                nulls = {column for column, value in pairs if isinstance(value, Constant) and value.value is None}
                if any(never_true(part, nulls) for part in conditions):  # a branch of UNION ALL without this column
                    return plan.ValueRows((), node.columns)
                conditions = _below(conditions, node.columns, node.values)
            case plan.Aggregation(more_keys=()):
                conditions = _below(conditions, node.columns[: len(node.keys)], node.keys)
            case plan.Windowed() | plan.FirstOfEach():
                conditions = [part for part in conditions if columns_in(part) <= partition_columns(node)]
            case plan.Filter() | plan.Apply() | plan.Distinct() | plan.Sort(first=None):
                pass
            case _:
                return None
        below = self.of(node.input, conditions)
        return below and replace(node, input=below)

    def _of_union(self, node: plan.SetOperation, conditions: Sequence[Expression]) -> plan.QueryNode | None:
        sides = [
            (side, _below(conditions, node.columns, [*map(ColumnValue, side.columns)]))
            for side in (node.left, node.right)
        ]
        found = [self.of(*each) for each in sides]
        left, right = (new or _if_tiny(*each) for each, new in zip(sides, found, strict=True))
        return replace(node, left=left, right=right) if left and right and any(found) else None

    def _of_join(self, node: plan.Join | plan.LookupJoin, conditions: Sequence[Expression]) -> plan.QueryNode | None:
        if (left := self.of(node.left, conditions)) is not None:
            node = replace(node, left=left, rows=None)
        elif node.kind is plan.JoinKind.INNER and (right := self.of(node.right, conditions)) is not None:
            node = replace(node, right=right, rows=_rows_left(node, conditions))
        else:
            return None
        if isinstance(node, plan.Join) and node.whole_condition is not None:
            return self.choose(plan.Join(node.kind, node.left, node.right, node.whole_condition))
        return node


def _if_tiny(branch: plan.QueryNode, conditions: Sequence[Expression]) -> plan.Filter | None:
    """The filtered branch of a UNION ALL, if each look-up can read all of it. What a function costs is unknown."""
    are_plain = (isinstance(each, _PLAIN) and all(map(is_built_in, expressions(each))) for each in nodes(branch))
    condition = conjunction(tuple(conditions))
    return plan.Filter(branch, condition) if condition and cost_of(branch) <= _TINY and all(are_plain) else None


def _rows_left(node: plan.Join | plan.LookupJoin, conditions: Sequence[Expression]) -> float | None:
    """The rows of a join whose right side has got the conditions. A look-up alone is taken to find at least one."""
    condition = conjunction(tuple(part for part in conditions if columns_in(part) <= set(node.right.columns)))
    if isinstance(node, plan.Join) or condition is None:
        return None
    return max(1, estimated_rows(plan.Filter(node, condition)))


def _below(
    conditions: Sequence[Expression], columns: Sequence[PlanColumn], values: Sequence[Expression]
) -> list[Expression]:
    """Those of the conditions whose columns are only copies of an input's columns, written for that input."""
    copied = {column: value for column, value in zip(columns, values, strict=True) if isinstance(value, ColumnValue)}

    def original(part: Expression) -> Expression | None:
        return copied[part.column] if isinstance(part, ColumnValue) else None

    return [substitute(part, original) for part in conditions if columns_in(part) <= copied.keys()]
