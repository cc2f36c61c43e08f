"""Lets long sync work pause, from any depth of the call stack, so that the node's other tasks can run.

Code with a long loop only calls `pause_if_due()` in it. Most calls return at once. When the work has used its turn of a
few milliseconds, the call first lets other tasks run; it raises an error if the statement was cancelled meanwhile.

    actor ── drives ──► Work.advance ── a turn ──► greenlet: steps.send(…) ─► … ─► pause_if_due()
      ▲                      │ yields Pause                                              │
      └─ runs other tasks ◄──┴──────────── switches back, and the stack stays as it is ◄─┘

A greenlet is a separate call stack in the same thread. Nothing runs in parallel, and other tasks can run only at calls
of `pause_if_due` and `wait_for`. Work in a greenlet must never wait with Trio.

`wait_for` uses the same switch for any other effect. So a function such as `nextval` can wait for the node, although
its callers are not generators.
"""

from __future__ import annotations

import threading
from bisect import bisect_left
from collections.abc import Callable, Collection, Generator, Iterable, Iterator, Mapping
from contextlib import contextmanager
from contextvars import Context
from itertools import chain, count, islice
from time import perf_counter
from types import NoneType
from typing import Any, Final, Protocol

from greenlet import GreenletExit, getcurrent, greenlet
from msgspec import Struct

from mynode.base.errors import InvariantViolation, MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.invariant import invariant, unreachable

TURN_S: Final = 0.002
"""How long work runs before it pauses."""
_LONG_TURN_S: Final = 0.008
"""A turn of rpc_front holds up the event loop for about as long."""
_FEW_ITEMS: Final = 4
MOST_AT_ONCE: Final = 16
_SORTED_AT_ONCE: Final = 8_192
_QUICK_ITEMS: Final = 256
_FREED_AT_ONCE: Final = 4_096
"""Freeing this many rows, or other objects, takes less than a millisecond."""
_MOST_IDLE: Final = 256
"""How many idle workers a thread keeps. Each paused statement needs one, and a new one maps memory for its stack."""


class _Clock:
    """The time for turns.

    Attributes:
        now: returns the time.
        turn, long_turn: the length of a turn, and of a prolonged one.
        due: no turn ends before this time, so most calls of `pause_if_due` only compare it. (If several threads take
            turns, a turn may last twice as long.)
    """

    __slots__ = ("due", "long_turn", "now", "turn")

    def __init__(self) -> None:
        self.now: Callable[[], float] = perf_counter
        self.turn: float = TURN_S
        self.long_turn: float = _LONG_TURN_S
        self.due: float = 0


_clock: Final = _Clock()


class Pause(Frozen):
    """The effect that lets other tasks run. Its answer is None."""


class End(Frozen):
    """Instead of an effect: the steps have returned, or raised an exception."""


_PAUSE: Final = Pause()
END: Final = End()
_NO_LOANS: Final[Mapping[object, Any]] = {}


def pause_if_due() -> None:
    """Let other tasks run if this turn has lasted longer than `TURN_S`. Otherwise this takes less than 0.1 µs.

    Does nothing if the work does not run under `paced`: in tools, in most tests, and when entries are applied.

    If the statement was ended during the pause (by a cancellation, a timeout or the end of the node), this raises the
    reason. It is never a `SqlError`, so code that catches errors of expressions does not catch it.
    """
    if _clock.now() >= _clock.due:
        _look_closer()


def _look_closer() -> None:
    worker = getcurrent()
    if isinstance(worker, _Worker):
        worker.pause_if_due()
    else:
        _clock.due = _clock.now() + _clock.turn  # later turns end after this time, and the next calls are fast


def prolong_turn() -> None:
    """Let this turn last `_LONG_TURN_S`. A further call in the same turn does nothing.

    For work that a short statement does only once, such as planning. After a pause, the statement needs a task, and
    waits behind the long ones.
    """
    worker = getcurrent()
    if isinstance(worker, _Worker):
        worker.due = worker.began + _clock.long_turn


class TooLongError(MyNodeError):
    """See `without_waits`."""


def without_waits[T](most_pauses: float, work: Callable[[], T]) -> T:
    """Call `work`. It ends with `TooLongError` instead of waiting, or of pausing more often than this.

    Inside another such call, the pauses of `work` do not count for the outer one.
    """
    worker = getcurrent()
    if not isinstance(worker, _Worker):
        return work()
    outer, worker.pauses_left = worker.pauses_left, most_pauses
    try:
        return work()
    finally:
        worker.pauses_left = outer


def can_wait() -> bool:
    """Whether the work runs under `paced`, and not in `without_waits`."""
    worker = getcurrent()
    return isinstance(worker, _Worker) and worker.pauses_left is None


class NodeRequest(Frozen):
    """The base class of effects that code below the session layer waits for. See `actors.plumbing.cluster_services`."""


class GoOn(NodeRequest):
    """Asks to go on after a cancel request or `statement_timeout` that a routine handles. Result: whether it may."""


def wait_for(effect: object) -> Any:
    """Yield an effect from any depth of the call stack, as if the generator under `paced` had. Returns its answer.

    Raises:
        TooLongError: the work cannot wait; see `can_wait`.
        MyNodeError: the effect failed, or the statement was ended meanwhile.
    """
    worker = getcurrent()
    if not isinstance(worker, _Worker) or worker.pauses_left is not None:
        raise TooLongError("the work needs to wait")
    return worker.wait_for(effect)


def in_place[T](steps: Generator[Any, Any, T]) -> T:
    """Like `yield from steps`, for a function that is not a generator. Each effect is passed to `wait_for`."""
    try:
        effect = steps.send(None)
        while True:
            try:
                answer = wait_for(effect)
            except BaseException as error:
                effect = steps.throw(error)
            else:
                effect = steps.send(answer)
    except StopIteration as stop:
        result: T = stop.value
        return result


class Loan(Protocol):
    """Something that work should hold only while it computes; see `borrowed`."""

    def give_back(self) -> None:
        """Return what is unused. The work may go on, and borrow more."""


def borrowed[Lent: Loan](make: Callable[[], Lent]) -> Lent:
    """The running work's object from `make`, which is called once.

    Its `give_back` is called whenever the work's generator yields an effect, and when it ends. Outside `paced`, each
    call returns a new object.
    """
    worker = getcurrent()
    if not isinstance(worker, _Worker):
        return make()
    if make not in (work := worker.work).loans:
        work.loans = {**work.loans, make: make()}
    loan: Lent = work.loans[make]
    return loan


def with_pauses[T](items: Iterable[T]) -> Iterator[T]:
    """The same items, with calls of `pause_if_due` in between, for loops inside C functions such as `set(items)`."""
    rest = iter(items)
    if (type(items) is tuple or type(items) is list) and len(items) <= _FEW_ITEMS:
        pause_if_due()
        return rest
    return chain.from_iterable(between_pauses(rest))


def in_portions[T](items: Collection[T]) -> Iterable[Collection[T]]:
    """The items in groups with pauses in between, for loops that take less than a microsecond for each item."""
    pause_if_due()
    return (items,) if len(items) <= _QUICK_ITEMS else portions_of(items, _QUICK_ITEMS)


def portions_of[T](items: Iterable[T], most: int) -> Iterator[list[T]]:
    """The items in lists of at most so many, with a call of `pause_if_due` for each."""
    rest = iter(items)
    while portion := list(islice(rest, most)):
        pause_if_due()
        yield portion


def sorted_with_pauses[Key: bytes | tuple[Any, ...]](keys: Iterable[Key]) -> list[Key]:
    """Like `sorted`, but with pauses: it sorts portions, and merges them range by range."""
    portions = list(map(sorted, portions_of(keys, _SORTED_AT_ONCE)))
    if len(portions) <= 1:
        return portions[0] if portions else []
    step = _SORTED_AT_ONCE // len(portions) + 1
    limits = sorted(chain.from_iterable(portion[::step] for portion in portions))[len(portions) :: len(portions)]
    cuts = [[0, *[bisect_left(portion, limit) for limit in limits], len(portion)] for portion in portions]
    found: list[Key] = []
    for at in range(len(limits) + 1):
        pause_if_due()
        found += sorted(
            chain.from_iterable(each[cut[at] : cut[at + 1]] for each, cut in zip(portions, cuts, strict=True))
        )
    return found


def between_pauses[T](items: Iterator[T]) -> Iterator[tuple[T, ...]]:
    """The items in small groups, with a call of `pause_if_due` for each.

    The calls come after 1 item, then after 4 more, then after every 16; after a pause they start again at 1. So even if
    each item takes a millisecond, such as the hash of a long text, a turn does not last much longer than planned.
    """
    at_once = 1
    while portion := tuple(islice(items, at_once)):
        if _clock.now() >= _clock.due:
            at_once = 1
        elif at_once < MOST_AT_ONCE:
            at_once *= 4
        pause_if_due()
        yield portion


def empty[T, Value](held: list[T] | set[T] | dict[T, Value]) -> None:
    """Remove all items, with pauses, since freeing a million rows at once takes a tenth of a second.

    Raises nothing, so that it can be used in any `finally`. If the statement is ended during a pause, the next call of
    `pause_if_due` raises the reason.
    """
    while len(held) > _FREED_AT_ONCE:
        if isinstance(held, list):
            del held[-_FREED_AT_ONCE:]
        else:
            take = held.pop if isinstance(held, set) else held.popitem
            for _ in range(_FREED_AT_ONCE):
                take()
        pause_to_clean_up()
    held.clear()


def pause_to_clean_up() -> None:
    """Like `pause_if_due`, but raises nothing; see `empty`."""
    worker = getcurrent()
    if isinstance(worker, _Worker):
        worker.pause_to_clean_up()


class _Worker(greenlet):
    """Runs one step of a `Work` after another, on its own stack.

    Invariant: it either is in the middle of a step of `work`, or is idle in `_idle.workers`, or is garbage.

    Attributes:
        began, due: when its turn began, and when it ends.
        end: the reason why the statement was ended during a pause in `empty`, until it can be raised.
        pauses_left: given in `without_waits`.
    """

    work: Work
    began: float
    due: float
    end: BaseException | None = None
    pauses_left: float | None = None

    def pause_if_due(self) -> None:
        self._raise_end()
        if (now := _clock.now()) < self.due:
            _clock.due = min(self.due, now + _clock.turn)
            return
        if self.pauses_left is not None:
            if self.pauses_left < 1:
                raise TooLongError("the work needs another pause")
            self.pauses_left -= 1
        self._yield(_PAUSE)

    def wait_for(self, effect: object) -> Any:
        self._raise_end()
        return self._yield(effect)

    def pause_to_clean_up(self) -> None:
        if _clock.now() >= self.due:
            try:
                self._yield(_PAUSE)
            except BaseException as error:
                self.end = error

    def _yield(self, effect: object) -> Any:
        """Hand the effect to the caller of `Work.advance`, and keep this stack until the answer comes."""
        work = self.work
        work.stack = self
        self.parent.switch(effect)
        work.stack = None
        if isinstance(work.answer, BaseException):
            raise work.take_answer()
        return work.take_answer()

    def run(self) -> None:
        while True:
            self.parent.switch(self._step(self.work))

    def _step(self, work: Work) -> object:
        """Resume the generator. Returns what it yields, or `END`."""
        try:
            steps = work.steps
            effect = (steps.throw if isinstance(work.answer, BaseException) else steps.send)(work.take_answer())
            while self.end is not None:
                # An error for the client is dropped. The effect may be the last reply, where nothing would catch it.
                # The driver, which knows what the effect is, ends the statement again if that is still needed.
                work.answer, self.end = self.end, None
                if not isinstance(work.answer, MyNodeError):
                    effect = steps.throw(work.take_answer())
                work.answer = None
        except StopIteration as stop:
            work.answer = stop.value
        except GreenletExit:  # It is garbage.
            raise
        except BaseException as error:
            work.failure = error
        else:
            return effect
        finally:
            for loan in work.loans.values():
                loan.give_back()
        self.end = None
        return END

    def _raise_end(self) -> None:
        if self.end is not None:
            end, self.end = self.end, None
            raise end


class _Idle(threading.local):
    """The idle workers of this thread. Creating one takes longer than running a short statement."""

    def __init__(self) -> None:
        self.workers: list[_Worker] = []


_idle: Final = _Idle()


class Work(Struct, eq=False):
    """A generator whose code can pause and wait at any depth. It has a stack of its own only while it does.

    If it is not run to its end, it must be closed, in the thread that has advanced it.

    Attributes:
        variables: the context in which it runs.
        answer: the answer on its way to the steps; after their end, what they have returned.
        failure: what they have raised instead.
        loans: see `borrowed`.
    """

    steps: Generator[Any, Any, Any]
    variables: Context | None
    answer: Any = None
    failure: BaseException | None = None
    loans: Mapping[object, Any] = _NO_LOANS
    stack: _Worker | None = None

    def advance(self, answer: object = None) -> Any:
        """Give the steps the answer to their last effect, and return the next one, or `END`.

        An answer that is an exception is raised where they wait, so that `finally` blocks run.
        """
        workers = _idle.workers
        if (worker := self.stack) is None:  # Otherwise it may have paused inside another context, which it keeps.
            worker = workers.pop() if workers else _Worker()
            worker.work, worker.gr_context = self, self.variables
        worker.parent, self.answer = getcurrent(), answer
        worker.began = began = _clock.now()
        worker.due, answer = began + _clock.turn, None
        effect = worker.switch()
        if self.stack is None and len(workers) < _MOST_IDLE:
            worker.work, worker.gr_context = NO_WORK, None
            workers.append(worker)
        return effect

    def take_answer(self) -> Any:
        """The `answer`. No variable may keep it: an error has the frames in its traceback, and they keep views."""
        answer, self.answer = self.answer, None
        return answer

    def take_failure(self) -> BaseException | None:
        """The `failure`, likewise."""
        failure, self.failure = self.failure, None
        return failure

    def finish(self) -> Exception | None:
        """Let the steps return after their last effect, without pauses. Returns what has gone wrong instead."""
        try:
            variables = self.variables
            effect = next(self.steps, END) if variables is None else variables.run(next, self.steps, END)
        except Exception as error:
            return error
        return None if effect is END else InvariantViolation("an effect follows the last one")

    def close(self) -> None:
        """End the steps wherever they are."""
        effect = self.advance(GeneratorExit())
        while effect is _PAUSE:
            effect = self.advance()
        invariant(effect is END, "a generator that is closed yields nothing more")
        if not isinstance(failure := self.take_failure(), (GeneratorExit, NoneType)):
            raise failure


NO_WORK: Final = Work((each for each in range(0)), None)


def paced[Effect, Answer, T](steps: Generator[Effect, Answer, T]) -> Generator[Effect | Pause, Answer, T]:
    """The same generator as a `Work`. It also yields `Pause`, and the effects of `wait_for`."""
    work = Work(steps, getcurrent().gr_context)
    effect = work.advance()
    while effect is not END:
        try:
            work.answer = yield effect
        except GeneratorExit:
            work.close()
            raise
        except BaseException as error:
            work.answer = error
        effect = None
        effect = work.advance(work.take_answer())
    if work.failure is not None:
        raise work.take_failure() or unreachable("it has failed")
    result: T = work.answer
    return result


@contextmanager
def counted_turns(calls: int) -> Iterator[None]:
    """In this block, let a turn last for a number of calls of `pause_if_due` instead of a time, so that runs are exact.

    For tests and simulations that have the process to themselves. No turn is prolonged.
    """
    before = _clock.now, _clock.turn, _clock.long_turn, 0
    _clock.now, _clock.turn, _clock.long_turn, _clock.due = count().__next__, calls, calls, 0
    try:
        yield
    finally:
        _clock.now, _clock.turn, _clock.long_turn, _clock.due = before
