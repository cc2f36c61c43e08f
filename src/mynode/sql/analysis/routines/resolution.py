"""Binds the calls of users' functions, aggregates and operators.

The routines with the call's name in the schemas of the search path become candidates for `registry`, which chooses
among them and the built-in ones. The temporary schema has no candidates, unless the call names it.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any, Final, NoReturn

from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import (
    DatatypeMismatchError,
    FeatureNotSupportedError,
    InvalidSchemaNameError,
    UndefinedFunctionError,
    WrongObjectTypeError,
)
from mynode.relation.catalog import Catalog
from mynode.relation.definitions import Use
from mynode.relation.names import INTERNAL, TEMPORARY
from mynode.relation.routines import Parameter, Routine, TypeReference
from mynode.relation.schema import UserType
from mynode.sql.analysis.binding.binder import Binder
from mynode.sql.analysis.binding.bound_trees import bound
from mynode.sql.analysis.binding.coercion import as_regtype, coerce, matching_type
from mynode.sql.analysis.binding.collating import as_argument, unkeyed
from mynode.sql.analysis.binding.named_arguments import in_order
from mynode.sql.analysis.binding.notes import current_notes
from mynode.sql.analysis.binding.padding import padded
from mynode.sql.analysis.binding.parameters import ParameterTypes
from mynode.sql.analysis.binding.stored_expressions import default_binder
from mynode.sql.analysis.binding.typed_calls import TypedCalls
from mynode.sql.analysis.binding.whole_types import collation_of, returning, whole_type
from mynode.sql.analysis.routines.data_types import (
    TRIGGER,
    DataType,
    kept_type,
    referenced_type,
    restricting,
    restriction_of,
    row_of,
)
from mynode.sql.analysis.routines.inferred_volatility import with_inferred_volatility
from mynode.sql.analysis.routines.typed_routine import TypedRoutine
from mynode.sql.analysis.routines.visibility import searched
from mynode.sql.builtins import json_records, ranges
from mynode.sql.builtins.conversions import CAST_SYMBOL
from mynode.sql.builtins.function import Function, Implementation
from mynode.sql.builtins.overloads import Arguments, Candidate, Casts, best, placed, unhidden
from mynode.sql.builtins.polymorphism import POLYMORPHIC, infer, pseudo_type
from mynode.sql.builtins.registry import (
    ambiguous_call,
    call_text,
    missing_function,
    resolve_declaration,
    undefined_function,
    unfitting_call,
)
from mynode.sql.builtins.table import is_aggregate, is_function
from mynode.sql.catalog.derivation import implicit
from mynode.sql.catalog.names import current_catalog
from mynode.sql.catalog.older_rules import by_older_rules
from mynode.sql.catalog.session_context import pinned
from mynode.sql.catalog.statement_facts import current_facts
from mynode.sql.plan.expressions import Call, Constant, Expression
from mynode.sql.runtime.context import ExecutionContext
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.calls import listed_elements
from mynode.values.casts import CastLevel, find_cast
from mynode.values.records import Record
from mynode.values.types import (
    ANY,
    NAME,
    RECORD,
    TEXT,
    TEXT_ARRAY,
    TEXTS,
    UNKNOWN,
    VOID,
    Row,
    SqlType,
    Value,
    uncollated,
)

_GIVE_NAMES: Final = ("current_user", "current_role", "session_user", "current_database", "current_catalog")
"""Elsewhere their results stay texts, because in a CASE or UNION, a `name` would cut the other values."""


def named(schema: str | None, name: str, catalog: Catalog) -> list[Routine]:
    """The routines with this name in a schema, or on the search path in its order."""
    return [routine for each in searched(schema) for routine in catalog.overloads(each, name)]


def candidates_for(node: ast.FunctionCall, catalog: Catalog) -> list[Routine]:
    """The routines that a call can mean, whatever its arguments are."""
    found = [] if node.is_built_in else named(node.schema, node.name, catalog)
    return [each for each in found if node.routine in (None, each.id)]


def has_exact_match(node: ast.FunctionCall, arguments: Sequence[Expression]) -> bool:
    """Whether a routine takes the arguments of the call with just the types that they have."""
    catalog, given = current_catalog(), Arguments(tuple(map(_uncollated, argument_types(arguments))), (), False)
    choices = (arranged(each, given, catalog) for each in candidates_for(node, catalog))
    return any(each is not None and tuple(each.candidate().types) == given.types for each in choices)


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
        return type_.element or type_ if self._is_gathered(ordinal) else type_

    def candidate(self, type_of: Callable[[int], SqlType] | None = None) -> Candidate[Choice]:
        """The routine for `overloads`, with its declared types or with those for each ordinal."""
        return Candidate(self, tuple(map(type_of or self._declared, self.ordinals)), self.routine.schema, self.gathers)

    def _declared(self, ordinal: int) -> SqlType:
        """Like `wanted`, but with a domain, and with a polymorphic type as it is declared."""
        reference, whole = self.routine.parameters[ordinal].type, self.types[ordinal].whole
        if isinstance(reference, int) and reference in POLYMORPHIC:
            return pseudo_type(reference, is_gathered=self._is_gathered(ordinal))
        if reference == RECORD.oid:
            return RECORD
        return _uncollated((whole.element or whole if self._is_gathered(ordinal) else whole).identity)

    def _is_gathered(self, ordinal: int) -> bool:
        return self.gathers and self.routine.parameters[ordinal].mode == "v"


def argument_types(arguments: Iterable[Expression]) -> list[SqlType]:
    """The types by which arguments choose a routine."""
    return [each.type if by_older_rules() else whole_type(each).identity for each in map(as_argument, arguments)]


def bound_arguments(node: ast.FunctionCall, binder: Binder, catalog: Catalog, kind: str) -> list[Expression]:
    """The arguments of a call, with the types that they have in PostgreSQL if a routine takes these."""
    arguments = [
        Constant(None, UNKNOWN)
        if kind == "procedure" and binder.is_for_output(each)
        else as_argument(binder.bind(each))
        for each in node.arguments
    ]
    if (typed := list(map(_as_in_postgresql, arguments, node.arguments))) != arguments:
        with suppress(UndefinedFunctionError):
            return typed if chosen(node, argument_types(typed), catalog, kind) else arguments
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
    choice = chosen(node, argument_types(arguments), catalog, "function")
    calls = calls.qualified(INTERNAL if node.is_built_in else node.schema)
    listed = listed_elements(node.arguments[-1]) if node.variadic else ()
    if choice is None and node.variadic and not listed:
        return _spread(node, arguments, calls, catalog)
    if choice is None:
        ordered = in_order(replace(node, arguments=(*node.arguments[:-1], *listed)) if listed else node)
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
    sample = Constant(None, array.type.element.base, whole_type(array).element)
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

    def spread_rows(*values: Any) -> Iterable[Value]:
        return plain.rows(*values[:-1], *(values[-1] or ())) if plain.rows else ()

    parameters = (*plain.parameters_for(len(arguments))[:-1], array.type)
    new = replace(plain, parameters=parameters, implementation=spread, inline=None, variadic=False, nullable=True)
    new = replace(new, rows=spread_rows) if plain.rows else new
    return Call(catalog.derived.setdefault((_spread, plain, parameters), new), (*call.arguments[:-1], array))


def kind_of_call(
    node: ast.FunctionCall, on_trial: Callable[[], Sequence[Expression]], *, has_rivals: bool
) -> str | None:
    """`function` if `bind_call` must bind the call, `aggregate` for a user's aggregate, and None for a built-in.

    Args:
        on_trial: binds the arguments, if their types are needed.
        has_rivals: whether `pg_catalog` has something of this name that is no ordinary function.
    """
    catalog, has_rivals = (
        current_catalog(),
        has_rivals and (node.schema is None or is_aggregate(node.name, node.schema)),
    )
    kinds = {each.aggregation is None for each in candidates_for(node, catalog)}
    if not has_rivals and False not in kinds:
        return "function"
    if not has_rivals and True not in kinds and not is_function(node.name):
        return "aggregate"
    choice = _best(node, argument_types(on_trial()), catalog, "function")
    if choice is not None:
        return "function" if choice.routine.aggregation is None else "aggregate"
    return None if has_rivals else "function"


def is_built_in_call(node: ast.FunctionCall, arguments: Sequence[Expression]) -> bool:
    """Whether no user's routine is chosen for these arguments."""
    return _best(node, argument_types(arguments), current_catalog(), "function") is None


def chosen(node: ast.FunctionCall, given: Sequence[SqlType], catalog: Catalog, kind: str) -> Choice | None:
    """The function, aggregate or procedure for arguments of these types; None if the call is for a built-in one."""
    if node.schema not in (None, TEMPORARY, *catalog.schemas):
        raise InvalidSchemaNameError(f'schema "{node.schema}" does not exist', position=node.position)
    choice = _best(node, given, catalog, kind)
    if choice is None and node.routine and pinned() is None:  # In an older text, a column has changed its type.
        return chosen(replace(node, routine=None), given, catalog, kind)
    if choice is None:
        is_known = is_function(node.name, node.schema) or is_aggregate(node.name, node.schema)
        return None if is_known and kind != "procedure" else _refuse(node, given, kind, is_ambiguous=False)
    if "aggregate" in (kind, choice.routine.kind) and choice.routine.kind != kind:
        raise WrongObjectTypeError(f"{_call_text(node, given)} is not a{'n' * (kind == 'aggregate')} {kind}")
    if choice.routine.kind != kind:
        what, hint = ("a", "procedure, use CALL") if kind == "function" else ("not a", "function, use SELECT")
        message = f"{_call_text(node, given)} is {what} procedure"
        raise WrongObjectTypeError(message, position=node.position, hint=f"To call a {hint}.")
    return choice


def _best(node: ast.FunctionCall, given: Sequence[SqlType], catalog: Catalog, kind: str) -> Choice | None:
    """The user's routine that fits best; None if a built-in one does, or none. Raises `AmbiguousFunctionError`."""
    own, arguments = candidates_for(node, catalog), Arguments(tuple(given), node.names, node.variadic)
    if by_older_rules() and node.schema is not None:
        found: Sequence[Choice | None] = _by_older_rules(own, arguments, catalog)
    else:
        path = searched(node.schema) if kind != "procedure" and node.routine is None else ()
        found = best_among(node.name, own, arguments, catalog, path)
    if not any(found):
        return None
    return found[0] if len(found) == 1 else _refuse(node, given, kind, is_ambiguous=True)


def best_among(
    name: str, own: Iterable[Routine], arguments: Arguments, catalog: Catalog, path: Sequence[str]
) -> list[Choice | None]:
    """`resolve_declaration` for these routines or operators, with the casts that users have defined."""
    candidates = [choice.candidate() for each in own if (choice := arranged(each, arguments, catalog))]
    arguments = arguments._replace(types=tuple(map(_uncollated, arguments.types)))
    return resolve_declaration(name, arguments, candidates, path, Casts(partial(_converts, catalog), matching_type))


def _uncollated(type_: SqlType) -> SqlType:
    return uncollated(type_).base if type_.domain is None else type_


def _converts(catalog: Catalog, given: SqlType, wanted: SqlType) -> bool:
    source, target = _uncollated(given), _uncollated(wanted)
    if source.origin and target.origin and source.origin != target.origin:
        return has_implicit_cast(source, target, catalog)
    is_built_in = source is target or find_cast(source, target, CastLevel.IMPLICIT) is not None
    return is_built_in or has_implicit_cast(source, target, catalog)


def is_pinned(routine: Routine) -> bool:
    """Whether an operator or a cast may be used. A stored definition sees only those that it used at first."""
    return (uses := pinned()) is None or Use(routine.oid) in uses


def has_implicit_cast(source: SqlType, target: SqlType, catalog: Catalog) -> bool:
    """Whether a user has defined such a cast."""
    casts = (each for each in catalog.of_kind("cast") if each.body == "i" and is_pinned(each))
    return any((source, target) == cast_types(each, catalog) for each in casts)


def cast_types(cast: Routine, catalog: Catalog) -> tuple[SqlType, SqlType]:
    """The source and the target of a cast. As in PostgreSQL, a cast of a domain applies to no value.

    PostgREST finds such casts in `pg_cast`, and calls their functions itself.
    """
    source, target = (referenced_type(each, catalog) for each in (cast.signature[0], cast.result))
    return (VOID, VOID) if source.domain or target.domain else (source.type, target.type)


def _by_older_rules(own: Sequence[Routine], arguments: Arguments, catalog: Catalog) -> list[Choice]:
    """Domains and polymorphic types counted as what they stand for. The call has the schema of its routine."""

    def vagueness(candidate: Candidate[Choice]) -> tuple[int, bool]:
        types = zip(candidate.target.routine.parameters, candidate.target.types, strict=True)
        return sum(each.type in POLYMORPHIC or type_.domain is not None for each, type_ in types), candidate.gathers

    candidates = (choice.candidate(choice.wanted) for each in own if (choice := arranged(each, arguments, catalog)))
    return [each.target for each in best(unhidden(candidates, vagueness), arguments)]


def _call_text(node: ast.FunctionCall, given: Sequence[SqlType]) -> str:
    return call_text(f"{node.schema}.{node.name}" if node.schema else node.name, given, node.names)


def _refuse(node: ast.FunctionCall, given: Sequence[SqlType], kind: str, *, is_ambiguous: bool) -> NoReturn:
    kind = "function" if kind == "aggregate" else kind
    if is_ambiguous:
        raise ambiguous_call(_call_text(node, given), node.position, kind)
    is_unknown = node.schema is None and not candidates_for(node, current_catalog())
    missing = missing_function(node.name, node.position) if is_unknown else None
    raise missing or unfitting_call(_call_text(node, given), node.position, kind)


def arranged(routine: Routine, arguments: Arguments, catalog: Catalog) -> Choice | None:
    """The routine with the types that it has in a call; None if the arguments cannot be its parameters."""
    parameters, given = routine.parameters, arguments.types
    if (placement := placed(parameters, arguments, with_outputs=routine.kind == "procedure")) is None:
        return None
    ordinals, missing, gathers = placement
    actual = [(parameters[ordinal], type_) for ordinal, type_ in zip(ordinals, given, strict=True)]
    actual += [(parameters[at], _default(parameters[at]).type) for at in missing if parameters[at].type in POLYMORPHIC]
    declared = [
        pseudo_type(each.type, is_gathered=gathers and each.mode == "v")
        if isinstance(each.type, int) and each.type in POLYMORPHIC
        else ANY
        for each, _ in actual
    ]
    if (inferred := infer(declared, [type_ for _, type_ in actual], matching_type)) is None:
        return None

    def type_of(reference: TypeReference) -> DataType | None:
        if not isinstance(reference, int) or reference not in POLYMORPHIC:
            return DataType(ANY) if reference == ANY.oid else referenced_type(reference, catalog)
        found = inferred.type_of(reference)
        if found is not None and found.domain is not None:
            return referenced_type(found.domain.oid, catalog)
        return None if found is None else DataType(found)

    known = [type_of(each.type) for each in parameters]
    for ordinal, type_ in zip(ordinals, given, strict=True):
        if parameters[ordinal].type == RECORD.oid and type_.fields:
            known[ordinal] = DataType(type_.base)
    types = [each or DataType(TEXT) for each in known]
    result = result_type(routine, types, type_of(routine.result)) if all(known) else None
    element = next((each.base for each in inferred.elements.values()), None)
    return Choice(routine, ordinals, gathers, types, result, element)


def result_type(routine: Routine, types: Sequence[DataType], declared: DataType | None) -> DataType | None:
    """The type of a routine's value: a row of its outputs if it has several, or if it is a procedure."""
    outputs = [(each.name, type_) for each, type_ in zip(routine.parameters, types, strict=True) if each.is_output]
    if len(outputs) < (1 if routine.kind == "procedure" else 2):
        return declared
    names = [name or f"column{number}" for number, (name, _) in enumerate(outputs, 1)]
    return row_of(names, [type_ for _, type_ in outputs])


def bind_default(parameter: Parameter, catalog: Catalog, node: ast.Expression) -> Expression:
    """The default of a parameter. Raises `SqlError`."""
    if parameter.type in POLYMORPHIC:
        return default_binder().bind(node)
    type_ = referenced_type(parameter.type, catalog).type
    return default_binder().of_type(node, type_, "DEFAULT", CastLevel.ASSIGNMENT)


def _default(parameter: Parameter) -> Expression:
    text = parameter.default or unreachable("it has a default")
    try:
        return bound(text, partial(bind_default, parameter, current_catalog()))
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
        notes.add_routine(node, routine)
    else:  # The parts of its body must not enter the notes.
        routine = with_inferred_volatility(routine, choice.types, catalog)
    current_facts().calls.append((routine, node))
    collation = implicit(collation_of(map(unkeyed, arguments)))
    collation = None if routine.bound_body else collation  # As in PostgreSQL, such a body has the default.
    key = (TypedRoutine, routine.id, routine.volatility, in_from, collation, *[each.whole for each in choice.types])
    if key not in catalog.derived:  # Equal calls must have the same function, for GROUP BY.
        types = [each.collated(collation) for each in choice.types]
        instance = TypedRoutine(routine, types, choice.result or unreachable("checked with the arguments"))
        function = catalog.derived[key] = _function(instance, in_from=in_from)
        if instance.may_be_inlined and (in_from or not routine.returns_set):
            catalog.derived[TypedRoutine, function] = instance
    return returning(Call(catalog.derived[key], tuple(values)), (choice.result or DataType(UNKNOWN)).whole)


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
            calls.coerced(padded(argument), choice.wanted(ordinal), CastLevel.IMPLICIT, written.position)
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


def _function(instance: TypedRoutine, *, in_from: bool) -> Function:
    routine, result = instance.routine, instance.result.type
    function = Function(
        f"routine {routine.id}",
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


def with_columns(call: Call, columns: Sequence[tuple[str, SqlType]], domains: Sequence[UserType | None]) -> Call:
    """The call of a function that returns `record`, for the columns of `AS (name type, ...)`."""
    wanted = row_of([name for name, _ in columns], list(map(DataType, [each for _, each in columns], domains)))
    function = call.function
    if function.routine is None:
        rows = json_records.with_columns(function.name, tuple(columns)).rows or unreachable("it returns rows")

        restrict = restriction_of(wanted.fields, current_catalog())

        def checked(context: ExecutionContext, *arguments: Value) -> Iterator[Value]:
            for row in rows(context, *arguments):
                record = Record(wanted.names, row if len(columns) > 1 and isinstance(row, tuple) else (row,))
                yield record if restrict is None else restrict(context, record)

        typed = replace(function, result=wanted.type, columns=((function.name, wanted.type),), rows=checked)
        return Call(replace(typed, takes_context=True), call.arguments, wanted.whole)
    rows = function.rows or unreachable("in FROM, a routine returns rows")

    def converted(context: ExecutionContext, *arguments: Value) -> Iterator[Value]:
        for row in rows(context, *arguments):
            if isinstance(row, Record) and len(row.values) != len(columns):
                raise DatatypeMismatchError("function return row and query-specified return row do not match")
            yield wanted.convert(row, RECORD, context)

    typed = replace(function, result=wanted.type, columns=((function.label, wanted.type),), rows=converted)
    return Call(typed, call.arguments, wanted.whole)


def with_rules_of_row(call: Call, base: SqlType) -> Call:
    """The call of `json_populate_record` or the like, whose rows obey the whole type of its argument `base`."""
    function, restrict = call.function, restricting(call.type, current_catalog())
    if base.domain is not None:
        restrict = _with_domain(restrict, base)
    if restrict is None or function.rows is None:
        return call if restrict is None else Call(restrict, (call,))
    rows = function.rows

    def restricted(context: ExecutionContext, *arguments: Value) -> Iterator[Value]:
        return (restrict.implementation(context, row) for row in rows(context, *arguments))

    return Call(replace(function, rows=restricted), call.arguments)


def _with_domain(restrict: Function | None, whole: SqlType) -> Function:
    def check(context: ExecutionContext, row: Value) -> Value:
        row = row if restrict is None else restrict.implementation(context, row)
        return kept_type(whole, context).convert(row, whole.base, context)

    return Function(f"{CAST_SYMBOL}{whole}", (whole.base,), whole.base, check, takes_context=True)
