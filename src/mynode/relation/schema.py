"""The definitions of tables, indexes, constraints and views. They are immutable; a schema change creates new ones.

Expressions and queries are stored bound (`definitions`). Apart from them, columns of the same table are given by their
ordinal, and those of other tables by name.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterator
from enum import Enum
from functools import cached_property, wraps
from typing import Any, ClassVar, Final

from mynode.base.frozen import Frozen, replace
from mynode.mvcc.keyspace import FIRST_DATABASE, DatabaseId
from mynode.relation.constraint_names import default_names
from mynode.relation.extensions import NEW_STEMMERS, NO_ADDITIONS, Additions
from mynode.relation.names import PUBLIC, RelationKey, relation_key
from mynode.relation.roles import EVERYBODY, SUPERUSER_ID, USAGE, DefaultGrants, Grant
from mynode.relation.routines import FIRST_OID as FIRST_OID
from mynode.relation.routines import Trigger
from mynode.values.rules import Rules
from mynode.values.types import BPCHAR, DEFAULT_COLLATION, REGISTERED, SqlType, Value, has_rows, record_of, uncollated

NO_ID = 0
"""The id of a table, index or sequence that is not in the catalog yet."""
_PUBLIC_OID: Final = 2_200


class Identity(Enum):
    """How a column takes numbers from a sequence: INSERT may give it a value, unless it is ALWAYS.

    Clients see a SERIAL column not as an identity column, but as a column with a `nextval` default.
    """

    ALWAYS = "ALWAYS"
    BY_DEFAULT = "BY DEFAULT"
    SERIAL = "SERIAL"


class ReferentialAction(Enum):
    """What happens to child rows when their parent row is deleted or gets another key."""

    NO_ACTION = "NO ACTION"
    RESTRICT = "RESTRICT"
    CASCADE = "CASCADE"
    SET_NULL = "SET NULL"
    SET_DEFAULT = "SET DEFAULT"


class Sequence(Frozen):
    """A sequence. The numbers of its counter, 1, 2, 3, …, stand for `first`, `first` + `increment`, and so on.

    A sequence has a record of its own. Columns that take numbers from it have copies of it, so an INSERT reads only the
    record of its table.

    Attributes:
        id: never used again after the sequence is dropped.
        type: SMALLINT, INTEGER or BIGINT.
        counter: the id of the counter, see `counters`. RESTART gives the sequence a new counter, so that ROLLBACK can
            undo it.
        start: where RESTART begins.
        cache: how many numbers a node takes from the leader at once.
        belongs_to: the table and column slot that own the sequence, which is dropped with them. Then the table's owner
            counts instead of `owner`, and INSERT on the table with SELECT on the column implies USAGE on the sequence.
    """

    id: int
    name: str
    type: SqlType
    counter: int
    first: int
    start: int
    minimum: int
    maximum: int
    increment: int = 1
    cycles: bool = False
    cache: int = 1
    belongs_to: tuple[RelationKey, int] | None = None
    comment: str | None = None
    schema: str = PUBLIC
    owner: int = SUPERUSER_ID
    grants: tuple[Grant, ...] = ()
    is_unlogged: bool = False

    @property
    def oid(self) -> int:
        """Its number in `pg_class`."""
        return FIRST_OID + self.id

    @property
    def copy(self) -> Sequence:
        """The copy of the sequence that a column stores."""
        return replace(self, comment=None, owner=SUPERUSER_ID, grants=(), is_unlogged=False)

    @property
    def key(self) -> RelationKey:
        """The sequence's key in the catalog."""
        return relation_key(self.schema, self.name)

    def number(self, count: int) -> int | None:
        """The sequence value for the counter value `count`; None if the sequence is exhausted."""
        number = self.first + (count - 1) * self.increment
        if self.minimum <= number <= self.maximum:
            return number
        if not self.cycles:
            return None
        begin, end = (self.minimum, self.maximum) if self.increment > 0 else (self.maximum, self.minimum)
        in_first_round = (end - self.first) // self.increment + 1
        in_each_round = (end - begin) // self.increment + 1
        return begin + (count - 1 - in_first_round) % in_each_round * self.increment


def _has_no_length(type_: SqlType) -> bool:
    return uncollated(type_.element or type_) is BPCHAR


class NotNull(Frozen):
    """A column's NOT NULL constraint. Older rows can violate it if it is `not_valid`. `no_inherit` has no effect."""

    name: str
    not_valid: bool = False
    no_inherit: bool = False
    comment: str | None = None


class Column(Frozen):
    """A column of a table.

    Attributes:
        not_null: no row has NULL in it. Also set for identity columns and for the columns of the primary key.
        slot: the index of the column's value in a row's record; see `records`.
        default: the expression for rows without a value in this column; None means NULL.
        generated: the expression that computes a generated column from others of the same row.
        domain: a copy of the column's domain, if it has one. Then `type` is the domain's underlying type.
        identity: set if the column takes a number from `sequence` where no value is given.
        missing: the column's value in rows that were written before the column was added.
        comment: set by COMMENT ON.
        drops_spaces: a `bpchar` without a length loses its trailing spaces, because the column is older than 0.4.0.
        null_constraint: a `not_null` column that is older than 0.4.0 has none; see `Table.not_nulls`.
        is_virtual: the `generated` value is computed when it is read. Records have NULL instead.
    """

    name: str
    type: SqlType
    not_null: bool
    slot: int
    default: str | None = None
    identity: Identity | None = None
    sequence: Sequence | None = None
    missing: Value = None
    comment: str | None = None
    generated: str | None = None
    domain: UserType | None = None
    drops_spaces: bool = False
    null_constraint: NotNull | None = None
    is_virtual: bool = False

    @property
    def refuses_null(self) -> bool:
        """Whether new rows must have a value in it."""
        return self.not_null or self.null_constraint is not None

    def with_not_null(self, constraint: NotNull | None) -> Column:
        """The column with this constraint, or with none."""
        return replace(self, not_null=constraint is not None and not constraint.not_valid, null_constraint=constraint)

    @property
    def is_converted(self) -> bool:
        """Whether records hold its values in another form; see `composites`."""
        type_ = self.type
        is_named = (type_.element or type_).base in REGISTERED
        return is_named or has_rows(type_) or (_has_no_length(type_) and not self.drops_spaces)


class PrimaryKey(Frozen):
    """A primary key. `columns` are ordinals in the table, in the order of the key.

    Attributes:
        comment: of the index, which COMMENT ON INDEX sets.
        constraint_comment: of the constraint, which COMMENT ON CONSTRAINT sets.
        included: ordinals of the columns of INCLUDE. They change nothing in how rows are stored.
    """

    name: str
    columns: tuple[int, ...]
    comment: str | None = None
    constraint_comment: str | None = None
    included: tuple[int, ...] = ()


EXPRESSION: Final = -1
"""The ordinal of a `KeyColumn` that is an expression."""


class KeyColumn(Frozen):
    """A column of an index or a primary key, by its ordinal in the table, and how it is sorted.

    Attributes:
        expression: such as `lower(email)`, if it is not a column of the table. Then the ordinal is
            `EXPRESSION`.
    """

    ordinal: int
    descending: bool = False
    nulls_first: bool = False
    expression: str | None = None


class Index(Frozen):
    """An index: one entry for each row, in the order of the columns. A partial index has only some of the rows.

    An inverted index has an entry for each term of a row instead, and no order that a query could use.

    Attributes:
        id: with the table's id, the prefix of the entries' keys. It is never used again after the index is dropped.
        is_unique: no two rows have the same values, unless one of the values is NULL.
        is_constraint: the index belongs to a UNIQUE or EXCLUDE constraint of the same name.
        is_ready: False while the index is being built; changes of rows maintain it, but no query uses it yet.
        comment, constraint_comment: as for a `PrimaryKey`.
        classes: the declared operator class of each column; empty if none has one.
        condition: if it is given, the index has only the rows for which it is TRUE.
        deferred: the constraint is INITIALLY DEFERRED.
        included: ordinals of the columns of INCLUDE, which have no effect.
        nulls_are_equal: NULLS NOT DISTINCT: a NULL conflicts with another NULL.
        is_primary: the constraint is a PRIMARY KEY that is DEFERRABLE or `has_period`. Rows cannot be stored by such a
            key. So the table has no `PrimaryKey`, and only clients see this one.
        has_period: the exclusion constraint is written as a key whose last column is WITHOUT OVERLAPS.
        method: the name after USING. With `classes`, it decides which terms an inverted index has.
        searched_with: copies of the extensions and text search objects that its expressions use, so that its entries
            do not depend on the catalog.
        operators: for an exclusion constraint or an index of ranges, the operator of each column (`interval_index`).
            Such an index counts as inverted, because it can only be searched.
        may_defer: the exclusion constraint is DEFERRABLE.
        routine_copies: like `searched_with`, for user-defined functions (`mynode.sql.analysis.routines.indexed`).
        rules: with which its entries were computed, if it `has_rules`. Empty if a release before 0.4.0 built it.
        first_id: the id that it had before it was first rebuilt, if it was.
        options: storage parameters, such as `fillfactor=70`. They have no effect, and are kept for dumps.
        unattached: after CREATE INDEX ... ON ONLY, the oids of the partitions that still need an ATTACH PARTITION.
    """

    id: int
    name: str
    columns: tuple[KeyColumn, ...]
    is_unique: bool = False
    is_constraint: bool = False
    is_ready: bool = True
    comment: str | None = None
    constraint_comment: str | None = None
    condition: str | None = None
    included: tuple[int, ...] = ()
    classes: tuple[str | None, ...] = ()
    deferred: bool = False
    nulls_are_equal: bool = False
    is_primary: bool = False
    method: str = "btree"
    is_inverted: bool = False
    searched_with: Additions = NO_ADDITIONS
    operators: tuple[str, ...] = ()
    may_defer: bool = False
    routine_copies: bytes = b""
    rules: Rules = ()
    first_id: int = NO_ID
    has_period: bool = False
    options: tuple[str, ...] = ()
    unattached: tuple[int, ...] = ()

    @property
    def oid(self) -> int:
        """Its number in `pg_class`, which never changes."""
        return FIRST_OID + (self.first_id or self.id)

    def with_expressions(self, change: Callable[[str], str]) -> Index:
        """The index with `change` applied to its `expressions`."""
        columns = tuple(replace(key, expression=key.expression and change(key.expression)) for key in self.columns)
        return replace(self, columns=columns, condition=self.condition and change(self.condition))

    def with_id(self, new: int) -> Index:
        """The same index with another id, under which it has no entries yet. It keeps its oid."""
        return replace(self, id=new, first_id=self.first_id or self.id)

    @property
    def has_rules(self) -> bool:
        """Whether another release or another machine might compute other entries (`values.rules`)."""
        return bool(self.expressions) or self.has_trigrams

    @property
    def has_trigrams(self) -> bool:
        """Whether a column has an operator class of `pg_trgm`."""
        return any(name and name.endswith("_trgm_ops") for name in self.classes)

    @property
    def deferrable(self) -> bool:
        """Whether the constraint is DEFERRABLE. Its index is not unique, because a transaction can hold duplicates."""
        return self.may_defer if self.operators else self.is_constraint and not self.is_unique

    @property
    def is_exclusion(self) -> bool:
        """Whether it belongs to an exclusion constraint."""
        return self.is_constraint and bool(self.operators)

    @property
    def expressions(self) -> tuple[str, ...]:
        """The expressions among the columns, and then the condition, if there is one."""
        of_columns = [column.expression for column in self.columns if column.expression is not None]
        return (*of_columns, *(() if self.condition is None else (self.condition,)))


class Check(Frozen):
    """A condition that must not be FALSE for any row.

    Attributes:
        not_valid: older rows can violate it. Always set if it is not enforced.
        is_enforced: false for NOT ENFORCED: new rows are not checked either.
        no_inherit: has no effect.
        is_retested: it is from a release before 0.4.0, and the rows were tested again (`upgrade.checks`).
    """

    name: str
    condition: str
    comment: str | None = None
    not_valid: bool = False
    is_enforced: bool = True
    no_inherit: bool = False
    is_retested: bool = False


class ForeignKey(Frozen):
    """A foreign key: `table` must have a row with the same values, unless one of the values is NULL.

    Attributes:
        columns: ordinals in the table that has the foreign key.
        table: the key of the referenced table.
        referenced: the names of its columns. In some order, they are its primary key or a unique index.
        match_full: either all columns must be NULL, or none.
        deferrable: SET CONSTRAINTS may postpone the check until the transaction ends.
        deferred: the check is deferred by default.
        not_valid: the rows that existed when it was added were not checked.
        set_on_delete: which of `columns` ON DELETE SET NULL or SET DEFAULT changes, counted from 0; empty for all.
        is_enforced: as for a `Check`. Without it, the key causes no actions either.
        has_period: the last column is a PERIOD, which the periods of the referenced rows must cover together.
    """

    name: str
    columns: tuple[int, ...]
    table: RelationKey
    referenced: tuple[str, ...]
    on_delete: ReferentialAction = ReferentialAction.NO_ACTION
    on_update: ReferentialAction = ReferentialAction.NO_ACTION
    match_full: bool = False
    comment: str | None = None
    deferrable: bool = False
    deferred: bool = False
    not_valid: bool = False
    set_on_delete: tuple[int, ...] = ()
    is_enforced: bool = True
    has_period: bool = False


type RowConstraint = Check | ForeignKey | NotNull
"""The constraints that have no index, and can be NOT VALID."""


class OnCommit(Enum):
    """What a COMMIT does with a temporary table."""

    DELETE_ROWS = "DELETE ROWS"
    DROP = "DROP"


class Partitioning(Frozen):
    """PARTITION BY. Such a table has no rows of its own; `mynode.sql.commands.partitions` passes everything on.

    Attributes:
        strategy: `range`, `list` or `hash`.
        keys: each column or expression.
        revision: counts ATTACH and DETACH, so that each changes the table's record and conflicts with the others.
        rules: by which its rows were placed, as for an `Index`.
    """

    strategy: str
    keys: tuple[str, ...]
    revision: int = 0
    rules: Rules = ()


class Partition(Frozen):
    """PARTITION OF.

    Attributes:
        kinds: a letter for each of the values; empty for the DEFAULT partition.
        values: a record (see `records`) with the values of a list, the lower and then the upper end of a range, or the
            modulus and the remainder.
    """

    VALUE: ClassVar = "v"
    MINVALUE: ClassVar = "<"
    MAXVALUE: ClassVar = ">"

    parent: RelationKey
    kinds: str
    values: bytes


class Policy(Frozen):
    """A policy of row-level security. Each condition is stored like the view `SELECT FROM table WHERE condition`.

    Attributes:
        command: `ALL`, `SELECT`, `INSERT`, `UPDATE` or `DELETE`.
        roles: the ids of the roles to whose members it applies, or `EVERYBODY`.
        using: the condition for existing rows.
        check: the condition for new rows, if it differs.
    """

    id: int
    name: str
    command: str
    is_permissive: bool
    roles: tuple[int, ...]
    using: View | None = None
    check: View | None = None
    comment: str | None = None

    @property
    def conditions(self) -> list[View]:
        """Those of `using` and `check` that it has."""
        return [each for each in (self.using, self.check) if each is not None]


class Published(Frozen):
    """Makes the table or schema that has it a member of a publication (`publications`).

    Attributes:
        publication: the id of the publication.
        columns: the slots in its column list; None for all columns.
        condition: its row filter, which is stored like the condition of an index.
    """

    id: int
    publication: int
    columns: tuple[int, ...] | None = None
    condition: str | None = None


class ExtendedStatistics(Frozen):
    """What CREATE STATISTICS has named. It has no effect.

    Attributes:
        slots: those of the columns that it is about, also in expressions.
        columns: the slots of those that it names on their own.
        expressions: definitions over the table's row.
        kinds: such as `mcv`; empty for all.
    """

    id: int
    schema: str
    name: str
    slots: tuple[int, ...]
    owner: int
    kinds: tuple[str, ...] = ()
    columns: tuple[int, ...] = ()
    expressions: tuple[str, ...] = ()
    comment: str | None = None


class Table(Frozen, dict=True):
    """A table. If it has no primary key, its rows have a row id instead, which statements cannot see.

    Attributes:
        id: part of the keys of all rows. It is never used again after the table is dropped.
        slots: the length of new records, which includes the slots of dropped columns; see `records`.
        shortest_record: every row's record has at least this length.
        referenced_by: keys of the tables with foreign keys to this one, the oldest first; can include its own.
        indexes: in the order of their creation, including those of UNIQUE constraints.
        owner: the id of a role. For privileges, see `roles`.
        ignores_references: changes of its rows neither check foreign keys nor cause actions (DISABLE TRIGGER ALL).
        triggers: in the order of their names.
        on_commit: only for temporary tables, see `temporary`. None: they keep their rows.
        query: only for a materialized view, which is a table that nothing but REFRESH writes.
        is_populated: false for a materialized view WITH NO DATA.
        has_row_security, forces_row_security: whether `policies` apply, and whether they also apply to the owner.
        policies: in the order of their names.
        replica_identity: the letter of `pg_class.relreplident`. With `i`, `identity_index` is the oid of the index, or
            0 for the primary key.
        first_id: the id that it had before TRUNCATE or a rewrite first gave it a new one, if they did.
        options: texts such as `fillfactor=70`. They have no effect, and are kept for dumps.
        is_unlogged: it is stored like any other, but replication slots do not get its changes.

    Invariants: columns have different names, and different slots below `slots`.
    """

    id: int
    name: str
    columns: tuple[Column, ...]
    primary_key: PrimaryKey | None
    slots: int
    shortest_record: int
    checks: tuple[Check, ...] = ()
    foreign_keys: tuple[ForeignKey, ...] = ()
    referenced_by: tuple[RelationKey, ...] = ()
    indexes: tuple[Index, ...] = ()
    comment: str | None = None
    schema: str = PUBLIC
    owner: int = SUPERUSER_ID
    grants: tuple[Grant, ...] = ()
    on_commit: OnCommit | None = None
    ignores_references: bool = False
    triggers: tuple[Trigger, ...] = ()
    partitioning: Partitioning | None = None
    partition: Partition | None = None
    query: View | None = None
    is_populated: bool = True
    has_row_security: bool = False
    forces_row_security: bool = False
    policies: tuple[Policy, ...] = ()
    first_id: int = NO_ID
    replica_identity: str = "d"
    identity_index: int = 0
    published: tuple[Published, ...] = ()
    extended_statistics: tuple[ExtendedStatistics, ...] = ()
    options: tuple[str, ...] = ()
    is_unlogged: bool = False

    @property
    def live_statistics(self) -> list[ExtendedStatistics]:
        """Its `extended_statistics`, except those that have lost a column."""
        slots = {column.slot for column in self.columns} if self.extended_statistics else set()
        return [each for each in self.extended_statistics if slots.issuperset(each.slots)]

    @property
    def oid(self) -> int:
        """Its number in `pg_class`, which never changes; 0 for a draft."""
        return (number := self.first_id or self.id) and FIRST_OID + number

    @property
    def row_type(self) -> SqlType:
        """The type of its whole rows."""
        fields = tuple((column.name, column.type.base) for column in self.columns)
        return record_of(fields, self.oid, tuple(column.slot for column in self.columns))

    @property
    def kind(self) -> str:
        """What messages call it."""
        return "table" if self.query is None else "materialized view"

    @property
    def as_view(self) -> View | None:
        """The query of a materialized view, with the table's current names and owner."""
        if self.query is None:
            return None
        columns = tuple(ViewColumn(column.name, column.type, column.domain) for column in self.columns)
        named = replace(self.query, name=self.name, columns=columns, schema=self.schema, owner=self.owner)
        return replace(named, id=self.first_id or self.id)

    def held_queries(self) -> Iterator[tuple[Policy | None, View]]:
        """The query of a materialized view, and the conditions of policies, each with its policy."""
        if self.query is not None:
            yield None, self.query
        yield from ((policy, condition) for policy in self.policies for condition in policy.conditions)

    def with_trigger(self, trigger: Trigger) -> Table:
        """The table with only this trigger."""
        return replace(self, triggers=(trigger,))

    def with_queries(self, change: Callable[[View], View]) -> Table:
        """The table with `change` applied to its `held_queries`."""
        policies = tuple(
            replace(each, using=each.using and change(each.using), check=each.check and change(each.check))
            for each in self.policies
        )
        return replace(self, query=self.query and change(self.query), policies=policies)

    @cached_property
    def derived(self) -> dict[object, Any]:
        """What other modules have computed from this definition alone, by keys of their own."""
        return {}

    @cached_property
    def key(self) -> RelationKey:
        """The table's key in the catalog."""
        return relation_key(self.schema, self.name)

    def ordinal_of(self, column_name: str) -> int | None:
        """The ordinal of the column with this name, if there is one."""
        for ordinal, column in enumerate(self.columns):
            if column.name == column_name:
                return ordinal
        return None

    def numbers_itself(self, column: Column) -> bool:
        """Whether the column is an identity column, or its sequence belongs to this table or to its parent."""
        owner = None if column.sequence is None else column.sequence.belongs_to
        is_own = owner is not None and owner[0] in (self.key, self.partition and self.partition.parent)
        return is_own or column.identity is not Identity.SERIAL

    def number_of(self, ordinal: int) -> int:
        """A column's number in `pg_attribute`, which stays when other columns are dropped; 0 for `EXPRESSION`."""
        return 0 if ordinal == EXPRESSION else self.columns[ordinal].slot + 1

    def with_generated(self, assigned: Container[int]) -> set[int]:
        """The ordinals of the assigned columns, and of the generated ones, which can change with them."""
        return {ordinal for ordinal, column in enumerate(self.columns) if ordinal in assigned or column.generated}

    @property
    def fires_before_statement(self) -> bool:
        """Whether it has a trigger that can write before a change has found its rows."""
        return any(each.timing == "BEFORE" and not each.for_each_row for each in self.triggers)

    def may_fire(self, event: str, assigned: Container[int] | None = None) -> bool:
        """Whether it has an enabled trigger for the event. For UPDATE, `assigned` can name the ordinals after SET."""
        triggers = [each for each in self.triggers if event in each.events and each.enabled != "D"]
        if assigned is None or not triggers:
            return bool(triggers)
        slots = {self.columns[ordinal].slot for ordinal in self.with_generated(assigned)}
        return any(not each.columns or not slots.isdisjoint(each.columns) for each in triggers)

    def constraint_names(self) -> Iterator[str]:
        """The names of all constraints. Each name occurs only once."""
        yield from self._other_names()
        yield from (constraint.name for constraint in self.not_nulls().values())

    def _other_names(self) -> Iterator[str]:
        if self.primary_key is not None:
            yield self.primary_key.name
        yield from (index.name for index in self.indexes if index.is_constraint)
        yield from (check.name for check in self.checks)
        yield from (foreign_key.name for foreign_key in self.foreign_keys)

    def not_nulls(self) -> dict[int, NotNull]:
        """The NOT NULL constraints by the ordinals of their columns. Those that have no name get a default one."""
        found = {at: column.null_constraint for at, column in enumerate(self.columns) if column.null_constraint}
        unnamed = [at for at, column in enumerate(self.columns) if column.not_null and at not in found]
        taken = {*self._other_names(), *(each.name for each in found.values())} if unnamed else set()
        for ordinal in unnamed:
            names = default_names(self.name, [self.columns[ordinal].name], "not_null")
            found[ordinal] = NotNull(next(name for name in names if name not in taken))
            taken.add(found[ordinal].name)
        return found

    def with_not_nulls_named(self) -> Table:
        """The table with its `not_nulls` stored in its columns, so that they keep their names when others change."""
        named = self.not_nulls()
        return replace(self, columns=tuple(each.with_not_null(named.get(at)) for at, each in enumerate(self.columns)))

    def row_constraint(self, name: str) -> RowConstraint | None:
        """The check, foreign key or NOT NULL constraint of this name, if the table has one."""
        found: tuple[RowConstraint, ...] = (*self.checks, *self.foreign_keys, *self.not_nulls().values())
        return next((each for each in found if each.name == name), None)

    def with_constraint(self, name: str, new: RowConstraint | None) -> Table:
        """The table with its `row_constraint` of this name replaced by another of the same kind, or removed."""

        def replaced[C: RowConstraint](parts: tuple[C, ...]) -> tuple[C, ...]:
            return tuple(
                filter(
                    None, (old if old.name != name else new if isinstance(new, type(old)) else None for old in parts)
                )
            )

        columns = list(self.columns)
        for ordinal, old in self.not_nulls().items():
            columns[ordinal] = columns[ordinal].with_not_null(next(iter(replaced((old,))), None))
        return replace(
            self, columns=tuple(columns), checks=replaced(self.checks), foreign_keys=replaced(self.foreign_keys)
        )

    @property
    def enforced_keys(self) -> list[ForeignKey]:
        """The foreign keys that changes of rows must obey."""
        return [key for key in self.foreign_keys if key.is_enforced]

    def index(self, name: str) -> Index | None:
        """The index of this name, if it is one of the table's."""
        return next((index for index in self.indexes if index.name == name), None)


class ViewColumn(Frozen):
    """A column of a view, or an attribute of a composite type. It can have a copy of a `domain`.

    Attributes:
        default: the value for an INSERT into the view that gives none.
    """

    name: str
    type: SqlType
    domain: UserType | None = None
    default: str | None = None
    comment: str | None = None


class ViewUse(Frozen):
    """A table or view in the text of an older view (`mynode.upgrade.definitions`).

    Attributes:
        written: its name in the text of the query, qualified if the schema is written there.
        table: its key now, which differs after a RENAME.
        columns: the names of its columns when the view was created, as the text uses them, with their slots (or their
            ordinals in a view). The query does not see columns that were added later.
    """

    written: str
    table: RelationKey
    columns: tuple[tuple[str, int], ...]


class View(Frozen):
    """A view: a query with a name. The views and tables of a schema share one namespace.

    Attributes:
        uses: only for a query that a release before 0.4.0 stored as text: the tables and views that it names.
        options: as `pg_class.reloptions` shows them, such as `security_barrier=true`.
        id: never used again after the view is dropped. Views that f7b6e3a stored have `NO_ID` until the migration.
    """

    name: str
    columns: tuple[ViewColumn, ...]
    query: str
    uses: tuple[ViewUse, ...] = ()
    comment: str | None = None
    schema: str = PUBLIC
    owner: int = SUPERUSER_ID
    grants: tuple[Grant, ...] = ()
    triggers: tuple[Trigger, ...] = ()
    options: tuple[str, ...] = ()
    id: int = NO_ID

    @property
    def oid(self) -> int:
        """Its number in `pg_class`, which never changes; 0 if it has no id."""
        return self.id and FIRST_OID + self.id

    @property
    def row_type(self) -> SqlType:
        """The type of its whole rows. Columns are only ever appended, so their ordinals are their slots."""
        fields = tuple((column.name, column.type.base) for column in self.columns)
        return record_of(fields, self.oid, tuple(range(len(fields))))

    @property
    def is_barrier(self) -> bool:
        """Whether the conditions of its readers must not see the rows that its query rejects."""
        return "security_barrier=true" in self.options

    @property
    def is_invoker(self) -> bool:
        """Whether its reader needs the privileges on its tables, instead of its owner."""
        return "security_invoker=true" in self.options

    @property
    def check_option(self) -> str:
        """`LOCAL`, `CASCADED` or `NONE`."""
        return next((each.upper() for each in ("local", "cascaded") if f"check_option={each}" in self.options), "NONE")

    @property
    def as_table(self) -> Table:
        """A table without an id that has the view's oid, columns, privileges and triggers."""
        columns = tuple(
            Column(each.name, each.type, False, slot, each.default, domain=each.domain)
            for slot, each in enumerate(self.columns)
        )
        table = new_table(self.name, columns, None, self.schema)
        return replace(table, owner=self.owner, grants=self.grants, triggers=self.triggers, first_id=self.id)

    def has_instead_of(self, event: str) -> bool:
        """Whether a trigger carries out `INSERT`, `UPDATE` or `DELETE`."""
        return any(trigger.timing == "INSTEAD OF" and event in trigger.events for trigger in self.triggers)

    @property
    def key(self) -> RelationKey:
        """The view's key in the catalog."""
        return relation_key(self.schema, self.name)


class UserType(Frozen):
    """A type of a schema: an enumerated type, a composite type, or a domain.

    Attributes:
        type: the enumerated or composite type itself, or the domain's underlying type.
        not_null, default, checks: the rules of a domain. In conditions, VALUE stands for the value.
        id: the oid of a domain, which is 0 until it is stored; None for other types.
        base: a copy of the domain on which this one is based, if there is one.
        attributes: those of a composite type, with their modifiers.
        is_array: in the copy of a domain: its rules apply to the elements of an array.
        dropped: how many attributes it has lost. Their slots are never used again.
    """

    name: str
    type: SqlType
    not_null: bool = False
    default: str | None = None
    checks: tuple[Check, ...] = ()
    owner: int = SUPERUSER_ID
    id: int | None = None
    base: UserType | None = None
    comment: str | None = None
    attributes: tuple[ViewColumn, ...] = ()
    is_array: bool = False
    dropped: int = 0
    not_null_name: str | None = None

    @property
    def not_null_constraint(self) -> str | None:
        """The name of a domain's NOT NULL, if it has that."""
        return self.not_null_name or f"{self.name}_not_null" if self.not_null else None

    @property
    def is_domain(self) -> bool:
        """Whether it is a domain rather than an enumerated type."""
        return self.id is not None

    @property
    def oid(self) -> int:
        """Its number in `pg_type`."""
        return self.type.oid if self.id is None else self.id

    @property
    def array_oid(self) -> int:
        """The number of its array type. A domain stores none, so it is derived from its own."""
        return self.type.array_oid if self.id is None else self.id ^ (3 << 30)

    @property
    def used_oid(self) -> int:
        """The oid of the type of the column or parameter that has this copy."""
        return self.array_oid if self.is_array else self.oid

    def lineage(self) -> tuple[UserType, ...]:
        """The domains on which this one is based, and then this one."""
        return (self,) if self.base is None else (*self.base.lineage(), self)


class Schema(Frozen):
    """A namespace for relations. `id` is never used again after the schema is dropped; `public` has `NO_ID`."""

    id: int
    name: str
    comment: str | None = None
    owner: int = SUPERUSER_ID
    grants: tuple[Grant, ...] = ()
    types: tuple[UserType, ...] = ()
    default_grants: tuple[DefaultGrants, ...] = ()
    published: tuple[Published, ...] = ()

    @property
    def oid(self) -> int:
        """Its number in `pg_namespace`."""
        return FIRST_OID + self.id if self.id else _PUBLIC_OID


class Locale(Frozen):
    """The locales of a database as they were written, and the rules of its default collation that follow from them."""

    collate: str = "C"
    ctype: str = "C.UTF-8"
    icu: str | None = None
    rules: str = DEFAULT_COLLATION.rules
    builtin: str | None = None

    @property
    def provider(self) -> str:
        """`icu`, `builtin` or `libc`."""
        return "icu" if self.icu is not None else "builtin" if self.builtin else "libc"


class Database(Frozen):
    """A database. By default, everybody can connect. A `connection_limit` of -1 means none.

    Attributes:
        stemmers: its set of `sql.builtins.text_search.stemmers`. It never changes while the database has a table.
    """

    id: DatabaseId = FIRST_DATABASE
    name: str = "mynode"
    owner: int = SUPERUSER_ID
    grants: tuple[Grant, ...] = (Grant(EVERYBODY, "Tc"),)
    default_grants: tuple[DefaultGrants, ...] = ()
    connection_limit: int = -1
    allows_connections: bool = True
    is_template: bool = False
    locale: Locale = Locale()
    comment: str | None = None
    stemmers: int = NEW_STEMMERS


FIRST_SCHEMA = Schema(NO_ID, PUBLIC, grants=(Grant(EVERYBODY, USAGE),))
"""The schema `public` as it is while no record overrides it."""


def new_table(name: str, columns: tuple[Column, ...], primary_key: PrimaryKey | None, schema: str = PUBLIC) -> Table:
    """A draft of a table for `catalog.create_table`. Each column's slot is its ordinal."""
    slots = len(columns)
    return Table(NO_ID, name, columns, primary_key, slots=slots, shortest_record=slots, schema=schema)


def once_for_table[T](compute: Callable[[Table], T]) -> Callable[[Table], T]:
    """Keeps the result with the table, so that all statements share it. It must not refer to the table."""

    @wraps(compute)
    def get(table: Table) -> T:
        if compute not in (derived := table.derived):
            derived[compute] = compute(table)
        found: T = derived[compute]
        return found

    return get
