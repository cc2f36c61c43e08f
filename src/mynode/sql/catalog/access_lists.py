"""Grants and roles as system tables and functions such as `has_table_privilege` write them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from mynode.base.identifiers import cut
from mynode.relation.roles import EVERYBODY, Grant, Role, access_name, role_with
from mynode.sql.catalog.objects import CatalogObjects
from mynode.sql.catalog.privileges import find_role

_OPTIONS: Final = (" WITH GRANT OPTION", " WITH ADMIN OPTION")


def access_texts(grants: Iterable[Grant], objects: CatalogObjects) -> tuple[str, ...]:
    """Each grant as an `aclitem`."""

    def name(role: int) -> str:
        return "" if role == EVERYBODY else access_name(objects.role_name(role))

    return tuple(f"{name(grant.role)}={grant.privileges}/{name(grant.grantor)}" for grant in grants)


def without_option(text: str) -> tuple[str, bool]:
    """A privilege, and whether WITH GRANT OPTION follows."""
    name = " ".join(text.split())
    option = next((each for each in _OPTIONS if name.upper().endswith(each)), "")
    return name[: len(name) - len(option)], bool(option)


def asked_role(objects: CatalogObjects, named: int | str) -> Role:
    """`public`, or an oid that no role has, stands for a role without any grants of its own."""
    if isinstance(named, str):
        return Role(EVERYBODY, named) if named == "public" else find_role(objects.catalog, cut(named))
    return role_with(objects.catalog.roles, named) or Role(named, "")
