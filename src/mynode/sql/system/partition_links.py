"""Finds the indexes, constraints and triggers that a partition has because its parent has them.

No link is stored. A partition's check or trigger is inherited if its parent has one with the same name. An index or a
foreign key is inherited if it is the first one with the same definition as the parent's. So renaming cannot break a
link. Only its absence is stored: an index that was created ON ONLY the parent lists the `unattached` partitions.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final
from weakref import WeakKeyDictionary

from mynode.base.pausing import pause_if_due
from mynode.relation.catalog import Catalog
from mynode.relation.routines import Trigger
from mynode.relation.schema import NO_ID, ForeignKey, Index, KeyColumn, Table
from mynode.sql.analysis.partitions.tree import Node, node_of
from mynode.sql.system.deparse.key_text import shown_expression, shown_keys

_LINKS: Final[WeakKeyDictionary[Node, dict[str, str]]] = WeakKeyDictionary()


def indexes_of(table: Table) -> list[Index]:
    """The finished indexes of a table, and its primary key as one more."""
    found, key = [index for index in table.indexes if index.is_ready], table.primary_key
    if key is None:
        return found
    columns = tuple(map(KeyColumn, key.columns))
    return [Index(NO_ID, key.name, columns, True, True, is_primary=True, included=key.included), *found]


def _definition(part: Index | ForeignKey, table: Table) -> object:
    """What must be equal in a parent's part and its partition's."""
    if isinstance(part, ForeignKey):
        names = [table.columns[ordinal].name for ordinal in part.columns]
        return names, replace(part, name="", columns=(), comment=None, not_valid=False)
    texts = shown_keys(table, [*part.columns, *map(KeyColumn, part.included)], pretty=False)
    columns = tuple(replace(column, ordinal=0, expression=None) for column in part.columns)
    plain = replace(part, id=NO_ID, first_id=NO_ID, name="", comment=None, constraint_comment=None, is_primary=False)
    plain = replace(plain, unattached=())
    condition = part.condition and shown_expression(table, part.condition)
    return (
        texts,
        part.deferrable,
        replace(plain, columns=columns, included=(), condition=condition, is_constraint=False, rules=(), options=()),
    )


def fits(own: Index | ForeignKey, table: Table, wanted: Index | ForeignKey, parent: Table) -> bool:
    """Whether a part of a partition can stand for a part of its parent."""
    if type(own) is not type(wanted) or len(own.columns) != len(wanted.columns):
        return False
    if (
        isinstance(own, Index)
        and isinstance(wanted, Index)
        and (wanted.is_constraint > own.is_constraint or wanted.is_primary > own.is_primary)
    ):
        return False
    return _definition(own, table) == _definition(wanted, parent)


def links(node: Node) -> dict[str, str]:
    """For the names of the parent's indexes and constraints, those of the partition's. Missing parts are left out."""
    if node.parent is None:
        return {}
    if node not in _LINKS:
        table, parent = node.table, node.parent.table
        found = {
            check.name: check.name for check in parent.checks if any(own.name == check.name for own in table.checks)
        }
        own_names = {table.columns[at].name: each.name for at, each in table.not_nulls().items()}
        for at, each in parent.not_nulls().items():
            if parent.columns[at].name in own_names:
                found[each.name] = own_names[parent.columns[at].name]
        free: list[Index | ForeignKey] = [*indexes_of(table), *table.foreign_keys]
        attached = (index for index in indexes_of(parent) if table.oid not in index.unattached)
        keys_first = sorted(attached, key=lambda index: not index.is_constraint)
        for wanted in list[Index | ForeignKey]((*keys_first, *parent.foreign_keys)):
            pause_if_due()
            if (own := next((own for own in free if fits(own, table, wanted, parent)), None)) is not None:
                found[wanted.name] = own.name
                free.remove(own)
        _LINKS[node] = found
    return _LINKS[node]


def with_attached(parent: Table, partition: Table, name: str | None = None) -> Table:
    """The parent whose index with this name no longer lists the partition as `unattached`. None means all indexes."""
    indexes = (
        replace(index, unattached=tuple(oid for oid in index.unattached if oid != partition.oid))
        if name in (None, index.name)
        else index
        for index in parent.indexes
    )
    return replace(parent, indexes=tuple(indexes))


def inherited_from(name: str, node: Node) -> str | None:
    """The name of the parent's part from which a partition has this index or constraint, if any."""
    return next((above for above, own in links(node).items() if own == name), None)


def origin(name: str, node: Node) -> tuple[Node, str]:
    """The table on which an index or constraint was defined, and its name there."""
    above = inherited_from(name, node)
    return (node, name) if above is None or node.parent is None else origin(above, node.parent)


def counterpart(name: str, root: Node, below: Node) -> str | None:
    """The name of the index or constraint that a table has because `root` has this one."""
    if below is root or below.parent is None:
        return name
    return links(below).get(counterpart(name, root, below.parent) or "")


def names_below(name: str, table: Table, catalog: Catalog) -> list[str]:
    """The names that a constraint of this table has in its partitions."""
    root = node_of(table, catalog)
    return [own for node in root.descendants() if (own := counterpart(name, root, node))]


def is_complete(name: str, root: Node) -> bool:
    """Whether all partitions have the index. ON ONLY creates one that is not."""
    return all(counterpart(name, root, node) for node in root.descendants())


def inherited_trigger(name: str, node: Node) -> Trigger | None:
    """The parent's trigger of which the partition has a copy with this name, if any."""
    triggers = () if node.parent is None else node.parent.table.triggers
    return next((trigger for trigger in triggers if trigger.for_each_row and trigger.name == name), None)
