"""Puts the values of a query without FROM into the alternatives that use them.

    WITH given AS (SELECT $1 AS author)
    SELECT * FROM post, given WHERE given.author IS NULL OR post.author = given.author

The condition becomes `$1 IS NULL OR post.author = $1`, which `optional_conditions` can decide. Conditions without
alternatives stay as they are, because a join can look their values up.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from itertools import islice
from typing import Final, TypeAlias

from mynode.sql import plan
from mynode.sql.optimizer.rewriting import change_expressions, rewrite_query
from mynode.sql.optimizer.selectivity import are_known_at_start
from mynode.sql.plan.expressions import (
    And,
    Case,
    Coalesce,
    ColumnValue,
    Expression,
    Or,
    PlanColumn,
    substitute,
    walk,
)

_Given: TypeAlias = Mapping[PlanColumn, Expression]
"""The columns that have the same value in all rows of a node."""

_MOST_PARTS: Final = 32
"""A longer value is not copied."""


def given_values(top: plan.QueryNode) -> plan.QueryNode:
    """Takes a whole plan."""
    known: dict[int, tuple[plan.QueryNode, _Given]] = {}
    """By `id()`. It holds the node, so that no other node gets that id."""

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
                node = change_expressions(node, partial(_in_alternatives, given))
            case plan.Apply() | plan.Limit():
                given = of(node.input)
            case plan.LookupJoin():
                given = of(node.left)
            case plan.Join(kind, left, right) if kind is not plan.JoinKind.FULL and (of(left) or of(right)):
                of_both = {**of(left), **of(right)}
                given = of_both if kind is plan.JoinKind.INNER else of(left)
                node = change_expressions(node, partial(_in_alternatives, of_both))
        if given or isinstance(node, plan.ValueRows):
            known[id(node)] = node, given
        return node

    return rewrite_query(top, visit)


def _has_one_row(node: plan.QueryNode) -> bool:
    while isinstance(node, plan.Project):
        node = node.input
    return isinstance(node, plan.ValueRows) and len(node.rows) == 1


def _among(columns: Sequence[PlanColumn], values: Sequence[Expression | None]) -> _Given:
    pairs = ((column, value) for column, value in zip(columns, values, strict=True) if value is not None)
    return {column: value for column, value in pairs if _is_short(value) and are_known_at_start((value,))}


def _is_short(value: Expression) -> bool:
    return not any(islice(walk(value), _MOST_PARTS, None))


def _in_alternatives(given: _Given, value: Expression) -> Expression:
    if isinstance(value, And):
        return And(tuple(_in_alternatives(given, each) for each in value.operands))
    return _with(given, value) if any(isinstance(part, (Or, Case, Coalesce)) for part in walk(value)) else value


def _with(given: _Given, expression: Expression) -> Expression:
    def value_of(part: Expression) -> Expression | None:
        value = given.get(part.column) if isinstance(part, ColumnValue) else None
        return value if value is not None and value.type == part.type else None

    return substitute(expression, value_of)
