"""Computes an aggregate for all groups at once, instead of once for each row of the outer query.

    SELECT t.id, (SELECT count(*) FROM u WHERE u.t_id = t.id) FROM t

becomes

    SELECT t.id, CASE WHEN groups.t_id IS NOT NULL THEN groups.count ELSE 0 END
    FROM t LEFT JOIN (SELECT t_id, count(*) FROM u GROUP BY t_id) AS groups ON t.id = groups.t_id

The ELSE value is the aggregate over no rows. For `max` it is NULL, and no CASE is needed.
A LATERAL with several such aggregates becomes one join. If an index finds its rows, it first bets on few runs.

A sub-query stays as it is if the outer query has only one row, or if an index finds the rows of `u`, unless
statistics show that so many look-ups cost more than computing the groups. See also `bet_on_page`.

A group that nobody asked for must not fail the query. So `sum(1 / u.b)` becomes `sum(or_null(1 / u.b))` and
`min(error_of(1 / u.b))`, and the error is raised after the join. That pays only for arithmetic over many rows.
Otherwise, a sub-query stays if it could fail.
"""

from __future__ import annotations

from collections.abc import Sequence, Set
from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.functions.attempts import RAISE_ERROR, attempts, is_attempt
from mynode.sql.functions.conversions import CAST_SYMBOL
from mynode.sql.functions.registry import resolve_aggregate
from mynode.sql.optimizer import uncorrelate
from mynode.sql.optimizer.bets import SHARE_ON_VECTORS, bet_on_runs, has_stake, is_hedged
from mynode.sql.optimizer.choose_joins import FEW_LOOKUPS
from mynode.sql.optimizer.estimate import estimated_rows, has_statistics
from mynode.sql.optimizer.normalize.fold_constants import folded
from mynode.sql.optimizer.reduce_groups import reduce_groups
from mynode.sql.optimizer.rewriting import (
    change_inputs,
    column_for,
    merged_projections,
    new_column,
    replaced,
    rewrite_query,
    with_first_input,
)
from mynode.sql.optimizer.single_rows import has_one_row
from mynode.sql.optimizer.trial import final_cost
from mynode.sql.optimizer.use_index import use_index, without_index
from mynode.sql.plan.effects import can_fail_for_some_rows
from mynode.sql.plan.expressions import (
    AggregateCall,
    Call,
    Case,
    ColumnValue,
    Constant,
    Expression,
    IsNull,
    Not,
    PlanColumn,
    as_inner,
    children,
    columns_in,
    conjunction,
    is_nullable,
    is_steady,
    only_if,
)
from mynode.sql.plan.parts import below_filter, calls_volatile, expressions, nodes, outer_columns, table_scans
from mynode.values.types import INTEGER, Category

_CHEAPER: Final = 0.9
"""A join that looks up each group costs nearly the same as the sub-query, but later rules can do less with it."""
_ARITHMETIC: Final = ("+", "-", "*", "/", "%", "abs", CAST_SYMBOL)


def join_aggregates(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Apply(rows, subquery, plan.OnlyValue(), column) if not column.in_branch:
            is_safe = not column.deferred or fails_for_no_row(subquery)
            totals = _totals(subquery, (column,)) if is_safe else None
        case plan.LookupJoin(plan.JoinKind.INNER | plan.JoinKind.LEFT, rows, subquery):
            totals = _totals(subquery, subquery.columns)
            if totals is None or not _are_safe([totals, totals.input]):
                return node  # It could fail for a row that a later join or limit drops.
        case _:
            return node
    if totals is None or estimated_rows(rows) <= 1 or has_stake(rows) or calls_volatile(subquery):
        return node
    is_large = any(each.table_rows > plan.UNKNOWN_ROWS for each in table_scans(totals))
    if is_large or estimated_rows(rows) > FEW_LOOKUPS:
        totals = _with_late_errors(totals)
    if not _are_safe([each for each in nodes(totals.input) if not isinstance(each, (plan.Filter, plan.Join))]):
        return node  # Conditions can be tested in any order, but a value is computed only for the rows that pass.
    is_guarded = any(isinstance(each, plan.Barrier) and outer_columns(each) for each in nodes(totals))
    if is_guarded and not fails_for_no_row(totals.input):
        return node  # The conditions above a barrier are tested only for the rows that have passed it.
    others: list[plan.Apply] = []
    # The join goes below deferred sub-queries, because its projection would ask them for every row.
    while isinstance(rows, plan.Apply) and any(column.deferred for column in rows.columns):
        if rows.column in outer_columns(subquery):
            return node
        others.append(rows)
        rows = rows.input
    joined: plan.QueryNode | None = _joined(rows, totals)
    if joined is None and (isinstance(node, plan.Apply) or is_hedged(rows)):
        joined = _instead_of_index(rows, totals, with_first_input(node, rows))
        if joined is not None and isinstance(node, plan.LookupJoin):
            # Joins and limits above it are not planned yet, and they can leave it only a few rows.
            staked = bet_on_runs(node, final_cost(joined) * SHARE_ON_VECTORS)
            if staked is not None:
                return staked
    for other in reversed(others):
        joined = joined and replace(other, input=joined)
    return joined or node


def _totals(subquery: plan.QueryNode, columns: tuple[PlanColumn, ...]) -> plan.Project | None:
    """The sub-query as one projection with these columns, right above an aggregation without keys."""
    totals = plan.Project(subquery, tuple(map(ColumnValue, subquery.columns)), columns)
    while (merged := merged_projections(totals)) is not None:
        totals = merged
    return totals if isinstance(totals.input, plan.Aggregation) and has_one_row(totals.input) else None


def _aggregation_of(totals: plan.Project) -> plan.Aggregation:
    assert isinstance(totals.input, plan.Aggregation)
    return totals.input


def _with_late_errors(totals: plan.Project) -> plan.Project:
    """The aggregation with more columns for the errors of its arithmetic, and values that raise them."""
    source, values = _aggregation_of(totals), list(totals.values)
    calls, columns = list(source.aggregates), list(source.columns)
    for ordinal, call in enumerate(source.aggregates):
        if call.argument is not None and not call.aggregate.keeps_values and _is_arithmetic(call.argument):
            or_null, error_of = (Call(each, (call.argument,)) for each in attempts(call.argument.type))
            calls[ordinal] = replace(call, argument=or_null)
            calls.append(AggregateCall(resolve_aggregate("min", [INTEGER], 0), error_of, False, call.filter))
            columns.append(new_column("error", INTEGER, nullable=True))
            succeeds = IsNull(Call(RAISE_ERROR, (ColumnValue(columns[-1]),)))
            for at, value in enumerate(values):
                if columns[ordinal] in columns_in(value):
                    values[at] = only_if(succeeds, value)
    return plan.Project(replace(source, aggregates=tuple(calls), columns=tuple(columns)), tuple(values), totals.columns)


def _is_arithmetic(value: Expression) -> bool:
    """Whether it can fail, but only in arithmetic or a cast between numbers. These have few different errors."""
    risky = [part.function for part in _risky_calls(value)]
    return bool(risky) and all(
        each.routine is None
        and each.name.startswith(_ARITHMETIC)
        and all(type_.category is Category.NUMBER for type_ in (each.result, *each.parameters))
        for each in risky
    )


def _instead_of_index(rows: plan.QueryNode, totals: plan.Project, usual: plan.QueryNode) -> plan.QueryNode | None:
    """The join for a sub-query that looks its rows up, if that costs less than the `usual` plan.

    It computes groups that nobody asked for, so nothing in the sub-query may fail for some values.
    """
    if not all(map(has_statistics, table_scans(totals))) or estimated_rows(rows) <= FEW_LOOKUPS:
        return None
    whole = without_lookups(totals.input)
    if not fails_for_no_row(whole):
        return None
    joined = _joined(rows, replace(totals, input=whole))
    if joined is None or not isinstance(joined.input, plan.Join):
        return None
    groups = rewrite_query(joined.input.right, use_index)
    joined = replace(joined, input=replace(joined.input, right=groups))
    cost = final_cost(replace(joined, input=reduce_groups(joined.input)))
    return joined if cost < _CHEAPER * final_cost(usual) else None


def without_lookups(node: plan.QueryNode) -> plan.QueryNode:
    """The plan with filters in place of the keys that come from an outer row."""
    scan = below_filter(node)
    if isinstance(scan, plan.Scan):
        return without_index(node) if outer_columns(scan) else node
    return change_inputs(node, without_lookups)


def fails_for_no_row(query: plan.QueryNode) -> bool:
    """Whether the query can run for rows that nobody asked for, without the risk of an error."""
    return _are_safe(list(nodes(query)))


def _are_safe(parts: Sequence[plan.QueryNode]) -> bool:
    names = (call.aggregate.name for each in parts if isinstance(each, plan.Aggregation) for call in each.aggregates)
    if any(isinstance(each, plan.Apply) for each in parts) or any(name.endswith("object_agg") for name in names):
        return False
    return not any(call for each in parts for top in expressions(each) for call in _risky_calls(top))


def _risky_calls(value: Expression) -> list[Call]:
    if isinstance(value, Call) and is_attempt(value.function):
        return []
    own = [value] if isinstance(value, Call) and not _cannot_fail(value) else []
    return own + [call for part in children(value) for call in _risky_calls(part)]


def _cannot_fail(call: Call) -> bool:
    return not can_fail_for_some_rows(
        Call(
            call.function, tuple(each if is_steady(each) else ColumnValue(column_for(each)) for each in call.arguments)
        )
    )


def _joined(left: plan.QueryNode, totals: plan.Project) -> plan.Project | None:
    source, outer = _aggregation_of(totals), frozenset(left.columns)
    if any(uncorrelate.uses(call, outer) for call in source.aggregates):
        return None
    found = uncorrelate.uncorrelated(source.input, outer, only_existence=False)
    if found is None:
        return None
    rows, conditions = found
    equalities = [equality for part in conditions if (equality := _equality(part, outer)) is not None]
    if not equalities or len(equalities) < len(conditions):
        return None
    keys = tuple(dict.fromkeys(inner for _, inner, _ in equalities))
    key_columns = tuple(
        key.column if isinstance(key, ColumnValue) else new_column("?column?", key.type, nullable=is_nullable(key))
        for key in keys
    )
    groups = plan.Aggregation(rows, keys, source.aggregates, (*key_columns, *source.columns))
    columns = dict(zip(keys, key_columns, strict=True))
    condition = conjunction(
        tuple(replace(call, arguments=(of_outer, ColumnValue(columns[inner]))) for of_outer, inner, call in equalities)
    )
    joined, marker = plan.Join(plan.JoinKind.LEFT, left, groups, condition), replace(key_columns[0], nullable=True)
    results = (_value_or_empty(as_inner(value, outer), source, marker) for value in totals.values)
    return plan.Project(joined, (*map(ColumnValue, left.columns), *results), (*left.columns, *totals.columns))


def _equality(condition: Expression, outer: Set[PlanColumn]) -> tuple[Expression, Expression, Call] | None:
    """Split an equality into (the outer row's operand, the sub-query's operand, the equality itself)."""
    match condition:
        case Call(function, (left, right)) if function.is_operator and function.name == "=":
            for of_outer, inner in ((left, right), (right, left)):
                used = columns_in(inner)
                if columns_in(of_outer) <= outer and used and not used & outer:
                    return of_outer, inner, condition
    return None


def _value_or_empty(value: Expression, source: plan.Aggregation, key: PlanColumn) -> Expression:
    """The value where the join found a group, and the value over no rows where `key` is NULL."""
    empty = [Constant(call.aggregate.finish(call.aggregate.initial), call.type) for call in source.aggregates]
    joined = replaced(value, source.columns, [ColumnValue(replace(each, nullable=True)) for each in source.columns])
    otherwise = folded(replaced(value, source.columns, empty))
    if all(isinstance(each, Constant) and each.value is None for each in (otherwise, *empty)):
        return joined  # The NULLs of the join are the aggregates over no rows.
    return Case(None, 0, ((Not(IsNull(ColumnValue(key))), joined),), otherwise, value.type)
