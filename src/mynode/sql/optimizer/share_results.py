"""Computes a result only once if a statement has the same plan for it in several places, as for a WITH query.

    WITH total AS (SELECT shop, sum(price) AS sales FROM sale GROUP BY shop)
    SELECT shop FROM total WHERE sales = (SELECT max(sales) FROM total)

This step comes after all rules. So uses that ask for different shops, or for different aggregates, keep their own
plans, and nothing is computed that the plan would not have computed anyway.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterator, Mapping
from dataclasses import fields, is_dataclass
from functools import cache
from typing import Any, Final

from mynode.base.pausing import pause_if_due
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.functions.function import Function
from mynode.sql.optimizer.costs import RUN, cost_of
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.optimizer.rewriting import new_key, rewrite_plan, tops_of
from mynode.sql.plan.expressions import Constant, PlanColumn
from mynode.sql.plan.parts import calls_volatile, nodes, outer_columns

_CONDENSING: Final = (plan.Aggregation, plan.Distinct, plan.FirstOfEach, plan.Limit, plan.Recursion)
_KEPT: Final = 4.0
"""The cost of keeping a row and reading it again. It is high, because such rows cannot stay vectors."""
_LEAST_SAVED: Final = 4 * RUN


def share_results(node: plan.Plan) -> plan.Plan:
    """Takes a whole statement. One with a volatile function stays as it is, since that can change any result."""
    tops = tops_of(node)
    kinds = Counter(type(each) for top in tops for each in nodes(top))
    if all(kinds[kind] <= 1 for kind in _CONDENSING) or any(map(calls_volatile, tops)):
        return node
    keys: dict[tuple[Hashable, ...], int] = {}
    uses: Counter[int | None] = Counter()
    queries: dict[Function, int] = {}

    def key_of(part: object) -> int:
        return keys.setdefault(tuple(_shape(part, queries)), new_key())

    for each in (each for top in tops for each in nodes(top) if isinstance(each, plan.InitPlan)):
        queries[each.function] = key_of((each.result, each.outer))  # It calls only those above it.

    def wrapped(each: plan.QueryNode) -> plan.QueryNode:
        if not isinstance(each, _CONDENSING) or outer_columns(each) or any(column.deferred for column in each.columns):
            return each
        key = key_of(each)
        uses[key] += 1
        return plan.Shared(each, key)

    def decided(each: plan.QueryNode) -> plan.QueryNode:
        if not isinstance(each, plan.Shared) or each.key not in uses:
            return each
        return each if uses[each.key] > 1 and _is_costly(each.input) else each.input

    return rewrite_plan(rewrite_plan(node, wrapped), decided)


def _is_costly(node: plan.QueryNode) -> bool:
    """The estimates for a recursion are mere guesses."""
    return isinstance(node, plan.Recursion) or cost_of(node) > _LEAST_SAVED + estimated_rows(node) * _KEPT


def _shape(node: object, queries: Mapping[Function, int]) -> Iterator[Hashable]:
    """All parts of the plan, with its columns numbered in order. Plans with the same shape return the same rows.

    Args:
        queries: for the functions of `InitPlan`s, a number for the shape of their sub-query.
    """
    numbers: dict[int, int] = {}
    waiting: list[Any] = [node]
    while waiting:
        pause_if_due()
        match part := waiting.pop():
            case PlanColumn():
                yield numbers.setdefault(part.id, len(numbers)), part.type
            case Table():
                yield part.id
            case tuple():
                yield len(part)
                waiting += part
            case plan.Shared(key=int() as key):
                yield plan.Shared, key
                waiting.append(part.columns)
            case Function(name=plan.LAST_ROWS, routine=None):  # Each use has its own.
                yield plan.LAST_ROWS
            case Function(is_query=True) if part in queries:
                yield plan.InitPlan, queries[part]
            case _ if names := _fields_of(part.__class__):
                yield type(part).__name__
                waiting += (getattr(part, name) for name in names)
            case _:
                yield part


@cache
def _fields_of(kind: Any) -> list[str]:
    """The fields on which the rows depend, if it is a part of plans. Equality leaves out `settled` and `unused`."""
    if kind is Constant or not (is_dataclass(kind) and kind.__module__.startswith(plan.__name__)):
        return []
    return [each.name for each in fields(kind) if each.compare or each.name in ("settled", "unused")]
