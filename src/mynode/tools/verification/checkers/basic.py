"""Checks histories of single registers, accounts, sets, numbered tickets and doctors on call.

The checkers for transactions on lists and registers are in `dependencies`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import Final

from mynode.tools.verification.checkers.history import Anomaly, Operation, Outcome, Value
from mynode.tools.verification.checkers.linearizable import NEVER, Kind, is_linearizable
from mynode.tools.verification.checkers.linearizable import Operation as Step

ACCOUNTS: Final = 8
DEPOSIT: Final = 100
"""The balance of each account at the beginning."""
_KINDS: Final = {"read": Kind.READ, "write": Kind.WRITE, "swap": Kind.SWAP}


def check_single_registers(history: Sequence[Operation]) -> list[Anomaly]:
    """Each register must be linearizable; it begins at 0.

    For example, after `write [7 1]` has returned, `read [7 0]` must not follow, on whichever node. Values are
    `[register, number]`, and for a swap `[register, expected, number, whether it was swapped]`.
    """
    by_key: defaultdict[int, list[Operation]] = defaultdict(list)
    for each in history:
        if each.outcome is not Outcome.FAILED:
            by_key[_numbers(each.asked)[0]].append(each)
    return [
        Anomaly("not linearizable", tuple(_smallest(operations)))
        for operations in by_key.values()
        if not _is_linearizable(operations)
    ]


def _is_linearizable(operations: Iterable[Operation]) -> bool:
    return is_linearizable(map(_step, operations), 0)


def _step(operation: Operation) -> Step:
    _, *numbers = _numbers(operation.asked if operation.returned == NEVER else operation.value)
    kind = _KINDS[operation.function]
    if kind is Kind.SWAP:
        expected, value, *swapped = numbers
        return Step(kind, operation.called, value, expected, swapped == [True], operation.returned)
    return Step(kind, operation.called, numbers[0] if numbers else 0, returned=operation.returned)


def _smallest(operations: list[Operation]) -> list[Operation]:
    """Leave out what is not needed for the contradiction.

    A read can always be left out. A write can be left out only together with all reads of its value, and only if no
    swap needs it. Otherwise the rest would be wrong for another reason.
    """
    steps = {each: _step(each) for each in operations}
    needed = operations
    for candidate in reversed(operations):
        step = steps[candidate]
        value = step.value
        if step.kind is Kind.READ:
            rest = [each for each in needed if each is not candidate]
        elif any(steps[each].kind is Kind.SWAP and steps[each].expected == value for each in needed):
            continue
        else:
            rest = [each for each in needed if steps[each].value != value]
        if not _is_linearizable(rest):
            needed = rest
    return needed


def check_bank(history: Iterable[Operation]) -> list[Anomaly]:
    """Transfers keep the total, and no account is overdrawn.

    For example, with two accounts of 100 each, a read of `[70 100]` has seen half of a transfer of 30.
    """
    total = ACCOUNTS * DEPOSIT
    return [
        Anomaly("wrong balances", (each,), (f"they add up to {sum(balances)}, not {total}, or one is negative",))
        for each in history
        if each.function == "read" and each.outcome is Outcome.OK
        if sum(balances := _numbers(each.value)) != total or min(balances) < 0 or len(balances) != ACCOUNTS
    ]


def check_sets(history: Sequence[Operation]) -> list[Anomaly]:
    """A read contains each element that was inserted before it exactly once, and no element whose insertion failed.

    For example, `add [3 8]` returns; a later `read [3 []]` has lost 8. Values are `[set, element]` and
    `[set, [element …]]`.
    """
    anomalies = []
    adds: defaultdict[int, dict[int, Operation]] = defaultdict(dict)
    for each in history:
        if each.function == "add":
            target, added = _numbers(each.asked)
            adds[target][added] = each
    for read in history:
        if read.function != "read" or read.outcome is not Outcome.OK:
            continue
        assert isinstance(read.value, Sequence)
        key, found = read.value
        assert isinstance(key, int)
        elements = _numbers(found)
        if len(set(elements)) < len(elements):
            anomalies.append(Anomaly("duplicate element", (read,)))
        for element, add in adds[key].items():
            if element in elements:
                if add.outcome is Outcome.FAILED or add.called > read.returned:
                    anomalies.append(Anomaly("element from nowhere", (add, read)))
            elif add.outcome is Outcome.OK and add.returned < read.called:
                anomalies.append(Anomaly("lost element", (add, read)))
    return anomalies


def check_unique(history: Iterable[Operation]) -> list[Anomaly]:
    """No number is given twice: `take 5` and `take 5` contradict each other."""
    owners: dict[Value, Operation] = {}
    anomalies = []
    for each in history:
        if each.outcome is Outcome.OK and (owner := owners.setdefault(each.value, each)) is not each:
            anomalies.append(Anomaly("duplicate number", (owner, each)))
    return anomalies


def check_rising(history: Iterable[Operation]) -> list[Anomaly]:
    """Numbers rise in the order of the calls: after `take 5` has returned, `take 4` must not be called."""
    anomalies = []
    last_called: Operation | None = None
    for each in sorted((each for each in history if each.outcome is Outcome.OK), key=lambda it: _numbers([it.value])):
        if last_called is None or last_called.called <= each.called:
            last_called = each
        elif each.returned < last_called.called:
            anomalies.append(Anomaly("numbers out of order", (each, last_called)))
    return anomalies


def check_on_call(history: Iterable[Operation]) -> list[Anomaly]:
    """Of two doctors on call, one may leave, if the other stays: write skew (G2) would let both leave.

    For example, `leave [4 0 true]` and `leave [4 1 true]`: in pair 4, neither saw that the other had left. A doctor who
    had to stay has `false`.
    """
    gone: dict[int, Operation] = {}
    anomalies = []
    for each in history:
        if each.outcome is Outcome.OK:
            pair, _, has_left = _numbers(each.value)
            if has_left and (other := gone.setdefault(pair, each)) is not each:
                anomalies.append(Anomaly("write skew", (other, each)))
    return anomalies


def _numbers(value: Value) -> tuple[int, ...]:
    assert isinstance(value, Sequence)
    return tuple(each for each in value if isinstance(each, int))
