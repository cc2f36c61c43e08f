"""Runs the statements about extensions, collations and text search objects. Names are looked up at run time."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from mynode.base.sql_errors import (
    DependentObjectsError,
    DuplicateObjectError,
    FeatureNotSupportedError,
    InsufficientPrivilegeError,
    UndefinedObjectError,
)
from mynode.relation.catalog import FIRST_OID, new_id, put_additions
from mynode.relation.extensions import Added, Collation, Configuration, Dictionary, Extension
from mynode.relation.keys import additions_key
from mynode.relation.names import TEMPORARY, is_temporary
from mynode.relation.roles import CREATE
from mynode.relation.schema import NO_ID
from mynode.sql import plan
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.privileges import Needs, current_role, is_member, role_named
from mynode.sql.collations.objects import look_up as collation_named
from mynode.sql.execution.context import ExecutionContext, without_rows
from mynode.sql.extensions import collations, search_objects, syntax
from mynode.sql.extensions.available import AVAILABLE, PLPGSQL, extensions_of
from mynode.sql.extensions.dependents import described, drop, replace_objects
from mynode.sql.plan.result import Completion
from mynode.sql.syntax import ast
from mynode.sql.text_search.objects import BUILT_IN, UNACCENT_OID, configurations, dictionaries, look_up


def plan_statement(text: str) -> plan.Compiled:
    """The plan of an `ast.ExtensionStatement`."""
    statement = syntax.parse_statement_text(text)

    def run(context: ExecutionContext) -> Completion:
        context.transaction.check_writable(statement.tag)
        definition = _Definition(statement, context)
        definition.run()
        return Completion(statement.tag, -1, notices=tuple(definition.tables.notices))

    return plan.Compiled(without_rows(run))


class _Definition:
    """One execution of a statement."""

    def __init__(self, statement: syntax.Statement, context: ExecutionContext) -> None:
        self._statement = statement
        self._context = context
        self.tables = TableNames(context.unrecorded_catalog())
        self._additions = self.tables.catalog.additions
        self._me = current_role(self.tables.catalog)
        context.transaction.get(additions_key(context.transaction.database))

    def run(self) -> None:
        statement, name = self._statement, self._statement.names[0]
        match statement.action:
            case syntax.CreateExtension() as action:
                self._create_extension(name, action)
            case syntax.Define() as action if statement.kind == syntax.COLLATION:
                self._create_collation(name, action)
            case syntax.Define(options) if statement.verb == "CREATE":
                self._create_search_object(name, options)
            case syntax.Drop(if_exists, cascade):
                dropped = [self._own(each) for each in statement.names if not (if_exists and self._skips(each))]
                drop(dropped, self.tables, self._context, cascade=cascade)
            case syntax.Change(fields) if self._find(name) is PLPGSQL and "schema" not in fields:
                pass  # Old dumps repeat its comment.
            case action:
                old = self._own(name)
                replace_objects({old.id: self._changed(old, action)}, self._context)

    def _find(self, name: ast.TableName) -> Added | None:
        if self._statement.kind == syntax.EXTENSION:
            return next((each for each in extensions_of(self._additions) if each.name == name.name), None)
        if self._statement.kind == syntax.COLLATION:
            return collation_named(self._additions, ast.CollationName(name.schema, name.name, name.position))
        if self._statement.kind == syntax.CONFIGURATION:
            return look_up(configurations(self._additions), name.schema, name.name)
        return look_up(dictionaries(self._additions), name.schema, name.name)

    def _skips(self, name: ast.TableName) -> bool:
        if is_missing := self._find(name) is None:
            self.tables.skip(f'{self._statement.kind} "{name}" does not exist')
        return is_missing

    def _own(self, name: ast.TableName) -> Added:
        """The object, if the current role may change it."""
        found = self._find(name)
        if found is None:
            raise UndefinedObjectError(f'{self._statement.kind} "{name}" does not exist', position=name.position)
        if found.id == UNACCENT_OID and self._statement.verb == "DROP":
            raise DependentObjectsError(f"cannot drop {described(found)} because extension unaccent requires it")
        if found not in self._additions.all():
            hint = None if found is PLPGSQL else "Create a copy, and change that."
            raise FeatureNotSupportedError(f"the built-in {described(found)} cannot be changed", hint=hint)
        owner = next(role for role in self.tables.catalog.roles.values() if role.id == found.owner)
        if not is_member(self.tables.catalog, self._me, owner):
            raise InsufficientPrivilegeError(f"must be owner of {self._statement.kind} {found.name}")
        return found

    def _schema(self, name: ast.TableName) -> str:
        """The schema for an object. An extension can be in `pg_catalog`, and needs no privilege on its schema."""
        is_extension = self._statement.kind == syntax.EXTENSION
        schema = BUILT_IN if is_extension and name.schema == BUILT_IN else self.tables.schema_for(name)
        if schema == TEMPORARY or is_temporary(schema):
            raise FeatureNotSupportedError(f"a temporary {self._statement.kind} is not supported")
        if is_extension:
            self.tables.needs.clear()
            self.tables.need(CREATE, self.tables.catalog.here)
        Needs(tuple(self.tables.needs.values())).check(self.tables.catalog)
        return schema

    def _new_id(self) -> int:
        return FIRST_OID + new_id(self._context.transaction)

    def _create_extension(self, name: ast.TableName, action: syntax.CreateExtension) -> None:
        if name.name not in AVAILABLE:
            raise FeatureNotSupportedError(
                f'extension "{name.name}" is not available',
                position=name.position,
                hint=f"The available extensions are {', '.join(AVAILABLE)}.",
            )
        if self._find(name) is not None:
            if not action.if_not_exists:
                raise DuplicateObjectError(f'extension "{name.name}" already exists')
            self.tables.skip(f'extension "{name.name}" already exists', DuplicateObjectError.sqlstate)
            return
        schema = self._schema(replace(name, schema=action.schema))
        new = Extension(self._new_id(), schema, name.name, self._me.id, AVAILABLE[name.name][1])
        self._add(extensions=(*self._additions.extensions, new))

    def _create_search_object(self, name: ast.TableName, options: tuple[syntax.Option, ...]) -> None:
        schema, additions = self._schema(name), self._additions
        self._check_free(schema, name.name)
        if self._statement.kind == syntax.CONFIGURATION:
            mapping = search_objects.first_mapping(options, additions)
            configuration = Configuration(self._new_id(), schema, name.name, mapping, self._me.id)
            self._add(configurations=(*additions.configurations, configuration))
        else:
            template = search_objects.template_of(options, additions)
            draft = Dictionary(self._new_id(), schema, name.name, template, owner=self._me.id)
            others = [option for option in options if option[0] != "template"]
            self._add(dictionaries=(*additions.dictionaries, search_objects.with_options(draft, others)))

    def _create_collation(self, name: ast.TableName, action: syntax.Define) -> None:
        schema = self._schema(name)
        new = collations.defined(Collation(NO_ID, schema, name.name, owner=self._me.id), action.options)
        if action.if_not_exists and self._find(ast.TableName(schema, name.name, 0)) is not None:
            self.tables.skip(f'collation "{name.name}" already exists', DuplicateObjectError.sqlstate)
            return
        self._check_free(schema, name.name)
        self._add(collations=(*self._additions.collations, replace(new, id=self._new_id())))

    def _add(self, **objects: Any) -> None:
        put_additions(self._context.transaction, replace(self._additions, **objects))
        replace_objects({}, self._context)

    def _check_free(self, schema: str, name: str) -> None:
        if self._find(ast.TableName(schema, name, 0)) is not None:
            raise DuplicateObjectError(f'{self._statement.kind} "{name}" already exists in schema "{schema}"')

    def _changed(self, old: Any, action: object) -> Added:
        new: Added = old
        match action:
            case syntax.Define(options):
                new = search_objects.with_options(old, options)
            case syntax.Mapping():
                new = search_objects.with_mapping(old, action, self.tables)
            case syntax.ChangeOwner(name):
                role = role_named(self.tables.catalog, name)
                if not is_member(self.tables.catalog, self._me, role, by_set_role=True):
                    raise InsufficientPrivilegeError(f'must be able to SET ROLE "{role.name}"')
                new = replace(old, owner=role.id)
            case syntax.Change(fields):
                new = replace(old, **fields)
                if (new.schema, new.name) != (old.schema, old.name):
                    new = replace(new, schema=self._schema(ast.TableName(new.schema, new.name, 0)))
                    if not isinstance(new, Extension):
                        self._check_free(new.schema, new.name)
        return new
