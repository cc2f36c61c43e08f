"""How rules change a plan: functions that apply a change to every query node, to its inputs or to its expressions."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Container, Iterable, Sequence
from itertools import count
from operator import is_
from typing import Any, Final, TypeAlias

from mynode.base.frozen import replace
from mynode.base.pausing import pause_if_due
from mynode.sql import plan
from mynode.sql.plan.expressions import (
    AggregateCall,
    ColumnValue,
    Expression,
    PlanColumn,
    WindowCall,
    children,
    is_nullable,
    substitute,
    walk,
    with_children,
)
from mynode.sql.plan.parts import INPUT_FIELDS, expressions, inputs, nodes
from mynode.values.types import TEXT, SqlType

Rule: TypeAlias = Callable[[plan.QueryNode], plan.QueryNode]
"""Returns a better node for a node whose inputs are already rewritten, or the same node."""

_MOST_REPEATED: Final = 50_000
_MOST_GROWTH: Final = 100
_new_ids = count(-10_000_000, -1)
"""The operators on vectors use the negative ids above these for their own columns."""


def new_column(name: str, type_: SqlType, *, nullable: bool) -> PlanColumn:
    """A new column. Only rules use negative ids, so these never collide with the planner's."""
    return PlanColumn(next(_new_ids), name, type_, nullable)


def materialized(node: plan.QueryNode, rows: float) -> plan.With:
    """The node's rows, computed only once for the statement. It has about so many, and uses no outer row."""
    scan = plan.WithScan("", next(_new_ids), node.columns, tuple(column.id for column in node.columns), rows)
    return plan.With(scan, "", scan.key, node, is_materialized=False)


def column_for(value: Expression) -> PlanColumn:
    """A new column for the value. If the value is itself a column, its name is reused."""
    column = new_column("?column?", value.type, nullable=is_nullable(value))
    return replace(value.column, id=column.id) if isinstance(value, ColumnValue) else column


def with_key[S: plan.Scan](scan: S) -> tuple[S, PlanColumn]:
    """The scan with a column for the key of each row, and that column. It tells equal rows apart."""
    key = scan.key or new_column("(key)", TEXT, nullable=False)
    return replace(scan, key=key), key


def replaced(value: Expression, columns: Sequence[PlanColumn], by: Iterable[Expression]) -> Expression:
    """The value with an expression in place of each of these columns."""
    new_values = dict(zip(columns, by, strict=True))
    return substitute(value, lambda part: new_values.get(part.column) if isinstance(part, ColumnValue) else None)


def would_swell(value: Expression, node: plan.QueryNode) -> bool:
    """Whether a value over the node's columns would grow huge on its way down. It can double with each projection.

    The bounds are high, because a condition that stays above cannot keep its rejected rows from failing below.
    """
    uses = Counter([part.column.id for part in walk(value) if isinstance(part, ColumnValue)])
    if len(uses) == uses.total() or not any(uses[column.id] > 1 and children(new) for column, new in _values(node)):
        return False
    sizes, written = _sizes_below(node)
    repeated = sum((times - 1) * sizes.get(id_, 1) for id_, times in uses.items())
    return repeated > max(_MOST_REPEATED, _MOST_GROWTH * written * uses.total())


def _sizes_below(node: plan.QueryNode) -> tuple[dict[int, int], int]:
    """How many parts each column has if it is computed straight from the tables, and how many all have in the plan."""
    sizes: dict[int, int] = {}
    written = 0
    for below in reversed(list(nodes(node))):
        for column, new in _values(below):
            parts = [sizes.get(part.column.id, 1) if isinstance(part, ColumnValue) else 1 for part in walk(new)]
            sizes[column.id] = sum(parts)
            written += len(parts) - 1
        if isinstance(below, plan.SetOperation):
            for column, *sides in zip(below.columns, below.left.columns, below.right.columns, strict=True):
                sizes[column.id] = max(sizes.get(side.id, 1) for side in sides)
    return sizes, written


def _values(node: plan.QueryNode) -> Iterable[tuple[PlanColumn, Expression]]:
    if isinstance(node, plan.Aggregation):
        return zip(node.columns, node.keys, strict=False)
    return zip(node.columns, node.values, strict=True) if isinstance(node, plan.Project) else ()


def rewrite_plan(node: plan.Plan, rule: Rule) -> plan.Plan:
    """The plan with the rule applied to every query node, from the bottom up."""
    return change_top(node, lambda top: rewrite_query(top, rule))


def tops_of(node: plan.Plan) -> list[plan.QueryNode]:
    """The nodes that `change_top` would change."""
    tops: list[plan.QueryNode] = []

    def note(top: plan.QueryNode) -> plan.QueryNode:
        tops.append(top)
        return top

    change_top(node, note)
    return tops


def change_top(node: plan.Plan, change: Rule) -> plan.Plan:
    """Apply the change to the top query node of the plan, and of each query that runs for a changed row."""
    match node:
        case plan.Explain():
            return replace(node, plan=_change_plan(node.plan, change))
        case (
            plan.Notify()
            | plan.Compiled()
            | plan.ShowTables()
            | plan.SetConstraints()
            | plan.ChangeAccess()
            | plan.LockTables()
            | plan.Analyze()
            | plan.Nothing()
        ):
            return node
    return _change_plan(node, change)


def _change_plan(node: plan.DataPlan | plan.SchemaPlan, change: Rule) -> plan.DataPlan | plan.SchemaPlan:
    match node:
        case plan.Select() | plan.Insert() | plan.Update() | plan.Delete() | plan.Merge():
            return _change_data_plan(node, change)
        case plan.WithChanges(changes, statement):
            return plan.WithChanges(_change_common(changes, change), _change_data_plan(statement, change))
        case plan.CreateTableAs():
            return replace(node, changes=_change_common(node.changes, change), input=change(node.input))
    return node


def _change_common(changes: tuple[plan.CommonChange, ...], change: Rule) -> tuple[plan.CommonChange, ...]:
    return tuple(replace(common, change=_change_data_plan(common.change, change)) for common in changes)


def _change_data_plan[T: plan.Select | plan.ChangePlan | plan.Merge](node: T, change: Rule) -> T:
    top = change(node.input)
    changed = node if top is node.input else replace(node, input=top)
    if not isinstance(changed, plan.Select) and changed.returning is not None and changed.returning.values.query:
        per_row = _change_per_row(changed.returning.values, change)
        changed = replace(changed, returning=replace(changed.returning, values=per_row))
    if isinstance(changed, plan.Insert) and changed.on_conflict is not None and changed.on_conflict.update is not None:
        update = changed.on_conflict.update
        update = replace(update, values=_change_per_row(update.values, change))
        changed = replace(changed, on_conflict=replace(changed.on_conflict, update=update))
    if isinstance(changed, (plan.Insert, plan.Update)) and changed.guards:
        guards = tuple(replace(each, values=_change_per_row(each.values, change)) for each in changed.guards)
        changed = replace(changed, guards=guards)
    if isinstance(changed, plan.Merge):
        clauses = tuple(
            replace(
                each,
                condition=each.condition and _change_per_row(each.condition, change),
                row=_change_per_row(each.row, change),
            )
            for each in changed.clauses
        )
        changed = replace(
            changed, clauses=clauses, changes=tuple(_change_data_plan(each, change) for each in changed.changes)
        )
    return changed


def _change_per_row(per_row: plan.PerRow, change: Rule) -> plan.PerRow:
    return per_row if per_row.query is None else replace(per_row, query=change(per_row.query))


def rewrite_query(node: plan.QueryNode, *rules: Rule) -> plan.QueryNode:
    """The query with one rule after another applied to every node, from the bottom up."""
    for rule in rules:
        node = from_bottom(list(nodes(node)), rule, INPUT_FIELDS)
    return node


def from_bottom(downwards: Sequence[plan.QueryNode], rule: Rule, kinds: Container[type]) -> plan.QueryNode:
    """Applies the rule to those of a query's `nodes` that have one of these types. Returns the new top node.

    It uses no recursion, because a chain of joins can be hundreds deep.
    """
    changed: dict[int, plan.QueryNode] = {}

    def newest(old: plan.QueryNode) -> plan.QueryNode:
        return changed.get(id(old), old)

    for old in reversed(downwards):
        new = change_inputs(old, newest) if changed else old
        if type(new) in kinds:
            pause_if_due()
            new = rule(new)
        if new is not old:
            changed[id(old)] = new
    return newest(downwards[0])


def change_inputs(node: plan.QueryNode, change: Rule) -> plan.QueryNode:
    """The node with `change` applied to each of its inputs."""
    pause_if_due()
    new: dict[str, Any] = {
        name: each for name in INPUT_FIELDS[type(node)] if (each := change(old := getattr(node, name))) is not old
    }
    return replace(node, **new) if new else node


def with_first_input(node: plan.QueryNode, new: plan.QueryNode) -> plan.QueryNode:
    """The node with another input; for a join, with another left side."""
    return change_inputs(node, lambda below: new if below is inputs(node)[0] else below)


WITH_EXPRESSIONS: Final = (
    plan.ValueRows, plan.FunctionRows, plan.CatalogRows, plan.Filter, plan.Project, plan.Sort, plan.Limit,
    plan.TiedLimit, plan.Aggregation, plan.Windowed, plan.FirstOfEach, plan.Join, plan.Apply,
)  # fmt: skip
"""The types of the nodes that `change_expressions` can change."""


def change_expressions(node: plan.QueryNode, change: Callable[[Expression], Expression]) -> plan.QueryNode:
    """The node with `change` applied to each of its own expressions, but not to those of its inputs.

    It takes logical nodes: the keys of a `plan.PathScan` or a `plan.HashJoin` stay as they are.
    """
    new = _with_changed_expressions(node, change)
    return node if new is node or all(map(is_, expressions(new), expressions(node))) else new


def _with_changed_expressions(node: plan.QueryNode, change: Callable[[Expression], Expression]) -> plan.QueryNode:
    match node:
        case plan.Project():
            return replace(node, values=tuple(map(change, node.values)))
        case plan.Filter():
            return replace(node, condition=change(node.condition))
        case plan.Join():
            condition = node.condition and change(node.condition)
            return node if condition is node.condition else replace(node, condition=condition)
        case plan.ValueRows():
            return replace(node, rows=tuple(tuple(map(change, row)) for row in node.rows))
        case plan.Sort():
            return replace(node, keys=tuple(replace(key, value=change(key.value)) for key in node.keys))
        case plan.Limit():
            limit, offset = (part and change(part) for part in (node.limit, node.offset))
            return replace(node, limit=limit, offset=offset)
        case plan.TiedLimit():
            limit, offset = (part and change(part) for part in (node.limit, node.offset))
            return replace(node, limit=limit, offset=offset, keys=tuple(map(change, node.keys)))
        case plan.Aggregation():
            more_keys = tuple(tuple(map(change, keys)) for keys in node.more_keys)
            aggregates = _calls(node.aggregates, change)
            return replace(node, keys=tuple(map(change, node.keys)), more_keys=more_keys, aggregates=aggregates)
        case plan.Windowed():
            return replace(node, calls=_calls(node.calls, change))
        case plan.FirstOfEach():
            return replace(node, keys=tuple(map(change, node.keys)))
        case plan.FunctionRows():
            return replace(node, arguments=tuple(tuple(map(change, each)) for each in node.arguments))
        case plan.CatalogRows(key=(column, value)):
            return replace(node, key=(column, change(value)))
        case plan.Apply():
            return replace(
                node, question=_changed_question(node.question, change), guard=node.guard and change(node.guard)
            )
    return node


def _changed_question(question: plan.Question, change: Callable[[Expression], Expression]) -> plan.Question:
    match question:
        case plan.AnyMatch():
            return replace(question, operands=tuple(map(change, question.operands)))
        case plan.ForDomain(asked, keys):
            return replace(question, question=_changed_question(asked, change), keys=tuple(map(change, keys)))
    return question


def _calls[Call: (AggregateCall, WindowCall)](
    calls: tuple[Call, ...], change: Callable[[Expression], Expression]
) -> tuple[Call, ...]:
    changed = [_with_changed_parts(call, change) for call in calls]
    return tuple(new for new, old in zip(changed, calls, strict=True) if isinstance(new, type(old)))


def _with_changed_parts(value: Expression, change: Callable[[Expression], Expression]) -> Expression:
    new = list(map(change, old := children(value)))
    return value if all(map(is_, new, old)) else with_children(value, new)
