"""`Frozen`: the base class of messages, effects and other immutable records."""

from __future__ import annotations

from dataclasses import Field, fields, make_dataclass
from functools import cache
from inspect import get_annotations
from typing import TYPE_CHECKING, dataclass_transform

import msgspec

if TYPE_CHECKING:  # Only for this one does mypy check the fields. The other is five times as fast for a `Frozen`.
    from dataclasses import replace as replace
else:
    from copy import replace as replace


@cache
def _fields_of(cls: type[Frozen]) -> dict[str, Field[object]]:
    types = {name: type_ for base in reversed(cls.__mro__) for name, type_ in get_annotations(base).items()}
    described = [(name, types[name]) for name in cls.__struct_fields__]
    namespace = {"__doc__": cls.__name__}  # Making up a docstring would take most of the time.
    twin = make_dataclass(cls.__name__, described, namespace=namespace, init=False, repr=False, eq=False)
    return {field.name: field for field in fields(twin)}


class _Fields:
    def __get__(self, _instance: object, cls: type[Frozen]) -> dict[str, Field[object]]:
        return _fields_of(cls)


@dataclass_transform(frozen_default=True)
class Frozen(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """Like a frozen dataclass with slots, but several times as quick to define and to instantiate.

    As dataclasses, its subclasses would add half to the time in which a node starts (benches/idle.py).

    `replace`, `fields` and the other functions of `dataclasses` work on it. msgspec encodes it as an array of its
    fields, after its `tag` if it has one, and checks their types when it decodes it.
    """

    __dataclass_fields__ = _Fields()
