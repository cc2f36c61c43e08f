"""CREATE INDEX, and the indexes of UNIQUE constraints. Default names are the same as in PostgreSQL."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final

from mynode.base.frozen import replace
from mynode.base.limits import MAX_INDEX_COLUMNS
from mynode.base.sql_errors import (
    DuplicateColumnError,
    DuplicateTableError,
    FeatureNotSupportedError,
    InvalidObjectDefinitionError,
    InvalidTableDefinitionError,
    ProgramLimitExceededError,
    UndefinedColumnError,
)
from mynode.relation.constraint_names import default_names
from mynode.relation.definitions import OWN, Use, uses_in
from mynode.relation.index_build import unfinished
from mynode.relation.roles import OWNERSHIP
from mynode.relation.schema import EXPRESSION, FIRST_OID, NO_ID, Index, KeyColumn, Table
from mynode.sql import plan
from mynode.sql.analysis.binding import bound_trees
from mynode.sql.analysis.binding.coercion import as_column
from mynode.sql.analysis.binding.collating import check_decided, in_order
from mynode.sql.analysis.binding.defining import for_storing
from mynode.sql.analysis.binding.index_expressions import (
    bind_index_condition,
    bind_index_expression,
    bound_index,
    column_names,
)
from mynode.sql.analysis.binding.scope import ColumnIds
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.analysis.partitions.tree import node_of
from mynode.sql.builtins.volatility import converts_times, is_immutable, may_be_stored
from mynode.sql.catalog.names import current_catalog
from mynode.sql.commands.schema import operator_classes
from mynode.sql.plan.expressions import Call, Expression, PlanColumn, walk
from mynode.sql.runtime.result import Notice
from mynode.sql.syntax import ast
from mynode.values.types import is_stored
lazy from mynode.sql.analysis.routines import indexed
lazy from mynode.sql.commands.ddl import extension_dependents
lazy from mynode.sql.commands.schema import exclusion
lazy from mynode.values.embeddings import distances

_INDEX: Final = "idx"
_CONSTRAINT: Final = "key"
_ONLY_EQUAL: Final = (
    "a GIN index finds only equal values of an ordinary type, and PostgreSQL would need btree_gin for it. For LIKE and "
    "similarity, use gin_trgm_ops of pg_trgm"
)
_MUTABLE_KEY: Final = "functions in index expression must be marked IMMUTABLE"
_MUTABLE_CONDITION: Final = "functions in index predicate must be marked IMMUTABLE"


def plan_create_index(statement: ast.CreateIndex, tables: TableNames) -> plan.CreateIndex:
    """The plan of a CREATE INDEX. If the same index is already being built, the statement continues with it.

    Raises `DuplicateTableError` if the name is taken.
    """
    tables.check_schema(statement.table)
    table = tables.find_stored(statement.table)
    tables.need(OWNERSHIP, table)
    tables.need_create(table.schema)
    is_taken = partial(tables.is_taken, table.schema)
    draft = index_draft(statement, table, tables)
    if statement.table.only and table.partitioning is not None:
        draft = replace(draft, unattached=tuple(each.table.oid for each in node_of(table, tables.catalog).children))
    if statement.name is None:
        names = default_names(table.name, column_names(table, draft), _INDEX)
        drafts = (replace(draft, name=name) for name in names)
        free = (draft for draft in drafts if not is_taken(draft.name) or unfinished(table, draft) is not None)
        return plan.CreateIndex(table, next(free))
    draft = replace(draft, name=statement.name.name)
    if not is_taken(draft.name) or unfinished(table, draft) is not None:
        return plan.CreateIndex(table, draft)
    if statement.if_not_exists:
        tables.skip(f'relation "{draft.name}" already exists', DuplicateTableError.sqlstate)
        return plan.CreateIndex(table, None)
    raise DuplicateTableError(f'relation "{draft.name}" already exists', position=statement.name.position)


def index_draft(statement: ast.CreateIndex, table: Table, tables: TableNames) -> Index:
    """The index that the statement describes, without an id and a name."""
    row = ColumnIds().of_table(table, table.name)
    columns = tuple(_key_column(table, column, row) for column in statement.columns)
    included = tuple(_ordinal(table, column) for column in statement.included)
    _check_count(len(columns) + len(included), statement.position)
    condition = None
    if statement.where is not None:
        condition, _ = immutable(
            statement.where, _MUTABLE_CONDITION, lambda node: bind_index_condition(node, table, row), table
        )
    draft = Index(NO_ID, "", columns, statement.unique, condition=condition, included=included, method=statement.method)
    draft = replace(draft, nulls_are_equal=statement.nulls_are_equal and statement.unique, options=statement.options)
    if any(classes := tuple(column.operator_class for column in statement.columns)):
        draft = replace(draft, classes=classes)
    if any(Use(OWN) in uses_in(text) for text in draft.expressions):
        raise FeatureNotSupportedError("whole rows in indexes are not supported", hint="Name the columns.")
    if draft.expressions and tables.catalog.routines:
        draft = indexed.with_copies(draft, tables.catalog)
        indexed.need_functions(table, (draft,), tables)
    if draft.expressions:
        draft = extension_dependents.with_copies(table, draft, tables.catalog.additions)
        contents = bound_index(table, draft, row)
        check_reproducible(filter(None, (*contents.keys, contents.condition)))
    draft = operator_classes.with_checked_classes(table, draft, tables.catalog.additions)
    if draft.is_inverted and any(column.descending or column.nulls_first for column in columns):
        raise FeatureNotSupportedError(f'access method "{draft.method}" does not support ASC/DESC options')
    if operator_classes.lacks_btree_gin(table, draft, tables.catalog.additions):
        tables.notices.append(Notice(_ONLY_EQUAL, "01000", "WARNING"))
    return draft


def _key_column(table: Table, column: ast.IndexColumn, row: Sequence[PlanColumn]) -> KeyColumn:
    nulls_first = column.descending if column.nulls_first is None else column.nulls_first
    if isinstance(column.value, ast.Identifier):
        return KeyColumn(_ordinal(table, column.value), column.descending, nulls_first)
    text, bound = immutable(column.value, _MUTABLE_KEY, lambda node: bind_index_expression(node, table, row), table)
    check_decided(bound, "index expression")
    is_sorted = isinstance(column.value.expression, ast.Collate) and in_order(bound) is not bound
    if (plain := as_column(bound)) is not None and not is_sorted:
        return KeyColumn(row.index(plain.column), column.descending, nulls_first)
    if not is_stored(bound.type):
        raise InvalidTableDefinitionError(f"an index column cannot have pseudo-type {bound.type}")
    return KeyColumn(EXPRESSION, column.descending, nulls_first, text)


def _ordinal(table: Table, column: ast.Identifier) -> int:
    ordinal = table.ordinal_of(column.name)
    if ordinal is None:
        raise UndefinedColumnError(f'column "{column.name}" does not exist', position=column.position)
    return ordinal


def immutable(
    written: ast.StoredExpression,
    message: str,
    bind: Callable[[ast.Expression], Expression],
    table: Table,
    *,
    has_session: bool = False,
) -> tuple[str, Expression]:
    """The definition, and its meaning. Raises an `InvalidObjectDefinitionError` with this message if its value can
    change while the row stays the same.

    The binder computes casts of constants at once, and `DATE '2026-01-01'::timestamptz` depends on the session's time
    zone. So the definition, which is always bound in UTC, must mean the same as the written one.

    Args:
        has_session: whether a statement computes the value. Otherwise a function that is IMMUTABLE, but needs the
            session, raises `FeatureNotSupportedError`.
    """
    text = for_storing(written, bind, table)
    used = (current_catalog().routines.get(use.oid - FIRST_OID) for use in uses_in(text))
    if not all(routine.is_called for routine in used if routine is not None):
        raise FeatureNotSupportedError(
            "user-defined operators and casts are not supported in indexes, generated columns and partition keys",
            hint="Call their functions instead.",
        )
    stored = bound_trees.bound(text, bind, table, in_utc=True)
    bound = bind(written.expression) if written.columns is None else stored
    is_same = stored == bound
    calls = [(node.function, [each.type for each in node.arguments]) for node in walk(bound) if isinstance(node, Call)]
    for function, types in calls:
        is_pure = is_immutable(function) and not converts_times(function, types)
        is_copied = is_pure and written.columns is not None  # An earlier release may have allowed the original.
        if not (is_copied or may_be_stored(function, types)):
            raise InvalidObjectDefinitionError(message)
    for function, _ in () if has_session else calls:
        if not is_immutable(function):
            raise FeatureNotSupportedError(
                f'"{function.label}" needs a session, so only a generated column can use it here',
                hint="Store its result in a generated column, and use that column.",
            )
    if not is_same:
        hint = "Write the constant with a time zone, such as '2026-01-01 00:00+01'."
        raise InvalidObjectDefinitionError(message, hint=hint)
    return text, bound


def unique_indexes(statement: ast.CreateTable, table: Table, tables: TableNames) -> tuple[Index, ...]:
    """The indexes of a new table's UNIQUE and EXCLUDE constraints.

    A constraint without a name is ignored if the primary key or another constraint has the same columns.
    """
    primary_key = table.primary_key
    taken = {table.name} if primary_key is None else {table.name, primary_key.name}
    said = set() if primary_key is None else {(primary_key.columns, primary_key.included)}
    indexes: list[Index] = []

    def is_taken(name: str) -> bool:
        return name in taken or tables.is_taken(table.schema, name)

    for constraint in statement.constraints:
        if isinstance(constraint, ast.Exclude):
            indexes.append(exclusion.exclusion_index(constraint, table, tables, is_taken))
            taken.add(indexes[-1].name)
        if not isinstance(constraint, ast.Unique):
            continue
        index = unique_index(constraint, table, tables, is_taken)
        columns = tuple(column.ordinal for column in index.columns), index.included
        if constraint.name is not None or not index.is_unique or index.nulls_are_equal or columns not in said:
            indexes.append(index)
            taken.add(index.name)
        if index.is_unique:
            said.add(columns)
    return tuple(indexes)


def unique_index(constraint: ast.Unique, table: Table, tables: TableNames, is_taken: Callable[[str], bool]) -> Index:
    """The index of a UNIQUE constraint. Without a name, it gets a default name.

    Args:
        is_taken: tells whether a name is taken.
    """
    ordinals: list[int] = []
    for column in constraint.columns:
        ordinal = table.ordinal_of(column.name)
        if ordinal is None:
            raise UndefinedColumnError(f'column "{column.name}" named in key does not exist', position=column.position)
        if ordinal in ordinals:
            raise DuplicateColumnError(
                f'column "{column.name}" appears twice in unique constraint', position=column.position
            )
        ordinals.append(ordinal)
    included = tuple(_ordinal(table, column) for column in constraint.included)
    _check_count(len(ordinals) + len(included), constraint.position)
    columns = tuple(map(KeyColumn, ordinals))
    defaults = default_names(
        table.name, [table.columns[ordinal].name for ordinal in (*ordinals, *included)], _CONSTRAINT
    )
    if constraint.is_primary:
        defaults = default_names(table.name, (), "pkey")
    for name in defaults if constraint.name is None else (constraint.name,):
        draft = Index(
            NO_ID,
            name,
            columns,
            is_unique=not constraint.deferrable,
            is_constraint=True,
            deferred=constraint.deferred,
            nulls_are_equal=constraint.nulls_are_equal,
            included=included,
            is_primary=constraint.is_primary,
        )
        if constraint.has_period:
            draft = exclusion.without_overlaps(draft, constraint, table, tables)
        if not is_taken(name) or unfinished(table, draft) is not None:
            return draft
    raise DuplicateTableError(f'relation "{constraint.name}" already exists', position=constraint.position)


def _check_count(columns: int, position: int) -> None:
    if columns > MAX_INDEX_COLUMNS:
        raise ProgramLimitExceededError(f"an index can have at most {MAX_INDEX_COLUMNS} columns", position=position)


def check_reproducible(expressions: Iterable[Expression]) -> None:
    """Raises `FeatureNotSupportedError` if nodes might compute different index entries with these expressions."""
    calls = (part for each in expressions for part in walk(each) if isinstance(part, Call))
    if any(isinstance(each.function.implementation, distances.Distance) for each in calls):
        raise FeatureNotSupportedError(
            "distances are not supported in indexes, because their last bits depend on the processor",
            hint="Store the distance in a generated column, and index that.",
        )
