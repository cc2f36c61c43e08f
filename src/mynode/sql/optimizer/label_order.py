"""Reads an index in the order of an enumerated type, for `sort_by_index`. The index sorts the labels as texts.

    SELECT * FROM job ORDER BY priority DESC, created LIMIT 1          with the index (priority, created)

    before  Limit: 1                        after  Limit: 1
              ->  Top-N Sort                         ->  Append
                    ->  Seq Scan on job                    ->  Index Scan, priority = 'high'
                                                           ->  Index Scan, priority = 'low'

An Append starts a branch only when those before it have ended.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial, reduce
from typing import Final

from mynode.sql import plan
from mynode.sql.binding.row_values import COMPARISONS
from mynode.sql.functions.registry import resolve_operator
from mynode.sql.optimizer.bets import bet, rows_worth
from mynode.sql.optimizer.converted_bounds import MOST_LABELS
from mynode.sql.optimizer.costs import UNEVEN, cost_of, page_rows
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows
from mynode.sql.optimizer.normalize.barriers import guards_among
from mynode.sql.optimizer.normalize.fold_constants import folded
from mynode.sql.optimizer.usable_paths import usable_paths
from mynode.sql.optimizer.use_index import use_index, without_index
from mynode.sql.plan.expressions import (
    And,
    Call,
    Constant,
    Expression,
    IsNull,
    is_nullable,
    is_steady,
    is_volatile,
    substitute,
    walk,
)
from mynode.sql.plan.parts import below_filter, filter_conditions, inputs

_COMPARING: Final = (*COMPARISONS, "= ANY", "<> ALL")


def by_labels(node: plan.Sort, without_sort: Callable[[plan.Sort], plan.QueryNode]) -> plan.QueryNode | None:
    """The rows in order; None unless only the first are wanted, and a path has the order for each label."""
    (key, *others), whole = node.keys, without_index(node.input)
    chosen = below_filter(node.input)
    table, conditions = below_filter(whole), filter_conditions(whole)
    if node.first is None or not 0 < len(key.value.type.labels) <= MOST_LABELS or any(map(is_volatile, conditions)):
        return None
    if not isinstance(table, plan.Scan) or not isinstance(chosen, plan.Scan) or finds_single_rows(chosen):
        return None
    if (isinstance(whole, plan.Filter) and whole.kept) or table.table.partitioning is not None:
        return None
    if not any(key.value in path.keys for path in usable_paths(table, conditions)):
        return None
    branches: list[plan.QueryNode] = []
    guards: list[tuple[Expression, ...]] = []
    for value, test in _tests(key):
        rest = [_for_value(each, key.value, value) for each in conditions]
        if any(isinstance(each, Constant) and not each.value for each in rest):
            continue
        guards.append(tuple(each for each in guards_among(rest) if not isinstance(each, Constant)))
        rows = use_index(plan.Filter(table, folded(And((test, *(each for each in rest if not is_steady(each)))))))
        rows = without_sort(replace(node, input=rows, keys=tuple(others))) if others else rows
        scan = below_filter(rows)
        if not isinstance(scan, plan.Scan) or test not in scan.settled:
            return None
        branches.append(rows)
    if not (staked := _staked(branches, node, page_rows(node.first, table))):
        return None
    guarded = (plan.Barrier(rows, guards=own) if own else rows for rows, own in zip(staked, guards, strict=True))
    return reduce(partial(plan.SetOperation, plan.SetOperator.UNION, columns=node.columns), guarded)


def _staked(branches: Sequence[plan.QueryNode], node: plan.Sort, wanted: float) -> list[plan.QueryNode]:
    """A branch with a filter is one of the `bets`: its first rows can be far away. Empty if a sort is better."""
    part, usual = min(1, UNEVEN * wanted / max(1, estimated_rows(node.input))), cost_of(node)
    if part * sum(map(cost_of, branches)) > usual:
        return []
    bets = (bet(each, rows_worth(each, usual / len(branches))) if inputs(each) else each for each in branches)
    kept = [each for each in bets if each is not None]
    return kept if len(kept) == len(branches) else []


def _tests(key: plan.SortKey) -> Iterator[tuple[Constant, Expression]]:
    """Each value of the key in the wanted order, with the condition that finds it."""
    type_ = key.value.type
    equal = resolve_operator("=", [type_, type_], 0)
    labels: list[str | None] = [*type_.labels[:: -1 if key.descending else 1]]
    if is_nullable(key.value):
        labels.insert(0 if key.nulls_first else len(labels), None)
    for label in labels:
        value = Constant(label, type_)
        yield value, IsNull(key.value) if label is None else Call(equal, (key.value, value))


def _for_value(condition: Expression, key: Expression, value: Constant) -> Expression:
    """The condition for the rows with this value. There may be none, so only comparisons get the value itself."""
    on_key = (part for part in walk(condition) if isinstance(part, Call) and key in walk(part))
    only_compares = all(each.function.name in _COMPARING and each.function.routine is None for each in on_key)
    return folded(substitute(condition, {key: value}.get)) if only_compares else condition
