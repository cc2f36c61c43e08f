"""Executes GRANT and REVOKE of privileges, ALTER DEFAULT PRIVILEGES, OWNER TO, and REASSIGN and DROP OWNED."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace
from typing import Final

from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import (
    DependentObjectsError,
    FeatureNotSupportedError,
    InsufficientPrivilegeError,
    InvalidGrantError,
    InvalidSchemaNameError,
    UndefinedTableError,
)
from mynode.relation.acl import Acl, Grants, for_new_owner, roles_in, without_roles
from mynode.relation.catalog import mark_access_changed, put_additions, put_object, put_publications
from mynode.relation.databases import move_old_defaults
from mynode.relation.names import name_of
from mynode.relation.roles import (
    CREATE,
    EXECUTE,
    OF_KINDS,
    OWNERSHIP,
    SUPERUSER,
    SUPERUSER_ID,
    USAGE,
    DefaultGrants,
    Role,
)
from mynode.relation.routines import USUAL_GRANTS
from mynode.relation.schema import Database, Schema, Sequence, Table, View
from mynode.sql.binding.names import VIRTUAL_SCHEMAS, TableNames, use_types
from mynode.sql.binding.privileges import (
    OF_TYPES,
    Need,
    Needs,
    Object,
    access_of,
    current_role,
    database_named,
    denied,
    has_privilege,
    is_member,
    kind_of,
    objects_in,
    rights_among,
    role_named,
)
from mynode.sql.binding.scope import ColumnIds
from mynode.sql.catalog.tables import system_table
from mynode.sql.ddl.grants import Granting
from mynode.sql.ddl.role_changes import change_role, revoke_granted_by
from mynode.sql.execution.context import Execute, ExecutionContext, without_rows
from mynode.sql.plan.result import Completion, Notice
from mynode.sql.schema.types import find_type
from mynode.sql.syntax import ast
lazy from mynode.relation.subscriptions import reassign_subscriptions
lazy from mynode.sql.large_objects import api as large_objects
lazy from mynode.sql.routines import api as routines

_FUTURE: Final = {"TABLE": "r", "SCHEMA": "n", "SEQUENCE": "S", "FUNCTION": "f", "ROUTINE": "f", "LARGE OBJECT": "L"}
_WITH_PRIVILEGES: Final = (*_FUTURE, "PROCEDURE", "DATABASE")


def change_access(statement: ast.AccessChange) -> Execute:
    """The function that executes the statement."""

    def run(context: ExecutionContext) -> Completion:
        if isinstance(statement, ast.RoleChange):
            return change_role(context, statement)
        if isinstance(statement, (ast.DefaultPrivileges, ast.ChangeOwned)):
            move_old_defaults(context.transaction)
        return _AccessChange(context).run(statement)

    return without_rows(run)


def _usual(kind: str, place: Schema | Database) -> Grants:
    """The default privileges that need no entry."""
    return USUAL_GRANTS if kind == "f" and isinstance(place, Database) else ()


def _default_acl(default: DefaultGrants, place: Schema | Database) -> Acl:
    return Acl(default.grants, default.creator, OF_KINDS[default.kind], has_owner=isinstance(place, Database))


class _AccessChange:
    """The execution of one statement."""

    def __init__(self, context: ExecutionContext) -> None:
        self._context = context
        self._transaction = context.transaction
        self._catalog = context.catalog()
        self._names = TableNames(self._catalog)
        self._me = current_role(self._catalog)

    def run(self, statement: ast.AccessChange) -> Completion:
        match statement:
            case ast.CommentOnDatabase(name, text):
                database = database_named(self._catalog, name.name, name.position)
                if not has_privilege(self._catalog, self._me, database, OWNERSHIP):
                    raise denied(database, OWNERSHIP)
                self._put(replace(database, comment=text))
                return Completion("COMMENT", -1)
            case ast.Grant():
                return Completion("REVOKE" if statement.revokes else "GRANT", -1, notices=self._grant(statement))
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
                ids = self._owners(roles, "drop")
                self._revoke_from(ids)
                revoke_granted_by(self._context, ids)
                routines.drop_owned(ids, self._context, cascade=statement.cascade)
                return Completion("DROP OWNED", -1)
            case ast.ChangeOwned(roles, owner) if owner is not None:
                self._reassign(self._owners(roles, "reassign"), self._member(owner).id)
                return Completion("REASSIGN OWNED", -1)
        raise AssertionError(f"not a change of access: {statement}")

    # --- GRANT and REVOKE ---------------------------------------------------------------------------------------------

    def _grant(self, statement: ast.Grant) -> tuple[Notice, ...]:
        if (kind := statement.objects.kind) not in _WITH_PRIVILEGES:
            raise FeatureNotSupportedError(f"privileges on {kind} are not supported", position=statement.position)
        granting = Granting(statement, self._catalog)
        self._refuse_system_objects(statement.objects)
        objects = list(self._objects(statement.objects, gives=not statement.revokes))
        if not objects and kind in ("FUNCTION", "PROCEDURE", "ROUTINE"):  # Built-in ones have no list to change.
            granting.letters(kind.lower(), EXECUTE)
        for name in statement.objects.names or () if kind == "LARGE OBJECT" else ():
            large_objects.change_grants(self._context, name.name, granting)
        for on in objects:
            pause_if_due()
            if not isinstance(on, (Schema, Database)) and (schema := self._catalog.schemas.get(on.schema)):
                Needs((Need(schema, USAGE),)).check(self._catalog)
            table = on.as_table if isinstance(on, View) else on
            slots = {each.name: each.slot for each in table.columns} if isinstance(table, Table) else None
            counted = access_of(on, self._catalog) if isinstance(on, Sequence) else on
            self._put(replace(on, grants=granting.changed(counted, kind_of(on), on.name, OF_TYPES[type(on)], slots)))
        return tuple(granting.warnings)

    def _refuse_system_objects(self, named: ast.GrantedObjects) -> None:
        names = named.names or ()
        schemas = [each.name for each in (names if named.kind == "SCHEMA" else named.schemas)]
        tables = (system_table(name, TableNames(self._catalog), ColumnIds()) for name in names if named.kind == "TABLE")
        if any(schema in VIRTUAL_SCHEMAS for schema in schemas) or any(tables):
            raise FeatureNotSupportedError(
                "the privileges on system schemas and tables cannot be changed",
                hint="Every role may read all but the passwords. A view or a SECURITY DEFINER function can lend those.",
            )

    def _set_defaults(self, statement: ast.DefaultPrivileges) -> None:
        grant = statement.grant
        if (kind := _FUTURE.get(grant.objects.kind)) is None:
            message = f"default privileges on {grant.objects.kind} are not supported"
            raise FeatureNotSupportedError(message, position=statement.position)
        if any(each.columns for each in grant.privileges):
            raise InvalidGrantError("default privileges cannot be set for columns")
        granting = Granting(grant, self._catalog)
        letters = granting.letters(grant.objects.kind.lower(), OF_KINDS[kind])
        places: list[Schema | Database] = [self._schema(name.name, name.position) for name in grant.objects.schemas]
        if places and kind in "nL":
            raise InvalidGrantError(f"cannot use IN SCHEMA clause when using GRANT/REVOKE ON {grant.objects.kind}S")
        creators = [self._member(name) for name in statement.creators] or [self._me]
        for place in places or [self._catalog.here]:
            defaults, usual = {(each.creator, each.kind): each for each in place.default_grants}, _usual(kind, place)
            for creator in creators:
                default = defaults.pop((creator.id, kind), DefaultGrants(creator.id, kind, usual))
                granting.apply(acl := _default_acl(default, place), letters, creator.id)
                acl.sort()
                if not acl.equals(usual):
                    defaults[creator.id, kind] = default._replace(grants=acl.stored())
            self._put(replace(place, default_grants=tuple(defaults.values())))

    # --- owners -------------------------------------------------------------------------------------------------------

    def _give(self, on: Object, owner: Role) -> None:
        """OWNER TO. The new owner must be able to create such an object, as in PostgreSQL."""
        counted = access_of(on, self._catalog) if isinstance(on, Sequence) else on
        if not has_privilege(self._catalog, self._me, counted, OWNERSHIP):
            raise denied(on, OWNERSHIP)
        if counted.owner == owner.id:
            return
        if isinstance(on, Sequence) and on.belongs_to is not None:
            raise FeatureNotSupportedError(
                f'cannot change owner of sequence "{on.name}"',
                detail=f'Sequence "{on.name}" is linked to table "{name_of(on.belongs_to[0])}".',
            )
        where = self._catalog.schemas[on.schema] if isinstance(on, (Table, View, Sequence)) else self._catalog.here
        self._check_new_owner(owner, where)
        for each in (on, *(self._catalog.owned_by([on.key]) if isinstance(on, Table) else ())):
            self._put(replace(each, owner=owner.id, grants=for_new_owner(each, owner.id)))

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
        given = [replace(each, owner=new) if each.owner in old else each for each in self._catalog.publications]
        put_publications(self._transaction, given)
        if self._catalog.internal_tables:
            large_objects.change_owned(self._context, old, new)
        reassign_subscriptions(self._transaction, old, new)
        for on in self._everything():
            counted = access_of(on, self._catalog) if isinstance(on, Sequence) else on
            is_given = not old.isdisjoint((on.owner, counted.owner))
            changed = replace(on, owner=new, grants=for_new_owner(on, new)) if is_given else on
            if isinstance(changed, Schema):
                types = tuple(replace(type_, owner=new) if type_.owner in old else type_ for type_ in changed.types)
                changed = replace(changed, types=types)
            if changed != on:
                self._put(changed)

    def _everything(self) -> Iterable[Object]:
        """The objects of this database, and all databases."""
        others = (each for each in self._catalog.databases.values() if each.id != self._catalog.database)
        return with_pauses([*objects_in(self._catalog), *others])

    def _owners(self, names: Iterable[ast.Identifier], verb: str) -> set[int]:
        ids = {self._member(name).id for name in names}
        if SUPERUSER_ID in ids:
            raise DependentObjectsError(
                f"cannot {verb} objects owned by role {SUPERUSER} because they are required by the database system"
            )
        return ids

    def _member(self, name: ast.Identifier) -> Role:
        """Look up a role whose objects the current role may change. Raises `InsufficientPrivilegeError`."""
        role = role_named(self._catalog, name)
        if not is_member(self._catalog, self._me, role):
            raise InsufficientPrivilegeError(f'permission denied to change objects of role "{role.name}"')
        return role

    def _revoke_from(self, ids: set[int]) -> None:
        """Take the roles out of all privileges and policies."""
        has_rights = rights_among(self._catalog)
        if self._catalog.internal_tables:
            large_objects.change_owned(self._context, ids, None)
        for on in self._everything():
            changed = replace(on, grants=without_roles(on, OF_TYPES[type(on)], ids, has_rights))
            if isinstance(changed, Table):
                left = [replace(each, roles=tuple(sorted(set(each.roles) - ids))) for each in changed.policies]
                changed = replace(changed, policies=tuple(each for each in left if each.roles))
            if isinstance(changed, Schema) or (isinstance(changed, Database) and changed.id == self._catalog.database):
                changed = replace(changed, default_grants=tuple(self._defaults_without(changed, ids)))
            if changed != on:
                self._put(changed)

    def _defaults_without(self, place: Schema | Database, ids: set[int]) -> Iterator[DefaultGrants]:
        for default in place.default_grants:
            acl = _default_acl(default, place)
            for role in ids:
                acl.remove_role(role, rights_among(self._catalog))
            if default.creator not in ids and not acl.equals(_usual(default.kind, place)):
                yield default if ids.isdisjoint(roles_in(default.grants)) else default._replace(grants=acl.stored())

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
