"""Makes the next catalog of a database from the last one, so that a change of the schema costs little among thousands
of tables.

Everything here is a function of a mapping. It remembers its last argument and its last result, and computes only what
differs. Comparing and copying a dict takes about 50 ns for each entry, and decoding a table a thousand times as long.
The result never depends on what was remembered, and is never changed afterwards.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Mapping, Sequence
from itertools import compress
from operator import is_not, ne
from typing import Any, Final

from mynode.mvcc.view import ReadView

_NOTHING: Final[tuple[Any, Any]] = {}, {}
_GONE: Final = object()


class CatalogMemory:
    """What was last computed for the catalogs of one database, which all share this object."""

    __slots__ = ("_last",)

    def __init__(self) -> None:
        self._last: dict[Hashable, tuple[Any, Any]] = {}

    def stored(self, view: ReadView, version: int, low: bytes, high: bytes) -> Mapping[bytes, bytes]:
        """The records in a range of the catalog, whose version in the view is given."""
        known, records = self._last.get(low, _NOTHING)
        if known != version:
            records = view.records(low, high)
            self._last[low] = version, records
        found: Mapping[bytes, bytes] = records
        return found

    def decoded(
        self, records: Mapping[bytes, bytes], decode: Callable[[bytes, bytes], tuple[Hashable, Any, Any]]
    ) -> Mapping[Hashable, Mapping[Any, Any]]:
        """The objects of these records, by kind and sorted by key. `decode` returns a kind, a key and an object."""
        known, found = self._last.get(decode, _NOTHING)
        changes: dict[Hashable, dict[Any, Any]] = {}
        names = _differences(known, records, ne)
        for source in (known, records):
            for kind, key, each in [decode(name, source[name]) for name in names if name in source]:
                changes.setdefault(kind, {})[key] = _GONE if source is known else each
        kinds = {**found, **{kind: _changed(found.get(kind, {}), own) for kind, own in changes.items()}}
        self._last[decode] = records, kinds
        return kinds

    def by_term[T, Term: Hashable](
        self, objects: Mapping[Any, T], terms_of: Callable[[T], Iterable[Term]]
    ) -> Mapping[Term, tuple[T, ...]]:
        """For each term, the objects that have it, as often as they have it, and in any order."""
        known, found = self._last.get(terms_of, _NOTHING)
        if known is not objects:
            changed = _differences(known, objects, is_not)
            gone = {id(known[key]): known[key] for key in changed if key in known}
            added: dict[Term, list[T]] = {term: [] for each in gone.values() for term in terms_of(each)}
            for new in [objects[key] for key in changed if key in objects]:
                for term in terms_of(new):
                    added.setdefault(term, []).append(new)
            found = found.copy() if added else found
            for term, more in added.items():
                if now := (*[each for each in found.pop(term, ()) if id(each) not in gone], *more):
                    found[term] = now
            self._last[terms_of] = objects, found
        result: Mapping[Term, tuple[T, ...]] = found
        return result

    def reused[T, Result](self, compute: Callable[[Sequence[T]], Result], objects: Sequence[T], basis: int) -> Result:
        """`compute(objects)`, which may also depend on what a `Catalog.basis` stands for."""
        state = basis, list(map(id, objects))
        known, found = self._last.get(compute, _NOTHING)
        if known != state:
            found = compute(objects), objects  # Holding the objects prevents the reuse of their ids.
            self._last[compute] = state, found
        result: Result = found[0]
        return result


def unlike[Key, T](objects: Mapping[Key, T], others: Mapping[Key, T]) -> list[T]:
    """The objects that `others` does not have under the same keys."""
    return (
        []
        if objects is others
        else list(compress(objects.values(), map(is_not, objects.values(), map(others.get, objects))))
    )


def _differences[Key, T](old: Mapping[Key, T], new: Mapping[Key, T], differ: Callable[[Any, Any], object]) -> list[Key]:
    """The keys that are in one mapping only, or whose values differ."""
    if old is new:
        return []
    keys = list(compress(new, map(differ, new.values(), map(old.get, new))))
    if len(new) - sum([key not in old for key in keys]) < len(old):
        keys += old.keys() - new.keys()
    return keys


def _changed[T](old: Mapping[Any, T], changes: Mapping[Any, Any]) -> dict[Any, T]:
    new = {**old, **changes}
    has_grown = len(new) > len(old)
    for key in [key for key, each in changes.items() if each is _GONE]:
        del new[key]
    return dict(sorted(new.items())) if has_grown else new
