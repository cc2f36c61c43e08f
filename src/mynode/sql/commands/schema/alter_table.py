"""ALTER TABLE: applies its actions, one after another, to the table's schema, and notes which checks its rows need."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from typing import Final, assert_never

from mynode.base.frozen import replace
from mynode.base.invariant import unreachable
from mynode.base.limits import MAX_COLUMNS
from mynode.base.sql_errors import (
    DuplicateColumnError,
    DuplicateObjectError,
    DuplicateTableError,
    FeatureNotSupportedError,
    InvalidTableDefinitionError,
    PrerequisiteStateError,
    ProgramLimitExceededError,
    SqlError,
    SqlSyntaxError,
    UndefinedColumnError,
    UndefinedObjectError,
    WrongObjectTypeError,
    still_needed,
)
from mynode.relation.constraint_names import default_names
from mynode.relation.definitions import KEY, READ, Use
from mynode.relation.dependencies import dependents_on
from mynode.relation.names import RelationKey
from mynode.relation.publications import identity_columns
from mynode.relation.references import can_refer, has_referenced_key
from mynode.relation.roles import OWNERSHIP
from mynode.relation.schema import (
    NO_ID,
    Check,
    Column,
    ForeignKey,
    Identity,
    Index,
    NotNull,
    RowConstraint,
    Sequence,
    Table,
)
from mynode.sql import plan
from mynode.sql.analysis.binding.bound_trees import own_columns
from mynode.sql.analysis.binding.defining import with_stored_default
from mynode.sql.analysis.binding.index_expressions import columns_of
from mynode.sql.analysis.binding.scope import ColumnIds
from mynode.sql.analysis.binding.stored_expressions import default_of, row_rules
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.analysis.binding.whole_types import whole_of
from mynode.sql.catalog.names import find_column, shown
from mynode.sql.commands.schema import constraint_changes, not_null
from mynode.sql.commands.schema.column_types import (
    check_new_identity,
    computes_alike,
    converted,
    keeps_values,
    with_own_definitions,
    with_type,
)
from mynode.sql.commands.schema.foreign_keys import define_foreign_key, incompatible, parent_of
from mynode.sql.commands.schema.generated import (
    check_virtual,
    generated_from,
    not_generated,
    refuse_default,
    refuse_type_change,
    with_generated,
    without_expression,
)
from mynode.sql.commands.schema.indexes import unique_index
from mynode.sql.commands.schema.known_conditions import never_null
from mynode.sql.commands.schema.operator_classes import with_checked_classes
from mynode.sql.commands.schema.options import with_storage
from mynode.sql.commands.schema.sequences import (
    changed_draft,
    changed_sequence,
    numbered,
    with_default,
    with_sequences,
    without_defaults,
)
from mynode.sql.commands.schema.tables import define_check, define_column, key_ordinals, primary_key_of
from mynode.sql.plan.expressions import ColumnValue, Constant, Expression, is_volatile
from mynode.sql.syntax import ast
lazy from mynode.sql.analysis.partitions import tree as partition_tree
lazy from mynode.sql.commands import dependents
lazy from mynode.sql.commands.partitions import alterations as partition_alterations
lazy from mynode.sql.commands.partitions import definitions as partition_definitions
lazy from mynode.sql.commands.partitions import identities as partition_identities
lazy from mynode.sql.commands.schema import exclusion
lazy from mynode.sql.execution.replication import identity as replica_identity

_OF_MATERIALIZED: Final = (ast.RenameColumn, ast.SetColumnOption, ast.SetOptions, ast.ClusterOn)


class OrderedAlterTable(ast.AlterTable):
    """An ALTER TABLE whose actions run as listed, because a partition must use the same order as its parent."""


def plan_alter_table(
    statement: ast.AlterTable, tables: TableNames, ids: ColumnIds
) -> plan.AlterTable | plan.AlterSequence:
    """The plan of an ALTER TABLE or ALTER MATERIALIZED VIEW. Raises `SqlError`."""
    if not statement.is_materialized:
        return _plan(statement, tables, ids)
    name, catalog = statement.table, tables.catalog
    key = tables.key(name, catalog.has_relation)
    if catalog.has_relation(key) and (key not in catalog.tables or catalog.tables[key].query is None):
        raise WrongObjectTypeError(f'"{name.name}" is not a materialized view', position=name.position)
    return replace(_plan(statement, tables, ids), tag="ALTER MATERIALIZED VIEW")


def _plan(statement: ast.AlterTable, tables: TableNames, ids: ColumnIds) -> plan.AlterTable | plan.AlterSequence:
    if not statement.if_exists:
        tables.check_schema(statement.table)
    elif tables.look_up(statement.table) is None:
        tables.skip(f'relation "{statement.table.name}" does not exist')
        return plan.AlterTable(None, tables.key(statement.table))
    table = tables.find_stored(statement.table)
    tables.need(OWNERSHIP, table)
    if table.query is not None and not all(isinstance(each, _OF_MATERIALIZED) for each in statement.alterations):
        raise WrongObjectTypeError(
            f'this ALTER action cannot be performed on relation "{table.name}"',
            detail="This operation is not supported for materialized views.",
        )
    match statement.alterations:
        case [ast.SetIdentity(identity=None, options=ast.SequenceOptions() as options) as change]:
            column = table.columns[find_column(table, change.column.name, change.column.position)]
            if column.sequence is None or column.identity is Identity.SERIAL:
                what = f'column "{column.name}" of relation "{table.name}"'
                raise PrerequisiteStateError(f"{what} is not an identity column", position=change.column.position)
            if table.partition is not None and partition_identities.is_inherited(column, table):
                raise InvalidTableDefinitionError("cannot change identity column of a partition")
            return changed_sequence(tables.catalog.sequences[column.sequence.key], options, tables, "ALTER TABLE")
    in_passes, notices = tuple(sorted(statement.alterations, key=_pass_of)), len(tables.notices)
    if in_passes != statement.alterations and not isinstance(statement, OrderedAlterTable):
        with suppress(SqlError):
            return _Alteration(table, tables, ids).planned(in_passes)
    del tables.notices[notices:]  # Programs for d7b95e6 rely on the written order, as in `ADD a INT, DROP a`.
    return _Alteration(table, tables, ids).planned(statement.alterations)


def _pass_of(action: ast.TableAlteration) -> int:
    """As in PostgreSQL, drops come first, then changes of types, then new columns, the rest, and foreign keys."""
    match action:
        case ast.DropColumn() | ast.DropConstraint() | ast.DropExpression():
            return 0
        case (
            ast.SetDefault(default=None) | ast.SetNotNull(not_null=False) | ast.SetIdentity(identity=None, options=None)
        ):
            return 0
        case ast.AddConstraint(ast.ForeignKey()):
            return 4
    return 1 if isinstance(action, ast.SetType) else 2 if isinstance(action, ast.AddColumn) else 3


def _creates_index(action: ast.TableAlteration) -> bool:
    added = action.constraints if isinstance(action, ast.AddColumn) else ()
    constraints = (action.constraint,) if isinstance(action, ast.AddConstraint) else added
    return any(isinstance(each, (ast.PrimaryKey, ast.Unique, ast.Exclude)) for each in constraints)


def _parts(table: Table) -> set[int | str]:
    """The slots of the table's columns and the names of its constraints."""
    return {*(column.slot for column in table.columns), *table.constraint_names()}


class _Alteration:
    """The table after the actions so far.

    Attributes:
        others: the new schemas of other tables that change with it, by name.
        missing: the values of new columns in existing rows, by the columns' slots.
        not_null, checks, foreign_keys: what existing rows must be checked for: slots of columns, names of constraints.
        indexes: indexes that must be built.
        values: the new values of columns whose type changes, by their slots, computed from the old columns.
        rewrites: whether all rows must be written again.
    """

    def __init__(self, table: Table, tables: TableNames, ids: ColumnIds) -> None:
        self._before = table
        self._tables = tables
        self._ids = ids
        self._table = table.with_not_nulls_named()
        self._others: dict[RelationKey, Table] = {}
        self._missing: dict[int, Expression] = {}
        self._not_null: set[int] = set()
        self._checks: list[str] = []
        self._foreign_keys: list[str] = []
        self._new_parents: list[RelationKey] = []
        self._indexes: list[Index] = []
        self._columns_before = ids.of_table(table, table.name)
        self._dropped_sequences: list[tuple[Sequence, bool]] = []
        """Each with whether its action has CASCADE."""
        self._options: dict[int, ast.SequenceOptions] = {}
        """The new options of identity columns, by their slots."""
        self._values: dict[int, Expression] = {}
        self._rewrites = False
        self._added: list[Column | None] = []

    def planned(self, actions: tuple[ast.TableAlteration, ...]) -> plan.AlterTable:
        dropped: dict[int | str, bool] = {}
        for action in actions:
            table = self._table
            self._apply(action)
            if isinstance(action, (ast.DropColumn, ast.DropConstraint)):
                dropped = dict.fromkeys(_parts(table) - _parts(self._table), action.cascade) | dropped
        self._drop_defaults()
        table = self._table
        if any(map(_creates_index, actions)) or any(each.sequence and not each.sequence.id for each in table.columns):
            self._tables.need_create(table.schema)
        check_virtual(replace(table, indexes=(*table.indexes, *self._indexes)))
        virtual = (each for each in table.columns if each.is_virtual and each.not_null and each.slot in self._not_null)
        self._checks += [each.null_constraint.name for each in virtual if each.null_constraint]
        rules = row_rules(
            replace(table, checks=tuple(each for each in table.checks if each.name in self._checks)), self._ids
        )
        rewrite = self._rewrite() if self._rewrites else None
        for index in table.indexes:
            if index.is_exclusion and self._values:
                exclusion.check_operators(table, index)
        return plan.AlterTable(
            self._before,
            table.key,
            plan.Alteration(
                table,
                tuple(self._others.values()),
                () if self._rewrites else tuple(self._missing.items()),
                self._maybe_null(),
                self._to_run(rules),
                tuple(key for key in table.foreign_keys if key.name in self._foreign_keys),
                tuple(self._indexes),
                tuple(self._changed_sequences()),
                tuple(sequence for sequence, _ in self._dropped_sequences),
                rewrite,
                len(actions) == 1,
                tuple(self._new_parents),
                all(isinstance(action, ast.ValidateConstraint) for action in actions),
                actions,
                tuple(self._added),
                frozenset(part for part in dropped if isinstance(part, str)),
                frozenset(self._restricted(dropped)),
                tuple(self._altered_sequences()),
            ),
        )

    def _restricted(self, dropped: Mapping[int | str, bool]) -> Iterator[Use]:
        """What the actions without CASCADE have dropped. `dropped` tells for slots and constraints if theirs has it."""
        table = self._before
        for part in (part for part, cascade in dropped.items() if not cascade):
            if isinstance(part, int):
                yield Use(table.oid, part)
            elif table.primary_key is not None and part == table.primary_key.name:
                yield Use(table.oid, KEY)
        for sequence in (sequence for sequence, cascade in self._dropped_sequences if not cascade):
            yield from (Use(sequence.oid), Use(sequence.oid, READ))

    def _maybe_null(self) -> tuple[int, ...]:
        """The ordinals of the columns that become NOT NULL, except those that are known to have no NULL."""
        known = never_null(self._before) if self._not_null else ()
        slots = self._not_null - {column.slot for column in known if column.slot not in self._values}
        slots &= {column.slot for column in self._table.columns if column.not_null and not column.is_virtual}
        return tuple(at for at, column in enumerate(self._table.columns) if column.slot in slots)

    def _to_run(self, rules: plan.RowRules) -> plan.RowRules:
        """The rules that the change concerns. The others may be another role's code, and must not run as this one."""
        columns, same = self._table.columns, {column.slot for column in self._before.columns} - self._values.keys()
        return replace(
            rules,
            generated=tuple(each for each in rules.generated if columns[each[0]].slot not in same),
            checks=tuple(check for check in rules.checks if check.name in self._checks),
        )

    def _rewrite(self) -> plan.Rewrite:
        slots = [column.slot for column in self._before.columns]
        values: dict[int, Expression] = dict(zip(slots, map(ColumnValue, self._columns_before), strict=True))
        values |= self._missing | self._values
        plain = {column.slot for column in self._added if column and not column.identity}
        for column in self._table.columns:
            if column.identity and column.slot in plain:  # Programs for d7b95e6 can give it a sequence afterwards.
                values[column.slot] = default_of(column, self._table, self._ids)
        return plan.Rewrite(self._columns_before, tuple(values[column.slot] for column in self._table.columns))

    def _changed_sequences(self) -> Iterator[Sequence]:
        """The existing sequences whose records must be written. A sequence stored only in columns has no record yet."""
        before, after = (
            {column.sequence.id: column.sequence for column in table.columns if column.sequence}
            for table in (self._before, self._table)
        )
        dropped = {sequence.id for sequence, _ in self._dropped_sequences}
        for number, sequence in (before | after).items():
            if number not in dropped and number != NO_ID and before.get(number) != after.get(number):
                yield self._record_of(sequence)

    def _record_of(self, sequence: Sequence) -> Sequence:
        """A column's copy of a sequence, with the parts that only the sequence's own record has."""
        known = self._tables.catalog.sequences.get(sequence.key, sequence)
        return replace(sequence, comment=known.comment, owner=known.owner, grants=known.grants)

    def _altered_sequences(self) -> Iterator[plan.AlterSequence]:
        for column in self._table.columns:
            if column.sequence is not None and (options := self._options.get(column.slot)) is not None:
                yield changed_sequence(self._record_of(column.sequence), options, self._tables, "ALTER TABLE")

    def _apply(self, action: ast.TableAlteration) -> None:
        if self._table.partitioning is not None and isinstance(action, (ast.DropColumn, ast.SetType)):
            partition_alterations.check_not_in_key(self._table, action)
        match action:
            case ast.AddColumn():
                self._add_column(action)
            case ast.DropColumn():
                self._drop_column(action)
            case ast.SetDefault():
                self._set_default(action)
            case ast.SetNotNull():
                self._set_not_null(action)
            case ast.SetIdentity():
                self._set_identity(action)
            case ast.SetType():
                self._set_type(action)
            case ast.DropExpression():
                self._drop_expression(action)
            case ast.SetExpression():
                self._set_expression(action)
            case ast.AddConstraint():
                self._add_constraint(action.constraint)
            case ast.AdoptIndex():
                self._adopt_index(action)
            case ast.AlterConstraint():
                self._replace_constraint(constraint_changes.altered(self._table, action))
            case ast.ValidateConstraint():
                self._replace_constraint(constraint_changes.validated(self._table, action.constraint))
            case ast.SetColumnOption():
                self._ordinal(action.column)
            case ast.SetOptions():
                self._table = with_storage(self._table, action.options, is_unlogged=self._table.is_unlogged)
            case ast.ClusterOn(index):
                if all(
                    each is None or each.name != index.name for each in (self._table.primary_key, *self._table.indexes)
                ):
                    message = f'index "{index.name}" for table "{self._table.name}" does not exist'
                    raise UndefinedObjectError(message, position=index.position)
            case ast.SetLogged(is_unlogged=True) if self._table.published:
                raise PrerequisiteStateError(
                    f'cannot change table "{self._table.name}" to unlogged because it is part of a publication',
                    detail="Unlogged relations cannot be replicated.",
                )
            case ast.SetLogged():
                self._table = with_storage(self._table, (), is_unlogged=action.is_unlogged)
            case ast.SetRowSecurity(is_force=True):
                self._table = replace(self._table, forces_row_security=action.is_on)
            case ast.SetRowSecurity():
                self._table = replace(self._table, has_row_security=action.is_on)
            case ast.SetReplicaIdentity():
                self._table = replica_identity.with_identity(self._table, action)
            case ast.DropConstraint():
                self._drop_constraint(action)
            case ast.RenameColumn():
                self._rename_column(action)
            case ast.RenameConstraint():
                self._rename_constraint(action)
            case ast.AttachPartition() | ast.DetachPartition():
                partition_definitions.check_attachment(action, self._table, self._tables)
            case _:
                assert_never(action)

    # --- columns ------------------------------------------------------------------------------------------------------

    def _add_column(self, action: ast.AddColumn) -> None:
        table, definition = self._table, action.column
        if table.ordinal_of(definition.name) is not None:
            message = f'column "{definition.name}" of relation "{table.name}" already exists'
            if action.if_not_exists:
                self._tables.skip(message, DuplicateColumnError.sqlstate)
                self._added.append(None)
                return
            raise DuplicateColumnError(message, position=definition.position)
        if len(table.columns) >= MAX_COLUMNS:
            raise ProgramLimitExceededError(f"tables can have at most {MAX_COLUMNS} columns", position=action.position)
        column = define_column(definition, table.slots, in_key=False, ids=self._ids)
        implies_not_null = column.not_null
        table = replace(table, columns=(*table.columns, column.with_not_null(None)), slots=table.slots + 1)
        self._table = with_sequences(table, (definition,), self._tables)
        self._checks += [column.domain.name] if column.domain else []
        column = self._table.columns[-1]
        value = default_of(column, self._table, self._ids)
        if is_volatile(value) or (column.generated is not None and not column.is_virtual):
            self._rewrites = True
        if definition.generated is not None:
            self._table = with_generated(self._table, definition.name, definition.generated, self._ids)
        self._missing[column.slot] = value
        for constraint in sorted(action.constraints, key=lambda each: not isinstance(each, ast.NotNull)):
            self._add_constraint(constraint)
        if implies_not_null:
            self._add_not_null(ast.NotNull(None, ast.Identifier(column.name, action.position), action.position))
        self._added.append(self._table.columns[-1])

    def _drop_column(self, action: ast.DropColumn) -> None:
        table, name = self._table, action.column.name
        dropped = table.ordinal_of(name)
        if dropped is None:
            error = self._undefined_column(action.column)
            if action.if_exists:
                self._tables.skip(error.message)
                return
            raise error
        self._drop_generated(dropped, action)
        table = self._table
        dropped = find_column(table, name, action.column.position)  # It may have moved.
        slot = table.columns[dropped].slot
        sequences = self._tables.catalog.owned_by((table.key,))
        owned = [sequence for sequence in sequences if sequence.belongs_to == (table.key, slot)]
        self._dropped_sequences += [(sequence, action.cascade) for sequence in owned]
        if owned and table.partitioning is not None:
            self._release_in_partitions(name, {sequence.id for sequence in owned})
        self._remove_column(dropped)
        self._drop_references(f"column {name} of table {shown(table.key)}", cascade=action.cascade)

    def _release_in_partitions(self, name: str, sequences: set[int]) -> None:
        """The partitions lose this column or its identity too, so they do not keep its sequences alive."""
        for below in partition_tree.with_partitions(self._before, self._tables)[1:]:
            table = self._others.get(below.key, below)
            columns = tuple(
                replace(each, identity=None, sequence=None)
                if each.name == name and each.sequence and each.sequence.id in sequences
                else each
                for each in table.columns
            )
            self._others[table.key] = replace(table, columns=columns)

    def _drop_defaults(self) -> None:
        """Drop the defaults that still use a dropped sequence. Raises `DependentObjectsError` without CASCADE."""
        changed = {**self._others, self._table.key: self._table}
        for sequence, cascade in self._dropped_sequences:
            altered = without_defaults((sequence,), (), self._tables, cascade=cascade, changed=changed)
            changed.update((table.key, table) for table in altered)
        self._table, self._others = changed.pop(self._table.key), changed

    def _remove_column(self, dropped: int) -> None:
        """Remove a column with its constraints and indexes, and renumber the columns after it."""
        table = self._table

        def moved(ordinal: int) -> int:
            return ordinal - (ordinal > dropped)

        def remaining(indexes: Iterable[Index]) -> list[Index]:
            return [
                replace(
                    index,
                    columns=tuple(replace(column, ordinal=moved(column.ordinal)) for column in index.columns),
                    included=tuple(map(moved, index.included)),
                )
                for index in indexes
                if dropped not in columns_of(table, index)
            ]

        kept_checks = [check for check in table.checks if dropped not in own_columns(check.condition, table)]
        key = table.primary_key
        if key is not None and dropped in (*key.columns, *key.included):
            key = None
            self._rewrites = True
        self._table = replace(
            table,
            columns=table.columns[:dropped] + table.columns[dropped + 1 :],
            primary_key=key
            and replace(key, columns=tuple(map(moved, key.columns)), included=tuple(map(moved, key.included))),
            checks=tuple(kept_checks),
            grants=tuple(grant for grant in table.grants if grant.column != table.columns[dropped].slot),
            foreign_keys=tuple(
                replace(key, columns=tuple(map(moved, key.columns)))
                for key in table.foreign_keys
                if dropped not in key.columns
            ),
            indexes=tuple(remaining(table.indexes)),
        )
        self._indexes = remaining(self._indexes)

    def _drop_generated(self, ordinal: int, action: ast.DropColumn) -> None:
        """Drop the generated columns that use a dropped one. Raises `DependentObjectsError` without CASCADE."""
        dependent = [column.name for column in generated_from(self._table, ordinal)]
        table = shown(self._table.key)
        what = f"column {action.column.name} of table {table}"
        if dependent and not action.cascade:
            raise still_needed(what, [f"column {name} of table {table} depends on {what}" for name in dependent])
        self._tables.cascade([f"column {name} of table {table}" for name in dependent])
        for name in dependent:
            self._drop_column(replace(action, column=replace(action.column, name=name)))

    def _drop_expression(self, action: ast.DropExpression) -> None:
        ordinal = self._ordinal(action.column)
        self._change_column(ordinal, without_expression(self._table, ordinal, action, self._tables))

    def _set_expression(self, action: ast.SetExpression) -> None:
        ordinal = self._ordinal(action.column)
        column = self._table.columns[ordinal]
        if column.generated is None:
            raise not_generated(self._table, action.column)
        self._table = with_generated(self._table, column.name, action.generated, self._ids)
        self._values[column.slot] = Constant(None, column.type.base)  # A rewrite then generates it again.
        self._foreign_keys += self._references_of(ordinal, column, action.position)
        self._checks += [check.name for check in self._table.checks if not check.not_valid]
        self._not_null.add(column.slot)
        self._rewrites |= not column.is_virtual

    def _set_default(self, action: ast.SetDefault) -> None:
        ordinal = self._ordinal(action.column)
        column = self._table.columns[ordinal]
        self._refuse_identity(column, action.column)
        refuse_default(self._table, column, action)
        if action.default is None:
            self._change_column(ordinal, replace(column, default=None, identity=None, sequence=None))
            return
        column = with_stored_default(column, action.default)
        self._change_column(ordinal, with_default(column, action.default, self._tables))

    def _set_not_null(self, action: ast.SetNotNull) -> None:
        ordinal = self._ordinal(action.column)
        column = self._table.columns[ordinal]
        own = column.null_constraint
        if action.not_null and own is None:
            self._add_not_null(ast.NotNull(None, action.column, action.position))
        elif action.not_null and own is not None:
            self._replace_constraint(replace(own, not_valid=False))
        elif ordinal in self._key_columns():
            raise InvalidTableDefinitionError(
                f'column "{column.name}" is in a primary key', position=action.column.position
            )
        elif self._table.replica_identity == "i" and ordinal in identity_columns(self._table):
            raise InvalidTableDefinitionError(f'column "{column.name}" is in index used as replica identity')
        else:
            self._refuse_identity(column, action.column)
            self._change_column(ordinal, column.with_not_null(None))

    def _add_not_null(self, written: ast.NotNull) -> None:
        ordinal = not_null.ordinal_of(self._table, written)
        column = self._table.columns[ordinal]
        self._change_column(ordinal, column.with_not_null(not_null.added(self._table, written)))
        self._not_null.add(column.slot)

    def _set_identity(self, action: ast.SetIdentity) -> None:
        """Existing rows keep their values, and a new identity begins with 1, as in PostgreSQL: `setval` can follow."""
        ordinal = self._ordinal(action.column)
        column = self._table.columns[ordinal]
        what = f'column "{column.name}" of relation "{self._table.name}"'
        if action.is_new:
            check_new_identity(column, what, action.column.position)
            column = replace(column, identity=action.identity)
            self._change_column(ordinal, numbered(self._table, column, action.options, self._tables, set()))
        elif column.identity in (None, Identity.SERIAL):
            if not action.if_exists:
                raise PrerequisiteStateError(f"{what} is not an identity column", position=action.column.position)
            self._tables.skip(f"{what} is not an identity column")
        elif self._table.partition is not None and partition_identities.is_inherited(column, self._table):
            raise InvalidTableDefinitionError("cannot change identity column of a partition")
        elif action.options is not None:
            column = replace(column, identity=action.identity or column.identity)
            if column.sequence is not None and column.sequence.id == NO_ID:
                column = replace(column, sequence=changed_draft(column.sequence, action.options))
            else:
                self._options[column.slot] = action.options.after(self._options.get(column.slot))
            self._change_column(ordinal, column)
        elif action.identity is None:
            self._options.pop(column.slot, None)
            self._dropped_sequences += [] if column.sequence is None else [(column.sequence, False)]
            if column.sequence is not None and self._table.partitioning is not None:
                self._release_in_partitions(column.name, {column.sequence.id})
            self._change_column(ordinal, replace(column, identity=None, sequence=None))
        else:
            self._change_column(ordinal, replace(column, identity=action.identity))

    def _set_type(self, action: ast.SetType) -> None:
        ordinal = self._ordinal(action.column)
        column = self._table.columns[ordinal]
        refuse_type_change(self._table, ordinal, action)
        changed = with_type(column, self._table, action, self._ids)
        if dependents_on({use := Use(self._table.oid, column.slot)}, self._tables.catalog):
            keeps_type = changed.type.oid == column.type.oid
            dependents.refuse_type_change(use, column.name, self._tables.catalog, keeps_type=keeps_type)
        self._change_column(ordinal, changed)
        self._not_null.update([column.slot] * column.is_virtual)
        if whole_of(changed.type, changed.domain).identity != whole_of(column.type, column.domain).identity:
            self._table = with_own_definitions(self._table, ordinal, self._tables.catalog)
        self._checks += [changed.domain.name] if changed.domain else []
        has_old_values = column.slot not in self._missing and column.slot not in self._values  # USING reads those.
        is_widening = (action.using is None or has_old_values) and keeps_values(action, column, changed)
        checks = [check for check in self._table.checks if not check.not_valid]
        if is_widening and computes_alike(column.type, changed.type):
            return
        if is_widening and not self._is_in_an_index_expression(ordinal):
            self._checks += [check.name for check in checks if ordinal in own_columns(check.condition, self._table)]
            return
        before = [column.slot for column in self._before.columns]
        values = dict(zip(before, self._columns_before, strict=True))
        value = self._values.get(column.slot) or self._missing.get(column.slot) or ColumnValue(values[column.slot])
        self._values[column.slot] = converted(
            value, action, changed, self._before.name, self._columns_before, self._ids
        )
        self._foreign_keys += () if is_widening else self._references_of(ordinal, changed, action.column.position)
        self._checks += [check.name for check in checks]
        self._rewrites = True
        additions = self._tables.catalog.additions
        indexes = tuple(
            each if each.method == "btree" else with_checked_classes(self._table, each, additions)
            for each in self._table.indexes
        )
        self._table = replace(self._table, indexes=indexes)

    def _is_in_an_index_expression(self, ordinal: int) -> bool:
        texts = (text for index in self._table.indexes for text in index.expressions)
        return any(ordinal in own_columns(text, self._table) for text in texts)

    def _references_of(self, ordinal: int, changed: Column, at: int) -> Iterator[str]:
        """The names of the table's foreign keys that must be checked when a column changes its type.

        Raises `DatatypeMismatchError` if the new type does not fit, and `FeatureNotSupportedError` if other tables
        refer to the column.
        """
        name = self._table.columns[ordinal].name
        for key in self._table.foreign_keys:
            if ordinal in key.columns:
                parent = self._table if key.table == self._table.key else self._tables.known(key.table)
                other = parent.ordinal_of(key.referenced[key.columns.index(ordinal)])
                if other is not None and not can_refer(changed.type, parent.columns[other].type):
                    raise incompatible(key.name, changed, parent.columns[other], at)
                yield from () if key.not_valid else (key.name,)
        for child in map(self._tables.known, self._before.referenced_by):
            for key in child.foreign_keys:
                if key.table == self._before.key and name in key.referenced:
                    referring = child.columns[key.columns[key.referenced.index(name)]]
                    if not can_refer(referring.type, changed.type):
                        raise incompatible(key.name, referring, changed, at)
                    raise FeatureNotSupportedError(
                        f'column "{name}" cannot change its values: foreign key "{key.name}" of table "{child.name}" '
                        "refers to it",
                        position=at,
                        hint="Drop the foreign key, and add it again.",
                    )

    def _rename_column(self, action: ast.RenameColumn) -> None:
        table, old, new = self._table, action.column.name, action.new_name.name
        ordinal = self._ordinal(action.column)
        if table.ordinal_of(new) is not None:
            raise DuplicateColumnError(
                f'column "{new}" of relation "{table.name}" already exists', position=action.new_name.position
            )

        def renamed(foreign_key: ForeignKey, _: Table) -> ForeignKey:
            if foreign_key.table != table.key:
                return foreign_key
            names = tuple(new if name == old else name for name in foreign_key.referenced)
            return replace(foreign_key, referenced=names)

        self._change_references(renamed)
        self._change_column(ordinal, replace(self._table.columns[ordinal], name=new))

    # --- constraints --------------------------------------------------------------------------------------------------

    def _add_constraint(self, constraint: ast.TableConstraint) -> None:
        table = self._table
        taken = set(table.constraint_names()) | {index.name for index in self._indexes}
        if isinstance(constraint, ast.NotNull):
            own = table.columns[not_null.ordinal_of(table, constraint)].null_constraint
            taken -= {own and own.name}
        if constraint.name in taken:
            raise DuplicateObjectError(
                f'constraint "{constraint.name}" for relation "{table.name}" already exists',
                position=constraint.position,
            )
        match constraint:
            case ast.Check():
                check = define_check(constraint, table, taken, self._ids)
                check = replace(check, not_valid=check.not_valid or constraint.not_valid)
                self._table = replace(table, checks=(*table.checks, check))
                self._checks += [] if check.not_valid else [check.name]
            case ast.ForeignKey():
                parent = parent_of(replace(table, indexes=(*table.indexes, *self._indexes)), constraint, self._tables)
                foreign_key = define_foreign_key(constraint, table, parent, taken)
                foreign_key = replace(foreign_key, not_valid=foreign_key.not_valid or constraint.not_valid)
                self._table = replace(table, foreign_keys=(*table.foreign_keys, foreign_key))
                self._foreign_keys += [] if foreign_key.not_valid else [foreign_key.name]
                self._new_parents.append(foreign_key.table)
            case ast.Unique():
                if constraint.is_primary:
                    self._prepare_primary_key(constraint)
                self._indexes.append(unique_index(constraint, table, self._tables, self._is_taken))
            case ast.NotNull():
                self._add_not_null(constraint)
            case ast.Exclude():
                self._indexes.append(exclusion.exclusion_index(constraint, table, self._tables, self._is_taken))
            case ast.PrimaryKey():
                self._add_primary_key(constraint)
            case _:
                assert_never(constraint)

    def _adopt_index(self, action: ast.AdoptIndex) -> None:
        """Turn a unique index into a constraint. A primary key or a deferrable constraint replaces the index."""
        table, position = self._table, action.index.position
        index, name = table.index(action.index.name), action.name or action.index.name
        if index is None or not index.is_ready:
            raise UndefinedObjectError(f'index "{action.index.name}" does not exist', position=position)
        if index.is_constraint:
            raise PrerequisiteStateError(f'index "{index.name}" is already associated with a constraint')
        if not index.is_unique or index.expressions or any(key.descending or key.nulls_first for key in index.columns):
            raise WrongObjectTypeError(
                f'index "{index.name}" cannot become a constraint',
                detail="It must be unique, on plain columns in ascending order, and without a condition.",
                position=position,
            )
        if action.is_primary or action.deferrable:
            self._table = replace(table, indexes=tuple(each for each in table.indexes if each is not index))
            columns = tuple(ast.Identifier(table.columns[key.ordinal].name, position) for key in index.columns)
            included = tuple(ast.Identifier(table.columns[ordinal].name, position) for ordinal in index.included)
            modes = True, action.deferred, index.nulls_are_equal, action.is_primary
            unique = ast.Unique(name, columns, position, *modes, included)
            self._add_constraint(unique if action.deferrable else ast.PrimaryKey(name, columns, position, included))
            self._drop_references(
                f"index {index.name}", cascade=False, hint="Foreign keys cannot use a deferrable key."
            )
            return
        if name in table.constraint_names() or (name != index.name and self._is_taken(name)):
            raise DuplicateTableError(f'relation "{name}" already exists', position=action.position)
        adopted = replace(index, name=name, is_constraint=True)
        self._table = replace(table, indexes=tuple(adopted if each is index else each for each in table.indexes))

    def _replace_constraint(self, new: RowConstraint) -> None:
        """Replace the constraint of the same name. If it becomes valid, the existing rows are checked."""
        old = self._table.row_constraint(new.name) or unreachable("the constraint exists")
        self._table = self._table.with_constraint(new.name, new)
        match new if old.not_valid and not new.not_valid else None:
            case Check():
                self._checks.append(new.name)
            case ForeignKey():
                self._foreign_keys.append(new.name)
            case NotNull():
                self._not_null.update(each.slot for each in self._table.columns if each.null_constraint == new)

    def _is_taken(self, name: str) -> bool:
        """Whether the name is unavailable for a new index or key. It is free if an earlier action dropped it, or if it
        belongs to an unfinished build of the same index.
        """
        if any(new.name == name for new in self._indexes):
            return True
        index, key = self._before.index(name), self._before.primary_key
        if index is not None:
            return index.is_ready and self._table.index(name) is not None
        if key is not None and key.name == name:
            return self._table.primary_key is not None
        return self._tables.is_taken(self._table.schema, name)

    def _key_columns(self) -> tuple[int, ...]:
        """The ordinals of the primary key's columns, even if it is deferrable."""
        key, indexes = self._table.primary_key, (*self._table.indexes, *self._indexes)
        deferrable = (
            each.ordinal for index in indexes if index.is_primary and index.is_ready for each in index.columns
        )
        return tuple(deferrable) if key is None else key.columns

    def _prepare_primary_key(self, constraint: ast.PrimaryKey | ast.Unique) -> None:
        """Make the columns of a new primary key NOT NULL."""
        table = self._table
        if self._key_columns():
            raise InvalidTableDefinitionError(
                f'multiple primary keys for table "{table.name}" are not allowed', position=constraint.position
            )
        ordinals = key_ordinals(constraint, {column.name: number for number, column in enumerate(table.columns)})
        for ordinal in ordinals:
            self._add_not_null(ast.NotNull(None, ast.Identifier(table.columns[ordinal].name, 0), constraint.position))

    def _add_primary_key(self, constraint: ast.PrimaryKey) -> None:
        self._prepare_primary_key(constraint)
        free = (name for name in default_names(self._table.name, (), "pkey") if not self._is_taken(name))
        name = constraint.name or next(free)
        if self._is_taken(name):
            raise DuplicateTableError(f'relation "{name}" already exists', position=constraint.position)
        ordinals = {column.name: number for number, column in enumerate(self._table.columns)}
        self._table = replace(self._table, primary_key=primary_key_of(constraint, name, ordinals))
        self._rewrites = True

    def _drop_constraint(self, action: ast.DropConstraint) -> None:
        table, name = self._table, action.constraint.name
        index = table.index(name)
        is_key = table.primary_key is not None and table.primary_key.name == name
        if is_key or (index is not None and index.is_constraint):
            indexes = tuple(each for each in table.indexes if each is not index)
            self._table = replace(table, primary_key=None) if is_key else replace(table, indexes=indexes)
            what = f"constraint {name} on table {shown(table.key)}"
            self._drop_references(what, cascade=action.cascade)
            self._rewrites |= is_key
            return
        for column in table.columns:
            if column.null_constraint is not None and column.null_constraint.name == name:
                self._set_not_null(ast.SetNotNull(replace(action.constraint, name=column.name), False, action.position))
                return
        if table.row_constraint(name) is None:
            message = f'constraint "{name}" of relation "{table.name}" does not exist'
            if action.if_exists:
                self._tables.skip(message)
                return
            raise UndefinedObjectError(message, position=action.constraint.position)
        self._table = table.with_constraint(name, None)

    def _rename_constraint(self, action: ast.RenameConstraint) -> None:
        table, old, new = self._table, action.constraint.name, action.new_name.name
        if old not in table.constraint_names():
            raise UndefinedObjectError(
                f'constraint "{old}" for table "{table.name}" does not exist', position=action.constraint.position
            )
        if new in table.constraint_names():
            raise DuplicateObjectError(
                f'constraint "{new}" for relation "{table.name}" already exists', position=action.new_name.position
            )
        key, index = table.primary_key, table.index(old)
        is_relation = index is not None or (key is not None and key.name == old)
        if is_relation and self._tables.is_taken(self._table.schema, new):
            raise DuplicateTableError(f'relation "{new}" already exists', position=action.new_name.position)

        if (found := table.row_constraint(old)) is not None:
            self._table = table.with_constraint(old, replace(found, name=new))
            return

        def renamed(name: str) -> str:
            return new if name == old else name

        self._table = replace(
            table,
            primary_key=key and replace(key, name=renamed(key.name)),
            indexes=tuple(replace(index, name=renamed(index.name)) for index in table.indexes),
        )

    # --- shared parts -------------------------------------------------------------------------------------------------

    def _ordinal(self, name: ast.Identifier) -> int:
        ordinal = self._table.ordinal_of(name.name)
        if ordinal is None:
            raise self._undefined_column(name)
        return ordinal

    def _undefined_column(self, name: ast.Identifier) -> UndefinedColumnError:
        return UndefinedColumnError(
            f'column "{name.name}" of relation "{self._table.name}" does not exist', position=name.position
        )

    def _refuse_identity(self, column: Column, name: ast.Identifier) -> None:
        if column.identity not in (None, Identity.SERIAL):
            raise SqlSyntaxError(
                f'column "{column.name}" of relation "{self._table.name}" is an identity column', position=name.position
            )

    def _change_column(self, ordinal: int, column: Column) -> None:
        columns = self._table.columns
        self._table = replace(self._table, columns=(*columns[:ordinal], column, *columns[ordinal + 1 :]))

    def _change_references(self, change: Callable[[ForeignKey, Table], ForeignKey | None]) -> None:
        """Change all foreign keys that refer to the table. `change` returns None to drop a foreign key."""
        for referring in dict.fromkeys((*self._before.referenced_by, self._before.key)):  # An own key may be new.
            is_own = referring == self._before.key
            child = self._table if is_own else self._others.get(referring) or self._tables.known(referring)
            changed = tuple(new for key in child.foreign_keys if (new := change(key, child)) is not None)
            if changed != child.foreign_keys and is_own:
                self._table = replace(child, foreign_keys=changed)
            elif changed != child.foreign_keys:
                self._others[referring] = replace(child, foreign_keys=changed)

    def _drop_references(self, what: str, *, cascade: bool, hint: str = "") -> None:
        """Drop the foreign keys that have lost their unique key. Raises `DependentObjectsError` without `cascade`."""
        own = self._table.key
        constraints: list[str] = []

        def change(key: ForeignKey, child: Table) -> ForeignKey | None:
            if key.table != own or has_referenced_key(self._table, key):
                return key
            constraints.append(f"constraint {key.name} on table {shown(child.key)}")
            return None

        self._change_references(change)
        if constraints and not cascade:
            raise still_needed(what, [f"{constraint} depends on {what}" for constraint in constraints], hint)
        self._tables.cascade(constraints)
