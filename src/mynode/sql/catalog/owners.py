"""Finds the records of a catalog that own an oid or a name, without computing the objects of all others.

Tools ask about one table after each step of a migration. A table owns its indexes, constraints and defaults, and a
schema its composite types. `objects` explains the oids.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import cache
from typing import Final, TypeAlias
from zlib import crc32

from mynode.base.pausing import pause_if_due
from mynode.relation.catalog import FIRST_OID, Catalog
from mynode.relation.schema import Column, Identity, Schema, Sequence, Table, View
from mynode.sql.catalog.system_tables import SystemTable, system_tables

Owner: TypeAlias = SystemTable | Table | View | Schema | Sequence
Key: TypeAlias = tuple[str, ...]
"""The texts for the checksum of an object that has no id."""

FIRST_CHECKSUM: Final = 2**30
ROW_TYPES: Final = "row type", "row array"


class Owners:
    """The owners in one catalog.

    A search also returns all owners whose checksums collide. So `checksum_oids` gives the objects of its result the
    same numbers as it does among all objects. Where that would need more owners, the result is None.
    """

    __slots__ = ("_by_oid", "_catalog", "_colliding")

    def __init__(self, catalog: Catalog) -> None:
        self._catalog = catalog
        by_oid = self._by_oid = catalog.memory.by_term(catalog.records(), _oids)
        shared = [(oid, owners) for oid, owners in by_oid.items() if len(owners) > 1]
        colliding = [owner for _, owners in shared for owner in owners]
        moves_others = any(oid + step in by_oid for oid, owners in shared for step in range(1, len(owners)))
        self._colliding = None if moves_others or any(isinstance(each, View) for each in colliding) else colliding

    def of_oid(self, oid: int) -> list[Owner] | None:
        """All that may have a relation, a constraint or a default with this oid."""
        return self._completed(_system().get(oid, ()), self._by_oid.get(oid, ()) if oid > 0 else ())

    def of_name(self, name: str, schema: str | None = None) -> list[Owner] | None:
        """All that may have a relation with this name, or a row type whose array has it."""
        catalog, bare = self._catalog, name.lstrip("_")
        found = catalog.memory.by_term(catalog.records(), _names).get(bare, ())
        system = [each for each in _system().get(bare, ()) if schema in (None, each.schema)]
        return self._completed(system, [each for each in found if schema in (None, _home(each))])

    def _completed(self, system: Iterable[Owner], found: Iterable[Owner]) -> list[Owner] | None:
        if self._colliding is None:
            return None
        return [*system, *sorted({id(each): each for each in (*found, *self._colliding)}.values(), key=_place)]


def _home(owner: Owner) -> str:
    return owner.name if isinstance(owner, Schema) else owner.schema


def _place(owner: Owner) -> str:
    return owner.key if isinstance(owner, (Table, View, Sequence)) else owner.name


@cache
def _system() -> Mapping[int | str, list[SystemTable]]:
    found: dict[int | str, list[SystemTable]] = {}
    for table in system_tables().values():
        for term in (table.oid, table.name.lstrip("_")):
            found.setdefault(term, []).append(table)
    return found


def _oids(owner: Table | View | Schema | Sequence) -> Iterator[int]:
    """As if no checksums collided. Those of row types are negative, because they collide only with each other."""
    yield from map(_checksum, keys_in(owner))
    if isinstance(owner, Sequence):
        yield FIRST_OID + owner.id
    if isinstance(owner, (Table, View)):
        yield from [each.oid for each in (owner, *getattr(owner, "indexes", ()))]
        oid = owner.oid or _checksum(("view", owner.key))
        yield from [_checksum((kind, str(oid))) - 4 * FIRST_CHECKSUM for kind in ROW_TYPES]


def _names(owner: Table | View | Schema | Sequence) -> Iterable[str]:
    if isinstance(owner, Schema):
        return [each.name.lstrip("_") for each in owner.types if each.attributes]
    parts = (owner.primary_key, *owner.indexes) if isinstance(owner, Table) else ()
    return [each.name.lstrip("_") for each in (owner, *parts) if each is not None]


def keys_in(owner: Owner) -> Iterator[Key]:
    """The keys of its objects that have no ids."""
    pause_if_due()
    if isinstance(owner, Schema):
        yield from (("type", str(each.oid)) for each in owner.types if each.attributes)
    if isinstance(owner, View) and not owner.oid:
        yield "view", owner.key
    if isinstance(owner, View) or (isinstance(owner, Table) and owner.query):
        yield "rule", identity_of(owner)
    if isinstance(owner, Table):
        if owner.primary_key is not None:
            yield "key", identity_of(owner)
        yield from (("constraint", identity_of(owner), name) for name in owner.constraint_names())
    if (table := with_defaults(owner)) is not None:
        yield from (("default", identity_of(table), str(each.slot)) for each in table.columns if has_default(each))


def identity_of(relation: Table | View) -> str:
    """What stands for the relation in the keys of its parts."""
    return str(relation.oid or f"\0{relation.key}")


def with_defaults(owner: Owner) -> Table | None:
    """The table, or a view whose columns have defaults as a table."""
    if isinstance(owner, View) and any(each.default for each in owner.columns):
        return owner.as_table
    return owner if isinstance(owner, Table) else None


def has_default(column: Column) -> bool:
    """Whether `pg_attrdef` has the column. It has `serial` and generated columns, but not identity columns."""
    return column.default is not None or column.generated is not None or column.identity is Identity.SERIAL


def _checksum(key: Key) -> int:
    return FIRST_CHECKSUM + crc32("\0".join(key).encode()) % FIRST_CHECKSUM


def checksum_oids(keys: Iterable[Key]) -> dict[Key, int]:
    """A different number for each key."""
    found: dict[Key, int] = {}
    taken: set[int] = set()
    for key in sorted(keys):
        pause_if_due()
        number = _checksum(key)
        while number in taken:
            number += 1
        taken.add(number)
        found[key] = number
    return found
