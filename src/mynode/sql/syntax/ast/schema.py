"""Statements that change the schema: CREATE, ALTER and TRUNCATE. The others are in `objects`."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any, TypeAlias

from mynode.base.frozen import Frozen
from mynode.relation.schema import Identity as Identity
from mynode.relation.schema import OnCommit as OnCommit
from mynode.relation.schema import ReferentialAction as ReferentialAction
from mynode.sql.syntax.ast.expressions import Expression, Identifier, TableName, TypeName
from mynode.sql.syntax.ast.node import Located
from mynode.sql.syntax.ast.objects import ObjectChange, ObjectName, Tagged
from mynode.sql.syntax.ast.queries import Query
from mynode.sql.syntax.ast.user_types import AddLabel, RenameLabel

if TYPE_CHECKING:
    from mynode.sql.syntax.ast.changes import WithChanges


class StoredExpression(Frozen):
    """A DEFAULT or CHECK expression, which the schema stores. It has no parameters.

    Attributes:
        text: the text in the statement. For a copy of another table's definition, that definition.
        columns: for such a copy, the slots and names of that table's columns.
    """

    expression: Expression
    text: str
    columns: tuple[tuple[int, str], ...] | None = None


RelationOptions: TypeAlias = tuple[tuple[str, bool | str | None], ...]
"""The names and values of the options after WITH or SET. The value is None in RESET."""


class SetOptions(Located):
    """`{SET | RESET} (options)` for a table, a view or an index."""

    options: RelationOptions
    position: int


class SetLogged(Located):
    """`SET {LOGGED | UNLOGGED}`."""

    is_unlogged: bool
    position: int


# --- sequences ------------------------------------------------------------------------------------------------------


class SequenceOptions(Located):
    """The options of a sequence, or of an identity column. None means that an option is not given.

    Attributes:
        numbers: the numbers given for `increment`, `minvalue`, `maxvalue`, `start`, `restart` and `cache`. None
            stands for NO MINVALUE, NO MAXVALUE, and RESTART without a number.
        owner: the table and column of OWNED BY; (None, None) for NONE.
        name: the value of SEQUENCE NAME, which only identity columns have.
    """

    type: TypeName | None = None
    numbers: tuple[tuple[str, int | None], ...] = ()
    cycles: bool | None = None
    owner: tuple[TableName, Identifier] | tuple[None, None] | None = None
    name: TableName | None = None
    position: int = 0
    is_unlogged: bool | None = None

    def after(self, earlier: SequenceOptions | None) -> SequenceOptions:
        """These options of an identity column, added to those that the statement has set before."""
        if earlier is None:
            return self
        cycles = earlier.cycles if self.cycles is None else self.cycles
        return replace(self, numbers=(*earlier.numbers, *self.numbers), cycles=cycles)


class CreateSequence(Located):
    """`CREATE SEQUENCE [IF NOT EXISTS] sequence options`."""

    sequence: TableName
    if_not_exists: bool
    options: SequenceOptions
    position: int


class AlterSequence(Located):
    """`ALTER SEQUENCE [IF EXISTS] sequence options`."""

    sequence: TableName
    if_exists: bool
    options: SequenceOptions
    position: int


# --- types ----------------------------------------------------------------------------------------------------------


class CreateComposite(Located):
    """`CREATE TYPE name AS (attribute type, ...)`."""

    name: TableName
    attributes: tuple[tuple[Identifier, TypeName], ...]
    position: int


class CreateEnum(Located):
    """`CREATE TYPE name AS ENUM (labels)`."""

    name: TableName
    labels: tuple[str, ...]
    position: int


class AlterType(Located):
    """`ALTER {TYPE | DOMAIN} name action`. `kind` is `type` or `domain`. Actions on columns name the column `value`."""

    kind: str
    name: TableName
    action: TypeAlteration
    position: int


class CreateDomain(Located):
    """`CREATE DOMAIN name [AS] type [DEFAULT default] [NOT NULL] [CONSTRAINT name] [CHECK (condition)] ...`."""

    name: TableName
    type: TypeName
    default: StoredExpression | None
    not_null: bool
    checks: tuple[Check, ...]
    position: int
    not_null_name: str | None = None


# --- columns and constraints ----------------------------------------------------------------------------------------


class ColumnDefinition(Located):
    """`name type [DEFAULT default] [GENERATED identity AS {IDENTITY | (generated) [VIRTUAL | STORED]}]`.

    `position` is the name's.

    A NOT NULL, PRIMARY KEY, UNIQUE, CHECK or REFERENCES in the definition becomes a constraint of the table.
    """

    name: str
    type: TypeName
    default: StoredExpression | None
    identity: Identity | None
    generated: StoredExpression | None
    position: int
    options: SequenceOptions | None = None
    is_virtual: bool = False


class Modes(Frozen):
    """The clauses after a constraint. None means that neither form of a clause is written."""

    deferrable: bool | None = None
    deferred: bool | None = None
    is_enforced: bool | None = None
    no_inherit: bool | None = None
    not_valid: bool | None = None


class NotNull(Located):
    """`[CONSTRAINT name] NOT NULL column [NOT VALID] [NO INHERIT]`, or NOT NULL in the definition of a column."""

    name: str | None
    column: Identifier
    position: int
    not_valid: bool = False
    no_inherit: bool = False


class PrimaryKey(Located):
    """`[CONSTRAINT name] PRIMARY KEY (columns) [INCLUDE (included)]`, or PRIMARY KEY in the definition of a column."""

    name: str | None
    columns: tuple[Identifier, ...]
    position: int
    included: tuple[Identifier, ...] = ()


class Unique(Located):
    """`[CONSTRAINT name] UNIQUE (columns) [INCLUDE (included)]`, or UNIQUE in the definition of a column.

    Attributes:
        nulls_are_equal: whether NULLS NOT DISTINCT is written.
        is_primary: it is written as a PRIMARY KEY, but rows cannot be stored by it; see `relation.schema.Index`.
        has_period: the last column is WITHOUT OVERLAPS.
    """

    name: str | None
    columns: tuple[Identifier, ...]
    position: int
    deferrable: bool = False
    deferred: bool = False
    nulls_are_equal: bool = False
    is_primary: bool = False
    included: tuple[Identifier, ...] = ()
    has_period: bool = False


class Check(Located):
    """`[CONSTRAINT name] CHECK (condition)`."""

    name: str | None
    condition: StoredExpression
    position: int
    not_valid: bool = False
    is_enforced: bool = True
    no_inherit: bool = False


class ForeignKey(Located):
    """`[CONSTRAINT name] FOREIGN KEY (columns) REFERENCES table [(referenced)]
    [MATCH FULL | SIMPLE] [ON DELETE action] [ON UPDATE action] [[NOT] DEFERRABLE] [INITIALLY DEFERRED | IMMEDIATE]`.

    Attributes:
        referenced: empty if not given, which means the primary key of the other table.
        has_period: the last of `columns`, and of `referenced`, has PERIOD before it.
    """

    name: str | None
    columns: tuple[Identifier, ...]
    table: TableName
    referenced: tuple[Identifier, ...]
    on_delete: ReferentialAction
    on_update: ReferentialAction
    match_full: bool
    position: int
    deferrable: bool = False
    deferred: bool = False
    not_valid: bool = False
    set_columns: tuple[Identifier, ...] = ()
    is_enforced: bool = True
    has_period: bool = False


class Exclude(Located):
    """`[CONSTRAINT name] EXCLUDE [USING method] (column WITH operator, ...) [INCLUDE (...)] [WHERE (...)] [modes]`."""

    name: str | None
    index: CreateIndex
    operators: tuple[str, ...]
    position: int
    deferrable: bool = False
    deferred: bool = False


TableConstraint: TypeAlias = PrimaryKey | Unique | Check | ForeignKey | Exclude | NotNull

# --- tables ---------------------------------------------------------------------------------------------------------


class LikeTable(Located):
    """`LIKE table [{INCLUDING | EXCLUDING} part ...]` among the columns of a new table.

    Attributes:
        including: the parts to copy, in lower case.
        ordinal: how many columns are written before it.
    """

    table: TableName
    including: tuple[str, ...]
    ordinal: int
    position: int


class PartitionBy(Located):
    """`PARTITION BY strategy (columns)`. The strategy is `range`, `list` or `hash`."""

    strategy: str
    columns: tuple[IndexColumn, ...]
    position: int


class PartitionBound(Located):
    """`FOR VALUES {IN (values) | FROM (values) TO (upper) | WITH (...)}`; or DEFAULT, which has no strategy."""

    strategy: str | None
    position: int
    values: tuple[Expression, ...] = ()
    upper: tuple[Expression, ...] = ()
    modulus: int = 0
    remainder: int = 0


class PartitionOf(Frozen):
    """`PARTITION OF parent bound`. The columns of such a table are only options for those of its parent."""

    parent: TableName
    bound: PartitionBound


class CreateTable(Located):
    """`CREATE TABLE [IF NOT EXISTS] table (columns and constraints) [ON COMMIT ...]`. Both can be empty.

    A temporary table has the schema `pg_temp`.
    """

    table: TableName
    if_not_exists: bool
    columns: tuple[ColumnDefinition, ...]
    constraints: tuple[TableConstraint, ...]
    position: int
    on_commit: OnCommit | None = None
    likes: tuple[LikeTable, ...] = ()
    partition_by: PartitionBy | None = None
    partition_of: PartitionOf | None = None
    options: RelationOptions = ()
    is_unlogged: bool = False


class Truncate(Located):
    """`TRUNCATE [TABLE] tables [RESTART IDENTITY | CONTINUE IDENTITY] [CASCADE | RESTRICT]`."""

    tables: tuple[TableName, ...]
    restart_identity: bool
    cascade: bool
    position: int


# --- ALTER TABLE ----------------------------------------------------------------------------------------------------


class CreateTableAs(Located):
    """`CREATE TABLE [IF NOT EXISTS] table [(columns)] [ON COMMIT ...] AS query [WITH [NO] DATA]`."""

    table: TableName
    if_not_exists: bool
    columns: tuple[Identifier, ...]
    query: Query | WithChanges
    with_data: bool
    position: int
    on_commit: OnCommit | None = None
    options: RelationOptions = ()
    is_unlogged: bool = False


class SetRowSecurity(Located):
    """`{ENABLE | DISABLE | FORCE | NO FORCE} ROW LEVEL SECURITY`. `is_force` tells the last two from the first two."""

    is_force: bool
    is_on: bool
    position: int


class SetReplicaIdentity(Located):
    """`REPLICA IDENTITY {DEFAULT | FULL | NOTHING | USING INDEX index}`. `kind` is `d`, `f`, `n` or `i`."""

    kind: str
    index: Identifier | None
    position: int


class AddColumn(Located):
    """`ADD [COLUMN] [IF NOT EXISTS] column`, with the constraints in its definition."""

    column: ColumnDefinition
    constraints: tuple[TableConstraint, ...]
    if_not_exists: bool
    position: int


class DropColumn(Located):
    """`DROP [COLUMN] [IF EXISTS] column [CASCADE | RESTRICT]`."""

    column: Identifier
    if_exists: bool
    cascade: bool
    position: int


class SetDefault(Located):
    """`ALTER [COLUMN] column {SET DEFAULT default | DROP DEFAULT}`. `default` is None for DROP."""

    column: Identifier
    default: StoredExpression | None
    position: int


class SetNotNull(Located):
    """`ALTER [COLUMN] column {SET | DROP} NOT NULL`. `not_null` is False for DROP."""

    column: Identifier
    not_null: bool
    position: int


class SetIdentity(Located):
    """`ALTER [COLUMN] column {ADD GENERATED ... AS IDENTITY | SET GENERATED ... | DROP IDENTITY [IF EXISTS]}`.

    SET can also, or only, change `options`.

    Attributes:
        identity: None for DROP, and for SET if it changes only options.
        is_new: whether this is ADD.
    """

    column: Identifier
    identity: Identity | None
    is_new: bool
    if_exists: bool
    position: int
    options: SequenceOptions | None = None


class DropExpression(Located):
    """`ALTER [COLUMN] column DROP EXPRESSION [IF EXISTS]`."""

    column: Identifier
    if_exists: bool
    position: int


class SetExpression(Located):
    """`ALTER [COLUMN] column SET EXPRESSION AS (generated)`."""

    column: Identifier
    generated: StoredExpression
    position: int


class AddConstraint(Located):
    """`ADD constraint`."""

    constraint: TableConstraint
    position: int


class ValidateConstraint(Located):
    """`VALIDATE CONSTRAINT constraint`."""

    constraint: Identifier
    position: int


class SetColumnOption(Located):
    """`ALTER [COLUMN] column SET STATISTICS ...` and the like. They tune PostgreSQL's storage and have no effect."""

    column: Identifier
    position: int


class ClusterOn(Located):
    """`CLUSTER ON index`, which has no effect."""

    index: Identifier
    position: int


class DropConstraint(Located):
    """`DROP CONSTRAINT [IF EXISTS] constraint [CASCADE | RESTRICT]`."""

    constraint: Identifier
    if_exists: bool
    cascade: bool
    position: int


class RenameColumn(Located):
    """`RENAME [COLUMN] column TO new_name`, which is always the only action."""

    column: Identifier
    new_name: Identifier
    position: int


class SetType(Located):
    """`ALTER [COLUMN] column [SET DATA] TYPE type [USING using]`."""

    column: Identifier
    type: TypeName
    using: Expression | None
    position: int


class RenameConstraint(Located):
    """`RENAME CONSTRAINT constraint TO new_name`, which is always the only action."""

    constraint: Identifier
    new_name: Identifier
    position: int


class AlterConstraint(Located):
    """`ALTER CONSTRAINT constraint {modes | INHERIT}`."""

    constraint: Identifier
    modes: Modes
    position: int


class AdoptIndex(Located):
    """`ADD [CONSTRAINT name] {UNIQUE | PRIMARY KEY} USING INDEX index [modes]`."""

    name: str | None
    index: Identifier
    is_primary: bool
    deferrable: bool
    deferred: bool
    position: int


class ChangeAttributes(Frozen):
    """`{ADD | DROP | ALTER} ATTRIBUTE ..., ...` or `RENAME ATTRIBUTE ...`, written like the actions on columns."""

    actions: tuple[AddColumn | DropColumn | SetType | RenameColumn, ...]


TypeAlteration: TypeAlias = (
    AddLabel
    | RenameLabel
    | SetDefault
    | SetNotNull
    | Check
    | DropConstraint
    | RenameConstraint
    | ValidateConstraint
    | ChangeAttributes
)


class AttachPartition(Located):
    """`ATTACH PARTITION partition bound`, which is always the only action. An index has no bound."""

    partition: TableName
    bound: PartitionBound | None
    position: int


class DetachPartition(Located):
    """`DETACH PARTITION partition`, which is always the only action."""

    partition: TableName
    position: int


TableAlteration: TypeAlias = (
    AddColumn
    | DropColumn
    | SetDefault
    | SetNotNull
    | SetIdentity
    | DropExpression
    | SetExpression
    | SetType
    | AddConstraint
    | AdoptIndex
    | AlterConstraint
    | ValidateConstraint
    | SetColumnOption
    | SetOptions
    | SetLogged
    | ClusterOn
    | SetRowSecurity
    | SetReplicaIdentity
    | DropConstraint
    | RenameColumn
    | RenameConstraint
    | AttachPartition
    | DetachPartition
)


class AlterTable(Located):
    """`ALTER {TABLE | MATERIALIZED VIEW} [IF EXISTS] table alteration, ...`."""

    table: TableName
    if_exists: bool
    alterations: tuple[TableAlteration, ...]
    position: int
    is_materialized: bool = False


# --- schemas ---------------------------------------------------------------------------------------------------------


class CreateSchema(Located):
    """`CREATE SCHEMA [IF NOT EXISTS] name [AUTHORIZATION owner]`."""

    name: Identifier
    if_not_exists: bool
    owner: Identifier | None
    position: int


# --- indexes and views ----------------------------------------------------------------------------------------------


class IndexColumn(Frozen):
    """`{column | expression} [ASC | DESC] [NULLS FIRST | LAST]`. `nulls_first` is as in `OrderItem`."""

    value: Identifier | StoredExpression
    descending: bool
    nulls_first: bool | None
    operator_class: str | None = None


class CreateIndex(Located):
    """`CREATE [UNIQUE] INDEX [IF NOT EXISTS] [name] ON table (columns) [INCLUDE (included)] [WHERE where]`.

    Attributes:
        name: None if not given. Then the planner chooses a name as PostgreSQL does. IF NOT EXISTS requires a name.
        method: the name after USING.
    """

    name: Identifier | None
    unique: bool
    if_not_exists: bool
    table: TableName
    columns: tuple[IndexColumn, ...]
    included: tuple[Identifier, ...]
    where: StoredExpression | None
    position: int
    method: str = "btree"
    nulls_are_equal: bool = False
    is_concurrent: bool = False
    options: tuple[str, ...] = ()


class CreateView(Located):
    """`CREATE [OR REPLACE] VIEW view [(columns)] [WITH (options)] AS query`. The query has no parameters.

    Attributes:
        check_position: where WITH CHECK OPTION begins.
    """

    view: TableName
    or_replace: bool
    columns: tuple[Identifier, ...]
    query: Query
    position: int
    options: RelationOptions = ()
    check_position: int | None = None


class AlterRelation(Located):
    """`ALTER {VIEW | INDEX} [IF EXISTS] name action`. `kind` is `view` or `index`; None is an action without effect."""

    kind: str
    name: TableName
    if_exists: bool
    action: RenameColumn | SetOptions | SetDefault | AttachPartition | None
    position: int


class CreateMaterializedView(Tagged):
    """`CREATE MATERIALIZED VIEW [IF NOT EXISTS] name [(columns)] ... AS query [WITH [NO] DATA]`."""

    view: CreateView
    if_not_exists: bool
    with_data: bool
    options: RelationOptions = ()


class RefreshMaterializedView(Tagged):
    """`REFRESH MATERIALIZED VIEW [CONCURRENTLY] name [WITH [NO] DATA]`."""

    name: TableName
    concurrently: bool
    with_data: bool


MaterializedStatement: TypeAlias = CreateMaterializedView | RefreshMaterializedView


class CreateStatistics(Tagged):
    """`CREATE STATISTICS [[IF NOT EXISTS] name] [(kinds)] ON expressions FROM table`."""

    name: TableName | None
    if_not_exists: bool
    kinds: tuple[str, ...]
    expressions: tuple[Expression, ...]
    table: TableName


class AlterStatistics(Tagged):
    """`ALTER STATISTICS [IF EXISTS] name SET STATISTICS target`."""

    object: ObjectName
    if_exists: bool


class PolicyStatement(Tagged):
    """CREATE or ALTER POLICY. `fields` has the clauses, by the fields of `relation.schema.Policy` that they set."""

    table: TableName
    name: str
    fields: dict[str, Any]


SchemaChange: TypeAlias = (
    CreateEnum
    | CreateComposite
    | AlterType
    | CreateDomain
    | CreateSequence
    | AlterSequence
    | CreateTable
    | CreateTableAs
    | AlterTable
    | Truncate
    | CreateIndex
    | CreateView
    | AlterRelation
    | ObjectChange
    | CreateSchema
)
