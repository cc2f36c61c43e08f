"""The spaces at the end of a CHAR(n). They count nowhere in comparisons, but they are there when the value is shown.

A value of the type is a `str` without spaces at its end, so that Python compares, hashes and sorts it correctly. Where
the expression's whole type has the length, that says how to show it. Elsewhere the value is a `Padded`, which knows.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from operator import methodcaller
from typing import Any, TypeAlias

from mynode.values.arrays import change_elements
from mynode.values.portions import strip
from mynode.values.records import Record
from mynode.values.types import BPCHAR, Row, SqlType, type_from_text

Convert: TypeAlias = Callable[[Any], Any]


class Padded(str):
    """A text that is shown with spaces up to `width`. For anything else it is the text without them."""

    __slots__ = ("width",)
    width: int


def padded_to(width: int, text: str) -> str:
    """The value of a CHAR(width), with its padding."""
    if len(text) >= width:
        return text
    padded = Padded(text)
    padded.width = width
    return padded


def with_spaces(text: str) -> str:
    """The value of the type `bpchar` that is shown as this text."""
    return padded_to(len(text), strip(text, " ", start=False)) if text.endswith(" ") else text


def spelled(value: str) -> str:
    """The inverse of `with_spaces`."""
    return value.ljust(value.width) if type(value) is Padded else value


def for_parts(type_: SqlType, of_single: Callable[[SqlType], Convert | None]) -> Convert | None:
    """A function that converts a value other than NULL, or its elements and entries; None if it would change nothing.

    `of_single` returns the conversion for a type that is neither a row nor an array, if it has one.
    """
    if type_.element is not None:
        each = for_parts(type_.element, of_single)
        return each and partial(change_elements, change=each)
    if not type_.fields:
        return of_single(type_)
    steps = [for_parts(field, of_single) for _, field in type_.fields]
    if not any(steps):
        return None

    def convert(row: Record) -> Record:
        pairs = zip(steps, row.values, strict=False)
        return Record(row.names, tuple([value if not step or value is None else step(value) for step, value in pairs]))

    return convert


def has_chars(type_: SqlType) -> bool:
    """Whether the type is or contains a CHAR(n) or a `bpchar`."""
    single = type_.element or type_
    return single.base is BPCHAR or (bool(single.fields) and any(has_chars(entry) for _, entry in single.fields))


def padder(single: SqlType) -> Convert | None:
    """For `for_parts`: what lets the values of a CHAR(n) know their padding."""
    return partial(padded_to, single.modifiers[0]) if single.base is BPCHAR and single.modifiers else None


def speller(single: SqlType) -> Convert | None:
    """For `for_parts`: what turns these values into ordinary texts with their spaces, to be shown."""
    if single.base is not BPCHAR:
        return None
    return methodcaller("ljust", single.modifiers[0]) if single.modifiers else spelled


def reader(single: SqlType) -> Convert | None:
    """For `for_parts`: what turns a statement's results, with or without their spaces, into values again."""
    spell = speller(single)
    return spell and (lambda text: with_spaces(spell(text)))


def result_padding(type_name: str) -> Convert | None:
    """What adds the spaces in a result column of this type. A node leaves that to whoever reads the description."""
    type_ = type_from_text(type_name) if type_name.startswith("character(") else None
    return speller(type_) if type_ else None


def changed_rows(rows: Iterable[Row], changes: Sequence[Convert | None]) -> list[Row]:
    """The rows with a conversion, or none, for each column. NULLs stay."""
    return [
        tuple(
            [
                value if not change or value is None else change(value)
                for change, value in zip(changes, row, strict=False)
            ]
        )
        for row in rows
    ]
