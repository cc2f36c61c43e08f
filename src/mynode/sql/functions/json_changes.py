"""Functions that compare and change JSONB: `@>`, `?`, `||`, `-`, `jsonb_set`, `jsonb_strip_nulls` and the like.

A changed document is put together from the texts of its parts. For example, `jsonb_set('{"a": [1, 2], "b": 3}',
'{a,0}', '5')` splits the object into members and `[1, 2]` into elements, replaces `1`, and
joins both levels again.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from decimal import Decimal
from functools import cache, lru_cache, partial
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.limits import MAX_ARRAY_ELEMENTS, PORTION
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import (
    ArraySubscriptError,
    InvalidParameterValueError,
    InvalidTextRepresentationError,
    NullValueNotAllowedError,
    StatementTooComplexError,
)
from mynode.sql.functions.function import Function
from mynode.sql.functions.json_reading import INDEX, SCALARS, all_members, member
from mynode.values import short_json
from mynode.values.arrays import Array, dimensions
from mynode.values.documents import Json, Jsonb, without_last_zeros
from mynode.values.json_texts import (
    by_key,
    elements,
    fold,
    kind_of,
    quoted,
    tokens,
    unquoted,
    written_array,
    written_object,
)
from mynode.values.portions import joined, too_long
from mynode.values.types import BOOLEAN, INTEGER, JSON, JSONB, TEXT, TEXT_ARRAY, Value

_SHORT_CHARS: Final = 200

# --- comparison ------------------------------------------------------------------------------------------------------


def contains(outer: Jsonb, inner: Jsonb) -> bool:
    """Whether `outer` contains all members and elements of `inner`, at the same places. An array also contains single
    values: `[1, 2] @> 1`.
    """
    if len(inner.text) <= _SHORT_CHARS and len(outer.text) <= PORTION:
        for text in _texts_in(inner.text):
            if text not in outer.text:
                return False
        if (wanted := _members_in(inner.text)) and (known := short_json.members(outer.text)):
            return wanted.items() <= known.items() or all(
                key in known and _contains(str(known[key], "utf-8"), str(wanted[key], "utf-8")) for key in wanted
            )
    if kind_of(outer.text) == "array" and kind_of(inner.text) in SCALARS:
        return _comparable(inner.text) in set(map(_comparable, elements(outer.text)))
    try:
        return _contains(outer.text, inner.text)
    except RecursionError:
        raise StatementTooComplexError("stack depth limit exceeded") from None


_members_in: Final = lru_cache(64)(short_json.members)


@lru_cache(64)
def _texts_in(text: str) -> list[str]:
    """The single values of a document, each after its key. An equal number has the same text, up to its last zeros."""
    found, key = [], ""
    for token, is_key in tokens(text):
        if not is_key and token not in "[]{}":
            found.append(key + (token if token[0] == '"' else without_last_zeros(token)))
        key = f"{token}: " if is_key else ""
    return found


def _contains(outer: str, inner: str) -> bool:
    pause_if_due()
    if outer[0] != inner[0] or inner[0] not in "[{":
        return _comparable(outer) == _comparable(inner)
    if inner[0] == "{":
        known = all_members(outer)
        return all(key in known and _contains(known[key], value) for key, value in all_members(inner).items())
    parts = list(elements(outer))
    scalars = {_comparable(part) for part in parts if part[0] not in "[{"}
    for wanted in elements(inner):
        if wanted[0] not in "[{":
            if _comparable(wanted) not in scalars:
                return False
        elif not any(part[0] == wanted[0] and _contains(part, wanted) for part in parts):
            return False
    return True


def _comparable(scalar: str) -> Value:
    """A key that is the same for equal values, such as 1.0 and 1.00."""
    return Decimal(scalar) if scalar[0] in "-0123456789" else scalar


def _keys(document: Jsonb) -> set[str]:
    """What `?` finds in a document that is not an object: the strings in an array, or the only string."""
    return {document.text, *elements(document.text)}


def _has_key(document: Jsonb, key: str) -> bool:
    if len(document.text) <= PORTION and quoted(key) not in document.text:
        return False
    return member(document.text, key) is not None if document.text[0] == "{" else quoted(key) in _keys(document)


def _has_keys(document: Jsonb, keys: Array, decide: Callable[[Iterator[bool]], bool]) -> bool:
    if document.text[0] == "{":
        return decide(_has_key(document, key) for key in with_pauses(keys) if key is not None)
    known = _keys(document)
    return decide(quoted(key) in known for key in with_pauses(keys) if key is not None)


# --- whole documents -------------------------------------------------------------------------------------------------


def _concatenated(left: Jsonb, right: Jsonb) -> Jsonb:
    """Two objects are merged. Everything else counts as an array, perhaps of one element."""
    if left.text[0] == right.text[0] == "{":
        return Jsonb(written_object((by_key(left.text) | by_key(right.text)).items()))
    parts = (elements(side.text) if side.text[0] == "[" else (side.text,) for side in (left, right))
    return Jsonb(written_array(part for side in parts for part in side))


def _without(document: Jsonb, *unwanted: str | None) -> Jsonb:
    """The object without these keys, or the array without these strings."""
    if document.text[0] == "{":
        return Jsonb(
            written_object(each for each in with_pauses(by_key(document.text).items()) if each[0] not in unwanted)
        )
    if document.text[0] != "[":
        raise InvalidParameterValueError("cannot delete from scalar")
    strings = {quoted(text) for text in unwanted if text is not None}
    return Jsonb(written_array(part for part in elements(document.text) if part not in strings))


def _without_keys(document: Jsonb, keys: Array) -> Jsonb:
    if len(dimensions(keys)) > 1:
        raise ArraySubscriptError("wrong number of array subscripts")
    return _without(document, *keys)


def _without_element(document: Jsonb, index: int) -> Jsonb:
    if document.text[0] != "[":
        what = "object using integer index" if document.text[0] == "{" else "scalar"
        raise InvalidParameterValueError(f"cannot delete from {what}")
    parts = list(elements(document.text))
    if -len(parts) <= index < len(parts):
        del parts[index]
    return Jsonb(written_array(parts))


def _without_nulls(document: Jsonb) -> Jsonb:
    """The document without the members that are null."""

    def kept(found: list[tuple[str, str]]) -> str:
        return written_object((unquoted(key), value) for key, value in found if value != "null")

    return Jsonb(fold(document.text, str, written_array, kept)) if "null" in document.text else document


def _without_nulls_and_spaces(document: Json) -> Json:
    def kept(found: list[tuple[str, str]]) -> str:
        return f"{{{joined((f'{_plain(key)}:{value}' for key, value in found if value != 'null'), ',')}}}"

    return Json(fold(document.text, _plain, lambda parts: f"[{joined(parts, ',')}]", kept))


def _plain(token: str) -> str:
    """The token, in the shortest form if it is a string."""
    return quoted(unquoted(token)) if "\\" in token else token


def _pretty(document: Jsonb) -> str:
    """The document with each value on a line of its own. Strings hold no raw line breaks, so indenting is safe."""

    def lines(parts: Iterable[str]) -> str:
        return joined((f"\n    {part.replace(chr(10), _NEXT_LINE)}" for part in parts), ",")

    def of_members(found: list[tuple[str, str]]) -> str:
        return f"{{{lines(f'{key}: {value}' for key, value in found)}\n}}"

    return fold(document.text, str, lambda parts: f"[{lines(parts)}\n]", of_members)


_NEXT_LINE: Final = "\n    "


# --- changes at a path -----------------------------------------------------------------------------------------------


class _Change(Frozen):
    """What happens at the end of a path.

    Attributes:
        path: keys and indexes, as texts.
        value: the new text; None to delete what is there.
        replaces: whether an old value is replaced or deleted, rather than kept beside the new one.
        creates: whether a value is added if there is none.
        after: whether the new value comes after the old one.
        fills: whether missing objects, arrays and elements on the way are created, too.
    """

    path: Array
    value: str | None
    replaces: bool = True
    creates: bool = True
    after: bool = False
    fills: bool = False

    def changed(self, text: str, level: int = 0) -> str:
        """The text at this level of the path, after the change."""
        pause_if_due()
        if self.path[level] is None:
            raise NullValueNotAllowedError(f"path element at position {level + 1} is null")
        if text[0] == "{":
            return self._in_object(text, level)
        if text[0] == "[":
            return self._in_array(text, level)
        if self.fills:
            raise InvalidParameterValueError(
                "cannot replace existing key",
                detail="The path assumes key is a composite object, but it is a scalar value.",
            )
        return text

    def _in_object(self, text: str, level: int) -> str:
        parts, key, is_last = by_key(text), self.path[level], level == len(self.path) - 1
        if not is_last:
            if key in parts:
                parts[key] = self.changed(parts[key], level + 1)
            elif self.fills:
                parts[key] = self._new(level + 1)
        elif key not in parts:
            if self.creates and self.value is not None:
                parts[key] = self.value
        elif not self.replaces:
            raise InvalidParameterValueError(
                "cannot replace existing key", hint="Try using the function jsonb_set to replace key value."
            )
        elif self.value is None:
            del parts[key]
        else:
            parts[key] = self.value
        return written_object(parts.items())

    def _in_array(self, text: str, level: int) -> str:
        parts, is_last = list(elements(text)), level == len(self.path) - 1
        index = self._index(level, len(parts))
        if 0 <= index < len(parts):
            if not is_last:
                parts[index] = self.changed(parts[index], level + 1)
            else:
                new = [] if self.value is None else [self.value]
                old = [] if self.replaces else [parts[index]]
                parts[index : index + 1] = [*old, *new] if self.after else [*new, *old]
        elif self.fills or (is_last and self.creates and self.value is not None):
            if self.fills:
                parts += _nulls(index - len(parts))
            parts.insert(max(index, 0), self.value if is_last and self.value is not None else self._new(level + 1))
        return written_array(parts)

    def _index(self, level: int, length: int) -> int:
        """The index at this level, from 0; -1 if it is before the first element."""
        step = self.path[level]
        if not INDEX.fullmatch(step):
            raise InvalidTextRepresentationError(f'path element at position {level + 1} is not an integer: "{step}"')
        index = int(step)
        if index < -length and self.fills:
            raise InvalidParameterValueError(f"path element at position {level + 1} is out of range: {index}")
        return max(index + length, -1) if index < 0 else index

    def _new(self, level: int) -> str:
        """The value with new objects and arrays around it, for the rest of the path."""
        value = self.value or "null"
        for ordinal in range(len(self.path) - 1, level - 1, -1):
            step = self.path[ordinal]
            if step is None:
                raise NullValueNotAllowedError(f"path element at position {ordinal + 1} is null")
            if INDEX.fullmatch(step):
                value = written_array([*_nulls(int(step)), value])
            else:
                value = written_object([(step, value)])
        return value


def _changed(document: Jsonb, change: _Change, verb: str = "set") -> Jsonb:
    if len(dimensions(change.path)) > 1:
        raise ArraySubscriptError("wrong number of array subscripts")
    if document.text[0] not in "[{":
        raise InvalidParameterValueError(f"cannot {verb} path in scalar")
    if not change.path or (document.text in ("[]", "{}") and not change.creates):
        return document
    return Jsonb(change.changed(document.text))


def _set(document: Jsonb, path: Array, value: Jsonb, creates: bool = True) -> Jsonb:
    return _changed(document, _Change(path, value.text, creates=creates))


def _insert(document: Jsonb, path: Array, value: Jsonb, after: bool = False) -> Jsonb:
    return _changed(document, _Change(path, value.text, replaces=False, after=after))


def _delete(document: Jsonb, path: Array) -> Jsonb:
    return _changed(document, _Change(path, None, creates=False), "delete")


def _set_lax(
    document: Jsonb | None,
    path: Array | None,
    value: Jsonb | None,
    creates: bool | None = True,
    treatment: str | None = "use_json_null",
) -> Jsonb | None:
    if document is None or path is None or creates is None:
        return None
    match treatment:
        case "use_json_null" | "raise_exception" | "return_target" | "delete_key" if value is not None:
            return _set(document, path, value, creates)
        case "use_json_null":
            return _set(document, path, Jsonb("null"), creates)
        case "return_target":
            return document
        case "delete_key":
            return _delete(document, path)
        case "raise_exception":
            raise NullValueNotAllowedError(
                "JSON value must not be null",
                detail='Exception was raised because null_value_treatment is "raise_exception".',
                hint="To avoid, either change the null_value_treatment argument "
                "or ensure that an SQL NULL is not passed.",
            )
    raise InvalidParameterValueError(
        'null_value_treatment must be "delete_key", "return_target", "use_json_null", or "raise_exception"'
    )


def _nulls(count: int) -> list[str]:
    if count > MAX_ARRAY_ELEMENTS:
        too_long()
    return ["null"] * max(count, 0)


@cache
def assigning(count: int, *, to_array: bool) -> Function:
    """The function for `document[a][b]… = value` with `count` subscripts in an UPDATE.

    Missing objects and arrays on the way are created.

    Args:
        to_array: whether a document that is NULL becomes an array.
    """

    def assign(document: Jsonb | None, value: Jsonb | None, *path: str | None) -> Jsonb:
        change = _Change(path, "null" if value is None else value.text, fills=True)
        return Jsonb(change.changed(document.text if document is not None else "[]" if to_array else "{}"))

    return Function("jsonb_assign", (JSONB, JSONB, *(TEXT,) * count), JSONB, assign, strict=False)


JSON_CHANGES: Final = (
    *(
        Function(name, (JSONB, other), result, run, is_operator=name == symbol)
        for symbol, function, other, result, run in (
            ("@>", "jsonb_contains", JSONB, BOOLEAN, contains),
            ("<@", "jsonb_contained", JSONB, BOOLEAN, lambda inner, outer: contains(outer, inner)),
            ("?", "jsonb_exists", TEXT, BOOLEAN, _has_key),
            ("?|", "jsonb_exists_any", TEXT_ARRAY, BOOLEAN, partial(_has_keys, decide=any)),
            ("?&", "jsonb_exists_all", TEXT_ARRAY, BOOLEAN, partial(_has_keys, decide=all)),
            ("||", "jsonb_concat", JSONB, JSONB, _concatenated),
            ("-", "jsonb_delete", TEXT, JSONB, _without),
            ("-", "jsonb_delete", TEXT_ARRAY, JSONB, _without_keys),
            ("-", "jsonb_delete", INTEGER, JSONB, _without_element),
            ("#-", "jsonb_delete_path", TEXT_ARRAY, JSONB, _delete),
        )
        for name in (symbol, function)
    ),
    Function("jsonb_strip_nulls", (JSONB,), JSONB, _without_nulls),
    Function("json_strip_nulls", (JSON,), JSON, _without_nulls_and_spaces),
    Function("jsonb_pretty", (JSONB,), TEXT, _pretty),
    *(
        Function(name, (JSONB, TEXT_ARRAY, JSONB, *more), JSONB, run)
        for name, run in (("jsonb_set", _set), ("jsonb_insert", _insert))
        for more in ((), (BOOLEAN,))
    ),
    *(
        Function("jsonb_set_lax", (JSONB, TEXT_ARRAY, JSONB, *more), JSONB, _set_lax, strict=False, nullable=True)
        for more in ((), (BOOLEAN,), (BOOLEAN, TEXT))
    ),
)
