"""Implements `mynode.sql.functions.catalog.CatalogFacts`, which describes the methods."""

from __future__ import annotations

from itertools import islice
from typing import Final

from mynode.base.sql_errors import InsufficientPrivilegeError, UndefinedColumnError, UndefinedTableError
from mynode.mvcc.transaction import Transaction
from mynode.relation.keys import ABOVE, index_prefix, row_prefix
from mynode.relation.names import SearchPath, search_path
from mynode.relation.schema import Index, Sequence, Table, View
from mynode.sql.binding.late import routines
from mynode.sql.catalog.asked_privileges import has_any_privilege
from mynode.sql.catalog.definitions import (
    check_condition_text,
    check_definition,
    constraint_definition,
    index_definition,
    stored_text,
)
from mynode.sql.catalog.objects import CatalogObjects, Relation
from mynode.sql.catalog.system_tables import system_tables
from mynode.sql.catalog.tables import system_rows_with
from mynode.sql.catalog.types import format_type
from mynode.sql.catalog.user_types import domain_checks, user_types
from mynode.sql.catalog.view_definition import view_definition
from mynode.sql.syntax.keywords import quoted
from mynode.sql.syntax.tokens import IDENTIFIER, tokenize
from mynode.values.types import REGCLASS, REGNAMESPACE, REGPROC, REGPROCEDURE, REGROLE, REGTYPE, SqlType

_SAMPLED: Final = 32
_LONGEST_NAME: Final = 1_000
"""In characters, with the quotes and the name of the schema."""
_FUNCTIONS: Final = ("pg_catalog.pg_proc", 1)
_NAMED: Final = {REGNAMESPACE: ("pg_catalog.pg_namespace", 1), REGROLE: ("pg_catalog.pg_authid", 1)}
"""The system tables for objects that are not relations, and the ordinal of their names."""


class CatalogFacts:
    """Facts about objects in the catalog. Methods return None for an unknown oid."""

    __slots__ = ("_objects", "_transaction")

    def __init__(self, objects: CatalogObjects, transaction: Transaction) -> None:
        self._objects = objects
        self._transaction = transaction

    def schemas(self) -> SearchPath:
        return tuple(name for name in search_path() if name in self._objects.schemas)

    def format_type(self, oid: int, modifier: int | None) -> str:
        return self.name_of(REGTYPE, oid) or format_type(oid, modifier)

    def find(self, kind: SqlType, schema: str | None, name: str) -> int | None:
        """The oid of the object with this name. `kind` is REGCLASS for relations, REGROLE for roles, and so on."""
        if kind is REGCLASS:
            relation = self._objects.relation(schema, name)
            return None if relation is None else relation.oid
        if kind is REGTYPE:
            oids = {each.name: type_.oid for each, type_ in user_types(self._objects.catalog) if type_.name == name}
            return next(filter(None, map(oids.get, search_path() if schema is None else (schema,))), None)
        table, ordinal = _NAMED.get(kind, _FUNCTIONS)
        found = system_rows_with(table, ordinal, name, self._objects)
        return int(str(found[0][0])) if found else None

    def name_of(self, kind: SqlType, oid: int) -> str | None:
        """The name of an object, as SQL writes it. The inverse of `find`."""
        if kind in (REGPROC, REGPROCEDURE, REGTYPE) and (text := self.about_routine(kind.name, oid)):
            return text
        if kind is REGCLASS:
            relation = self._objects.relations.get(oid)
            if relation is None:
                return None
            name = quoted(relation.name)
            return name if self._objects.is_visible(relation) else f"{quoted(relation.schema)}.{name}"
        if kind is REGTYPE:
            for schema, type_ in user_types(self._objects.catalog):
                if oid == type_.oid or (oid == type_.type.array_oid and not type_.is_domain):
                    prefix = "" if schema.name in search_path() else f"{quoted(schema.name)}."
                    return prefix + quoted(type_.name) + ("" if oid == type_.oid else "[]")
            return None
        table, ordinal = _NAMED.get(kind, _FUNCTIONS)
        found = system_rows_with(table, 0, oid, self._objects)
        return quoted(str(found[0][ordinal])) if found else None

    def about_routine(self, what: str, oid: int, *, pretty: bool = False) -> str | None:
        return routines.described(what, oid, self._objects, pretty=pretty) if self._objects.catalog.routines else None

    def routine_oid(self, text: str) -> int | None:
        return routines.routine_oid(text, self._objects.catalog) if self._objects.catalog.routines else None

    def is_visible_function(self, oid: int) -> bool:
        return not self._objects.catalog.routines or routines.is_visible_routine(oid, self._objects.catalog)

    def is_visible(self, oid: int) -> bool | None:
        relation = self._objects.relations.get(oid)
        return None if relation is None else self._objects.is_visible(relation)

    def constraint_definition(self, oid: int, *, pretty: bool) -> str | None:
        constraint = self._objects.constraints.get(oid)
        if constraint is not None:
            return constraint_definition(constraint, pretty=pretty)
        found = domain_checks(self._objects).get(oid)
        return None if found is None else check_definition(found[2], found[1], pretty=pretty)

    def index_definition(self, oid: int, column: int, *, pretty: bool) -> str | None:
        relation = self._objects.relations.get(oid)
        if relation is None or relation.index is None or not isinstance(relation.of, Table):
            return None
        return index_definition(relation, column, pretty=pretty)

    def expression(self, text: str, table: int, *, pretty: bool) -> str | None:
        relation = self._objects.relations.get(table)
        if relation is not None:
            return stored_text(text, relation.of if isinstance(relation.of, Table) else None, pretty=pretty)
        for _, domain, check in domain_checks(self._objects).values() if not table else ():
            if check.condition == text:
                return check_condition_text(check, domain, pretty=pretty)
        return None if table else stored_text(text, None, pretty=pretty)

    def view_definition(self, oid: int, *, pretty: bool) -> str | None:
        relation = self._objects.relations.get(oid)
        if relation is None or not isinstance(relation.of, View):
            return None
        return view_definition(relation.of, self._objects.catalog, pretty=pretty)

    def function(self, oid: int) -> tuple[str, str] | None:
        found = system_rows_with("pg_catalog.pg_proc", 0, oid, self._objects)
        if not found:
            return None
        ordinals = {
            column.name: ordinal for ordinal, column in enumerate(system_tables()["pg_catalog.pg_proc"].columns)
        }
        types, result, returns_set = (found[0][ordinals[name]] for name in ("proargtypes", "prorettype", "proretset"))
        arguments = ", ".join(
            format_type(int(str(type_)), None) for type_ in (types if isinstance(types, tuple) else ())
        )
        return arguments, ("SETOF " if returns_set else "") + format_type(int(str(result)), None)

    def sequence_of(self, table: str, column: str) -> str | None:
        relation = self._relation(table)
        if relation is None or not isinstance(relation.of, Table):
            raise UndefinedTableError(f'relation "{table}" does not exist')
        ordinal = relation.of.ordinal_of(column)
        if ordinal is None:
            raise UndefinedColumnError(f'column "{column}" of relation "{relation.name}" does not exist')
        owner = (relation.of.key, relation.of.columns[ordinal].slot)
        owned = [sequence for sequence in self._objects.catalog.sequences.values() if sequence.belongs_to == owner]
        return f"{quoted(owned[0].schema)}.{quoted(owned[0].name)}" if owned else None

    def sequence(self, oid: int, privileges: str) -> Sequence | None:
        relation = self._objects.relations.get(oid)
        if relation is None or not isinstance(relation.of, Sequence):
            return None
        if not self.has_privilege("schema", None, relation.of.schema, "USAGE"):
            raise InsufficientPrivilegeError(f"permission denied for schema {relation.of.schema}")
        if not self.has_privilege("sequence", None, oid, privileges):
            raise InsufficientPrivilegeError(f"permission denied for sequence {relation.name}")
        return relation.of

    def role_name(self, oid: int) -> str:
        return self._objects.role_name(oid)

    def has_privilege(self, kind: str, user: int | str | None, named: int | str, privileges: str) -> bool | None:
        privileges = privileges[:_LONGEST_NAME]
        named = named[:_LONGEST_NAME] if isinstance(named, str) else named
        user = user[:_LONGEST_NAME] if isinstance(user, str) else user
        if kind == "function" and isinstance(named, str):
            named = self.routine_oid(named) or 0
        if kind not in ("table", "sequence"):
            return has_any_privilege(self._objects, kind, user, named, privileges)
        relation = self._relation(named) if isinstance(named, str) else self._objects.relations.get(named)
        if relation is None and isinstance(named, str):
            raise UndefinedTableError(f'relation "{named}" does not exist')
        return has_any_privilege(self._objects, kind, user, relation, privileges)

    def relation_oid(self, name: str) -> int | None:
        relation = self._relation(name)
        return None if relation is None else relation.oid

    def _relation(self, name: str) -> Relation | None:
        """The relation for `name` or `schema.name`, which can be quoted."""
        if len(name) > _LONGEST_NAME:
            return None
        parts = [token.value for token in tokenize(name) if token.symbol == IDENTIFIER or token.symbol.isupper()]
        return self._objects.relation(parts[0] if len(parts) > 1 else None, parts[-1]) if parts else None

    def comment(self, oid: int, catalog: str | None, part: int) -> str | None:
        owner = None if catalog is None else self._objects.relation(None, catalog)
        if catalog is not None and owner is None:
            return None
        for _, class_oid, number, text in system_rows_with("pg_catalog.pg_description", 0, oid, self._objects):
            if number == part and (owner is None or class_oid == owner.oid):
                return str(text)
        return None

    def size_bytes(self, oid: int, *, with_indexes: bool) -> int | None:
        relation = self._objects.relations.get(oid)
        if relation is None:
            return None
        table = relation.of
        if not isinstance(table, Table):
            return 0
        if isinstance(relation.index, Index):
            return self._size(index_prefix(table.id, relation.index.id))
        prefixes = [row_prefix(table.id)]
        if with_indexes:
            prefixes += [index_prefix(table.id, index.id) for index in table.indexes]
        return sum(map(self._size, prefixes))

    def _size(self, prefix: bytes) -> int:
        """The approximate size in bytes of the records with this prefix, extrapolated from the first few."""
        view = self._transaction.view
        sample = list(islice(view.scan(prefix, prefix + ABOVE), _SAMPLED))
        if not sample:
            return 0
        bytes_per_record = sum(len(key) + len(value) for key, value in sample) / len(sample)
        return int(bytes_per_record * max(len(sample), view.tree.estimated_count(prefix, prefix + ABOVE)))
