"""A routine as a plan calls it. Binding needs only its types; the engine provides the code at the first call."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Final, Protocol, runtime_checkable

from mynode.base.invariant import unreachable
from mynode.base.sql_errors import InvalidFunctionDefinitionError
from mynode.relation.keys import routine_record_key
from mynode.relation.roles import EXECUTE, FIRST_IDENTITY, identity
from mynode.relation.routines import Routine
from mynode.sql.analysis.routines.data_types import TRIGGER, DataType
from mynode.sql.analysis.routines.set_clauses import are_fixed_path
from mynode.sql.catalog.privileges import Need, current_role, denied, has_privilege
from mynode.sql.runtime.activation import Activation
from mynode.sql.runtime.context import ExecutionContext
from mynode.values.casts import CastLevel, find_cast
from mynode.values.types import RECORD, TEXT, VOID, Row, SqlType, Value

_NO_ROWS: Final = "Function's final statement must be SELECT or INSERT/UPDATE/DELETE RETURNING."


class Callee(Protocol):
    """What runs a routine; see `routines.invocation.Instance`."""

    def invoke(
        self, context: ExecutionContext, arguments: Row, tables: Mapping[str, tuple[Value, SqlType]] | None = None
    ) -> Value:
        """Run the routine. A trigger passes its variables as `arguments`, and its transition tables."""

    def rows(self, context: ExecutionContext, *arguments: Value) -> Iterator[Value]:
        """The values of a routine that returns a set."""


@runtime_checkable
class RoutineCaller(Protocol):
    """The engine, as a statement sees it that calls routines."""

    def callee(self, typed: TypedRoutine) -> Callee:
        """What runs this routine."""


class TypedRoutine:
    """A routine for arguments of known types.

    Attributes:
        parameters: the types of all parameters, also those that are only outputs; or of a trigger's variables.
        inputs: the types of its arguments.
        result: the type of its value, or of each of its rows. With several outputs, it is a row of them.
    """

    __slots__ = ("_callee", "inputs", "parameters", "result", "routine")

    def __init__(self, routine: Routine, parameters: Sequence[DataType], result: DataType) -> None:
        self.routine = routine
        self.parameters = parameters
        self.inputs = [type_ for type_, each in zip(parameters, routine.parameters, strict=False) if each.is_input]
        self.result = result
        self._callee: Callee | None = None

    def callee(self, context: ExecutionContext) -> Callee:
        """What runs it. The engine makes that for the first call."""
        if self._callee is None:
            engine = context.services()
            caller = engine if isinstance(engine, RoutineCaller) else unreachable("an engine can call routines")
            self._callee = caller.callee(self)
        return self._callee

    def call(self, context: ExecutionContext, *arguments: Value) -> Value:
        """The routine's value for the values of its inputs."""
        return (self._callee or self.callee(context)).invoke(context, arguments)

    def rows(self, context: ExecutionContext, *arguments: Value) -> Iterator[Value]:
        """The values of a routine that returns a set."""
        return self.callee(context).rows(context, *arguments)

    @property
    def may_be_inlined(self) -> bool:
        """Whether its definition lets a statement use its body instead of a call; see `optimizer.inlining`."""
        routine = self.routine
        is_plain = routine.language == "sql" and routine.volatility != "v" and not routine.is_definer
        has_checks = self.result.type is VOID or any(each.domain for each in self.inputs)
        return is_plain and not has_checks and are_fixed_path(routine.settings)

    def is_whole(self, types: Sequence[SqlType]) -> bool:
        """Whether the only column is the result, rather than the columns being its entries. Raises for other types."""
        wanted = self.result
        if not types:
            raise self.mismatch()
        if not wanted.fields and wanted.type is not RECORD:
            if len(types) > 1:
                raise self.mismatch("Final statement must return exactly one column.")
            if not _fits(types[0], wanted.type):
                raise self.mismatch(f"Actual return type is {types[0]}.")
            return True
        if len(types) == 1 and (types[0].base is RECORD or (types[0].fields and _fits(types[0], wanted.type))):
            return True
        if wanted.fields and len(types) != len(wanted.fields):
            raise self.mismatch(
                f"Final statement returns too {'many' if len(types) > len(wanted.fields) else 'few'} columns."
            )
        for number, (given, field) in enumerate(zip(types, wanted.fields, strict=False), 1):
            if not _fits(given, field.type):
                raise self.mismatch(f"Final statement returns {given} instead of {field.type} at column {number}.")
        return False

    def mismatch(self, detail: str = _NO_ROWS) -> InvalidFunctionDefinitionError:
        """The error for a body in SQL whose last statement does not fit the result."""
        message = f"return type mismatch in function declared to return {self.result.type}"
        return InvalidFunctionDefinitionError(message, detail=detail)


def _fits(given: SqlType, wanted: SqlType) -> bool:
    """Whether a column can be returned as this type. Text may be a constant or NULL that had no type."""
    return given.base in (wanted, TEXT) or find_cast(given.base, wanted, CastLevel.ASSIGNMENT) is not None


def check_allowed(routine: Routine, context: ExecutionContext, activation: Activation) -> None:
    """Check EXECUTE, which a trigger needed when it was created. A concurrent change of the routine conflicts."""
    context.transaction.get(routine_record_key(routine.id, context.transaction.database))
    if identity() is not FIRST_IDENTITY and routine.result != TRIGGER:
        catalog = context.unrecorded_catalog()
        if not has_privilege(catalog, role := current_role(catalog), routine, EXECUTE):
            raise denied(routine, EXECUTE)
        if catalog.hindsight is not None:
            catalog.hindsight.check(Need(routine, EXECUTE), role)
    activation.allowed.add((routine.id, identity().role))
