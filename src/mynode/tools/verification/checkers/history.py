"""What the clients did and saw, and its form as EDN, which Jepsen's checkers read.

{:index 0 :type :invoke :process 3 :f :txn :value [[:append 7 1] [:r 7 nil]] :time 1200}
{:index 1 :type :ok     :process 3 :f :txn :value [[:append 7 1] [:r 7 [1]]] :time 5300}
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Final, TypeAlias, Union

from mynode.base.frozen import Frozen
from mynode.tools.verification.checkers.linearizable import NEVER

Value: TypeAlias = Union[int, str, bool, "Sequence[Value]", None]
"""Texts are names, such as the kind of a step; data are numbers."""
MicroOperation: TypeAlias = tuple[str, int, Value]
"""A step of a transaction: ("r", key, what was read), ("w", key, number) or ("append", key, number)."""


class Outcome(Enum):
    """What the client was told, in Jepsen's words."""

    OK = "ok"
    FAILED = "fail"
    """It certainly did not happen."""
    UNKNOWN = "info"


class Level(Enum):
    """An isolation level, as SQL spells it."""

    SERIALIZABLE = "serializable"
    REPEATABLE_READ = "repeatable read"
    READ_COMMITTED = "read committed"


@dataclass(slots=True, eq=False)
class Operation:
    """One operation of a client.

    Attributes:
        process: who ran it. A process runs one operation at a time, and none after one of unknown outcome.
        function: what it does, such as "txn" or "read".
        asked, value: its value when it was called and when it returned; they differ in what was read.
        called, returned: in nanoseconds since the start. What has not returned (`NEVER`) may still happen.
        client: the protocol, and what else may matter about the client.
        sqlstate: why it failed, if the database said so.
    """

    process: int
    function: str
    asked: Value
    called: int
    value: Value = None
    returned: int = NEVER
    outcome: Outcome = Outcome.UNKNOWN
    client: str = ""
    level: Level = Level.SERIALIZABLE
    sqlstate: str = ""

    def __str__(self) -> str:
        returned = "never" if self.returned == NEVER else f"{self.returned / 1e9:.4f} s"
        seen = self.value if self.outcome is Outcome.OK else self.asked
        return (
            f"{self.called / 1e9:.4f} s to {returned}, process {self.process} ({self.client or 'client'}): "
            f"{self.function} {edn(seen)} {self.outcome.value} {self.sqlstate}".rstrip()
        )


class Anomaly(Frozen):
    """Something that must not happen.

    Attributes:
        name: as in the literature, for example "G-single".
        operations: the smallest history that shows it.
        reasons: why these operations contradict each other, in one sentence each.
    """

    name: str
    operations: tuple[Operation, ...]
    reasons: tuple[str, ...] = ()

    def __str__(self) -> str:
        return "\n".join([self.name, *map(str, self.operations), *self.reasons])


_KEYWORD: Final = re.compile(r"[A-Za-z][\w.-]*")


def edn(value: Value) -> str:
    """The value in EDN: `("r", 1, None)` is `[:r 1 nil]`. A text that cannot be a keyword becomes a string."""
    if value is None:
        return "nil"
    if isinstance(value, bool):
        return str(value).lower()
    if isinstance(value, int):
        return str(value)
    if isinstance(value, str):
        return f":{value}" if _KEYWORD.fullmatch(value) else json.dumps(value)
    return f"[{' '.join(map(edn, value))}]"


_LAST: Final = 1 << 62
"""Operations without an answer return after all others."""


def edn_lines(history: Iterable[Operation]) -> Iterator[str]:
    """Jepsen's form: a line when an operation is called, and one when it returns."""
    events: list[tuple[int, int, Operation]] = []
    for each in history:
        events += [(each.called, 0, each), (_LAST if each.returned == NEVER else each.returned, 1, each)]
    events.sort(key=lambda event: event[:2])
    last = max((time for time, _, _ in events if time != _LAST), default=0)
    for index, (time, is_return, each) in enumerate(events):
        kind = each.outcome.value if is_return else "invoke"
        value = each.value if is_return and each.outcome is Outcome.OK else each.asked
        yield (
            f"{{:index {index} :type :{kind} :process {each.process} :f :{each.function} "
            f":value {edn(value)} :time {min(time, last)}}}"
        )
