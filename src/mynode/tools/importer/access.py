"""The statements for what a dump of one database lacks: its roles, and the settings of the source's server."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from mynode.base.identifiers import read_identifier
from mynode.relation.roles import ALSO_SUPERUSER, SUPERUSER
from mynode.sql.syntax.keywords import always_quoted, string_literal
from mynode.tools.importer.dump import NAME, QUOTED, Dump
from mynode.tools.importer.options import ImportOptions
from mynode.tools.importer.servers import Connection, column, first_settings, is_mynode, say, value

_ATTRIBUTES: Final = {
    "rolsuper": "SUPERUSER",
    "rolinherit": "INHERIT",
    "rolcreaterole": "CREATEROLE",
    "rolcreatedb": "CREATEDB",
    "rolcanlogin": "LOGIN",
    "rolreplication": "REPLICATION",
    "rolbypassrls": "BYPASSRLS",
}
_POWERS: Final = _ATTRIBUTES.keys() - {"rolinherit", "rolcanlogin"}
_OWNER: Final = re.compile(rf"ALTER .* OWNER TO ({NAME});?", re.DOTALL)
_WITH_ROLES: Final = re.compile(r"ALTER |GRANT |REVOKE |CREATE POLICY |SET SESSION AUTHORIZATION ")
_ROLES: Final = re.compile(rf" (?:TO|FROM|ROLE|AUTHORIZATION) ({NAME}(?:, {NAME})*)")
_OF_LARGE_OBJECTS: Final = (
    "SELECT lomowner FROM pg_largeobject_metadata UNION SELECT grantee FROM pg_largeobject_metadata, aclexplode(lomacl)"
)
_ISOLATION: Final = "default_transaction_isolation"
_OF_SERVER: Final = ("configuration file", "command line", "environment variable", "global")
"""The values of `pg_settings.source` that hold for all databases and roles."""

type _Row = Mapping[str, Any]


class _Link(NamedTuple):
    """A row of `pg_auth_members`."""

    above: int
    member: int
    grantor: int
    is_admin: bool
    inherits: bool
    may_set: bool


class _ServerRoles:
    """All roles of a server, by their oids and by their names, and their memberships."""

    def __init__(self, server: Connection) -> None:
        self.roles: dict[int, _Row] = {int(each["oid"]): each for each in _rows(server, "pg_roles")}
        self.oids: dict[str, int] = {role["rolname"]: oid for oid, role in self.roles.items()}
        self.links = [
            _Link(
                int(each["roleid"]),
                int(each["member"]),
                int(each["grantor"]),
                each["admin_option"],
                each.get("inherit_option", self.roles[int(each["member"])]["rolinherit"]),
                each.get("set_option", True),
            )
            for each in _rows(server, "pg_auth_members")
        ]

    def rights(self, oid: int) -> set[str]:
        """The role's direct and indirect memberships, and the attributes that it has itself or through them."""
        reached = {oid}
        while more := {link.above for link in self.links if link.member in reached} - reached:
            reached |= more
        attributes = {_ATTRIBUTES[name] for each in reached for name in _POWERS if self.roles[each][name]}
        return attributes | {f"membership in {always_quoted(self.roles[each]['rolname'])}" for each in reached - {oid}}


class Roles:
    """The roles that the database needs: those that its dump names, the importing user, and all that are linked to
    these by memberships. Roles that the target has already are left as they are.

    Invariant: unless there are `obstacles`, no object's owner and no new role has more rights than in the source.

    Args:
        with_rights: if false, only the named roles count, and new ones get no attribute, password or membership.
    """

    def __init__(self, source: Connection, target: Connection, dump: Dump, *, with_rights: bool) -> None:
        self._source, self._user, self._with_rights = source, target.info.user, with_rights
        self._there, self._here = _ServerRoles(source), _ServerRoles(target)
        self._roles, oids = self._there.roles, self._there.oids
        statements = list(filter(_WITH_ROLES.match, (*dump.of_database, *dump.objects)))
        lists = (found for statement in statements for found in _ROLES.findall(statement))
        named = {source.info.user, *(read_identifier(name) for each in lists for name in re.findall(NAME, each))}
        own = {oid for name, oid in oids.items() if not name.startswith("pg_")}
        needed = own.intersection((*map(oids.get, named), *column(source, _OF_LARGE_OBJECTS)))
        self._links = self._there.links if with_rights else []
        pairs = [{link.above, link.member} for link in self._links]
        while more := own.intersection(oid for pair in pairs if needed & pair for oid in pair) - needed:
            needed |= more
        owners = (oids.get(read_identifier(found[1])) for found in map(_OWNER.fullmatch, statements) if found)
        self._owners = own.intersection((*owners, *column(source, "SELECT lomowner FROM pg_largeobject_metadata")))
        self._needed = sorted(needed)
        self._new = [oid for oid in self._needed if self._counterpart(oid) is None]

    def _counterpart(self, oid: int) -> int | None:
        """The target's role that takes the place of the source's. On managed servers, `postgres` is no superuser."""
        role, oids = self._roles[oid], self._here.oids
        is_first = role["rolname"] == ALSO_SUPERUSER and role["rolsuper"]
        return oids.get(role["rolname"], oids[SUPERUSER] if is_first else None)

    def obstacles(self) -> list[str]:
        """Why the target's roles cannot take the places of the source's roles with the same names."""
        found = []
        for oid in sorted(self._owners | {link.above for link in self._links if link.member in self._new}):
            rights, other = self._there.rights(oid), self._counterpart(oid)
            if other is not None and "SUPERUSER" not in rights and (gained := self._here.rights(other) - rights):
                found.append(
                    f"the role {self._name(oid)}\n      Its objects and members would gain {', '.join(sorted(gained))}"
                    " from the cluster's role of that name. Rename one of the two, or give them the same rights."
                )
        if self._user in self.new_names:
            found.append(
                f"the role {always_quoted(self._user)}\n      It is no superuser in the source, so it will be a role "
                f"of its own. Run the command with --user {SUPERUSER}."
            )
        return found

    @property
    def new_names(self) -> list[str]:
        """The names of those that `statements` creates."""
        return [self._roles[oid]["rolname"] for oid in self._new]

    def statements(self) -> Iterator[str]:
        """CREATE ROLE and GRANT."""
        if not self._with_rights:
            yield from (f"CREATE ROLE {self._name(oid)}" for oid in self._new)
            return
        may_read = value(self._source, "SELECT has_table_privilege('pg_catalog.pg_authid', 'SELECT')")
        passwords = dict[int, str | None](
            self._source.execute("SELECT oid, rolpassword FROM pg_authid").fetchall() if may_read else ()
        )
        for oid in self._new:
            role, password = self._roles[oid], passwords.get(oid) or ""
            words = [word if role[name] else f"NO{word}" for name, word in _ATTRIBUTES.items()]
            words.append(f"CONNECTION LIMIT {role['rolconnlimit']}")
            if role["rolvaliduntil"]:
                words.append(f"VALID UNTIL {string_literal(role['rolvaliduntil'])}")
            if password.startswith("SCRAM-SHA-256$"):
                words.append(f"PASSWORD {string_literal(password)}")
            elif role["rolcanlogin"] and (password or not may_read):
                say(f"note: the password of role {self._name(oid)} cannot be copied; set it with ALTER ROLE")
            yield f"CREATE ROLE {self._name(oid)}\n{' '.join(words)}"
        for link in self._memberships():
            options = f"ADMIN {link.is_admin}, INHERIT {link.inherits}, SET {link.may_set}"
            grantor = f" GRANTED BY {self._name(link.grantor)}" if link.grantor else ""
            yield f"GRANT {self._name(link.above)} TO {self._name(link.member)} WITH {options}{grantor}"

    def _memberships(self) -> list[_Link]:
        """Those of the new roles, each after the one that gives its grantor the ADMIN option.

        Where a superuser has granted one, or the grantor does not get that option, the grantor is 0: the target's
        superuser. A role has only one membership from it, which gets the options of all these.
        """
        links = [link for link in self._links if link.above in self._new or link.member in self._new]
        by_admins = [
            link for link in links if link.grantor in self._roles and not self._roles[link.grantor]["rolsuper"]
        ]
        admins = {(link.above, link.member) for link in links if link.is_admin}
        waiting = [link for link in by_admins if (link.above, link.grantor) in admins]
        ordered = [link._replace(grantor=0) for link in links if link not in waiting]
        while waiting:
            admins = {(link.above, link.member) for link in ordered if link.is_admin}
            ready = [link for link in waiting if (link.above, link.grantor) in admins]
            ordered += ready or [waiting.pop()._replace(grantor=0)]  # PostgreSQL 15 allows a circle of grantors.
            waiting = [link for link in waiting if link not in ready]
        merged: dict[tuple[int, int, int], _Link] = {}
        for link in ordered:
            old = merged.get(key := (link.above, link.member, link.grantor), link)
            merged[key] = _Link(
                *key, old.is_admin or link.is_admin, old.inherits or link.inherits, old.may_set or link.may_set
            )
        return list(merged.values())

    def settings(self, database: str) -> Iterator[str]:
        """Their settings for all databases. In the target, they hold only in this one."""
        for oid in self._needed:
            for name, _, text in (each.partition("=") for each in self._roles[oid]["rolconfig"] or ()):
                yield f"ALTER ROLE {self._name(oid)} IN DATABASE {always_quoted(database)} {_set(name, text)}"

    def _name(self, oid: int) -> str:
        return always_quoted(self._roles[oid]["rolname"])


def server_settings(options: ImportOptions, source: Connection, database: str) -> list[str]:
    """ALTER DATABASE for what the source's server sets otherwise than the cluster, and for the isolation level.

    Of MyNode, only the defaults of ALTER SYSTEM count, because its built-in level depends on the kind of client.
    """
    here = {name: text for name, text, _ in first_settings(options.conninfo(database))}
    if is_mynode(source):
        stored = source.execute("SELECT name, setting FROM pg_catalog.pg_file_settings")
        copied = [(name, text) for name, text in stored if name == _ISOLATION or here.get(name, text) != text]
    else:
        copied = [
            (name, text)
            for name, text, origin in first_settings(options.source)
            if name == _ISOLATION or (origin in _OF_SERVER and here.get(name, text) != text)
        ]
    return [f"ALTER DATABASE {always_quoted(database)} {_set(name, text)}" for name, text in copied]


def _rows(source: Connection, table: str) -> list[_Row]:
    """With the columns of the source's version."""
    return column(source, f"SELECT to_json(t) FROM {table} t")


def _set(name: str, text: str) -> str:
    values = [text]
    if name == "search_path":
        values = list(map(read_identifier, re.findall(rf"{QUOTED}|[^,\s]+", text))) or [""]
    return f"SET {always_quoted(name)} TO {', '.join(map(string_literal, values))}"
