"""DROP OWNED drops all objects of some roles, in any order and with everything that depends on them.

Without CASCADE, it then compares the catalog with the one before, and fails if another role has lost something.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from dataclasses import replace
from typing import Final

from msgspec import structs

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import DependentObjectsError
from mynode.relation.catalog import Catalog
from mynode.relation.extensions import Added, Collation, Configuration, Dictionary, Extension
from mynode.relation.publications import Publication
from mynode.relation.routines import Routine
from mynode.relation.schema import Schema, Sequence, Table, UserType, View
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.parameters import ParameterTypes
from mynode.sql.binding.privileges import kind_of
from mynode.sql.engine import nested, parsed_from
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.routines.dependents import drop_routines
from mynode.sql.syntax.keywords import quoted
from mynode.sql.syntax.parser import parse
from mynode.values.types import range_within

type _Owned = Table | View | Sequence | Schema | Routine | UserType | Added | Publication
type _Name = tuple[str, str, str, int]
"""The kind of an object, its schema, its name, and the id of a routine."""

_ADDED: Final = {
    Extension: "extension",
    Collation: "collation",
    Configuration: "text search configuration",
    Dictionary: "text search dictionary",
}


def drop_owned(roles: Container[int], context: ExecutionContext, *, cascade: bool) -> None:
    """Drop the objects of these roles in the current database. Raises `DependentObjectsError`."""
    before = dict(_objects(context.unrecorded_catalog()))
    owned = {name: on for name, on in before.items() if on.owner in roles}
    for (kind, schema, name, _), on in with_pauses(owned.items()):
        catalog = context.unrecorded_catalog()
        if isinstance(on, Routine):
            if (routine := catalog.routines.get(on.id)) is not None:
                drop_routines([routine], TableNames(catalog), context, cascade=True)
        elif not schema or schema in catalog.schemas or schema == "pg_catalog":
            _run(f"DROP {kind} IF EXISTS {f'{quoted(schema)}.' * bool(schema)}{quoted(name)} CASCADE", context)
    if cascade or not owned:
        return
    after = dict(_objects(context.unrecorded_catalog()))
    lost = [
        f"{name[0]} {name[2]} depends on them"
        for name, on in before.items()
        if name not in owned and _has_lost(on, after.get(name), before, owned)
    ]
    if lost:
        raise DependentObjectsError(
            "cannot drop desired object(s) because other objects depend on them",
            detail="\n".join(lost),
            hint="Use DROP ... CASCADE to drop the dependent objects too.",
        )


def _objects(catalog: Catalog) -> Iterator[tuple[_Name, _Owned]]:
    """All objects, except those that are only parts of others."""
    for publication in catalog.publications:
        yield ("publication", "", publication.name, 0), publication
    for relation in catalog.relations():
        if not isinstance(relation, Sequence) or relation.belongs_to is None:
            yield (kind_of(relation), relation.schema, relation.name, 0), relation
    for routine in catalog.routines.values():
        if not routine.is_constructor:
            yield (routine.kind, routine.schema, routine.name, routine.id), routine
    for schema in catalog.schemas.values():
        for own in schema.types:
            if own.is_domain or range_within(own.type) in (None, own.type):
                yield ("type", schema.name, own.name, 0), own
    for added in catalog.additions.all():
        yield (_ADDED[type(added)], "" if isinstance(added, Extension) else added.schema, added.name, 0), added
    for schema in catalog.schemas.values():
        yield ("schema", "", schema.name, 0), schema


def _has_lost(old: _Owned, new: _Owned | None, before: dict[_Name, _Owned], owned: Container[_Name]) -> bool:
    if isinstance(old, Table) and isinstance(new, Table):
        return _parts(old) != _parts(new)
    if isinstance(old, Table) and old.partition is not None:  # It goes with its parent.
        parent = old.partition.parent
        name, above = next(each for each in before.items() if isinstance(each[1], Table) and each[1].key == parent)
        return name not in owned and _has_lost(above, None, before, owned)
    return new is None if isinstance(old, Schema) else new != old


def _parts(table: Table) -> Table:
    return replace(table, referenced_by=(), partitioning=None, published=())


def _run(text: str, context: ExecutionContext) -> None:
    prepared = nested(parsed_from(text, parse(text)), ParameterTypes({}), context)
    next(prepared.run(structs.replace(context, parameters=(), kept={})), None)
