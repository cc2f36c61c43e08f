"""COMMITs wait for each other only while that pays. Time is simulated, in steps of one millisecond."""

from __future__ import annotations

from collections.abc import Sequence
from math import inf

import pytest

from mynode.actors.alarms import Alarms
from mynode.actors.commit_delay import ENOUGH_COMMITS, FEWEST_SESSIONS, CommitDelay

DURATION_MS = 2_000


def groups_of(transaction_ms: Sequence[int]) -> list[list[int]]:
    """The groups, if each session sends its next COMMIT this long after its last one was released."""
    alarms, groups, now = Alarms(), [], 0
    due = list(range(len(transaction_ms)))

    def release(group: list[int]) -> None:
        groups.append(group)
        for session in group:
            due[session] = now + transaction_ms[session]

    delay = CommitDelay(alarms, release)
    for now in range(DURATION_MS):
        for session in [session for session, time in enumerate(due) if time == now]:
            delay.add([session], [session], now / 1000)
        alarms.ring_until(now / 1000)
    return groups


def test_few_sessions_never_wait() -> None:
    assert set(map(len, groups_of([8] * (FEWEST_SESSIONS - 1)))) == {1}


@pytest.mark.parametrize("sessions", [FEWEST_SESSIONS, ENOUGH_COMMITS, 2 * ENOUGH_COMMITS])
def test_similar_sessions_fall_into_step(sessions: int) -> None:
    groups = groups_of([10 + session % 3 for session in range(sessions)])
    assert set(map(len, groups[-100:])) == {min(sessions, ENOUGH_COMMITS)}


@pytest.mark.parametrize("slow_ms", [8, 14, 25, 45])
@pytest.mark.parametrize("slow", [1, 5])
def test_slow_sessions_do_not_set_the_pace_of_fast_ones(slow: int, slow_ms: int) -> None:
    groups = groups_of([2] * (FEWEST_SESSIONS - slow) + [slow_ms] * slow)
    assert sum(0 in group for group in groups) > 0.8 * DURATION_MS / 2


@pytest.mark.parametrize("is_closed", [False, True])
def test_a_commit_that_waits_in_vain_is_released_unless_the_node_stops(is_closed: bool) -> None:
    alarms, released = Alarms(), list[int]()
    delay = CommitDelay[int](alarms, released.extend)
    for session in range(FEWEST_SESSIONS):
        delay.add([session], [session], 0)
    if is_closed:
        delay.close()
    alarms.ring_until(inf)
    assert released == list(range(FEWEST_SESSIONS - is_closed))
