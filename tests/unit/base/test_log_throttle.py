from __future__ import annotations

from mynode.base.log_throttle import INTERVAL_S, MAX_KINDS, LogThrottle


def test_the_first_of_a_kind_then_one_in_a_while_with_the_number_left_out() -> None:
    now = [0.0]
    throttle = LogThrottle(lambda: now[0])
    assert [throttle.due("a"), throttle.due("a"), throttle.due("b"), throttle.due("a")] == [{}, None, {}, None]
    now[0] = INTERVAL_S
    assert [throttle.due("a"), throttle.due("a"), throttle.due("b")] == [{"left_out": 2}, None, {}]


def test_kinds_are_bounded() -> None:
    throttle = LogThrottle(lambda: 0.0)
    assert all(throttle.due(kind) == {} for kind in range(10 * MAX_KINDS))
    assert len(throttle._kinds) <= MAX_KINDS
