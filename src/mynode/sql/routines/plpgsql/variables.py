"""The variables of a running PL/pgSQL routine, and assignments to them and to their parts."""

from __future__ import annotations

from collections.abc import Sequence

from mynode.base.invariant import unreachable
from mynode.base.sql_errors import DatatypeMismatchError, NullValueNotAllowedError
from mynode.relation.routines import Routine
from mynode.sql.binding.names import use_types
from mynode.sql.functions.arrays import with_element
from mynode.sql.functions.json_path_changes import assigning
from mynode.sql.routines.data_types import TRIGGER, DataType, array_type, field_types, kept_type, record_type
from mynode.sql.routines.embedded_sql import Sql, check_field
from mynode.sql.routines.frames import Frame
from mynode.sql.routines.plpgsql import extra_checks, nodes
from mynode.sql.routines.segments import Rest
from mynode.sql.syntax import ast
from mynode.values.arrays import even, first_number
from mynode.values.records import Record
from mynode.values.types import (
    BOOLEAN,
    INTEGER,
    INTEGERS,
    JSONB,
    RECORD,
    TEXT,
    Row,
    SqlType,
    Value,
    collated,
    is_collatable,
)
lazy from mynode.sql.collations import api as collations

AS_BOOLEAN = DataType(BOOLEAN)
AS_INTEGER = DataType(INTEGER)
AS_TEXT = DataType(TEXT)
_AS_RECORD = DataType(RECORD)
_AS_JSONB = DataType(JSONB)


class Layout:
    """The variables with which each call of a routine begins, for these types of its parameters.

    Attributes:
        inputs: the slots of the arguments.
        in_domains: those of them whose constraints must be checked.
        collation: that of the call. Variables have it, too, unless they declare another.
    """

    __slots__ = ("collation", "declared", "in_domains", "inputs", "program", "types", "values")

    def __init__(self, program: nodes.Program, routine: Routine, parameters: Sequence[DataType]) -> None:
        self.program = program
        self.declared = [*parameters, *[_AS_RECORD] * (len(program.variables) - len(parameters))]
        self.values: list[Value] = [None] * len(program.variables)
        self.declared[program.found], self.values[program.found] = AS_BOOLEAN, False
        self.types = [each.seen for each in self.declared]
        is_trigger = routine.result == TRIGGER
        self.inputs = [slot for slot in range(len(parameters)) if is_trigger or routine.parameters[slot].is_input]
        self.collation = next(filter(None, (parameters[slot].seen.collation for slot in self.inputs)), None)
        self.in_domains = [slot for slot in self.inputs if parameters[slot].domain is not None]


class Variables:
    """Keeps the values in a frame true to the declared types of their variables."""

    __slots__ = ("_declared", "_frame", "_last_row", "_layout", "_variables")

    def __init__(self, frame: Frame, layout: Layout) -> None:
        self._frame = frame
        self._layout = layout
        self._variables = layout.program.variables
        self._declared = layout.declared.copy()
        self._last_row: tuple[Sequence[str], Sequence[SqlType], SqlType] | None = None
        """The names and types of the last whole row that was assigned, and its type. A loop repeats them."""
        frame.values, frame.types = layout.values.copy(), layout.types.copy()

    def begin(self, arguments: Row) -> None:
        """Give the parameters their values."""
        frame, inputs = self._frame, self._layout.inputs
        if not inputs or inputs[-1] == len(inputs) - 1:
            frame.values[: len(inputs)] = arguments
        else:
            for slot, value in zip(inputs, arguments, strict=True):
                frame.values[slot] = value
        for slot in self._layout.in_domains:
            frame.values[slot] = self._declared[slot].convert(frame.values[slot], frame.types[slot], frame.context)

    def define(self, slot: int, type_: DataType, value: Value = None) -> None:
        """Give a variable its type, and a value that has this type."""
        self._declared[slot], self._frame.values[slot], self._frame.types[slot] = type_, value, type_.seen

    def hold(self, slot: int, value: Value, type_: SqlType) -> None:
        """Keep the operand of a CASE. Like any variable, it has the collation of the call."""
        collation = self._layout.collation
        self._frame.values[slot] = value
        self._frame.types[slot] = collated(type_, collation) if collation and is_collatable(type_) else type_

    def saved(self, statements: nodes.Statements) -> Rest:
        """The variables for these statements, which are the rest of a suspended routine."""
        return Rest(statements, tuple(self._frame.values), tuple(self._frame.types), tuple(self._declared))

    def restore(self, rest: Rest) -> None:
        """The inverse of `saved`."""
        self._frame.values, self._frame.types, self._declared = list(rest.values), list(rest.types), list(rest.declared)

    def set(self, slot: int, value: Value) -> None:
        """Give a variable a value that has its type."""
        self._frame.values[slot] = value

    def declare(self, slot: int) -> None:
        """Run the declaration of a variable."""
        frame, variable = self._frame, self._variables[slot]
        if isinstance(variable.type, tuple):
            other, fields, is_array = variable.type
            type_ = self._declared[other]
            for field in fields:
                check_field(self._variables[other].name, type_.type, field)
                type_ = type_.fields[type_.names.index(field)]
            type_ = array_type(type_, frame.context.unrecorded_catalog()) if is_array else type_
        else:
            type_ = frame.declared_type(slot, variable.type or unreachable("it is declared"))
            type_ = type_.collated(self._layout.collation) if isinstance(variable.type, ast.TypeName) else type_
        if variable.collation is not None:
            use_types(frame.context.unrecorded_catalog())
            declared = collations.collated_as(type_.declared, variable.collation)
            type_ = kept_type(declared, frame.context) if type_.domain is None else DataType(declared, type_.domain)
        self.define(slot, type_)
        if variable.default is not None or type_.domain is not None:
            value = (None, type_.type) if variable.default is None else frame.evaluate(variable.default)
            self.assign(nodes.Target(slot), *value)

    def assign(self, target: nodes.Target, value: Value, type_: SqlType) -> None:
        """Assign a value of this type."""
        frame, slot = self._frame, target.slot
        declared = self._declared[slot]
        if type_ is declared.exact and value is not None and not target.steps:
            frame.values[slot] = value
            return
        if target.steps:
            whole = kept_type(frame.types[slot], frame.context) if declared.type is RECORD else declared
            name = self._variables[slot].name
            frame.values[slot] = self._with_part(frame.values[slot], whole, name, target.steps, value, type_)
            return
        if declared.type is RECORD and isinstance(value, Record):
            frame.types[slot] = type_ if type_.fields else record_type(value.names, field_types(value, type_))
        elif declared.type is RECORD and type_.fields:
            frame.types[slot] = type_
        value = declared.convert(value, type_, frame.context)
        if value is None and self._variables[slot].not_null:
            name = self._variables[slot].name
            raise NullValueNotAllowedError(f'null value cannot be assigned to variable "{name}" declared NOT NULL')
        frame.values[slot] = value

    def _with_part(
        self, old: Value, whole: DataType, name: str, steps: Sequence[str | Sql], value: Value, type_: SqlType
    ) -> Value:
        """`old` with the part that the steps lead to replaced."""
        frame = self._frame
        if not steps:
            return whole.convert(value, type_, frame.context)
        step, rest = steps[0], steps[1:]
        if isinstance(step, str):
            if step not in whole.names:
                check_field(name, whole.type, step)
            entries = list(old.values if isinstance(old, Record) else [None] * len(whole.fields))
            ordinal = whole.names.index(step)
            entries[ordinal] = self._with_part(entries[ordinal], whole.fields[ordinal], step, rest, value, type_)
            return whole.convert(Record(whole.names, tuple(entries)), whole.type, frame.context)
        if whole.type is JSONB and all(isinstance(each, Sql) for each in rest):
            keys = [frame.evaluate(each) for each in steps if isinstance(each, Sql)]
            path = [AS_TEXT.convert(*key, frame.context) for key in keys]
            assign = assigning(len(path), to_array=keys[0][1] in INTEGERS).implementation
            return assign(old, _AS_JSONB.convert(value, type_, frame.context), *path)
        if whole.declared.element is None:
            raise DatatypeMismatchError(f"cannot subscript type {whole.type} because it does not support subscripting")
        subscript = AS_INTEGER.convert(*frame.evaluate(step), frame.context)
        if not isinstance(subscript, int):
            raise NullValueNotAllowedError("array subscript in assignment must not be null")
        array = old if isinstance(old, tuple) else ()
        offset = subscript - first_number(array)
        before = array[offset] if 0 <= offset < len(array) else None
        if rest and isinstance(rest[0], Sql) and isinstance(before, tuple):
            inner = self._with_part(before, whole, name, rest, value, type_)
            return even((*array[:offset], inner, *array[offset + 1 :]))
        element = kept_type(whole.declared.element, frame.context)
        changed = with_element(array, self._with_part(before, element, name, rest, value, type_), subscript)
        return changed if whole.domain is None else whole.convert(changed, whole.type, frame.context)

    def assign_row(
        self, targets: Sequence[nodes.Target], row: Row | None, names: Sequence[str], types: Sequence[SqlType]
    ) -> None:
        """Assign a row to one variable that holds rows, or its columns to several. No row means NULLs."""
        is_whole = len(targets) == 1 and self.holds_rows(targets[0])
        width = len(self._declared[targets[0].slot].fields or types) if is_whole else len(targets)
        if row is not None and len(row) != width:
            error = DatatypeMismatchError("number of source and target fields in assignment does not match")
            extra_checks.report("strict_multi_assignment", error, self._frame.context)
        row = (None,) * len(types) if row is None else row
        if is_whole:
            if (last := self._last_row) is None or last[0] is not names or last[1] is not types:
                last = self._last_row = names, types, record_type(names, types)
            self.assign(targets[0], Record(tuple(names), row), last[2])
            return
        for ordinal, target in enumerate(targets):
            self.assign(target, *((row[ordinal], types[ordinal]) if ordinal < len(row) else (None, TEXT)))

    def holds_rows(self, target: nodes.Target) -> bool:
        """Whether the target is a whole variable of a row type or of the type `record`."""
        declared = self._declared[target.slot]
        return not target.steps and (bool(declared.fields) or declared.type is RECORD)
