"""The extension hstore: its functions, operators and operator class. For its values, see `values.extended.hstore`."""

from __future__ import annotations

import re
from collections.abc import Callable, Container, Iterable, Iterator
from typing import Any, Final, TypeAlias

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import ArraySubscriptError
from mynode.relation.postings import Search, all_of, any_of
from mynode.sql.builtins.arrays import functions_for
from mynode.sql.builtins.extensions.available import members_of
from mynode.sql.builtins.function import Function
from mynode.sql.builtins.inverted.terms import Column, Terms
from mynode.sql.builtins.series import returning
from mynode.values.arrays import change_elements, dimensions, elements
from mynode.values.documents import Json, Jsonb
from mynode.values.extended.hstore import as_json, of_array, of_pairs, parse, written
from mynode.values.json_texts import quoted
from mynode.values.records import Record
from mynode.values.text import format_text, parse_text
from mynode.values.types import BOOLEAN, HSTORE, JSON, JSONB, RECORD, TEXT, TEXT_ARRAY, SqlType, Value

_Array: TypeAlias = tuple[Any, ...]
_NUMBER: Final = re.compile(r"-?(?:0|[1-9][0-9]*+)(?:\.[0-9]++)?(?:[eE][-+]?[0-9]++)?")


def _pairs(value: str) -> Iterable[tuple[str, str | None]]:
    return with_pauses(parse(value).items())


def _keys(keys: _Array) -> set[str]:
    return {key for key in elements(keys) if key is not None}


def _contains(outer: str, inner: str) -> bool:
    return parse(inner).items() <= parse(outer).items()


def _without(value: str, keys: Container[str]) -> str:
    return written({key: each for key, each in _pairs(value) if key not in keys})


def _slice(value: str, keys: _Array) -> str:
    pairs = parse(value)
    return written({key: pairs[key] for key in _keys(keys) & pairs.keys()})


def _of_arrays(keys: _Array | None, values: _Array | None) -> str | None:
    if keys is None:
        return None
    if len(dimensions(keys)) > 1 or len(dimensions(values or ())) > 1:
        raise ArraySubscriptError("wrong number of array subscripts")
    if values is not None and len(keys) != len(values):
        raise ArraySubscriptError("arrays must have same bounds")
    return of_pairs(zip(keys, (None,) * len(keys) if values is None else values, strict=True))


def _of_pair(key: str | None, value: str | None) -> str | None:
    return None if key is None else written({key: value})


def with_pair(value: str | None, key: str | None, new: str | None) -> str:
    """For `SET value[key] = new`."""
    return of_pairs([(key, new), *_pairs(value or "")])


def _text(value: Value) -> str | None:
    return None if value is None else "ft"[value] if isinstance(value, bool) else format_text(value)


def _of_row(row: Record) -> str:
    return of_pairs(zip(row.names, map(_text, row.values), strict=True))


def _populated(type_: SqlType, row: Record | None, value: str | None) -> Record | None:
    """`row #= value`. The registry supplies the type of the row."""
    if value is None:
        return row
    pairs, values = parse(value), [None] * len(type_.fields) if row is None else list(row.values)
    for ordinal, (name, entry) in enumerate(type_.fields):
        if name in pairs:
            values[ordinal] = None if (text := pairs[name]) is None else parse_text(text, entry.base)
    return Record(tuple(name for name, _ in type_.fields), tuple(values))


def _loosely(text: str) -> str:
    """A value as a JSON number or Boolean, if it looks like one."""
    return {"t": "true", "f": "false"}.get(text) or (text if _NUMBER.fullmatch(text) else quoted(text))


_ON_VALUES: Final[tuple[tuple[str, tuple[SqlType, ...], SqlType, Callable[..., Any]], ...]] = (
    ("-> fetchval", (TEXT,), TEXT, lambda value, key: parse(value).get(key)),
    ("-> slice_array", (TEXT_ARRAY,), TEXT_ARRAY, lambda value, keys: change_elements(keys, parse(value).get)),
    ("? exist isexists", (TEXT,), BOOLEAN, lambda value, key: key in parse(value)),
    ("?| exists_any", (TEXT_ARRAY,), BOOLEAN, lambda value, keys: not _keys(keys).isdisjoint(parse(value))),
    ("?& exists_all", (TEXT_ARRAY,), BOOLEAN, lambda value, keys: _keys(keys) <= parse(value).keys()),
    ("defined isdefined", (TEXT,), BOOLEAN, lambda value, key: parse(value).get(key) is not None),
    ("@> hs_contains", (HSTORE,), BOOLEAN, _contains),
    ("<@ hs_contained", (HSTORE,), BOOLEAN, lambda inner, outer: _contains(outer, inner)),
    ("|| hs_concat", (HSTORE,), HSTORE, lambda left, right: written(parse(left) | parse(right))),
    ("- delete", (TEXT,), HSTORE, lambda value, key: _without(value, (key,))),
    ("- delete", (TEXT_ARRAY,), HSTORE, lambda value, keys: _without(value, _keys(keys))),
    ("- delete", (HSTORE,), HSTORE, lambda left, right: written(dict(parse(left).items() - parse(right).items()))),
    ("slice", (TEXT_ARRAY,), HSTORE, _slice),
    ("akeys", (), TEXT_ARRAY, lambda value: tuple(parse(value))),
    ("avals", (), TEXT_ARRAY, lambda value: tuple(parse(value).values())),
    ("%% hstore_to_array", (), TEXT_ARRAY, lambda value: tuple(each for pair in _pairs(value) for each in pair)),
    ("%# hstore_to_matrix", (), TEXT_ARRAY, lambda value: tuple(_pairs(value))),
    ("hstore_to_json to_json", (), JSON, lambda value: Json(as_json(value))),
    ("hstore_to_jsonb to_jsonb", (), JSONB, lambda value: Jsonb.parse(as_json(value))),
    ("hstore_to_json_loose", (), JSON, lambda value: Json(as_json(value, _loosely))),
    ("hstore_to_jsonb_loose", (), JSONB, lambda value: Jsonb.parse(as_json(value, _loosely))),
)
"""The names, the parameters after the first, the result and the code of the functions and operators on a value."""

FUNCTIONS: Final = members_of(
    "hstore",
    (
        *(each for each in functions_for(HSTORE) if each.parameters == (HSTORE, HSTORE)),
        *(
            Function(
                name,
                (HSTORE, *more),
                result,
                work,
                nullable=result is TEXT,
                is_operator=not name.isidentifier(),
                stable=name in ("to_json", "to_jsonb"),
            )
            for names, more, result, work in _ON_VALUES
            for name in names.split()
        ),
        *(
            Function(name, (TEXT, TEXT), HSTORE, _of_pair, strict=False, nullable=True)
            for name in ("hstore", "tconvert")
        ),
        Function("hstore", (TEXT_ARRAY, TEXT_ARRAY), HSTORE, _of_arrays, strict=False, nullable=True),
        Function("hstore", (TEXT_ARRAY,), HSTORE, of_array),
        Function("hstore", (TEXT,), HSTORE, lambda text: written(parse(text))),
        Function("hstore", (RECORD,), HSTORE, _of_row),
        Function("populate_record", (RECORD, HSTORE), RECORD, _populated, strict=False, nullable=True),
        Function("#=", (RECORD, HSTORE), RECORD, _populated, strict=False, nullable=True, is_operator=True),
        Function("hstore_set", (HSTORE, TEXT, TEXT), HSTORE, with_pair, strict=False),
        returning("skeys", (HSTORE,), (("skeys", TEXT),), parse),
        returning("svals", (HSTORE,), (("svals", TEXT),), lambda value: parse(value).values()),
        returning("each", (HSTORE,), (("key", TEXT), ("value", TEXT)), _pairs),
    ),
)


def _terms(value: str) -> Iterator[bytes]:
    """A term for each key, and one for each pair with a value."""
    for key, each in _pairs(value):
        yield key.encode()
        if each is not None:
            yield f"{key}\0{each}".encode()


def _with_pairs(column: Column, value: str) -> Search:
    return all_of(map(column.has, _terms(value)))


def _with_keys(column: Column, keys: _Array) -> Iterator[Search]:
    return (column.has(key.encode()) for key in sorted(_keys(keys)))


TERMS: Final = Terms(
    _terms,
    {
        **dict.fromkeys((("@>", 0), ("<@", 1)), _with_pairs),
        ("?", 0): lambda column, key: column.has(key.encode()),
        ("?|", 0): lambda column, keys: any_of(_with_keys(column, keys)),
        ("?&", 0): lambda column, keys: all_of(_with_keys(column, keys)),
    },
)
