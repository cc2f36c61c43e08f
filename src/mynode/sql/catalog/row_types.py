"""The row types of tables and views. As in PostgreSQL, each has a composite type and an array type in `pg_type`.

They are not stored. Their oids are checksums of the relation's oid, so they stay the same when a table is renamed.
Those of system tables are numbered instead, because tools recognize built-in objects by oids below 16,384.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cache
from itertools import count
from typing import Final

from mynode.base.frozen import Frozen
from mynode.base.identifiers import cut
from mynode.base.limits import MAX_IDENTIFIER_BYTES
from mynode.base.pausing import with_pauses
from mynode.sql.catalog.objects import FIRST_ID, OWNER, CatalogObjects, Relation, user_types
from mynode.sql.catalog.owners import FIRST_CHECKSUM, ROW_TYPES, Owner, Owners, checksum_oids
from mynode.sql.catalog.system_tables import SystemTable, system_tables
from mynode.sql.catalog.types import row_type_rows
from mynode.values.types import Row, Value

_FIRST_SYSTEM_TYPE: Final = 14_000


class RowType(Frozen):
    """The type of the rows of a table or view."""

    oid: int
    array_oid: int
    relation: Relation


def row_types(objects: CatalogObjects) -> Mapping[int, RowType]:
    """All row types, by the oids of their relations."""

    def found() -> dict[int, RowType]:
        relations = {oid: each for oid, each in with_pauses(objects.relations.items()) if each.kind in "rmv"}
        numbers = [(oid, number) for oid, number in _system_numbers() if oid in relations]
        types = {oid: RowType(number, number + 1, relations.pop(oid)) for oid, number in numbers}
        oids = checksum_oids((kind, str(oid)) for oid in relations for kind in ROW_TYPES)
        for oid, relation in with_pauses(relations.items()):
            types[oid] = RowType(oids["row type", str(oid)], oids["row array", str(oid)], relation)
        return types

    return objects.kept(row_types, found)


@cache
def _system_numbers() -> list[tuple[int, int]]:
    return list(zip(sorted(each.oid for each in system_tables().values()), count(_FIRST_SYSTEM_TYPE, 2), strict=False))


def no_row_types(owners: Owners, value: Value) -> list[Owner] | None:
    """No owners if no row type or array of one can have this oid or name; otherwise None. See `Filling.by`."""
    if isinstance(value, str):
        return None if owners.of_name(value) != [] or len(value.encode()) > MAX_IDENTIFIER_BYTES - 4 else []
    is_other = isinstance(value, int) and (value < _FIRST_SYSTEM_TYPE or FIRST_ID <= value < FIRST_CHECKSUM)
    return [] if is_other else None


def row_type_with(oid: int, objects: CatalogObjects) -> RowType | None:
    """The row type that has this oid, or whose array type has it."""

    def by_oid() -> dict[int, RowType]:
        return {own: each for each in with_pauses(row_types(objects).values()) for own in (each.oid, each.array_oid)}

    return objects.kept(row_type_with, by_oid).get(oid) if oid >= _FIRST_SYSTEM_TYPE else None


def table_type_rows(objects: CatalogObjects) -> Iterator[Row]:
    """The rows of `pg_type` for row types and their arrays."""
    types = row_types(objects)
    taken = {(each.relation.schema, each.relation.name) for each in types.values()}
    for schema, type_ in user_types(objects.catalog):
        taken |= {(schema.name, type_.name), (schema.name, f"_{type_.name}")}
    for oid, each in sorted(types.items()):
        relation, array_name = each.relation, _array_name(each.relation, taken)
        taken.add((relation.schema, array_name))
        row, of_array = row_type_rows((each.oid, relation.name), (each.array_oid, array_name))
        home = objects.schemas[relation.schema], OWNER if isinstance(relation.of, SystemTable) else relation.of.owner
        yield *row, *home, "c", True, ",", -1, 0, False, None, None, oid
        yield *of_array, *home, "b", True, ",", -1, 0, False, None, None, 0


def _array_name(relation: Relation, taken: set[tuple[str, str]]) -> str:
    """PostgreSQL puts underscores before the name until no other type of the schema has it."""
    name = relation.name
    for _ in range(MAX_IDENTIFIER_BYTES):
        name = cut(f"_{name}")
        if (relation.schema, name) not in taken:
            break
    return name
