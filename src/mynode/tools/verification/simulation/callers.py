"""Programs that use sessions during the simulated faults, and a check that the client reported every outcome correctly.

| the client reported a change as           | then at the end the data has                           |
|-------------------------------------------|--------------------------------------------------------|
| done                                      | the change, exactly once                               |
| not executed, or rolled back              | nothing of it                                          |
| unknown, or the program stopped waiting   | either; of a transaction, all of its changes or none   |

Deadlines often fall on the very moment at which a reply arrives, because such ties are where mistakes hide: every
message takes `in_process.LATENCY_S`, and deadlines are multiples of it.
"""

from __future__ import annotations

from collections import Counter, deque
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from random import Random
from typing import Final

import trio

from mynode.base.errors import MyNodeError, OutcomeUnknownError
from mynode.base.frozen import Frozen
from mynode.client.client import Client
from mynode.client.session import Session
from mynode.session.api import TransactionStatus
from mynode.tools.verification.simulation.in_process import LATENCY_S

TALLIES: Final = 2
TABLES: Final = (
    "CREATE TABLE deed (number INTEGER NOT NULL)",  # no key, so a change applied twice gives two rows
    "CREATE TABLE tally (id INTEGER PRIMARY KEY, n INTEGER NOT NULL)",
    *(f"INSERT INTO tally VALUES ({tally}, 0)" for tally in range(TALLIES)),
)
_LOG_LINES: Final = 25


class Reported(Enum):
    """The outcome of a statement or transaction, as the client reported it."""

    DONE = "done"
    UNDONE = "not executed"
    UNKNOWN = "unknown"


class _Unit(Frozen):
    """Changes that are applied together or not at all, their reported outcome, and the program's last statements."""

    changes: tuple[int, ...]
    reported: Reported
    log: tuple[str, ...]


class Ledger:
    """Records the reported outcome of every change, of all programs, and compares it with the data at the end.

    A change either inserts a row with its number or adds one to a tally.

    Attributes:
        tallied: for the changes that add to a tally: change number to tally.
        contradictions: a description of each wrong report found so far.
    """

    def __init__(self) -> None:
        self.tallied: dict[int, int] = {}
        self.contradictions: list[str] = []
        self._units: list[_Unit] = []
        self._last = 0

    def next(self, tally: int | None = None) -> int:
        """A number for a new change."""
        self._last += 1
        if tally is not None:
            self.tallied[self._last] = tally
        return self._last

    def settle(self, changes: Iterable[int], reported: Reported, log: Iterable[str]) -> None:
        """Record the outcome of changes that are applied together or not at all."""
        self._units.append(_Unit(tuple(changes), reported, tuple(log)))

    def judge(self, rows: Mapping[int, int], tallies: Mapping[int, int]) -> list[str]:
        """All contradictions between reports and data, given the count of rows for each change, and the tallies."""
        contradictions = list(self.contradictions)
        reported_of: dict[int, Counter[Reported]] = {tally: Counter() for tally in tallies}
        for unit in self._units:
            counts = {rows.get(change, 0) for change in unit.changes if change not in self.tallied}
            if not any(counts <= {count} for count in _ALLOWED[unit.reported]):
                found = ", ".join(f"{change}: {rows.get(change, 0)} times" for change in unit.changes)
                contradictions.append(
                    "\n".join([f"the client reported {unit.reported.value!r}, but found {found}", *unit.log])
                )
            for change in self.tallied.keys() & unit.changes:
                reported_of[self.tallied[change]][unit.reported] += 1
        for tally, value in tallies.items():
            least = reported_of[tally][Reported.DONE]
            if not least <= value <= least + reported_of[tally][Reported.UNKNOWN]:
                contradictions.append(f"tally {tally} is {value}, but the clients reported {dict(reported_of[tally])}")
        return contradictions

    def summary(self) -> str:
        """The number of changes with each outcome, as a line of text."""
        count = Counter(unit.reported for unit in self._units for _ in unit.changes)
        return f"{self._last} changes: " + ", ".join(f"{count[reported]} {reported.value}" for reported in Reported)


_ALLOWED: Final[Mapping[Reported, tuple[int, ...]]] = {
    Reported.DONE: (1,),
    Reported.UNDONE: (0,),
    Reported.UNKNOWN: (0, 1),
}

_SQL: Final = {
    "insert": "INSERT INTO deed VALUES (?)",
    "add": "UPDATE tally SET n = n + 1 WHERE id = ?",
    "look": "SELECT count(*) FROM deed WHERE number = ?",
    "fail": "SELECT 1 / 0",
    "show": "SHOW application_name",
    "begin": "BEGIN",
    "savepoint": "SAVEPOINT a",
    "rollback to": "ROLLBACK TO a",
    "release": "RELEASE a",
    "commit": "COMMIT",
    "rollback": "ROLLBACK",
}
_IDLE, _OPEN, _FAILED = TransactionStatus.IDLE, TransactionStatus.OPEN, TransactionStatus.FAILED
_CHOICES: Final[Mapping[TransactionStatus, Sequence[str]]] = {
    _IDLE: (
        *("insert",) * 4,
        *("begin",) * 6,
        "add",
        "look",
        "set",
        "show",
        "limit",
        "commit",
        "rollback",
        "execute",
        "stream",
        "transaction",
        "transaction",
    ),
    _OPEN: (
        *("insert",) * 6,
        *("commit",) * 3,
        "add",
        "look",
        "fail",
        "set",
        "savepoint",
        "savepoint",
        "rollback to",
        "release",
        "rollback",
        "abandon",
    ),
    _FAILED: ("rollback", "rollback", "rollback to", "rollback to", "commit", "insert", "look"),
}
"""What a program may do next, by transaction status. Repeated words are more likely."""
_DELAYS: Final = (1, 2, 2, 2, 3, 4, 5, 6, 6, 7, 8, 10, 12, 16)
"""Multiples of the latency after which statements are interrupted. Reads usually take 2 latencies, writes 6 to 8."""


@dataclass(slots=True)
class _Step:
    """A statement and its outcome.

    Attributes:
        kind: what it does: a key of `_SQL`, or "set", "limit", "execute", "stream", "transaction".
        change: the number of its change; 0 if it changes nothing.
        before, after: the session's transaction status.
        value: the first value of the result.
    """

    kind: str
    sql: str
    parameters: tuple[int, ...] = ()
    change: int = 0
    before: TransactionStatus = _IDLE
    after: TransactionStatus = _IDLE
    reported: Reported = Reported.UNKNOWN
    tag: str = ""
    value: object = None


class Caller:
    """One program. It runs random statements that suit the session's transaction status, and some that do not.

    Invariants:
        - `_pending` are the changes in the open transaction that the client reported as done, in order.
        - `_savepoints` has the length of `_pending` at each savepoint.
        - `_done` are the inserted numbers that are certainly committed.
        - `_settings` are the values that `application_name` may have now (several after an unknown outcome), and
          `_settings_before` those that it has after a rollback.
    """

    def __init__(self, name: str, ledger: Ledger, random: Random) -> None:
        self._name = name
        self._ledger = ledger
        self._random = random
        self._pending: list[int] = []
        self._savepoints: list[int] = []
        self._done: list[int] = []
        self._client: Client
        self._settings = {""}
        self._settings_before = {""}
        self._log: deque[str] = deque(maxlen=_LOG_LINES)

    async def work(self, client: Client, stop: trio.Event) -> None:
        """Use one session after the other until `stop` is set."""
        while not stop.is_set():
            self._client = client
            self._settings = {""}
            interrupted_share = self._random.choice((0.05, 0.2, 0.6))
            async with client.session() as session:
                for _ in range(self._random.randrange(5, 30)):
                    await self._do_something(session, interrupted_share)
                    await trio.sleep(self._random.choice((0, 0, 0.01, 0.1, 0.3)))
            self._end(Reported.UNDONE)

    async def _do_something(self, session: Session, interrupted_share: float) -> None:
        kind = self._random.choice(_CHOICES[session.transaction_status])
        if kind == "abandon":
            session.abandon()
            self._log.append("abandon")
            self._end(Reported.UNDONE)
            return
        step = self._step(kind)
        await self._run(session, step, interrupted_share)
        self._verify(step)

    def _step(self, kind: str) -> _Step:
        match kind:
            case "insert":
                number = self._ledger.next()
                return _Step(kind, _SQL[kind], (number,), number)
            case "add":
                tally = self._random.randrange(TALLIES)
                return _Step(kind, _SQL[kind], (tally,), self._ledger.next(tally))
            case "look":
                pending = [change for change in self._pending if change not in self._ledger.tallied]
                return _Step(kind, _SQL[kind], (self._random.choice((*self._done[-3:], *pending[-3:], 0)),))
            case "set":
                return _Step(kind, f"SET application_name = 'v{self._random.randrange(100)}'")
            case "limit":
                return _Step(kind, f"SET statement_timeout = {self._random.choice((0, 0, 2, 3, 5, 7, 9))}")
            case "execute" | "stream" | "transaction":
                number = self._ledger.next()
                return _Step(kind, f"{_SQL['insert']} RETURNING number", (number,), number)
        # The client must recognize BEGIN, COMMIT and so on after a comment, too.
        return _Step(kind, self._random.choice(("", "", "/* so */ ", "-- so\n")) + _SQL[kind])

    async def _run(self, session: Session, step: _Step, interrupted_share: float) -> None:
        """Run the statement; perhaps with a deadline, or stop waiting for it, or cancel it from another task."""
        is_interrupted = self._random.random() < interrupted_share
        interruption = self._random.choice(("timeout", "timeout", "give up", "cancel")) if is_interrupted else ""
        delay_s = self._random.choice(_DELAYS) * LATENCY_S
        began, step.before, said = trio.current_time(), session.transaction_status, "nothing"

        async def cancel() -> None:
            await trio.sleep(delay_s)
            session.cancel()

        async with trio.open_nursery() as nursery:
            if interruption == "cancel":
                nursery.start_soon(cancel)
            with trio.move_on_after(delay_s if interruption == "give up" else float("inf")):
                try:
                    timeout_s = delay_s if interruption == "timeout" else None
                    step.tag, step.value = await self._result(session, step, timeout_s)
                except MyNodeError as error:
                    step.reported = Reported.UNKNOWN if isinstance(error, OutcomeUnknownError) else Reported.UNDONE
                    said = f"{error.sqlstate} {error}"
                else:
                    step.reported, said = Reported.DONE, step.tag
            nursery.cancel_scope.cancel()
        step.after = session.transaction_status
        how = f"{interruption} after {1000 * delay_s:.1f} ms" if interruption else "not interrupted"
        self._log.append(
            f"{began:.4f} to {trio.current_time():.4f} s, {how}: {step.kind}: {step.sql} {step.parameters or ''}: "
            f"{said} ({step.before.name} to {step.after.name})"
        )

    async def _result(self, session: Session, step: _Step, limit_s: float | None) -> tuple[str, object]:
        """Run the statement; returns its tag and the first value of its result."""
        match step.kind:
            case "execute":
                result = await self._client.execute(step.sql, step.parameters, timeout=limit_s)
            case "stream":
                async with self._client.stream(step.sql, step.parameters, timeout=limit_s) as rows:
                    async for _ in rows:
                        await trio.lowlevel.checkpoint()
                return rows.tag, None
            case "transaction":
                result = await self._client.in_transaction(
                    lambda session: session.execute(step.sql, step.parameters), timeout=limit_s
                )
            case _:
                result = await session.execute(step.sql, step.parameters, timeout=limit_s)
        return result.tag, result.rows[0][0] if result.rows else None

    # --- checking the reports -----------------------------------------------------------------------------------------

    def _verify(self, step: _Step) -> None:
        """Check the outcome against everything that was reported before, and remember it."""
        is_done = step.reported is Reported.DONE
        if step.before is _IDLE:
            self._check(
                step.after is (_OPEN if is_done and step.kind == "begin" else _IDLE), "the wrong transaction status"
            )
            if step.change:
                self._settle([step.change], step.reported)
            if step.kind == "begin":
                self._settings_before = self._settings
        elif step.kind in ("commit", "rollback"):
            self._verify_end(step)
        else:
            self._check(step.after is not _IDLE, "the transaction ended without COMMIT or ROLLBACK")
            self._check(
                is_done or step.reported is Reported.UNDONE or step.after is _FAILED,
                "an unknown outcome in a transaction that is still open",
            )
            self._verify_part(step)
        if is_done and step.kind == "look":
            expected = int(step.parameters[0] in (*self._done, *self._pending))
            self._check(step.value == expected, f"{step.value} rows instead of {expected}")
        if is_done and step.kind == "show":
            self._check(step.value in self._settings, f"the setting is not one of {self._settings}")
            self._settings = {str(step.value)}
        if is_done and step.kind == "set":
            value = step.sql.split("'")[1]
            self._settings = {value} if step.before is _IDLE else self._settings | {value}

    def _verify_part(self, step: _Step) -> None:
        """Verify a statement in an open transaction, other than COMMIT and ROLLBACK."""
        is_done = step.reported is Reported.DONE
        self._check(not is_done or step.after is _OPEN, "a statement succeeded in a failed transaction")
        if step.change and is_done:
            self._pending.append(step.change)
        elif step.change:
            self._settle([step.change], Reported.UNDONE)
        elif is_done and step.kind == "savepoint":
            self._savepoints.append(len(self._pending))
        elif is_done and step.kind == "rollback to":
            self._settle(self._pending[self._savepoints[-1] :], Reported.UNDONE)
            del self._pending[self._savepoints[-1] :]
        elif is_done and step.kind == "release":
            self._savepoints.pop()

    def _verify_end(self, step: _Step) -> None:
        """Verify a COMMIT or ROLLBACK."""
        if step.after is not _IDLE:
            self._check(step.reported is Reported.UNDONE, "the transaction is still open after COMMIT or ROLLBACK")
        elif step.kind == "rollback" or step.tag == "ROLLBACK":
            self._end(Reported.UNDONE)
        else:
            settings = self._settings
            self._end(step.reported)
            self._settings = self._settings | settings

    def _end(self, reported: Reported) -> None:
        """Record the outcome of the transaction that ended; does nothing if none was open."""
        self._settle(self._pending, reported)
        self._pending = []
        self._savepoints.clear()
        self._settings = self._settings_before

    def _settle(self, changes: Sequence[int], reported: Reported) -> None:
        if changes:
            self._ledger.settle(changes, reported, self._log)
        if reported is Reported.DONE:
            self._done += [change for change in changes if change not in self._ledger.tallied]

    def _check(self, is_true: bool, what: str) -> None:
        if not is_true:
            self._ledger.contradictions.append("\n".join([f"{self._name}: {what}", *self._log]))
