"""Turns a semi join with few rows on its right side into an inner join, so that these rows can look up the left side.

    SELECT * FROM t WHERE t.id IN (SELECT u.t_id FROM u WHERE u.id < 4)

    before  Hash Semi Join                                  after  Nested Loop
              Hash Cond: (t.id = u.t_id)                             ->  Distinct
              ->  Seq Scan on t                                            ->  Index Scan using u_pkey on u
              ->  Index Scan using u_pkey on u                                   Index Cond: (id < 4)
                    Index Cond: (id < 4)                             ->  Index Scan using t_pkey on t
                                                                           Index Cond: (id = u.t_id)

The semi join must read all of `t`. The inner join may start with the distinct values of `u.t_id`, and then reads only
the rows of `t` that it returns, so it conflicts with fewer transactions. If the condition is more than equalities, as
with an OR, distinct values can find the same row. Then the duplicates are removed after the look-ups.

The rule also applies inside a sub-query that runs for each outer row, if only the right side depends on that row: an
inner join can swap its sides and build the hash table of the left side once (see `choose_joins`).
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.choose_joins import choose_joins, lookup_join
from mynode.sql.optimizer.comparisons import equated_sides
from mynode.sql.optimizer.costs import cost_of
from mynode.sql.optimizer.estimate import estimated_rows, table_rows
from mynode.sql.optimizer.rewriting import column_for, with_key
from mynode.sql.optimizer.usable_paths import keys_of
from mynode.sql.optimizer.use_index import first_columns
from mynode.sql.plan.expressions import ColumnValue, Expression, conjuncts, substitute
from mynode.sql.plan.parts import below_filter, computed_keys, is_volatile_plan, nodes, outer_columns, table_scans

_FEW: Final = 0.1
"""The right side counts as small if it has at most this share of the left side's rows, or of the join's cost."""
_CHEAPER: Final = 0.25
"""A scan whose rows are in the cache takes about this share of its cost."""


def semi_to_inner(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Join) or node.kind is not plan.JoinKind.SEMI or node.condition is None:
        return node
    sides = frozenset(node.left.columns), frozenset(node.right.columns)
    conditions = conjuncts(node.condition)
    pairs = [pair for part in conditions if (pair := equated_sides(part, *sides)) is not None]
    if len(pairs) < len(conditions):
        return _each_once(node, node.condition) or node
    is_better = _is_by_key(node, {left for left, _ in pairs}) or _is_run_again(node)
    if not is_better and not _locks_filtered(node.left):
        return node
    values = {right: column_for(right) for _, right in pairs}
    different = plan.Distinct(plan.Project(node.right, tuple(values), tuple(values.values())))
    condition = substitute(node.condition, lambda part: ColumnValue(values[part]) if part in values else None)
    joined = plan.Join(plan.JoinKind.INNER, node.left, different, condition)
    if not is_better and cost_of(choose_joins(joined)) > _CHEAPER * cost_of(choose_joins(node)):
        return node
    return plan.Project(joined, tuple(map(ColumnValue, node.left.columns)), node.left.columns)


def _locks_filtered(node: plan.QueryNode) -> bool:
    """Whether it finds rows to change or lock by a filter. That can read many rows for a few, and without vectors."""
    return isinstance(node, plan.Filter) and isinstance(node.input, plan.Scan) and node.input.is_locked


def _each_once(node: plan.Join, condition: Expression) -> plan.QueryNode | None:
    """Look-ups in the table on the left side, of whose rows each stays once; None if they would not be faster."""
    left, scan = node.left, below_filter(node.left)
    if not isinstance(scan, plan.Scan) or is_volatile_plan(left):
        return None
    keyed, key = with_key(scan)
    table = replace(left, input=keyed) if isinstance(left, plan.Filter) else keyed
    inner = plan.Join(plan.JoinKind.INNER, node.right, table, condition)
    lookups = lookup_join(replace(inner, rows=estimated_rows(inner)), condition)
    if lookups is None or any(map(_reads_a_range, nodes(lookups.right))):
        return None
    if cost_of(lookups) - cost_of(node.right) > _FEW * cost_of(choose_joins(node)):
        return None
    once = plan.FirstOfEach(lookups, (ColumnValue(key),))
    return plan.Project(once, tuple(map(ColumnValue, left.columns)), left.columns)


def _reads_a_range(node: plan.QueryNode) -> bool:
    """The size of a range between outer values is a mere guess."""
    return isinstance(node, plan.Scan) and isinstance(node.access, plan.KeyRange) and not node.access.prefix


def _is_by_key(node: plan.Join, keys: set[Expression]) -> bool:
    """Whether the right side has few rows, and an index of a table on the left side begins with a compared value."""
    read = below_filter(node.left)
    if isinstance(read, plan.Scan) and _next_in_key(read) in keys:  # It may read far more rows than estimated.
        return estimated_rows(node.right) <= _FEW * table_rows(read)
    if estimated_rows(node.right) > _FEW * estimated_rows(node.left):
        return False
    keys, scans = _with_sources(keys, node.left), table_scans(node.left)
    return any(not keys.isdisjoint((*map(ColumnValue, first_columns(scan)), *computed_keys(scan))) for scan in scans)


def _with_sources(keys: set[Expression], rows: plan.QueryNode) -> set[Expression]:
    """The keys, and what they stand for below the projections and in the branches of UNION ALL."""
    found = set(keys)
    for node in nodes(rows):
        sources: list[Iterable[Expression]] = [node.values] if isinstance(node, plan.Project) else []
        if isinstance(node, plan.SetOperation) and node.operator is plan.SetOperator.UNION:
            sources = [map(ColumnValue, side.columns) for side in (node.left, node.right)]
        for values in sources:
            found |= {value for column, value in zip(node.columns, values, strict=True) if ColumnValue(column) in found}
    return found


def _next_in_key(scan: plan.Scan) -> Expression | None:
    """For a scan of the rows with the same first columns of a path, such as those of one tenant: the next column."""
    match scan:
        case plan.Scan(path=path, access=plan.KeyPoints((key,))) if path is not None:
            return next(iter(keys_of(scan, path)[len(key) :]), None)
        case plan.Scan(path=path, access=plan.KeyGrid() as grid) if path is not None and grid.fixed:
            return next(iter(keys_of(scan, path)[grid.fixed :]), None)
    return None


def _is_run_again(node: plan.Join) -> bool:
    """Whether the right side depends on the row of an outer query, and the left side does not."""
    return bool(outer_columns(node.right)) and not outer_columns(node.left)
