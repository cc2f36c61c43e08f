"""The checker of sessions accepts a good history, and rejects each kind of bad one."""

from __future__ import annotations

import pytest

from mynode.tools.verification.checkers.history import Operation, Outcome
from mynode.tools.verification.checkers.sessions import check_sessions, check_undisturbed

STATE = (77, 1, 1)
OPEN, WRITE = ("open", (1, STATE)), ("write", (1, 5, "alone", 0, 999))


def history(*steps: tuple) -> list[Operation]:
    """One operation after the other: its function, its value, and its outcome unless that is OK."""
    return [
        Operation(0, function, value, 2 * number, value, 2 * number + 1, *outcome or [Outcome.OK])
        for number, (function, value, *outcome) in enumerate(steps)
    ]


@pytest.mark.parametrize(
    ("steps", "expected"),
    [
        ([OPEN, WRITE, ("look", (1, STATE, (5,))), ("steal", (1, 1)), ("read", ((5, 999),))], []),
        ([OPEN, (*WRITE, Outcome.UNKNOWN), ("look", (1, STATE, ())), ("read", ((5, 1),))], []),
        ([OPEN, ("steal", (1, 0)), WRITE], []),
        ([OPEN, ("steal", (1, 1)), WRITE], ["two holders"]),
        ([OPEN, ("look", (1, (78, 1, 1), ()))], ["lost state"]),
        ([OPEN, WRITE, ("look", (1, STATE, ()))], ["lost write"]),
        ([OPEN, WRITE, ("read", ((5, 999), (5, 999)))], ["written twice"]),
        ([OPEN, WRITE, ("read", ((5, 998),))], ["replayed with other values"]),
        ([OPEN, (*WRITE, Outcome.FAILED), ("read", ((5, 999),))], ["a failed write is there"]),
    ],
)
def test_sessions(steps: list[tuple], expected: list[str]) -> None:
    assert [each.name for each in check_sessions(history(*steps))] == expected


def test_only_conflicts_may_disturb_a_client() -> None:
    done, conflict, unknown = history(WRITE, (*WRITE, Outcome.FAILED), (*WRITE, Outcome.UNKNOWN))
    conflict.sqlstate = "40001"
    assert [each.operations for each in check_undisturbed([done, conflict, unknown], ["40001"])] == [(unknown,)]
