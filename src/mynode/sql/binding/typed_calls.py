"""Chooses the function for each operator or call by the types of its operands, and casts them where necessary.

For example, `a + 1.5` with an INTEGER column `a` becomes `a::numeric + 1.5`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final

from mynode.base.sql_errors import (
    DatatypeMismatchError,
    FeatureNotSupportedError,
    SqlError,
    SqlSyntaxError,
    UndefinedFunctionError,
)
from mynode.relation.names import INTERNAL
from mynode.relation.routines import Routine
from mynode.relation.schema import NO_ID
from mynode.sql.binding.coercion import as_regtype, beside_regtypes, coerce, common_type
from mynode.sql.binding.late import CALLED, collations, routines, text_search
from mynode.sql.binding.names import current_catalog
from mynode.sql.binding.parameters import ParameterTypes
from mynode.sql.functions import json_oids
from mynode.sql.functions.function import Function
from mynode.sql.functions.large_objects import WITH_EFFECTS
from mynode.sql.functions.registry import resolve_function, resolve_operator
from mynode.sql.plan.expressions import Call, Constant, Expression, ParameterValue
from mynode.sql.syntax import ast
from mynode.values.casts import CastLevel
from mynode.values.text import parse_text
from mynode.values.types import (
    ANY,
    ANY_ARRAY,
    BIGINT,
    BIT,
    HSTORE,
    INTEGER,
    JSON,
    JSONB,
    JSONPATH,
    SEARCH_NAMES,
    TEXT,
    TEXT_ARRAY,
    TEXTS,
    TSQUERY,
    TSVECTOR,
    UNKNOWN,
    VARBIT,
    VOID,
    Category,
    SqlType,
)

_COMPARISONS: Final = ("=", "<>", "<", "<=", ">", ">=")
_CONCATENATED: Final = frozenset((BIT, VARBIT, JSONB, HSTORE, TSVECTOR, TSQUERY))
_AS_ROUTINE: Final = (
    Routine(id=NO_ID, schema=INTERNAL, name="", kind="function", parameters=(), result=VOID.oid),
    ast.FunctionCall("", (), False, False, None, (), 0),
)
"""Stands for the call of a built-in function that writes."""


class TypedCalls:
    """Binds the calls of one statement. Constants and parameters without a type get the one that the call requires.

    `positions` gives each operand's position in the text, for errors; 0 means unknown. All methods raise
    `UndefinedFunctionError`, `AmbiguousFunctionError` or `DatatypeMismatchError`.

    Attributes:
        collated: the results of COLLATE. Their collations override those of other operands.
    """

    __slots__ = ("_parameters", "collated")

    def __init__(self, parameters: ParameterTypes) -> None:
        self._parameters = parameters
        self.collated: list[Expression] = []

    def agreed(self, operands: Sequence[Expression]) -> Sequence[Expression]:
        """The operands of one operation, with the collation that COLLATE has given to any of them."""
        return collations.agreed(self, operands) if self.collated and has_collations(operands) else operands

    def operator(self, symbol: str, operands: Sequence[Expression], positions: Sequence[int], position: int) -> Call:
        """An operator with one or two operands. If one operand of `||` is text, the other one can have any type."""
        if (
            has_collations(operands)
            and has_collations(operands := self.agreed(operands))
            and symbol not in _COMPARISONS
        ):
            return collations.on_plain_texts(
                self, symbol, operands, lambda plain: self.operator(symbol, plain, positions, position)
            )
        types = [operand.type for operand in operands]
        if symbol == "||" and not _has_own_concatenation(types) and any(type_ in (*TEXTS, UNKNOWN) for type_ in types):
            operands = [self.coerced(operand, TEXT, CastLevel.ASSIGNMENT, position) for operand in operands]
        if symbol == "@@" and len(operands) == 2:
            operands = self._as_in_the_release(operands, (JSONB, JSONPATH), position)
        resolve = partial(
            resolve_operator, symbol, position=position, untyped_parameter=_has_untyped_parameter(operands)
        )
        function, operands = self._resolved(resolve, operands)
        return self.call_of(function, operands, positions)

    def function(self, name: str, arguments: Sequence[Expression], positions: Sequence[int], position: int) -> Call:
        """A call of a function by its name."""
        if has_collations(arguments) and has_collations(arguments := self.agreed(arguments)):
            return collations.on_plain_texts(
                self, name, arguments, lambda plain: self.function(name, plain, positions, position)
            )
        if name == "substring" and len(arguments) == 3:
            arguments = arguments[0], *self._as_in_the_release(arguments[1:], (INTEGER, INTEGER), position)
        resolve = partial(
            resolve_function, name, position=position, untyped_parameter=_has_untyped_parameter(arguments)
        )
        function, arguments = self._resolved(resolve, arguments)
        asks_session = function.takes_context and (not arguments or function.name == "current_setting")
        if (function.volatile or asks_session) and current_catalog().is_sandbox:
            raise FeatureNotSupportedError(f"a function in an index cannot call {name}(), whose result can change")
        if function.result in (JSON, JSONB):
            function = json_oids.for_function(function, tuple(each.type for each in arguments))
        call = self.call_of(function, arguments, positions)
        return text_search.with_objects(call) if arguments and function.parameters[0] in SEARCH_NAMES else call

    def _as_in_the_release(
        self, operands: Sequence[Expression], types: Sequence[SqlType], position: int
    ) -> Sequence[Expression]:
        """If no operand has a type, they get those of d7b95e6 if they can. PostgreSQL would take them as texts."""
        if any(each.type is not UNKNOWN for each in operands):
            return operands
        self._parameters.needs_literals |= _has_untyped_parameter(operands)
        pairs = list(zip(operands, types, strict=True))
        try:
            for operand, type_ in pairs:
                if isinstance(operand, Constant) and operand.value is not None:
                    parse_text(str(operand.value), type_)
        except SqlError:
            return operands
        return [self.coerced(operand, type_, CastLevel.IMPLICIT, position) for operand, type_ in pairs]

    def _resolved(
        self, resolve: Callable[[Sequence[SqlType]], Function], operands: Sequence[Expression]
    ) -> tuple[Function, Sequence[Expression]]:
        """The function for the operands, and these after the user-defined casts that it needs."""
        try:
            return resolve([operand.type for operand in operands]), operands
        except UndefinedFunctionError:
            if (typed := list(map(as_regtype, operands))) != list(operands):
                return self._resolved(resolve, typed)
            converted = current_catalog().of_kind("cast") and routines.with_implicit_casts(resolve, operands, self)
            if not converted:
                raise
        return resolve([operand.type for operand in converted]), converted

    def call_of(self, function: Function, operands: Sequence[Expression], positions: Sequence[int]) -> Call:
        """A call of a function that is already chosen. `positions` can be shorter than `operands`."""
        if function.volatile and function.name in WITH_EFFECTS:
            CALLED.get([]).append(_AS_ROUTINE)
        padded = [*positions, *[0] * (len(operands) - len(positions))]
        parameters = function.parameters_for(len(operands))
        return Call(
            function,
            tuple(
                self.coerced(operand, wanted, _level(operand, wanted), position)
                for operand, wanted, position in zip(operands, parameters, padded, strict=True)
            ),
        )

    def compared(
        self, symbol: str, left: Expression, right: Expression, position: int
    ) -> tuple[Expression, Expression, Function]:
        """Both operands of a comparison, cast to its types, and the function of the comparison."""
        left, right = self.agreed((left, right))
        function, (left, right) = self._resolved(partial(resolve_operator, symbol, position=position), (left, right))
        sides = [
            self.coerced(side, wanted, CastLevel.IMPLICIT, position)
            for side, wanted in zip((left, right), function.parameters, strict=True)
        ]
        return sides[0], sides[1], function

    def comparison(self, symbol: str, left: Expression, right: Expression, position: int) -> Call:
        """`left symbol right`, where the symbol is `=`, `<>`, `<`, `<=`, `>` or `>=`."""
        left, right, function = self.compared(symbol, left, right, position)
        return Call(function, (left, right))

    def same_type(
        self, operands: Sequence[Expression], positions: Sequence[int], construct: str, position: int
    ) -> tuple[tuple[Expression, ...], SqlType]:
        """The operands, cast to their common type, and this type. Errors name the `construct`, such as "CASE"."""
        if not operands:
            raise SqlSyntaxError(f"{construct} takes at least one argument", position=position)
        operands = beside_regtypes(self.agreed(operands))
        common = common_type([operand.type for operand in operands], construct, position)
        return tuple(
            self.coerced(operand, common, CastLevel.IMPLICIT, operand_position)
            for operand, operand_position in zip(operands, positions, strict=True)
        ), common

    def coerced(self, expression: Expression, wanted: SqlType, level: CastLevel, position: int) -> Expression:
        """The expression cast to a type. The cast exists if the function was chosen for this type, so this fails only
        for a parameter that already has another type.
        """
        if wanted is ANY or wanted is ANY_ARRAY:
            plain = TEXT if wanted is ANY else TEXT_ARRAY
            wanted = plain if expression.type is UNKNOWN else expression.type
        coerced = coerce(expression, wanted, level, self._parameters, position)
        if coerced is None:
            number = expression.number if isinstance(expression, ParameterValue) else 0
            raise DatatypeMismatchError(
                f"inconsistent types deduced for parameter ${number}", position=position or None
            )
        return coerced


def has_collations(operands: Iterable[Expression]) -> bool:
    """Whether any of them is a text with a collation other than "C"."""
    return any(operand.type.collation for operand in operands)


def _has_own_concatenation(types: Sequence[SqlType]) -> bool:
    """Whether `||` joins arrays, documents or the like, rather than texts."""
    known = set(types) - {UNKNOWN}
    return any(type_.category is Category.ARRAY for type_ in types) or (len(known) == 1 and known <= _CONCATENATED)


def _level(operand: Expression, wanted: SqlType) -> CastLevel:
    """Functions with an INTEGER parameter also accept a BIGINT, if its value fits."""
    return CastLevel.ASSIGNMENT if wanted is INTEGER and operand.type is BIGINT else CastLevel.IMPLICIT


def _has_untyped_parameter(expressions: Sequence[Expression]) -> bool:
    return any(isinstance(each, ParameterValue) and each.type is UNKNOWN for each in expressions)
