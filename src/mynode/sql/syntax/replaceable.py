"""Finds the literals of a statement that are only values, so that a parameter in their place would mean the same."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Sequence
from itertools import chain
from typing import Final

from mynode.base.pausing import with_pauses
from mynode.sql.syntax import ast
from mynode.sql.syntax.ast.walking import nodes_in

TYPES_OF_TIMES: Final = "date", "time", "timestamp", "timestamptz", "interval"
_COMPARISONS: Final = frozenset(("=", "<>", "<", "<=", ">", ">="))
_LITERALS: Final = (ast.IntegerLiteral, ast.DecimalLiteral, ast.StringLiteral)
_MANY_ITEMS: Final = 8
_WITH_COLUMN: Final = frozenset((ast.Binary, ast.InList, ast.Between, ast.Insert, ast.Assignment))
_WITH_ITEMS: Final = frozenset((ast.InList, ast.ArrayValue, ast.Logical, ast.Values, ast.Case))
_WITH_WHOLE: Final = _WITH_COLUMN | {ast.IsDistinct}
_WITH_NESTED: Final = frozenset((
    ast.Binary, ast.FunctionCall, ast.ArrayValue, ast.Like, ast.SimilarTo, ast.ArrayComparison, ast.Case, ast.Between,
    ast.InList, ast.IsNull, ast.SelectExpression, ast.Values, ast.Query,
))  # fmt: skip
"""The kinds of nodes for which the functions below can find anything. A `match` is slow to reject the others."""


def replaceable_literals(nodes: list[object]) -> tuple[set[int], set[int]]:
    """The positions of the literals that are compared or written as they are, and of the other ones.

    An expression of GROUP BY, ORDER BY or DISTINCT ON is looked up in the select list, which works only while their
    literals are equal. So if it has a literal, those of the select lists and of HAVING stay, too. They also
    stay with grouping sets, where an expression that is not recognized as a key would silently miss its NULLs. If only
    the ORDER BY of queries has literals, there is nothing that they could be equal to.
    """
    selects = [node for node in nodes if type(node) is ast.Select]
    in_calls = [node.order_by for node in nodes if type(node) is ast.FunctionCall]
    orders = _in_parts([node.order_by for node in nodes if type(node) is ast.Query])
    keys = _in_parts([*in_calls, *[part for each in selects for part in (each.group_by, each.distinct_on)]])
    has_keys = bool(keys) or any(each.grouping_sets for each in selects)
    results = _in_parts([(each.items, each.having) for each in selects]) if has_keys or orders else set()
    staying = keys | orders | results if has_keys or results else set()
    whole, nested = _positions(nodes)
    return whole - staying, nested - whole - staying


def values_of_columns(nodes: list[object]) -> set[int]:
    """The positions of the literals that are compared with a column, or written into one row."""
    return _of_values(filter(_has_column, _among(nodes, _WITH_COLUMN)), whole_values)


def _has_column(node: object) -> bool:
    match node:
        case ast.Binary(left=operand) | ast.InList(operand) | ast.Between(operand):
            return isinstance(operand, ast.ColumnReference)
        case ast.Insert(source=ast.Values(rows=rows)):
            return len(rows) == 1
    return isinstance(node, ast.Assignment)


def long_lists(nodes: list[object]) -> Iterator[tuple[int, int, int]]:
    """The positions of the first and the last literal of each long list, and its number of items."""
    for items in map(_items, _among(nodes, _WITH_ITEMS)):
        if len(items) >= _MANY_ITEMS and (ends := _of_literals(nodes_in((items[0], items[-1])))):
            yield min(ends), max(ends), len(items)


def _items(node: object) -> Sequence[object]:
    match node:
        case ast.InList(items=values) | ast.ArrayValue(values) | ast.Logical(ast.LogicalOperator.OR, values):
            return values
        case ast.Values():
            return node.rows
        case ast.Case():
            return node.branches
    return ()


def _among(nodes: list[object], kinds: Container[type]) -> Iterable[object]:
    return with_pauses([node for node in nodes if type(node) in kinds])


def _in_parts(parts: list[object]) -> set[int]:
    return set().union(*_positions(nodes_in(tuple(parts)))) if any(parts) else set()


def _positions(nodes: list[object]) -> tuple[set[int], set[int]]:
    return _of_values(_among(nodes, _WITH_WHOLE), whole_values), _of_values(_among(nodes, _WITH_NESTED), _nested_values)


def _of_values(nodes: Iterable[object], values_of: Callable[[object], Iterable[object]]) -> set[int]:
    values = chain.from_iterable(map(values_of, nodes))
    return _of_literals([_without_cast(value) if type(value) is ast.Cast else value for value in values])


def _of_literals(values: Iterable[object]) -> set[int]:
    return {value.position for value in values if isinstance(value, _LITERALS)}


def _without_cast(value: object) -> object:
    while isinstance(value, ast.Cast) and (value.operand.position < value.type.position or _is_of_time(value)):
        value = value.operand
    return value


def _is_of_time(cast: ast.Cast) -> bool:
    """Whether it is like `DATE '2026-01-01'`. Other types before a string can mean something else in a CAST."""
    type_ = cast.type
    is_adjacent = cast.operand.position == type_.position + len(type_.name) + 1
    return is_adjacent and type_.name in TYPES_OF_TIMES and not type_.arguments and type_.schema is None


def whole_values(node: object) -> Iterable[object]:
    """The operands that this node compares or writes as they are."""
    match node:
        case ast.Binary(operator, ast.RowValue(left), ast.RowValue(right)) if operator.value in _COMPARISONS:
            return *left, *right
        case ast.Binary(operator, left, right) if operator.value in _COMPARISONS:
            return left, right
        case ast.IsDistinct(left, right):
            return left, right
        case ast.Between(low=low, high=high):
            return low, high
        case ast.InList(ast.RowValue(), rows):
            return [value for row in rows if isinstance(row, ast.RowValue) for value in row.entries]
        case ast.InList(items=items):
            return items
        case ast.Assignment(value=value):
            return (value,)
        case ast.Insert(source=ast.CopiedRow(values)):
            return values
        case ast.Insert(source=ast.Values(rows=rows)):
            return [value for row in rows for value in row]
    return ()


def _nested_values(node: object) -> Iterable[object]:
    match node:
        case ast.SelectExpression():
            return (node.expression,)
        case ast.Binary(operator, left, right):
            return () if operator.value in _COMPARISONS else (left, right)
        case ast.FunctionCall(arguments=values) | ast.ArrayValue(elements=values):
            return values
        case ast.Like(left, right) | ast.SimilarTo(left, right) | ast.ArrayComparison(left=left, array=right):
            return left, right
        case ast.Case(operand, branches, otherwise):
            compared = [] if operand is None else [each.condition for each in branches]
            return *compared, *[each.result for each in branches], otherwise
        case ast.Between(value) | ast.InList(value):  # A string without a type gets one for each comparison.
            return () if isinstance(value, ast.StringLiteral) else (value,)
        case ast.IsNull(value):
            return (value,)
        case ast.Values(rows=rows):
            return [value for row in rows for value in row]
        case ast.Query(offset=offset):
            return (offset,)
    return ()
