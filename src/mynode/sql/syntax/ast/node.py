"""The base class of the nodes that know their position in the statement."""

from __future__ import annotations

from collections.abc import Callable
from functools import cache
from operator import attrgetter

from mynode.base.frozen import Frozen


class Located(Frozen):
    """A node that is compared and hashed without its positions and `pg_catalog.`; see `binding.twins`."""

    def __eq__(self, other: object) -> bool:
        meaning = _meaning_of(type(self))
        return type(other) is type(self) and meaning(self) == meaning(other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return hash(_meaning_of(type(self))(self))


@cache
def _meaning_of(kind: type[Located]) -> Callable[[object], object]:
    compared = [
        name for name in kind.__struct_fields__ if not name.endswith(("position", "is_built_in", "has_keywords"))
    ]
    return attrgetter("__class__", *compared)
