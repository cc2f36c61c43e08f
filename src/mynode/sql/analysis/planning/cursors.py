"""Splits the query of a cursor, so that its locks and effects can wait until their rows are fetched.

    SELECT name, send(id) FROM person WHERE is_new FOR UPDATE

    source    SELECT name, id, key FROM person WHERE is_new        has no effects, so it may read ahead
    rest      name, send(id), and the lock on key                  is computed for the fetched rows only

A volatile call elsewhere, as in WHERE, stays in the source, which then must not read ahead of it.
`execution.suspended` runs the two parts.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from mynode.base.frozen import Frozen, replace
from mynode.sql import plan
from mynode.sql.builtins.function import Function
from mynode.sql.builtins.row_versions import ADDRESS, CURSOR_ROWS, XMIN
from mynode.sql.builtins.volatility import may_read_settings
from mynode.sql.plan.effects import has_volatile_source, is_lock, is_volatile, may_run_ahead, plan_is_volatile
from mynode.sql.plan.expressions import (
    Call,
    ColumnValue,
    Expression,
    columns_of,
    conjunction,
    conjuncts,
    is_steady,
    walk,
)
from mynode.sql.plan.parts import expressions, nodes
from mynode.values.types import BIGINT

_FETCHED_ROWS: Final = Function("fetched_rows", (), BIGINT, lambda _context: None, nullable=True, takes_context=True)
"""A LIMIT that is always NULL. The optimizer does not know that, and so prefers a plan with a quick start."""


class CursorParts(Frozen):
    """A query in two parts. All expressions are over the columns of `source`.

    Attributes:
        keys: the ordinals of the columns with the keys of the locked rows.
        locks: for each key, the call that notes its lock.
        values: the select list.
        limit: the source's LIMIT, if it has locks and one.
        offset: so many rows are locked and computed, but not returned.
        has_effects: whether the source has some.
    """

    source: plan.QueryNode
    keys: tuple[int, ...]
    locks: tuple[Call, ...]
    values: tuple[Expression, ...]
    limit: Expression | None
    offset: Expression | None
    has_effects: bool = False


def cursor_parts(node: plan.QueryNode) -> CursorParts | None:
    """The parts of a query that is not optimized yet. None if it has no effects, or if they cannot wait.

    These cannot: those of a function in FROM, the locks of a sub-query, and locks WITH TIES or with computed counts.
    """
    if not plan_is_volatile(node) or any(map(has_volatile_source, nodes(node))):
        return None
    parts = _parts(node)
    if parts is None or any(isinstance(each, plan.Filter) and is_lock(each.condition) for each in nodes(parts.source)):
        return None
    if all(may_run_ahead(value) for each in nodes(parts.source) for value in expressions(each)):
        return parts if parts.locks or any(map(is_volatile, parts.values)) else None
    return replace(parts, source=plan.Limit(parts.source, Call(_FETCHED_ROWS, ()), None), has_effects=True)


def candidates(parts: CursorParts) -> plan.QueryNode | None:
    """A query without effects for the keys of all rows that the source could lock, if there is one.

    It has no LIMIT, and takes volatile conditions to be true.
    """
    rows = _widened(parts.source)
    keys = tuple(rows.columns[ordinal] for ordinal in parts.keys)
    has_effects = not all(may_run_ahead(value) for each in nodes(rows) for value in expressions(each))
    return None if has_effects else plan.Project(rows, tuple(map(ColumnValue, keys)), keys)


def _widened(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Limit() | plan.Sort():
            return _widened(node.input)
        case plan.Filter():
            condition = conjunction(tuple(each for each in conjuncts(node.condition) if not is_volatile(each)))
            return _widened(node.input) if condition is None else plan.Filter(_widened(node.input), condition)
        case plan.With() | plan.Project() | plan.Apply():
            return replace(node, input=_widened(node.input))
    return node


def _parts(node: plan.QueryNode) -> CursorParts | None:
    if isinstance(node, plan.With):
        parts = _parts(node.input)
        return parts and replace(parts, source=replace(node, input=parts.source))
    if not isinstance(node, plan.Project):
        return CursorParts(node, (), (), tuple(map(ColumnValue, node.columns)), None, None)
    shown, (below, locks) = len(node.values), _without_locks(node.input)
    outputs = below if locks else node
    if not isinstance(outputs, plan.Project) or (locks and node.columns != outputs.columns[:shown]):
        return None
    page = _from_start(outputs.input) if locks else _Page(outputs.input)
    if page is None:
        return None
    has_effects = any(map(is_volatile, outputs.values))
    late = [value for value in outputs.values if is_volatile(value) or (has_effects and _sees_effects(value))]
    operands = columns_of(late)
    if any(isinstance(each, plan.Apply) and each.column in operands for each in nodes(page.rows)):
        late, operands = [], set()  # A CASE in the select list may decide whether the sub-query runs.
    pairs = list(zip(outputs.columns, outputs.values, strict=True))
    computed = {column: value for column, value in pairs if value not in late}
    computed |= {column: ColumnValue(column) for column in sorted(operands, key=lambda column: column.id)}
    columns = tuple(computed)
    return CursorParts(
        plan.Project(page.rows, tuple(computed.values()), columns),
        tuple(columns.index(key) for lock in locks for key in columns_of([lock])),
        tuple(locks),
        tuple(value if value in late else ColumnValue(column) for column, value in pairs[:shown]),
        page.limit,
        page.offset,
    )


def _without_locks(node: plan.QueryNode) -> tuple[plan.QueryNode, list[Call]]:
    locks = list[Call]()
    while isinstance(node, plan.Filter) and is_lock(lock := node.condition):
        locks.insert(0, lock)
        node = node.input
    return node, locks


class _Page(NamedTuple):
    rows: plan.QueryNode
    limit: Expression | None = None
    offset: Expression | None = None


def _from_start(node: plan.QueryNode) -> _Page | None:
    """The rows to lock, with those before an OFFSET. None if a new start could not tell which of them are left."""
    match node:
        case plan.Apply():
            page = _from_start(node.input)
            return page and page._replace(rows=replace(node, input=page.rows))
        case plan.Limit(rows, limit, offset) if all(is_steady(each) for each in (limit, offset) if each):
            return _Page(node if offset is None else _without_locks(rows)[0], limit, offset)
        case plan.Limit() | plan.TiedLimit():
            return None
    return _Page(node)


def _sees_effects(value: Expression) -> bool:
    """Whether it may see what a volatile call has changed, as `current_setting` does. A row's version cannot."""
    called = (part.function for part in walk(value) if isinstance(part, Call))
    functions = [each for each in called if each.takes_context or may_read_settings(each)]
    return bool(functions) and not any(each in (*XMIN, *ADDRESS, CURSOR_ROWS) for each in functions)
