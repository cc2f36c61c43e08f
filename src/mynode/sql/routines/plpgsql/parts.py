"""Assignments to a part of a variable: `a[1] := …`, `a[2:3] := …`, `NEW.place[0] := …`, `data['key'] := …`.

The type of a `record` is known only when the assignment runs. So this works on values, with the functions that
`analysis.binding.partial_assignments` chooses for an UPDATE.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import takewhile
from typing import TYPE_CHECKING, Any, Final

from mynode.base.frozen import Frozen
from mynode.base.sql_errors import (
    ArraySubscriptError,
    DatatypeMismatchError,
    FeatureNotSupportedError,
    NullValueNotAllowedError,
)
from mynode.sql.analysis.routines.data_types import DataType, kept_type
from mynode.sql.analysis.routines.embedded_sql import Sql, check_field
from mynode.sql.builtins.arrays import element_at, with_element_at, with_slice
from mynode.sql.builtins.json_path_changes import assigning
from mynode.sql.routines.plpgsql.nodes import Slice
from mynode.values.records import Record
from mynode.values.types import HSTORE, INTEGER, INTEGERS, JSONB, RECORD, SHAPES, TEXT, SqlType, Value
lazy from mynode.sql.builtins import geometry
lazy from mynode.sql.builtins.extensions import hstore

if TYPE_CHECKING:
    from mynode.sql.routines.frames import Frame

_AS_INTEGER: Final = DataType(INTEGER)
_AS_TEXT: Final = DataType(TEXT)
_AS_JSONB: Final = DataType(JSONB)

type _Steps = Sequence[str | Sql | Slice]
type _Subscripts = Sequence[Sql | Slice]


class PartAssignment(Frozen, eq=False):
    """One assignment of a `value` of this type to a part of the variable `name`."""

    frame: Frame
    name: str
    value: Value
    type: SqlType

    def changed(self, old: Value, whole: DataType, steps: _Steps) -> Value:
        """`old`, of the type `whole`, with the part that the steps lead to replaced. Raises `SqlError`."""
        context = self.frame.context
        if not steps:
            return whole.convert(self.value, self.type, context)
        if isinstance(steps[0], str):
            return self._with_field(old, whole, steps[0], steps[1:])
        leading = takewhile(lambda step: not isinstance(step, str), steps)
        subscripts = [step for step in leading if not isinstance(step, str)]
        rest = steps[len(subscripts) :]
        if whole.type is JSONB:
            new = self._of_document(old, subscripts, rest)
        elif whole.type is HSTORE:
            new = self._of_pairs(old, subscripts, rest)
        elif whole.type in SHAPES:
            new = self._of_shape(old, whole.type, subscripts, rest)
        elif whole.declared.element is not None:
            new = self._of_array(old, whole.declared, whole.declared.element, subscripts, rest)
        else:
            raise DatatypeMismatchError(f"cannot subscript type {whole.type} because it does not support subscripting")
        return new if whole.domain is None else whole.convert(new, whole.type, context)

    def _with_field(self, old: Value, whole: DataType, field: str, rest: _Steps) -> Value:
        if not whole.fields and whole.type is not RECORD:
            raise DatatypeMismatchError(
                f'cannot assign to field "{field}" because {whole.type} is not a composite type'
            )
        if field not in whole.names:
            check_field(self.name, whole.type, field)
        entries = list(old.values if isinstance(old, Record) else [None] * len(whole.fields))
        ordinal = whole.names.index(field)
        entries[ordinal] = self.changed(entries[ordinal], whole.fields[ordinal], rest)
        return whole.convert(Record(whole.names, tuple(entries)), whole.type, self.frame.context)

    def _of_document(self, old: Value, subscripts: _Subscripts, rest: _Steps) -> Value:
        keys = [self.frame.evaluate(each) for each in subscripts if isinstance(each, Sql)]
        if len(keys) < len(subscripts):
            raise DatatypeMismatchError("jsonb subscript does not support slices")
        path = [_AS_TEXT.convert(*key, self.frame.context) for key in keys]
        assign = assigning(len(path), to_array=keys[0][1] in INTEGERS).implementation
        return assign(old, self.changed(None, _AS_JSONB, rest), *path)

    def _of_pairs(self, old: Any, subscripts: _Subscripts, rest: _Steps) -> Value:
        if len(subscripts) > 1 or isinstance(subscripts[0], Slice):
            raise FeatureNotSupportedError("hstore allows only one subscript")
        key = self._computed(subscripts[0], _AS_TEXT)
        new: Any = self.changed(None, _AS_TEXT, rest)
        return hstore.with_pair(old, key, new)

    def _of_shape(self, old: Value, shape: SqlType, subscripts: _Subscripts, rest: _Steps) -> Value:
        if isinstance(subscripts[0], Slice):
            raise FeatureNotSupportedError("updates on slices of fixed-length arrays not implemented")
        function = geometry.assignment(shape)
        part = self.changed(None, kept_type(function.parameters[-1], self.frame.context), rest)
        if len(subscripts) > 1:
            raise ArraySubscriptError("wrong number of array subscripts")
        return function.implementation(old, self._computed(subscripts[0], _AS_INTEGER), part)

    def _of_array(self, old: Any, array: SqlType, element: SqlType, subscripts: _Subscripts, rest: _Steps) -> Value:
        if any(isinstance(each, Slice) for each in subscripts):
            ends = [end for each in subscripts for end in self._ends(each)]
            values: Any = self.changed(None, kept_type(array, self.frame.context), rest)
            bounds = (end for end in ends if end is not None)
            return with_slice(old, values, *bounds, written=[end is not None for end in ends])
        at = [self._number(each) for each in subscripts if isinstance(each, Sql)]
        old = () if old is None else old
        new = self.changed(element_at(old, *at), kept_type(element, self.frame.context), rest)
        return with_element_at(old, new, *at)

    def _ends(self, step: Sql | Slice) -> tuple[int | None, int | None]:
        """Beside a slice, `[n]` means `[1:n]`."""
        if isinstance(step, Sql):
            return 1, self._number(step)
        low, high = (None if end is None else self._number(end) for end in (step.low, step.high))
        return low, high

    def _number(self, subscript: Sql) -> int:
        if not isinstance(number := self._computed(subscript, _AS_INTEGER), int):
            raise NullValueNotAllowedError("array subscript in assignment must not be null")
        return number

    def _computed(self, subscript: Sql, type_: DataType) -> Any:
        return type_.convert(*self.frame.evaluate(subscript), self.frame.context)
