"""Finds the partitions that can have rows which pass some conditions.

This happens in every execution, so parameters, `now()` and the values of an outer row prune like constants.
A condition becomes the spans of partition keys that it allows:

    at >= $1 AND at < $2       one span                    region = 1 OR region = 4      two spans
    region = $1 AND at > $2    one span, for the key (region, at)
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Final, TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.pausing import with_pauses
from mynode.relation.keys import ABOVE
from mynode.sql.analysis.binding.folding import folded
from mynode.sql.analysis.binding.index_expressions import bound_index
from mynode.sql.analysis.partitions.tree import Node, Span
from mynode.sql.builtins.comparison import MIRRORED
from mynode.sql.builtins.function import Function
from mynode.sql.plan.expressions import (
    Call,
    Constant,
    Expression,
    InList,
    IsNull,
    IsTruth,
    Not,
    Or,
    PlanColumn,
    conjuncts,
    is_fixed,
)
from mynode.values.arrays import elements
from mynode.values.compare import sorts_like_its_key
from mynode.values.types import ANY, BOOLEAN, TEXT, TEXTS, UNKNOWN, Row, SqlType, holds_the_same

Evaluate: TypeAlias = Callable[[Expression], Row]
"""Returns the value of an expression that does not depend on the row, in a tuple; () if it is not known yet."""

_MOST_KEYS: Final = 10_000
_ORDERS: Final = ("<", "<=", ">", ">=")
_TEXT_OF: Final = Function("text_of", (ANY,), TEXT, str)


class _Test(Frozen):
    """A comparison of a key column with one of some values. `operator` can also be `= ANY` or `IS [NOT] NULL`."""

    operator: str
    values: tuple[Expression, ...]


class Pruning:
    """Chooses among the partitions of one table.

    Args:
        columns: the columns that the conditions use, by name.

    Attributes:
        keys: the table's partition key, made of these columns, as its partitions are sorted.
    """

    __slots__ = ("_alternatives", "_node", "_tests", "keys")

    def __init__(self, node: Node, conditions: Sequence[Expression], columns: Mapping[str, PlanColumn]) -> None:
        self._node = node
        keys = bound_index(node.table, node.key_index, [columns[each.name] for each in node.table.columns]).keys
        plain = tuple(map(folded, keys))
        sorts = node.sort_functions or [None] * len(plain)
        self.keys = tuple(key if sort is None else Call(sort, (key,)) for key, sort in zip(plain, sorts, strict=True))
        self._tests = [
            [test for part in conditions if (test := _test(part, key) if key is own else _sorted_test(part, key, own))]
            for key, own in zip(plain, self.keys, strict=True)
        ]
        self._alternatives = [
            [Pruning(node, conjuncts(operand), columns) for operand in with_pauses(part.operands)]
            for part in conditions
            if isinstance(part, Or)
        ]

    def children(self, evaluate: Evaluate) -> Sequence[Node]:
        """The partitions that can have rows, in the order of their bounds."""
        found = self.possible(evaluate)
        if found is None:
            return self._node.children
        return list(filter(None, found)) if len(found) < 2 else [each for each in self._node.children if each in found]

    def possible(self, evaluate: Evaluate) -> set[Node | None] | None:
        """The partitions for the keys that pass, and None for those without a partition. Returns None for all keys."""
        if not self._node.has_own_rules:
            return None
        found = self._by_tests(evaluate)
        for operands in self._alternatives:
            each = [operand.possible(evaluate) for operand in with_pauses(operands)]
            if None not in each:
                either = set[Node | None]().union(*filter(None, each))
                found = either if found is None else found & either
        return found

    def _by_tests(self, evaluate: Evaluate) -> set[Node | None] | None:
        node, strategy = self._node, self._node.partitioning.strategy
        keys: list[Row] = [()]
        for tests in self._tests:
            values = min(
                (each for test in tests if (each := _points(test, evaluate)) is not None), key=len, default=None
            )
            if values is None or len(keys) * len(values) > _MOST_KEYS:
                break
            keys = [(*key, value) for key in keys for value in values]
        else:
            return set(map(node.child_for, with_pauses(keys)))
        if strategy == "hash" or (keys == [()] and not tests):
            return None
        found: set[Node | None] = set()
        has_gap = len(self._tests) > 1  # A NULL in a later column goes to the default.
        for key in with_pauses(keys):
            for low, high in self._spans(key, tests, evaluate):
                reached = low
                for start, end, child in node.overlapping((low, high)):
                    found.add(child)
                    has_gap |= start > reached
                    reached = end
                has_gap |= reached < high
        return found | {node.default} if has_gap else found

    def _spans(self, prefix: Row, tests: Sequence[_Test], evaluate: Evaluate) -> list[Span]:
        """The keys that begin with `prefix`, and whose next value passes the tests."""
        encoded = self._node.encoded
        start, null = encoded(prefix), encoded((*prefix, None))
        spans = [(start, start + ABOVE)]
        for test in tests:
            if test.operator == "IS NOT NULL":
                allowed = [(start, null)]
            elif test.operator not in MIRRORED or len(test.values) > 1 or not (value := evaluate(test.values[0])):
                continue
            elif value == (None,):
                return []
            else:
                at = encoded((*prefix, *value))
                below, equal, above = (start, at), (at, at + ABOVE), (at + ABOVE, null)
                allowed = [
                    span for sign, span in zip("<=>", (below, equal, above), strict=True) if sign in test.operator
                ]
            common = [(max(one[0], other[0]), min(one[1], other[1])) for one in spans for other in allowed]
            spans = [(low, high) for low, high in common if low < high]
        return spans


def _test(condition: Expression, key: Expression) -> _Test | None:
    match condition:
        case Call(function, (left, right)) if function.is_operator and function.name in MIRRORED:
            if function.name != "=" and not (key.type.labels or sorts_like_its_key(key.type)):
                return None
            if left == key and is_fixed(right):
                found = _Test(function.name, (right,))
            elif right == key and is_fixed(left):
                found = _Test(MIRRORED[function.name], (left,))
            else:
                return None
            return found if _have_one_order(key.type, found.values[0].type) else None
        case Call(function, (left, right)) if function.name == "= ANY" and left == key and is_fixed(right):
            return _Test("= ANY", (right,)) if _have_one_order(key.type, right.type.element or UNKNOWN) else None
        case InList(operand, items) if operand == key and all(map(is_fixed, items)):
            return _Test("=", items)
        case IsNull(operand) if operand == key:
            return _Test("IS NULL", ())
        case Not(IsNull(operand)) if operand == key:
            return _Test("IS NOT NULL", ())
        case Not(operand) if operand == key:
            return _Test("=", (Constant(False, BOOLEAN),))
        case IsTruth(operand, truth) if operand == key:
            return _Test("=", (Constant(truth, BOOLEAN),))
    return _Test("=", (Constant(True, BOOLEAN),)) if condition == key else None


def _sorted_test(condition: Expression, key: Expression, sort_key: Expression) -> _Test | None:
    """For ranges in the order of a collation. Only a comparison of sort keys follows that."""
    if (test := _test(condition, key)) is not None:
        return None if test.operator in _ORDERS else test
    if key.type in TEXTS and (test := _test(condition, sort_key)) is not None and test.operator in _ORDERS:
        return _Test(test.operator, (Call(_TEXT_OF, test.values),))
    return None


def _have_one_order(key: SqlType, value: SqlType) -> bool:
    return key == value or holds_the_same(key, value)


def _points(test: _Test, evaluate: Evaluate) -> Row | None:
    """The only values that pass the test; None if they are not known."""
    if test.operator == "IS NULL":
        return (None,)
    if test.operator not in ("=", "= ANY"):
        return None
    found = [value for each in with_pauses(test.values) for value in evaluate(each)]
    if len(found) < len(test.values):
        return None
    if test.operator == "= ANY" and isinstance(found[0], tuple):
        found = list(elements(found[0]))
    return tuple(value for value in found if value is not None)
