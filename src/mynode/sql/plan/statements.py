"""Plans of statements: those that return or change the rows of a query, and those that change the schema."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TypeAlias

from mynode.relation.names import RelationKey
from mynode.relation.schema import ForeignKey, Index, Schema, Sequence, Table, View
from mynode.sql.plan.expressions import Expression, PlanColumn
from mynode.sql.plan.queries import QueryNode
from mynode.sql.syntax import ast


@dataclass(frozen=True, slots=True)
class Select:
    """A query whose rows go to the client."""

    input: QueryNode


@dataclass(frozen=True, slots=True)
class PerRow:
    """Values that are computed from each row that a statement changes.

    Attributes:
        condition: the values are computed only for rows for which it is TRUE.
        query: used instead of `condition` and `values` if these contain sub-queries. It runs for each row, whose
            columns are `OuterValue`s, and returns the values. It sees the tables as they were before the statement.
    """

    condition: Expression | None
    values: tuple[Expression, ...]
    query: QueryNode | None = None


@dataclass(frozen=True, slots=True)
class Returning:
    """RETURNING: the values that are returned for each changed row, over the columns of the statement's input."""

    values: PerRow
    columns: tuple[PlanColumn, ...]


@dataclass(frozen=True, slots=True)
class CheckRule:
    """A CHECK constraint: a row is rejected if the condition is FALSE, but not if it is NULL."""

    name: str
    condition: Expression


@dataclass(frozen=True, slots=True)
class RowRules:
    """The generated columns of each new row of a table, and the CHECK constraints that it must satisfy.

    Attributes:
        columns: the table's columns, as the expressions refer to them.
        generated: the value of each generated column, by its ordinal.
        checks: in the order in which they are tested, which is that of their names.
    """

    table: Table
    columns: tuple[PlanColumn, ...]
    generated: tuple[tuple[int, Expression], ...]
    checks: tuple[CheckRule, ...]


@dataclass(frozen=True, slots=True)
class CascadedTable:
    """A table whose rows may change by a foreign key's action, such as ON DELETE CASCADE.

    Attributes:
        defaults: the default of each column, for SET DEFAULT.
    """

    rules: RowRules
    defaults: tuple[Expression, ...]


@dataclass(frozen=True, slots=True)
class ForeignKeys:
    """Marks a statement that must check foreign keys. Both tables of each key are among the tables of the plan."""

    cascaded: tuple[CascadedTable, ...]


@dataclass(frozen=True, slots=True)
class ConflictUpdate:
    """ON CONFLICT DO UPDATE: the existing row gets new values.

    Attributes:
        columns: the existing row's columns, then the proposed row's (`excluded`).
        values: the new value of each column of the table, computed from `columns`.
    """

    columns: tuple[PlanColumn, ...]
    values: PerRow


@dataclass(frozen=True, slots=True)
class OnConflict:
    """ON CONFLICT: what to do instead of inserting a row that violates a unique constraint.

    Attributes:
        constraints: the names of the constraints to which it applies.
        update: None for DO NOTHING.
    """

    constraints: tuple[str, ...]
    update: ConflictUpdate | None


@dataclass(frozen=True, slots=True)
class Insert:
    """Inserts the rows of the input, which have the table's columns."""

    table: Table
    input: QueryNode
    rules: RowRules
    on_conflict: OnConflict | None
    foreign_keys: ForeignKeys | None
    returning: Returning | None


@dataclass(frozen=True, slots=True)
class Update:
    """Writes new values into rows of a table.

    Attributes:
        input: the new values of the table's columns, the row's key, and more columns for RETURNING.
        moves: whether a column of the primary key is assigned to, so that rows can get other keys.
        repeats: whether the input can contain a row of the table several times, as after a join. The first one counts.
    """

    table: Table
    input: QueryNode
    rules: RowRules
    moves: bool
    repeats: bool
    foreign_keys: ForeignKeys | None
    returning: Returning | None


@dataclass(frozen=True, slots=True)
class Delete:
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


@dataclass(frozen=True, slots=True)
class CreateTable:
    """Creates a table. `table` is a draft, which gets its id from the catalog."""

    table: Table
    if_not_exists: bool


@dataclass(frozen=True, slots=True)
class CreateTableAs:
    """Creates a table without a primary key, and inserts the rows of the input if `with_data`. `table` is a draft."""

    table: Table
    input: QueryNode
    if_not_exists: bool
    with_data: bool


@dataclass(frozen=True, slots=True)
class DropTable:
    """Drops tables.

    Attributes:
        missing: keys of tables that do not exist, which IF EXISTS allows.
        views: views that use the tables and are dropped, too.
        sequences: the sequences that belong to the tables.
        altered: the new schemas of other tables, whose columns took numbers from these sequences.
    """

    tables: tuple[Table, ...]
    missing: tuple[RelationKey, ...]
    views: tuple[View, ...]
    sequences: tuple[Sequence, ...]
    altered: tuple[Table, ...]


@dataclass(frozen=True, slots=True)
class ChangeTypes:
    """Stores schemas whose types changed, and the affected `views` and `tables`. `tag` is the command tag."""

    tag: str
    schemas: tuple[Schema, ...]
    views: tuple[View, ...] = ()
    tables: tuple[AlterTable, ...] = ()
    dropped_views: tuple[View, ...] = ()


@dataclass(frozen=True, slots=True)
class CreateSequence:
    """Creates a sequence. `sequence` is a draft; it is None if it exists, which IF NOT EXISTS allows."""

    sequence: Sequence | None


@dataclass(frozen=True, slots=True)
class AlterSequence:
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


@dataclass(frozen=True, slots=True)
class DropSequence:
    """Drops sequences. `altered` and `missing` are as in `DropTable`, and `tag` is the command tag."""

    sequences: tuple[Sequence, ...]
    altered: tuple[Table, ...]
    missing: tuple[RelationKey, ...]
    tag: str


ChangePlan: TypeAlias = Insert | Update | Delete


@dataclass(frozen=True, slots=True)
class CommonChange:
    """A statement in WITH that changes rows. Later parts of the statement can read its RETURNING rows.

    Attributes:
        returned: the outer column that has these rows as one value.
    """

    name: str
    returned: PlanColumn
    change: Select | ChangePlan


@dataclass(frozen=True, slots=True)
class WithChanges:
    """Runs all changes, and then the statement. None of them sees what the others write."""

    changes: tuple[CommonChange, ...]
    statement: Select | ChangePlan


@dataclass(frozen=True, slots=True)
class Merge:
    """MERGE: the changes for its WHEN clauses. None of them sees what the others write."""

    table: Table
    changes: tuple[Select | ChangePlan, ...]


@dataclass(frozen=True, slots=True)
class Rewrite:
    """Writes all rows of a table again, because their values or keys change.

    Attributes:
        columns: the old table's columns.
        values: the value of each column of the new table, over `columns`.
        numbered: ordinals of new identity columns.
    """

    columns: tuple[PlanColumn, ...]
    values: tuple[Expression, ...]
    numbered: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class Alteration:
    """The effects of an ALTER TABLE.

    Attributes:
        table: the new schema of the table, without the new `indexes`.
        others: the new schemas of other tables, whose foreign keys refer to the table.
        dropped_views: views that use a dropped column.
        missing: the values of new columns in existing rows, by their slots.
        not_null, rules, foreign_keys: constraints that must be checked for all existing rows.
        indexes: indexes to build for new UNIQUE constraints.
        sequences: the sequences that have changed, or that no column uses any more.
        dropped_sequences: the sequences of dropped columns.
        rewrite: how to rewrite all rows; None if they can stay as they are. It includes the values of new columns.
        is_alone: whether this is the only action, so that a large index can be built before it.
    """

    table: Table
    others: tuple[Table, ...]
    dropped_views: tuple[View, ...]
    missing: tuple[tuple[int, Expression], ...]
    not_null: tuple[str, ...]
    rules: RowRules
    foreign_keys: tuple[ForeignKey, ...]
    indexes: tuple[Index, ...]
    sequences: tuple[Sequence, ...]
    dropped_sequences: tuple[Sequence, ...]
    rewrite: Rewrite | None
    is_alone: bool


@dataclass(frozen=True, slots=True)
class AlterTable:
    """Changes a table. `table` is None if it does not exist, which IF EXISTS allows."""

    table: Table | None
    key: RelationKey
    alteration: Alteration | None = None


@dataclass(frozen=True, slots=True)
class Truncate:
    """Deletes all rows of the tables. `restarts` contains sequences that start again, with the tables that use them."""

    tables: tuple[Table, ...]
    restarts: tuple[tuple[Sequence, tuple[Table, ...]], ...]


@dataclass(frozen=True, slots=True)
class CreateView:
    """Creates a view. `replaced` is the existing view of this name, for OR REPLACE."""

    view: View
    replaced: View | None


@dataclass(frozen=True, slots=True)
class DropView:
    """Drops views, including those that use them. `missing` are keys that do not exist, which IF EXISTS allows."""

    views: tuple[View, ...]
    missing: tuple[RelationKey, ...]


@dataclass(frozen=True, slots=True)
class CreateIndex:
    """Creates an index. `draft` has no id yet; it is None if the index exists, which IF NOT EXISTS allows."""

    table: Table
    draft: Index | None


@dataclass(frozen=True, slots=True)
class DropIndex:
    """Drops indexes.

    Attributes:
        indexes: the key of the table and the id of each existing index.
        tables: the new schemas of tables whose foreign keys used one of the indexes.
    """

    indexes: tuple[tuple[RelationKey, int], ...]
    tables: tuple[Table, ...]


@dataclass(frozen=True, slots=True)
class Move:
    """Renames tables, views and sequences, or moves them to another schema. `tag` is the command tag.

    Attributes:
        before, after: the relations that move, and the relations that refer to them.
    """

    tag: str
    before: tuple[Table | View | Sequence, ...]
    after: tuple[Table | View | Sequence, ...]


@dataclass(frozen=True, slots=True)
class CreateSchema:
    """Creates a schema.

    Attributes:
        schema: None if it exists, which IF NOT EXISTS allows.
        owner: the id of its owner, if that is not the current role.
    """

    schema: Schema | None
    owner: int | None = None


@dataclass(frozen=True, slots=True)
class RenameSchema:
    """Renames a schema, which moves everything in it."""

    schema: Schema
    new_name: str
    contents: Move


@dataclass(frozen=True, slots=True)
class DropSchema:
    """Drops schemas and everything in them."""

    names: tuple[str, ...]
    contents: DropTable


@dataclass(frozen=True, slots=True)
class ShowTables:
    """SHOW TABLES. It reads the whole catalog when it runs, so it conflicts with every change of the schema."""


@dataclass(frozen=True, slots=True)
class Explain:
    """Returns a plan as text. With ANALYZE, runs it first and adds what was measured."""

    plan: DataPlan | SchemaPlan
    options: ast.ExplainOptions


@dataclass(frozen=True, slots=True)
class CommentOn:
    """Stores a schema or relation with a new comment on itself, a column, a constraint or an index."""

    object: Schema | Table | View | Sequence


@dataclass(frozen=True, slots=True)
class SetConstraints:
    """Sets when DEFERRABLE constraints are checked: at COMMIT if `deferred`, else at once. No `names` means ALL."""

    names: tuple[str, ...] | None
    deferred: bool


@dataclass(frozen=True, slots=True)
class Nothing:
    """A statement that is accepted but does nothing, such as VACUUM. `tag` is its command tag."""

    tag: str


@dataclass(frozen=True, slots=True)
class ChangeAccess:
    """Changes roles, privileges or owners. This needs no plan; see `execution.access_changes`."""

    statement: ast.AccessChange


DataPlan: TypeAlias = Select | ChangePlan | WithChanges | Merge
CatalogChange: TypeAlias = (
    ChangeTypes
    | CreateSequence
    | AlterSequence
    | DropSequence
    | CreateTable
    | DropTable
    | CreateView
    | DropView
    | CreateIndex
    | DropIndex
    | CommentOn
    | Move
    | CreateSchema
    | RenameSchema
    | DropSchema
)
"""Changes of the schema that compute and check no rows, except for a new index."""
SchemaPlan: TypeAlias = CatalogChange | CreateTableAs | AlterTable | Truncate
Plan: TypeAlias = DataPlan | SchemaPlan | Explain | ShowTables | SetConstraints | ChangeAccess | Nothing
