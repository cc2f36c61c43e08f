"""Derives the locks of a statement, and its guard, from what it has written, read and noted.

| the statement has                   | lock on the key          | lock on the table |
|-------------------------------------|--------------------------|-------------------|
| inserted or updated a row           | FOR NO KEY UPDATE        | ROW EXCLUSIVE     |
| deleted a row, or changed its keys  | FOR UPDATE               | ROW EXCLUSIVE     |
| found the parent of a foreign key   | FOR KEY SHARE            | ROW SHARE         |
| any other guarded read of a key     | FOR SHARE                | ROW SHARE         |
| FOR UPDATE and the like             | as it says               | ROW SHARE         |
| looked for rows to change or lock   | none                     | as if it had some |
| found a row in its way              | AWAIT                    | ROW EXCLUSIVE     |
| read a table of `locked_tables`     | none                     | ACCESS SHARE      |
| added a trigger, index or reference | see `schema_locks`       | SHARE ROW EXCL.   |
| changed a table's name, columns, id | likewise                 | ACCESS EXCLUSIVE  |
| changed a table in another way      | likewise                 | EXCLUSIVE         |
| written a view of a table           | likewise                 | ACCESS SHARE      |

A written row is also CHANGING, and so is a table that loses a key. AWAIT waits for that, but not for FOR UPDATE.

A writer relies on the whole definition of its table until COMMIT. Everybody else relies only on the table's rows and
indexes not becoming garbage, and so survives a new index. Two new indexes of one table take turns, unlike in
PostgreSQL: both change its record, and one that waited with a SHARE lock would keep the other from writing its entries.

Nobody else sees a table that is not committed yet, so it needs neither locks nor guards. A temporary table has no
locks, and one guard: others reach it only rarely, as when they change a type or a function that it uses.

The memory for locks and guards is bounded. Once a transaction has more than `limits.MAX_ROW_LOCKS` of them, the tables
with the most become *large*: it locks each as a whole, EXCLUSIVE or SHARE, and guards it as a whole. A table into
which it only inserts becomes *loaded* instead; see `loads`. At SERIALIZABLE no table is loaded, but a long COPY
leaves its new keys to validation until their table is large.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Set
from functools import partial
from itertools import chain, filterfalse
from typing import Final, TypeAlias

from msgspec import Struct, field, structs

from mynode.base.frozen import Frozen, replace
from mynode.base.limits import MAX_COPIED_LOCKS, MAX_ROW_LOCKS
from mynode.base.pausing import in_portions, pause_if_due, with_pauses
from mynode.mvcc.garbage import notes_within
from mynode.mvcc.keyspace import (
    CATALOG,
    COUNTERS,
    INDEXES,
    ROWS,
    SUBSCRIBED,
    TABLE_BYTES,
    after_prefix,
    crowded,
    is_of_table,
    table_of,
)
from mynode.mvcc.locks import (
    ACCESS_EXCLUSIVE,
    ACCESS_SHARE,
    AWAIT,
    CHANGING,
    CONFLICTS,
    EXCLUSIVE,
    FOR_KEY_SHARE,
    FOR_NO_KEY_UPDATE,
    FOR_SHARE,
    FOR_UPDATE,
    NOWAIT,
    ROW_EXCLUSIVE,
    ROW_SHARE,
    SHARE,
    SHARE_ROW_EXCLUSIVE,
    SHARED_ROW_MODES,
    Locks,
    Modes,
    Predicate,
)
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog
from mynode.relation.catalog_codec import decode_relation
from mynode.relation.dependencies import relations_read_by
from mynode.relation.keys import (
    ABOVE,
    SUBSCRIPTIONS,
    RecordKind,
    index_prefix_of_table,
    record_kind,
    row_prefix,
    table_record_key,
)
from mynode.relation.names import INTERNAL, RelationKey, is_temporary
from mynode.relation.rows import rows_in
from mynode.relation.schema import Table, View
from mynode.transactions import lock_order
from mynode.transactions.guards import Guard
from mynode.transactions.schema_locks import schema_locks_of

_TablesByLock: TypeAlias = Mapping[bytes, tuple[Table, ...]]
_DELETED: Final = FOR_UPDATE | CHANGING
_WRITTEN: Final = FOR_NO_KEY_UPDATE | CHANGING
_ALONE: Final = EXCLUSIVE | ACCESS_EXCLUSIVE
_OF_SUBSCRIPTIONS: Final = SUBSCRIPTIONS, SUBSCRIBED
_WITH_ROW_LOCKS: Final = ACCESS_SHARE | ROW_SHARE | ROW_EXCLUSIVE | CHANGING


class Needs(Frozen):
    """What one run of a statement needs.

    Attributes:
        locks: in the order in which they are requested: tables, the catalog, rows with NOWAIT, other rows. Rows are
            in the order of their keys, but those of a routine follow the order of its statements.
        other_order: the keys of the rows in the order to try after a deadlock, if there is one; see `lock_order`.
        guard: what must be unchanged when they are granted, and until COMMIT.
        definitions: what must be unchanged only when they are granted.
        awaited: the rows that were in its way. If they have changed by then, it should run again.
        reads_locked: whether it reads a table only because LOCK TABLE has not stopped it yet.
        changes_schema: whether it changes the schema in a way that concerns others.
        large: the large tables that it uses, by the keys of their locks.
        loaded: the loaded tables into which it inserts, likewise.
        unlocked: the tables in which its new keys have no locks: those, or at SERIALIZABLE those of a long COPY.
        rows: how many keys and ranges of the other tables the guard has.
    """

    locks: Locks
    other_order: list[bytes]
    guard: Guard
    definitions: Guard
    awaited: Guard | None
    reads_locked: bool
    changes_schema: bool
    large: Set[bytes]
    loaded: Set[bytes]
    unlocked: Set[bytes]
    rows: int

    def has_whole_tables(self) -> bool:
        """Whether a lock keeps all other writers out of a table."""
        return any(CONFLICTS[modes] & ROW_EXCLUSIVE for modes in self.locks.values())

    def with_tables_at_once(self) -> Locks:
        """The locks, with NOWAIT for those on tables that go with locks on rows."""
        locks = self.locks.copy()
        for key, modes in self.locks.items():
            if len(key) != TABLE_BYTES:
                break
            if not modes & ~_WITH_ROW_LOCKS:
                locks[key] |= NOWAIT
        return locks


def shared_tables(catalog: Catalog) -> _TablesByLock:
    """The tables that other sessions can use, each as the only item for the key of its lock."""
    found: _TablesByLock | None = catalog.derived.get(shared_tables)
    if found is None:
        internal = {table.key: table for table in catalog.internal_tables.values()}
        tables = {**catalog.tables, **internal} if internal else catalog.tables
        found = catalog.derived[shared_tables] = catalog.memory.by_term(tables, _lock_keys)
    return found


def _lock_keys(table: Table) -> Iterable[bytes]:
    return () if is_temporary(table.schema) else (row_prefix(table.id),)


def _temporary_keys(table: Table) -> Iterable[bytes]:
    return (row_prefix(table.id),) if is_temporary(table.schema) else ()


def needs_of(
    statement: Transaction,
    written: Mapping[bytes, bytes | None],
    committed: Catalog,
    held: Locks,
    *,
    escalates: bool = False,
    large: Set[bytes] = frozenset(),
    loaded: Set[bytes] = frozenset(),
    room: int = MAX_ROW_LOCKS,
    locked: Set[bytes] = frozenset(),
) -> Needs:
    """The locks and the guard of a statement that has run.

    Args:
        written: see `WriteSet.written_since`.
        committed: the catalog without the changes of its transaction.
        held: the transaction's locks so far.
        escalates: lock whole tables instead of rows.
        large, loaded: the tables that are large, or loaded, already.
        room: for how many more rows the transaction may have locks and guards.
        locked: the tables for which even a reader must wait; see `locked_tables`.
    """
    notes = statement.notes
    found = _Derivation(statement, committed, shared_tables(committed), notes.wanted.copy(), notes.whole.copy(), large)

    if written:
        found.add_writes(written)
    if not statement.records_searches and (notes.predicates or statement.reads):
        found.add_checks()
    found.add_used_tables(locked)
    on_schema = found.add_schema_changes() if found.records else {}

    is_load = notes.is_copy and len(statement.writes) > MAX_COPIED_LOCKS
    if loaded or found.whole or is_load or len(found.rows) > room:
        found.fit_into(max(room, 0), loaded, is_load=is_load)

    predicates = notes.predicates if found.checks is None else found.guard_checks(found.checks)
    keys = found.guard_rows(escalates=escalates) if found.rows else []
    count = len(found.reads) + len(predicates) + found.spared
    if found.large:
        found.take_large_tables()
    definitions = found.guard_definitions(held)

    locks = found.tables | on_schema
    other_order = found.add_in_order(locks, keys, len(written)) if keys else []
    return Needs(
        locks,
        other_order,
        Guard(statement.version, found.reads, predicates),
        Guard(statement.version, definitions),
        _awaited(statement, found.tables.keys() - found.exclusive, locks) if notes.awaited else None,
        found.reads_locked,
        bool(on_schema),
        found.large,
        found.loaded,
        found.unlocked,
        count,
    )


class _Derivation(Struct):
    """The stages of `needs_of`, in their order, and what they have found so far.

    Attributes:
        known: see `shared_tables`.
        rows, tables: the modes that it needs, by the key of each lock.
        whole: see `LockNotes`.
        large, loaded, unlocked, reads_locked: see `Needs`.
        records: the catalog records that it has written.
        checks: below SERIALIZABLE, its reads that are not searches, if it has any.
        reads: the keys and ranges of its guard.
        exclusive: the tables that nobody else can write, so that their rows need no locks.
        spared: how many new keys of a COPY are left to validation. They count, so that the read set stays bounded.
    """

    statement: Transaction
    committed: Catalog
    known: _TablesByLock
    rows: Locks
    whole: Locks
    large: Set[bytes]
    loaded: Set[bytes] = frozenset()
    unlocked: Set[bytes] = frozenset()
    tables: Locks = {}
    records: dict[bytes, bytes | None] = {}
    checks: ReadSet | None = None
    reads: ReadSet = field(default_factory=partial(ReadSet, is_exact=True))
    exclusive: set[bytes] = set()
    reads_locked: bool = False
    spared: int = 0

    # --- what the statement has done ----------------------------------------------------------------------------------

    def add_writes(self, written: Mapping[bytes, bytes | None]) -> None:
        """Lock the written rows, and their tables."""
        rows, tables = self.rows, self.tables
        for portion in in_portions(written.items()):
            for key, value in portion:
                if ROWS <= key < INDEXES:
                    noted = self.whole if len(key) == TABLE_BYTES else rows
                    modes = noted[key] = noted.get(key, 0) | (_DELETED if value is None else _WRITTEN)
                    if modes & FOR_UPDATE:
                        tables[key[:TABLE_BYTES]] = ROW_EXCLUSIVE | CHANGING
                    else:
                        tables.setdefault(key[:TABLE_BYTES], ROW_EXCLUSIVE)
                elif CATALOG <= key < ROWS:
                    self.records[key] = value

    def add_checks(self) -> None:
        """Share the keys that it has read other than by a search, and the tables of such ranges."""
        notes, checks, rows = self.statement.notes, self.statement.reads, self.rows
        if notes.awaited:
            checks = structs.replace(checks, keys=dict.fromkeys(filterfalse(notes.awaited.__contains__, checks.keys)))
        self.checks = checks
        for portion in in_portions(checks.keys):
            for key in portion:
                if ROWS <= key < COUNTERS:
                    rows.setdefault(key, FOR_SHARE)
        if checks.ranges or notes.predicates:
            for low in filter(is_of_table, [low for low, _ in checks.ranges] + [each.low for each in notes.predicates]):
                self.tables.setdefault(table_of(low), ROW_SHARE)
        if checks.whole:
            self.whole = dict.fromkeys(checks.whole, FOR_SHARE) | self.whole

    def add_used_tables(self, locked: Set[bytes]) -> None:
        """Lock the tables in which it might have changed rows, and those of `locked` that it reads."""
        notes, known, tables = self.statement.notes, self.known, self.tables
        for table, modes in chain(notes.intents.items(), notes.uses):
            if table in locked:
                self.reads_locked = True
            elif modes == ACCESS_SHARE or table not in known or known[table][0].partitioning is not None:
                continue
            tables[table] = tables.get(table, 0) | modes
        if notes.awaited:
            for table in map(table_of, {key[:TABLE_BYTES] for key in notes.awaited}):
                tables[table] = tables.get(table, 0) | ROW_EXCLUSIVE

    def add_schema_changes(self) -> Locks:
        """Lock the tables whose definitions it has changed. Returns its locks in the catalog."""
        on_schema, tables = schema_locks_of(self.statement.view, self.records.items()), self.tables
        for table, modes in _changed_tables(self.records, self.committed).items() if on_schema else ():
            has_only_read = not (tables.get(table, 0) & ROW_EXCLUSIVE or self.statement.notes.is_explicit)
            if modes != ACCESS_SHARE and has_only_read:
                self.exclusive.add(table)
            tables[table] = tables.get(table, 0) | modes
        return on_schema

    # --- if that is too much ------------------------------------------------------------------------------------------

    def fit_into(self, room: int, loaded: Set[bytes], *, is_load: bool) -> None:
        """Make tables large or loaded, until the rows of the others fit. `is_load`: the statement is a long COPY."""
        rows, known = self.rows, self.known
        inserted = set() if self.records else _only_inserted(self.statement, rows, self.tables, known, room)
        inserted -= self.large
        validated: Set[bytes] = frozenset()
        if self.statement.records_searches:  # No table is loaded, since the read set has the new keys.
            inserted, validated = set(), inserted if is_load else validated
        counts = Counter(filter(known.__contains__, map(table_of, with_pauses(rows))))
        grown = self.large | self.whole.keys() | (inserted if is_load else loaded & inserted)
        grown |= crowded(Counter({table: counts[table] for table in counts.keys() - grown}), room)
        self.large, self.loaded = grown - inserted, grown & inserted
        self.unlocked = unlocked = self.loaded or validated - self.large
        if unlocked:
            self.rows = {
                key: modes for key, modes in rows.items() if modes & FOR_KEY_SHARE or table_of(key) not in unlocked
            }
            self.spared = len(rows) - len(self.rows) if validated else 0

    # --- the guard ----------------------------------------------------------------------------------------------------

    def guard_checks(self, checks: ReadSet) -> list[Predicate]:
        """Guard its checks of rows and index entries. Returns the predicates of the guard.

        The records of subscriptions are guarded too, since they decide which worker may commit.
        """
        predicates, reads = self.statement.notes.predicates, self.reads
        for key in checks.keys:
            if self._is_guarded(key):
                reads.add_key(key)
        for key in checks.present:
            if not is_of_table(key) or self._is_guarded(key):
                reads.add_present(key)
        for low, high in checks.ranges:
            if self._is_guarded(low):
                reads.add_range(low, high)
        known, large = self.known, self.large
        return [each for each in predicates if (table := table_of(each.low)) in known and table not in large]

    def _is_guarded(self, key: bytes) -> bool:
        if not ROWS <= key < COUNTERS:
            return key.startswith(_OF_SUBSCRIPTIONS)
        pause_if_due()
        return (table := table_of(key)) in self.known and table not in self.large and table not in self.loaded

    def guard_rows(self, *, escalates: bool) -> list[bytes]:
        """Guard the rows, and lock their tables. Returns those that need locks of their own."""
        tables, large = self.tables, self.large
        alike: defaultdict[tuple[bytes, Modes], list[bytes]] = defaultdict(list)
        by_name: list[bytes] = []
        for portion in in_portions(self.rows.items()):
            for key, modes in portion:
                if len(key) > TABLE_BYTES or key != table_of(key):
                    alike[key[:TABLE_BYTES], modes].append(key)
                else:
                    by_name.append(key)
        locked: list[bytes] = []
        for (prefix, modes), keys in alike.items():
            if (table := table_of(prefix)) not in self.known:
                continue
            if table in large:
                pass
            elif modes & ~NOWAIT == FOR_KEY_SHARE:
                for key in with_pauses(keys):
                    self.reads.add_present(key)
            else:
                self.reads.add_each(keys)
            if (escalates or table in large) and not modes & NOWAIT:
                tables[table] = tables.get(table, 0) | _on_table(modes)
            else:
                tables.setdefault(table, ROW_SHARE)
                locked += keys
        for table in by_name:
            tables[table] = tables.get(table, 0) | self.rows[table]
        return locked

    def take_large_tables(self) -> None:
        """Lock and guard as a whole each large table that the statement uses."""
        tables, whole = self.tables, self.whole
        self.large = {table for table in self.large if table in self.known and (table in tables or table in whole)}
        for table in sorted(self.large):
            tables[table] = tables.get(table, 0) | _on_table(whole.get(table, FOR_SHARE))
            self.reads.add_table(table)

    def guard_definitions(self, held: Locks) -> ReadSet:
        """Guard the definitions of its tables, and keep the locks of the shared ones, in order.

        Returns the definitions that need to stay only until the locks are granted.
        """
        committed, reads, until_granted = self.committed, self.reads, ReadSet(is_exact=True)
        used, self.tables = self.whole | self.tables, {}
        for table, modes in sorted(used.items()):
            if table not in self.known:
                for temporary in committed.memory.by_term(committed.tables, _temporary_keys).get(table, ()):
                    reads.add_key(table_record_key(temporary.key, committed.database))
                    reads.add_table(table)
                continue
            (definition,), self.tables[table] = self.known[table], modes
            record = table_record_key(definition.key, committed.database)
            if modes & ROW_EXCLUSIVE:
                reads.add_key(record)
            else:
                until_granted.add_key(record)
                reads.add_range(*notes_within(index_prefix_of_table(definition.id)))
            if (held.get(table, 0) | modes) & _ALONE:
                self.exclusive.add(table)
        return until_granted

    # --- the request --------------------------------------------------------------------------------------------------

    def add_in_order(self, locks: Locks, keys: list[bytes], written: int) -> list[bytes]:
        """Add the locks of these rows, given how many keys the statement has written. Returns `Needs.other_order`."""
        notes, rows = self.statement.notes, self.rows
        other: list[bytes] = []
        if exclusive := self.exclusive:
            keys = [key for key in with_pauses(keys) if table_of(key) not in exclusive]
        if len(keys) > 1:
            keys.sort()
            if notes.steps:
                keys, other = lock_order.in_order_of_steps(keys, self.statement, written)
            for order in (keys, other) if notes.is_explicit else ():
                order.sort(key=lambda key: not rows[key] & NOWAIT)
        for some in in_portions(keys):
            for key in some:
                locks[key] = rows[key]
        return other


def _awaited(statement: Transaction, shared: Set[bytes], locks: Locks) -> Guard:
    """Add AWAIT to the locks, for the rows in the statement's way that are in tables which others can write.

    Of too many rows, only the table is known. Then the statement waits for all who have removed a key from it.
    """
    keys = statement.notes.awaited or {}
    crowded_tables = shared & keys.keys()
    exact = {space + table[1:] for table in shared - crowded_tables for space in (ROWS, INDEXES)}
    rows = [key for some in in_portions(keys) for key in some if key[:TABLE_BYTES] in exact]
    for key in with_pauses([*sorted(crowded_tables), *rows]):
        locks[key] = locks.get(key, 0) | AWAIT
    prefixes = (space + table[1:] for table in sorted(crowded_tables) for space in (ROWS, INDEXES))
    removals = [Predicate(low, after_prefix(low), lambda _, value: value is None) for low in prefixes]
    return Guard(statement.version, ReadSet(dict.fromkeys(rows)), removals)


def rows_of_locked_tables(statement: Transaction) -> ReadSet:
    """The rows that LOCK TABLE keeps others from writing. Later queries rely on that, but have no guards."""
    reads = ReadSet(is_exact=True)
    for key, modes in statement.notes.wanted.items():
        if len(key) == TABLE_BYTES and CONFLICTS[modes & ~NOWAIT] & ROW_EXCLUSIVE:
            reads.add_range(key, key + ABOVE)
    return reads


def _only_inserted(statement: Transaction, rows: Locks, tables: Locks, known: _TablesByLock, room: int) -> set[bytes]:
    """The tables of which the statement needs only that its new keys are free, and that a few rows stay."""
    notes = statement.notes
    if notes.intents or notes.is_explicit:
        return set()
    staying = Counter([table_of(key) for key, modes in rows.items() if modes & FOR_KEY_SHARE])
    return {
        table
        for table, modes in tables.items()
        if modes & ROW_EXCLUSIVE and table in known and staying[table] <= room
        if not notes.whole.get(table, 0) & SHARED_ROW_MODES and _can_be_loaded(known[table][0])
    }


def _can_be_loaded(table: Table) -> bool:
    """An exclusion constraint concerns other keys too, and functions change internal tables without any intent."""
    return table.schema != INTERNAL and not any(index.operators for index in table.indexes)


def _on_table(row_modes: Modes) -> Modes:
    """The lock on a table that stands for these locks on its rows."""
    return EXCLUSIVE if row_modes & ~SHARED_ROW_MODES else SHARE


def _changed_tables(records: Mapping[bytes, bytes | None], committed: Catalog) -> Locks:
    """The locks on the tables whose records have changed, and on the tables of changed views."""
    views = [decode_relation(record) for key, record in records.items() if record and _is_relation(key)]
    viewed = {each.key for view in views if isinstance(view, View) for each in relations_read_by(view, committed)}
    written = {RelationKey(record_kind(key)[2].decode()) for key in records if _is_relation(key)}
    locks: Locks = {}
    for table in (*filter(None, map(committed.tables.get, viewed | written)), *committed.internal_tables.values()):
        key = table_record_key(table.key, committed.database)
        for lock in _lock_keys(table) if key in records or table.key in viewed else ():
            locks[lock] = _mode_of_change(table, records[key]) if key in records else ACCESS_SHARE
    return locks


def _is_relation(key: bytes) -> bool:
    return record_kind(key)[0] is RecordKind.RELATION


def _mode_of_change(old: Table, record: bytes | None) -> Modes:
    """What only adds an index, a foreign key or a trigger concerns nobody but the table's writers."""
    new = None if record is None else decode_relation(record)
    if not isinstance(new, Table) or _seen_by_queries(new) != _seen_by_queries(old):
        return ACCESS_EXCLUSIVE
    indexes = {index.id: index for index in new.indexes}
    only_adds = (
        all(indexes.pop(index.id, None) in (index, replace(index, is_ready=True)) for index in old.indexes)
        and not any(index.is_constraint for index in indexes.values())
        and {*old.foreign_keys, *old.referenced_by, *old.triggers}
        <= {*new.foreign_keys, *new.referenced_by, *new.triggers}
    )
    linked = replace(old, foreign_keys=new.foreign_keys, referenced_by=new.referenced_by, triggers=new.triggers)
    return SHARE_ROW_EXCLUSIVE if only_adds and new == replace(linked, indexes=new.indexes) else EXCLUSIVE


def _seen_by_queries(table: Table) -> object:
    return table.id, [(column.name, column.type) for column in table.columns]


def keys_of_rows(rows: Iterable[bytes], statement: Transaction, committed: Catalog) -> set[bytes]:
    """The keys of these rows and of their index entries."""
    known, found = shared_tables(committed), set(rows)
    for key in list(found):
        table, record = key[:TABLE_BYTES], statement.view.get(key)
        if record is not None and table in known and known[table][0].indexes:
            each = rows_in(committed, known[table][0])
            row = each.decode(record)
            found.update(entry for index in each.indexes for entry in index.keys(row, key))
    return found
