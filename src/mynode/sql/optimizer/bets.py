"""Limits what a plan can lose by hoping for an early end, or for few rows.

    SELECT * FROM job WHERE state = 'failed' ORDER BY created LIMIT 10

If one job in a hundred has failed, the index on `created` should find ten among its first thousand rows. But if all
failures are recent, it reads the whole table row by row, which takes many times as long as a sort. No statistics of
single columns can tell. So such a scan gets a *stake*, a number of rows. Once it has read more, the statement starts
again with a plan that makes no bets (`execution.hedging`).

Likewise, a join can have a hundred times the estimated rows. Looking each of them up in a sub-query is then a bet, too.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from types import NoneType
from typing import Final

from mynode.base.pausing import with_pauses
from mynode.sql import plan
from mynode.sql.optimizer.costs import FETCHED, VECTOR_GAIN, cost_of, cost_of_lookup, reads_most_rows
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows, key_column
from mynode.sql.optimizer.rewriting import rewrite_query, tops_of
from mynode.sql.plan.expressions import Call, ColumnValue, Constant, walk
from mynode.sql.plan.knowledge import Knowledge
from mynode.sql.plan.parts import expressions, inputs, is_union, nodes, outer_columns, table_scans

_PATIENCE: Final = 2
"""The stake is so many times the cost of the other plan. That cost assumes rows in the cache, and is often too low."""
_LEAST_ROWS: Final = 100
_HEAVY: Final = 0.001
"""The share of rows above which a key is heavy. Below it, a hundred look-ups read at most a tenth of the table."""
_WIDE: Final = 0.4
"""For a smaller share of the table, going on with an index costs less than a scan whose columns are not cached."""
SHARE_ON_VECTORS: Final = 0.5 / VECTOR_GAIN
"""Of the usual stake, if the other plan runs on vectors. A lost bet should take no longer than that plan does."""
_REPEATABLE: Final = ("lock_row", "clock_timestamp", "gen_random_uuid")
"""Volatile functions whose calls a second run can take back, or repeat without anybody noticing."""


def can_restart(node: plan.Plan, *, calls_writers: bool) -> bool:
    """Whether the first of its `tops_of` can run again."""
    node = node.plan if isinstance(node, plan.Explain) else node
    is_change = isinstance(node, (plan.Insert, plan.Update, plan.Delete, plan.WithChanges))
    if not (isinstance(node, plan.Select) or (is_change and not calls_writers)):
        return False
    values = (value for each in with_pauses(nodes(tops_of(node)[0])) for value in expressions(each))
    calls = (part for value in values if type(value) is not ColumnValue for part in walk(value))
    functions = (each.function for each in calls if isinstance(each, Call) and each.function.volatile)
    return all(function.name in _REPEATABLE and function.routine is None for function in functions)


def rows_worth(ordered: plan.QueryNode, other_cost: float) -> float:
    """How many rows the first scans of a plan may read, if another plan has this cost."""
    return _PATIENCE * other_cost / max(1, cost_of(ordered)) * sum(map(estimated_rows, _first_scans(ordered)))


def bet(ordered: plan.QueryNode, rows: float) -> plan.QueryNode | None:
    """The plan with this stake on its first scans; None if bets are not wanted.

    A plan that runs for each outer row gets no stake, because one long run says little about the others.
    """
    scans = _first_scans(ordered)
    if not scans or scans[0].knowledge is None or outer_columns(ordered):
        return ordered
    stake = max(_LEAST_ROWS, round(rows / len(scans)))
    if not scans[0].knowledge.may_bet and any(stake < estimated_rows(scan) for scan in scans):
        return None
    return _with_stakes(ordered, scans, lambda scan: stake if stake < estimated_rows(scan) else None)


def bet_on_lookups(ordered: plan.QueryNode, other_cost: float) -> plan.QueryNode | None:
    """The plan with a stake on each join's scan in which one key can find many rows; None if bets are not wanted.

    A few such look-ups can take longer than the other plan, while the first scan has hardly begun.
    """
    joins = (each for each in nodes(ordered) if isinstance(each, plan.LookupJoin) and each.rows is not None)
    scans = [scan for join in joins for scan in table_scans(join.right) if _may_find_many(scan)]
    if not scans or not is_hedged(ordered):
        return ordered
    if not all(scan.knowledge and scan.knowledge.may_bet for scan in scans):
        return None
    return _with_stakes(ordered, scans, lambda _: max(_LEAST_ROWS, round(_PATIENCE * other_cost / FETCHED)))


def _may_find_many(scan: plan.Scan) -> bool:
    return has_skewed_key(scan) or (bool(outer_columns(scan)) and estimated_rows(scan) > _LEAST_ROWS)


def bet_on_index(rows: plan.Filter) -> plan.QueryNode | None:
    """The filter, with a stake on its scan if that index leads to most rows; None if bets are not wanted.

    `WHERE deleted_at IS NULL AND code = 'x' LIMIT 1` may have to fetch nearly all of them, one by one.
    """
    scan = rows.input
    if not isinstance(scan, plan.Scan) or rows.kept or finds_single_rows(scan) or not is_hedged(rows):
        return rows
    unordered = replace(scan, is_ordered=False)
    if not reads_most_rows(unordered) or estimated_rows(scan) < _WIDE * scan.table_rows:
        return rows
    return bet(rows, _PATIENCE * cost_of(unordered) / FETCHED)


def with_smaller_stake(node: plan.QueryNode, share: float) -> plan.QueryNode:
    """The plan with this share of the stake on its first scans."""
    scans = _first_scans(node)
    return _with_stakes(node, scans, lambda scan: scan.stake and max(_LEAST_ROWS, round(scan.stake * share)))


def _with_stakes(
    node: plan.QueryNode, scans: list[plan.Scan], stake_of: Callable[[plan.Scan], int | None]
) -> plan.QueryNode:
    staked = {id(scan): replace(scan, stake=stake_of(scan)) for scan in scans}
    return rewrite_query(node, lambda each: staked.get(id(each), each))


def has_stake(node: plan.QueryNode) -> bool:
    """Whether the plan is a bet that its first scans end early."""
    return any(scan.stake is not None for scan in _first_scans(node))


def has_skewed_key(scan: plan.QueryNode) -> bool:
    """Whether it is a look-up in which one key can find more rows than a stake is worth."""
    if not isinstance(scan, plan.Scan) or scan.path is None or not outer_columns(scan) or finds_single_rows(scan):
        return False
    width = len(scan.access.keys[0]) if isinstance(scan.access, plan.KeyPoints) else len(scan.path.columns)
    keys = (key.statistics for number in range(width) if (key := key_column(scan, number)))
    return any(key.is_skewed and max(key.values.shares) > _HEAVY for key in keys)


def bet_on_few(lookups: plan.LookupJoin, other_cost: float) -> plan.LookupJoin | None:
    """The join with a stake, if its left side is a costly join or a page of unknown size.

    None if it needs one and bets are not wanted.

    Args:
        other_cost: the cost of running the right side once, for all left rows.
    """
    kinds, knowledge = set(map(type, nodes(lookups.left))), knowledge_in(lookups)
    is_costly_join = plan.Join in kinds and plan.Limit not in kinds and other_cost <= cost_of(lookups.left)
    limits = (each.limit for each in nodes(lookups.left) if isinstance(each, plan.Limit))
    has_unknown_limit = not all(isinstance(each, (Constant, NoneType)) for each in limits)
    if knowledge is None or not (is_costly_join or has_unknown_limit) or outer_columns(lookups):
        return lookups
    return bet_on_runs(lookups, other_cost)


def bet_on_runs(lookups: plan.LookupJoin, other_cost: float) -> plan.LookupJoin | None:
    """The join with as many runs of its right side at stake as this cost is worth; None if bets are not wanted."""
    each = max(1, cost_of_lookup(lookups.kind, lookups.right))  # A view that is known to be empty costs nothing.
    stake = max(_LEAST_ROWS, round(_PATIENCE * other_cost / each))
    return replace(lookups, stake=stake) if (knowledge := knowledge_in(lookups)) and knowledge.may_bet else None


def knowledge_in(node: plan.QueryNode) -> Knowledge | None:
    """That of the plan to which the node belongs; None if it scans no table."""
    return next((each.knowledge for each in table_scans(node)), None)


def is_hedged(ordered: plan.QueryNode) -> bool:
    """Whether the statement can give up this plan."""
    scans = _first_scans(ordered)
    knowledge = scans[0].knowledge if scans else None
    return knowledge is not None and knowledge.can_restart and not outer_columns(ordered)


def _first_scans(top: plan.QueryNode) -> list[plan.Scan]:
    """The scan with which a plan begins, if it begins with one. A UNION ALL can have one for each branch."""
    found = [top]
    for node in found:  # the list grows during the loop
        found += inputs(node) if is_union(node) else inputs(node)[:1]
    return [each for each in found if isinstance(each, plan.Scan)]
