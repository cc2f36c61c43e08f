"""`nextval`, `currval`, `lastval` and `setval`, and the values of columns that use a sequence."""

from __future__ import annotations

from typing import Final, Protocol

from mynode.base.errors import OperationRefusedError
from mynode.base.sql_errors import (
    NumericOutOfRangeError,
    ReadOnlyTransactionError,
    WrongObjectTypeError,
)
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import change_sequence, current_sequence, last_number, restarted
from mynode.relation.counters import Numbers
from mynode.relation.schema import Column, Sequence, Table
from mynode.sql.functions.catalog import CatalogContext, relation_named
from mynode.sql.functions.function import Function
from mynode.sql.functions.series import returning
from mynode.sql.syntax import ast
from mynode.values.casts import integer_check
from mynode.values.types import BIGINT, BOOLEAN, OID, TEXT, Row


class _Counting(Protocol):
    numbers: Numbers


class _Context(CatalogContext, _Counting, Protocol):
    transaction: Transaction


def next_number(column: Column) -> Function:
    """The function that returns the next number for a column that has a sequence.

    The function raises `NumbersNeeded`, `SequenceLimitError` or `NumericOutOfRangeError`.
    """
    sequence, check = column.sequence, integer_check(column.type)
    if sequence is None:
        raise AssertionError(f"{column.name} has no sequence")

    def take(context: _Counting) -> int:
        return check(context.numbers.next(sequence))

    return Function("next number", (), column.type, take, takes_context=True, volatile=True)


def _next_value(context: _Context, of: int | str) -> int:
    _refuse_read_only(context, "nextval")
    return context.numbers.next(current_sequence(context.transaction, _found(context, of, "USAGE, UPDATE")[0]))


def _current_value(context: _Context, of: int | str) -> int:
    """The number that `nextval` last returned in this session."""
    sequence, _ = _found(context, of)
    last = context.numbers.last.get(sequence.id)
    if last is None:
        raise OperationRefusedError(f'currval of sequence "{sequence.name}" is not yet defined in this session')
    return last


def _last_value(context: _Context) -> int:
    """What `nextval` last returned in this session, for any sequence."""
    last = context.numbers.last
    if not last:
        raise OperationRefusedError("lastval is not yet defined in this session")
    return last[next(reversed(last))]


def _set_value(context: _Context, of: int | str, value: int, is_called: bool = True) -> int:
    """The next number is the one after `value`, or `value` itself if not `is_called`."""
    _refuse_read_only(context, "setval")
    found, users = _found(context, of, "UPDATE")
    sequence = current_sequence(context.transaction, found)
    if not sequence.minimum <= value <= sequence.maximum:
        bounds = f"({sequence.minimum}..{sequence.maximum})"
        raise NumericOutOfRangeError(f'setval: value {value} is out of bounds for sequence "{sequence.name}" {bounds}')
    first = value + sequence.increment if is_called else value
    change_sequence(context.transaction, restarted(context.transaction, sequence, first), users)
    if is_called:
        context.numbers.set_last(sequence, value)
    return value


def _refuse_read_only(context: _Context, function: str) -> None:
    if not context.transaction.record_reads:
        raise ReadOnlyTransactionError(f"cannot execute {function}() in a read-only transaction")


def _found(context: _Context, of: int | str, privileges: str = "USAGE, SELECT") -> tuple[Sequence, list[Table]]:
    """The sequence, and the tables that take numbers from it."""
    oid = relation_named(context, of) if isinstance(of, str) else of
    found = context.facts().sequence(oid, privileges)
    if found is None:
        raise WrongObjectTypeError(f'"{of}" is not a sequence')
    return found


def _state(context: _Context, oid: int) -> Row:
    sequence, _ = _found(context, oid)
    last = last_number(context.transaction, sequence)
    return (sequence.first if last is None else last, 0, last is not None)


SEQUENCE_STATE: Final = returning(
    "pg_sequence_state",
    (OID,),
    (("last_value", BIGINT), ("log_cnt", BIGINT), ("is_called", BOOLEAN)),
    lambda context, oid: (_state(context, oid),),
    takes_context=True,
)
"""The row that a query of the sequence itself returns."""
_CHANGING: Final = (
    *(Function("nextval", (of,), BIGINT, _next_value, takes_context=True, volatile=True) for of in (OID, TEXT)),
    *(
        Function("setval", (of, BIGINT, *more), BIGINT, _set_value, takes_context=True, volatile=True)
        for of in (OID, TEXT)
        for more in ((), (BOOLEAN,))
    ),
)
SEQUENCES: Final = (
    *_CHANGING,
    *(Function("currval", (of,), BIGINT, _current_value, takes_context=True, volatile=True) for of in (OID, TEXT)),
    Function("lastval", (), BIGINT, _last_value, takes_context=True, volatile=True),
    Function(
        "pg_sequence_last_value",
        (OID,),
        BIGINT,
        lambda context, oid: last_number(context.transaction, _found(context, oid)[0]),
        takes_context=True,
        nullable=True,
    ),
)
_NAMES: Final = frozenset(function.name for function in _CHANGING)


def calls_sequence(text: str, tree: ast.Statement) -> bool:
    """Whether the statement calls `nextval` or `setval`. Then even a query changes something."""
    lowered = text.lower()
    if not any(name in lowered for name in _NAMES):
        return False  # the fast path for nearly all statements
    return any(isinstance(node, ast.FunctionCall) and node.name in _NAMES for node in ast.walk(tree))
