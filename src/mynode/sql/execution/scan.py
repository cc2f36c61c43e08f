"""Operators that read a table: the whole table, a range of an access path, or the rows with given keys."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence, Set
from contextlib import suppress
from functools import partial
from itertools import chain, compress, islice
from operator import add, length_hint
from typing import Final, TypeAlias

from mynode.base import intake
from mynode.base.frozen import Frozen
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import SqlError
from mynode.mvcc.decoded import Decoder, Run, Search
from mynode.mvcc.transaction import Item, Transaction, runs_of
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import KeySet
from mynode.relation import covering
from mynode.relation.covering import FromEntries
from mynode.relation.keys import ABOVE
from mynode.relation.paths import ADDRESS, AccessPath, Bound, KeyEncoder, KeyLimits, check_deleted
from mynode.relation.records import record_decoder, scan_decoder
from mynode.relation.rows import TableRows
from mynode.sql import plan
from mynode.sql.execution.context import Batches, ExecutionContext, RowsOf
from mynode.sql.plan.expressions import Expression
from mynode.values.types import Row, Value

Limits: TypeAlias = Callable[[ExecutionContext], KeyLimits]
Ranges: TypeAlias = Callable[[ExecutionContext], list[KeyLimits]]
"""They are in ascending order, apart from each other, and not empty."""
Keys: TypeAlias = Callable[[ExecutionContext], Sequence[Row]]
FirstRows: TypeAlias = Callable[[ExecutionContext], int]
"""The size of a scan's first batch; 0 for the usual one. See `read_ahead`."""
Sieve: TypeAlias = Callable[[Sequence[Row], ExecutionContext], Sequence[int]]
"""The positions of the rows that the filter above a scan may accept. It has no effects."""

Begun: TypeAlias = ReadView | Transaction
"""What a scan saw when it began: a view, or the transaction with its own writes until then."""
Relief: TypeAlias = Callable[[Begun, KeyLimits, Run, "Given", ExecutionContext], Iterator[Run] | None]
"""Gets the rest of a long scan's range, and its last run. See `long_scans`."""

_LONG_ROWS: Final = 5_000
"""A scan asks for `Relief` after every so many rows."""
_FIRST_STEP: Final = 16
"""The size of the first batch. Each later batch doubles in size, so that a LIMIT reads few unused rows."""
FIRST_LOOKUPS: Final = 7
"""Likewise for the rows of an index. Their batches grow more slowly, because each row costs as much as a batch."""
FEW_IN_LEAF: Final = 16
"""Taking up to so many rows from a leaf one by one is faster than starting a scan."""
_MANY_LOOKUPS: Final = 48
"""If the plan reads all rows. A cursor or SELECT INTO can still stop early."""
_FEW_RUNS: Final = 16
"""From so many runs on, which is a few thousand entries, a direct scan sorts them."""


class Given(Frozen):
    """How rows are returned.

    Attributes:
        reverse: in the reverse order of the path.
        with_key: with the row's key as an additional last value.
        is_locked: the statement changes or locks them. They have their keys.
        fetches: see `plan.Scan.fetches`.
        from_entries: makes them from what the path has, for a scan that is index-only or needs no columns.
        is_read_whole: the plan reads all rows, so even the first batch is full.
        sieve: for locked rows; see `_sifted`.
        search: see `needles`.
        relief: see `long_scans`.
        is_direct: see `change_inputs`. The order of the rows does not matter then.
    """

    reverse: bool
    with_key: bool
    is_locked: bool
    fetches: bool
    from_entries: FromEntries | None
    decoder: Decoder
    is_read_whole: bool
    first_rows: FirstRows
    sieve: Sieve | None = None
    search: Callable[[ExecutionContext], Search | None] | None = None
    relief: Relief | None = None
    is_direct: bool = False

    def reads_exactly(self, transaction: Transaction) -> bool:
        """See `LockNotes.reads_exactly`."""
        return transaction.notes.reads_exactly and transaction.record_reads and not self.is_read_whole

    @property
    def first_lookups(self) -> int:
        """The size of the first batch of rows that an index finds."""
        return _MANY_LOOKUPS if self.is_read_whole else FIRST_LOOKUPS


def usual_first_rows(_: ExecutionContext) -> int:
    """The `FirstRows` of a scan that nothing is known to stop early."""
    return 0


def without_columns(keys: Sequence[bytes], _: Sequence[bytes]) -> list[Row]:
    """The `FromEntries` of a scan whose rows are only counted. It suits any path."""
    return [()] * len(keys)


def decoder_of(node: plan.Scan, encoded: Set[int]) -> Decoder:
    """It need not decode the columns at these ordinals. A scan without keys changes no row, so it may drop some."""
    return scan_decoder(node.table, encoded, node.unused if node.key is None else frozenset())


def without_records(node: plan.Scan) -> FromEntries | None:
    """How the scan makes rows, if it need not decode their records."""
    if node.bare:
        return without_columns
    return covering.from_entries(node.table, node.path, node.used) if node.path and node.is_index_only else None


def scan(rows: TableRows, limits: Limits, give: Given) -> Batches:
    """The rows between two keys of the table or of one of its indexes."""

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        low, high = limits(context)
        if low < high:
            yield from rows_between(rows, low, high, give, context, give.first_rows(context))

    return run


def rows_between(
    rows: TableRows, low: bytes, high: bytes, give: Given, context: ExecutionContext, first: int = 0
) -> Iterator[list[Row]]:
    """The result of `scan` for these keys. For `first`, see `FirstRows`."""
    transaction = context.transaction.for_scan(is_locked=give.is_locked)
    is_exact, sieve = give.reads_exactly(transaction), give.sieve
    if give.fetches and (give.is_read_whole or (is_exact and sieve)):
        sift = [partial(_sifted_entries, rows, give.decoder, sieve, context)] if is_exact and sieve else []
        first = 1 if is_exact else first or _MANY_LOOKUPS
        entries = transaction.scan_runs(low, high, reverse=give.reverse, first=first, longest=ROWS_PER_BATCH, sift=sift)
        return _batches(rows, _fetched(transaction, entries, give), give, transaction)
    if give.fetches or (is_exact and sieve is None):
        return rows_of(rows, transaction.scan(low, high, reverse=give.reverse), give, transaction, first)
    decoder = give.decoder
    steps = [partial(_sifted, rows, sieve, context, is_exact)] if sieve else []
    if give.search and not transaction.notes.reads_exactly:  # SKIP LOCKED must see the rows that others hold.
        decoder = decoder.searching(partial(give.search, context))
        has_written = bool(transaction.writes)  # Copying its writes would slow down a short range.
        if give.relief and (not has_written or (low, high) == (rows.low, rows.high)):
            begun = transaction.at_present() if has_written else transaction.view
            steps.insert(0, partial(_relieved, give.relief, begun, (low, high), give, context))
    runs = transaction.scan_runs(
        low,
        high,
        reverse=give.reverse,
        first=1 if is_exact else first or (ROWS_PER_BATCH if give.is_read_whole else _FIRST_STEP),
        longest=ROWS_PER_BATCH,
        decoder=None if give.from_entries else decoder,
        all_keys=give.with_key,
        reads_long=give.from_entries is not without_columns,
        sift=steps,
    )
    return _batches(rows, runs, give, transaction)


def _relieved(
    relief: Relief, begun: Begun, limits: KeyLimits, give: Given, context: ExecutionContext, runs: Iterator[Run]
) -> Iterator[Run]:
    count = 0
    for run in runs:
        yield run
        if (count := count + len(run[1])) > _LONG_ROWS and run[0]:
            count, rest = 0, (limits[0], run[0][-1]) if give.reverse else (run[0][-1] + b"\0", limits[1])
            if others := relief(begun, rest, run, give, context):
                yield from others
                return


def _sifted(
    rows: TableRows, sieve: Sieve, context: ExecutionContext, is_exact: bool, runs: Iterator[Run]
) -> Iterator[Run]:
    """The rows that the sieve lets through; one at a time if `is_exact`.

    A row that may be locked is costly: it gets its key, `rechecked` and SKIP LOCKED look at it, and an exact scan hands
    it over by itself. The finished jobs of a queue need none of this. The filter above still decides, so it is always
    right to let a row through.
    """
    for keys, values in runs:
        found = _passing(rows, sieve, context, (keys, values), is_exact=is_exact)
        if is_exact:
            yield from (([keys[at]], [values[at]]) for at in found)
        elif len(found) == len(keys):
            yield keys, values
        elif found:
            yield [keys[at] for at in found], [values[at] for at in found]


def _sifted_entries(
    rows: TableRows, decoder: Decoder, sieve: Sieve, context: ExecutionContext, runs: Iterator[Run]
) -> Iterator[Run]:
    """Like `_sifted`, for the exact scan of an index. A dropped row counts as read once the scan has passed it."""
    transaction = context.transaction
    for entries, keys in runs:
        found: Sequence[int] = range(len(keys))
        values = transaction.unrecorded().get_rows(keys, decoder) if len(keys) >= FIRST_LOOKUPS else []
        if values and len(values) == len(keys) and None not in values:
            found = _passing(rows, sieve, context, (keys, values), is_exact=True)
        start = 0
        for at in found:
            transaction.rely_on(keys[start:at])
            yield [entries[at]], [keys[at]]
            start = at + 1
        transaction.rely_on(keys[start:])


def _passing(rows: TableRows, sieve: Sieve, context: ExecutionContext, run: Run, *, is_exact: bool) -> Sequence[int]:
    pause_if_due()
    (keys, values), notes = run, context.transaction.notes
    batch = rows.arrange(values) if rows.arrange else values
    found: Sequence[int] = range(len(keys))
    with suppress(SqlError):  # The filter raises it again, if the statement gets as far as that row.
        if is_exact or not sieve(batch[:1], context):  # Where most rows pass, testing them twice does not pay.
            found = sieve(batch, context)
    for taken in (notes.busy, notes.claims) if notes.reads_exactly else ():
        if taken and not taken.isdisjoint(keys):  # Only the rows that SKIP LOCKED sees are spared validation.
            found = sorted({*found, *(at for at, key in enumerate(keys) if key in taken)})
    return found


def rows_of(
    rows: TableRows, found: Iterable[Item], give: Given, transaction: Transaction, first: int = 0, later: int = 0
) -> Iterator[list[Row]]:
    """The rows for items of a path that are found one by one.

    For `first`, see `FirstRows`; `later` is for the next batches.
    """
    later = later or give.first_lookups
    sizes = (1, 1, 1) if give.reads_exactly(transaction) else (first or later, later, ROWS_PER_BATCH)
    runs = runs_of(found, *sizes)
    if give.fetches:
        return _batches(rows, _fetched(transaction, runs, give), give, transaction)
    return _batches(rows, runs, give, transaction, give.decoder)


def _fetched(transaction: Transaction, entries: Iterable[Run], give: Given) -> Iterator[Run]:
    """Like `paths.records_at`, but decoded and in runs."""
    for _, all_keys in _in_table_order(transaction, iter(entries)) if give.is_direct else entries:
        rest = all_keys
        while rest:
            values = transaction.get_rows(rest, give.decoder)
            keys, rest = rest[: len(values)], rest[len(values) :]
            if None in values:
                check_deleted(transaction, [key for key, row in zip(keys, values, strict=True) if row is None])
                keys, values = existing(keys, values)
            yield keys, values


def _in_table_order(transaction: Transaction, entries: Iterator[Run]) -> Iterator[Run]:
    """Sort many entries by the keys of their rows. Each page is then read once, and the writes need no sorting.

    That needs temporary files. The sorted runs have only the keys of the rows.
    """
    first = list(islice(entries, _FEW_RUNS))
    if len(first) < _FEW_RUNS or transaction.writes.files is None:
        yield from chain(first, entries)
        return
    found = KeySet(transaction.writes)
    for _, keys in chain(first, entries):
        pause_if_due()
        for key in keys:
            found.add(key)
    for keys in found.ascending(ROWS_PER_BATCH):
        yield [], keys


def existing(keys: list[bytes], found: list[Row | None]) -> Run:
    """The keys for which `Transaction.get_rows` has found a row, and these rows."""
    exist = [row is not None for row in found]
    return list(compress(keys, exist)), list(compress(found, exist))


def _batches(
    rows: TableRows, runs: Iterable[Run], give: Given, transaction: Transaction, decoder: Decoder | None = None
) -> Iterator[list[Row]]:
    arrange, from_entries = rows.arrange, give.from_entries
    for keys, values in runs:
        pause_if_due()
        if from_entries:
            yield from_entries(keys, values)
            continue
        batch = decoder.decode(values) if decoder else values
        batch = arrange(batch) if arrange else batch
        if give.with_key:
            batch = list(map(add, batch, zip(keys)))
        yield rechecked(batch, transaction) if give.is_locked else batch


def rechecked(batch: list[Row], transaction: Transaction) -> list[Row]:
    """Those of the rows, with their keys, that the statement may change or lock; see `mvcc.recheck`."""
    if (recheck := transaction.notes.recheck) is None:
        return batch
    return [row for row in batch if isinstance(key := row[-1], bytes) and recheck.admits(key, transaction.view)]


def whole(limits: KeyLimits) -> Limits:
    """Limits that are the same in each execution."""
    return lambda _: limits


def key_range(path: AccessPath, access: plan.KeyRange) -> tuple[list[Expression], Callable[[Row], KeyLimits]]:
    """The expressions on which a range of a path depends, and a function that turns their values into its limits."""
    encode, length, low, high = path.encoder(), len(access.prefix), access.low, access.high
    column = path.columns[length]

    def limits(values: Row) -> KeyLimits:
        if None in values:
            return b"", b""
        return path.between(
            encode(values[:length]),
            column,
            None if low is None else Bound(values[length], low.inclusive),
            None if high is None else Bound(values[-1], high.inclusive),
        )

    return [*access.prefix, *(bound.value for bound in (low, high) if bound is not None)], limits


def united(ranges: Sequence[Limits]) -> Ranges:
    """The keys in any of the ranges, which may overlap."""

    def run(context: ExecutionContext) -> list[KeyLimits]:
        merged: list[KeyLimits] = []
        for low, high in sorted(limits(context) for limits in ranges):
            if merged and low <= merged[-1][1]:
                merged[-1] = merged[-1][0], max(merged[-1][1], high)
            elif low < high:
                merged.append((low, high))
        return merged

    return run


def key_ranges(rows: TableRows, ranges: Ranges, give: Given) -> Batches:
    """The rows in several ranges of a path, in its order."""

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        for limits in ranges(context)[:: -1 if give.reverse else 1]:
            yield from scan(rows, whole(limits), give)(context)

    return run


def key_points(
    rows: TableRows,
    path: AccessPath,
    keys: Keys,
    width: int,
    null_ordinals: Sequence[int],
    give: Given,
    *,
    counts_few: bool,
) -> Batches:
    """The rows with one of these combinations of values in the path's first `width` columns, in the order of the path.

    A key with a NULL finds no rows, except for a NULL in one of the `null_ordinals`, which finds rows with NULL.

    Args:
        counts_few: the rows are only counted, and a key probably has few.
    """
    wanted = _wanted(rows, path, keys, width, null_ordinals, reverse=give.reverse)
    if path.is_unique and width == len(path.columns) and not null_ordinals:
        return _single_rows(rows, path, wanted, give)
    ahead = give.first_lookups
    by_entries = not path.is_primary and give.from_entries is not without_columns
    tries_few = give.is_read_whole and (by_entries or counts_few)

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        transaction, first = context.transaction.for_scan(is_locked=give.is_locked), give.first_rows(context)
        prefixes = wanted(context)
        if by_entries and not (tries_few and len(prefixes) == 1) and not give.reads_exactly(transaction):
            items = _entries_with(transaction, prefixes, reverse=give.reverse, ahead=ahead)
            yield from rows_of(rows, items, give, transaction, first)
            return
        for low in prefixes:
            pause_if_due()
            if not tries_few or (few := transaction.few_items(low, low + ABOVE, ahead)) is None:
                yield from rows_between(rows, low, low + ABOVE, give, context, first or (ahead if by_entries else 0))
            elif few:
                found, values = map(list, zip(*(few[::-1] if give.reverse else few), strict=True))
                runs = _fetched(transaction, [(found, values)], give) if give.fetches else [(found, values)]
                yield from _batches(rows, runs, give, transaction)

    return run


def point_ranges(rows: TableRows, path: AccessPath, keys: Keys, width: int, null_ordinals: Sequence[int]) -> Ranges:
    """The ranges that `key_points` reads."""
    wanted = _wanted(rows, path, keys, width, null_ordinals, reverse=False)
    return lambda context: [(low, low + ABOVE) for low in wanted(context)]


def _entries_with(transaction: Transaction, prefixes: Iterable[bytes], *, reverse: bool, ahead: int) -> Iterator[Item]:
    for low in prefixes:
        pause_if_due()
        yield from transaction.items_in(low, low + ABOVE, reverse=reverse, ahead=ahead)


def row_at(rows: TableRows, path: AccessPath, key: Keys, give: Given) -> RowsOf:
    """The row with a full key of a unique path, as a list with at most one row."""
    encode, find = _key_encoder(rows, path), _finder(rows, path, give)

    def rows_of(context: ExecutionContext) -> list[Row]:
        (values,) = key(context)
        return [] if None in values else find(context.transaction, (encode(values),))

    return rows_of


def _key_encoder(rows: TableRows, path: AccessPath) -> KeyEncoder:
    if path.columns == (ADDRESS,):
        return partial(_key_at, rows)
    return rows.encode_key if path.is_primary else path.encoder()


def _wanted(
    rows: TableRows, path: AccessPath, keys: Keys, width: int, null_ordinals: Sequence[int], *, reverse: bool
) -> Callable[[ExecutionContext], list[bytes]]:
    encode = _key_encoder(rows, path)
    compared = [ordinal for ordinal in range(width) if ordinal not in null_ordinals]

    def wanted(context: ExecutionContext) -> list[bytes]:
        if null_ordinals:
            found = [encode(key) for key in keys(context) if None not in [key[ordinal] for ordinal in compared]]
        else:
            found = [encode(key) for key in keys(context) if None not in key]
        return found if len(found) <= 1 else sorted(set(found), reverse=reverse)

    return wanted


def _key_at(rows: TableRows, address: Sequence[Value]) -> bytes:
    """The key in a `ctid`, or else any key of the table. A filter above the scan compares the address again."""
    digits = str(address[0])[1:].partition(",")[0]
    key = bytes.fromhex(digits[: len(digits) & -2])
    return key if rows.low <= key < rows.high else rows.low


def _finder(rows: TableRows, path: AccessPath, give: Given) -> Callable[[Transaction, Iterable[bytes]], list[Row]]:
    """A function that returns the existing rows for full keys of a unique path."""
    decode, with_key, is_locked = record_decoder(rows.table, give.decoder.decode_used), give.with_key, give.is_locked
    if from_entries := give.from_entries:
        return partial(_entries_at, from_entries)

    def by_primary_key(transaction: Transaction, keys: Iterable[bytes]) -> list[Row]:
        get = transaction.for_scan(is_locked=is_locked).get
        found: list[Row] = []
        for key in keys:
            record = get(key)
            if record is not None:
                row = decode(record)
                found.append((*row, key) if with_key else row)
        return rechecked(found, transaction) if is_locked else found

    def by_index(transaction: Transaction, keys: Iterable[bytes]) -> list[Row]:
        search = transaction.for_scan(is_locked=is_locked)
        items = [item for key in keys if (item := path.find(search, key)) is not None]
        found = [(*decode(record), key) if with_key else decode(record) for key, record in items]
        return rechecked(found, transaction) if is_locked else found

    return by_primary_key if path.is_primary else by_index


def _entries_at(from_entries: FromEntries, transaction: Transaction, keys: Iterable[bytes]) -> list[Row]:
    get = transaction.for_scan().get
    found = {key: value for key in keys if (value := get(key)) is not None}
    return from_entries(list(found), list(found.values()))


def _single_rows(
    rows: TableRows, path: AccessPath, wanted: Callable[[ExecutionContext], list[bytes]], give: Given
) -> Batches:
    find, by_row_keys = _finder(rows, path, give), path.is_primary and not give.from_entries

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        keys, done = wanted(context), 0
        while by_row_keys and len(keys) - done >= FIRST_LOOKUPS:
            search, part = context.transaction.for_scan(is_locked=give.is_locked), keys[done : done + ROWS_PER_BATCH]
            done += len(found := search.get_rows(part, give.decoder))
            yield from _batches(rows, [existing(part, found)], give, search)
        rest = iter(keys[done:])
        while left := length_hint(rest):
            pause_if_due()
            yield find(context.transaction, rest if left == 1 else intake.one_batch(rest))

    return run
