"""Checks what the proxy promises. `workloads.sessions` makes these operations:

| function | value                                                       |
|----------|-------------------------------------------------------------|
| `open`   | the session's key, and its state                            |
| `write`  | the key, a new number, two details, and the number's mark   |
| `look`   | the key, the state, and the numbers in its temporary table  |
| `steal`  | a session's key, and whether somebody else has got its lock |
| `read`   | all stored pairs of a number and a mark                     |
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Container, Iterator, Sequence
from typing import Any

from mynode.tools.verification.checkers.history import Anomaly, Operation, Outcome


def check_sessions(history: Sequence[Operation]) -> list[Anomaly]:
    """A session keeps its state and its lock for as long as it lasts, and each write is stored once, as it was told."""
    opened = {_fields(each)[0]: each for each in _done(history, "open")}
    writes = [each for each in history if each.function == "write"]
    found: list[Anomaly] = []
    for read in _done(history, "read"):
        found += _check_stored(read, [number for number, _ in _fields(read)], writes)
        marks = dict(_fields(read))
        for write in _done(writes, "write"):
            _, number, *_, mark = _fields(write)
            if marks.get(number, mark) != mark:
                why = f"the id, the UUID or a time of {number} is not what its client was told"
                found.append(Anomaly("replayed with other values", (write,), (why,)))
    for look in _done(history, "look"):
        key, state, numbers = _fields(look)
        if state != _fields(opened[key])[1]:
            why = "the process id, a setting or a prepared statement has changed"
            found.append(Anomaly("lost state", (opened[key], look), (why,)))
        found += _check_stored(look, numbers, [each for each in writes if _fields(each)[0] == key])
    for steal in _done(history, "steal"):
        key, has_lock = _fields(steal)
        if has_lock and key in opened and opened[key].returned < steal.called:
            later = [
                each for each in _done(writes, "write") if _fields(each)[0] == key and each.called > steal.returned
            ]
            if later:
                why = "the session has written after somebody else had its advisory lock"
                found.append(Anomaly("two holders", (opened[key], steal, later[0]), (why,)))
    return found


def _check_stored(read: Operation, numbers: Sequence[int], writes: Sequence[Operation]) -> Iterator[Anomaly]:
    counts = Counter(numbers)
    for write in writes:
        number = _fields(write)[1]
        if counts[number] > 1:
            yield Anomaly("written twice", (write, read), (f"{number} is there {counts[number]} times",))
        elif counts[number] and write.outcome is Outcome.FAILED:
            yield Anomaly("a failed write is there", (write, read), (f"{number} is there",))
        elif not counts[number] and write.outcome is Outcome.OK and write.returned < read.called:
            yield Anomaly("lost write", (write, read), (f"{number} is missing",))


def check_undisturbed(history: Sequence[Operation], conflicts: Container[str]) -> list[Anomaly]:
    """While only one node at a time fails, a client behind the proxy gets all answers, and no error but `conflicts`."""
    why = "a majority worked throughout, so the client should have seen only a pause"
    return [
        Anomaly("the client has noticed a fault", (each,), (why,))
        for each in history
        if each.outcome is not Outcome.OK and each.sqlstate not in conflicts
    ]


def _done(history: Sequence[Operation], function: str) -> Iterator[Operation]:
    return (each for each in history if each.function == function and each.outcome is Outcome.OK)


def _fields(operation: Operation) -> tuple[Any, ...]:
    value = operation.value if operation.outcome is Outcome.OK else operation.asked
    assert isinstance(value, tuple)
    return value
