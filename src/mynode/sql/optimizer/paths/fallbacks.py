"""Bounds what a plan can lose if an estimate is wrong, by giving it a second plan to change to (`plan.Adaptive`).

    SELECT * FROM job WHERE state = 'failed' ORDER BY created LIMIT 10

If one job in a hundred has failed, the index on `created` should find ten among its first thousand rows. But if all
failures are recent, it reads the whole table row by row, which takes many times as long as a sort. No statistics of
single columns can tell. Likewise, a join can have a hundred times the estimated rows, and look each of them up.

So the ordered scan changes to the sort, and the look-ups to a hash table, once they have cost as much as these will. As
in the ski rental problem, the query then costs at most twice as much as with the better of the two plans.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows
from mynode.sql.optimizer.paths.costs import RUN, cost_of, work_of
from mynode.sql.optimizer.paths.plans import most_rows, with_only
from mynode.sql.plan.effects import plan_is_volatile
from mynode.sql.plan.expressions import Expression, conjunction
from mynode.sql.plan.parts import inputs, is_union, looked_up, nodes, outer_columns

_WORTHWHILE: Final = 0.75
"""The second plan must cost less than this share of the first one's worst case."""
_LEAST_ROWS: Final = 100
_LEAST_RUNS: Final = 100


def with_sort(hopeful: plan.Limit | plan.TiedLimit, usual: plan.Limit | plan.TiedLimit) -> plan.QueryNode:
    """The first plan, which changes to the second if it reads far more rows than expected.

    A plan with effects cannot be given up. Nor is one that runs for each outer row, since a long run says little about
    the next.
    """
    worst, price = cost_of(hopeful.input).total, cost_of(usual).total
    if not cost_of(hopeful).total < price < _WORTHWHILE * worst or not _may_read_more(hopeful):
        return hopeful
    if plan_is_volatile(hopeful) or outer_columns(hopeful):
        return hopeful
    rows = sum(estimated_rows(scan) * runs for scan, runs in _scans_and_runs(hopeful))
    if (budget := max(_LEAST_ROWS, round(work_of(usual) / work_of(hopeful.input) * rows))) >= rows:
        return hopeful
    return _adaptive(hopeful, usual, budget)


def with_hash_table(lookup: plan.QueryNode, whole: plan.QueryNode, conditions: Sequence[Expression]) -> plan.QueryNode:
    """The look-up of the rows that pass the conditions, which changes to a hash table of all rows after many runs.

    The look-ups of a plain table need none, because their join can change to vectors by itself.
    """
    condition = conjunction(tuple(conditions))
    if condition is None or not looked_up(condition)[0] or plan_is_volatile(whole) or outer_columns(whole):
        return lookup
    runs = max(_LEAST_RUNS, round(work_of(whole) / max(RUN, work_of(lookup))))
    return _adaptive(lookup, plan.Filter(whole, condition, kept=True), runs, counts_runs=True)


def for_runs_of(left: plan.QueryNode, lookup: plan.QueryNode) -> plan.QueryNode:
    """The look-up for these left rows. It needs no hash table if they are certain to be few."""
    is_needless = isinstance(lookup, plan.Adaptive) and lookup.counts_runs and most_rows(left) <= lookup.budget
    return inputs(lookup)[0] if is_needless else lookup


def _adaptive(
    first: plan.QueryNode, second: plan.QueryNode, budget: int, *, counts_runs: bool = False
) -> plan.Adaptive:
    columns = tuple(filter(set(second.columns).__contains__, first.columns))
    return plan.Adaptive(with_only(first, columns), with_only(second, columns), budget, counts_runs)


def _may_read_more(limit: plan.Limit | plan.TiedLimit) -> bool:
    """Whether the rows that it needs depend on the data, and not only on its counts."""
    rejecting = (plan.Filter, plan.Join, plan.LookupJoin, plan.Distinct, plan.FirstOfEach, plan.TiedLimit)
    return any(isinstance(each, rejecting) for each in nodes(limit))


def counted_scans(node: plan.QueryNode) -> list[plan.PathScan]:
    """The scans whose rows count against a budget."""
    return [scan for scan, _ in _scans_and_runs(node)]


def _scans_and_runs(top: plan.QueryNode) -> Iterator[tuple[plan.PathScan, float]]:
    """The scans with which the plan begins, and those of its look-ups that can find many rows. With their runs."""
    waiting = [(top, 1.0)]
    for node, runs in waiting:  # the list grows during the loop
        match node:
            case plan.PathScan() if not finds_single_rows(node):
                yield node, runs
            case plan.LookupJoin(left=left, right=repeated) | plan.Apply(left, repeated):
                waiting += [(left, runs), (repeated, runs * estimated_rows(left))][: 1 + bool(outer_columns(repeated))]
            case plan.Sort() | plan.Aggregation() | plan.Adaptive(counts_runs=False) if runs == 1:
                pass  # It is a part of the start-up cost.
            case _:
                waiting += ((each, runs) for each in (inputs(node) if is_union(node) else inputs(node)[:1]))
