"""Puts the row locks of a routine into the order of its statements, in which PostgreSQL would take them.

A request names each key once, with all its modes, so a key has the place of its first exclusive use. If the routine has
shared it several statements earlier, that takes a request of its own:

    INSERT INTO line …       order: KEY SHARE  ┐ first request
    UPDATE stock …           stock: UPDATE     ┘
    UPDATE order …           order: UPDATE       second request
"""

from __future__ import annotations

from bisect import bisect_right

from mynode.base.pausing import with_pauses
from mynode.mvcc.locks import EXCLUSIVE_ROW_MODES, Locks
from mynode.mvcc.transaction import Transaction


def in_order_of_steps(
    keys: list[bytes], rows: Locks, statement: Transaction, written: int
) -> tuple[list[bytes], Locks]:
    """These keys of `rows` in the order of `LockNotes.steps`, and the first request if two are needed.

    Args:
        written: how many keys the statement has written.
    """
    notes, values = statement.notes, statement.writes.values
    newest = zip(reversed(values), range(len(values) - 1, len(values) - 1 - written, -1), strict=False)
    steps = {key: bisect_right(notes.steps, number) for key, number in with_pauses(newest)}
    shared, last = notes.shared_before.copy(), len(notes.steps)
    for key, modes in with_pauses(notes.wanted.items()):
        if modes & EXCLUSIVE_ROW_MODES or key not in steps:
            steps[key] = min(notes.step_of.get(key, 0), steps.get(key, last))
        else:
            shared[key] = notes.step_of.get(key, 0), modes
    keys = sorted(keys, key=lambda key: steps.get(key, last))
    early = [key for key in keys if key in shared and shared[key][0] + 1 < steps[key]] if shared else []
    if not early:
        return keys, {}
    uses = [(shared[key][0], key, shared[key][1]) for key in early]
    uses += [(steps.get(key, last), key, rows[key]) for key in with_pauses(keys)]
    return keys, {key: modes for step, key, modes in sorted(uses) if step < steps[early[0]]}
