"""Puts the values of a query without FROM into the conditions that use them, and removes the inner join with it.

    WITH given AS (SELECT $1 AS author)
    SELECT * FROM post, given WHERE given.author IS NULL OR post.author = given.author

The condition becomes `$1 IS NULL OR post.author = $1`, which `optional_conditions` can decide. The other rules
then see only `post`. A projection above the filter and the inner joins adds the columns of `given`.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence, Set
from dataclasses import replace
from functools import partial
from itertools import islice
from typing import Final, TypeAlias

from mynode.sql import plan
from mynode.sql.optimizer.rewriting import change_expressions, rewrite_query
from mynode.sql.optimizer.selectivity import are_known_at_start
from mynode.sql.plan.expressions import And, ColumnValue, Expression, PlanColumn, columns_of, substitute, walk
from mynode.sql.plan.parts import expressions, inputs

_Given: TypeAlias = Mapping[PlanColumn, Expression]
"""The columns that have the same value in all rows of a node."""

_MOST_PARTS: Final = 32
"""A longer value is not copied."""


def given_values(top: plan.QueryNode) -> plan.QueryNode:
    """Takes a whole plan."""
    known: dict[int, tuple[plan.QueryNode, _Given]] = {}
    """By `id()`. It holds the node, so that no other node gets that id."""
    added: set[int] = set()
    """The projections that this rule has made, by `id()`."""

    def of(node: plan.QueryNode) -> _Given:
        return known[id(node)][1] if id(node) in known else {}

    def visit(node: plan.QueryNode) -> plan.QueryNode:
        given: _Given = {}
        match node:
            case plan.ValueRows((row,)):
                given = _among(node.columns, row)
            case plan.Project() if id(node.input) in known:
                may_compute = _has_one_row(node)  # A filter may be what keeps a computation from failing.
                usable = (each if may_compute or isinstance(each, ColumnValue) else None for each in node.values)
                given = _among(node.columns, [each and _with(of(node.input), each) for each in usable])
            case plan.Filter() | plan.Sort() if given := of(node.input):
                node = change_expressions(node, partial(_in_condition, given))
            case plan.Apply() | plan.Limit():
                given = of(node.input)
            case plan.LookupJoin():
                given = of(node.left)
            case plan.Join(kind, left, right) if kind is not plan.JoinKind.FULL and (of(left) or of(right)):
                of_both = {**of(left), **of(right)}
                given = of_both if kind is plan.JoinKind.INNER else of(left)
                node = change_expressions(node, partial(_in_condition, of_both))
        if given and (rows := _without(given, node, added)) is not None:
            values = (given.get(column) or ColumnValue(column) for column in node.columns)
            node = plan.Project(rows, tuple(values), node.columns)
            added.add(id(node))
        if given or isinstance(node, plan.ValueRows):
            known[id(node)] = node, given
        return node

    return rewrite_query(top, visit)


def _without(given: _Given, node: plan.QueryNode, added: Set[int]) -> plan.QueryNode | None:
    """A filter or an inner join without the inputs that only add given columns; None if it has or can spare none."""
    if not (isinstance(node, plan.Filter) or (isinstance(node, plan.Join) and node.kind is plan.JoinKind.INNER)):
        return None
    sides = [inputs(each)[0] if id(each) in added else each for each in inputs(node)]
    sides = [each for each in sides if not (_has_one_row(each) and given.keys() >= set(each.columns))]
    kept = {column for each in sides for column in each.columns}
    is_same = list(map(id, sides)) == list(map(id, inputs(node)))
    if not sides or is_same or any(each.deferred for each in kept) or not columns_of(expressions(node)) <= kept:
        return None
    if isinstance(node, plan.Join) and len(sides) > 1:
        return replace(node, left=sides[0], right=sides[1])
    return sides[0] if node.condition is None else plan.Filter(sides[0], node.condition)


def _has_one_row(node: plan.QueryNode) -> bool:
    while isinstance(node, plan.Project):
        node = node.input
    return isinstance(node, plan.ValueRows) and len(node.rows) == 1


def _among(columns: Sequence[PlanColumn], values: Sequence[Expression | None]) -> _Given:
    pairs = ((column, value) for column, value in zip(columns, values, strict=True) if value is not None)
    return {column: value for column, value in pairs if _is_short(value) and are_known_at_start((value,))}


def _is_short(value: Expression) -> bool:
    return not any(islice(walk(value), _MOST_PARTS, None))


def _in_condition(given: _Given, value: Expression) -> Expression:
    """Tests of the given values alone go first, because they may keep the other parts from failing."""
    changed = _with(given, value)
    if changed == value or not isinstance(changed, And):
        return changed
    return And(tuple(sorted(changed.operands, key=lambda part: bool(columns_of((part,))))))


def _with(given: _Given, expression: Expression) -> Expression:
    def value_of(part: Expression) -> Expression | None:
        value = given.get(part.column) if isinstance(part, ColumnValue) else None
        return value if value is not None and value.type == part.type else None

    return substitute(expression, value_of)
