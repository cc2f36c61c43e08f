"""Lets long sync work pause, from any depth of the call stack, so that the node's other tasks can run.

Code with a long loop only calls `pause_if_due()` in it. Most calls return at once. When the work has used its turn of a
few milliseconds, the call first lets other tasks run; it raises an error if the statement was cancelled meanwhile.

    actor ── drives ──► paced(steps) ── a turn ──► greenlet: steps.send(…) ─► … ─► pause_if_due()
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
from itertools import chain, count, islice
from time import perf_counter
from typing import Any, Final, NoReturn, Protocol

from greenlet import GreenletExit, getcurrent, greenlet

from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.invariant import invariant

TURN_S: Final = 0.002
"""How long work runs before it pauses."""
_LONG_TURN_S: Final = 0.008
"""A batch of short statements holds up the event loop for about as long."""
_FEW_ITEMS: Final = 4
MOST_AT_ONCE: Final = 16
_SORTED_AT_ONCE: Final = 8_192
_QUICK_ITEMS: Final = 256
_FREED_AT_ONCE: Final = 4_096
"""Freeing this many rows, or other objects, takes less than a millisecond."""
_MOST_IDLE: Final = 256
"""How many idle workers a thread keeps. Each running statement needs one, and a new one maps memory for its stack."""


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


_PAUSE: Final = Pause()
_DONE: Final = object()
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

    For work that a short statement does only once, such as planning. Pausing it would make the statement a long one,
    which takes a tenth longer.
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
    if make not in worker.loans:
        worker.loans = {**worker.loans, make: make()}
    loan: Lent = worker.loans[make]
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
    """Runs generators, one after another, on its own stack, and passes their effects to the caller of `paced`.

    Invariant: it either works for one call of `paced`, or is idle in `_idle.workers`, or is garbage.

    Attributes:
        began, due: when its turn began, and when it ends.
        result: what the last generator returned.
        error: what the last generator raised instead.
        loans: see `borrowed`.
        end: the reason why the statement was ended during a pause in `empty`, until it can be raised.
        pauses_left: given in `without_waits`.
    """

    began: float
    due: float
    result: Any = None
    error: BaseException | None = None
    end: BaseException | None = None
    pauses_left: float | None = None
    loans: Mapping[object, Any] = _NO_LOANS

    def pause_if_due(self) -> None:
        self._raise_end()
        if (now := _clock.now()) < self.due:
            _clock.due = min(self.due, now + _clock.turn)
            return
        if self.pauses_left is not None:
            if self.pauses_left < 1:
                raise TooLongError("the work needs another pause")
            self.pauses_left -= 1
        self.parent.switch(_PAUSE)

    def wait_for(self, effect: object) -> Any:
        self._raise_end()
        return self.parent.switch(effect)

    def pause_to_clean_up(self) -> None:
        if _clock.now() >= self.due:
            try:
                self.parent.switch(_PAUSE)
            except BaseException as error:
                self.end = error

    def run(self, steps: Generator[Any, Any, Any]) -> None:
        while True:
            try:
                self._drive(steps)
            except StopIteration as stop:
                self.result = stop.value
            except GreenletExit:  # It is garbage.
                return
            except BaseException as error:
                self.error = error
            if self.loans:
                self._give_back()
                self.loans = _NO_LOANS
            del steps
            steps = self.parent.switch(_DONE)

    def _drive(self, steps: Generator[Any, Any, Any]) -> NoReturn:
        """Run `steps` to the end. Always raises: `StopIteration` with the result, or the error of `steps`."""
        switch, send = self.parent.switch, steps.send
        effect = send(None)
        while True:
            if self.loans:
                self._give_back()
            try:
                if self.end is not None:
                    self.end_at_effect()
                answer = switch(effect)
            except BaseException as error:
                effect = steps.throw(error)
            else:
                effect = send(answer)

    def _give_back(self) -> None:
        for loan in self.loans.values():
            loan.give_back()

    def end_at_effect(self) -> None:
        """Raise what was thrown during a clean-up, unless it is an error for the client.

        The effect may be the statement's last reply, and nothing would catch a second error there. The driver, which
        knows what the effect is, ends the statement again if that is still needed.
        """
        if isinstance(self.end, MyNodeError):
            self.end = None
        self._raise_end()

    def _raise_end(self) -> None:
        if self.end is not None:
            end, self.end = self.end, None
            raise end


class _Idle(threading.local):
    """The idle workers of this thread. Creating one takes longer than running a short statement."""

    def __init__(self) -> None:
        self.workers: list[_Worker] = []


_idle: Final = _Idle()


def paced[Effect, Answer, T](steps: Generator[Effect, Answer, T]) -> Generator[Effect | Pause, Answer, T]:
    """The same generator, which also yields `Pause` when it calls `pause_if_due` at the end of its turn.

    An error that is thrown into the generator at a pause is raised by that call, so that `finally` blocks run. If the
    generator is not run to its end, it must be closed, in the thread that started it.
    """
    workers = _idle.workers
    worker = workers.pop() if workers else _Worker()
    worker.parent = driver = getcurrent()
    worker.gr_context = driver.gr_context
    resume: Callable[[Any], Any] = worker.switch
    argument: Any = steps
    effect: Any = None
    try:
        while True:
            worker.began = began = _clock.now()
            worker.due = began + _clock.turn
            effect = resume(argument)
            argument = None
            if effect is _DONE:
                break
            try:
                argument = yield effect
            except GeneratorExit as closing:
                effect = worker.throw(closing)
                while effect is _PAUSE:
                    effect = worker.switch(None)
                invariant(effect is _DONE, "a generator that is closed yields nothing more")
                raise
            except BaseException as error:
                resume, argument = worker.throw, error
            else:
                resume = worker.switch
        if worker.error is not None:
            raise worker.error
        result: T = worker.result
        return result
    finally:
        worker.result = worker.error = worker.end = None
        if effect is _DONE and len(workers) < _MOST_IDLE:
            workers.append(worker)


class Overrun[T](Frozen):
    """A call of `each_in_turn` that has not ended. It waits for the answer to `effect`, which `steps` take."""

    item: T
    effect: Any
    steps: Generator[Any, Any]


def each_in_turn[T](
    items: Iterable[T], work: Callable[[T], None], rest: Callable[[T], Generator[Any, Any]]
) -> Generator[Overrun[T] | None]:
    """Call `work` for each item, all on one stack. Yields None when other tasks may run.

    A call that waits, or that lasts for a whole turn, keeps that stack and is yielded as an `Overrun`. Nothing is
    undone: whoever takes it drives its steps like those of `paced`. They end the call, and go on with `rest(item)`.
    The other items get a new stack.
    """
    left = iter(items)
    while True:
        calls: _Calls[T] = _Calls()
        steps, paused = paced(calls.make(left, work, rest)), None
        for effect in steps:
            if calls.item is not None and (effect is not _PAUSE or calls.item is paused):
                calls.is_overrun = True
                yield Overrun(calls.item, effect, steps)
                break
            paused = calls.item
            try:
                yield None
            except GeneratorExit:
                steps.close()
                raise
        else:
            return


class _Calls[T]:
    """The calls of `each_in_turn` on one stack. `item` is that of the running one."""

    item: T | None = None
    is_overrun = False

    def make(
        self, items: Iterator[T], work: Callable[[T], None], rest: Callable[[T], Generator[Any, Any]]
    ) -> Generator[Any, Any]:
        for item in items:
            self.item = item
            work(item)
            if self.is_overrun:
                if isinstance(worker := getcurrent(), _Worker):
                    worker.end_at_effect()  # It may have been closed during a clean-up.
                return (yield from rest(item))
            if _clock.now() >= _clock.due:
                self.item = None
                _look_closer()
        return None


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
