"""Finds the tables and views that one statement names, and records what the statement needs of them."""

from __future__ import annotations

import difflib
from collections import abc
from collections.abc import Callable
from dataclasses import replace
from itertools import takewhile
from typing import Final

from mynode.base.sql_errors import (
    FeatureNotSupportedError,
    InvalidSchemaNameError,
    SqlError,
    UndefinedTableError,
    WrongObjectTypeError,
)
from mynode.mvcc.locks import Locks, Modes
from mynode.relation.acl import has_columns
from mynode.relation.catalog import Catalog
from mynode.relation.fates import counterpart
from mynode.relation.keys import row_prefix
from mynode.relation.names import (
    INTERNAL,
    RelationKey,
    SearchPath,
    creation_schema,
    full_path,
    is_own_temporary,
    is_temporary,
    name_of,
    real_schema,
    relation_key,
    schema_of,
    search_path,
)
from mynode.relation.names import TEMPORARY as PG_TEMP
from mynode.relation.roles import CREATE, DELETE, INSERT, TEMPORARY, TRUNCATE, UPDATE, USAGE
from mynode.relation.schema import NO_ID, Index, Schema, Sequence, Table, UserType, View
from mynode.sql.catalog.names import STATEMENT_VIEWS, VIRTUAL_SCHEMAS, note_searched, shown, use_types
from mynode.sql.catalog.older_rules import by_older_rules
from mynode.sql.catalog.privileges import Need, Object
from mynode.sql.catalog.system_names import listed_tables
from mynode.sql.plan.queries import QueryNode
from mynode.sql.runtime.result import Notice
from mynode.sql.syntax import ast
from mynode.sql.syntax.mentions import mentions_in

_OWN_SYSTEM_TABLES: Final = (
    "mynode_advice",
    "mynode_changes",
    "mynode_progress",
    "mynode_subscriptions",
    *STATEMENT_VIEWS,
)
_WRITING: Final = (INSERT, UPDATE, DELETE, TRUNCATE)


class TableNames:
    """Finds the tables and views of one statement, and records them.

    Attributes:
        may_name_ctid: or `xmin`. If so, scans also return the keys of their rows.
        only_defines: the plan only tells what a stored query means. It never runs, so it needs no policies.
        reader: in a view, the id of the role whose privileges and policies count; None for the current role.
        in_policies: the tables whose policies are being bound.
        past: see `ParsedStatement`.
        path: the schemas in which names without a schema are looked up.
        used: the tables found, by key. The plan depends on their definitions, even if the optimizer removes a table.
        used_views: the views found, by key.
        locked: the tables in which it looks for rows to change or to lock; see `LockNotes.intents`.
        skipping: those in which it skips locked rows.
        notices: notices for the client, sent when the statement is done.
        needs: the privileges that the statement needs, each once: the keys contain the objects' `id()`.
    """

    __slots__ = (
        "catalog",
        "in_policies",
        "locked",
        "may_name_ctid",
        "needs",
        "notices",
        "only_defines",
        "past",
        "path",
        "reader",
        "skipping",
        "used",
        "used_views",
    )

    def __init__(self, catalog: Catalog, *, only_defines: bool = False) -> None:
        self.catalog = catalog
        self.only_defines = only_defines
        use_types(catalog)
        self.may_name_ctid = only_defines
        self.path = catalog.visible(search_path())
        self.used: dict[RelationKey, Table] = {}
        self.used_views: dict[RelationKey, View] = {}
        self.locked: Locks = {}
        self.skipping: set[RelationKey] = set()
        self.notices: list[Notice] = []
        self.needs: dict[tuple[int, str, int | None, int | None], Need] = {}
        self.reader: int | None = None
        self.in_policies: tuple[RelationKey, ...] = ()
        self.past: Callable[..., QueryNode] | None = None

    def in_view(self, view: View, query: object) -> TableNames:
        """The names for the tree of a view's query, which needs the privileges of the view's owner."""
        inner = TableNames(self.catalog, only_defines=self.only_defines)
        inner.used, inner.used_views, inner.locked = self.used, self.used_views, self.locked
        if self.catalog.present is not None and self.catalog.hindsight is None:  # It has today's owner and options.
            view = counterpart(view, self.catalog.present) or view
        inner.needs, inner.reader = self.needs, None if view.is_invoker else view.owner
        inner.in_policies, inner.skipping = self.in_policies, self.skipping
        inner.may_name_ctid = mentions_in(query).row_versions
        inner.path = self.path
        return inner

    @property
    def may_have_policies(self) -> bool:
        """Whether row-level security can apply to any table of the statement."""
        return self.catalog.has_row_security and not self.only_defines

    def intend(self, modes: Modes, table: Table) -> None:
        """Note that the statement needs these modes on the table, even if it finds no rows there."""
        key = row_prefix(table.id)
        self.locked[key] = self.locked.get(key, 0) | modes

    def counts_columns(self, on: Table | View) -> bool:
        """Whether privileges on single columns can matter for this table."""
        return has_columns(on.grants) or self.catalog.present is not None

    def need(self, privilege: str, on: Object | UserType, column: int | None = None) -> None:
        """Note that the statement needs a privilege on an object or on a `Need.column`, and USAGE on its schema."""
        if column is not None and isinstance(on, (Table, View)) and not self.counts_columns(on):
            column = None
        is_written = privilege in _WRITING and not self.only_defines
        if is_written and isinstance(on, Table) and is_temporary(on.schema) and on.schema not in self.path:
            raise FeatureNotSupportedError("cannot access temporary tables of other sessions")
        self.needs[id(on), privilege, self.reader, column] = Need(on, privilege, self.reader, column)
        if isinstance(on, (Table, View, Sequence)) and on.schema in self.catalog.schemas:
            self.need(USAGE, self.catalog.schemas[on.schema])

    def key(self, name: ast.TableName, exists: Callable[[RelationKey], object] | None = None) -> RelationKey:
        """The key of the first relation on the search path that has this name; if there is none, where it would be.

        `exists` tells whether there is such a relation; by default, tables, views and sequences are searched.
        If a system table hides a user's relation, this is the system table's key, which the catalog does not have.
        """
        self._check_database(name)
        keys = _keys_of(name, self.path or ("",))
        key = keys[0] if len(keys) == 1 else next(filter(exists or self._has_rows, keys), keys[0])
        hiding = _system_table_before(key) if name.schema is None and not by_older_rules() else None
        return hiding if hiding is not None and self.catalog.has_relation(key) else key

    def _check_database(self, name: ast.TableName) -> None:
        """Raises `FeatureNotSupportedError` if the name has a database that is not the current one."""
        if name.database is not None and self.catalog.database_named(name.database) != self.catalog.here:
            raise FeatureNotSupportedError(
                f'cross-database references are not implemented: "{name.database}.{name}"', position=name.position
            )

    def _is_table_or_view(self, key: RelationKey) -> bool:
        return key in self.catalog.tables or key in self.catalog.views

    def _has_rows(self, key: RelationKey) -> bool:
        return self._is_table_or_view(key) or key in self.catalog.sequences

    def has(self, name: ast.TableName) -> bool:
        """Whether there is a table or view with this name."""
        return self._is_table_or_view(self.key(name))

    def schema_for(self, name: ast.TableName) -> str:
        """The schema in which CREATE puts a relation with this name. Raises as `check_schema` does."""
        self.check_schema(name)
        schema = real_schema(name.schema) if name.schema else creation_schema(self.path)
        if not schema:
            raise InvalidSchemaNameError("no schema has been selected to create in", position=name.position)
        self.need_create(schema)
        return schema

    def need_create(self, schema: str) -> None:
        """Note that the statement gives something a new name in this schema."""
        if schema in self.catalog.schemas and not is_own_temporary(schema):
            self.need(CREATE, self.catalog.schemas[schema])
        else:
            self.need(TEMPORARY, self.catalog.here)

    def record_for(self, name: ast.TableName) -> Schema:
        """Like `schema_for`, for a type, which is a part of its schema's record. A temporary schema may be new."""
        schema = self.schema_for(name)
        return self.catalog.schemas.get(schema) or Schema(NO_ID, schema)

    def schema_for_move(self, old: str, name: ast.TableName) -> str:
        """Like `schema_for`, for an object that leaves the schema `old`."""
        new = self.schema_for(name)
        if new != old and (new == PG_TEMP or is_temporary(new) or is_temporary(old)):
            raise FeatureNotSupportedError("cannot move objects into or out of temporary schemas")
        return new

    def find(self, name: ast.TableName) -> Table:
        """The table with this name. Raises `UndefinedTableError`, `WrongObjectTypeError` or as `look_up` does."""
        table = self.find_stored(name)
        if table.query is not None:
            raise WrongObjectTypeError(
                f'"{name.name}" is not a table', detail="It is a materialized view.", position=name.position
            )
        return table

    def find_stored(self, name: ast.TableName) -> Table:
        """Like `find`, for statements that also accept a materialized view."""
        table = self.look_up(name)
        if table is not None:
            return table
        if self.view(name) is not None:
            raise WrongObjectTypeError(f'"{name.name}" is not a table', position=name.position)
        if name.schema is None and (INTERNAL, name.name) in listed_tables():
            _refuse_virtual(replace(name, schema=INTERNAL))
        raise self.undefined(name)

    def undefined(self, name: ast.TableName) -> UndefinedTableError:
        """The error for a name that no relation has."""
        return UndefinedTableError(
            f'relation "{name}" does not exist', position=name.position, hint=self._similar(name.name)
        )

    def _similar(self, name: str) -> str | None:
        """A hint at the table or view that was probably meant, if there is one."""
        known = [*self.catalog.tables, *self.catalog.views]
        near = [shown(key) for key in sorted(known) if name_of(key) == name]
        near = near or difflib.get_close_matches(
            name, [name_of(key) for key in known if schema_of(key) in self.path], 1
        )
        return f'Perhaps you meant the table "{near[0]}".' if near else None

    def look_up(self, name: ast.TableName) -> Table | None:
        """The table with this name, or None. Raises `FeatureNotSupportedError` for a system table."""
        _refuse_virtual(name)
        key = self.key(name)
        if schema_of(key) in VIRTUAL_SCHEMAS:
            raise FeatureNotSupportedError(
                f"{schema_of(key)} can only be queried",
                position=name.position,
                hint=f'The system table "{name.name}" comes first on the search path. Add the schema of your own.',
            )
        table = self.catalog.tables.get(key)
        if table is not None:
            self.used[table.key] = table
        return table

    def known(self, key: RelationKey) -> Table:
        """A table that must exist, because another table's definition refers to it."""
        table = self.used[key] = self.catalog.tables[key]
        return table

    def sequence(self, name: ast.TableName) -> Sequence | None:
        """The sequence with this name, or None."""
        return self.catalog.sequences.get(self.key(name, self.catalog.has_relation))

    def index(self, name: ast.TableName) -> tuple[Table, Index] | None:
        """The index with this name, and its table. Primary keys are not included."""
        return self.catalog.index(self.key(name, self.catalog.has_relation))

    def primary_key(self, name: ast.TableName) -> Table | None:
        """The table whose primary key constraint has this name."""
        return self.catalog.primary_key(self.key(name, self.catalog.has_relation))

    def is_taken(self, schema: str, name: str) -> bool:
        """Whether a table, view or index in this schema has this name."""
        return self.catalog.has_relation(relation_key(schema, name))

    def missing(self, name: ast.TableName, kind: str, *, if_exists: bool) -> RelationKey:
        """Handle the DROP of a missing object: add a notice under IF EXISTS. Returns the key that was looked up.

        Raises `UndefinedTableError`, or `InvalidSchemaNameError` if even the schema does not exist.
        """
        error: SqlError = UndefinedTableError(f'{kind} "{name.name}" does not exist', position=name.position)
        if name.schema is not None and real_schema(name.schema) not in self.catalog.schemas:
            error = _missing_schema(name)
        if not if_exists:
            raise error
        self.skip(error.message)
        return self.key(name)

    def skip(self, what: str, sqlstate: str = "00000") -> None:
        """Add the notice that IF [NOT] EXISTS skips something. `what` is the reason: `table "t" does not exist`."""
        self.notices.append(Notice(f"{what}, skipping", sqlstate))

    def cascade(self, dropped: abc.Sequence[str]) -> None:
        """Add the notice that CASCADE drops other objects, too. Each is a kind and a name: `view v`."""
        self.notices += cascade_notices(dropped)

    def view(self, name: ast.TableName) -> View | None:
        """The view with this name, or None. Raises `FeatureNotSupportedError` for a system table."""
        _refuse_virtual(name)
        view = self.catalog.views.get(self.key(name))
        if view is not None:
            self.used_views[view.key] = view
        return view

    def check_schema(self, name: ast.TableName) -> None:
        """Raises `InvalidSchemaNameError` if the schema in the name does not exist, and `FeatureNotSupportedError` if
        it is one of `VIRTUAL_SCHEMAS`.
        """
        _refuse_virtual(name)
        self._check_database(name)
        if name.schema is not None and name.schema not in (*self.catalog.schemas, PG_TEMP):
            raise _missing_schema(name)


def cascade_notices(dropped: abc.Sequence[str]) -> list[Notice]:
    """The notice that CASCADE drops these objects, if there are any."""
    lines = [f"drop cascades to {each}" for each in dropped]
    if len(lines) > 1:
        return [Notice(f"drop cascades to {len(lines)} other objects", detail="\n".join(lines))]
    return list(map(Notice, lines))


def _missing_schema(name: ast.TableName) -> InvalidSchemaNameError:
    return InvalidSchemaNameError(f'schema "{name.schema}" does not exist', position=name.position)


def _system_table_before(key: RelationKey) -> RelationKey | None:
    """The system table of the same name that is earlier on the search path. Those that PostgreSQL lacks hide none."""
    name, path = name_of(key), full_path()
    for schema in takewhile(schema_of(key).__ne__, path):
        if schema in VIRTUAL_SCHEMAS and (schema, name) in listed_tables() and name not in _OWN_SYSTEM_TABLES:
            return relation_key(schema, name)
    return None


def _refuse_virtual(name: ast.TableName) -> None:
    if name.schema in VIRTUAL_SCHEMAS:
        raise FeatureNotSupportedError(f"{name.schema} can only be queried", position=name.position)


def _keys_of(name: ast.TableName, path: SearchPath) -> list[RelationKey]:
    """The keys that a relation with this name can have."""
    schemas = path if name.schema is None else (real_schema(name.schema),)
    return note_searched([relation_key(schema, name.name) for schema in schemas])
