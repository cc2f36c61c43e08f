"""Gives rows with different columns one type, so that the usual comparisons, hash joins and unions can take them.

A migration adds a column to one table at a time. So a stored definition uses only as many columns as all its rows have,
and keeps its results meanwhile. In other statements, rows of different widths are never equal.

PostgreSQL fails when a comparison reaches columns that do not match. That would break queries that d7b95e6 ran.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache, partial
from typing import Any, Final, TypeAlias

from mynode.base.invariant import unreachable
from mynode.base.sql_errors import SqlError
from mynode.sql.binding.coercion import matching_type
from mynode.sql.binding.notes import current_notes
from mynode.sql.binding.row_values import entries_of
from mynode.sql.binding.session_context import IN_DEFINITION
from mynode.sql.functions.function import Function
from mynode.sql.plan.expressions import Call, Constant, Expression, ParameterValue
from mynode.values.arrays import change_elements
from mynode.values.casts import CastLevel, find_cast
from mynode.values.records import Record
from mynode.values.types import BOOLEAN, INTEGER, RECORD, TEXT, SqlType, Value, array_of, has_rows, record_of

_KEPT: Final = 256
_OF_DATA: Final = "22"
_Convert: TypeAlias = Callable[[Any], Value]

# --- comparisons ------------------------------------------------------------------------------------------------------


def need_keys(left: Expression, right: Expression) -> bool:
    """Whether two rows, or arrays of rows, cannot be compared by converting the right one to the type of the left."""
    ours, theirs = _entries(left.type), _entries(right.type)
    if right.type.element or len(ours) != len(theirs):
        return ours != theirs
    return not all(map(_fits, entries_of(right), ours))


def _fits(entry: Expression, type_: SqlType) -> bool:
    if entry.type is type_ or (entry.type is TEXT and isinstance(entry, Constant | ParameterValue)):
        return True
    if has_rows(entry.type) and has_rows(type_):
        return not need_keys(Constant(None, type_), entry)
    return find_cast(entry.type, type_, CastLevel.IMPLICIT) is not None


def keys(left: Expression, right: Expression) -> tuple[Expression, Expression]:
    """The values to compare in place of two rows, or arrays of rows."""
    first, second = _key_functions(left.type, right.type, IN_DEFINITION.get())
    return Call(first, (left,)), Call(second, (right,))


@lru_cache(_KEPT)
def _key_functions(left: SqlType, right: SqlType, ignores_width: bool) -> tuple[Function, Function]:
    """A key has an entry for each pair of columns, and then the width of its row."""
    pairs = [_entry_keys(*pair, ignores_width) for pair in zip(_entries(left), _entries(right), strict=False)]
    types, of_left, of_right = zip(*pairs, strict=True)

    def function(source: SqlType, steps: Sequence[_Convert]) -> Function:
        return _by_entry(source, _row_of(*types, INTEGER), steps, 0 if ignores_width else len(_entries(source)))

    return function(left, of_left), function(right, of_right)


def _entry_keys(left: SqlType, right: SqlType, ignores_width: bool) -> tuple[SqlType, _Convert, _Convert]:
    """The type in which two entries are compared, and the conversion of each.

    Without a common type, the right entry is cast to the left type. If that fails, it counts as greater.
    """
    if _are_rows(left, right):
        first, second = _key_functions(left, right, ignores_width)
        return first.result, first.implementation, second.implementation
    if (common := matching_type((left, right))) and (ours := _cast(left, common)) and (theirs := _cast(right, common)):
        return common, ours, theirs
    convert = _cast(right, left)

    def marked(value: Value) -> Record:
        return Record(("f1",), (value,))  # A NULL in it comes after all values, but before a NULL entry.

    def attempted(value: Value) -> Record:
        try:
            return marked(convert(value) if convert else None)
        except SqlError as error:
            if not error.sqlstate.startswith(_OF_DATA):
                raise
            return marked(None)

    return _row_of(left), marked, attempted


def null_if(row: Expression, is_equal: Expression) -> Call:
    """NULLIF, which returns the row and not its key."""
    return Call(_null_if(row.type), (row, is_equal))


@lru_cache(_KEPT)
def _null_if(row: SqlType) -> Function:
    return Function(
        "null_when", (row, BOOLEAN), row, lambda value, test: None if test else value, strict=False, nullable=True
    )


# --- rows that share a result, as in COALESCE and UNION ---------------------------------------------------------------


def narrowest(first: SqlType, second: SqlType) -> SqlType | None:
    """In a definition: the first type without the entries that the second lacks, if both can be converted to that."""
    if not IN_DEFINITION.get() or not _are_rows(first, second):
        return None
    pairs = zip((first.element or first).fields, _entries(second), strict=False)
    common = _shaped(record_of(tuple((name, narrowest(ours, theirs) or ours) for (name, ours), theirs in pairs)), first)
    return common if _conversion(first, common, True) and _conversion(second, common, True) else None


def narrowed(operands: Sequence[Expression]) -> list[Expression]:
    """The operands of a call, with the `narrowest` type for their rows if these have different widths."""
    rows = [each.type.element or each.type for each in operands if has_rows(each.type)]
    least = min(rows, key=lambda row: len(row.fields))
    if all(len(row.fields) == len(least.fields) for row in rows) or not (common := narrowest(rows[0], least)):
        return list(operands)
    return [converted(each, _shaped(common, each.type)) or each for each in operands]


def converted(value: Expression, target: SqlType) -> Expression | None:
    """The rows with each entry cast, if possible. In a definition, they lose the entries that the target lacks."""
    if value.type is target:
        return value
    if _are_rows(value.type, target) and (function := _conversion(value.type, target, IN_DEFINITION.get())):
        if (notes := current_notes()) is not None and not _conversion(value.type, target, False):
            notes.narrowed.add(((value.type.element or value.type).fields[: len(_entries(target))], target))
        return Call(function, (value,))
    return None


@lru_cache(_KEPT)
def _conversion(source: SqlType, target: SqlType, may_narrow: bool) -> Function | None:
    row, extra = target.element or target, len(_entries(source)) - len(_entries(target))
    if extra < 0 or (extra and not may_narrow) or not (source.element or source).oid == row.oid == RECORD.oid:
        return None
    steps = []
    for old, new in zip(_entries(source), _entries(target), strict=False):
        inner = _are_rows(old, new) and _conversion(old, new, may_narrow)
        if (step := inner.implementation if inner else _cast(old, new)) is None:
            return None
        steps.append(step)
    return _by_entry(source, row, steps)


# --- shared parts -----------------------------------------------------------------------------------------------------


def _by_entry(source: SqlType, row: SqlType, steps: Sequence[_Convert], *last: Value) -> Function:
    """The function that converts a row, or each row of an array, and appends the `last` entries."""
    names, result = tuple(name for name, _ in row.fields), _shaped(row, source)

    def convert(given: Record) -> Record:
        pairs = zip(steps, given.values, strict=False)
        return Record(names, (*[None if value is None else step(value) for step, value in pairs], *last))

    of_arrays = partial(change_elements, change=convert)
    return Function("matched_columns", (source,), result, of_arrays if source.element else convert)


def _cast(source: SqlType, target: SqlType) -> _Convert | None:
    """The cast of an entry. It must also exist between rows, which excludes casts that need the catalog."""
    if source is target:
        return lambda value: value
    cast = find_cast(_row_of(source), _row_of(target), CastLevel.EXPLICIT) and find_cast(
        source, target, CastLevel.EXPLICIT
    )
    return cast.convert if cast else None


def _are_rows(first: SqlType, second: SqlType) -> bool:
    return has_rows(first) and has_rows(second) and (first.element is None) == (second.element is None)


def _entries(rows: SqlType) -> list[SqlType]:
    return [entry for _, entry in (rows.element or rows).fields]


def _row_of(*entries: SqlType) -> SqlType:
    return record_of(tuple((f"f{number}", entry) for number, entry in enumerate(entries, 1)))


def _shaped(row: SqlType, model: SqlType) -> SqlType:
    """The row type, or its array type if the model is an array."""
    return (array_of(row) or unreachable("rows have arrays")) if model.element else row
