"""The rows of `pg_catalog` for enumerated types and domains."""

from __future__ import annotations

from collections.abc import Iterator

from mynode.relation.catalog import Catalog
from mynode.relation.schema import Check, Schema, UserType
from mynode.sql.catalog.objects import CatalogObjects, checksum_oids
from mynode.sql.catalog.types import type_rows
from mynode.values.types import Row, array_of


def user_types(catalog: Catalog) -> Iterator[tuple[Schema, UserType]]:
    """All enumerated types and domains, each with its schema."""
    return ((schema, one) for _, schema in sorted(catalog.schemas.items()) for one in schema.types)


def user_type_rows(objects: CatalogObjects) -> Iterator[Row]:
    """The rows of `pg_type` for enumerated types and domains."""
    for schema, one in user_types(objects.catalog):
        place = objects.schemas[schema.name], one.owner
        row, of_array = type_rows((one.type, array_of(one.type) or one.type))
        if one.is_domain:
            base = (one.type.modifier, one.type.oid) if one.base is None else (-1, one.base.oid)
            rules = one.not_null, one.default, one.default
            yield one.oid, one.name, *row[2:5], False, 0, 0, *row[8:], *place, "d", True, ",", *base, *rules
        else:
            yield *row, *place, "e", True, ",", -1, 0, False, None, None
            yield *of_array, *place, "b", True, ",", -1, 0, False, None, None


def label_rows(objects: CatalogObjects) -> Iterator[Row]:
    """The rows of `pg_enum`."""
    enums = [one.type for _, one in user_types(objects.catalog) if not one.is_domain]
    oids = checksum_oids((str(enum.oid), label) for enum in enums for label in enum.labels)
    for enum in enums:
        for place, label in enumerate(enum.labels, 1):
            yield oids[str(enum.oid), label], enum.oid, float(place), label


def domain_checks(objects: CatalogObjects) -> dict[int, tuple[Schema, UserType, Check]]:
    """The constraints of all domains, by their oids."""
    found: dict[tuple[str, ...], tuple[Schema, UserType, Check]] = {
        (str(one.oid), check.name): (schema, one, check)
        for schema, one in user_types(objects.catalog)
        for check in one.checks
    }
    return {oid: found[key] for key, oid in checksum_oids(iter(found)).items()}
