"""The checker of transactions: anomalies from the papers, good histories, and good ones with a planted mistake.

Transactions are written as in Elle's own tests: "ax1 ry12" appends 1 to list x, and reads list y as [1, 2].
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from random import Random
from typing import Any

import pytest

from mynode.tools.verification.checkers.dependencies import check_lists, check_registers, check_snapshots
from mynode.tools.verification.checkers.history import Anomaly, Level, Operation, Outcome
from mynode.tools.verification.workloads.basic import Lists, Registers

ALWAYS = (0, 1_000)
NAMES = {"a": "append", "r": "r", "w": "w"}


def txn(text: str, times: tuple[int, int] = ALWAYS, outcome: Outcome = Outcome.OK) -> Operation:
    steps = []
    for kind, key, *numbers in map(tuple, text.split()):
        read = tuple(map(int, numbers))
        steps.append((NAMES[kind], ord(key), read if kind == "r" else int("".join(numbers))))
    called, returned = times
    return Operation(0, "txn", tuple(steps), called, tuple(steps), returned, outcome)


def cells(text: str, times: tuple[int, int] = ALWAYS, outcome: Outcome = Outcome.OK) -> Operation:
    """The same of registers: "rx1" reads 1, "rx" reads nothing."""
    operation = txn(text, times, outcome)
    steps = tuple((kind, key, (value or (None,))[-1] if kind == "r" else value) for kind, key, value in operation.value)
    operation.asked = operation.value = steps
    return operation


@pytest.mark.parametrize(
    ("history", "name"),
    [
        # Adya 1999, H_phenomena; Kingsbury and Alvaro 2020, sections 2 and 7.
        ([txn("ax1 ay1"), txn("ax2 ay2"), txn("rx12 ry21")], "G0"),
        ([txn("ax1", outcome=Outcome.FAILED), txn("rx1")], "G1a"),
        ([txn("ax1 ax2"), txn("rx1"), txn("rx12")], "G1b"),
        ([txn("ax1 ry1"), txn("ay1 rx1")], "G1c"),
        ([txn("ax1 ay1"), txn("rx ry1"), txn("rx1")], "G-single"),
        ([txn("rx ax1"), txn("rx ax2"), txn("rx12")], "G-single"),  # lost update
        ([txn("rx ay1"), txn("ry ax1"), txn("rx1 ry1")], "G2"),  # write skew
        ([txn("ax1"), txn("ay1"), txn("rx1 ry"), txn("rx ry1")], "G2"),  # long fork
        ([txn("ax1", (0, 1)), txn("rx", (2, 3)), txn("rx1", (4, 5))], "G-single-realtime"),  # stale read
        ([txn("ax1", (0, 1)), txn("rx", (2, 3))], "G-single-realtime"),  # lost write
        ([txn("ax1", (0, 1)), txn("ax2", (2, 3)), txn("rx21", (4, 5))], "G0-realtime"),
        ([txn("ax1 ax2"), txn("rx12"), txn("rx21")], "incompatible order"),
        ([txn("rx12 rx1"), txn("ax1"), txn("ax2")], "internal"),
        ([txn("ax1 rx")], "internal"),
        ([txn("ax1"), txn("rx11")], "duplicate"),
        ([txn("rx1")], "unwritten"),
    ],
)
def test_anomalies_from_the_papers_are_named(history: Sequence[Operation], name: str) -> None:
    assert name in [anomaly.name for anomaly in check_lists(history)]


@pytest.mark.parametrize(
    ("history", "name"),
    [
        ([cells("wx1", outcome=Outcome.FAILED), cells("rx1")], "G1a"),
        ([cells("wx1 wx2"), cells("rx1")], "G1b"),
        ([cells("wx1 ry1"), cells("wy1 rx1")], "G1c"),
        ([cells("rx wx1"), cells("rx wx2")], "G2"),  # lost update
        ([cells("rx ry wy1"), cells("ry rx wx1")], "G2"),  # write skew
        ([cells("wx1"), cells("wy1"), cells("rx1 ry"), cells("rx ry1")], "G2"),  # long fork
        ([cells("rx wx1", (0, 1)), cells("rx", (2, 3))], "G-single-realtime"),  # stale read
        ([cells("rx wx1"), cells("rx1 rx")], "internal"),
    ],
)
def test_registers_show_them_too(history: Sequence[Operation], name: str) -> None:
    assert name in [anomaly.name for anomaly in check_registers(history)]


@pytest.mark.parametrize(
    ("history", "allowed_at"),
    [
        ([txn("rx ay1 ry1"), txn("ry ax1"), txn("rx1 ry1")], "repeatable read, read committed"),  # write skew
        ([txn("ax1 ay1"), txn("rx ry1")], "read committed"),  # read skew
        ([txn("ax1"), txn("rx rx1")], "read committed"),  # non-repeatable read
        ([txn("ax1"), txn("rx ax2 rx12")], "read committed"),  # the second writer waits, and continues
        ([txn("ax1"), txn("ay1"), txn("rx1 ry"), txn("rx ry1")], "read committed"),  # long fork, with fresh reads
        ([txn("ax1"), txn("ay1"), txn("rx1 ry"), txn("ry1 rx")], ""),  # long fork
        ([txn("ax1 rx1"), txn("ax2 rx2"), txn("rx12")], ""),  # the second writer did not wait
        ([txn("ax1"), txn("rx1 rx")], ""),  # a read goes back
        ([txn("ax1 ay1"), txn("rx1 ry")], ""),  # a transaction that was seen vanishes
        ([txn("ax1 ay1"), txn("ax2 ay2"), txn("rx12 ry21")], ""),  # dirty write
        ([txn("ax1", outcome=Outcome.FAILED), txn("rx1")], ""),  # dirty read
        ([txn("ax1 ax2"), txn("rx1"), txn("rx12")], ""),  # intermediate read
        ([txn("ax1 ry1"), txn("ay1 rx1")], ""),  # each reads the other's write
        ([txn("ax1", (0, 1)), txn("rx", (2, 3))], ""),  # stale read
        ([txn("ax1 rx")], ""),  # its own write is missing
    ],
)
def test_each_level_allows_only_its_own_anomalies(history, allowed_at):
    for level in Level:
        for operation in history:
            operation.level = level
        assert (not check_snapshots(history)) == (level.value in allowed_at), level


def test_an_anomaly_is_the_smallest_history_with_reasons() -> None:
    noise = [txn(f"ay{number}", (10 * number, 10 * number + 5)) for number in range(1, 9)]
    (found,) = check_lists([*noise, txn("ax1", (100, 101)), txn("rx", (102, 103)), txn("rx1 ry12345678", (104, 105))])
    assert [operation.called for operation in found.operations] in ([100, 102], [102, 100])
    assert sorted(found.reasons, key=len) == [
        "T1 had returned before T2 was called",
        "T2 read version None of key 120, which T1 replaced by 1",
    ]


# --- generated histories ----------------------------------------------------------------------------------------------


def generated(workload: Lists | Registers, random: Random, size: int = 150) -> list[Operation]:
    """What clients of a perfect database see: each transaction happens at one moment between call and return."""
    moments = sorted((random.uniform(0, 10 * size), number) for number in range(size))
    data: dict[int, list[Any]] = {}
    history = []
    for moment, _ in moments:
        _, asked = workload.choose(random)
        outcome = random.choice((*[Outcome.OK] * 6, Outcome.FAILED, Outcome.UNKNOWN))
        called, returned = int(moment - random.uniform(0, 60)), int(moment + random.uniform(1, 60))
        operation = Operation(0, "txn", asked, called, outcome=outcome)
        if outcome is not Outcome.UNKNOWN:
            operation.returned = returned
        if outcome is Outcome.OK or (outcome is Outcome.UNKNOWN and random.random() < 0.5):
            done = []
            for kind, key, value in asked:
                if kind == "r":
                    seen = tuple(data.get(key, ()))
                    done.append((kind, key, seen if workload.write == "append" else seen[-1] if seen else None))
                else:
                    data[key] = [*data.get(key, ()), value]
                    done.append((kind, key, value))
            operation.value = tuple(done) if outcome is Outcome.OK else None
        history.append(operation)
    return sorted(history, key=lambda each: each.called)


@pytest.mark.parametrize(("workload", "check"), [(Lists, check_lists), (Registers, check_registers)])
def test_good_histories_are_never_accused(
    workload: type[Lists | Registers], check: Callable[..., list[Anomaly]]
) -> None:
    for seed in range(20):
        assert check(generated(workload(), Random(seed))) == [], f"seed {seed}"


def last_reads(history: Sequence[Operation]) -> tuple[Operation, int, Operation, int]:
    """Two reads of one list, of at least two elements, with nothing written there by either, the second one later."""
    reads = [
        (operation, position)
        for operation in history
        if operation.outcome is Outcome.OK
        for position, (kind, key, value) in enumerate(operation.value)
        if kind == "r" and len(value) >= 2 and all((step[0], step[1]) != ("append", key) for step in operation.value)
        if sum(step[1] == key for step in operation.value) == 1
    ]
    for first, at in reads:
        for second, there in reads:
            if first.returned < second.called and first.value[at][1] == second.value[there][1]:
                return first, at, second, there
    raise AssertionError("there are two such reads")


def with_read(operation: Operation, position: int, seen: tuple[int, ...]) -> None:
    steps = [*operation.value]
    steps[position] = (*steps[position][:2], seen)
    operation.value = tuple(steps)


MUTATIONS: dict[str, Callable[[tuple[int, ...], tuple[int, ...]], tuple[int, ...]]] = {
    "a stale read": lambda first, _: first[:-1],
    "a lost element": lambda _, second: second[1:],
    "two elements in another order": lambda _, second: (second[1], second[0], *second[2:]),
    "an element twice": lambda _, second: (*second, second[0]),
    "an element from nowhere": lambda _, second: (*second, 999_999),
    "nothing": lambda _first, _second: (),
}


@pytest.mark.parametrize("mutation", MUTATIONS)
def test_a_good_history_with_one_mistake_is_accused(mutation: str) -> None:
    for seed in range(5):
        history = generated(Lists(), Random(seed), size=250)
        first, at, second, there = last_reads(history)
        with_read(second, there, MUTATIONS[mutation](first.value[at][2], second.value[there][2]))
        assert check_lists(history), f"seed {seed}"
