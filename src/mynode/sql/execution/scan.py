"""The operator of a `physical.nodes.Scan`. It reads a whole path, some of its ranges, or the rows with given keys."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cache, partial
from itertools import chain, compress, islice, starmap
from operator import add, length_hint
from typing import Final, TypeAlias, assert_never

from mynode.base import intake
from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import SqlError
from mynode.mvcc.decoded import Decoder, Run, Search
from mynode.mvcc.transaction import Item, Transaction, runs_of
from mynode.mvcc.writeset import KeySet
from mynode.relation import covering, needles
from mynode.relation.covering import FromEntries
from mynode.relation.grids import ANY, Cuts, Grid
from mynode.relation.keys import ABOVE
from mynode.relation.paths import ADDRESS, AccessPath, Bound, KeyEncoder, KeyLimits, check_deleted
from mynode.relation.records import record_decoder, scan_decoder
from mynode.relation.rows import TableRows
from mynode.relation.schema import KeyColumn, Table
from mynode.sql import plan
from mynode.sql.execution import hedging
from mynode.sql.execution.analyze import note
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import Batches, ExecutionContext, RowsOf
from mynode.sql.execution.sort import rows_wanted
from mynode.sql.physical import vector_forms
from mynode.sql.physical.demands import FIRST_LOOKUPS
from mynode.sql.physical.nodes import FirstBatch, Prefilter, Reads, Scan, TableAccess
from mynode.sql.plan.expressions import Constant, Expression
from mynode.values.key_codec import column_encoder
from mynode.values.types import Row, Value
lazy from mynode.sql.inverted import api as inverted

Limits: TypeAlias = Callable[[ExecutionContext], KeyLimits]
Ranges: TypeAlias = Callable[[ExecutionContext], list[KeyLimits]]
"""They are in ascending order, apart from each other, and not empty."""
Keys: TypeAlias = Callable[[ExecutionContext], Sequence[Row]]
FirstRows: TypeAlias = Callable[[ExecutionContext], int]
"""The size of a scan's first batch; 0 for the usual one."""
Sieve: TypeAlias = Callable[[Sequence[Row], ExecutionContext], Sequence[int]]
"""The positions of the rows that the filter above a scan may accept. It has no effects."""

_FIRST_STEP: Final = 16
"""The size of the first batch. Each later batch doubles in size, so that a LIMIT reads few unused rows."""
_MANY_LOOKUPS: Final = 48
"""The first batch of an index scan, if the plan reads all rows. A cursor or SELECT INTO can still stop early."""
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
        search: tells which leaves can have the values of the prefilter; see `relation.needles`.
        is_direct: see `physical.nodes.Scan.in_any_order`.
    """

    node: Scan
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


def first_rows(batch: FirstBatch | None) -> FirstRows:
    """The size of the first batch in each execution."""
    if batch is None:
        return usual_first_rows
    if all(each is None or isinstance(each, Constant) for each in batch.counts):
        counts = tuple(each.value if isinstance(each, Constant) else None for each in batch.counts)
        size = min(rows_wanted(counts) or 0, batch.most)
        return lambda _: size
    numbers = Compiler().row_counts(*batch.counts)
    return lambda context: min(rows_wanted(numbers(context)) or 0, batch.most)


def decoder_of(node: Scan) -> Decoder:
    """A scan without keys changes no row, so it may drop the columns that it neither decodes nor passes on."""
    encoded = frozenset(range(len(node.table_columns))) - node.decoded
    return scan_decoder(node.table, encoded, encoded - node.passed if node.key is None else frozenset())


def without_records(node: Scan) -> FromEntries | None:
    """How the scan makes rows, if it need not decode their records."""
    if node.reads is Reads.ENTRIES and node.path is not None:
        return covering.from_entries(node.table, node.path, {*node.decoded, *node.passed})
    return without_columns if node.reads is Reads.NOTHING else None


def _given(node: Scan) -> Given:
    prefilter = node.prefilter or Prefilter((), None)
    test = prefilter.before_locks
    return Given(
        node,
        reverse=node.reverse,
        with_key=node.key is not None,
        is_locked=node.is_locked,
        fetches=node.reads is Reads.FETCHED_RECORDS,
        from_entries=without_records(node),
        decoder=decoder_of(node),
        is_read_whole=node.is_read_whole,
        first_rows=first_rows(node.first_batch),
        sieve=None if test is None else Compiler(node.table_columns).positions(test),
        search=_leaf_search(node.table, prefilter) if prefilter.values else None,
        is_direct=node.in_any_order,
    )


def _leaf_search(table: Table, prefilter: Prefilter) -> Callable[[ExecutionContext], Search | None]:
    wanted = cache(lambda: [(ordinal, Compiler().values(values)) for ordinal, values in prefilter.values])

    def for_execution(context: ExecutionContext) -> Search | None:
        try:
            return needles.search(table, [(ordinal, compute(context)) for ordinal, compute in wanted()])
        except SqlError:  # The filter raises it again, if a row gets as far as that value.
            return None

    return for_execution


def scanned(node: Scan, rows: TableRows) -> Batches:
    """The operator of the scan."""
    logical, give = node.origin, _given(node)
    if isinstance(logical, plan.Scan) and logical.stake is not None:
        stake = hedging.Stake(logical.stake, logical.knowledge)
        if give.sieve and give.fetches:
            give = replace(give, sieve=stake.counting(give.sieve, logical.table_rows))
        return stake.counted(_scanned(node, rows, give))
    return _scanned(node, rows, give)


def _scanned(node: Scan, rows: TableRows, give: Given) -> Batches:
    if (path := node.path) is None:
        table = scan(rows, whole((rows.low, rows.high)), give)
        return table if node.search is None else inverted.searched(rows, node.columns, node.search, table, give)
    match node.access:
        case plan.FullScan():
            return scan(rows, whole(path.limits), give)
        case plan.KeyPoints(keys, null_ordinals):
            values = Compiler().value_rows(keys)
            return key_points(rows, path, values, len(keys[0]), null_ordinals, give, counts_few=node.has_few_per_key)
        case plan.KeyRange():
            return scan(rows, _limits(path, node.access), give)
        case plan.KeyRanges():
            return key_ranges(rows, ranges_of(node, rows), give)
        case plan.KeyGrid():
            return _skip_scan(rows, path, node.access, give)
    assert_never(node.access)


def single_row(node: Scan, rows: TableRows) -> RowsOf:
    """The operator of a scan of one full key of a unique path. It returns at most one row."""
    if node.path is None or not isinstance(node.access, plan.KeyPoints):
        unreachable("the scan has a key")
    key = Compiler().value_rows(node.access.keys)
    encode, find = _key_encoder(rows, node.path), _finder(rows, node.path, _given(node))

    def rows_of(context: ExecutionContext) -> list[Row]:
        (values,) = key(context)
        return [] if None in values else find(context.transaction, (encode(values),))

    return rows_of


def ranges_of(node: TableAccess, rows: TableRows) -> Ranges:
    """The keys that a scan reads, if that is a whole path or `vector_forms.ranges_of` knows them."""
    if node.path is None or isinstance(node.access, plan.FullScan):
        return united([whole((rows.low, rows.high) if node.path is None else node.path.limits)])
    if isinstance(points := node.access, plan.KeyPoints) and points.null_ordinals:
        keys = Compiler().value_rows(points.keys)
        wanted = _wanted(rows, node.path, keys, len(points.keys[0]), points.null_ordinals, reverse=False)
        return lambda context: [(low, low + ABOVE) for low in wanted(context)]
    return united([_limits(node.path, each) for each in vector_forms.ranges_of(node.access)])


def rows_in(transaction: Transaction, ranges: Sequence[KeyLimits]) -> float:
    """About how many keys these ranges have."""
    return sum(starmap(transaction.view.tree.estimated_count, ranges))


def _limits(path: AccessPath, access: plan.KeyRange) -> Limits:
    given, limits = key_range(path, access)
    values = Compiler().values(given)
    return lambda context: limits(values(context))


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
        sift = [partial(_sifted_entries, rows, give, sieve, context)] if is_exact and sieve else []
        first = 1 if is_exact else first or _MANY_LOOKUPS
        entries = transaction.scan_runs(low, high, reverse=give.reverse, first=first, longest=ROWS_PER_BATCH, sift=sift)
        return _batches(rows, _fetched(transaction, entries, give), give, transaction)
    if give.fetches or (is_exact and sieve is None):
        return rows_of(rows, transaction.scan(low, high, reverse=give.reverse), give, transaction, first)
    decoder = give.decoder
    steps = [partial(_sifted, rows, give, sieve, context, is_exact)] if sieve else []
    if give.search and not transaction.notes.reads_exactly:  # SKIP LOCKED must see the rows that others hold.
        decoder = decoder.searching(partial(give.search, context))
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


def _sifted(
    rows: TableRows, give: Given, sieve: Sieve, context: ExecutionContext, is_exact: bool, runs: Iterator[Run]
) -> Iterator[Run]:
    """The rows that the sieve lets through; one at a time if `is_exact`.

    A row that may be locked is costly: it gets its key, `rechecked` and SKIP LOCKED look at it, and an exact scan hands
    it over by itself. The finished jobs of a queue need none of this. The filter above still decides, so it is always
    right to let a row through.
    """
    for keys, values in runs:
        found = _passing(rows, give, sieve, context, (keys, values), is_exact=is_exact)
        if is_exact:
            yield from (([keys[at]], [values[at]]) for at in found)
        elif len(found) == len(keys):
            yield keys, values
        elif found:
            yield [keys[at] for at in found], [values[at] for at in found]


def _sifted_entries(
    rows: TableRows, give: Given, sieve: Sieve, context: ExecutionContext, runs: Iterator[Run]
) -> Iterator[Run]:
    """Like `_sifted`, for the exact scan of an index. A dropped row counts as read once the scan has passed it."""
    transaction = context.transaction
    for entries, keys in runs:
        found: Sequence[int] = range(len(keys))
        values = transaction.unrecorded().get_rows(keys, give.decoder) if len(keys) >= FIRST_LOOKUPS else []
        if values and len(values) == len(keys) and None not in values:
            found = _passing(rows, give, sieve, context, (keys, values), is_exact=True)
        start = 0
        for at in found:
            transaction.rely_on(keys[start:at])
            yield [entries[at]], [keys[at]]
            start = at + 1
        transaction.rely_on(keys[start:])


def _passing(
    rows: TableRows, give: Given, sieve: Sieve, context: ExecutionContext, run: Run, *, is_exact: bool
) -> Sequence[int]:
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
    note(give.node, "Rows Removed by Filter", len(keys) - len(found), context)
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


def _entries_with(transaction: Transaction, prefixes: Iterable[bytes], *, reverse: bool, ahead: int) -> Iterator[Item]:
    for low in prefixes:
        pause_if_due()
        yield from transaction.items_in(low, low + ABOVE, reverse=reverse, ahead=ahead)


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


def _skip_scan(rows: TableRows, path: AccessPath, access: plan.KeyGrid, give: Given) -> Batches:
    """The rows of the grid, in its order."""
    operands = Compiler().value_rows([(each,) for test in filter(None, access.tests) for each in test.operands])
    counts = [len(test.operands) if test else 0 for test in access.tests]

    def run(context: ExecutionContext) -> Iterator[list[Row]]:
        values = (row[0] for row in operands(context))
        tests = zip(path.columns, access.tests, counts, strict=False)
        cuts = [_cuts(path, column, test, list(islice(values, count))) for column, test, count in tests]
        if not all(cuts):
            return
        grid = Grid(path, cuts, access.listed, access.merged, access.distinct)
        transaction = context.transaction.for_scan(is_locked=give.is_locked)
        if grid.is_plain:
            for _, (low, high) in with_pauses(grid.ranges(reverse=give.reverse)):
                yield from rows_between(rows, low, high, give, context)
        else:
            items = grid.items(transaction, reverse=give.reverse, is_exact=give.reads_exactly(transaction))
            yield from rows_of(rows, items, give, transaction, give.first_rows(context))

    return run


def _cuts(path: AccessPath, column: KeyColumn, test: plan.KeyTest | None, values: Sequence[Value]) -> Cuts:
    """Empty if no value passes the test."""
    if test is None:
        return ANY
    if test.values:
        encode = column_encoder(descending=column.descending, nulls_first=column.nulls_first)
        keys = sorted({encode(value) for value in with_pauses(values) if value is not None or test.is_null})
        return [cut for key in keys for cut in (key, key + ABOVE)]
    if any(value is None for value in values):
        return ()
    ends = iter(values)
    low, high = (None if bound is None else Bound(next(ends), bound.inclusive) for bound in (test.low, test.high))
    start, end = path.between(b"", column, low, high)
    return (start, end) if start < end else ()
