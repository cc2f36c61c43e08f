"""Parameters of a statement: infers their types from the text, then checks and converts their values.

For example, in `WHERE id = $1 AND name = $2` the first parameter gets the type of `id`, and the second that of `name`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from datetime import datetime
from typing import Final, TypeAlias

from mynode.base.invariant import unreachable
from mynode.base.sql_errors import FeatureNotSupportedError, ParameterCountError
from mynode.relation.catalog import Catalog
from mynode.sql.analysis.binding.whole_types import declared as with_whole_type
from mynode.sql.analysis.binding.whole_types import whole_of
from mynode.sql.builtins.conversions import cast_function, contains_times
from mynode.sql.plan.expressions import Call, Expression, ParameterValue
from mynode.sql.syntax import ast
from mynode.values.arrays import change_elements, even
from mynode.values.casts import CastLevel, check_bigint, find_cast
from mynode.values.datetimes import in_utc
from mynode.values.text import check_text, parse_text, parse_texts, text_parser
from mynode.values.types import (
    REGISTERED,
    TEXT,
    TEXT_ARRAY,
    TIMESTAMPTZ,
    UNKNOWN,
    VARCHAR,
    Row,
    SqlType,
    Value,
    WideInteger,
    array_of,
    is_user_defined,
    python_types,
    type_from_text,
    type_of_python,
)

ValueTypes: TypeAlias = tuple[type, ...]
"""The Python types of the parameters' values, from `values.types.python_types`."""
Signature: TypeAlias = tuple[ValueTypes, tuple[str | None, ...]]
"""The Python types of a run's values, with `str` for NULL, and the names of the declared types."""


Variables: TypeAlias = Callable[[ast.ColumnReference, bool], Expression | None]
"""Finds the variable of a routine that a name refers to. It is told whether the name also fits a column."""

_REGISTERED: Final = frozenset(REGISTERED)


class ParameterTypes:
    """The types of a statement's parameters, while it is being bound.

    A parameter without a declared type is UNKNOWN until the first use that requires a type.

    Args:
        declared: the whole types that are known beforehand, by number.
        values: in the body of an inlined function, its arguments.
        user_casts: in the body of a routine, its `Routine.casts`.
    """

    __slots__ = (
        "_declared",
        "_types",
        "_values",
        "casts",
        "count",
        "needs_literals",
        "user_casts",
        "variables",
    )

    def __init__(
        self,
        declared: Mapping[int, SqlType],
        variables: Variables | None = None,
        values: Sequence[Expression] = (),
        user_casts: Sequence[object] | None = None,
    ) -> None:
        self.variables, self.user_casts = variables, user_casts
        self._values = values
        self._declared = declared
        self._types = {number: whole.base for number, whole in declared.items()}
        self.count = 0
        """The highest parameter number used so far."""
        self.needs_literals = False
        """Whether a quoted constant in place of a parameter would be read in another way."""
        self.casts: list[Call] = []
        """The casts that may have a parameter as their operand; see `execution.literal_casts`."""

    def use(self, number: int) -> SqlType:
        """Note that the parameter is used. Returns its type so far."""
        self.count = max(self.count, number)
        return self._types.get(number, UNKNOWN)

    def value(self, number: int) -> Expression:
        """What a use of the parameter means."""
        if self._values:
            value = self._values[number - 1]
            return with_whole_type(value, self._declared.get(number, value.type))
        type_ = self.use(number)
        if self.variables is None and (sent := _as_sent(type_)) is not type_:
            cast = find_cast(sent, type_, CastLevel.EXPLICIT) or unreachable("a text can name any object")
            return Call(cast_function(cast), (ParameterValue(number, sent),))
        return ParameterValue(number, type_, self._declared.get(number))

    def infer(self, number: int, wanted: SqlType) -> SqlType:
        """Give the parameter a type if it has none. Returns its type."""
        return self._types.setdefault(number, wanted)

    def mark(self) -> Callable[[], None]:
        """A function that forgets what is inferred from now on."""
        types, casts = dict(self._types), len(self.casts)

        def forget() -> None:
            self._types = types
            del self.casts[casts:]

        return forget

    @contextmanager
    def attempt(self) -> Iterator[None]:
        """If the block raises, what it has inferred is forgotten."""
        forget = self.mark()
        try:
            yield
        except BaseException:
            forget()
            raise

    def types(self) -> tuple[SqlType, ...]:
        """The types of all parameters, from number 1."""
        return tuple(self._types.get(number, UNKNOWN) for number in range(1, self.count + 1))


def _as_sent(type_: SqlType) -> SqlType:
    """A client sends a `regclass` or the like as a text, which is looked up when the statement runs."""
    if (type_.element or type_) not in _REGISTERED:
        return type_
    return TEXT if type_.element is None else TEXT_ARRAY


def type_names(types: Iterable[SqlType]) -> tuple[str, ...]:
    """How a client declares these types. This is the inverse of `types_by_number`."""
    return tuple(
        str(each.domain.oid if each.domain else each.oid)
        if each.domain or is_user_defined(each.element or each)
        else each.name
        for each in types
    )


def types_by_number(names: Sequence[str | None], catalog: Catalog) -> dict[int, SqlType]:
    """The types with these names or oids, by parameter number. Those that are None or unknown are left out."""
    named = {
        name: _user_type(int(name), catalog) if name.isdecimal() else type_from_text(name)
        for name in dict.fromkeys(filter(None, names))
    }
    return {number: type_ for number, name in enumerate(names, 1) if name and (type_ := named[name]) is not None}


def _user_type(oid: int, catalog: Catalog) -> SqlType | None:
    """The whole type with this oid."""
    for own in (own for schema in catalog.schemas.values() for own in schema.types):
        if oid in (own.oid, own.array_oid):
            whole = whole_of(own.type, own if own.is_domain else None)
            return whole if oid == own.oid else array_of(whole)
    return None


def types_by_value(inferred: Sequence[SqlType], value_types: ValueTypes) -> dict[int, SqlType]:
    """The types of those values that cannot be converted to the inferred types, by the number of the parameter."""
    declared = {}
    for number, (wanted, python_type) in enumerate(zip(inferred, value_types, strict=True), 1):
        given = _type_of(python_type, number)
        if given in (None, TEXT, wanted) or wanted is UNKNOWN:
            continue
        if given is TEXT_ARRAY and wanted.element is not None:
            continue  # Its texts are converted to the wanted element type.
        if given is not None and find_cast(given, wanted, CastLevel.IMPLICIT) is None:
            declared[number] = given
    return declared


def known_value_types(value_types: ValueTypes) -> dict[int, SqlType]:
    """The types of the values, by the number of the parameter, except for NULL and texts, which fit any type."""
    given = ((number, _type_of(python_type, number)) for number, python_type in enumerate(value_types, 1))
    return {number: type_ for number, type_ in given if type_ is not None and type_ is not TEXT}


def check_count(wanted: int, given: int) -> None:
    """Check the number of values. Raises `ParameterCountError`."""
    if wanted != given:
        parameters = "1 parameter" if wanted == 1 else f"{wanted} parameters"
        values = "1 value was" if given == 1 else f"{given} values were"
        raise ParameterCountError(f"the statement has {parameters}, but {values} given")


Convert: TypeAlias = Callable[[Row, datetime | None], Row]
"""Takes the values, and the transaction's time for a text such as `now` or `tomorrow`. Without it, these fail."""
_TEXT_OR_NULL: Final = frozenset({str, type(None)})


def converter(types: Sequence[SqlType], value_types: ValueTypes) -> Convert:
    """A function that checks and converts NULLs and values of these Python types to the parameters' SQL types.

    It raises `NumericOutOfRangeError`, `CharacterNotInRepertoireError` or `InvalidTextRepresentationError`.
    """
    pairs = list(zip(types, value_types, strict=True))
    known = {pair: _step(*pair) for pair in dict.fromkeys(pairs)}
    times = {at: wanted for at, (wanted, given) in enumerate(pairs) if given is str and contains_times(wanted)}
    steps = [(at, step) for at, pair in enumerate(pairs) if (step := known[pair]) is not None and at not in times]

    def convert(values: Row, now: datetime | None) -> Row:
        converted = list(values)
        for at, step in steps:
            if (value := converted[at]) is not None:
                converted[at] = step(value)
        for at in times:
            if (value := converted[at]) is not None:
                converted[at] = parse_text(str(value), times[at], now)
        return tuple(converted)

    return convert if steps or times else lambda values, _: tuple(values)


def are_texts(value_types: Iterable[type]) -> bool:
    """Whether the values are texts or NULL. All of them share a plan, since they fit any type."""
    return _TEXT_OR_NULL.issuperset(value_types)


def from_texts(types: Sequence[SqlType], rows: Sequence[Row], now: datetime) -> list[Row]:
    """Convert many rows of texts and NULLs. This is faster than a `converter`, and raises the same errors."""
    columns = [
        parse_texts(texts, _as_sent(type_), now) for type_, texts in zip(types, zip(*rows, strict=True), strict=True)
    ]
    return list(zip(*columns, strict=True)) if types else [()] * len(rows)


def _step(wanted: SqlType, python_type: type) -> Callable[..., Value] | None:
    """A function from values of the Python type to the SQL type; None if they can be used as they are."""
    if python_type is str:
        return check_text if wanted in (TEXT, VARCHAR, UNKNOWN) else text_parser(_as_sent(wanted))
    if wanted in REGISTERED and python_type is not type(None):
        return str
    if wanted.element is not None and issubclass(python_type, tuple):
        read = _element_reader(wanted.element.base)
        return lambda array: change_elements(even(array), read)
    given = type_of_python(python_type)
    check: Callable[..., Value] | None
    check = check_bigint if python_type is WideInteger else in_utc if given is TIMESTAMPTZ else None
    cast = None if given is None else find_cast(given, wanted, CastLevel.IMPLICIT)
    if cast is None:
        return check
    convert = cast.convert
    return convert if check is None else lambda value: convert(check(value))


def _element_reader(wanted: SqlType) -> Callable[..., Value]:
    """Converts an element of any type to `wanted`."""
    steps: dict[type, Callable[..., Value]] = {}

    def read(value: Value) -> Value:
        (python_type,) = python_types((value,))
        if python_type not in steps:
            steps[python_type] = _step(wanted, python_type) or _unchanged
        return steps[python_type](value)

    return read


def _unchanged(value: Value) -> Value:
    return value


def _type_of(python_type: type, number: int) -> SqlType | None:
    """The SQL type of the value, or None for NULL. Raises `FeatureNotSupportedError` if there is no SQL type for it."""
    if python_type is type(None):
        return None
    found = type_of_python(python_type)
    if found is None:
        raise FeatureNotSupportedError(
            f"values of Python's type {python_type.__name__}, as ${number}, are not supported"
        )
    return found
