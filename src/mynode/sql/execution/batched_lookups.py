"""A join by look-ups that finds the partners of many left rows at once.

Starting the operators of the right side takes longer than finding a few rows. So if that side only finds and filters
rows, this join fetches and decodes them together, and pairs them as a hash join does.

Invariant: the result and its order are those of `joins.lookup_joined`, and so is the read set once all rows are read.
That join takes over the rest of a batch at the first row whose partners cannot be found quickly.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Set
from functools import cache, partial
from itertools import pairwise, takewhile
from typing import Final, TypeAlias

from mynode.base.limits import MAX_KEY_BYTES, ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.mvcc.transaction import Item, Transaction
from mynode.relation.keys import ABOVE
from mynode.relation.names import RelationKey
from mynode.relation.paths import AccessPath
from mynode.relation.rows import TableRows
from mynode.sql import plan
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.execution.joins import Joining, Probed, inner_match, tested_match
from mynode.sql.execution.scan import FEW_IN_LEAF, decoder_of, existing, rechecked, without_records
from mynode.sql.execution.vectors.choice import Lookup, lookup_of
from mynode.sql.optimizer.costs import can_batch
from mynode.sql.optimizer.estimate import estimated_rows, has_statistics
from mynode.sql.plan.expressions import as_inner
from mynode.sql.plan.parts import is_volatile_plan
from mynode.values.types import SHORT_TYPES, Row

_FEWEST_ROWS: Final = 4
_MOST_PARTNERS: Final = 64

_Find: TypeAlias = Callable[[Transaction, list[bytes | None]], list[list[Row]]]
"""The partners for the first of these keys, as far as they can be found quickly. The key None has no partners."""


def batched(
    node: plan.LookupJoin,
    tables: Mapping[RelationKey, TableRows],
    by_rows: Joining,
    carried: Mapping[int, Set[int]],
    *,
    is_read_whole: bool,
) -> Joining:
    """A faster form of the join `by_rows`. It is compiled when the first batch needs it.

    Args:
        carried: see `carried.carried_by`.
        is_read_whole: only then does it read ahead in rows that the statement changes or locks.
    """
    lookup = partial(lookup_of, node, with_keys=is_read_whole, in_order=True)
    at_once = cache(lambda: _at_once(node, lookup(), tables, by_rows, carried))

    def run(left: Iterable[list[Row]], context: ExecutionContext) -> Iterator[list[Row]]:
        for batch in left:
            yield from (by_rows if len(batch) < _FEWEST_ROWS else at_once())((batch,), context)

    return run


def _at_once(
    node: plan.LookupJoin,
    lookup: Lookup | None,
    tables: Mapping[RelationKey, TableRows],
    by_rows: Joining,
    carried: Mapping[int, Set[int]],
) -> Joining:
    if lookup is None or (path := lookup.scan.path) is None or is_volatile_plan(node.right):
        return by_rows
    scan, own = lookup.scan, set(node.left.columns)
    is_unique = path.is_unique and len(lookup.keys) == len(path.columns)
    stops_early = node.kind in plan.ONE_SIDED and not is_unique
    is_plain = scan.stake is None and node.right.columns == scan.columns and len(lookup.conditions) <= 1
    has_many = has_statistics(scan) and estimated_rows(scan) > _most_partners(scan, path)
    if not (is_plain and can_batch(scan)) or has_many or (stops_early and not scan.bare):
        return by_rows
    rows = tables[scan.table.key]
    encode = rows.encode_key if path.is_primary else path.encoder()
    if is_unique and path.is_primary:
        find = _by_primary_key(rows, scan, carried.get(id(scan), scan.unused))
    else:
        find = _by_items(rows, scan, path, is_unique)
    is_locked = scan.key is not None and scan.is_locked
    values_of = Compiler(node.left.columns).rows(None, [as_inner(value, own) for value, _ in lookup.keys])
    condition = as_inner(lookup.conditions[0], own) if lookup.conditions else None
    if node.kind is plan.JoinKind.INNER:
        match = inner_match(Compiler(node.left.columns, scan.columns).pairs(condition, None, short_keys=True))
    else:
        test = None if condition is None else Compiler((*node.left.columns, *scan.columns)).rows(condition, None)
        match = tested_match(node.kind, len(scan.columns), test)
    are_short = all(value.type in SHORT_TYPES for value, _ in lookup.keys)

    def keys_of(batch: list[Row], context: ExecutionContext) -> list[bytes | None]:
        """The keys up to the first long one, because a batch of those could fill the memory."""
        found = (
            values_of(batch, context) if are_short else (values_of((row,), context)[0] for row in with_pauses(batch))
        )
        keys = (None if None in values else encode(values) for values in found)
        return list(keys if are_short else takewhile(lambda key: not key or len(key) <= MAX_KEY_BYTES, keys))

    def run(left: Iterable[list[Row]], context: ExecutionContext) -> Iterator[list[Row]]:
        for batch in left:
            if stops_early and context.transaction.for_scan().record_reads:  # The read set ends at the first partner.
                yield from by_rows((batch,), context)
                continue
            keys, done, search = keys_of(batch, context), 0, context.transaction.for_scan(is_locked=is_locked)
            while done < len(batch):
                if not (partners := find(search, keys[done : done + ROWS_PER_BATCH])):
                    yield from by_rows((batch[done:],), context)
                    break
                pause_if_due()
                found = zip(batch[done : done + len(partners)], [each or None for each in partners], strict=True)
                yield from match(Probed(found, max(map(len, partners))), context)
                done += len(partners)

    return run


def _most_partners(scan: plan.Scan, path: AccessPath) -> int:
    return FEW_IN_LEAF if path.is_primary or scan.bare else _MOST_PARTNERS


def _by_primary_key(rows: TableRows, scan: plan.Scan, encoded: Set[int]) -> _Find:
    decoder = decoder_of(scan, encoded)
    arrange = (lambda found: [()] * len(found)) if scan.bare else rows.arrange

    def find(transaction: Transaction, keys: list[bytes | None]) -> list[list[Row]]:
        wanted = list(filter(None, dict.fromkeys(keys)))
        found = transaction.get_rows(wanted, decoder)
        answered = keys if len(found) == len(wanted) else keys[: keys.index(wanted[len(found)])]
        wanted, found = existing(wanted, found)
        pairs = zip(wanted, arrange(found) if arrange else found, strict=True)
        if scan.key is None:
            by_key: dict[object, list[Row]] = {key: [row] for key, row in pairs}
        else:
            keyed = [(*row, key) for key, row in pairs]
            by_key = {row[-1]: [row] for row in (rechecked(keyed, transaction) if scan.is_locked else keyed)}
        return [by_key.get(key) or [] for key in answered]

    return find


def _by_items(rows: TableRows, scan: plan.Scan, path: AccessPath, is_unique: bool) -> _Find:
    """Through an index, or by the first columns of the primary key."""
    decoder, arrange = decoder_of(scan, scan.unused), rows.arrange
    covered = without_records(scan)
    most = _most_partners(scan, path)

    def items_with(transaction: Transaction, key: bytes) -> list[Item] | None:
        if is_unique:
            return [] if (value := transaction.get(key)) is None else [(key, value)]
        return transaction.few_items(key, key + ABOVE, most)

    def rows_of(transaction: Transaction, items: list[Item]) -> list[Row]:
        keys, values = zip(*items, strict=True)
        if covered:
            return covered(keys, values)
        if path.is_primary:  # The read set has their ranges.
            found = transaction.unrecorded().get_rows(keys, decoder)
        else:
            found = transaction.get_rows(values, decoder)
        return arrange(found) if arrange else found

    def find(transaction: Transaction, keys: list[bytes | None]) -> list[list[Row]]:
        items: list[Item] = []
        ends = [0]
        for key in with_pauses(keys):
            if len(items) >= ROWS_PER_BATCH or (more := items_with(transaction, key) if key else []) is None:
                break
            items += more
            ends.append(len(items))
        found = rows_of(transaction, items) if items else []
        return [found[start:end] for start, end in pairwise(ends) if end <= len(found)]

    return find
