"""Access control lists: who has given which privileges on an object to whom. They behave as PostgreSQL's do.

An object stores its list as `grants`, relative to its owner: `OWNER` stands for whoever owns it now.

| the entries for the whole object | the owner's own privileges |
|----------------------------------|----------------------------|
| have none with the role `OWNER`  | all                        |
| have one                         | those that are listed      |

So a new object needs no entry, and neither did the records of releases in which only the owner could be a grantor.
Entries with a `column` add privileges on that column.

Invariants:
- The owner has every grant option and PUBLIC has none, whatever the list says.
- Every other grantor has the grant option for what it has granted, on the column or on the whole object.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator
from typing import Final, Protocol, TypeAlias

from mynode.base.sql_errors import DependentObjectsError, InvalidGrantError
from mynode.relation.roles import EVERYBODY, EXECUTE, OF_DATABASES, OWNER, PRIVILEGES, Grant, letters

ANY_COLUMN: Final = -1
"""Instead of a column's slot: a privilege on any one of the columns is enough."""
SYSTEM_COLUMNS: Final = ("ctid", "tableoid", "xmin", "xmax")
"""They have the privileges of the whole table."""

Grants: TypeAlias = tuple[Grant, ...]
HasRights: TypeAlias = Callable[[int, int], bool]
"""Whether the first role has the privileges of the second."""
_Key: TypeAlias = tuple[int, int, int | None]
"""The grantee, the grantor and the column."""


class Owned(Protocol):
    """An object with privileges."""

    @property
    def owner(self) -> int:
        """The id of its owner."""

    @property
    def grants(self) -> Grants:
        """Its list as it is stored."""


def allows(on: Owned, roles: Container[int], privilege: str, *, may_pass_on: bool, column: int | None = None) -> bool:
    """Whether one of these roles, or PUBLIC, has the privilege on the whole object or on this column."""
    is_owner, wanted = on.owner in roles, privilege + "*" * may_pass_on
    if is_owner and (may_pass_on or not lists_owner(on.grants)):
        return True
    return any(
        wanted in grant.privileges
        and (grant.role in roles or (grant.role == EVERYBODY and not may_pass_on) or (is_owner and grant.role == OWNER))
        and (grant.column in (None, column) or column == ANY_COLUMN)
        for grant in on.grants
    )


def lists_owner(grants: Grants) -> bool:
    """Whether the owner has only the privileges that are listed."""
    return any(grant.role == OWNER and grant.column is None for grant in grants)


def has_columns(grants: Grants) -> bool:
    """Whether there are privileges on single columns."""
    return any(grant.column is not None for grant in grants)


def roles_in(grants: Grants) -> set[int]:
    """The grantees and grantors, apart from the owner and PUBLIC."""
    return {role for grant in grants for role in (grant.role, grant.grantor)} - {OWNER, EVERYBODY}


def for_new_owner(on: Owned, owner: int) -> Grants:
    """The list after OWNER TO. What the new owner had been given, or had given, merges with the old owner's."""
    grants = Acl(on.grants, owner, "".join(PRIVILEGES)).stored() if owner in roles_in(on.grants) else on.grants
    if not lists_owner(on.grants):
        grants = tuple(grant for grant in grants if grant.role != OWNER or grant.column is not None)
    return grants


def without_roles(on: Owned, own: str, roles: set[int], has_rights: HasRights) -> Grants:
    """The object's list after DROP OWNED BY these roles."""
    if roles.isdisjoint(roles_in(on.grants)):
        return on.grants
    acl = Acl(on.grants, on.owner, own)
    for role in roles - {on.owner}:
        acl.remove_role(role, has_rights)
    return acl.stored()


class Acl:
    """A list with the ids of all its roles, for showing and changing it.

    Args:
        own: the privileges that an object of this kind can have.
        has_owner: false for the default privileges of a schema, which only add to others.
    """

    def __init__(self, grants: Grants, owner: int, own: str, *, has_owner: bool = True) -> None:
        self.owner, self._own, self._has_owner = owner, own, has_owner
        self._entries: dict[_Key, dict[str, bool]] = {}
        if has_owner and not lists_owner(grants):
            is_public = own in (EXECUTE, OF_DATABASES) and bool(grants) and grants[0].role == EVERYBODY
            grants = (*grants[:is_public], Grant(OWNER, own), *grants[is_public:])  # in PostgreSQL's order
        self.add_all(grants)

    def add_all(self, grants: Grants) -> None:
        """Add the entries of a stored list."""
        for grant in grants:
            role, grantor = (self.owner if each == OWNER else each for each in (grant.role, grant.grantor))
            for letter, may_pass_on in letters(grant.privileges):
                if letter in self._own:
                    had = self._entries.setdefault((role, grantor, grant.column), {})
                    had[letter] = had.get(letter, False) or (may_pass_on and role != EVERYBODY)

    def entries(self) -> Iterator[Grant]:
        """The entries in the order in which they were first granted."""
        for (role, grantor, column), had in self._entries.items():
            yield Grant(role, "".join(each + "*" * had[each] for each in PRIVILEGES if each in had), grantor, column)

    def sort(self) -> None:
        """Order the entries by their roles, as default privileges are."""
        self._entries = dict(sorted(self._entries.items(), key=lambda entry: entry[0][:2]))

    def equals(self, grants: Grants) -> bool:
        """Whether a stored list means the same, in any order."""
        return self._entries == Acl(grants, self.owner, self._own, has_owner=self._has_owner)._entries

    def stored(self) -> Grants:
        """The list as an object stores it."""
        relative = {self.owner: OWNER}.get
        grants = tuple(
            each._replace(role=relative(each.role, each.role), grantor=relative(each.grantor, each.grantor))
            for each in self.entries()
        )
        return grants if lists_owner(grants) or not self._has_owner else (*grants, Grant(OWNER, ""))

    # --- grant options ---

    def best_grantor(self, roles: Iterable[int], wanted: str, column: int | None) -> tuple[int, str]:
        """The first of these roles that may grant most of the wanted privileges, and those that it may grant."""
        options = ((role, self._options({role}.__contains__, column)) for role in roles)
        found = [(role, "".join(each for each in wanted if each in own)) for role, own in options]
        return max(found, key=lambda pair: len(pair[1]))

    def _options(self, is_among: Callable[[int], bool], column: int | None) -> set[str]:
        if is_among(self.owner):
            return set(self._own)
        lists = (had for (role, _, on), had in self._entries.items() if on in (None, column) and is_among(role))
        return {letter for had in lists for letter, may_pass_on in had.items() if may_pass_on}

    def _options_of(self, role: int, column: int | None, has_rights: HasRights) -> set[str]:
        return self._options(lambda other: has_rights(role, other), column)

    # --- changes ---

    def grant(self, new: Grant, has_rights: HasRights, *, with_option: bool) -> None:
        """GRANT. Raises `InvalidGrantError`."""
        if with_option and new.role == EVERYBODY:
            raise InvalidGrantError("grant options can only be granted to roles")
        if with_option and new.grantor != self.owner:
            without = Acl(self.stored(), self.owner, self._own)
            without.remove_role(new.role, has_rights)
            if not without._options_of(new.grantor, new.column, has_rights).issuperset(new.privileges):
                raise InvalidGrantError("grant options cannot be granted back to your own grantor")
        self.add_all((new._replace(privileges="".join(each + "*" * with_option for each in new.privileges)),))

    def revoke(self, old: Grant, has_rights: HasRights, *, only_option: bool = False, cascade: bool = True) -> None:
        """REVOKE what this grantor has given. Raises `DependentObjectsError` if it was passed on, unless `cascade`."""
        had = self._entries.get(key := (old.role, old.grantor, old.column), {})
        lost = {letter for letter in old.privileges if had.get(letter)}
        for letter in had.keys() & set(old.privileges):
            if only_option:
                had[letter] = False
            else:
                del had[letter]
        if not had:
            self._entries.pop(key, None)
        for role, grantor, column in list(self._entries) if lost else ():
            if grantor != old.role or old.column not in (None, column):
                continue
            given = self._entries.get((role, grantor, column), {}).keys()
            if unfounded := (lost & given) - self._options_of(grantor, column, has_rights):
                if not cascade:
                    raise DependentObjectsError("dependent privileges exist", hint="Use CASCADE to revoke them too.")
                self.revoke(Grant(role, "".join(unfounded), grantor, column), has_rights)

    def remove_role(self, role: int, has_rights: HasRights) -> None:
        """Revoke everything from a role, whoever has granted it, and everything that it has passed on."""
        for grantee, grantor, column in list(self._entries):
            if role == grantee or role == grantor != self.owner:
                self.revoke(Grant(grantee, self._own, grantor, column), has_rights)
