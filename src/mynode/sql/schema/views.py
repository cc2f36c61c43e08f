"""CREATE VIEW and DROP VIEW: how views are stored, and what depends on them.

A view is stored as the text of its query, in which each `*` is replaced by its columns. It also stores which tables and
columns the names in this text refer to (`ViewUse`). So a view keeps its meaning when a table gets more columns or new
names. For example:

    CREATE VIEW v AS SELECT * FROM t       stored: SELECT id, name FROM t, where `name` is the column with slot 1 of `t`
    ALTER TABLE t RENAME name TO title     the stored text stays the same, and `name` still refers to this column

`catalog.view_definition` writes the query with the current names.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Final

from mynode.base.sql_errors import (
    DuplicateColumnError,
    DuplicateTableError,
    InvalidTableDefinitionError,
    SqlSyntaxError,
    WrongObjectTypeError,
    still_needed,
)
from mynode.relation import schema as relation
from mynode.relation.catalog import Catalog
from mynode.relation.names import TEMPORARY, RelationKey, is_temporary, schema_of
from mynode.relation.roles import OWNERSHIP
from mynode.relation.schema import Column, Table, View, ViewColumn, ViewUse
from mynode.sql import plan
from mynode.sql.binding.dependencies import Name, described
from mynode.sql.binding.late import writable_views
from mynode.sql.binding.names import TableNames, domain_of, shown
from mynode.sql.binding.notes import taking_notes
from mynode.sql.binding.parameters import ParameterTypes
from mynode.sql.binding.scope import ColumnIds
from mynode.sql.binding.whole_types import whole_of
from mynode.sql.catalog.tables import system_table
from mynode.sql.plan.expressions import PlanColumn
from mynode.sql.plan.result import Notice
from mynode.sql.planning.queries import QueryPlanner
from mynode.sql.planning.views import bind_view
from mynode.sql.schema.defining import fixed_parts
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import edited
from mynode.sql.syntax.keywords import quoted
from mynode.sql.syntax.parser import parse_stored_query
from mynode.sql.syntax.references import named_tables
from mynode.values.types import RECORD

_STAR: Final = re.compile(r'(?:(?:"(?:[^"]|"")*"|\w+)\s*\.\s*)*\*')


def create_view(statement: ast.CreateView, tables: TableNames) -> plan.CreateView:
    """The plan of a CREATE VIEW. Raises `SqlError`."""
    schema = tables.schema_for(statement.view)
    name, position = statement.view.name, statement.view.position
    in_schema = replace(statement.view, schema=schema)
    replaced = tables.view(in_schema) if statement.or_replace else None
    if replaced is None and statement.or_replace and tables.look_up(in_schema) is not None:
        raise WrongObjectTypeError(f'"{name}" is not a view', position=position)
    if replaced is None and tables.is_taken(schema, name):
        raise DuplicateTableError(f'relation "{name}" already exists', position=position)
    view = define_view(statement, schema, tables.catalog)
    for use in view.uses:  # The statement depends on their definitions.
        if use.table in tables.catalog.tables:
            tables.known(use.table)
        elif use.table in tables.catalog.views:
            tables.used_views[use.table] = tables.catalog.views[use.table]
    if not is_temporary(schema) and uses_temporary(view):
        tables.notices.append(Notice(f'view "{name}" will be a temporary view'))
        return create_view(replace(statement, view=replace(statement.view, schema=TEMPORARY)), tables)
    if replaced is not None:
        tables.need(OWNERSHIP, replaced)
        if view.key in tables.used_views and view.key in _reached(view, tables.catalog):
            raise InvalidTableDefinitionError(f'view "{name}" would depend on itself', position=position)
        _check_replacement(replaced.columns, view.columns, position)
        pairs = zip(replaced.columns, view.columns, strict=False)
        kept = (replace(new, default=old.default, comment=old.comment) for old, new in pairs)
        view = replace(view, columns=(*kept, *view.columns[len(replaced.columns) :]))
    return plan.CreateView(checked(view, tables.catalog, statement.check_position or position), replaced)


def checked(view: View, catalog: Catalog, position: int) -> View:
    """The view. Raises `FeatureNotSupportedError` if it has a CHECK OPTION, but cannot be written."""
    if view.check_option != "NONE":
        writable_views.check_option_allowed(view, catalog, position)
    return view


def define_view(statement: ast.CreateView, schema: str, catalog: Catalog) -> View:
    """The view as it is stored. Privileges on its tables are checked when it is used, not here. Raises `SqlError`."""
    tables, ids = TableNames(catalog, only_defines=True), ColumnIds()
    # The statement's own tree is planned first, because its errors have their positions in the statement.
    QueryPlanner(tables, ParameterTypes({}), ids).query(statement.query)
    planner = QueryPlanner(tables, ParameterTypes({}), ids)
    query = planner.query(parse_stored_query(statement.text, as_written=True))
    names = _column_names(statement, query.columns)
    columns = tuple(
        ViewColumn(name, column.declared_type, domain_of(column.whole_type))
        for name, column in zip(names, query.columns, strict=True)
    )
    for column in columns:
        if (column.type.element or column.type).oid == RECORD.oid:
            raise InvalidTableDefinitionError(
                f'column "{column.name}" has pseudo-type {column.type}', position=statement.view.position
            )
    uses = tuple(_use(known, tables.named[known]) for known in sorted(tables.named))
    text = _for_storing(_written_out(statement.text, planner.stars), catalog)
    return with_options(View(statement.view.name, columns, text, uses, schema=schema), statement.options)


def uses_temporary(view: View) -> bool:
    """Whether the query names a temporary table, view or sequence."""
    return any(is_temporary(schema_of(use.table)) for use in view.uses)


def with_options(view: View, options: ast.ViewOptions) -> View:
    """The view with these options set or reset."""
    given = dict(options)
    kept = [option for option in view.options if option.partition("=")[0] not in given]
    new = [f"{name}={str(value).lower()}" for name, value in options if value is not None]
    return replace(view, options=(*kept, *new))


def _for_storing(text: str, catalog: Catalog) -> str:
    """The query as `defining` describes it. System tables get their schemas, because `uses` does not have them."""
    tree, tables = parse_stored_query(text, as_written=True), TableNames(catalog, only_defines=True)
    with taking_notes() as notes:
        QueryPlanner(tables, ParameterTypes({}), ColumnIds()).query(tree)
    system = {
        reference.table.position: rows.name
        for reference, _ in named_tables(tree)
        if reference.table.schema is None and (rows := system_table(reference.table, tables, ColumnIds()))
    }
    return edited(text, dict(fixed_parts(tree, notes)) | system)


def _use(written: str, used: Table | View | relation.Sequence) -> ViewUse:
    if isinstance(used, relation.Sequence):
        return ViewUse(written, used.key, ())
    if isinstance(used, Table):
        return ViewUse(written, used.key, tuple((column.name, column.slot) for column in used.columns))
    return ViewUse(written, used.key, tuple((column.name, ordinal) for ordinal, column in enumerate(used.columns)))


def _column_names(statement: ast.CreateView, columns: Sequence[PlanColumn]) -> tuple[str, ...]:
    given = [identifier.name for identifier in statement.columns]
    if len(given) > len(columns):
        raise SqlSyntaxError(
            "CREATE VIEW specifies more column names than columns", position=statement.columns[len(columns)].position
        )
    names = (*given, *(column.name for column in columns[len(given) :]))
    for name, times in Counter(names).items():
        if times > 1:
            raise DuplicateColumnError(f'column "{name}" specified more than once', position=statement.position)
    return names


def _written_out(text: str, stars: Mapping[int, Sequence[PlanColumn]]) -> str:
    """The query with each `*` and TABLE expanded to its columns."""
    for position in sorted(stars, reverse=True):
        if not stars[position]:
            continue  # a table without columns; columns that it gets later are not in the view, either
        columns = ", ".join(
            quoted(column.name) if column.source is None else f"{quoted(column.source)}.{quoted(column.name)}"
            for column in stars[position]
        )
        star = _STAR.match(text, position - 1)
        start, end = (position - 1, position - 1 + len("TABLE")) if star is None else star.span()
        written = f"SELECT {columns} FROM" if star is None else columns
        before, after = text[:start], text[end:]
        text = before + " " * before[-1:].isalpha() + written + " " * after[:1].isalpha() + after  # SELECT*FROM
    return text


def uses_column(view: View, table: Table, column: Column, catalog: Catalog) -> bool:
    """Whether the view uses the column, directly or through other views."""
    return (table.key, column.slot) in bind_view(view, catalog).columns


def needs_key(view: View, table: Table, catalog: Catalog) -> bool:
    """Whether the view selects columns that are not in GROUP BY, which only the table's primary key allows."""
    return table.oid in bind_view(view, catalog).notes.keys


def _reached(view: View, catalog: Catalog) -> set[RelationKey]:
    """The keys of all tables and views that the view uses, directly or through other views."""
    keys: set[RelationKey] = set()
    waiting = [use.table for use in view.uses]
    while waiting:
        key = waiting.pop()
        if key not in keys:
            keys.add(key)
            waiting += [use.table for use in catalog.views[key].uses] if key in catalog.views else ()
    return keys


def _check_replacement(before: Sequence[ViewColumn], columns: Sequence[ViewColumn], position: int) -> None:
    """Check that a view for OR REPLACE begins with the columns of the existing view."""
    if len(columns) < len(before):
        raise InvalidTableDefinitionError("cannot drop columns from view", position=position)
    for old, new in zip(before, columns, strict=False):
        if old.name != new.name:
            raise InvalidTableDefinitionError(
                f'cannot change name of view column "{old.name}" to "{new.name}"', position=position
            )
        was, now = (whole_of(each.type, each.domain) for each in (old, new))
        if was.base != now.base or (was.domain and was.identity != now.identity):  # Older views store no domains.
            raise InvalidTableDefinitionError(
                f'cannot change data type of view column "{old.name}" from {was} to {now}', position=position
            )


def drop_view(statement: ast.DropView, tables: TableNames) -> plan.DropView:
    """The plan of a DROP VIEW. Raises `SqlError`."""
    dropped: dict[RelationKey, View] = {}
    missing: list[RelationKey] = []
    for name in statement.views:
        view = tables.view(name)
        if view is not None:
            tables.need(OWNERSHIP, view)
            dropped[view.key] = view
        elif (table := tables.look_up(name)) is not None:
            hint = f"Use DROP {table.kind.upper()} to remove a {table.kind}."
            raise WrongObjectTypeError(f'"{name.name}" is not a view', position=name.position, hint=hint)
        else:
            missing.append(tables.missing(name, "view", if_exists=statement.if_exists))
    dependent = views_to_drop(tables.catalog, dropped, cascade=statement.cascade)
    tables.cascade([f"view {shown(view.key)}" for view in dependent])
    dropped.update((view.key, view) for view in dependent)
    return plan.DropView(tuple(dropped.values()), tuple(missing))


def views_to_drop(catalog: Catalog, keys: Iterable[RelationKey], *, cascade: bool) -> tuple[View, ...]:
    """The views that use dropped tables or views, and must be dropped with them.

    Raises `DependentObjectsError` without `cascade`.
    """
    dropped = tuple(keys)
    dependent = tuple(view for view in catalog.views_on(dropped) if view.key not in dropped)
    if dependent and not cascade:
        by_key = {view.key: view for view in dependent}
        used = next(key for key in dropped if any(view.uses_any((key,)) for view in dependent))
        details = [
            f"view {shown(view.key)} depends on {described(Name.of(key), catalog)}"
            for view in dependent
            for key in (use.table for use in view.uses)
            if key in dropped or key in by_key
        ]
        raise still_needed(described(Name.of(used), catalog), details)
    return dependent
