"""The checkers of single registers, accounts, sets, tickets and doctors on call; and histories as EDN."""

from __future__ import annotations

from collections.abc import Callable, Sequence

import pytest

from mynode.tools.verification.checkers.basic import (
    check_bank,
    check_on_call,
    check_rising,
    check_sets,
    check_single_registers,
    check_unique,
)
from mynode.tools.verification.checkers.history import Anomaly, Operation, Outcome, Value, edn, edn_lines
from mynode.tools.verification.checkers.linearizable import NEVER

FULL = (100,) * 8


def done(function: str, value: Value, times: tuple[int, int], outcome: Outcome = Outcome.OK) -> Operation:
    return Operation(0, function, value, times[0], value, times[1], outcome)


def lost(function: str, value: Value, called: int) -> Operation:
    return Operation(0, function, value, called)


CASES: list[tuple[Callable[[Sequence[Operation]], list[Anomaly]], list[Operation], list[str]]] = [
    (check_single_registers, [done("write", (7, 1), (0, 1)), done("read", (7, 1), (2, 3))], []),
    (check_single_registers, [done("write", (7, 1), (0, 1)), done("read", (7, 0), (2, 3))], ["not linearizable"]),
    (
        check_single_registers,
        [lost("write", (7, 1), 0), done("read", (7, 0), (2, 3)), done("read", (7, 1), (4, 5))],
        [],
    ),
    (check_single_registers, [done("swap", (7, 0, 1, True), (0, 1)), done("read", (7, 1), (2, 3))], []),
    (check_single_registers, [done("swap", (7, 0, 1, False), (0, 1))], ["not linearizable"]),
    (check_bank, [done("read", FULL, (0, 1))], []),
    (check_bank, [done("read", (70, *FULL[1:]), (0, 1))], ["wrong balances"]),
    (check_bank, [done("read", (-10, 210, *FULL[2:]), (0, 1))], ["wrong balances"]),
    (check_sets, [done("add", (3, 8), (0, 1)), done("read", (3, (8,)), (2, 3))], []),
    (check_sets, [done("add", (3, 8), (0, 1)), done("read", (3, ()), (2, 3))], ["lost element"]),
    (check_sets, [done("add", (3, 8), (0, 4)), done("read", (3, ()), (2, 3))], []),
    (check_sets, [lost("add", (3, 8), 0), done("read", (3, (8,)), (2, 3))], []),
    (check_sets, [lost("add", (3, 8), 0), done("read", (3, (8, 8)), (2, 3))], ["duplicate element"]),
    (
        check_sets,
        [done("add", (3, 8), (0, 1), Outcome.FAILED), done("read", (3, (8,)), (2, 3))],
        ["element from nowhere"],
    ),
    (
        check_unique,
        [done("take", 5, (0, 1)), done("take", 6, (0, 1)), lost("take", None, 0), lost("take", None, 0)],
        [],
    ),
    (check_unique, [done("take", 5, (0, 1)), done("take", 5, (0, 1))], ["duplicate number"]),
    (check_rising, [done("take", 5, (0, 3)), done("take", 4, (2, 3)), done("take", 9, (4, 5))], []),
    (check_rising, [done("take", 5, (0, 1)), done("take", 4, (2, 3))], ["numbers out of order"]),
    (check_on_call, [done("leave", (4, 0, True), (0, 1)), done("leave", (4, 1, False), (0, 1))], []),
    (check_on_call, [done("leave", (4, 0, True), (0, 1)), done("leave", (4, 1, True), (0, 1))], ["write skew"]),
]


@pytest.mark.parametrize(("check", "history", "names"), CASES)
def test_each_checker_tells_good_from_bad(
    check: Callable[[Sequence[Operation]], list[Anomaly]], history: list[Operation], names: list[str]
) -> None:
    assert [anomaly.name for anomaly in check(history)] == names


def test_a_register_shows_only_what_contradicts_itself() -> None:
    noise = [done("write", (7, value), (10 * value, 10 * value + 1)) for value in range(2, 9)]
    reads = [done("read", (7, value), (10 * value + 2, 10 * value + 3)) for value in range(2, 9)]
    stale = [done("write", (7, 1), (100, 101)), done("read", (7, 8), (102, 103))]
    (found,) = check_single_registers([*noise, *reads, *stale])
    assert [str(each).partition(": ")[2] for each in found.operations] == [
        "write [7 8] ok",
        "write [7 1] ok",
        "read [7 8] ok",
    ]


def test_a_text_that_cannot_be_a_keyword_is_written_as_a_string() -> None:
    assert edn(("session", "", "FOR UPDATE")) == '[:session "" "FOR UPDATE"]'


def test_histories_are_written_as_jepsen_reads_them() -> None:
    asked = (("append", 1, 5), ("r", 1, None))
    history = [
        Operation(0, "txn", asked, 10, (("append", 1, 5), ("r", 1, (4, 5))), 30, Outcome.OK),
        Operation(1, "txn", (("r", 2, None),), 20, returned=NEVER),
    ]
    assert [*edn_lines(history)] == [
        "{:index 0 :type :invoke :process 0 :f :txn :value [[:append 1 5] [:r 1 nil]] :time 10}",
        "{:index 1 :type :invoke :process 1 :f :txn :value [[:r 2 nil]] :time 20}",
        "{:index 2 :type :ok :process 0 :f :txn :value [[:append 1 5] [:r 1 [4 5]]] :time 30}",
        "{:index 3 :type :info :process 1 :f :txn :value [[:r 2 nil]] :time 30}",
    ]
