"""The first step of a change of a partitioned table: finds the partition of each row.

A partition is compiled when the first row reaches it. So a statement costs nothing for those that it leaves alone.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Sequence
from dataclasses import replace
from itertools import islice
from typing import TYPE_CHECKING, NoReturn

from mynode.base.errors import ErrorSubject
from mynode.base.frozen import Frozen
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import CheckViolationError, FeatureNotSupportedError
from mynode.relation.catalog import Catalog
from mynode.relation.keys import ROW_PREFIX_BYTES, row_prefix
from mynode.relation.names import RelationKey
from mynode.relation.records import values_at
from mynode.relation.rows import TableRows
from mynode.relation.schema import Table
from mynode.sql.analysis.binding.scope import ColumnIds
from mynode.sql.analysis.binding.stored_expressions import row_rules
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.analysis.planning import references
from mynode.sql.analysis.planning.conflicts import arbiters
from mynode.sql.catalog.session_context import in_session, session_context
from mynode.sql.catalog.statement_facts import recording
from mynode.sql.execution.modify.foreign_keys import ForeignKeys
from mynode.sql.execution.modify.storage import keys_at
from mynode.sql.execution.modify.targets import INSERT, Change, Leaf, leaf_of
from mynode.sql.runtime.context import ExecutionContext
from mynode.sql.system.deparse.key_text import shown_keys
from mynode.values.text import format_text
from mynode.values.types import Row
lazy from mynode.sql.analysis.partitions import tree as partition_tree
lazy from mynode.sql.system import partition_links
lazy from mynode.sql.system.partition_links import inherited_trigger

if TYPE_CHECKING:
    from mynode.sql.analysis.partitions.tree import Node

type Group = tuple[Leaf, list[int], Sequence[Row]]
"""A partition, the ordinals of its rows in a batch, and these rows with its columns."""


class Partition(Frozen, eq=False):
    """The place of a `Leaf` below the table that a statement names.

    Attributes:
        ordinals: for each column of that table, its ordinal here.
        used: the tables whose definitions its checks and foreign keys rely on.
    """

    node: Node
    ordinals: Sequence[int]
    used: Sequence[Table]
    to_root: Callable[[Row], Row]
    from_root: Callable[[Row], Row]

    def enter(self, context: ExecutionContext) -> None:
        """An execution begins to write here. Raises `ObjectInUseError` if one of its routines has altered the table."""
        for table in self.used:
            partition_tree.read_definition(table, context.transaction)
        if context.routines is not None:
            context.routines.activation.changing += self.used
            context.routines.activation.check_tables_in_use(context.unrecorded_catalog())

    def routed_by(self) -> set[int]:
        """The ordinals of the columns that may decide whether a row belongs here."""
        found: set[int] = set()
        for above in islice(self.node.ancestors(), 1, None):
            ordinals, key = partition_tree.ordinals_in(self.node.table, above.table), above.key_index
            found.update(ordinals if key.expressions else [ordinals[each.ordinal] for each in key.columns])
        return found

    def tables_above(self) -> set[RelationKey]:
        """The tables that contain its rows, including itself."""
        return {node.table.key for node in self.node.ancestors()}

    def refuse_moved(self, row: Row) -> NoReturn:
        """Raises the error for a new row that a BEFORE trigger has taken out of the bounds."""
        node = self.node
        if not any(inherited_trigger(each.name, node) for each in node.table.triggers):
            node.check_bounds(row, self.ordinals)
        raise FeatureNotSupportedError(
            "moving row to another partition during a BEFORE FOR EACH ROW trigger is not supported",
            detail=f'Before its triggers, the row was to be in partition "{node.table.name}".',
        )


class Router:
    """The partitions of one table, for all executions of one change."""

    __slots__ = ("_by_prefix", "_catalog", "_change", "_leaves", "_root", "_session")

    def __init__(self, table: Table, change: Change, catalog: Catalog) -> None:
        self._root, self._change, self._catalog = partition_tree.node_of(table, catalog), change, catalog
        self._session = session_context()
        self._leaves: dict[Node, Leaf] = {}
        self._by_prefix: dict[bytes, Node] = {}

    def route(self, row: Row) -> tuple[Leaf, Row]:
        """The partition for a new row, and the row with its columns. Raises `CheckViolationError` if there is none."""
        self._root.check_bounds(row)
        node, own = self._root.descend(row, is_new=True)
        if not node.is_leaf:
            names = ", ".join(shown_keys(node.table, node.key_index.columns, pretty=True))
            values = ", ".join("null" if value is None else format_text(value) for value in node.key_of(own))
            raise CheckViolationError(
                f'no partition of relation "{node.table.name}" found for row',
                detail=f"Partition key of the failing row contains ({names}) = ({values}).",
                subject=ErrorSubject(node.table.name),
            )
        return self._leaf(node), own

    def route_all(self, given: Sequence[Row]) -> list[Group] | None:
        """Like `route` for each row, but None if one fits no partition. The rows can have further values."""
        root, width = self._root, len(self._root.table.columns)
        rows = given if len(given[0]) == width else [row[:width] for row in given]
        groups = list(root.divide(rows))
        if not all(node.is_leaf for node, _, _ in groups):
            return None
        if root.parent is not None and not all(map(root.contains, with_pauses(rows))):
            return None
        return [(self._leaf(node), ordinals, own) for node, ordinals, own in with_pauses(groups)]

    def leaf_at(self, key: bytes) -> Leaf:
        """The partition of an existing row."""
        self._by_prefix = self._by_prefix or {row_prefix(each.table.id): each for each in self._root.leaves()}
        return self._leaf(self._by_prefix[key[:ROW_PREFIX_BYTES]])

    def leaves_at(self, given: Sequence[Row]) -> list[Group]:
        """Like `leaf_at` for rows that are followed by their keys."""
        places: defaultdict[bytes, list[int]] = defaultdict(list)
        for at, key in enumerate(keys_at(given, len(self._root.table.columns))):
            places[key[:ROW_PREFIX_BYTES]].append(at)
        found = zip(map(self.leaf_at, with_pauses(places)), places.values(), strict=True)
        return [(leaf, ordinals, [leaf.from_root(given[at]) for at in ordinals]) for leaf, ordinals in found]

    def _leaf(self, node: Node) -> Leaf:
        if (leaf := self._leaves.get(node)) is None:
            with in_session(self._session), recording():
                leaf = self._leaves[node] = self._compiled(node)
        return leaf

    def _compiled(self, node: Node) -> Leaf:
        table, root, tables, ids = node.table, self._root.table, TableNames(self._catalog), ColumnIds()
        tables.known(table.key)
        ordinals, only_inserts = partition_tree.ordinals_in(table, root), self._change.events == (INSERT,)
        planned = None if only_inserts else references.of_update(table, range(len(table.columns)), tables, ids)
        planned = planned or references.of_insert(table, tables, ids)
        rules = replace(row_rules(replace(table, partition=None), ids), shown=tuple(ordinals))
        used = {key: TableRows(each) for key, each in tables.used.items()}
        partition = Partition(
            node,
            ordinals,
            tuple(tables.used.values()),
            _picking(ordinals),
            _picking(partition_tree.ordinals_in(root, table)),
        )
        foreign_keys = None if planned is None else ForeignKeys(planned, used, self._catalog)
        return leaf_of(used[table.key], rules, foreign_keys, self._change, self._arbiters(node), partition)

    def _arbiters(self, node: Node) -> tuple[str, ...]:
        """Equal keys are always in the same partition, so only its own indexes are searched for a conflict."""
        if (planned := self._change.on_conflict) is None:
            return ()
        clause = planned.written
        if (named := clause.constraint) is not None:
            name = partition_links.counterpart(named.name, self._root, node) or named.name
            clause = replace(clause, constraint=replace(named, name=name))
        return arbiters(node.table, planned.alias, clause)


def _picking(ordinals: list[int]) -> Callable[[Row], Row]:
    """Reorders the first values of a row."""
    if ordinals == sorted(ordinals):
        return tuple
    pick, width = values_at(ordinals), len(ordinals)
    return lambda row: pick(row) + row[width:]
