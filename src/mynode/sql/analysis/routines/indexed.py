"""User-defined functions in indexes.

PostgreSQL trusts the word IMMUTABLE, and a function that breaks the promise damages its indexes. Here an index stores
copies of everything that its functions can use (`Copies`), and computes its entries in a database that has nothing
else: no table, no session, no clock and no random numbers (`engine.sandbox`). So the entries of a row are always the
same.

A statement that changes an original also rebuilds the index (`with_rebuilt_indexes`).
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from typing import Final
from zoneinfo import ZoneInfo

import msgspec

from mynode.base.caches import cached
from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable
from mynode.base.sql_errors import FeatureNotSupportedError, InsufficientPrivilegeError, SqlError
from mynode.relation.catalog import Catalog, current_table
from mynode.relation.catalog_codec import decode_schema, encode_schema
from mynode.relation.definitions import is_bound, uses_in
from mynode.relation.dependencies import Object, object_with
from mynode.relation.extensions import Added, Additions, Collation, Configuration, Dictionary, Extension, stored_fields
from mynode.relation.index_build import create_index, drop_index
from mynode.relation.names import PUBLIC, is_temporary, search_path
from mynode.relation.roles import EXECUTE, SUPERUSER_ID
from mynode.relation.routines import USUAL_GRANTS, Routine
from mynode.relation.schema import NO_ID, Index, Schema, Table, UserType
from mynode.sql.analysis.binding.bound_trees import loaded, without_names
from mynode.sql.analysis.binding.index_expressions import columns_of
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.analysis.routines.data_types import TRIGGER
from mynode.sql.analysis.routines.set_clauses import WITHOUT_SESSION
from mynode.sql.builtins.additions import members
from mynode.sql.catalog.names import current_catalog, use_types
from mynode.sql.catalog.privileges import current_role, reads_all
from mynode.sql.catalog.statement_facts import recording
from mynode.sql.runtime.context import ExecutionContext
from mynode.sql.syntax import ast
from mynode.values.time_zones import session_zone
from mynode.values.types import BPCHAR, REAL, TIMESTAMPTZ, SqlType, is_user_defined

_FORMAT_OF_COPIES: Final = 5
"""Their `Routine.written_in`. It never changes, because copies are compared, also by the last release."""
_WORD: Final = re.compile(r"\w+")
_CALL: Final = re.compile(r'(\w+)"?\s*\(')


class Copies(Frozen):
    """What `Index.routine_copies` holds, as a msgpack array. Add new fields at the end, with defaults.

    Attributes:
        path, zone: the search path and the time zone (a name, or seconds east of UTC) of the index's creator.
        schemas: their records, with only the types that are needed.
    """

    path: tuple[str, ...]
    zone: str | int
    routines: tuple[Routine, ...] = ()
    schemas: tuple[bytes, ...] = ()
    additions: Additions = Additions()


# --- making copies ----------------------------------------------------------------------------------------------------


def with_copies(index: Index, catalog: Catalog) -> Index:
    """A new index with the copies that its expressions need. Raises `FeatureNotSupportedError`."""
    zone = session_zone()
    seconds = int((zone.utcoffset(None) or timedelta()).total_seconds())
    path = tuple(each for each in search_path() if not is_temporary(each))
    copies = _copies(index, catalog, Copies(path, zone.key if isinstance(zone, ZoneInfo) else seconds))
    if copies is None:
        return index
    for routine in _named(index, catalog):
        if others := [name for name, _ in routine.settings if name not in WITHOUT_SESSION]:
            raise FeatureNotSupportedError(f'function {routine.name} cannot SET "{others[0]}" in an index')
    return replace(index, routine_copies=copies)


def with_renewed_copies(index: Index, catalog: Catalog) -> Index:
    """The index after its expressions were bound again."""
    if not index.routine_copies:
        return with_copies(index, catalog)
    return replace(index, routine_copies=_renewed(index, catalog) or b"")


def _named(index: Index, catalog: Catalog) -> list[Routine]:
    """The routines that its expressions call, also through the checks of the domains to which they cast."""
    texts, found = list(index.expressions), dict[int, Routine]()
    for text in texts:  # The list grows during the loop.
        for each in _used_by(text, catalog):
            if isinstance(each, Routine):
                found[each.id] = each
            elif isinstance(each, UserType):
                texts += [
                    check.condition for base in each.lineage() for check in base.checks if check.condition not in texts
                ]
    return list(found.values())


def _used_by(text: str | None, catalog: Catalog) -> list[Object]:
    """The objects that a definition uses; for an older text, the types and all overloads that it names."""
    if text is None or is_bound(text):
        return [found[1] for use in uses_in(text or "") if use.oid and (found := object_with(use.oid, catalog))]
    nodes = list(ast.walk(loaded(text)))
    calls = [(each.schema, each.name) for each in nodes if isinstance(each, ast.FunctionCall) and each.schema]
    names = {each.name for each in nodes if isinstance(each, ast.TypeName)}
    types = (own for schema in catalog.schemas.values() for own in schema.types if own.name in names)
    return [*(each for call in calls for each in catalog.overloads(*call)), *types]


def _copies(index: Index, catalog: Catalog, old: Copies) -> bytes | None:
    """None if the index calls no routine. A body is resolved only when it runs, so all its words count as names.

    Nothing stops a migration from dropping a function that a body calls. Its old copy stays until the name is back.
    """
    routines = {each.id: each for each in _named(index, catalog)}
    if not routines:
        return None
    names = {each.name for each in catalog.routines.values()}
    candidates = [*(each for each in old.routines if each.name not in names), *catalog.routines.values()]
    types: dict[int, UserType] = {}
    words = _words(*index.expressions)
    texts: set[str | None] = {*index.expressions}
    found = 0
    while found < len(routines) + len(types):
        found = len(routines) + len(types)
        for each in routines.values():
            words |= _words(each.body)
            texts |= {each.bound_body, *(parameter.default for parameter in each.parameters)}
        for own in (base for type_ in types.values() for base in type_.lineage()):
            texts |= {own.default, *(check.condition for check in own.checks)}
        words |= _words(*texts)
        used = {each.oid for text in texts for each in _used_by(text, catalog)}
        parts = {part for each in routines.values() for part in each.parts}
        oids = {type_ for each in routines.values() for type_ in each.types}
        for each in candidates:
            is_named = _words(each.name) <= words  # This is true for every operator and cast.
            if (
                each.id in parts
                or each.oid in used
                or (is_named and each.kind != "procedure" and each.result != TRIGGER)
            ):
                routines[each.id] = each
        for own in (own for schema in catalog.schemas.values() for own in schema.types):
            if _words(own.name) <= words or own.oid in oids | used or own.array_oid in oids:
                types[own.oid] = own
    dropped = (each for each in old.additions.extensions if catalog.additions.extension(each.name) is None)
    extensions = tuple(sorted((*catalog.additions.extensions, *dropped), key=lambda each: each.id))
    additions = replace(catalog.additions, extensions=extensions)
    added = {use.oid for text in texts for use in uses_in(text or "")}
    additions = additions.changed(
        lambda each: _anonymous(each) if each.id in added or _is_needed(each, words) else None
    )
    homes = {*(each.schema for each in routines.values()), *(each.schema for each in additions.all())}
    schemas = [
        encode_schema(Schema(NO_ID, name, types=kept))
        for name, schema in sorted(catalog.schemas.items())
        if (kept := tuple(_anonymous(own) for own in schema.types if own.oid in types)) or name in homes
    ]
    plain = [
        replace(
            _anonymous(each),
            grants=USUAL_GRANTS,
            is_definer=False,
            parallel="u",
            cost=None,
            rows=None,
            written_in=_FORMAT_OF_COPIES,
        )
        for _, each in sorted(routines.items())
    ]
    return msgspec.msgpack.encode((old.path, old.zone, plain, schemas, stored_fields(additions)))


def _words(*texts: str | None) -> set[str]:
    """The words of SQL texts. A bound definition has no names."""
    return {word for text in texts if text and not is_bound(text) for word in _WORD.findall(text.lower())}


def _is_needed(added: Added, words: set[str]) -> bool:
    if not isinstance(added, Extension):
        return _words(added.name) <= words
    return any(_words(each.name) <= words for each in members(added.name))  # An operator has no words.


def _anonymous[Owned: (Routine, UserType, Collation, Configuration, Dictionary, Extension)](original: Owned) -> Owned:
    return replace(original, owner=SUPERUSER_ID, comment=None)


@cached(8)
def decoded_copies(copies: bytes) -> Copies:
    """What `Index.routine_copies` holds."""
    return msgspec.msgpack.decode(copies, type=Copies)


def routines_in_indexes(tables: Iterable[Table]) -> set[int]:
    """The ids of the routines of which the indexes of these tables have copies."""
    copies = (index.routine_copies for table in tables for index in table.indexes if index.routine_copies)
    return {routine.id for each in copies for routine in decoded_copies(each).routines}


def need_functions(
    table: Table, indexes: Iterable[Index], tables: TableNames, assigned: Collection[int] | None = None
) -> None:
    """Note that computing entries needs EXECUTE on the indexes' functions. Their copies in a sandbox check nothing.

    Args:
        assigned: for an UPDATE, the ordinals of the columns that it changes. Indexes on others keep their entries.
    """
    for index in indexes:
        if index.routine_copies and (assigned is None or not set(assigned).isdisjoint(columns_of(table, index))):
            for routine in _called_by_writer(index, tables.catalog):
                tables.need(EXECUTE, routine)


def _called_by_writer(index: Index, catalog: Catalog) -> list[Routine]:
    """Its functions, and those that they call with their caller's rights, as far as a name in a body tells."""
    found = _named(index, catalog)
    copies = [each for each in decoded_copies(index.routine_copies).routines if each.is_called]
    overloads = Counter(each.name for each in copies)
    for routine in found:  # The list grows during the loop.
        if not routine.is_definer:
            names = {name for name in _CALL.findall(routine.body.lower()) if overloads[name] == 1}
            named = (catalog.routines.get(each.id) for each in copies if each.name in names)
            called = dict.fromkeys((*named, *_used_by(routine.bound_body, catalog)))
            found += [each for each in called if isinstance(each, Routine) and each not in found]
    return found


def words_of_copies(index: Index) -> set[str]:
    """The words in the bodies of the index's routines, with `~` if they have it, and the names of some types."""
    copies = decoded_copies(index.routine_copies).routines
    bodies = [each.body or _spelled(each.bound_body) for each in copies]
    words = _words(*bodies) | {"~" for body in bodies if "~" in body}
    names = {TIMESTAMPTZ.oid: "timestamptz", REAL.oid: "real", BPCHAR.oid: "bpchar"}
    return words | {name for each in copies for oid, name in names.items() if oid in each.types}


def _spelled(document: str | None) -> str:
    """The words of a bound body, with the symbols of its operators."""
    nodes = ast.walk(without_names(document)) if document else ()
    return f"{[each.operator.value for each in nodes if isinstance(each, ast.Binary)]} {document}"


def _renewed(index: Index, catalog: Catalog) -> bytes | None:
    """The copies as they would be made of this catalog."""
    key = (Copies, index.expressions, index.routine_copies)
    if key not in catalog.derived:
        catalog.derived[key] = _copies(index, catalog, decoded_copies(index.routine_copies))
    found: bytes | None = catalog.derived[key]
    return found


# --- using them -------------------------------------------------------------------------------------------------------


def sandbox_key(table: Table, index: Index) -> tuple[bytes, tuple[SqlType, ...]]:
    """The arguments of `copied_catalog` for this index."""
    singles = (column.type.element or column.type for column in table.columns)
    return index.routine_copies, tuple(each for each in singles if is_user_defined(each))


@cached(50)
def copied_catalog(encoded: bytes, column_types: tuple[SqlType, ...]) -> Catalog:
    """A catalog that has only the copies. `column_types` replace their older versions, as during ALTER TYPE."""
    copies = decoded_copies(encoded)
    newest = {type_.oid: type_ for type_ in column_types}
    schemas = {PUBLIC: Schema(NO_ID, PUBLIC)}
    for schema in filter(None, map(decode_schema, copies.schemas)):
        types = tuple(replace(own, type=newest.get(own.type.oid, own.type)) for own in schema.types)
        schemas[schema.name] = replace(schema, types=types)
    routines = {each.id: each for each in copies.routines}
    return Catalog(0, {}, schemas=schemas, routines=routines, additions=copies.additions, is_sandbox=True)


@contextmanager
def binding_index(table: Table, index: Index) -> Iterator[None]:
    """A block for binding the index. Its calls equal those of a query only if its copies equal the originals."""
    catalog = current_catalog()
    is_current = catalog.is_sandbox or decoded_copies(
        _renewed(index, catalog) or index.routine_copies
    ) == decoded_copies(index.routine_copies)
    try:
        use_types(catalog if is_current else copied_catalog(*sandbox_key(table, index)))
        with recording():
            yield
    finally:
        use_types(catalog)


# --- following the originals ------------------------------------------------------------------------------------------


def _indexes(catalog: Catalog) -> list[tuple[Table, Index]]:
    tables = catalog.tables_with("routines in indexes")
    return [(table, index) for table in tables for index in table.indexes if index.routine_copies]


def rebuild_indexes(before: Catalog, context: ExecutionContext) -> None:
    """Call this after a statement that can change the routines, types or extensions of the catalog `before`."""
    if not _indexes(before) or (catalog := context.unrecorded_catalog()).version == before.version:
        return
    for table, index in _indexes(catalog):
        copies = _renewed(index, catalog)
        if index.is_ready and copies is not None and decoded_copies(copies) != decoded_copies(index.routine_copies):
            _rebuild(table, index, replace(index.with_id(NO_ID), routine_copies=copies), context)


def _rebuild(table: Table, old: Index, new: Index, context: ExecutionContext) -> None:
    transaction, catalog = context.transaction, context.unrecorded_catalog()
    table = drop_index(transaction, current_table(transaction, table.key) or unreachable("it is in the catalog"), old)
    try:
        create_index(transaction, table, new, online=False)
    except SqlError as error:
        if reads_all(catalog, current_role(catalog), table):
            error.hint = error.hint or f'Index "{old.name}" depends on what this statement changes.'
            raise
        raise InsufficientPrivilegeError(  # The error could quote a row.
            f'index "{old.name}" could not be rebuilt', hint="A role that may read the whole table sees the reason."
        ) from None
