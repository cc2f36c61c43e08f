"""Finds the equalities in a filter by which the scan below it can pass over leaves; see `relation.needles`."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import Final, TypeAlias

from mynode.base.sql_errors import SqlError
from mynode.mvcc.decoded import Search
from mynode.relation.needles import MOST_VALUES, search
from mynode.sql import plan
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import ExecutionContext
from mynode.sql.functions.comparison import EQUALITY
from mynode.sql.plan.expressions import (
    Call,
    ColumnValue,
    Expression,
    InList,
    conjuncts,
    is_built_in,
    is_fixed,
    is_volatile,
)
from mynode.values.types import JSONB

Searcher: TypeAlias = Callable[[ExecutionContext], Search | None]

_MEMBERS: Final = ("->", "->>", "#>", "#>>")


def searcher(scan: plan.Scan, condition: Expression) -> Searcher:
    """For a scan whose rows go to a filter with this condition."""
    ordinals: dict[Expression, int] = {ColumnValue(column): at for at, column in enumerate(scan.table_columns)}
    wanted = [
        (ordinals[column], Compiler().values(values))
        for operand, values in ([] if is_volatile(condition) else _equalities(condition))
        if (column := _stored(operand)) in ordinals and all(is_fixed(each) and is_built_in(each) for each in values)
    ]

    def for_execution(context: ExecutionContext) -> Search | None:
        try:
            return search(scan.table, [(ordinal, compute(context)) for ordinal, compute in wanted])
        except SqlError:  # The filter raises it again, if a row gets as far as that value.
            return None

    return for_execution


def _equalities(condition: Expression) -> Iterator[tuple[Expression, Sequence[Expression]]]:
    """The operands that must equal one of a few values."""
    for part in conjuncts(condition):
        match part:
            case Call(function, (left, right)) if function.inline == EQUALITY:
                yield from ((left, [right]), (right, [left]))
            case InList(operand, values) if len(values) <= MOST_VALUES:
                yield operand, values


def _stored(operand: Expression) -> Expression:
    """The value that contains the operand's bytes: the same without casts, or the document of a member."""
    match operand:
        case Call(function, (inner,)) if function.inline == "{0}":
            return _stored(inner)
        case Call(function, (inner, _)) if function.name in _MEMBERS and inner.type is JSONB and not function.routine:
            return _stored(inner)
    return operand
