"""One call of a PL/pgSQL routine: its variables, and assignments to them."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any, Final

from mynode.base.errors import MyNodeError
from mynode.base.invariant import unreachable
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import DatatypeMismatchError, NullValueNotAllowedError
from mynode.relation.routines import Routine
from mynode.sql.analysis.routines.data_types import (
    TRIGGER,
    DataType,
    array_type,
    field_types,
    kept_type,
    record_type,
    written_type,
)
from mynode.sql.analysis.routines.embedded_sql import Sql, check_field
from mynode.sql.builtins.arrays import append, with_element
from mynode.sql.catalog.names import use_types
from mynode.sql.routines.frames import Frame
from mynode.sql.routines.plpgsql import extra_checks, nodes
from mynode.sql.routines.plpgsql.parts import PartAssignment
from mynode.sql.routines.segments import Rest, Suspension
from mynode.sql.runtime.spool import Spool
from mynode.sql.syntax import ast
from mynode.sql.syntax.ast import WrittenType
from mynode.values.arrays import Array, Expanded
from mynode.values.casts import CastLevel, find_cast
from mynode.values.records import Record
from mynode.values.types import (
    BOOLEAN,
    INTEGER,
    RECORD,
    TEXT,
    Row,
    SqlType,
    Value,
    collated,
    is_collatable,
)
lazy from mynode.sql.catalog import collations

if TYPE_CHECKING:
    from mynode.sql.routines.invocation import Instance
    from mynode.sql.routines.plpgsql.compiler import CompiledBody

type Step = Callable[[BodyFrame, list[Any]], Any]
"""See `steps`. It takes a frame and its `values`."""

_COPIES_BEFORE_EXPANDING: Final = 16
"""Expanding an array takes about as long as so many changes that copy it."""

AS_BOOLEAN = DataType(BOOLEAN)
AS_INTEGER = DataType(INTEGER)
AS_TEXT = DataType(TEXT)
_AS_RECORD = DataType(RECORD)


class Layout:
    """The variables with which each call of a routine begins, for these types of its parameters.

    Attributes:
        inputs: the slots of the arguments.
        in_domains: those of them whose constraints must be checked.
        collation: that of the call. Variables have it, too, unless they declare another.
    """

    __slots__ = ("body", "collation", "declared", "in_domains", "inputs", "outputs", "program", "types", "values")

    def __init__(self, body: CompiledBody, routine: Routine, parameters: Sequence[DataType]) -> None:
        self.body, self.program = body, (program := body.program)
        self.declared = [*parameters, *[_AS_RECORD] * (len(program.variables) - len(parameters))]
        self.values: list[Value] = [None] * len(program.variables)
        self.declared[program.found], self.values[program.found] = AS_BOOLEAN, False
        for slot, variable in enumerate(program.variables):
            if isinstance(variable.type, DataType):
                self.declared[slot] = variable.type
        self.types = [each.seen for each in self.declared]
        is_trigger = routine.result == TRIGGER
        self.inputs = [slot for slot in range(len(parameters)) if is_trigger or routine.parameters[slot].is_input]
        self.outputs = [slot for slot, parameter in enumerate(routine.parameters) if parameter.is_output]
        self.collation = next(filter(None, (parameters[slot].seen.collation for slot in self.inputs)), None)
        self.in_domains = [slot for slot in self.inputs if parameters[slot].domain is not None]


class BodyFrame(Frame):
    """The frame of a PL/pgSQL routine. It keeps the values true to the declared types of their variables.

    Attributes:
        declared, steps: the types of the variables, and the steps that were bound for them. The calls that have run all
            their declarations with one `Known` share these lists. Any other call has its own.
        results: takes a row for each value of a routine that returns a set.
        value: that of RETURN.
        handled: the error whose handler is running.
        resumed_loops: what is left of `Rest.loops`.

    Invariant: a variable that is `Expanded` shares it with nothing. It becomes a tuple again before it is used whole.
    """

    __slots__ = (
        "_copies", "_last_row", "declared", "handled", "layout", "results", "resumed_call", "resumed_loops",
        "row_count", "steps", "value",
    )  # fmt: skip

    value: Value
    resumed_loops: list[object]
    resumed_call: tuple[Instance, Rest] | None

    def begin(
        self,
        layout: Layout,
        arguments: Row | Rest,
        tables: Mapping[str, tuple[Value, SqlType]] | None,
        results: Spool[Row] | None,
    ) -> None:
        """Give the parameters their values, or all variables those that they had when the routine was suspended."""
        known = self.enter()
        if not known.declared:
            known.declared, known.steps = layout.declared.copy(), layout.body.unbound.copy()
        self.declared: list[DataType] = known.declared
        self.steps: list[Step] = known.steps
        self.layout, self.results, self.row_count = layout, results, 0
        self.handled: MyNodeError | None = None
        self._copies: dict[int, int] | None = None
        """How often a change has copied each array."""
        self._last_row: tuple[Sequence[str], Sequence[SqlType], SqlType] | None = None
        """The names and types of the last whole row that was assigned, and its type. A loop repeats them."""
        if not isinstance(arguments, tuple):
            self.values, self.types = list(arguments.values), list(arguments.types)
            self.declared, self.steps = list(arguments.declared), layout.body.unbound.copy()
            self.resumed_loops, self.resumed_call = list(arguments.loops), arguments.called
            return
        values, inputs = layout.values.copy(), layout.inputs
        self.values, self.types = values, layout.types.copy()
        if not inputs or inputs[-1] == len(inputs) - 1:
            values[: len(inputs)] = arguments
        else:
            for slot, value in zip(inputs, arguments, strict=True):
                values[slot] = value
        for slot in layout.in_domains:
            values[slot] = self.declared[slot].convert(values[slot], self.types[slot], self.context)
            self.follow()
        if tables:
            self.tables = {name: slot for slot, name in enumerate(tables, len(values))}
            values += [rows for rows, _ in tables.values()]
            self.types += [type_ for _, type_ in tables.values()]

    def saved(self, suspension: Suspension) -> Rest:
        """What `begin` needs to go on."""
        values = tuple(map(self._whole, range(len(self.values))))
        loops, types, declared = tuple(suspension.loops), tuple(self.types), tuple(self.declared)
        return Rest(suspension.at, loops, suspension.called, values, types, declared)

    def _forget(self) -> None:
        self.declared, self.steps = self.declared.copy(), self.layout.body.unbound.copy()

    @property
    def variables(self) -> Sequence[nodes.Variable]:
        """The declarations, by slot."""
        return self.layout.program.variables

    def set_found(self, found: bool) -> None:
        """Set FOUND."""
        self.values[self.layout.program.found] = found

    def hold(self, slot: int, value: Value, type_: SqlType) -> None:
        """Keep the operand of a CASE. Like any variable, it has the collation of the call."""
        collation = self.layout.collation
        self.values[slot] = value
        self.types[slot] = collated(type_, collation) if collation and is_collatable(type_) else type_

    def declaration(self, slot: int) -> Step:
        """Look up the type of a variable. Returns the step that declares it, without its default."""
        self._follow_now()
        variable, context = self.variables[slot], self.context
        if isinstance(variable.type, tuple):
            other, fields, is_array = variable.type
            type_ = self.declared[other]
            for field in fields:
                check_field(self.variables[other].name, type_.type, field)
                type_ = type_.fields[type_.names.index(field)]
            type_ = array_type(type_, context.unrecorded_catalog()) if is_array else type_
        else:
            written = variable.type if isinstance(variable.type, WrittenType) else unreachable("it is declared")
            type_ = written_type(written, context.unrecorded_catalog())
            type_ = type_.collated(self.layout.collation) if isinstance(written, ast.TypeName) else type_
        if variable.collation is not None:
            use_types(context.unrecorded_catalog())
            declared = collations.collated_as(type_.declared, variable.collation)
            type_ = kept_type(declared, context) if type_.domain is None else DataType(declared, type_.domain)
        before = self.declared[slot]
        if before is not _AS_RECORD and (before.seen, before.whole) != (type_.seen, type_.whole):
            self._forget()
        self.declared[slot], seen = type_, type_.seen

        def declare(frame: BodyFrame, values: list[Any]) -> None:
            values[slot], frame.types[slot] = None, seen

        return declare if type_.domain is None or variable.default is not None else partial(_checked, declare, slot)

    # --- results ------------------------------------------------------------------------------------------------------

    def outputs(self) -> Value:
        """The routine's value, if it has output parameters."""
        slots = self.layout.outputs
        if len(slots) == 1 and self.instance.routine.kind == "function":
            only: Value = self._whole(slots[0])
            return only
        return Record(self.instance.result.names, tuple(map(self._whole, slots)))

    def as_result(self, value: Value, type_: SqlType) -> Value:
        """The routine's value for that of RETURN or RETURN NEXT."""
        wanted = self.instance.result
        if value is not None and (wanted.fields or wanted.type is RECORD):
            if not isinstance(value, Record):
                raise DatatypeMismatchError("cannot return non-composite value from function returning composite type")
            if type_ is not wanted.type and wanted.fields:
                self.check_structure(
                    field_types(value, type_), "returned record type does not match expected record type"
                )
        return wanted.convert(value, type_, self.context)

    def check_structure(self, types: Sequence[SqlType], message: str) -> None:
        """Raises `DatatypeMismatchError` unless a row with these types can be the routine's value."""
        wanted = self.instance.result.fields or [self.instance.result]
        if len(types) != len(wanted):
            detail = f"Number of returned columns ({len(types)}) does not match expected column count ({len(wanted)})."
            raise DatatypeMismatchError(message, detail=detail)
        for number, (given, field) in enumerate(zip((each.base for each in types), wanted, strict=True), 1):
            if given not in (field.type, TEXT) and find_cast(given, field.type, CastLevel.ASSIGNMENT) is None:
                detail = f"Returned type {given} does not match expected type {field.type} in column {number}."
                raise DatatypeMismatchError(message, detail=detail)

    # --- arrays -------------------------------------------------------------------------------------------------------

    def set_element(self, slot: int, subscript: int | None, value: Value) -> None:
        """`variable[subscript] := value`, for a value of the element's type."""
        array = self.values[slot]
        if subscript is None or not (type(array) is Expanded and array.put(subscript, value)):
            self._set_copy(slot, with_element(self._whole(slot), value, subscript))

    def append(self, slot: int, value: Value) -> None:
        """`variable := variable || value`."""
        array = self.values[slot]
        if not (type(array) is Expanded and array.put(array.first + len(array), value)):
            self._set_copy(slot, append(self._whole(slot), value))

    def _set_copy(self, slot: int, array: Array) -> None:
        pause_if_due()
        copies = self._copies = self._copies or {}
        copies[slot] = (copies.get(slot, 0) + 1) % _COPIES_BEFORE_EXPANDING
        self.values[slot] = array if copies[slot] else Expanded(array)

    def _whole(self, slot: int) -> Any:
        if type(value := self.values[slot]) is Expanded:
            value = self.values[slot] = value.as_array()
        return value

    def _parameters(self, sql: Sql) -> Row:
        if self._copies is None:
            return tuple(self.values)
        values = self.values.copy()
        for slot in self._copies:
            values[slot] = self._whole(slot) if slot in sql.mentioned else None
        return tuple(values)

    # --- assignments of any kind --------------------------------------------------------------------------------------

    def assign(self, target: nodes.Target, value: Value, type_: SqlType) -> None:
        """Assign a value of this type."""
        slot = target.slot
        declared = self.declared[slot]
        if type_ is declared.exact and value is not None and not target.steps:
            self.values[slot] = value
            return
        if target.steps:
            whole = kept_type(self.types[slot], self.context) if declared.type is RECORD else declared
            name = self.variables[slot].name
            self.values[slot] = PartAssignment(self, name, value, type_).changed(self._whole(slot), whole, target.steps)
            return
        if declared.type is RECORD and isinstance(value, Record):
            self.types[slot] = type_ if type_.fields else record_type(value.names, field_types(value, type_))
        elif declared.type is RECORD and type_.fields:
            self.types[slot] = type_
        value = declared.convert(value, type_, self.context)
        if value is None and self.variables[slot].not_null:
            raise self.null_refused(slot)
        self.values[slot] = value

    def null_refused(self, slot: int) -> NullValueNotAllowedError:
        """The error for a variable with NOT NULL."""
        name = self.variables[slot].name
        return NullValueNotAllowedError(f'null value cannot be assigned to variable "{name}" declared NOT NULL')

    def assign_row(
        self, targets: Sequence[nodes.Target], row: Row | None, names: Sequence[str], types: Sequence[SqlType]
    ) -> None:
        """Assign a row to one variable that holds rows, or its columns to several. No row means NULLs."""
        is_whole, first = len(targets) == 1 and self.holds_rows(targets[0]), self.declared[targets[0].slot]
        width = len(first.fields or types) if is_whole else len(targets)
        if row is not None and len(row) != width:
            error = DatatypeMismatchError("number of source and target fields in assignment does not match")
            extra_checks.report("strict_multi_assignment", error, self.context)
        row = (None,) * len(types) if row is None else row
        if not is_whole:
            for ordinal, target in enumerate(targets):
                self.assign(target, *((row[ordinal], types[ordinal]) if ordinal < len(row) else (None, TEXT)))
        elif first.fields and first.domain is None:
            self.values[targets[0].slot] = first.row(row, types, self.context)
        else:
            self.assign(targets[0], Record(tuple(names), row), self._type_of_rows(names, types))

    def _type_of_rows(self, names: Sequence[str], types: Sequence[SqlType]) -> SqlType:
        if (last := self._last_row) is None or last[0] is not names or last[1] is not types:
            last = self._last_row = names, types, record_type(names, types)
        return last[2]

    def row_setter(
        self, targets: Sequence[nodes.Target], names: Sequence[str], types: Sequence[SqlType]
    ) -> Callable[[Row], None] | None:
        """`assign_row` for many rows, if the types show that it neither converts nor refuses any."""
        values, slots, first = self.values, [target.slot for target in targets], self.declared[targets[0].slot]
        if len(targets) > 1 or not self.holds_rows(targets[0]):
            if len(targets) != len(types) or not all(map(self.takes_as_is, targets, types)):
                return None

            def set_each(row: Row) -> None:
                for slot, value in zip(slots, row, strict=True):
                    values[slot] = value

            return set_each
        if first.type is RECORD:
            slot, fields, type_ = slots[0], tuple(names), self._type_of_rows(names, types)
        elif first.domain is None and [each.exact for each in first.fields] == list(types):
            slot, fields, type_ = slots[0], first.names, first.seen
        else:
            return None

        def set_whole(row: Row) -> None:
            values[slot], self.types[slot] = Record(fields, row), type_

        return set_whole if fields else None

    def takes_as_is(self, target: nodes.Target, type_: SqlType) -> bool:
        """Whether the target is a variable that takes all values of this type unchanged, also NULL."""
        return (
            not target.steps and type_ is self.declared[target.slot].exact and not self.variables[target.slot].not_null
        )

    def holds_rows(self, target: nodes.Target) -> bool:
        """Whether the target is a whole variable of a row type or of the type `record`."""
        declared = self.declared[target.slot]
        return not target.steps and (bool(declared.fields) or declared.type is RECORD)


def _checked(declare: Step, slot: int, frame: BodyFrame, values: list[Any]) -> None:
    """Declare a variable whose domain may refuse NULL."""
    declare(frame, values)
    frame.assign(nodes.Target(slot), None, frame.declared[slot].type)
    frame.follow()
