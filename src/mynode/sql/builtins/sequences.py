"""`nextval`, `currval`, `lastval` and `setval`, and the values of columns that use a sequence."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final, Protocol

from mynode.base.sql_errors import (
    FeatureNotSupportedError,
    InsufficientPrivilegeError,
    InvalidParameterValueError,
    NumericOutOfRangeError,
    PrerequisiteStateError,
    SqlError,
    WrongObjectTypeError,
)
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog, change_sequence, current_sequence, restarted
from mynode.relation.counter_records import SequenceState
from mynode.relation.counters import Numbers
from mynode.relation.names import is_temporary
from mynode.relation.schema import FIRST_OID, NO_ID, Column, Sequence
from mynode.sql.builtins.catalog import CatalogContext, relation_in
from mynode.sql.builtins.function import Function
from mynode.sql.builtins.series import returning
from mynode.sql.syntax.keywords import quoted
from mynode.values.casts import integer_check
from mynode.values.types import BIGINT, BOOLEAN, OID, TEXT, Row, Value
lazy from mynode.sql.runtime.facts import CatalogFacts


class _Context(CatalogContext, Protocol):
    numbers: Numbers
    transaction: Transaction
    writer: Transaction | None
    kept: dict[object, Any]

    def catalog(self) -> Catalog: ...

    def must_stay_undoable(self) -> None: ...

    def unrecorded_facts(self) -> CatalogFacts: ...


def next_number(column: Column, *, needs_usage: bool) -> Function:
    """The function that returns the next number for a column that has a sequence.

    The function raises `SequenceLimitError`, `NumericOutOfRangeError` or, if it `needs_usage` of the sequence,
    `InsufficientPrivilegeError`.
    """
    sequence, check = column.sequence, integer_check(column.type)
    if sequence is None:
        raise AssertionError(f"{column.name} has no sequence")

    def take(context: _Context) -> int:
        return check(context.numbers.next(sequence, context.writer or context.transaction))

    def take_if_allowed(context: _Context) -> int:
        if take not in context.kept:
            current_sequence(_current(context), sequence)  # The grants are in this record.
            _check_privilege(context, sequence.id, "USAGE, UPDATE")
            context.kept[take] = True
        return take(context)

    def take_from_new(context: _Context) -> int:
        """ADD COLUMN is planned before it creates the sequence."""
        transaction = context.writer or context.transaction
        if (created := context.kept.get(take)) is None:
            created = context.kept[take] = current_sequence(transaction, sequence)
        return check(context.numbers.next(created, transaction))

    implementation = take_from_new if sequence.id == NO_ID else take_if_allowed if needs_usage else take
    return Function("next number", (), column.type, implementation, takes_context=True, volatile=True)


def _current(context: _Context) -> Transaction:
    """The transaction with all its writes. Sequences have no snapshots, not even in a cursor."""
    return (context.writer or context.transaction).with_later_writes()


def _check_privilege(context: _Context, sequence_id: int, privileges: str) -> None:
    """Like `_found`, for a sequence that the statement does not name. Its schema needs no privilege."""
    facts, oid = context.unrecorded_facts(), FIRST_OID + sequence_id
    if facts.has_privilege("sequence", None, oid, privileges) is False:
        ((name,),) = context.facts().system_rows("pg_class", "relname", oid)  # The error depends on the whole catalog.
        raise InsufficientPrivilegeError(f"permission denied for sequence {name!s}")


def _next_value(context: _Context, of: int | str) -> int:
    sequence = _found(context, of, "USAGE, UPDATE")
    context.transaction.check_writable("nextval()", is_harmless=is_temporary(sequence.schema))
    return context.numbers.next(sequence, _current(context))


def _current_value(context: _Context, of: int | str) -> int:
    """The number that `nextval` last returned in this session."""
    sequence = _found(context, of)
    last = context.numbers.last.get(sequence.id)
    if last is None:
        raise PrerequisiteStateError(f'currval of sequence "{sequence.name}" is not yet defined in this session')
    return last


def _last_value(context: _Context) -> int:
    """What `nextval` last returned in this session, for any sequence."""
    last = context.numbers.last
    if not last:
        raise PrerequisiteStateError("lastval is not yet defined in this session")
    _check_privilege(context, sequence_id := next(reversed(last)), "USAGE, SELECT")
    return last[sequence_id]


def _set_value(context: _Context, of: int | str, value: int, is_called: bool = True) -> int:
    """The next number is the one after `value`, or `value` itself if not `is_called`."""
    sequence, transaction = _found(context, of, "UPDATE"), _current(context)
    context.transaction.check_writable("setval()", is_harmless=is_temporary(sequence.schema))
    context.must_stay_undoable()
    if not sequence.minimum <= value <= sequence.maximum:
        bounds = f"({sequence.minimum}..{sequence.maximum})"
        raise NumericOutOfRangeError(f'setval: value {value} is out of bounds for sequence "{sequence.name}" {bounds}')
    if context.numbers.is_kept(sequence, transaction):
        context.numbers.store(sequence, SequenceState(value, is_called), transaction)
    elif transaction is not (context.writer or context.transaction):  # A cursor may not know all users of the sequence.
        raise FeatureNotSupportedError(
            f'a cursor cannot call setval for sequence "{sequence.name}" in this transaction',
            hint="Call setval in a statement of its own.",
        )
    else:
        users = context.catalog().users(sequence)
        change_sequence(transaction, restarted(transaction, sequence, value, is_called=is_called), users)
    if is_called:
        context.numbers.set_last(sequence, value)
    return value


def continued(context: _Context, altered: Sequence) -> Sequence:
    """For ALTER SEQUENCE: the sequence goes on from its last number, with other options.

    Raises `InvalidParameterValueError` if that number is out of the new bounds.
    """
    transaction, numbers = context.transaction, context.numbers
    before = current_sequence(transaction, altered)
    is_kept = numbers.is_kept(before, transaction)
    state = numbers.store(before, None, transaction) if is_kept else numbers.state(before, transaction)
    if not altered.minimum <= state.last_value <= altered.maximum:
        is_low = state.last_value < altered.minimum
        bound = f"less than MINVALUE ({altered.minimum})" if is_low else f"greater than MAXVALUE ({altered.maximum})"
        raise InvalidParameterValueError(f"RESTART value ({state.last_value}) cannot be {bound}")
    return altered if is_kept else restarted(transaction, altered, state.last_value, is_called=state.is_called)


def _found(context: _Context, of: int | str, privileges: str = "USAGE, SELECT") -> Sequence:
    """The sequence as the transaction sees it now. It reads only that record, so other DDL causes no conflict."""
    found: Sequence | None = context.kept.get((_found, of, privileges))
    if found is None:
        try:
            facts = context.unrecorded_facts()
            found = facts.sequence(relation_in(facts, of) if isinstance(of, str) else of, privileges)
            if found is None:
                raise WrongObjectTypeError(f'"{of}" is not a sequence')
        except SqlError:
            context.facts()  # The error depends on the whole catalog.
            raise
        context.kept[_found, of, privileges] = found
    return current_sequence(_current(context), found)


def _state(context: _Context, of: int | str) -> Row:
    state = context.numbers.state(_found(context, of), _current(context))
    return state.last_value, 0, state.is_called


def _last_used(context: _Context, of: int | str) -> Value:
    last_value, _, is_called = _state(context, of)
    return last_value if is_called else None


def _dumped_state(context: _Context, of: int | str) -> Iterator[Row]:
    """pg_dump asks about all sequences at once, so one that it cannot read is NULL instead of an error."""
    try:
        state = context.numbers.state(_found(context, of, "SELECT"), _current(context))
    except InsufficientPrivilegeError, WrongObjectTypeError:
        yield None, None
    else:
        yield state.last_value, state.is_called


def with_last_value(context: _Context, row: Row) -> Row:
    """A row of `pg_sequences` with its last column, `last_value`. That is NULL without a privilege on the sequence."""
    try:
        return (*row[:-1], _last_used(context, f"{quoted(str(row[0]))}.{quoted(str(row[1]))}"))
    except InsufficientPrivilegeError:
        return row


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
        _last_used,
        takes_context=True,
        nullable=True,
    ),
    *(
        returning(
            "pg_get_sequence_data",
            (of,),
            (("last_value", BIGINT), ("is_called", BOOLEAN)),
            _dumped_state,
            takes_context=True,
        )
        for of in (OID, TEXT)
    ),
)
