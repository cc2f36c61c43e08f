"""The two functions of which FOR UPDATE consists in a plan; see `planning.locking`. SQL cannot call them by name."""

from __future__ import annotations

from typing import Final, Protocol

from mynode.base.sql_errors import LockNotAvailableError
from mynode.mvcc.locks import NOWAIT, ROW_MODES
from mynode.mvcc.transaction import Transaction
from mynode.sql.functions.function import Function
from mynode.values.types import BOOLEAN, BYTEA, TEXT


class _Context(Protocol):
    transaction: Transaction


def _is_free(context: _Context, key: bytes) -> bool:
    notes = context.transaction.notes
    notes.skips = True
    if key in notes.busy:
        notes.skipped.append(key)
    return key not in notes.busy


def _lock(context: _Context, key: bytes, table: str, clause: str) -> bool:
    transaction = context.transaction
    mode = clause.removesuffix(" NOWAIT").removesuffix(" SKIP LOCKED")
    transaction.check_writable(f"SELECT FOR {mode}")
    if mode != clause and key in transaction.notes.busy:
        raise LockNotAvailableError(f'could not obtain lock on row in relation "{table}"')
    transaction.notes.ask(key, ROW_MODES[mode] | (0 if mode == clause else NOWAIT))
    return True


IS_FREE: Final = Function("row_is_free", (BYTEA,), BOOLEAN, _is_free, takes_context=True)
"""Whether SKIP LOCKED keeps the row with this key."""
LOCK_ROW: Final = Function("lock_row", (BYTEA, TEXT, TEXT), BOOLEAN, _lock, takes_context=True, volatile=True)
"""Notes the lock on the row with this key, in this table, that the words after FOR ask for. Always true."""
