"""Evaluates JSON paths: `jsonb_path_query`, `@?` and the like.

The items that a path finds are parts of the document as JSON texts, and the times that `.datetime()` reads. Each step
takes one item and yields the next ones, so that a search ends as soon as its result is known:

    $.a[*] ? (@ > 1)      {"a": [1, 2]}  ->  [1, 2]  ->  1, 2  ->  2

The rules are those of PostgreSQL's `jsonpath_exec.c`. In `lax` mode, a step for objects goes through the elements of an
array, a step for arrays takes other items as arrays of one element, and parts that do not exist are skipped.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from decimal import ROUND_CEILING, ROUND_DOWN, ROUND_FLOOR, Decimal
from functools import partial
from itertools import chain, islice
from typing import Final, TypeAlias, TypeVar

from msgspec.structs import replace

from mynode.base.frozen import Frozen
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import (
    DatetimeOverflowError,
    DivisionByZeroError,
    InvalidDatetimeError,
    InvalidJsonDatetimeError,
    InvalidJsonSubscriptError,
    InvalidParameterValueError,
    InvalidTextRepresentationError,
    InvalidTimeZoneOffsetError,
    JsonArrayNotFoundError,
    JsonMemberNotFoundError,
    JsonNumberNotFoundError,
    JsonObjectNotFoundError,
    JsonPathError,
    NonNumericJsonItemError,
    NumericOutOfRangeError,
    SingletonJsonItemRequiredError,
    StatementTooComplexError,
    UndefinedObjectError,
)
from mynode.sql.functions import numeric
from mynode.sql.functions.function import Function
from mynode.sql.functions.json_reading import all_elements, member
from mynode.sql.functions.json_times import TimeItem, order_of_times, read_time, time_text, time_type
from mynode.sql.functions.regular_expressions import matches_with
from mynode.sql.functions.series import returning
from mynode.values.documents import Jsonb
from mynode.values.json_paths import COMPARISONS, LAST, Node, parsed
from mynode.values.json_texts import (
    elements,
    kind_of,
    members,
    nested_parts,
    quoted,
    unquoted,
    written_array,
    written_object,
)
from mynode.values.numeric import format_numeric, from_float, with_scale
from mynode.values.text import parse_text
from mynode.values.types import BOOLEAN, FLOAT, JSONB, JSONPATH, MAX_INTEGER

_Item: TypeAlias = str | TimeItem
"""A JSON text, or a time."""
_Truth: TypeAlias = bool | None
"""None is unknown."""

_Ordered = TypeVar("_Ordered", str, Decimal)

_SUPPRESSED: Final = (
    JsonPathError,
    DivisionByZeroError,
    NumericOutOfRangeError,
    InvalidDatetimeError,
    DatetimeOverflowError,
    InvalidTimeZoneOffsetError,
)
"""An error that makes a predicate unknown, and ends a `silent` query."""
_UNWRAPPED: Final = frozenset(("key", ".*", "?", "abs", "floor", "ceiling", "double", "datetime", "keyvalue"))
"""The steps that go through the elements of an array in `lax` mode."""
_ARITHMETIC: Final[dict[str, Callable[[Decimal, Decimal], Decimal]]] = {
    "+": numeric.add,
    "-": numeric.subtract,
    "*": numeric.multiply,
    "/": numeric.divide,
    "%": numeric.modulo,
}
_ROUNDED: Final[dict[str, Callable[[Decimal], Decimal]]] = {
    "abs": numeric.absolute,
    "floor": partial(with_scale, scale=0, rounding=ROUND_FLOOR),
    "ceiling": partial(with_scale, scale=0, rounding=ROUND_CEILING),
}
_FIRST_ID: Final = 10_000_000_000
"""PostgreSQL's factor for the identifiers of `.keyvalue()`."""


class _Scope(Frozen):
    """What an expression can refer to.

    Attributes:
        current: the item `@`.
        length: the length of the subscripted array, for `last`.
        forgives: whether missing parts are ignored, even in `strict` mode. Set after `.**`.
    """

    current: _Item
    length: int = 0
    forgives: bool = False


def _kind(item: _Item) -> str:
    return kind_of(item) if isinstance(item, str) else time_type(item)


def _number(item: _Item) -> Decimal | None:
    return Decimal(item) if isinstance(item, str) and kind_of(item) == "number" else None


def _as_elements(item: _Item) -> Iterable[_Item]:
    return elements(item) if isinstance(item, str) and item[0] == "[" else (item,)


class _Search:
    """One evaluation of a path over a document."""

    def __init__(self, document: Jsonb, variables: Jsonb, *, strict: bool, in_zone: bool) -> None:
        if kind_of(variables.text) != "object":
            raise InvalidParameterValueError(
                '"vars" argument is not an object',
                detail='Jsonpath parameters should be encoded as key-value pairs of "vars" object.',
            )
        self._document = document.text
        self._variables = variables.text
        self._lax = not strict
        self._in_zone = in_zone
        self._objects = 0
        """How many objects `.keyvalue()` has seen."""

    def items(self, node: Node, scope: _Scope) -> Iterable[_Item]:
        """What an expression yields."""
        if node.kind in ("sign +", "sign -"):
            signed = self._signed(node, scope)
            return (found for item in signed for found in self._after(node.steps, 0, item, scope, unwraps=self._lax))
        item = self._value(node, scope)
        return self._after(node.steps, 0, item, scope, unwraps=self._lax) if node.steps else (item,)

    def _value(self, node: Node, scope: _Scope) -> _Item:
        """What an expression without a sign yields before its steps."""
        match node.kind:
            case "@":
                return scope.current
            case "$":
                return self._document
            case "number" | "word":
                return node.text or ""
            case "string":
                return quoted(node.text or "")
            case "last":
                return str(scope.length - 1)
            case "variable":
                value = member(self._variables, node.text or "")
                if value is None:
                    raise UndefinedObjectError(f'could not find jsonpath variable "{node.text}"')
                return value
            case kind if kind in _ARITHMETIC:
                left, right = (self._operand(node, ordinal, scope) for ordinal in (0, 1))
                return format_numeric(_ARITHMETIC[kind](left, right))
            case _:
                return {True: "true", False: "false", None: "null"}[self._truth(node, scope)]

    def _unwrapped(self, node: Node, scope: _Scope) -> Iterable[_Item]:
        """The items of an operand: in `lax` mode, the elements of arrays instead of the arrays."""
        found = self.items(node, scope)
        return chain.from_iterable(map(_as_elements, found)) if self._lax else found

    def _operand(self, node: Node, ordinal: int, scope: _Scope) -> Decimal:
        found = list(islice(self._unwrapped(node.operands[ordinal], scope), 2))
        number = _number(found[0]) if len(found) == 1 else None
        if number is None:
            side = "right" if ordinal else "left"
            raise SingletonJsonItemRequiredError(
                f"{side} operand of jsonpath operator {node.kind} is not a single numeric value"
            )
        return number

    def _signed(self, node: Node, scope: _Scope) -> Iterator[_Item]:
        for item in self._unwrapped(node.operands[0], scope):
            number = _number(item)
            if number is None:
                raise JsonNumberNotFoundError(
                    f"operand of unary jsonpath operator {node.kind[-1]} is not a numeric value"
                )
            yield format_numeric(numeric.negative(number) if node.kind == "sign -" else number)

    # --- steps --------------------------------------------------------------------------------------------------------

    def _after(
        self, steps: tuple[Node, ...], ordinal: int, item: _Item, scope: _Scope, *, unwraps: bool
    ) -> Iterator[_Item]:
        """The items that the steps from `ordinal` on produce from one item.

        Args:
            unwraps: whether the first of these steps goes through the elements of an array. It does so only once.
        """
        pause_if_due()
        while ordinal < len(steps) and steps[ordinal].kind == "key" and isinstance(item, str) and item[0] == "{":
            if (value := member(item, steps[ordinal].text or "")) is None:
                message = f'JSON object does not contain key "{steps[ordinal].text}"'
                self._missing(JsonMemberNotFoundError, message, scope)
                return
            item, ordinal, unwraps = value, ordinal + 1, self._lax
        if ordinal == len(steps):
            yield item
            return
        step = steps[ordinal]
        if unwraps and step.kind in _UNWRAPPED and isinstance(item, str) and item[0] == "[":
            for part in elements(item):
                yield from self._after(steps, ordinal, part, scope, unwraps=False)
            return
        if ordinal + 1 == len(steps):
            yield from self._next(step, item, scope)
            return
        after = scope if step.kind != "**" or scope.forgives else replace(scope, forgives=True)
        for found in self._next(step, item, scope):
            yield from self._after(steps, ordinal + 1, found, after, unwraps=self._lax)

    def _next(self, step: Node, item: _Item, scope: _Scope) -> Iterator[_Item]:
        """The items that one step produces from one item. `_after` has taken the keys of objects."""
        kind = _kind(item)
        text = item if isinstance(item, str) else ""
        match step.kind:
            case "key":
                message = "jsonpath member accessor can only be applied to an object"
                self._missing(JsonMemberNotFoundError, message, scope)
            case ".*" if kind == "object":
                yield from (value for _, value in members(text))
            case ".*":
                message = "jsonpath wildcard member accessor can only be applied to an object"
                self._missing(JsonObjectNotFoundError, message, scope)
            case "[*]" if kind == "array":
                yield from elements(text)
            case "[*]" | "[]" | "size" if kind != "array" and not self._lax:
                what = {"[*]": "wildcard array accessor", "[]": "array accessor"}.get(step.kind, "item method .size()")
                self._missing(JsonArrayNotFoundError, f"jsonpath {what} can only be applied to an array", scope)
            case "[*]":
                yield item
            case "[]":
                yield from self._subscripted(step, item, scope)
            case "size":
                yield str(len(all_elements(text)) if kind == "array" else 1)
            case "**":
                yield from self._descendants(item, *step.levels)
            case "?":
                if self._truth(step.operands[0], _Scope(item, scope.length, scope.forgives)) is True:
                    yield item
            case "type":
                yield quoted(kind)
            case "keyvalue":
                yield from self._pairs(text, kind)
            case "datetime":
                if not isinstance(item, str) or kind != "string":
                    raise InvalidJsonDatetimeError("jsonpath item method .datetime() can only be applied to a string")
                yield read_time(unquoted(item), step.text)
            case "double":
                yield _double(item)
            case method:
                number = _number(item)
                if number is None:
                    raise NonNumericJsonItemError(
                        f"jsonpath item method .{method}() can only be applied to a numeric value"
                    )
                yield format_numeric(_ROUNDED[method](number))

    def _missing(self, error: type[JsonPathError], message: str, scope: _Scope) -> None:
        if not (self._lax or scope.forgives):
            raise error(message)

    def _subscripted(self, step: Node, item: _Item, scope: _Scope) -> Iterator[_Item]:
        """The elements of an array at the subscripts. In `lax` mode, a non-array counts as an array of one element."""
        parts: Sequence[_Item] = all_elements(item) if isinstance(item, str) and item[0] == "[" else [item]
        length = len(parts)
        inner = replace(scope, length=length)
        for first, last in zip(step.operands[::2], step.operands[1::2], strict=True):
            low = self._index(first, inner)
            high = low if last is first else self._index(last, inner)
            if not (self._lax or scope.forgives) and not 0 <= low <= high < length:
                raise InvalidJsonSubscriptError("jsonpath array subscript is out of bounds")
            yield from with_pauses(parts[max(low, 0) : max(high + 1, 0)])

    def _index(self, node: Node, scope: _Scope) -> int:
        found = list(islice(self.items(node, scope), 2))
        number = _number(found[0]) if len(found) == 1 else None
        if number is None:
            raise InvalidJsonSubscriptError("jsonpath array subscript is not a single numeric value")
        index = int(with_scale(number, 0, ROUND_DOWN))
        if not -MAX_INTEGER - 1 <= index <= MAX_INTEGER:
            raise InvalidJsonSubscriptError("jsonpath array subscript is out of integer range")
        return index

    def _descendants(self, item: _Item, first: int, last: int) -> Iterator[_Item]:
        """The item and the parts in it, at these levels. An item comes before its parts."""
        if not isinstance(item, str):
            if first == 0 or first == last == LAST:
                yield item
            return
        for level, part in nested_parts(item):
            if first == last == LAST:
                if part[0] not in "[{":
                    yield part
            elif first != LAST and level >= first and (last == LAST or level <= last):
                yield part

    def _pairs(self, text: str, kind: str) -> Iterator[_Item]:
        if kind != "object":
            raise JsonObjectNotFoundError("jsonpath item method .keyvalue() can only be applied to an object")
        identifier = str(self._objects * _FIRST_ID)
        self._objects += 1
        for key, value in members(text):
            yield written_object((("id", identifier), ("key", quoted(key)), ("value", value)))

    # --- predicates ---------------------------------------------------------------------------------------------------

    def _truth(self, node: Node, scope: _Scope) -> _Truth:
        pause_if_due()
        match node.kind:
            case "&&" | "||":
                decisive = node.kind == "||"
                left = self._truth(node.operands[0], scope)
                if left is decisive:
                    return left
                right = self._truth(node.operands[1], scope)
                return right if right is decisive or left is not None else None
            case "!":
                operand = self._truth(node.operands[0], scope)
                return None if operand is None else not operand
            case "is unknown":
                return self._truth(node.operands[0], scope) is None
        try:
            if node.kind == "exists":
                return self.exists(node.operands[0], scope)
            return self._any_pair(node, scope)
        except _SUPPRESSED:
            return None

    def exists(self, node: Node, scope: _Scope) -> bool:
        """Whether there is an item. In `strict` mode, all are computed, because there can be an error."""
        found = self.items(node, scope)
        return any(True for _ in found) if self._lax else sum(1 for _ in found) > 0

    def _any_pair(self, node: Node, scope: _Scope) -> _Truth:
        """Whether a predicate is true for any pair of items of both sides."""
        rights = list(self._unwrapped(node.operands[1], scope)) if len(node.operands) > 1 else [""]
        holds = fails = False
        for left in self._unwrapped(node.operands[0], scope):
            for right in rights:
                pause_if_due()
                truth = self._holds(node, left, right)
                if truth is None and not self._lax:
                    return None
                if truth and self._lax:
                    return True
                holds, fails = holds or truth is True, fails or truth is None
        return holds or (None if fails else False)

    def _holds(self, node: Node, left: _Item, right: _Item) -> _Truth:
        if node.kind in COMPARISONS:
            order = self._order(left, right)
            if order is None:
                return None
            if math.isnan(order):
                return node.kind == "!="
            return _ORDERS[node.kind](order)
        if _kind(left) != "string" or not isinstance(left, str):
            return None
        if node.kind == "like_regex":
            return matches_with(unquoted(left), node.text or "", _regular_flags(node.flags))
        if _kind(right) != "string" or not isinstance(right, str):
            return None
        return unquoted(left).startswith(unquoted(right))

    def _order(self, left: _Item, right: _Item) -> float | None:
        """Negative, zero or positive; NaN if exactly one item is null; None if the items cannot be compared."""
        if not isinstance(left, str) and not isinstance(right, str):
            return order_of_times(left, right, in_zone=self._in_zone)
        kinds = _kind(left), _kind(right)
        if kinds[0] != kinds[1]:
            return math.nan if "null" in kinds else None
        if not isinstance(left, str) or not isinstance(right, str) or kinds[0] in ("array", "object"):
            return None
        if kinds[0] == "number":
            return _compared(Decimal(left), Decimal(right))
        return _compared(unquoted(left), unquoted(right)) if kinds[0] == "string" else _compared(left, right)


_ORDERS: Final[dict[str, Callable[[float], bool]]] = {
    "==": lambda order: order == 0,
    "!=": lambda order: order != 0,
    "<": lambda order: order < 0,
    "<=": lambda order: order <= 0,
    ">": lambda order: order > 0,
    ">=": lambda order: order >= 0,
}


def _compared(left: _Ordered, right: _Ordered) -> int:
    return (left > right) - (left < right)


def _regular_flags(flags: str) -> str:
    """Translate XQuery's regular expression flags to PostgreSQL's."""
    if "q" in flags:
        return "iq" if "i" in flags else "q"
    lines = {"": "p", "s": "s", "m": "n", "sm": "w"}["".join(flag for flag in "sm" if flag in flags)]
    return lines + ("i" if "i" in flags else "")


def _double(item: _Item) -> _Item:
    number = _number(item)
    if number is not None:
        if math.isinf(float(number)):
            raise NonNumericJsonItemError(
                "numeric argument of jsonpath item method .double() is out of range for type double precision"
            )
        return item
    if not isinstance(item, str) or _kind(item) != "string":
        raise NonNumericJsonItemError("jsonpath item method .double() can only be applied to a string or numeric value")
    try:
        value = parse_text(unquoted(item), FLOAT)
    except (InvalidTextRepresentationError, NumericOutOfRangeError):
        value = math.nan
    if not isinstance(value, float) or not math.isfinite(value):
        raise NonNumericJsonItemError(
            "string argument of jsonpath item method .double() is not a valid representation of a double precision "
            "number"
        )
    return format_numeric(from_float(value))


# --- functions -------------------------------------------------------------------------------------------------------

_NO_VARIABLES: Final = Jsonb("{}")


def _found(document: Jsonb, path: str, variables: Jsonb, *, silent: bool, in_zone: bool) -> Iterator[str]:
    """The texts of the items that the path finds. With `silent`, an error just ends the search."""
    root, strict = parsed(path)
    search = _Search(document, variables, strict=strict, in_zone=in_zone)
    try:
        for item in search.items(root, _Scope(document.text)):
            yield item if isinstance(item, str) else quoted(time_text(item))
    except _SUPPRESSED:
        if not silent:
            raise
    except RecursionError:
        raise StatementTooComplexError("stack depth limit exceeded") from None


def _first_two(found: Iterator[str]) -> list[str]:
    """The first two items. The rest are still computed, because they can raise an error."""
    first = list(islice(found, 2))
    for _ in found:
        pass
    return first


def _query(
    document: Jsonb, path: str, variables: Jsonb = _NO_VARIABLES, silent: bool = False, *, in_zone: bool
) -> Iterator[Jsonb]:
    return map(Jsonb, _found(document, path, variables, silent=silent, in_zone=in_zone))


def _first(
    document: Jsonb, path: str, variables: Jsonb = _NO_VARIABLES, silent: bool = False, *, in_zone: bool
) -> Jsonb | None:
    found = _first_two(_found(document, path, variables, silent=silent, in_zone=in_zone))
    return Jsonb(found[0]) if found else None


def _array(
    document: Jsonb, path: str, variables: Jsonb = _NO_VARIABLES, silent: bool = False, *, in_zone: bool
) -> Jsonb:
    return Jsonb(written_array(_found(document, path, variables, silent=silent, in_zone=in_zone)))


def _exists(
    document: Jsonb, path: str, variables: Jsonb = _NO_VARIABLES, silent: bool = False, *, in_zone: bool
) -> bool | None:
    root, strict = parsed(path)
    search = _Search(document, variables, strict=strict, in_zone=in_zone)
    try:
        return search.exists(root, _Scope(document.text))
    except _SUPPRESSED:
        if not silent:
            raise
        return None
    except RecursionError:
        raise StatementTooComplexError("stack depth limit exceeded") from None


def _match(
    document: Jsonb, path: str, variables: Jsonb = _NO_VARIABLES, silent: bool = False, *, in_zone: bool
) -> bool | None:
    found = _first_two(_found(document, path, variables, silent=silent, in_zone=in_zone))
    if found in (["true"], ["false"], ["null"]):
        return {"true": True, "false": False}.get(found[0])
    if not silent:
        raise SingletonJsonItemRequiredError("single boolean result is expected")
    return None


def _functions() -> Iterator[Function]:
    for suffix, in_zone in (("", False), ("_tz", True)):
        for count in (2, 3, 4):
            parameters = (JSONB, JSONPATH, JSONB, BOOLEAN)[:count]
            name = f"jsonb_path_query{suffix}"
            yield returning(name, parameters, ((name, JSONB),), partial(_query, in_zone=in_zone))
            for name, result, run in (
                ("jsonb_path_query_first", JSONB, _first),
                ("jsonb_path_query_array", JSONB, _array),
                ("jsonb_path_exists", BOOLEAN, _exists),
                ("jsonb_path_match", BOOLEAN, _match),
            ):
                yield Function(f"{name}{suffix}", parameters, result, partial(run, in_zone=in_zone), nullable=True)
    for symbol, test in (("@?", _exists), ("@@", _match)):
        run = partial(test, silent=True, in_zone=False)
        yield Function(symbol, (JSONB, JSONPATH), BOOLEAN, run, nullable=True, is_operator=True)


FUNCTIONS: Final = tuple(_functions())
