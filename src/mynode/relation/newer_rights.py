"""Lets a transaction that keeps its snapshot notice the privileges and policies that have changed since.

Such a transaction keeps the definitions of its snapshot. Beside them, `Catalog.present` has the same objects with
today's owners, privileges and policies. An object that was dropped meanwhile keeps its own.

Invariant: `present` has exactly the objects of its catalog, under the same keys. Only its roles can be others.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from operator import attrgetter
from typing import Any, Final, NamedTuple

from mynode.relation.catalog import Catalog, new_basis
from mynode.relation.catalog_memory import CatalogMemory, unlike

_OWNED: Final = ("owner", "grants")
_KINDS: Final[Mapping[str, tuple[Callable[[Any], object], tuple[str, ...]]]] = {
    "tables": (attrgetter("oid"), (*_OWNED, "has_row_security", "forces_row_security", "policies")),
    "views": (lambda view: view.id or view.key, (*_OWNED, "options")),
    "routines": (attrgetter("id"), (*_OWNED, "is_definer")),
    **dict.fromkeys(("sequences", "schemas", "databases"), (attrgetter("id"), _OWNED)),
}
"""For each attribute of a catalog: what identifies its objects, and which of their attributes are rights."""


class NewerRights(NamedTuple):
    """The newest catalog, as `Transaction.rights`. For `is_past`, see `Catalog`."""

    newest: Catalog
    is_past: bool


def _changed(old: Catalog, new: Catalog) -> Iterator[tuple[str, object, dict[str, Any]]]:
    """The objects of `old` that have other rights in `new`: their kind, their identity, and these rights."""
    for kind, (identify, names) in _KINDS.items():
        before, after = getattr(old, kind), getattr(new, kind)
        later = {identify(each): each for each in unlike(after, before)}
        for each in unlike(before, after) if later else ():
            now = later.get(identify(each), each)
            if any(getattr(each, name) != getattr(now, name) for name in names):
                yield kind, identify(each), {name: getattr(now, name) for name in names}


def rights_differ(old: Catalog, new: Catalog) -> bool:
    """Whether a role or an object of the old catalog has other rights in the new one."""
    version, found = old.derived.get(rights_differ, (None, False))
    if version != new.version:
        found = any(new.roles.get(name) != role for name, role in old.roles.items()) or any(_changed(old, new))
        old.derived[rights_differ] = new.version, found
    return bool(found)


def with_rights(own: Catalog, committed: Catalog, rights: NewerRights) -> Catalog:
    """A transaction's catalog with its `present`. `committed` is the same without the transaction's changes."""
    key = rights.newest.version, rights.is_past
    known: tuple[object, Catalog] | None = own.derived.get(with_rights)
    if known is None or known[0] != key:
        present = _present(own, committed, rights.newest if rights.newest.version > committed.version else committed)
        has_policies = own.has_row_security or rights.newest.has_row_security
        found = replace(
            own, present=present, is_past=rights.is_past, has_row_security=has_policies, basis=new_basis(), derived={}
        )
        known = own.derived[with_rights] = key, found
    return known[1]


def _present(own: Catalog, committed: Catalog, newest: Catalog) -> Catalog:
    changes = {(kind, identity): rights for kind, identity, rights in _changed(committed, newest)}

    def objects(kind: str) -> Mapping[Any, Any]:
        identify = _KINDS[kind][0]
        return {
            key: replace(each, **rights) if (rights := changes.get((kind, identify(each)))) else each
            for key, each in getattr(own, kind).items()
        }

    others = {name for name, role in committed.roles.items() if newest.roles.get(name) != role}
    roles = {**newest.roles, **{name: role for name, role in own.roles.items() if name not in others}}
    kinds: dict[str, Any] = {kind: objects(kind) for kind in {kind for kind, _ in changes}}
    return replace(own, **kinds, roles=roles, derived={}, memory=CatalogMemory())
