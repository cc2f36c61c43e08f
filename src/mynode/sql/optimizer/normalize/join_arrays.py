"""Turns `= ANY (array)` in a WHERE into a semi join with the elements, so that an index can find each of them.

    SELECT * FROM t WHERE id = ANY ($1)

    before  Seq Scan on t            after  Hash Semi Join
              Filter: (id = ANY ($1))         Hash Cond: (t.id = unnest)
                                              ->  Seq Scan on t
                                              ->  Function Scan on unnest($1)

Later rules make it a look-up in the index for each element, unless a scan costs less. The rewrite is valid only where
NULL means the same as FALSE: `id = ANY (NULL)` is NULL, but no row is in the semi join. The binder has already turned a
constant array into an IN list.
"""

from __future__ import annotations

from mynode.sql import plan
from mynode.sql.functions.registry import resolve_function, resolve_operator
from mynode.sql.optimizer.normalize.barriers import guards_among
from mynode.sql.optimizer.normalize.rule import rule
from mynode.sql.optimizer.rewriting import new_column
from mynode.sql.optimizer.use_index import is_by_key, use_index
from mynode.sql.plan.expressions import (
    Call,
    ColumnValue,
    Expression,
    as_outer,
    conjunction,
    conjuncts,
    is_fixed,
    is_volatile,
)
from mynode.sql.plan.parts import below_filter, computed_keys, filter_conditions


@rule(plan.Filter)
def join_arrays(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Filter) or not isinstance(node.input, plan.Scan):
        return node
    conditions = conjuncts(node.condition)
    found = next((condition for condition in conditions if _is_membership(condition, node.input)), None)
    if not isinstance(found, Call):
        return node
    rest = conjunction(tuple(condition for condition in conditions if condition is not found))
    rows = node.input if rest is None else plan.Filter(node.input, rest)
    value, array = found.arguments
    unnest = resolve_function("unnest", [array.type], 0)
    element = new_column("unnest", unnest.result, nullable=True)
    equal = resolve_operator("=", [value.type, element.type], 0)
    elements: plan.QueryNode = plan.FunctionRows((unnest,), ((array,),), (element,))
    if isinstance(array, Call) and (guards := guards_among(conditions)):
        elements = plan.Barrier(elements, guards=guards)
    return plan.Join(plan.JoinKind.SEMI, rows, elements, Call(equal, (value, ColumnValue(element))))


def by_elements(filtered: plan.Filter) -> plan.QueryNode | None:
    """The same rows by a look-up for each element, for a part of a join or of an OR; None if no index fits."""
    semi = join_arrays.rewrite(filtered)
    if not isinstance(semi, plan.Join) or semi.condition is None:
        return None
    element = frozenset(semi.right.columns)
    equal = as_outer(semi.condition, element)
    lookup = use_index(plan.Filter(filtered.input, conjunction((equal, *filter_conditions(semi.left))) or equal))
    if not isinstance(scan := below_filter(lookup), plan.Scan) or not is_by_key(scan, element):
        return None
    joined = plan.LookupJoin(plan.JoinKind.INNER, plan.Distinct(semi.right), lookup)
    return plan.Project(joined, tuple(map(ColumnValue, filtered.columns)), filtered.columns)


def _is_membership(condition: Expression, scan: plan.Scan) -> bool:
    match condition:
        case Call(function, (value, array)) if function.name == "= ANY":
            is_key = isinstance(value, ColumnValue) or value in computed_keys(scan)
            return is_key and is_fixed(array) and not is_volatile(array)
    return False
