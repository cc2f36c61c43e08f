"""The time of an upgrade's trial, when a node's clocks are wrong."""

import pytest

from mynode.server.membership.trial_keeper import Stopwatch

DAY_S = 86_400


@pytest.mark.parametrize(
    ("looks", "elapsed_s"),
    [
        pytest.param([(1, 1, True)] * DAY_S, DAY_S, id="a day"),
        pytest.param([(1, 1, True), (1, 1, False)] * 10, 10, id="suspended"),
        pytest.param([(1, 0.01, True)] * 1050, 10, id="a fast monotonic clock"),
        pytest.param([(1, DAY_S, True)] * 10, 10, id="wall clocks that jump ahead"),
        pytest.param([(DAY_S, DAY_S, True)], 2, id="a machine that has slept"),
        pytest.param([(1, -DAY_S, True), *[(1, 1, True)] * 10], 10, id="wall clocks that are set back"),
    ],
)
def test_it_counts_no_more_than_each_clock(looks, elapsed_s):
    monotonic_s = wall_s = 1_000_000
    stopwatch = Stopwatch(lambda: monotonic_s, lambda: int(1000 * wall_s))
    for monotonic_step_s, wall_step_s, counts in looks:
        monotonic_s, wall_s = monotonic_s + monotonic_step_s, wall_s + wall_step_s
        stopwatch.look(counts=counts)
    assert stopwatch.elapsed_s == elapsed_s
