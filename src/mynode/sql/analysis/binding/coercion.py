"""Converts expressions to other types: constants at once, other expressions by a cast at run time."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from contextvars import ContextVar
from itertools import groupby
from typing import Final

from mynode.base.frozen import replace
from mynode.base.pausing import pause_if_due, with_pauses
from mynode.base.sql_errors import DatatypeMismatchError, FeatureNotSupportedError, SqlError
from mynode.sql.analysis.binding.notes import current_notes
from mynode.sql.analysis.binding.padding import padded, to_be_shown, unpadded
from mynode.sql.analysis.binding.parameters import ParameterTypes
from mynode.sql.analysis.binding.unnamed_rows import entry_check, with_known_entries
from mynode.sql.analysis.binding.whole_types import collation_of, declared, returning, whole_type
from mynode.sql.builtins.bit_strings import from_integer
from mynode.sql.builtins.conversions import (
    cast_function,
    is_same_value,
    reads_times,
    restricting_function,
    time_reader,
)
from mynode.sql.builtins.function import Function
from mynode.sql.builtins.records import ROW, row_function
from mynode.sql.builtins.volatility import may_read_settings
from mynode.sql.catalog.additions import current_additions
from mynode.sql.catalog.names import current_catalog
from mynode.sql.catalog.older_rules import by_older_rules
from mynode.sql.catalog.statement_facts import current_facts
from mynode.sql.plan.expressions import Call, ColumnValue, Constant, Expression, OuterValue, ParameterValue, is_fixed
from mynode.sql.runtime.result import NO_ORIGIN
from mynode.values.casts import CastLevel, find_cast, widened_row
from mynode.values.datetime_texts import names_now
from mynode.values.interval_texts import parse_interval
from mynode.values.intervals import FIELDS
from mynode.values.padding import has_chars
from mynode.values.text import parse_text
from mynode.values.types import (
    ANY,
    BIT,
    BPCHAR,
    BYTEA,
    INTEGERS,
    INTERVAL,
    NAME,
    OID,
    REAL,
    RECORD,
    REGISTERED,
    REGTYPE,
    SEARCH_NAMES,
    TEXT,
    TEXT_ARRAY,
    TEXTS,
    UNKNOWN,
    Category,
    SqlType,
    collated,
    has_rows,
    is_collatable,
    uncollated,
)
lazy from mynode.sql.analysis.routines import operators as routine_operators
lazy from mynode.sql.builtins.text_search import objects as search_objects

TYPE_OF: Final = Function("pg_typeof", (REGTYPE,), TEXT, str)
"""By the older rules, its result is a text. Where no text fits, it is a `regtype`."""
TYPE_OF_FIRST: Final = Function("pg_typeof", (ANY, REGTYPE), REGTYPE, lambda _, type_: type_, strict=False)
"""The argument is computed, because it can fail, or be an aggregate. The binder adds the result."""
_REGTYPE_OF: Final = Function("pg_typeof", (TEXT, REGTYPE), REGTYPE, lambda _, type_: type_)
"""It keeps the call as an argument, because a grouping set can replace that by NULL."""
_IN_BRANCH: Final = ContextVar("see failing_late", default=False)
_LEAVES: Final = (Constant, ParameterValue, ColumnValue, OuterValue)
_LOOKED_UP: Final = frozenset((*REGISTERED, *SEARCH_NAMES))


def as_regtype(expression: Expression) -> Expression:
    """The `regtype` of a call of `pg_typeof`. Other expressions stay as they are."""
    if isinstance(expression, Call) and expression.function is TYPE_OF:
        return Call(_REGTYPE_OF, (expression, *expression.arguments))
    return expression


def beside_regtypes(operands: Sequence[Expression]) -> Sequence[Expression]:
    """For operands that need a common type: `as_regtype`, if one of them is a `regtype` or an `oid`."""
    return list(map(as_regtype, operands)) if any(each.type in (REGTYPE, OID) for each in operands) else operands


def coerce(
    expression: Expression, target: SqlType, level: CastLevel, parameters: ParameterTypes, position: int
) -> Expression | None:
    """The expression with the type `target`, including modifiers such as the length of `varchar(20)`.

    A parameter without a type gets this type. Returns None if `level` does not allow the cast. Raises `SqlError` for a
    constant that cannot be converted.
    """
    pause_if_due()
    if level is not CastLevel.IMPLICIT and (target.element or target) is BPCHAR:
        expression = padded(expression)
    if expression.type is target and target.unmodified is None and target is not UNKNOWN:
        return expression
    written = expression
    try:
        if target.base is INTERVAL and target.modifiers and target.modifiers[0] != FIELDS[""]:
            parameters.needs_literals |= isinstance(expression, ParameterValue)
            expression = _with_unit(expression, target) if isinstance(expression, Constant) else expression
        if target.base is BIT and expression.type in INTEGERS and level is CastLevel.EXPLICIT:
            return _call_or_constant(from_integer(expression.type, target), expression)
        converted = _converted(expression, target.base, level, parameters)
        restrict = restricting_function(target, explicit=level is CastLevel.EXPLICIT) if target.unmodified else None
        result = converted if converted is None or restrict is None else _call_or_constant(restrict, converted)
        result = (
            returning(result, collated(target, None)) if isinstance(result, Call) and restrict is not None else result
        )
    except SqlError as error:
        error.position = error.position or position
        raise
    if result is not written and isinstance(result, _LEAVES) and is_collatable(target):
        result = with_collation_of(written, result)
    if parameters.count and isinstance(result, Call) and result is not written:
        parameters.casts.append(result)
    if converted is not None and converted is not written and (notes := current_notes()) is not None:
        notes.add_cast(written, converted)
    return result


def with_collation_of(source: Expression, cast: Expression) -> Expression:
    """The result of a cast with the collation of its operand, unless it has one of its own."""
    if (collation := collation_of((source,))) is None or (whole := whole_type(cast)).collation is not None:
        return cast
    return declared(cast, collated(whole, collation))


def as_bits(hexadecimal: Expression) -> Expression:
    """`X'1F'` as a bit string. In an older text it means bytes, unless its context needs bits or a number."""
    value = hexadecimal.value if isinstance(hexadecimal, Constant) else None
    return Constant(parse_text(f"x{value.hex()}", BIT), BIT) if isinstance(value, bytes) else hexadecimal


def _with_unit(constant: Constant, target: SqlType) -> Constant:
    """The value of a quoted constant, whose unit can come from the type: `INTERVAL '5' MINUTE`."""
    if constant.type is not UNKNOWN or constant.value is None:
        return constant
    return Constant(parse_interval(str(constant.value), target.modifiers[0]), INTERVAL)


def _converted(
    expression: Expression, target: SqlType, level: CastLevel, parameters: ParameterTypes
) -> Expression | None:
    if isinstance(expression, Call) and (target is REGTYPE or target is OID or target in INTEGERS):
        expression = as_regtype(expression)
    if target in SEARCH_NAMES and (name := _constant_name(expression, level)) is not None:
        return Constant(search_objects.full_name(target, name, current_additions()), target)
    if expression.type is UNKNOWN and (target in _LOOKED_UP or (target.element and target.element in REGISTERED)):
        # A name in the catalog is looked up when the statement runs.
        source = _converted(expression, TEXT, level, parameters)
        return source and _converted(source, target, CastLevel.EXPLICIT, parameters)
    if expression.type.collation and not target.collation and target not in (TEXT, TEXT_ARRAY):
        source = _converted(expression, uncollated(expression.type), level, parameters)
        return source and _converted(source, target, level, parameters)
    if expression.type is UNKNOWN and isinstance(expression, ParameterValue):
        expression = ParameterValue(expression.number, parameters.infer(expression.number, uncollated(target)))
    if expression.type is target:
        return expression
    if expression.type is BPCHAR:
        expression = unpadded(expression)
    elif target in TEXTS and (has_rows(expression.type) or has_chars(expression.type)):
        expression = to_be_shown(expression)
    if isinstance(expression, Constant) and expression.type is UNKNOWN and expression.value is not None:
        text = str(expression.value)
        if target.element is not None and reads_times(target.element) and names_now(text):
            return Call(time_reader(TEXT, target), (Constant(text, TEXT),))
        if not reads_times(target) or not names_now(text):
            return Constant(parse_text(text, target), target)
        expression, level = Constant(text, TEXT), CastLevel.EXPLICIT  # 'today' must be converted when the plan runs
    if isinstance(expression, Constant) and expression.value is None:
        return Constant(None, target)
    if level is CastLevel.IMPLICIT and has_rows(target) and not by_older_rules():
        expression = _with_fitting_entries(expression, target)
    if (
        isinstance(expression, Call)
        and expression.function.name == ROW
        and (target.fields or target.oid == expression.type.oid)
        and len(expression.arguments) == len(target.fields)
    ):
        row = _as_row(expression, target, level, parameters)
        if row is not None or target.oid != RECORD.oid:
            return row
    if target.category is Category.BITS and expression.type is BYTEA and isinstance(expression, Constant):
        return _converted(as_bits(expression), target, level, parameters)
    if current_catalog().of_kind("cast") and (
        own := routine_operators.bind_cast(expression, target, level, parameters)
    ):
        return own
    cast = find_cast(expression.type, target, level)
    if cast is None:
        return None
    if level is CastLevel.IMPLICIT and is_same_value(cast) and isinstance(expression, (ColumnValue, OuterValue)):
        return replace(expression, column=replace(expression.column, type=target))
    if target in SEARCH_NAMES or (expression.type in SEARCH_NAMES and target.category is Category.NUMBER):
        return Call(search_objects.cast_function(expression.type, target), (expression,))
    return _call_or_constant(cast_function(cast), expression)


def as_column(expression: Expression) -> ColumnValue | None:
    """The column that it is, perhaps with a cast to the modifiers that its table declares: `name::varchar(20)`."""
    match expression:
        case ColumnValue():
            return expression
        case Call(cast, (ColumnValue(column) as value,)) if column.origin != NO_ORIGIN and cast.result is column.type:
            own = column.declared and restricting_function(collated(column.declared.plain, None), explicit=True)
            return value if cast is own else None
    return None


def as_implicit(expression: Expression) -> Expression | None:
    """What a written cast of a column would be if it were implicit; None unless it keeps all values.

    Dumps spell such casts out, so an index on `lower(name::text)` must serve a statement with `lower(name)`.
    """
    match expression:
        case Call(function, (ColumnValue(column),)) if function.inline == "{0}":
            cast = find_cast(column.type, function.result, CastLevel.IMPLICIT)
            if cast is not None and is_same_value(cast) and function is cast_function(cast):
                return ColumnValue(replace(column, type=cast.target))
    return None


def _constant_name(expression: Expression, level: CastLevel) -> str | None:
    """The text of a constant that names a text search object. It is looked up at once, so that an index can have it."""
    is_text = expression.type is UNKNOWN or (expression.type in TEXTS and level is CastLevel.EXPLICIT)
    return (
        str(expression.value) if is_text and isinstance(expression, Constant) and expression.value is not None else None
    )


def _with_fitting_entries(value: Expression, target: SqlType) -> Expression:
    """The value, with a check that no entry of its unnamed rows must change for the target. See `entry_check`."""
    if (check := entry_check(value.type, target)) is None:
        return value
    if isinstance(value, Call) and value.function.name == ROW:
        pairs = zip(value.arguments, target.fields, strict=True)
        return replace(value, arguments=tuple(_with_fitting_entries(entry, type_) for entry, (_, type_) in pairs))
    return _call_or_constant(check, value)


def _as_row(row: Call, target: SqlType, level: CastLevel, parameters: ParameterTypes) -> Expression | None:
    """`ROW(...)` with each entry converted. Its quoted constants and parameters have become TEXT, but fit any type."""
    entries = []
    for entry, (_, type_) in zip(row.arguments, target.fields, strict=True):
        is_open = isinstance(entry, (Constant, ParameterValue)) and entry.type is TEXT
        converted = _converted(entry, type_, CastLevel.EXPLICIT if is_open else level, parameters)
        if converted is None:
            return None
        if converted is not entry and (notes := current_notes()) is not None:
            notes.add_cast(entry, converted)
        entries.append(padded(converted))
    return Call(row_function(target), tuple(entries))


def _call_or_constant(function: Function, expression: Expression) -> Expression:
    """The call of a function with one argument; for a constant, its result."""
    if not isinstance(expression, Constant) or not is_foldable(function):
        return Call(function, (expression,))
    try:
        return Constant(
            None if expression.value is None else function.implementation(expression.value), function.result
        )
    except SqlError:
        if not _IN_BRANCH.get():
            raise
    return Call(function, (expression,))


@contextmanager
def failing_late(deciding: Iterable[Expression]) -> Iterator[None]:
    """A block for a branch of CASE or the like, after the expressions that decide whether it is taken.

    If one of these needs no row, it may rule the branch out. So the cast of a constant fails only when it is computed.
    """
    token = _IN_BRANCH.set(_IN_BRANCH.get() or any(map(is_fixed, deciding)))
    try:
        yield
    finally:
        _IN_BRANCH.reset(token)


def common_type(types: Sequence[SqlType], construct: str, position: int) -> SqlType:
    """The type to which all these types can be cast implicitly. For INTEGER, NUMERIC and UNKNOWN, it is NUMERIC.

    If all are UNKNOWN, it is TEXT. Raises `DatatypeMismatchError`, which names the `construct`, such as "CASE".
    """
    common = UNKNOWN
    for type_, _ in groupby(with_pauses(types)):
        wider = matching_type((common, type_))
        if wider is None:
            raise DatatypeMismatchError(f"{construct} types {common} and {type_} cannot be matched", position=position)
        if not by_older_rules() and not (_shows_the_same(common, wider) and _shows_the_same(type_, wider)):
            raise FeatureNotSupportedError(
                f"{construct} cannot mix rows whose entries have such different types",
                position=position,
                hint="Cast the entries to one type.",
            )
        common = wider
    return TEXT if common is UNKNOWN else common


def _shows_the_same(given: SqlType, common: SqlType) -> bool:
    """Whether the entries of an unnamed row keep their text form in the common type. PostgreSQL would not cast them."""
    if given is common or common.oid != RECORD.oid:
        return True
    return all(
        _shows_the_same(old, new) and (old is new or not (old is REAL or old.category is Category.TIME))
        for (_, old), (_, new) in zip(given.fields, common.fields, strict=False)
    )


def matching_type(types: Iterable[SqlType]) -> SqlType | None:
    """Like `common_type`, but returns UNKNOWN if all types are UNKNOWN, and None if there is no common type.

    If two types can be cast to each other, such as TEXT and VARCHAR, the first one is chosen. A collation is
    kept, and a TEXT is not cut to a NAME.
    """
    common = UNKNOWN
    for type_, _ in groupby(with_pauses(types)):
        if (type_.collation and not common.collation and _is_wider(type_, common)) or (common, type_) == (NAME, TEXT):
            common = type_
        elif common is UNKNOWN or (not common.preferred and _is_wider(type_, common) and not _is_wider(common, type_)):
            common = type_ if type_ is not UNKNOWN else common
        elif type_ not in (common, UNKNOWN) and not _is_wider(common, type_):
            return None
        elif common.fields:
            common = widened_row(common if by_older_rules() else with_known_entries(common, type_), type_)
    return common


def _is_wider(wide: SqlType, narrow: SqlType) -> bool:
    return find_cast(narrow, wide, CastLevel.IMPLICIT) is not None


def assignment_mismatch(column_name: str, target: SqlType, given: SqlType, position: int) -> DatatypeMismatchError:
    """The error for a value that cannot be assigned to a column."""
    return DatatypeMismatchError(
        f'column "{column_name}" is of type {target} but expression is of type {given}',
        position=position,
        hint="You will need to rewrite or cast the expression.",
    )


def is_foldable(function: Function) -> bool:
    """Whether a call of constants can be computed while planning. If so, the caller is expected to compute it."""
    if function.takes_context or not may_read_settings(function):
        return not function.takes_context
    facts = current_facts()
    facts.has_folded_stable |= not facts.keeps_stable
    return not facts.keeps_stable
