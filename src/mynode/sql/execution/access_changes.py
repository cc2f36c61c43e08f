"""Executes GRANT and REVOKE of privileges, ALTER DEFAULT PRIVILEGES, OWNER TO, and REASSIGN and DROP OWNED."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from dataclasses import replace
from typing import Final, TypeAlias

from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import (
    DependentObjectsError,
    FeatureNotSupportedError,
    InsufficientPrivilegeError,
    InvalidGrantError,
    InvalidSchemaNameError,
    UndefinedTableError,
)
from mynode.relation.catalog import mark_access_changed, put_additions, put_object
from mynode.relation.databases import move_old_defaults
from mynode.relation.roles import (
    CREATE,
    EVERYBODY,
    EXECUTE,
    OF_DATABASES,
    OF_LARGE_OBJECTS,
    OF_SCHEMAS,
    OF_SEQUENCES,
    OF_TABLES,
    OWNERSHIP,
    PRIVILEGES,
    DefaultGrants,
    Grant,
    Role,
    with_grant,
    without_grant,
)
from mynode.relation.routines import USUAL_GRANTS
from mynode.relation.schema import Database, Schema, Sequence, Table, View
from mynode.sql.binding.late import large_objects, routines
from mynode.sql.binding.names import TableNames, use_types
from mynode.sql.binding.privileges import (
    Needs,
    Object,
    access_of,
    current_role,
    database_named,
    denied,
    has_privilege,
    is_member,
    objects_in,
    role_named,
)
from mynode.sql.execution.context import Execute, ExecutionContext, without_rows
from mynode.sql.execution.role_changes import change_role
from mynode.sql.plan.result import Completion, Notice
from mynode.sql.schema.types import find_type
from mynode.sql.syntax import ast

_LETTERS: Final = {name.lower(): letter for letter, name in PRIVILEGES.items()} | {"temp": "T"}
_ROUTINES: Final = ("FUNCTION", "PROCEDURE", "ROUTINE")
_OF_KINDS: Final = {
    "TABLE": OF_TABLES,
    "SCHEMA": OF_SCHEMAS,
    "DATABASE": OF_DATABASES,
    "SEQUENCE": OF_SEQUENCES,
    "LARGE OBJECT": OF_LARGE_OBJECTS,
    **dict.fromkeys(_ROUTINES, EXECUTE),
}
_FUTURE: Final = {"TABLE": "r", "SCHEMA": "n", "SEQUENCE": "S", "FUNCTION": "f", "ROUTINE": "f"}
_Change: TypeAlias = Callable[[tuple[Grant, ...]], tuple[Grant, ...]]


def change_access(statement: ast.AccessChange) -> Execute:
    """The function that executes the statement."""

    def run(context: ExecutionContext) -> Completion:
        if isinstance(statement, ast.RoleChange):
            return change_role(context, statement)
        if isinstance(statement, (ast.DefaultPrivileges, ast.ChangeOwned)):
            move_old_defaults(context.transaction)
        return _AccessChange(context).run(statement)

    return without_rows(run)


def _replaces_usual(default: DefaultGrants, place: Schema | Database) -> bool:
    """Whether the entry matters even without grants; see `DefaultGrants`."""
    return default.kind == "f" and isinstance(place, Database)


def _without(grants: tuple[Grant, ...], roles: set[int]) -> tuple[Grant, ...]:
    return tuple(grant for grant in grants if grant.role not in roles)


class _AccessChange:
    """The execution of one statement."""

    def __init__(self, context: ExecutionContext) -> None:
        self._context = context
        self._transaction = context.transaction
        self._catalog = context.catalog()
        self._names = TableNames(self._catalog)
        self._me = current_role(self._catalog)

    def run(self, statement: ast.Grant | ast.DefaultPrivileges | ast.ChangeOwner | ast.ChangeOwned) -> Completion:
        match statement:
            case ast.Grant():
                self._grant(statement)
                return Completion("REVOKE" if statement.revokes else "GRANT", -1)
            case ast.DefaultPrivileges():
                self._set_defaults(statement)
                return Completion("ALTER DEFAULT PRIVILEGES", -1)
            case ast.ChangeOwner("TYPE" | "DOMAIN" as kind, name, owner):
                self._give_type(name, role_named(self._catalog, owner), only_domain=kind == "DOMAIN")
                return Completion(f"ALTER {kind}", -1)
            case ast.ChangeOwner("LARGE OBJECT", name, owner):
                large_objects.change_owner(self._context, name.name, role_named(self._catalog, owner))
                return Completion("ALTER LARGE OBJECT", -1)
            case ast.ChangeOwner(kind, name, if_exists=True) if not self._names.has(name) and not self._names.sequence(
                name
            ):
                return Completion(f"ALTER {kind}", -1, notices=(Notice(f'relation "{name}" does not exist, skipping'),))
            case ast.ChangeOwner(kind, name, owner):
                for on in self._objects(ast.GrantedObjects(kind, (name,))):
                    self._give(on, role_named(self._catalog, owner))
                return Completion(f"ALTER {kind}", -1)
            case ast.ChangeOwned(roles, None):
                self._drop_owned([self._member(name) for name in roles])
                return Completion("DROP OWNED", -1)
            case ast.ChangeOwned(roles, owner) if owner is not None:
                old = {self._member(name).id for name in roles}
                new = self._member(owner)
                self._reassign(old, new.id)
                return Completion("REASSIGN OWNED", -1)
        raise AssertionError(f"not a change of access: {statement}")

    # --- GRANT and REVOKE ---------------------------------------------------------------------------------------------

    def _grant(self, statement: ast.Grant) -> None:
        change = self._change(statement)
        if statement.objects.kind == "LARGE OBJECT":
            for name in statement.objects.names or ():
                large_objects.change_grants(self._context, name.name, self._letters(statement), change)
            return
        for on in self._objects(statement.objects, gives=not statement.revokes):
            pause_if_due()
            for letter in self._letters(statement):
                if not self._may(on, letter):
                    raise denied(on, letter)
            self._put(replace(on, grants=change(on.grants)))

    def _letters(self, statement: ast.Grant) -> str:
        kind = statement.objects.kind
        possible = _OF_KINDS.get(kind)
        if possible is None:
            raise FeatureNotSupportedError(f"privileges on {kind} are not supported", position=statement.position)
        if statement.privileges is None:
            return possible
        found = ""
        for name in statement.privileges:
            letter = _LETTERS.get(name.name)
            if letter is None or letter not in possible:
                raise InvalidGrantError(
                    f"invalid privilege type {name.name.upper()} for {kind.lower()}", position=name.position
                )
            found += letter
        return found

    def _change(self, statement: ast.Grant) -> _Change:
        """What the statement does to the grants of an object."""
        letters, option = self._letters(statement), statement.grant_option
        ids = [EVERYBODY if name.name == "public" else role_named(self._catalog, name).id for name in statement.roles]

        def change(grants: tuple[Grant, ...]) -> tuple[Grant, ...]:
            for role in ids:
                if statement.revokes:
                    grants = without_grant(grants, role, letters, only_option=option)
                else:
                    grants = with_grant(grants, role, letters, may_pass_on=option)
            return grants

        return change

    def _set_defaults(self, statement: ast.DefaultPrivileges) -> None:
        grant = statement.grant
        change, kind = self._change(grant), _FUTURE.get(grant.objects.kind)
        if kind is None:
            raise FeatureNotSupportedError("databases have no default privileges", position=statement.position)
        places: list[Schema | Database] = [self._schema(name.name, name.position) for name in grant.objects.schemas]
        if places and kind == "n":
            raise InvalidGrantError("cannot use IN SCHEMA clause when using GRANT/REVOKE ON SCHEMAS")
        creators = [self._member(name) for name in statement.creators] or [self._me]
        for place in places or [self._catalog.here]:
            usual = USUAL_GRANTS if kind == "f" and isinstance(place, Database) else ()
            defaults = {(each.creator, each.kind): each for each in place.default_grants}
            for creator in creators:
                before = defaults.pop((creator.id, kind), None)
                grants = change(usual if before is None else before.grants)
                if grants != usual:
                    defaults[creator.id, kind] = DefaultGrants(creator.id, kind, grants)
            self._put(replace(place, default_grants=tuple(defaults.values())))

    # --- owners -------------------------------------------------------------------------------------------------------

    def _give(self, on: Object, owner: Role) -> None:
        """OWNER TO. The new owner must be able to create such an object, as in PostgreSQL."""
        if not self._may(on, OWNERSHIP):
            raise denied(on, OWNERSHIP)
        where = self._catalog.schemas[on.schema] if isinstance(on, (Table, View, Sequence)) else self._catalog.here
        self._check_new_owner(owner, where)
        self._put(replace(on, owner=owner.id))

    def _give_type(self, name: ast.TableName, owner: Role, *, only_domain: bool) -> None:
        use_types(self._catalog)
        schema, type_ = find_type(name, self._names, only_domain=only_domain)
        Needs(tuple(self._names.needs.values())).check(self._catalog)
        self._check_new_owner(owner, schema)
        types = tuple(replace(each, owner=owner.id) if each is type_ else each for each in schema.types)
        self._put(replace(schema, types=types))

    def _check_new_owner(self, owner: Role, where: Schema | Database) -> None:
        if not is_member(self._catalog, self._me, owner, by_set_role=True):
            raise InsufficientPrivilegeError(f'must be able to SET ROLE "{owner.name}"')
        if not (self._me.is_superuser or has_privilege(self._catalog, owner, where, CREATE)):
            raise denied(where, CREATE)

    def _reassign(self, old: set[int], new: int) -> None:
        additions = self._catalog.additions.changed(
            lambda each: replace(each, owner=new) if each.owner in old else each
        )
        put_additions(self._transaction, additions)
        if self._catalog.internal_tables:
            large_objects.change_owned(self._context, old, new)
        for on in list(objects_in(self._catalog)):
            pause_if_due()
            changed = replace(on, owner=new) if on.owner in old else on
            if isinstance(changed, Schema):
                types = tuple(replace(type_, owner=new) if type_.owner in old else type_ for type_ in changed.types)
                changed = replace(changed, types=types)
            if changed != on:
                self._put(changed)

    def _may(self, on: Object, privilege: str) -> bool:
        """Whether the current role may give this privilege to others."""
        counted = access_of(on, self._catalog) if isinstance(on, Sequence) else on
        return has_privilege(self._catalog, self._me, counted, privilege, may_pass_on=True)

    def _member(self, name: ast.Identifier) -> Role:
        """Look up a role whose objects the current role may change. Raises `InsufficientPrivilegeError`."""
        role = role_named(self._catalog, name)
        if not is_member(self._catalog, self._me, role):
            raise InsufficientPrivilegeError(f'permission denied to change objects of role "{role.name}"')
        return role

    def _drop_owned(self, roles: Iterable[Role]) -> None:
        ids = {role.id for role in roles}
        objects = list(objects_in(self._catalog))
        owned = next((on for on in objects if on.owner in ids), None)
        if owned is not None:
            raise DependentObjectsError(
                f"DROP OWNED only revokes privileges, but the role owns {owned.name}",
                hint="Drop what the role owns, or REASSIGN OWNED first.",
            )
        if self._catalog.internal_tables:
            large_objects.change_owned(self._context, ids, None)
        for on in objects:
            pause_if_due()
            changed = replace(on, grants=_without(on.grants, ids))
            if isinstance(changed, Table):
                left = [replace(each, roles=tuple(sorted(set(each.roles) - ids))) for each in changed.policies]
                changed = replace(changed, policies=tuple(each for each in left if each.roles))
            if isinstance(changed, (Schema, Database)):
                defaults = [each._replace(grants=_without(each.grants, ids)) for each in changed.default_grants]
                kept = tuple(
                    each
                    for each in defaults
                    if (each.grants or _replaces_usual(each, changed)) and each.creator not in ids
                )
                changed = replace(changed, default_grants=kept)
            if changed != on:
                self._put(changed)

    # --- objects ------------------------------------------------------------------------------------------------------

    def _objects(self, named: ast.GrantedObjects, *, gives: bool = False) -> Iterator[Object]:
        """The objects that a statement names."""
        if named.routines is not None:
            yield from routines.named_in_grant(named.routines, self._catalog, gives=gives)
        if named.names is None:
            schemas = {self._schema(schema.name, schema.position).name for schema in named.schemas}
            for routine in self._catalog.routines.values():
                if routine.schema in schemas and routine.is_a(named.kind.lower()):
                    yield routine
            if named.kind == "TABLE":
                yield from [on for on in self._catalog.relations() if on.schema in schemas and type(on) is not Sequence]
            if named.kind == "SEQUENCE":
                sequences = self._catalog.sequences.values()
                yield from [on for on in sequences if on.schema in schemas]
            return
        for name in dict.fromkeys(named.names):
            match named.kind:
                case "TABLE" | "VIEW":
                    yield self._names.view(name) or self._names.sequence(name) or self._names.find_stored(name)
                case "SEQUENCE":
                    sequence = self._names.sequence(name)
                    if sequence is None:
                        raise UndefinedTableError(f'relation "{name}" does not exist', position=name.position)
                    yield sequence
                case "SCHEMA":
                    yield self._schema(name.name, name.position)
                case "DATABASE":
                    yield database_named(self._catalog, name.name, name.position)

    def _schema(self, name: str, position: int) -> Schema:
        found = self._catalog.schemas.get(name)
        if found is None:
            raise InvalidSchemaNameError(f'schema "{name}" does not exist', position=position)
        return found

    def _put(self, on: Object) -> None:
        put_object(self._transaction, on)
        if isinstance(on, (Schema, Sequence)):
            mark_access_changed(self._transaction)
