"""The variables of a running PL/pgSQL routine, and assignments to them and to their parts."""

from __future__ import annotations

from collections.abc import Sequence

from mynode.base.invariant import unreachable
from mynode.base.sql_errors import DatatypeMismatchError, NullValueNotAllowedError
from mynode.sql.functions.arrays import with_element
from mynode.sql.functions.json_changes import assigning
from mynode.sql.routines.data_types import DataType, field_types, record_type, written_type
from mynode.sql.routines.frames import Frame, Sql, check_field
from mynode.sql.routines.plpgsql import nodes
from mynode.sql.routines.segments import Rest
from mynode.values.arrays import even, first_number
from mynode.values.records import Record
from mynode.values.types import INTEGER, INTEGERS, JSONB, RECORD, TEXT, Row, SqlType, Value

AS_INTEGER = DataType(INTEGER)
AS_TEXT = DataType(TEXT)
_AS_RECORD = DataType(RECORD)
_AS_JSONB = DataType(JSONB)


class Variables:
    """Keeps the values in a frame true to the declared types of their variables."""

    __slots__ = ("_declared", "_frame", "_variables")

    def __init__(self, frame: Frame, program: nodes.Program) -> None:
        self._frame = frame
        self._variables = program.variables
        self._declared = [_AS_RECORD] * len(program.variables)
        frame.values = [None] * len(program.variables)
        frame.types = [RECORD] * len(program.variables)

    def define(self, slot: int, type_: DataType, value: Value = None) -> None:
        """Give a variable its type, and a value that has this type."""
        self._declared[slot], self._frame.values[slot] = type_, value
        self._frame.set_type(slot, type_.type)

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
            other, fields = variable.type
            type_ = self._declared[other]
            for field in fields:
                check_field(self._variables[other].name, type_.type, field)
                type_ = type_.fields[type_.names.index(field)]
        else:
            type_ = written_type(variable.type or unreachable("it is declared"), frame.context.unrecorded_catalog())
        self.define(slot, type_)
        if variable.default is not None or type_.domain is not None:
            value = (None, type_.type) if variable.default is None else frame.evaluate(variable.default)
            self.assign(nodes.Target(slot), *value)

    def assign(self, target: nodes.Target, value: Value, type_: SqlType) -> None:
        """Assign a value of this type."""
        frame, slot = self._frame, target.slot
        declared = self._declared[slot]
        if target.steps:
            whole = DataType(frame.types[slot]) if declared.type is RECORD else declared
            name = self._variables[slot].name
            frame.values[slot] = self._with_part(frame.values[slot], whole, name, target.steps, value, type_)
            return
        if declared.type is RECORD and isinstance(value, Record):
            frame.set_type(slot, type_ if type_.fields else record_type(value.names, field_types(value, type_)))
        elif declared.type is RECORD and type_.fields:
            frame.set_type(slot, type_)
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
        element = DataType(whole.declared.element)
        changed = with_element(array, self._with_part(before, element, name, rest, value, type_), subscript)
        return changed if whole.domain is None else whole.convert(changed, whole.type, frame.context)

    def assign_row(
        self, targets: Sequence[nodes.Target], row: Row | None, names: Sequence[str], types: Sequence[SqlType]
    ) -> None:
        """Assign a row to one variable that holds rows, or its columns to several. No row means NULLs."""
        row = (None,) * len(types) if row is None else row
        if len(targets) == 1 and self.holds_rows(targets[0]):
            self.assign(targets[0], Record(tuple(names), row), record_type(names, types))
            return
        for ordinal, target in enumerate(targets):
            self.assign(target, *((row[ordinal], types[ordinal]) if ordinal < len(row) else (None, TEXT)))

    def holds_rows(self, target: nodes.Target) -> bool:
        """Whether the target is a whole variable of a row type or of the type `record`."""
        declared = self._declared[target.slot]
        return not target.steps and (bool(declared.fields) or declared.type is RECORD)
