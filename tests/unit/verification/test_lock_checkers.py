"""The checkers of counters, listeners, constraints, queues and mutexes tell good histories from bad ones."""

from __future__ import annotations

from functools import partial

import pytest

from mynode.base.errors import ConfigError
from mynode.tools.verification.checkers.history import Level, Operation, Outcome
from mynode.tools.verification.checkers.locks import (
    check_calm,
    check_constraints,
    check_counter,
    check_listeners,
    check_mutex,
    check_queues,
    check_rewrites,
)
from mynode.tools.verification.workloads.clients import choose_workloads


def done(function, value, times=(0, 9)):
    return Operation(0, function, value, times[0], value, times[1], Outcome.OK)


def failed(function, value, sqlstate="40001", level=Level.READ_COMMITTED):
    return Operation(0, function, value, 0, None, 1, Outcome.FAILED, level=level, sqlstate=sqlstate)


def lost(function, value):
    return Operation(0, function, value, 0)


def claim(worker, *jobs):
    return 1, worker, "one", 0, jobs


def queue(*rows):
    return done("read", (1, rows), (10, 11))


def hold(turn):
    return done("hold", (1, "try", 0, turn))


BROKEN_ORDER = "notifications missing, repeated or out of order"
check_two_rows = partial(check_rewrites, rows=2)
CASES = [
    (check_calm, [failed("add", None, "40P01"), failed("add", None, level=Level.REPEATABLE_READ)], ""),
    (check_calm, [failed("add", None)], "40001 at READ COMMITTED without a fault"),
    (check_calm, [failed("hold", None, "55L01")], "advisory locks lost without a fault"),
    (check_calm, [lost("add", None)], "no answer without a fault"),
    (check_calm, [done("add", 1, (0, 26 * 10**9))], "no answer without a fault"),
    (check_counter, [done("add", 2), done("add", 1), done("read", 0), done("read", 2, (10, 11))], ""),
    (check_counter, [lost("add", None), done("read", 0, (1, 2)), done("add", 2, (3, 4))], ""),
    (check_counter, [done("add", 1), done("add", 1)], "lost update"),
    (check_counter, [done("add", 1, (0, 1)), done("read", 0, (2, 3))], "counter went back"),
    (check_counter, [lost("add", None), done("read", 1, (1, 2)), done("add", 1, (3, 4))], "counter went back"),
    (check_counter, [failed("add", None), done("read", 1)], "counted too much"),
    (check_counter, [done("add", 2)], "counted too much"),
    (check_two_rows, [done("add", (1, (1, 1))), done("add", (2, None)), done("read", (2, (1, 1)))], ""),
    (check_two_rows, [lost("add", None), done("read", (0, (1, 0)))], "part of a large transaction"),
    (check_two_rows, [done("read", (0, (0,)))], "part of a large transaction"),
    (check_two_rows, [done("add", (1, (1, 1))), done("add", (1, None))], "lost update"),
    (check_listeners, [done("listen", (4, 6, (4, 5, 6, 7))), done("listen", (4, 4, ()))], ""),
    (check_listeners, [done("listen", (4, None, (5,))), done("listen", (4, None, ()))], ""),
    (check_listeners, [done("listen", (4, 7, (5, 7)))], BROKEN_ORDER),
    (check_listeners, [done("listen", (4, None, (6, 7)))], BROKEN_ORDER),
    (check_listeners, [done("listen", (4, 6, (6, 5)))], BROKEN_ORDER),
    (check_listeners, [done("listen", (4, 6, (5, 5, 6)))], BROKEN_ORDER),
    (check_listeners, [done("listen", (4, 6, (5,)))], "notifications stopped silently"),
    (check_listeners, [done("listen", (4, 5, ()))], "notifications stopped silently"),
    (check_constraints, [done("read", (3, True, (0, 1))), done("read", (3, False, ()))], ""),
    (check_constraints, [done("read", (3, False, (1,)))], "foreign key violated"),
    (check_constraints, [done("read", (3, True, (1, 1)))], "unique constraint violated"),
    (check_queues, [done("put", (1, 5)), done("claim", claim(8, 5)), queue((5, 8, 1))], ""),
    (check_queues, [done("put", (1, 5)), lost("put", (1, 6)), lost("claim", claim(8)), queue((5, 8, 1))], ""),
    (check_queues, [done("claim", claim(8, 5)), done("claim", claim(9, 5))], "job taken twice"),
    (check_queues, [lost("claim", claim(8)), done("claim", claim(9, 5)), queue((5, 9, 2))], "job taken twice"),
    (check_queues, [done("claim", claim(8, 5)), queue((5, 0, 0))], "taking a job had no effect"),
    (check_queues, [failed("claim", claim(8)), queue((5, 8, 1))], "job taken without telling the worker"),
    (check_queues, [done("claim", claim(8)), queue((5, 8, 1))], "job taken without telling the worker"),
    (check_queues, [done("put", (1, 5)), queue()], "lost job"),
    (check_mutex, [hold(0), hold(1), hold(None), hold(None), done("share", (1, 0, 2, 2))], ""),
    (check_mutex, [hold(0), hold(0)], "two holders"),
    (check_mutex, [done("share", (1, 0, 2, 3))], "two holders"),
    (check_mutex, [hold(0), done("read", (1, (0, 0)))], "two holders"),
]


@pytest.mark.parametrize(("check", "history", "name"), CASES)
def test_each_checker_tells_good_from_bad(check, history, name):
    assert [anomaly.name for anomaly in check(history)] == [name] * bool(name)


@pytest.mark.parametrize(("name", "message"), [("flood", "there is no workload"), ("schema changes", "another")])
def test_workloads_that_cannot_run_are_refused(name, message):
    with pytest.raises(ConfigError, match=message):
        choose_workloads([name])
