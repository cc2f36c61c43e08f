"""Chooses the routine for a call, by the same rules as for built-in functions (`functions.registry`).

Each routine with the name becomes a candidate whose parameters are in the order of the call's arguments. So names,
defaults, VARIADIC and polymorphic types are settled before the choice.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, Final, NoReturn

from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import (
    AmbiguousFunctionError,
    DatatypeMismatchError,
    FeatureNotSupportedError,
    InvalidSchemaNameError,
    SqlError,
    UndefinedFunctionError,
    WrongObjectTypeError,
)
from mynode.relation.catalog import Catalog
from mynode.relation.names import TEMPORARY, is_temporary, real_schema, search_path
from mynode.relation.routines import Parameter, Routine, TypeReference
from mynode.sql.binding.binder import Binder
from mynode.sql.binding.coercion import as_regtype, coerce, matching_type
from mynode.sql.binding.late import CALLED
from mynode.sql.binding.named_arguments import in_order
from mynode.sql.binding.names import current_catalog
from mynode.sql.binding.notes import current_notes
from mynode.sql.binding.parameters import ParameterTypes
from mynode.sql.binding.session_context import as_stored
from mynode.sql.binding.stored_expressions import default_binder
from mynode.sql.binding.typed_calls import TypedCalls
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.functions import ranges
from mynode.sql.functions.function import Function, Implementation
from mynode.sql.functions.registry import choose, is_aggregate, is_function, resolve_function, undefined_function
from mynode.sql.functions.windows import WINDOW_FUNCTIONS
from mynode.sql.plan.expressions import Call, Constant, Expression
from mynode.sql.routines.data_types import (
    ANY_ARRAYS,
    ANY_COMPATIBLES,
    ANY_RANGES,
    POLYMORPHIC,
    PSEUDO_TYPES,
    TRIGGER,
    DataType,
    referenced_type,
    row_of,
)
from mynode.sql.routines.inferred_volatility import with_inferred_volatility
from mynode.sql.routines.invocation import Instance
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse_stored_expression
from mynode.values.casts import CastLevel
from mynode.values.records import Record
from mynode.values.types import (
    NAME,
    RECORD,
    TEXT,
    TEXT_ARRAY,
    TEXTS,
    UNKNOWN,
    Category,
    Row,
    SqlType,
    Value,
    array_of,
    multirange_of,
    range_within,
)

_SYNTAX: Final = frozenset({"coalesce", "greatest", "least", "nullif", "grouping", "pg_typeof"})
_GIVE_NAMES: Final = ("current_user", "current_role", "session_user", "current_database", "current_catalog")
"""Elsewhere their results stay texts, because in a CASE or UNION, a `name` would cut the other values."""
_COMPATIBLE: Final = (*ANY_COMPATIBLES, 5078)


def named(schema: str | None, name: str, catalog: Catalog) -> list[Routine]:
    """The routines with this name in a schema, or on the search path in its order."""
    path = [each for each in search_path() if not is_temporary(each)] if schema is None else [real_schema(schema)]
    return [routine for each in dict.fromkeys(path) for routine in catalog.overloads(each, name)]


def candidates_for(node: ast.FunctionCall, catalog: Catalog) -> list[Routine]:
    """The routines that a call can mean, whatever its arguments are."""
    found = [] if node.is_built_in else named(node.schema, node.name, catalog)
    return [each for each in found if node.routine in (None, each.id)]


def is_visible(name: str, catalog: Catalog) -> bool:
    """Whether a call without a schema can mean a routine."""
    return bool(named(None, name, catalog)) and not (name in _SYNTAX or name in WINDOW_FUNCTIONS or is_aggregate(name))


def takes_row(name: str, catalog: Catalog) -> bool:
    """Whether a function with this name has the row of a table or view as its first parameter."""
    return any(each.signature and isinstance(each.signature[0], tuple) for each in named(None, name, catalog))


class Choice(Frozen):
    """A routine that can take the arguments of a call.

    Attributes:
        ordinals: for each argument, the ordinal of its parameter.
        gathers: whether the last arguments become the array of a VARIADIC parameter.
        types: the types of all parameters.
        result: None if a polymorphic type is unknown.
        element: what the polymorphic types stand for.
    """

    routine: Routine
    ordinals: Sequence[int]
    gathers: bool
    types: Sequence[DataType]
    result: DataType | None
    element: SqlType | None

    def wanted(self, ordinal: int) -> SqlType:
        """The type of an argument for this parameter."""
        type_ = self.types[ordinal].type
        return type_.element or type_ if self.gathers and self.routine.parameters[ordinal].mode == "v" else type_


def bound_arguments(node: ast.FunctionCall, binder: Binder, catalog: Catalog, kind: str) -> list[Expression]:
    """The arguments of a call, with the types that they have in PostgreSQL if a routine takes these."""
    arguments = [
        Constant(None, UNKNOWN) if kind == "procedure" and binder.is_for_output(each) else binder.bind(each)
        for each in node.arguments
    ]
    if (typed := list(map(_as_in_postgresql, arguments, node.arguments))) != arguments:
        with suppress(UndefinedFunctionError):
            return typed if chosen(node, [each.type for each in typed], catalog, kind) else arguments
    return arguments


def _as_in_postgresql(argument: Expression, written: ast.Expression) -> Expression:
    called = argument.function.name if isinstance(argument, Call) and argument.function.routine is None else None
    if called in _GIVE_NAMES and not isinstance(written, ast.Cast):
        return coerce(argument, NAME, CastLevel.IMPLICIT, ParameterTypes({}), 0) or argument
    return as_regtype(argument)


def bind_call(node: ast.FunctionCall, binder: Binder, calls: TypedCalls, *, in_from: bool) -> Call:
    """The call of a function, which can still turn out to be a built-in one. Raises `SqlError`."""
    catalog = current_catalog()
    if node.over is not None or node.within_group:
        raise WrongObjectTypeError(
            f"{node.name} is not a window function nor an aggregate function", position=node.position
        )
    arguments = bound_arguments(node, binder, catalog, "function")
    choice = chosen(node, [argument.type for argument in arguments], catalog, "function")
    if choice is None and node.variadic:
        return _spread(node, arguments, calls, catalog)
    if choice is None:
        ordered = in_order(node)
        bound = arguments if ordered is node else [binder.bind(argument) for argument in ordered.arguments]
        return calls.function(node.name, bound, [each.position for each in ordered.arguments], node.position)
    if choice.routine.result == TRIGGER:
        raise FeatureNotSupportedError("trigger functions can only be called as triggers", position=node.position)
    return call_of(choice, node, arguments, calls, catalog, in_from=in_from)


def _spread(node: ast.FunctionCall, arguments: Sequence[Expression], calls: TypedCalls, catalog: Catalog) -> Call:
    """`function(…, VARIADIC array)` for a built-in function. It gets the elements as its last arguments."""
    *leading, array = arguments
    if array.type is UNKNOWN and node.name.endswith(("_path", "_path_text")):
        array = calls.coerced(array, TEXT_ARRAY, CastLevel.IMPLICIT, node.position)
    if array.type.element is None:
        raise DatatypeMismatchError("VARIADIC argument must be an array", position=node.arguments[-1].position)
    sample = Constant(None, array.type.element.base)
    call = calls.function(node.name, [*leading, sample], (), node.position)
    plain = call.function
    if not plain.variadic or call.arguments[-1].type not in (sample.type, *TEXTS):
        raise undefined_function(node.name, [each.type for each in arguments], node.position)

    def spread(*values: Any) -> Value:
        if values[-1] is None and plain.name != "format":
            return None
        elements = values[-1] or ()
        while elements and isinstance(elements[0], tuple):
            elements = [element for part in with_pauses(elements) for element in part]
        return None if plain.strict and None in elements else plain.implementation(*values[:-1], *elements)

    parameters = (*plain.parameters_for(len(arguments))[:-1], array.type)
    new = replace(plain, parameters=parameters, implementation=spread, inline=None, variadic=False, nullable=True)
    return Call(catalog.derived.setdefault((_spread, plain, parameters), new), (*call.arguments[:-1], array))


def chosen(node: ast.FunctionCall, given: Sequence[SqlType], catalog: Catalog, kind: str) -> Choice | None:
    """The function or procedure for arguments of these types; None if the call is for a built-in function."""
    if node.schema not in (None, TEMPORARY, *catalog.schemas):
        raise InvalidSchemaNameError(f'schema "{node.schema}" does not exist', position=node.position)
    candidates: dict[Function, Choice] = {}
    for routine in candidates_for(node, catalog):
        if (choice := arranged(routine, node, given, catalog)) is not None:
            _add_candidate(candidates, choice)
    may_be_built_in = kind == "function" and is_function(node.name, node.schema)
    built_in = _built_in(node, given) if may_be_built_in else []
    best = choose([*built_in, *candidates], given, untyped_parameter=False)
    if may_be_built_in and (not best or best[0] in built_in):
        return None
    if not best and node.routine:  # A column has changed its type.
        return chosen(replace(node, routine=None), given, catalog, kind)
    if len(best) != 1:
        _refuse(node, given, kind, is_ambiguous=bool(best))
    choice = candidates[best[0]]
    if "aggregate" in (kind, choice.routine.kind) and choice.routine.kind != kind:
        raise WrongObjectTypeError(f"{_call_text(node, given)} is not a{'n' * (kind == 'aggregate')} {kind}")
    if choice.routine.kind != kind:
        what, hint = ("a", "procedure, use CALL") if kind == "function" else ("not a", "function, use SELECT")
        message = f"{_call_text(node, given)} is {what} procedure"
        raise WrongObjectTypeError(message, position=node.position, hint=f"To call a {hint}.")
    return choice


def _built_in(node: ast.FunctionCall, given: Sequence[SqlType]) -> list[Function]:
    try:
        return [] if node.names or node.variadic else [resolve_function(node.name, given, node.position)]
    except UndefinedFunctionError, AmbiguousFunctionError:
        return []


def _add_candidate(candidates: dict[Function, Choice], choice: Choice) -> None:
    """Of candidates with equal types, an earlier schema wins, and then one that needs no VARIADIC or polymorphism."""
    wanted = tuple(map(choice.wanted, choice.ordinals))
    for function, other in list(candidates.items()):
        if function.parameters == wanted:
            if other.routine.schema != choice.routine.schema or _vagueness(other) < _vagueness(choice):
                return
            if _vagueness(other) > _vagueness(choice):
                del candidates[function]
    candidates[Function(choice.routine.name, wanted, UNKNOWN, unreachable)] = choice


def _vagueness(choice: Choice) -> tuple[int, bool]:
    types = zip(choice.routine.parameters, choice.types, strict=True)
    return sum(each.type in POLYMORPHIC or type_.domain is not None for each, type_ in types), choice.gathers


def _call_text(node: ast.FunctionCall, given: Sequence[SqlType]) -> str:
    names = [*[""] * (len(given) - len(node.names)), *(f"{name} => " for name in node.names)]
    arguments = ", ".join(f"{name}{type_}" for name, type_ in zip(names, given, strict=True))
    return f"{node.schema}.{node.name}({arguments})" if node.schema else f"{node.name}({arguments})"


def _refuse(node: ast.FunctionCall, given: Sequence[SqlType], kind: str, *, is_ambiguous: bool) -> NoReturn:
    kind = "function" if kind == "aggregate" else kind
    call, casts = f"{kind} {_call_text(node, given)}", "You might need to add explicit type casts."
    if is_ambiguous:
        hint = f"Could not choose a best candidate {kind}. {casts}"
        raise AmbiguousFunctionError(f"{call} is not unique", position=node.position, hint=hint)
    hint = f"No {kind} matches the given name and argument types. {casts}"
    raise UndefinedFunctionError(f"{call} does not exist", position=node.position, hint=hint)


def arranged(routine: Routine, node: ast.FunctionCall, given: Sequence[SqlType], catalog: Catalog) -> Choice | None:
    """The routine as a candidate; None if the number or the names of the arguments do not fit."""
    parameters = routine.parameters
    open_ = [ordinal for ordinal, each in enumerate(parameters) if each.is_input or routine.kind == "procedure"]
    count = len(given) - len(node.names)
    gathers = bool(open_) and parameters[open_[-1]].mode == "v" and not node.variadic and count >= len(open_)
    if count > len(open_) and not gathers:
        return None
    ordinals = [open_[min(number, len(open_) - 1)] for number in range(count)]
    by_name = {parameters[ordinal].name: ordinal for ordinal in open_[count:]}
    for name in node.names:
        if name not in by_name:
            return None
        ordinals.append(by_name.pop(name))
    missing = [parameters[ordinal] for ordinal in open_ if ordinal not in ordinals]
    if any(parameter.default is None for parameter in missing):
        return None
    actual = [(parameters[ordinal], type_) for ordinal, type_ in zip(ordinals, given, strict=True)]
    actual += [(each, _default(each).type) for each in missing if each.type in POLYMORPHIC]
    elements = _polymorphic(actual, gathers=gathers)
    singles = {range_within(type_) for each, type_ in actual if each.type in ANY_RANGES and type_ is not UNKNOWN}
    if elements is None or len(singles) > 1:
        return None

    def type_of(reference: TypeReference) -> DataType | None:
        if reference not in POLYMORPHIC:
            return referenced_type(reference, catalog)
        if reference in ANY_RANGES:
            single = next(iter(singles), None)
            is_multi = "multi" in PSEUDO_TYPES[reference]
            return None if single is None else DataType(multirange_of(single) if is_multi else single)
        element = elements.get(reference in _COMPATIBLE)
        found = element and (array_of(element) if reference in ANY_ARRAYS else element)
        return None if found is None else DataType(found)

    known = [type_of(each.type) for each in parameters]
    for ordinal, type_ in zip(ordinals, given, strict=True):
        if parameters[ordinal].type == RECORD.oid and type_.fields:
            known[ordinal] = DataType(type_)
    types = [each or DataType(TEXT) for each in known]
    result = result_type(routine, types, type_of(routine.result)) if all(known) else None
    return Choice(routine, ordinals, gathers, types, result, next(iter(elements.values()), None))


def result_type(routine: Routine, types: Sequence[DataType], declared: DataType | None) -> DataType | None:
    """The type of a routine's value: a row of its outputs if it has several, or if it is a procedure."""
    outputs = [(each.name, type_) for each, type_ in zip(routine.parameters, types, strict=True) if each.is_output]
    if len(outputs) < (1 if routine.kind == "procedure" else 2):
        return declared
    names = [name or f"column{number}" for number, (name, _) in enumerate(outputs, 1)]
    return row_of(names, [type_ for _, type_ in outputs])


def _polymorphic(actual: Sequence[tuple[Parameter, SqlType]], *, gathers: bool) -> Mapping[bool, SqlType] | None:
    """What `anyelement` (False) and `anycompatible` (True) stand for; None if the arguments contradict each other."""
    found: dict[bool, SqlType] = {}
    for parameter, given in actual:
        if parameter.type not in POLYMORPHIC:
            continue
        type_ = given
        name, is_compatible = PSEUDO_TYPES[parameter.type], parameter.type in _COMPATIBLE
        if type_ is not UNKNOWN and parameter.type in ANY_ARRAYS and not (gathers and parameter.mode == "v"):
            if type_.element is None:
                return None
            type_ = type_.element.base
        elif type_ is not UNKNOWN and parameter.type in ANY_RANGES:
            single = range_within(type_)
            if single is None or single.subtype is None or type_.element or (single is type_) == ("multi" in name):
                return None
            type_ = single.subtype
        elif (name.endswith("nonarray") and type_.element) or (
            name == "anyenum" and type_.category is not Category.ENUM
        ):
            return None
        before = found.get(is_compatible, UNKNOWN)
        common = matching_type((before, type_))
        if common is None or (not is_compatible and UNKNOWN not in (before, type_) and before != type_):
            return None
        found[is_compatible] = common
    if found.get(True) is UNKNOWN:
        found[True] = TEXT
    return {family: type_ for family, type_ in found.items() if type_ is not UNKNOWN}


def _default(parameter: Parameter) -> Expression:
    try:
        with as_stored():
            return default_binder().bind(parse_stored_expression(parameter.default or "NULL"))
    except SqlError as error:
        error.position = None
        raise
    except RecursionError:  # CREATE OR REPLACE can make a default call its own function.
        raise DatatypeMismatchError(f'the default of parameter "{parameter.name}" refers to itself') from None


# --- the call ---------------------------------------------------------------------------------------------------------


def call_of(
    choice: Choice,
    node: ast.FunctionCall,
    arguments: Sequence[Expression],
    calls: TypedCalls,
    catalog: Catalog,
    *,
    in_from: bool,
) -> Call:
    """The call with one argument for each input of the routine."""
    routine, values = choice.routine, arguments_of(choice, node, arguments, calls, catalog)
    if (notes := current_notes()) is not None:
        notes.routines[id(node)] = routine
    else:  # The parts of its body must not enter the notes.
        routine = with_inferred_volatility(routine, choice.types, catalog)
    CALLED.get([]).append((routine, node))
    key = (Instance, routine.id, routine.volatility, in_from, *[each.type for each in choice.types])
    if key not in catalog.derived:  # Equal calls must have the same function, for GROUP BY.
        instance = Instance(routine, choice.types, choice.result or unreachable("checked with the arguments"))
        function = catalog.derived[key] = _function(instance, in_from=in_from)
        if instance.may_be_inlined and (in_from or not routine.returns_set):
            catalog.derived[Instance, function] = instance
    return Call(catalog.derived[key], tuple(values))


def arguments_of(
    choice: Choice, node: ast.FunctionCall, arguments: Sequence[Expression], calls: TypedCalls, catalog: Catalog
) -> list[Expression]:
    """One value for each input of the routine."""
    if choice.result is None:
        raise DatatypeMismatchError(
            "could not determine polymorphic type because input has type unknown", position=node.position
        )
    if catalog.is_sandbox and any(isinstance(each, tuple) for each in choice.routine.types):
        raise FeatureNotSupportedError(
            f"an index cannot call {choice.routine.name}(), which takes or returns the row of a table",
            hint="Use single values or a composite type instead.",
        )
    values: list[Expression] = []
    for ordinal, parameter in enumerate(choice.routine.parameters):
        given = [
            calls.coerced(argument, choice.wanted(ordinal), CastLevel.IMPLICIT, written.position)
            for argument, written, target in zip(arguments, node.arguments, choice.ordinals, strict=True)
            if target == ordinal
        ]
        type_ = choice.types[ordinal].type
        if choice.gathers and parameter.mode == "v":
            values.append(Call(_array_function(type_, catalog), tuple(given)))
        elif parameter.is_input:
            values.append(given[0] if given else calls.coerced(_default(parameter), type_, CastLevel.ASSIGNMENT, 0))
    return values


def _array_function(type_: SqlType, catalog: Catalog) -> Function:
    new = Function("array", (type_.element or type_,), type_, lambda *values: values, strict=False, variadic=True)
    found: Function = catalog.derived.setdefault((_array_function, type_), new)
    return found


def _function(instance: Instance, *, in_from: bool) -> Function:
    routine, result = instance.routine, instance.result.type
    function = Function(
        routine.name,
        tuple(each.type for each in instance.inputs),
        result,
        instance.call,
        strict=routine.is_strict,
        nullable=True,
        takes_context=True,
        volatile=routine.volatility == "v",
        routine=routine,
    )
    if routine.is_constructor:
        function = replace(function, implementation=_constructor(result), takes_context=False)
        function = replace(function, strict=result.multirange is None)
    outputs = routine.outputs
    column = outputs[0].name if in_from and len(outputs) == 1 and outputs[0].name else routine.name
    if routine.returns_set:
        return replace(function, columns=((column, result),), rows=instance.rows)
    if not in_from:
        return function

    call = (lambda _, *values: function.implementation(*values)) if routine.is_constructor else instance.call

    def one_row(context: ExecutionContext, *arguments: Value) -> Row:
        return (None if routine.is_strict and None in arguments else call(context, *arguments),)

    return replace(function, strict=False, takes_context=True, columns=((column, result),), rows=one_row)


def _constructor(type_: SqlType) -> Implementation:
    """What makes a value of a range type from its bounds, or of a multirange type from an array of ranges."""
    if type_.multirange is not None:
        return partial(ranges.constructed, type_)
    return lambda parts=(): ranges.collected(*parts)


def with_columns(call: Call, columns: Sequence[tuple[str, SqlType]]) -> Call:
    """The call of a function that returns `record`, for the columns of `AS (name type, ...)`."""
    wanted = row_of([name for name, _ in columns], [DataType(type_) for _, type_ in columns])
    function = call.function
    rows = function.rows or unreachable("in FROM, a routine returns rows")

    def converted(context: ExecutionContext, *arguments: Value) -> Iterator[Value]:
        for row in rows(context, *arguments):
            if isinstance(row, Record) and len(row.values) != len(columns):
                raise DatatypeMismatchError("function return row and query-specified return row do not match")
            yield wanted.convert(row, RECORD, context)

    typed = replace(function, result=wanted.type, columns=((function.name, wanted.type),), rows=converted)
    return replace(call, function=typed)
