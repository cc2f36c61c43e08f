"""The trees of partitioned tables, and the partition to which a row belongs.

Keys and bounds are compared in their encoded form (`values.key_codec`), so RANGE and LIST work the same way. Each
partition has some half-open segments of bytes:

    FOR VALUES FROM (1, MINVALUE) TO (5, 7)     from key(1) to key(5, 7)
    FOR VALUES IN (1, NULL)                     from key(1) to key(1) + 0xFF, and likewise for NULL
"""

from __future__ import annotations

from bisect import bisect_right
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from itertools import count, cycle
from operator import itemgetter
from typing import Final, TypeAlias

from mynode.base.errors import ErrorSubject
from mynode.base.invariant import unreachable
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import CheckViolationError, FeatureNotSupportedError
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog
from mynode.relation.computed import index_expressions
from mynode.relation.definitions import is_bound
from mynode.relation.failing_rows import failing_row
from mynode.relation.keys import ABOVE, table_record_key
from mynode.relation.names import RelationKey
from mynode.relation.records import decode_record, values_at
from mynode.relation.schema import EXPRESSION, NO_ID, Index, KeyColumn, Partition, Partitioning, Table
from mynode.sql import plan
from mynode.sql.analysis.binding.bound_trees import loaded, without_names, written_text
from mynode.sql.analysis.binding.collating import has_collations
from mynode.sql.analysis.binding.index_expressions import column_types
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.analysis.partitions.hashing import has_new_hash, hash_of_key
from mynode.sql.builtins.function import Function
from mynode.sql.catalog.additions import current_additions
from mynode.sql.catalog.names import current_catalog
from mynode.sql.plan.expressions import Call, ColumnValue, Constant, PlanColumn
from mynode.sql.syntax import ast
from mynode.values.citext import Collated
from mynode.values.compare import OrderKey, order_key_for
from mynode.values.key_codec import encode_value, encode_values
from mynode.values.rules import COLLATIONS, FUNCTIONS, RANGE_BOUNDS, differing, own_rules
from mynode.values.text import parse_text
from mynode.values.types import BOOLEAN, Row, SqlType, Value
lazy from mynode.sql.analysis.collations import orders as collation_orders

Span: TypeAlias = tuple[bytes, bytes]
"""The encoded keys with low <= key < high."""
_ABOVE_ALL: Final = (3,)
"""Greater than each `order_key`."""


class Node:
    """A table that is partitioned, or a partition, or both.

    Everything but the links is computed on first use, because a tree is inconsistent while ALTER TABLE descends it.
    Methods take rows with the columns in the order of their own table.
    """

    def __init__(self, table: Table) -> None:
        self.table = table
        self.parent: Node | None = None
        self._children: list[Node] = []

    @property
    def partitioning(self) -> Partitioning:
        """How the table is partitioned."""
        return self.table.partitioning or unreachable(f"{self.table.name} is partitioned")

    @property
    def is_leaf(self) -> bool:
        """Whether the table holds rows."""
        return self.table.partitioning is None

    @property
    def is_default(self) -> bool:
        """Whether it is the DEFAULT partition of its parent."""
        return self.table.partition is not None and not self.table.partition.kinds

    @cached_property
    def children(self) -> list[Node]:
        """The partitions in the order of their bounds, with the default last."""
        return sorted(self._children, key=lambda child: (child.is_default, child._order))

    @cached_property
    def default(self) -> Node | None:
        """Its DEFAULT partition."""
        return next((child for child in self._children if child.is_default), None)

    def ancestors(self) -> Iterator[Node]:
        """This node, its parent, and so on."""
        node: Node | None = self
        while node is not None:
            yield node
            node = node.parent

    def descendants(self) -> list[Node]:
        """This node and all below it, level by level."""
        found = [self]
        for node in found:  # the list grows during the loop
            found += node.children
        return found

    def leaves(self) -> list[Node]:
        """The tables with rows among `descendants`."""
        return [node for node in self.descendants() if node.is_leaf]

    @cached_property
    def leaf_count(self) -> int:
        """The number of its `leaves`."""
        return len(self.leaves())

    # --- keys ---------------------------------------------------------------------------------------------------------

    @cached_property
    def key_index(self) -> Index:
        """The partition key as an index, which has the same kinds of columns."""
        return replace(key_index(self.table, self.partitioning.keys), rules=self.partitioning.rules)

    @cached_property
    def has_own_rules(self) -> bool:
        """Whether this node computes the keys by which the rows were placed (`binding.index_rules`)."""
        if not self.key_index.has_rules:
            return COLLATIONS not in differing(self.partitioning.rules)
        return index_expressions().is_own(self.table, self.key_index)

    @cached_property
    def is_outdated(self) -> bool:
        """Whether this node's rules may place a row in another partition than the one that has it."""
        is_older = self.partitioning.strategy == "hash" and not self.partitioning.rules
        has_old_order = self.has_older_keys and RANGE_BOUNDS not in dict(self.partitioning.rules)
        return not self.has_own_rules or has_old_order or (is_older and any(map(has_new_hash, self.key_types)))

    @cached_property
    def has_older_keys(self) -> bool:
        """Whether its ranges are on a column whose stored sort keys are not those of its collation today."""
        return self.partitioning.strategy == "range" and any(map(_is_keyed_by_older_order, self.key_types))

    @cached_property
    def key_types(self) -> list[SqlType]:
        """The types of the partition key's columns."""
        return column_types(self.table, self.key_index)

    @cached_property
    def key_of(self) -> Callable[[Row], Row]:
        """Computes the partition key of a row."""
        table, index = self.table, self.key_index
        computed = count(len(table.columns))
        key_of = values_at(
            [column.ordinal if column.expression is None else next(computed) for column in index.columns]
        )
        if not index.expressions:
            return key_of
        compute = index_expressions().compiled(table, index)
        return lambda row: key_of((*row, *(compute(row) or ())))

    @cached_property
    def sort_functions(self) -> Sequence[Function | None]:
        """For each column of the key, what gives it the order of its collation. Empty if none needs that."""
        samples = [Constant(None, each.base, each) for each in self.key_types]
        if self.partitioning.strategy != "range" or not has_collations(samples):
            return ()
        is_renewed = RANGE_BOUNDS in dict(self.partitioning.rules)
        found = [
            collation_orders.sort_function(each.type, (each,), 0)
            if not each.type.is_keyed or (is_renewed and _is_keyed_by_older_order(each.type))
            else None
            for each in samples
        ]
        return found if any(found) else ()

    def _collated(self, key: Sequence[Value]) -> list[Value]:
        pairs = zip(key, self.sort_functions, strict=False)
        return [value if value is None or each is None else each.implementation(value) for value, each in pairs]

    def _in_sql_order(self, key: Row) -> list[OrderKey]:
        pairs = zip(self._collated(key) if self.sort_functions else key, self.key_types, strict=False)
        return [order_key_for(type_)(value) for value, type_ in pairs]

    def encoded(self, key: Sequence[Value]) -> bytes:
        """A key or its first values. A label of an enumerated type counts as its number."""
        if self.sort_functions:
            key = self._collated(key)
        if len(key) == 1 and not self.key_types[0].labels:
            return encode_value(key[0])
        return b"".join(
            [
                encode_value(type_.labels.index(value) if value in type_.labels else value)
                for value, type_ in zip(key, self.key_types, strict=False)
            ]
        )

    # --- bounds -------------------------------------------------------------------------------------------------------

    @cached_property
    def bound(self) -> Row:
        """The values in its bound; see `Partition`."""
        values = () if self.table.partition is None else decode_record(self.table.partition.values)
        if self.parent is None or not any(isinstance(each, Collated) for each in values):
            return values
        pairs = zip(values, cycle(self.parent.key_types), strict=False)  # They can have the keys of an older release.
        return tuple(parse_text(each.text, type_.base) if isinstance(each, Collated) else each for each, type_ in pairs)

    @cached_property
    def hashed(self) -> tuple[int, int]:
        """The modulus and the remainder of a HASH partition."""
        modulus, remainder = self.bound
        return int(str(modulus)), int(str(remainder))

    @cached_property
    def spans(self) -> list[Span]:
        """The keys of a RANGE or LIST partition."""
        parent, values, partition = self.parent, self.bound, self.table.partition
        if parent is None or partition is None or self.is_default or parent.partitioning.strategy == "hash":
            return []
        if parent.partitioning.strategy == "list":
            return sorted((key, key + ABOVE) for key in (parent.encoded((value,)) for value in with_pauses(values)))

        def end(kinds: str, given: Row) -> bytes:
            return parent.encoded(given[: kinds.count(Partition.VALUE)]) + ABOVE * (Partition.MAXVALUE in kinds)

        half = len(values) // 2
        return [(end(partition.kinds[:half], values[:half]), end(partition.kinds[half:], values[half:]))]

    @cached_property
    def _range_in_sql_order(self) -> tuple[list[OrderKey], list[OrderKey]]:
        parent, partition, values = self.parent or self, self.table.partition or unreachable("a partition"), self.bound

        def end(kinds: str, given: Row) -> list[OrderKey]:
            start = parent._in_sql_order(given[: kinds.count(Partition.VALUE)])
            return [*start, _ABOVE_ALL] if Partition.MAXVALUE in kinds else start

        half = len(values) // 2
        return end(partition.kinds[:half], values[:half]), end(partition.kinds[half:], values[half:])

    @property
    def _order(self) -> Sequence[Span] | tuple[int, ...]:
        return self.spans or (() if self.is_default else self.hashed)

    @cached_property
    def _segments(self) -> tuple[list[bytes], list[tuple[bytes, bytes, Node]]]:
        segments = [(*span, child) for child in with_pauses(self._children) for span in child.spans]
        segments.sort(key=itemgetter(0))
        return [low for low, _, _ in segments], segments

    @cached_property
    def _remainders(self) -> dict[int, dict[int, Node]]:
        found: dict[int, dict[int, Node]] = {}
        for child in self._children:
            modulus, remainder = child.hashed
            found.setdefault(modulus, {})[remainder] = child
        return found

    def overlapping(self, span: Span) -> Iterator[tuple[bytes, bytes, Node]]:
        """The segments that have keys in common with the span, in order, each with its partition."""
        lows, segments = self._segments
        for ordinal in range(max(bisect_right(lows, span[0]) - 1, 0), len(lows)):
            if lows[ordinal] >= span[1]:
                return
            if segments[ordinal][1] > span[0]:
                yield segments[ordinal]

    # --- routing ------------------------------------------------------------------------------------------------------

    def hash_of(self, key: Row) -> int:
        """The hash of a partition key."""
        return hash_of_key(key, self.key_types, is_older=not self.partitioning.rules)

    def child_for(self, key: Row) -> Node | None:
        """The partition for this partition key, if there is one."""
        strategy = self.partitioning.strategy
        if strategy == "hash":
            hashed = self.hash_of(key)
            found = (children.get(hashed % modulus) for modulus, children in self._remainders.items())
            return next(filter(None, found), None)
        return self._child_at(self.encoded(key)) if strategy == "list" or None not in key else self.default

    @cached_property
    def _has_array_ranges(self) -> bool:
        return self.partitioning.strategy == "range" and any(each.base.element for each in self.key_types)

    def child_for_new(self, key: Row) -> Node | None:
        """`child_for` a row that is written. Raises `FeatureNotSupportedError` if `<` would choose another partition.

        Rows are placed by their encoded keys, which sort arrays by their sub-arrays, and labels in them as texts.
        """
        child = self.child_for(key)
        if not self._has_array_ranges or None in key:
            return child
        wanted = self._in_sql_order(key)

        def fits(node: Node) -> bool:
            return not node.is_default and node._range_in_sql_order[0] <= wanted < node._range_in_sql_order[1]

        if any(map(fits, with_pauses(self._children))) if child is None or child.is_default else not fits(child):
            raise FeatureNotSupportedError(
                f'cannot place this row in a range partition of relation "{self.table.name}"',
                detail="Range partitions have limited support for arrays of enums or of several dimensions.",
            )
        return child

    def _child_at(self, encoded: bytes) -> Node | None:
        lows, segments = self._segments
        ordinal = bisect_right(lows, encoded) - 1
        return segments[ordinal][2] if ordinal >= 0 and encoded < segments[ordinal][1] else self.default

    def descend(self, row: Row, *, is_new: bool = False) -> tuple[Node, Row]:
        """The lowest table for the row, and the row as this table has it. If it is not a leaf, no partition fits."""
        node, child_for = self, Node.child_for_new if is_new else Node.child_for
        while not node.is_leaf and (child := child_for(node, node.key_of(row))) is not None:
            node, row = child, child._from_parent(row)
        return node, row

    def divide(self, rows: Sequence[Row]) -> Iterator[tuple[Node, list[int], list[Row]]]:
        """Like `descend` for new rows: the lowest tables, each with the ordinals of its rows and with these rows."""
        groups: defaultdict[Node | None, list[int]] = defaultdict(list)
        for at, child in enumerate(self._children_for(list(map(self.key_of, with_pauses(rows))))):
            groups[child].append(at)
        for child, ordinals in groups.items():
            own = [rows[at] for at in ordinals]
            own = own if child is None else list(map(child._from_parent, own))
            if child is None or child.is_leaf:
                yield child or self, ordinals, own
            else:
                yield from ((node, [ordinals[at] for at in places], some) for node, places, some in child.divide(own))

    def _children_for(self, keys: list[Row]) -> Iterable[Node | None]:
        """`child_for_new` for each key. Keys of one plain value are encoded together."""
        if self._has_array_ranges:
            return map(self.child_for_new, with_pauses(keys))
        is_plain = len(self.key_types) == 1 and not (self.key_types[0].labels or self.sort_functions)
        if self.partitioning.strategy == "hash" or not is_plain or None in (values := [value for (value,) in keys]):
            return map(self.child_for, with_pauses(keys))
        return map(self._child_at, encode_values(values))

    def contains(self, row: Row) -> bool:
        """Whether the row is within the bounds of this table and of those above it. See `child_for_new` for errors."""
        node = self
        while node.parent is not None:
            row = node._to_parent(row)
            if node.parent.child_for_new(node.parent.key_of(row)) is not node:
                return False
            node = node.parent
        return True

    def check_bounds(self, row: Row, shown: Sequence[int] = ()) -> None:
        """Raises `CheckViolationError` unless it `contains` the row. For `shown`, see `plan.RowRules`."""
        if not self.contains(row):
            raise CheckViolationError(
                f'new row for relation "{self.table.name}" violates partition constraint',
                detail=failing_row(self.table, row, shown),
                subject=ErrorSubject(self.table.name),
            )

    @cached_property
    def _from_parent(self) -> Callable[[Row], Row]:
        return converter((self.parent or self).table, self.table)

    @cached_property
    def _to_parent(self) -> Callable[[Row], Row]:
        return converter(self.table, (self.parent or self).table)


def forest(catalog: Catalog) -> Mapping[RelationKey, Node]:
    """The nodes of all trees in the catalog."""
    nodes: dict[RelationKey, Node] | None = catalog.derived.get(Node)
    if nodes is None:
        nodes = catalog.derived[Node] = catalog.memory.reused(_linked, catalog.tables_with("relatives"), catalog.basis)
    return nodes


def _linked(tables: Sequence[Table]) -> dict[RelationKey, Node]:
    nodes = {table.key: Node(table) for table in tables}
    for node in nodes.values():
        if node.table.partition is not None and (parent := nodes.get(node.table.partition.parent)) is not None:
            node.parent = parent
            parent._children.append(node)
    return nodes


def node_of(table: Table, catalog: Catalog) -> Node:
    """The node of any table. An ordinary table is a tree by itself."""
    return forest(catalog).get(table.key) or Node(table)


def whole_tree(table: Table, catalog: Catalog) -> list[Table]:
    """All tables that have the same root as this one."""
    *_, root = node_of(table, catalog).ancestors()
    return [node.table for node in root.descendants()]


def with_partitions(table: Table, tables: TableNames) -> list[Table]:
    """The table and all tables below it. The statement depends on all of them."""
    return [tables.known(node.table.key) for node in node_of(table, tables.catalog).descendants()]


def within_bounds(table: Table, columns: Sequence[PlanColumn]) -> plan.CheckRule:
    """The rule for rows that a statement writes straight to a partition. It raises its own error."""
    node = node_of(table, current_catalog())

    def check(*row: Value) -> bool:
        node.check_bounds(row)
        return True

    function = Function("within_bounds", tuple(column.type for column in columns), BOOLEAN, check, strict=False)
    return plan.CheckRule("", Call(function, tuple(map(ColumnValue, columns))))


def key_index(table: Table, keys: Sequence[str]) -> Index:
    """An index with the columns of a partition key."""

    def column(text: str) -> KeyColumn:
        is_expression = is_bound(text) and (
            written_text(text) is not None or not isinstance(without_names(text), ast.ColumnReference)
        )
        tree = None if is_expression else loaded(text, table)
        ordinal = table.ordinal_of(tree.column) if isinstance(tree, ast.ColumnReference) else None
        return KeyColumn(EXPRESSION, expression=text) if ordinal is None else KeyColumn(ordinal)

    return Index(NO_ID, "", tuple(map(column, keys)), searched_with=current_additions())


def _is_keyed_by_older_order(type_: SqlType) -> bool:
    stored = type_.base.collation
    return stored is not None and stored.is_older and stored.is_deterministic


def with_own_rules(table: Table) -> Table:
    """A partitioned table with the rules by which this node places rows."""
    partitioning = table.partitioning or unreachable(f"{table.name} is partitioned")
    index = key_index(table, partitioning.keys)
    rules = index_expressions().rules(table, index) if index.has_rules else own_rules((FUNCTIONS,))
    if (node := Node(table)).has_older_keys:
        rules = own_rules({COLLATIONS, RANGE_BOUNDS, *dict(rules)})
    elif node.sort_functions:
        rules = own_rules({COLLATIONS, *dict(rules)})
    return replace(table, partitioning=replace(partitioning, rules=rules))


def ordinals_in(source: Table, target: Table) -> list[int]:
    """For each column of `target`, the ordinal of the column with the same name in `source`."""
    ordinals = {column.name: ordinal for ordinal, column in enumerate(source.columns)}
    return [ordinals[column.name] for column in target.columns]


def converter(source: Table, target: Table) -> Callable[[Row], Row]:
    """A function from a row of one table of a tree to the same row in another."""
    ordinals = ordinals_in(source, target)
    return tuple if ordinals == sorted(ordinals) else values_at(ordinals)


def read_definition(table: Table, transaction: Transaction) -> None:
    """Make the transaction conflict with changes of a table that its statement has come to use."""
    if transaction.record_reads:
        transaction.reads.add_key(table_record_key(table.key, transaction.database))
