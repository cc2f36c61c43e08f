"""ALTER COLUMN ... TYPE: converts a column's values and its default."""

from __future__ import annotations

from collections import abc
from dataclasses import replace
from functools import partial
from typing import Final

from mynode.base.sql_errors import (
    DatatypeMismatchError,
    InvalidParameterValueError,
    PrerequisiteStateError,
)
from mynode.relation.catalog import Catalog
from mynode.relation.definitions import OWN, Definition, Use, uses_in, with_definitions
from mynode.relation.schema import Check, Column, ExtendedStatistics, Identity, Index, Sequence, Table
from mynode.sql.analysis.binding.binder import Binder
from mynode.sql.analysis.binding.coercion import coerce
from mynode.sql.analysis.binding.defining import redefined
from mynode.sql.analysis.binding.parameters import ParameterTypes
from mynode.sql.analysis.binding.scope import ColumnIds, Scope, Source
from mynode.sql.analysis.binding.stored_expressions import bind_default, default_of
from mynode.sql.catalog.names import domain_named, resolve_column_type
from mynode.sql.plan.expressions import Expression, PlanColumn
from mynode.sql.syntax import ast
from mynode.values.casts import MOST, CastLevel
from mynode.values.types import (
    BPCHAR,
    INTEGERS,
    NUMERIC,
    TEXT,
    TEXTS,
    TIME,
    TIMESTAMP,
    TIMESTAMPTZ,
    TIMETZ,
    VARCHAR,
    SqlType,
    collated,
    holds_the_same,
)
lazy from mynode.sql.analysis.planning import definitions
lazy from mynode.sql.analysis.routines import indexed

_MICROSECONDS: Final = (6,)


def with_type(column: Column, table: Table, action: ast.SetType, ids: ColumnIds) -> Column:
    """The column with its new type. Raises `DatatypeMismatchError` if its default cannot be converted."""
    changed = replace(column, type=resolve_column_type(action.type))
    changed = replace(changed, domain=domain_named(action.type))
    if column.identity is not None:
        if changed.type not in INTEGERS:
            raise InvalidParameterValueError(
                "identity column type must be smallint, integer, or bigint", position=action.type.position
            )
        return replace(changed, sequence=column.sequence and _as_wide(column.sequence, changed))
    try:
        if changed.default is not None and changed.type.base is not column.type.base:
            bind = partial(bind_default, type_=changed.type, column_name=changed.name, ids=ids)
            changed = replace(changed, default=redefined(changed.default, bind))
        default_of(changed, table, ids)
    except DatatypeMismatchError:
        raise DatatypeMismatchError(
            f'default for column "{column.name}" cannot be cast automatically to type {changed.type}',
            position=action.column.position,
        ) from None
    return changed


def with_own_definitions(table: Table, ordinal: int, catalog: Catalog) -> Table:
    """The table after a column has got another type. The definitions that use the column are bound again."""

    def again(definition: Definition) -> str:
        column, part = table.columns[ordinal], definition.part
        is_own = isinstance(part, Column) and part.generated and part.slot == column.slot
        is_over_row = isinstance(part, (Check, ExtendedStatistics, Index))
        if not is_own and not (is_over_row and Use(OWN, column.slot) in uses_in(definition.text)):
            return definition.text
        return redefined(definition.text, definitions.binder_of(definition, catalog), table)

    new = with_definitions(table, again)
    indexes = zip(table.indexes, new.indexes, strict=True)
    renewed = (
        now if now == old or not catalog.routines else indexed.with_renewed_copies(now, catalog) for old, now in indexes
    )
    return replace(new, indexes=tuple(renewed))


def _as_wide(sequence: Sequence, column: Column) -> Sequence:
    """The sequence with the type of the column to which it belongs."""
    if sequence.belongs_to is None or sequence.belongs_to[1] != column.slot:
        return sequence
    maximum = MOST[column.type] if sequence.maximum == MOST[sequence.type] else sequence.maximum
    return replace(sequence, type=column.type, maximum=maximum)


def check_new_identity(column: Column, what: str, position: int) -> None:
    """Raises the error of `ADD GENERATED ... AS IDENTITY` for a column that cannot become one.

    Args:
        what: names the column in messages.
    """
    if column.type not in INTEGERS:
        raise InvalidParameterValueError("identity column type must be smallint, integer, or bigint", position=position)
    if column.identity not in (None, Identity.SERIAL):
        raise PrerequisiteStateError(f"{what} is already an identity column", position=position)
    if (column.identity, column.default, column.generated) != (None, None, None):
        raise PrerequisiteStateError(f"{what} already has a default value", position=position)
    if not column.not_null:
        raise PrerequisiteStateError(
            f"{what} must be declared NOT NULL before identity can be added", position=position
        )


def keeps_values(action: ast.SetType, column: Column, changed: Column) -> bool:
    """Whether the stored values stay the same. Django and others write `USING column::type` even then."""
    new, using = changed.type, action.using
    if using is not None and not holds_the_same(column.type, new):
        return False
    while isinstance(using, ast.Cast):
        between = resolve_column_type(using.type)
        if domain_named(using.type) not in (None, changed.domain) or not _is_widening(between, new):
            return False
        new, using = between, using.operand
    is_column = isinstance(using, ast.ColumnReference) and (using.table, using.column) == (None, column.name)
    return (using is None or is_column) and _is_widening(column.type, new)


def computes_alike(old: SqlType, new: SqlType) -> bool:
    """Whether expressions have the same results for both types. `to_hex(-1)` differs for a BIGINT, for example."""
    return old.collation == new.collation and (old.base is new.base or {old.base, new.base} <= {TEXT, VARCHAR})


def _is_widening(old: SqlType, new: SqlType) -> bool:
    """Whether the new type stores all values of the old type in the same way, so that rows need no rewrite."""
    old, new = collated(old, None), collated(new, None)
    if BPCHAR in (old, new):  # Without a length, it is stored with its trailing spaces.
        return old is new
    if old.base in TEXTS and new.base in TEXTS:
        is_long_enough = not new.modifiers or (bool(old.modifiers) and old.modifiers <= new.modifiers)
        return is_long_enough and (old.base is BPCHAR or new.base is not BPCHAR)
    if old in INTEGERS and new in INTEGERS:
        return INTEGERS.index(old) <= INTEGERS.index(new)
    if old.base is not new.base:
        return False
    if new.base in (TIME, TIMETZ, TIMESTAMP, TIMESTAMPTZ):
        return (old.modifiers or _MICROSECONDS) <= (new.modifiers or _MICROSECONDS)
    if not new.modifiers or old == new:
        return new.base is NUMERIC or old == new
    if not old.modifiers:
        return False
    return new.base is NUMERIC and old.modifiers[0] <= new.modifiers[0] and old.modifiers[1:] == new.modifiers[1:]


def converted(
    value: Expression,
    action: ast.SetType,
    changed: Column,
    table_name: str,
    columns: abc.Sequence[PlanColumn],
    ids: ColumnIds,
) -> Expression:
    """The value, or that of USING, converted to the new type. Raises `DatatypeMismatchError`."""
    parameters = ParameterTypes({})
    position = action.column.position
    if action.using is not None:
        scope = Scope((Source(table_name, tuple(columns)),))
        value = Binder(scope, parameters, ids, "transform expressions").bind(action.using)
        position = action.using.position
    coerced = coerce(value, changed.type, CastLevel.ASSIGNMENT, parameters, position)
    if coerced is not None:
        return coerced
    what, hint = f'column "{changed.name}"', f'You might need to specify "USING {changed.name}::{changed.type}".'
    if action.using is not None:
        what, hint = f"result of USING clause for {what}", "You might need to add an explicit cast."
    raise DatatypeMismatchError(
        f"{what} cannot be cast automatically to type {changed.type}", position=position, hint=hint
    )
