"""JSON from SQL values: `to_json`, `json_build_object`, `json_agg` and the like, and the same for JSONB.

The functions for JSONB make the same text, and then bring it into the canonical form.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable, Iterator, Sequence
from datetime import datetime
from decimal import Decimal
from functools import cache, lru_cache, partial
from itertools import starmap
from operator import add, attrgetter
from types import NoneType, UnionType
from typing import Any, Final, TypeAlias

from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import ArraySubscriptError, InvalidParameterValueError, NullValueNotAllowedError
from mynode.sql.functions.function import Aggregate, Function
from mynode.values.arrays import Array, dimensions
from mynode.values.documents import Json, Jsonb
from mynode.values.json_texts import canonical, quoted, written_array
from mynode.values.portions import joined
from mynode.values.records import Record
from mynode.values.text import format_text
from mynode.values.types import ANY, ANY_ARRAY, BOOLEAN, JSON, JSONB, RECORD, TEXT_ARRAY, Row, SqlType, Value

_Make: TypeAlias = Callable[[str], Json]
"""Turns a text into a value: `Json` or, for JSONB, `Jsonb.parse`."""
_BOTH: Final[tuple[tuple[str, SqlType, _Make], ...]] = (("json", JSON, Json), ("jsonb", JSONB, Jsonb.parse))
"""For each type: the beginning of its functions' names, the type, and how a text becomes a value."""


def written(value: Value) -> str:
    """The JSON text of a value. Whatever JSON has no form for becomes a string."""
    pause_if_due()
    kind: type = type(value)
    return _writer(kind)(value)


@cache
def _writer(kind: type) -> Callable[[Any], str]:
    writers: list[tuple[type | UnionType, Callable[[Any], str]]] = [
        (NoneType, lambda _: "null"),
        (Json, attrgetter("text")),
        (str, quoted),
        (tuple, lambda array: f"[{joined(map(written, array), ',')}]"),
        (Record, _row),
        (int, format_text),
        (float | Decimal, lambda number: format_text(number) if math.isfinite(number) else quoted(format_text(number))),
        (datetime, _timestamp),
        (object, lambda value: quoted(format_text(value))),
    ]
    return str if kind is int else next(write for kinds, write in writers if issubclass(kind, kinds))


def _timestamp(value: datetime) -> str:
    """JSON adds the minutes to a zone offset in whole hours."""
    text = format_text(value).replace(" ", "T", 1)
    return f'"{text}:00"' if text[-3] in "+-" else f'"{text}"'


def _row(row: Record, in_lines: bool = False) -> str:
    members = starmap(add, zip(_labels(row.names), map(written, row.values), strict=True))
    return f"{{{joined(members, f',{chr(10)} ' if in_lines else ',')}}}"


@lru_cache(64)
def _labels(names: tuple[str, ...]) -> list[str]:
    return [f"{quoted(name)}:" for name in names]


def _key(value: Value) -> str:
    if isinstance(value, Json | Record | tuple):
        raise InvalidParameterValueError("key value must be scalar, not array, composite, or json")
    return quoted(format_text(value))


def _object(make: _Make, name: str, *arguments: Value) -> Json:
    if len(arguments) % 2:
        raise InvalidParameterValueError(
            "argument list must have even number of elements",
            hint=f"The arguments of {name}() must consist of alternating keys and values.",
        )
    pairs = []
    for ordinal in range(0, len(arguments), 2):
        key, value = arguments[ordinal : ordinal + 2]
        if key is None and make is Json:
            raise InvalidParameterValueError(
                f"argument {ordinal + 1} cannot be null", hint="Object keys should be text."
            )
        if key is None:
            raise InvalidParameterValueError(f"argument {ordinal + 1}: key must not be null")
        pairs.append(f"{_key(key)} : {written(value)}")
    return make(f"{{{joined(pairs, ', ')}}}")


def _array(make: _Make, *arguments: Value) -> Json:
    return make(f"[{joined(map(written, arguments), ', ')}]")


def _of_texts(make: _Make, texts: Array) -> Json:
    """An object from an array of alternating keys and values, or of pairs."""
    sizes = dimensions(texts)
    if len(sizes) > 2:
        raise ArraySubscriptError("wrong number of array subscripts")
    if len(sizes) == 2:
        if sizes[1] != 2:
            raise ArraySubscriptError("array must have two columns")
        return _of_pairs(make, texts)
    if len(texts) % 2:
        raise ArraySubscriptError("array must have even number of elements")
    return _of_pairs(make, zip(texts[::2], texts[1::2], strict=True))


def _of_keys_and_values(make: _Make, keys: Array, values: Array) -> Json:
    if len(dimensions(keys)) > 1 or len(dimensions(values)) > 1:
        raise ArraySubscriptError("wrong number of array subscripts")
    if len(keys) != len(values):
        raise ArraySubscriptError("mismatched array dimensions")
    return _of_pairs(make, zip(keys, values, strict=True))


def _of_pairs(make: _Make, pairs: Iterable[tuple[str | None, str | None]]) -> Json:
    def members() -> Iterator[str]:
        for key, value in with_pauses(pairs):
            if key is None:
                raise NullValueNotAllowedError("null value not allowed for object key")
            yield f"{quoted(key)} : {written(value)}"

    return make(f"{{{joined(members(), ', ')}}}")


def _lines(array: Array, in_lines: bool = False) -> Json:
    """`array_to_json`, perhaps with each element on a line of its own."""
    return Json(f"[{joined(map(written, array), f',{chr(10)} ' if in_lines else ',')}]")


def _functions() -> Iterator[Function]:
    for prefix, type_, make in _BOTH:
        yield Function(f"to_{prefix}", (ANY,), type_, lambda value, make=make: make(written(value)))
        yield Function(f"{prefix}_object", (TEXT_ARRAY,), type_, partial(_of_texts, make))
        yield Function(f"{prefix}_object", (TEXT_ARRAY, TEXT_ARRAY), type_, partial(_of_keys_and_values, make))
        name = f"{prefix}_build_object"
        for part, run in ((name, partial(_object, make, name)), (f"{prefix}_build_array", partial(_array, make))):
            yield Function(part, (), type_, run)
            yield Function(part, (ANY,), type_, run, strict=False, variadic=True)


JSON_VALUES: Final = (
    *_functions(),
    Function("array_to_json", (ANY_ARRAY,), JSON, _lines),
    Function("array_to_json", (ANY_ARRAY, BOOLEAN), JSON, _lines),
    Function("row_to_json", (RECORD,), JSON, lambda row: Json(_row(row))),
    Function("row_to_json", (RECORD, BOOLEAN), JSON, lambda row, in_lines: Json(_row(row, in_lines))),
)


# --- aggregates ------------------------------------------------------------------------------------------------------


def _gather(texts: list[str] | None, boxes: Sequence[Row]) -> list[str] | None:
    """Adds the values in the boxes as JSON. As in PostgreSQL, arrays and rows begin a new line."""
    if not boxes:
        return texts
    found = [] if texts is None else texts
    for (value,) in boxes:
        text = written(value)
        found.append(f"\n {text}" if found and isinstance(value, Record | tuple) else text)
    return found


def _gather_pairs(texts: list[str] | None, boxes: Sequence[tuple[Row, Row]]) -> list[str] | None:
    if not boxes:
        return texts
    found = [] if texts is None else texts
    for (key,), (value,) in boxes:
        if key is None:
            raise InvalidParameterValueError("field name must not be null")
        found.append(f"{_key(key)} : {written(value)}")
    return found


def _finish(texts: list[str] | None, make: _Make, around: tuple[str, str]) -> Json | None:
    return None if texts is None else make(f"{around[0]}{joined(texts, ', ')}{around[1]}")


def _finish_jsonb(texts: list[str] | None) -> Jsonb | None:
    """The elements become canonical one by one, because short documents are much faster."""
    return None if texts is None else Jsonb(written_array(map(canonical, texts)))


def _aggregates() -> Iterator[Aggregate]:
    with_nulls = partial(Aggregate, nullable=True, keeps_values=True, takes_nulls=True)
    for prefix, type_, make in _BOTH:
        in_brackets = _finish_jsonb if type_ is JSONB else partial(_finish, make=make, around=("[", "]"))
        in_braces = partial(_finish, make=make, around=("{ ", " }"))
        yield with_nulls(f"{prefix}_agg", None, type_, None, _gather, in_brackets)
        yield with_nulls(f"{prefix}_object_agg", ANY, type_, None, _gather_pairs, in_braces, second=ANY)


JSON_AGGREGATES: Final = tuple(_aggregates())
