"""What depends on an extension or a text search object, and what happens to it when that is changed or dropped.

Nothing stores these dependencies. They are found by binding each definition, and looking at its types and calls.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import FeatureNotSupportedError, still_needed
from mynode.relation.catalog import Catalog, put_additions, put_table
from mynode.relation.extensions import Added, Additions, Collation, Configuration, Dictionary, Extension
from mynode.relation.keys import additions_key
from mynode.relation.schema import Index, Table, UserType
from mynode.sql import plan
from mynode.sql.binding.dependencies import Definition, definitions
from mynode.sql.binding.index_expressions import bound_index, column_types
from mynode.sql.binding.names import TableNames, cascade_notices, shown
from mynode.sql.binding.scope import ColumnIds
from mynode.sql.catalog.index_methods import inverted_classes
from mynode.sql.execution.cascade import Loss, change_definitions, check_cascade, drop_definitions
from mynode.sql.execution.context import Execute, Execution, ExecutionContext
from mynode.sql.plan.expressions import Call, Constant, Expression, walk
from mynode.sql.routines.dependents import notes_of
from mynode.sql.routines.texts import signature_text
from mynode.sql.syntax import ast
from mynode.sql.syntax.editing import edited, parse_stored
from mynode.sql.syntax.keywords import quoted, string_literal
from mynode.sql.text_search.nested import run_nested
from mynode.sql.text_search.objects import BUILT_IN, copy_of, dictionaries, name_of, needed_for
from mynode.values.types import REGCONFIG, SEARCH_NAMES, SqlType, extension_of, type_of_oid

_KINDS: Final = {
    Extension: "extension",
    Collation: "collation",
    Configuration: "text search configuration",
    Dictionary: "text search dictionary",
}


def described(found: Added) -> str:
    """The object as messages name it."""
    return f"{_KINDS[type(found)]} {found.name}"


# --- what a definition uses -------------------------------------------------------------------------------------------


def _needed_by(type_: SqlType) -> Iterator[str | int | None]:
    """The names of the extensions that a type needs, and the oids of its collations."""
    yield extension_of(type_)
    yield type_.collation and type_.collation.oid
    for _, entry in (type_.element or type_).fields:
        yield from _needed_by(entry)


def _used(expressions: Iterable[Expression], additions: Additions, *, may_use: bool) -> Additions:
    """Copies of the objects that these nodes use. With `may_use`, a name that is not constant uses all of its kind."""
    names: set[str | None] = set()
    objects: dict[int, Added] = {}
    for node in with_pauses(expressions):
        names.update((extension_of(node.type), node.function.extension if isinstance(node, Call) else None))
        if node.type.collation is not None:
            objects.update({each.id: each for each in additions.collations if each.id == node.type.collation.oid})
        name = node.value if isinstance(node, Constant) else None
        if node.type in SEARCH_NAMES and (name is not None or may_use):
            objects.update({each.id: each for each in needed_for(node.type, name, additions).all()})
    return Additions(
        tuple(Extension(each.id, each.schema, each.name) for each in additions.extensions if each.name in names),
        tuple(each for each in objects.values() if isinstance(each, Dictionary)),
        tuple(each for each in objects.values() if isinstance(each, Configuration)),
        tuple(each for each in objects.values() if isinstance(each, Collation)),
    )


def with_copies(table: Table, index: Index, additions: Additions) -> Index:
    """The index with copies of the objects that its expressions use."""
    bound = bound_index(table, replace(index, searched_with=additions), ColumnIds().of_table(table, table.name))
    nodes = (node for part in (*bound.keys, bound.condition) if part is not None for node in walk(part))
    return replace(index, searched_with=_used(nodes, additions, may_use=True))


def used_by(definition: Definition, catalog: Catalog) -> Sequence[Added]:
    """Copies of the objects that a default, a check, a view or an index uses."""
    notes = notes_of(definition, catalog)
    return () if notes is None else _used(notes.all_bound(), catalog.additions, may_use=False).all()


def _is_part_of(found: Added, whole: Added) -> bool:
    """Whether `found` is the object, or a dictionary that needs this extension."""
    return found.id == whole.id or (
        isinstance(whole, Extension) and isinstance(found, Dictionary) and found.template == whole.name
    )


def _class_owners(table: Table, index: Index) -> Iterator[str | None]:
    types = column_types(table, index)
    for type_, found in zip(types, inverted_classes(index.method, types, index.classes), strict=True):
        if found:
            yield found.extension
        elif index.method == "gist" and type_.category.value not in "RI":
            yield "btree_gist"


def _dependent_objects(dropped: Added, catalog: Catalog) -> Iterator[tuple[str, str]]:
    """The dependents other than definitions, each with the statement that drops it."""
    own: list[Configuration | Dictionary] = [*catalog.additions.configurations, *catalog.additions.dictionaries]
    for each in own:
        parts = [part for _, listed in each.mapping for part in listed] if isinstance(each, Configuration) else [each]
        if each.id != dropped.id and any(_is_part_of(part, dropped) for part in parts):
            yield described(each), f"DROP {_KINDS[type(each)]} IF EXISTS {name_of(each)} CASCADE"
    if not isinstance(dropped, (Extension, Collation)):
        return
    needed = dropped.name if isinstance(dropped, Extension) else dropped.id
    for routine in catalog.routines.values():
        types = [type_of_oid(each) for each in routine.types if isinstance(each, int)]
        if any(type_ and extension_of(type_) == needed for type_ in types):
            signature = signature_text(routine, catalog)
            yield f"{routine.kind} {signature}", f"DROP ROUTINE IF EXISTS {signature} CASCADE"
    for view in catalog.views.values():
        if any(needed in _needed_by(column.type) for column in view.columns):
            yield f"view {shown(view.key)}", f"DROP VIEW IF EXISTS {shown(view.key, ())} CASCADE"
    for table in with_pauses(catalog.tables.values()):
        if table.query is not None and any(needed in _needed_by(column.type) for column in table.columns):
            yield f"{table.kind} {shown(table.key)}", f"DROP MATERIALIZED VIEW IF EXISTS {shown(table.key, ())} CASCADE"
            continue
        for index in table.indexes:
            if (
                index.method != "btree"
                and isinstance(dropped, Extension)
                and dropped.name in _class_owners(table, index)
            ):
                name = quoted(index.name)
                owner = f"ALTER TABLE {shown(table.key, ())} DROP CONSTRAINT IF EXISTS {name}"
                yield (
                    f"index {name}",
                    owner if index.is_constraint else f"DROP INDEX IF EXISTS {quoted(table.schema)}.{name}",
                )
        for column in (each for each in table.columns if needed in _needed_by(each.type)):
            statement = f"ALTER TABLE {shown(table.key, ())} DROP COLUMN IF EXISTS {quoted(column.name)} CASCADE"
            yield f"column {column.name} of table {shown(table.key)}", statement
    for schema in catalog.schemas.values():
        for type_ in (each for each in schema.types if needed in _needed_by(each.type)):
            yield (
                f"type {type_.name}",
                f"DROP {_word_for(type_)} IF EXISTS {quoted(schema.name)}.{quoted(type_.name)} CASCADE",
            )


def _word_for(type_: UserType) -> str:
    return "DOMAIN" if type_.is_domain else "TYPE"


def _dependent_definitions(dropped: Added, catalog: Catalog) -> list[Definition]:
    found = with_pauses(definitions(catalog))
    return [each for each in found if any(_is_part_of(used, dropped) for used in used_by(each, catalog))]


# --- changes ----------------------------------------------------------------------------------------------------------


def drop(objects: Sequence[Added], tables: TableNames, context: ExecutionContext, *, cascade: bool) -> None:
    """Drop the objects, and with `cascade` their dependents. Raises `DependentObjectsError`."""
    gone: list[str] = []
    for dropped in sorted(objects, key=lambda each: -each.id):  # An object can only need older ones.
        catalog, what = context.catalog(), described(dropped)
        others = dict(_dependent_objects(dropped, catalog))
        dependents = list(dict.fromkeys([*others, *map(str, _dependent_definitions(dropped, catalog))]))
        if dependents and not cascade:
            raise still_needed(what, [f"{each} depends on {what}" for each in dependents])
        for statement in others.values():
            list(run_nested(statement, context, only_reads=False)[1])
        if broken := _dependent_definitions(dropped, context.unrecorded_catalog()):
            drop_definitions(context.transaction, [Loss.of(each, what) for each in broken], catalog)
        gone += dependents
        replace_objects({dropped.id: None}, context)
    tables.cascade(gone)


def replace_objects(changed: Mapping[int, Added | None], context: ExecutionContext) -> None:
    """Store new definitions, by the ids of the objects; None drops one. Copies and stored texts follow new names."""
    before = context.unrecorded_catalog().additions
    after = before.changed(lambda each: changed.get(each.id, each))
    put_additions(context.transaction, _with_current_dictionaries(after))
    new: dict[int, Any] = {each.id: each for each in _search_objects(after)}
    names = {
        (isinstance(old, Configuration), name_of(old)): name_of(new[old.id])
        for old in _search_objects(before)
        if old.id in new and name_of(old) != name_of(new[old.id])
    }
    new |= {each.id: each for each in after.extensions} | {each.id: each for each in after.collations}
    moved = {
        (old.schema, old.name): f"{quoted(now.schema)}.{quoted(now.name)}"
        for old in before.collations
        if (now := new.get(old.id)) and (old.schema, old.name) != (now.schema, now.name)
    }
    if any(is_configuration for is_configuration, _ in names):
        for table in filter(_stores_names, context.catalog().tables.values()):
            raise FeatureNotSupportedError(
                f"cannot rename a text search configuration while table {shown(table.key)} has a regconfig column",
                hint="Its rows contain the names of configurations. Create a copy with the new name instead.",
            )

    def follow(copy: Any) -> Any:
        copy = replace(copy, schema=new[copy.id].schema, name=new[copy.id].name) if copy.id in new else copy
        if isinstance(copy, Configuration):
            return replace(copy, mapping=tuple((kind, tuple(map(follow, listed))) for kind, listed in copy.mapping))
        return copy

    for table in context.unrecorded_catalog().tables.values():
        indexes = tuple(replace(each, searched_with=each.searched_with.changed(follow)) for each in table.indexes)
        if _stores_names(table):
            indexes = tuple(_with_new_configurations(each, after) if each.expressions else each for each in indexes)
        if indexes != table.indexes:
            put_table(context.transaction, replace(table, indexes=indexes))
    if names or moved:
        change_definitions(context.transaction, lambda each: _renamed(each.text, names, moved))


def _search_objects(additions: Additions) -> list[Configuration | Dictionary]:
    return [*additions.configurations, *dictionaries(additions)]


def _stores_names(table: Table) -> bool:
    return any((column.type.element or column.type) is REGCONFIG for column in table.columns)


def _with_new_configurations(index: Index, additions: Additions) -> Index:
    """Rows may name any configuration, so the index needs a copy of each."""
    own = index.searched_with.configurations
    known = {each.id for each in own}
    new = [each for each in needed_for(REGCONFIG, None, additions).configurations if each.id not in known]
    return replace(index, searched_with=replace(index.searched_with, configurations=(*own, *new)))


def _with_current_dictionaries(additions: Additions) -> Additions:
    current = {each.id: copy_of(each) for each in dictionaries(additions)}
    configurations = tuple(
        replace(each, mapping=tuple((kind, tuple(current[old.id] for old in listed)) for kind, listed in each.mapping))
        for each in additions.configurations
    )
    return replace(additions, configurations=configurations)


def _renamed(text: str, names: Mapping[tuple[bool, str], str], collations: Mapping[tuple[str, str], str]) -> str:
    edits: dict[int, str] = {}
    for node in ast.walk(parse_stored(text)):
        match node:
            case ast.Cast(ast.StringLiteral(name, position), ast.TypeName("regconfig" | "regdictionary" as kind)):
                if (new := names.get((kind == REGCONFIG.name, name))) is not None:
                    edits[position] = string_literal(new)
            case ast.CollationName(str() as schema, name, position) if (schema, name) in collations:
                edits[position] = collations[schema, name]
    return edited(text, edits)


def with_dependents(execute: Execute, node: plan.SchemaPlan, tree: ast.Statement) -> Execute:
    """Wrap a change of the schema. The objects in a schema follow it, are dropped with it, or make DROP SCHEMA fail."""

    def run(context: ExecutionContext) -> Execution:
        context.transaction.get(additions_key(context.transaction.database))  # What it uses may be dropped meanwhile.
        completion = yield from execute(context)
        if not isinstance(node, (plan.RenameSchema, plan.DropSchema)):
            return completion
        tables = TableNames(context.unrecorded_catalog())
        catalog = tables.catalog
        lost = [each for each in catalog.additions.all() if each.schema not in (BUILT_IN, *catalog.schemas)]
        if isinstance(node, plan.RenameSchema):
            replace_objects({each.id: replace(each, schema=node.new_name) for each in lost}, context)
            return completion
        check_cascade(tree, node, [Loss(each.id, described(each), None, f"schema {each.schema}") for each in lost])
        drop(lost, tables, context, cascade=True)
        return replace(
            completion, notices=(*completion.notices, *cascade_notices(list(map(described, lost))), *tables.notices)
        )

    return run
