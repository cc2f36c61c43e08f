"""COMMITs wait for each other only while that pays. Time is simulated, in steps of one millisecond."""

from __future__ import annotations

from collections.abc import Sequence
from random import Random

import pytest

from mynode.actors.rpc_front.commit_delay import ENOUGH_COMMITS, FEWEST_SESSIONS, MOST_DELAY_S, CommitDelay

DURATION_MS = 2_000


def groups_of(transaction_ms: Sequence[int]) -> list[list[int]]:
    """The groups, if each session sends its next COMMIT this long after its last one was released."""
    delay, groups, waiting = CommitDelay(), [], []
    due = list(range(len(transaction_ms)))

    def release_if_due(now):
        if waiting and not delay.holds_back(now / 1000):
            delay.release(now / 1000)
            groups.append(waiting.copy())
            while waiting:
                session = waiting.pop()
                due[session] = now + transaction_ms[session]

    for now in range(DURATION_MS):
        for session in [session for session, time in enumerate(due) if time == now]:
            waiting.append(session)
            delay.add(session, now / 1000)
            release_if_due(now)
        release_if_due(now)
    return groups


def test_few_sessions_never_wait() -> None:
    assert set(map(len, groups_of([8] * (FEWEST_SESSIONS - 1)))) == {1}


@pytest.mark.parametrize("sessions", [FEWEST_SESSIONS, 16, ENOUGH_COMMITS])
def test_similar_sessions_fall_into_step(sessions: int) -> None:
    groups = groups_of([10 + session % 3 for session in range(sessions)])
    assert set(map(len, groups[-50:])) == {min(sessions, ENOUGH_COMMITS)}


def test_long_transactions_fall_into_step() -> None:
    assert set(map(len, groups_of([70 + session % 4 for session in range(16)])[-5:])) == {16}


@pytest.mark.parametrize("slow_ms", [8, 14, 25, 45])
@pytest.mark.parametrize("slow", [1, 5])
def test_slow_sessions_do_not_set_the_pace_of_fast_ones(slow: int, slow_ms: int) -> None:
    groups = groups_of([2] * (FEWEST_SESSIONS - slow) + [slow_ms] * slow)
    assert sum(0 in group for group in groups) > 0.8 * DURATION_MS / 2


@pytest.mark.parametrize("connections", [20, 100])
def test_the_connections_of_a_pool_hardly_wait(connections: int) -> None:
    """Transactions of 4 ms end at random times, 300 a second, each on any free connection."""
    random, delay = Random(connections), CommitDelay()
    waiting, waits_ms = {}, []
    for now in range(10 * DURATION_MS):
        if random.random() < 0.3:
            session = random.choice([each for each in range(connections) if each not in waiting])
            waiting[session] = now
            delay.add(session, now / 1000, took_s=0.0035)
        if waiting and not delay.holds_back(now / 1000):
            delay.release(now / 1000)
            waits_ms += [now - since for since in waiting.values()]
            waiting.clear()
    assert max(waits_ms) == 4
    assert sum(map(bool, waits_ms)) < len(waits_ms) / 50


def waiting_for_the_others() -> CommitDelay:
    """All sessions have committed at 0, and the first one commits again."""
    delay = CommitDelay()
    for session in range(FEWEST_SESSIONS + 1):
        delay.add(session, 0)
    delay.release(0)
    delay.add(0, MOST_DELAY_S)
    assert delay.holds_back(MOST_DELAY_S)
    return delay


def test_a_commit_that_waits_in_vain_is_released() -> None:
    delay = waiting_for_the_others()
    assert delay.deadline == 2 * MOST_DELAY_S
    assert not delay.holds_back(delay.deadline)


def test_a_commit_does_not_wait_for_sessions_that_wait_for_locks() -> None:
    delay = waiting_for_the_others()
    delay.excuse(range(1, FEWEST_SESSIONS + 1))
    assert not delay.holds_back(MOST_DELAY_S)


def test_a_commit_goes_at_once_if_its_transaction_has_queued_for_a_lock() -> None:
    delay = waiting_for_the_others()
    delay.excuse([1])
    assert delay.holds_back(MOST_DELAY_S)
    delay.add(1, MOST_DELAY_S)
    assert not delay.holds_back(MOST_DELAY_S)
    delay.release(MOST_DELAY_S)
    delay.add(1, 2 * MOST_DELAY_S)
    assert delay.holds_back(2 * MOST_DELAY_S)


def test_an_occasional_statement_goes_at_once() -> None:
    delay = waiting_for_the_others()
    delay.add("occasional", MOST_DELAY_S)
    assert not delay.holds_back(MOST_DELAY_S)
