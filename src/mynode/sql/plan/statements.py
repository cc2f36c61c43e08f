"""Plans of statements: those that return or change the rows of a query, and those that change the schema."""

from __future__ import annotations

from collections.abc import Callable
from enum import Enum
from typing import Any, TypeAlias

from mynode.base.frozen import Frozen
from mynode.relation.definitions import Use
from mynode.relation.names import RelationKey
from mynode.relation.schema import Column, ForeignKey, Index, Schema, Sequence, Table, View
from mynode.sql.plan.expressions import Expression, PlanColumn, columns_of, is_volatile
from mynode.sql.plan.queries import QueryNode
from mynode.sql.syntax import ast


class Select(Frozen):
    """A query whose rows go to the client. If it `is_paced`, it computes no further batch before it returns one."""

    input: QueryNode
    is_paced: bool = False


class PerRow(Frozen):
    """Values that are computed from each row that a statement changes.

    Attributes:
        condition: the values are computed only for rows for which it is TRUE.
        query: used instead of `condition` and `values` if these contain sub-queries. It runs for each row, whose
            columns are `OuterValue`s, and returns the values. It sees the tables as they were before the statement.
    """

    condition: Expression | None
    values: tuple[Expression, ...]
    query: QueryNode | None = None


class Returning(Frozen):
    """RETURNING: the values that are returned for each changed row, over the columns of the statement's input.

    Attributes:
        nulls: more columns that the values can use, which are always NULL, such as the `old` row of an INSERT.
    """

    values: PerRow
    columns: tuple[PlanColumn, ...]
    nulls: tuple[PlanColumn, ...] = ()


class CheckRule(Frozen):
    """A CHECK constraint: a row is rejected if the condition is FALSE, but not if it is NULL.

    Attributes:
        not_null: if it stands for the NOT NULL constraint of a virtual column, that column's ordinal.
    """

    name: str
    condition: Expression
    not_null: int | None = None


class RowRules(Frozen):
    """The generated columns of each new row of a table, and the CHECK constraints that it must satisfy.

    Attributes:
        columns: the table's columns, as the expressions refer to them.
        generated: the value of each generated column, by its ordinal.
        checks: in the order in which they are tested, which is that of their names.
        shown: for a partition, the ordinals of its columns in the order of the table that the statement names.
    """

    table: Table
    columns: tuple[PlanColumn, ...]
    generated: tuple[tuple[int, Expression], ...]
    checks: tuple[CheckRule, ...]
    shown: tuple[int, ...] = ()


class Moment(Enum):
    """The rows that a `Guard` sees."""

    INSERTED = "new rows, after their triggers and before their constraints"
    UPDATED = "the same for changed rows"
    CONFLICTING = "existing rows, before any expression of ON CONFLICT DO UPDATE"
    WRITTEN = "rows that were inserted or updated"


class Guard(Frozen):
    """Policies or a CHECK OPTION: values over the table's `columns` that raise an error for a forbidden row."""

    moment: Moment
    columns: tuple[PlanColumn, ...]
    values: PerRow


class CascadedTable(Frozen):
    """A table whose rows may change by a foreign key's action, such as ON DELETE CASCADE.

    Attributes:
        defaults: the default of each column, for SET DEFAULT.
    """

    rules: RowRules
    defaults: tuple[Expression, ...]


class ForeignKeys(Frozen):
    """Marks a statement that must check foreign keys. Both tables of each key are among the tables of the plan."""

    cascaded: tuple[CascadedTable, ...]


class ConflictUpdate(Frozen):
    """ON CONFLICT DO UPDATE: the existing row gets new values.

    Attributes:
        columns: the existing row's columns, then the proposed row's (`excluded`).
        values: the new value of each column of the table, computed from `columns`.
        assigned: the ordinals of the columns after SET.
    """

    columns: tuple[PlanColumn, ...]
    values: PerRow
    assigned: tuple[int, ...] = ()


class OnConflict(Frozen):
    """ON CONFLICT: what to do instead of inserting a row that violates a unique constraint.

    Attributes:
        constraints: the names of the constraints to which it applies.
        update: None for DO NOTHING.
        written: the clause, from which a partition finds its own constraints.
        alias: the table's name in that clause.
    """

    constraints: tuple[str, ...]
    update: ConflictUpdate | None
    written: ast.OnConflict
    alias: str


class Insert(Frozen):
    """Inserts the rows of the input, which have the table's columns.

    Attributes:
        replaced: if given, RETURNING gets these columns after the others. For a row that ON CONFLICT has updated, they
            are its `xmax` 1, its old values and its old key; otherwise 0 and NULLs.
    """

    table: Table
    input: QueryNode
    rules: RowRules
    on_conflict: OnConflict | None
    foreign_keys: ForeignKeys | None
    returning: Returning | None
    guards: tuple[Guard, ...] = ()
    replaced: tuple[PlanColumn, ...] = ()


class Update(Frozen):
    """Writes new values into rows of a table.

    Attributes:
        input: the new values of the table's columns, the row's key, and more columns for RETURNING.
        moves: whether a column of the primary key is assigned to, so that rows can get other keys.
        repeats: whether the input can contain a row of the table several times, as after a join. The first one counts.
        assigned: the ordinals of the columns after SET.
    """

    table: Table
    input: QueryNode
    rules: RowRules
    moves: bool
    repeats: bool
    foreign_keys: ForeignKeys | None
    returning: Returning | None
    assigned: tuple[int, ...] = ()
    guards: tuple[Guard, ...] = ()


class Delete(Frozen):
    """Deletes rows of a table.

    Attributes:
        input: the table's columns, the row's key, and more columns for RETURNING.
        repeats: as in `Update`.
    """

    table: Table
    input: QueryNode
    repeats: bool
    foreign_keys: ForeignKeys | None
    returning: Returning | None


class CreateTable(Frozen):
    """Creates a table. `table` is a draft, which gets its id from the catalog."""

    table: Table
    if_not_exists: bool


class CreateTableAs(Frozen):
    """Creates a table without a primary key, and inserts the rows of the input if `with_data`.

    Attributes:
        table: a draft.
        changes: those in the WITH of its query. They run only if the table is filled.
    """

    table: Table
    input: QueryNode
    if_not_exists: bool
    with_data: bool
    changes: tuple[CommonChange, ...] = ()

    @property
    def query(self) -> WithChanges:
        """The input and the changes, as a statement of their own."""
        return WithChanges(self.changes, Select(self.input))


class ChangeTypes(Frozen):
    """Stores schemas whose types changed, and the affected views and tables. `tag` is the command tag."""

    tag: str
    schemas: tuple[Schema, ...]
    views: tuple[View, ...] = ()
    tables: tuple[AlterTable, ...] = ()


class CreateSequence(Frozen):
    """Creates a sequence. `sequence` is a draft; it is None if it exists, which IF NOT EXISTS allows."""

    sequence: Sequence | None


class AlterSequence(Frozen):
    """Changes a sequence. `tag` is the command tag.

    Attributes:
        restart: the next number, if the statement sets it.
        continues: whether the next number follows the last one, because the old counter no longer fits.
        users: the tables that have copies of the sequence.
    """

    sequence: Sequence
    restart: int | None
    continues: bool
    users: tuple[Table, ...]
    tag: str


ChangePlan: TypeAlias = Insert | Update | Delete


class CommonChange(Frozen):
    """A statement in WITH that changes rows. Later parts of the statement can read its RETURNING rows.

    Attributes:
        returned: the outer column that has these rows as one value.
    """

    name: str
    returned: PlanColumn
    change: Select | ChangePlan | Merge


class WithChanges(Frozen):
    """Runs all changes and the statement. None of them sees what the others write."""

    changes: tuple[CommonChange, ...]
    statement: Select | ChangePlan | Merge


class MergeClause(Frozen):
    """A WHEN of MERGE. Its parts are computed from the `Merge.input`.

    Attributes:
        condition: has a row only if the clause applies; None if it always does.
        event: INSERT, UPDATE or DELETE; None for DO NOTHING.
        row: the input of the change for that event.
    """

    match: ast.Match
    condition: PerRow | None
    event: str | None
    row: PerRow


class Merge(Frozen):
    """MERGE: for each row of the input, the first clause that applies hands a row to one of the changes.

    Attributes:
        input: the source, joined with the table. It begins with the key of the table's row, or with NULL. If a clause
            is NOT MATCHED BY SOURCE, the second column is NULL exactly where the source has no row.
        written: the columns that RETURNING gets before those of the input: the written or deleted row and its key, the
            same again but with NULLs for a deleted row, and the event.
        changes: at most one of each kind, in the order DELETE, UPDATE, INSERT. Their own inputs have no rows.
    """

    table: Table
    input: QueryNode
    clauses: tuple[MergeClause, ...]
    changes: tuple[ChangePlan, ...]
    returning: Returning | None = None
    written: tuple[PlanColumn, ...] = ()


class Rewrite(Frozen):
    """Writes all rows of a table again, because their values or keys change.

    Attributes:
        columns: the old table's columns.
        values: the value of each column of the new table, over `columns`.
    """

    columns: tuple[PlanColumn, ...]
    values: tuple[Expression, ...]


class Alteration(Frozen):
    """The effects of an ALTER TABLE.

    Attributes:
        table: the new schema of the table, without the new `indexes`.
        others: the new schemas of other tables, whose foreign keys refer to the table.
        missing: the values of new columns in existing rows, by their slots.
        not_null, rules, foreign_keys: constraints that existing rows must be checked for. Columns are ordinals.
        indexes: indexes to build for new UNIQUE constraints.
        sequences: the sequences that have changed, or that no column uses any more.
        dropped_sequences: the sequences of dropped columns.
        rewrite: how to rewrite all rows; None if they can stay as they are. It includes the values of new columns.
        is_alone: whether this is the only action, so that a large index can be built before it.
        new_parents: the tables to which its new foreign keys refer, also those that are NOT VALID.
        only_validates: whether all actions are VALIDATE CONSTRAINT.
        actions: in the order in which they run.
        added: the column of each ADD COLUMN before later actions changed it; None if it was skipped.
        dropped_constraints: their names, which new constraints may have again.
        restricted: what was dropped without CASCADE.
        altered_sequences: new options of identity columns, which take effect last.
        dropped_views: only for EXPLAIN, the views that will be dropped as dependents.
    """

    table: Table
    others: tuple[Table, ...]
    missing: tuple[tuple[int, Expression], ...]
    not_null: tuple[int, ...]
    rules: RowRules
    foreign_keys: tuple[ForeignKey, ...]
    indexes: tuple[Index, ...]
    sequences: tuple[Sequence, ...]
    dropped_sequences: tuple[Sequence, ...]
    rewrite: Rewrite | None
    is_alone: bool
    new_parents: tuple[RelationKey, ...] = ()
    only_validates: bool = False
    actions: tuple[ast.TableAlteration, ...] = ()
    added: tuple[Column | None, ...] = ()
    dropped_constraints: frozenset[str] = frozenset()
    restricted: frozenset[Use] = frozenset()
    altered_sequences: tuple[AlterSequence, ...] = ()
    dropped_views: tuple[View, ...] = ()

    def checked_ordinals(self) -> set[int]:
        """The columns that the checks of existing rows use."""
        used = columns_of([check.condition for check in self.rules.checks])
        ordinals = {ordinal for ordinal, column in enumerate(self.rules.columns) if column in used}
        return ordinals.union(self.not_null, *(key.columns for key in self.foreign_keys))

    def checks_only_new_columns(self) -> bool:
        """Whether the checks have the same result for all existing rows."""
        slots = {self.table.columns[ordinal].slot for ordinal in self.checked_ordinals()}
        return slots <= dict(self.missing).keys() and not any(is_volatile(each.condition) for each in self.rules.checks)


class AlterTable(Frozen):
    """Changes a table. `table` is None if it does not exist, which IF EXISTS allows."""

    table: Table | None
    key: RelationKey
    alteration: Alteration | None = None
    tag: str = "ALTER TABLE"


class Truncate(Frozen):
    """Deletes all rows of the tables.

    Attributes:
        restarts: the sequences that start again, with the tables that use them.
        options: 1 for CASCADE plus 2 for RESTART IDENTITY, as logical replication passes them on.
    """

    tables: tuple[Table, ...]
    restarts: tuple[tuple[Sequence, tuple[Table, ...]], ...]
    options: int = 0


class CreateView(Frozen):
    """Creates a view. `replaced` is the existing view of this name, for OR REPLACE."""

    view: View
    replaced: View | None


class CreateIndex(Frozen):
    """Creates an index. `draft` has no id yet; it is None if the index exists, which IF NOT EXISTS allows."""

    table: Table
    draft: Index | None


class AlterRelation(Frozen):
    """Stores a changed view or index. `changed` is its record; None if nothing changes. `tag` is the command tag."""

    tag: str
    changed: Table | View | None = None


class ChangeObjects(Frozen):
    """COMMENT, RENAME, SET SCHEMA, OWNER TO or DROP, which `mynode.sql.commands` has made executable.

    Attributes:
        dropped_views: only for EXPLAIN, the views that will be dropped as dependents.
    """

    statement: ast.ObjectChange
    execute: Callable[..., Any]
    dropped_views: tuple[View, ...] = ()


class CreateSchema(Frozen):
    """Creates a schema.

    Attributes:
        schema: None if it exists, which IF NOT EXISTS allows.
        owner: the id of its owner, if that is not the current role.
    """

    schema: Schema | None
    owner: int | None = None


class ShowTables(Frozen):
    """SHOW TABLES. It reads the whole catalog when it runs, so it conflicts with every change of the schema."""


class Explain(Frozen):
    """Returns a plan as text. With ANALYZE, runs it first and adds what was measured."""

    plan: DataPlan | SchemaPlan
    options: ast.ExplainOptions


class Notify(Frozen):
    """Sends a notification when the transaction commits."""

    channel: str
    payload: str


class SetConstraints(Frozen):
    """Sets when DEFERRABLE constraints are checked: at COMMIT if `deferred`, else at once. No `names` means ALL."""

    names: tuple[str, ...] | None
    deferred: bool


class Nothing(Frozen):
    """A statement that is accepted but does nothing, such as VACUUM. `tag` is its command tag."""

    tag: str


class Analyze(Frozen):
    """ANALYZE, also as a part of VACUUM: gathers statistics of tables, each with the ordinals of its columns."""

    tag: str
    tables: tuple[tuple[Table, tuple[int, ...]], ...]
    is_automatic: bool


class Compiled(Frozen):
    """A statement that `mynode.sql.routines` has made executable. `execute` is an `runtime.context.Execute`."""

    execute: Callable[..., Any]
    columns: tuple[PlanColumn, ...] = ()


class LockTables(Frozen):
    """LOCK TABLE. `modes` is one of `mvcc.locks`, perhaps with NOWAIT."""

    tables: tuple[Table, ...]
    modes: int


class ChangeAccess(Frozen):
    """Changes roles or privileges. This needs no plan; see `ddl.access_changes`."""

    statement: ast.AccessChange


DataPlan: TypeAlias = Select | ChangePlan | WithChanges | Merge
CatalogChange: TypeAlias = (
    ChangeTypes | CreateSequence | AlterSequence | CreateTable | CreateView | CreateIndex | AlterRelation | CreateSchema
)
"""Changes of the schema that compute and check no rows, except for a new index."""
SchemaPlan: TypeAlias = CatalogChange | ChangeObjects | CreateTableAs | AlterTable | Truncate
Plan: TypeAlias = (
    DataPlan
    | SchemaPlan
    | Explain
    | Analyze
    | Notify
    | ShowTables
    | SetConstraints
    | ChangeAccess
    | LockTables
    | Compiled
    | Nothing
)
