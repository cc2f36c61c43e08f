"""ALTER TABLE ... RENAME TO and SET SCHEMA, and ALTER SCHEMA ... RENAME: they change the keys of relations.

Foreign keys, partitions and sequences refer to tables by their keys, so their records change, too.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace

from mynode.base.sql_errors import DuplicateTableError
from mynode.relation.catalog import Catalog
from mynode.relation.names import RelationKey, name_of, relation_key, schema_of
from mynode.relation.schema import Sequence, Table, View
from mynode.sql import plan
from mynode.sql.binding.names import TableNames
from mynode.sql.syntax import ast


def move_table(table: Table | View, action: ast.RenameTable | ast.SetSchema, tables: TableNames) -> plan.Move:
    """The plan of a statement that renames a table or view, or puts it into another schema.

    Raises `DuplicateTableError` if a name is taken there, or `InvalidSchemaNameError`.
    """
    if isinstance(action, ast.RenameTable):
        new = action.new_name
        if tables.is_taken(table.schema, new.name):
            raise DuplicateTableError(f'relation "{new.name}" already exists', position=new.position)
        return moved("ALTER TABLE", tables.catalog, {table.key: relation_key(table.schema, new.name)})
    schema = tables.schema_for_move(table.schema, ast.TableName(action.schema.name, table.name, action.schema.position))
    if schema == table.schema:
        return plan.Move("ALTER TABLE", (), ())
    own = tables.catalog.owned_by([table.key])
    for name in (
        table.name,
        *(_indexes(table) if isinstance(table, Table) else ()),
        *(sequence.name for sequence in own),
    ):
        if tables.is_taken(schema, name):
            raise DuplicateTableError(f'relation "{name}" already exists in schema "{schema}"')
    keys = {sequence.key: relation_key(schema, sequence.name) for sequence in own}
    return moved("ALTER TABLE", tables.catalog, {table.key: relation_key(schema, table.name), **keys})


def _indexes(table: Table) -> Iterator[str]:
    if table.primary_key is not None:
        yield table.primary_key.name
    yield from (index.name for index in table.indexes)


def moved(tag: str, catalog: Catalog, keys: Mapping[RelationKey, RelationKey]) -> plan.Move:
    """The plan that gives relations new keys. `keys` maps old keys to new ones."""
    concerned = [each for each in catalog.relations() if not keys.keys().isdisjoint(_keys_in(each))]
    changed = [(old, new) for old in concerned if (new := _moved(old, keys)) != old]
    return plan.Move(tag, tuple(old for old, _ in changed), tuple(new for _, new in changed))


def _keys_in(relation: Table | View | Sequence) -> Iterator[RelationKey]:
    """The keys that `_moved` updates."""
    yield relation.key
    if isinstance(relation, Sequence):
        yield from (relation.belongs_to or ())[:1]
    elif isinstance(relation, Table):
        for part in (column.sequence for column in relation.columns):
            yield from _keys_in(part) if part is not None else ()
        yield from (*relation.referenced_by, *(foreign_key.table for foreign_key in relation.foreign_keys))
        yield from [relation.partition.parent] if relation.partition else ()


def _moved_sequence(sequence: Sequence, keys: Mapping[RelationKey, RelationKey]) -> Sequence:
    key = keys.get(sequence.key, sequence.key)
    belongs_to = sequence.belongs_to
    if belongs_to is not None:
        belongs_to = keys.get(belongs_to[0], belongs_to[0]), belongs_to[1]
    return replace(sequence, schema=schema_of(key), name=name_of(key), belongs_to=belongs_to)


def _moved(relation: Table | View | Sequence, keys: Mapping[RelationKey, RelationKey]) -> Table | View | Sequence:
    """The relation with its own key and the keys that it refers to updated."""
    if isinstance(relation, Sequence):
        return _moved_sequence(relation, keys)
    key = keys.get(relation.key, relation.key)
    schema, name = schema_of(key), name_of(key)

    if isinstance(relation, View):
        return replace(relation, schema=schema, name=name)
    relation = relation if name == relation.name else relation.with_not_nulls_named()
    return replace(
        relation,
        schema=schema,
        name=name,
        columns=tuple(
            column if column.sequence is None else replace(column, sequence=_moved_sequence(column.sequence, keys))
            for column in relation.columns
        ),
        foreign_keys=tuple(
            replace(foreign_key, table=keys.get(foreign_key.table, foreign_key.table))
            for foreign_key in relation.foreign_keys
        ),
        referenced_by=tuple(keys.get(child, child) for child in relation.referenced_by),
        partition=(of := relation.partition) and replace(of, parent=keys.get(of.parent, of.parent)),
    )
