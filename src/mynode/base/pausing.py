"""Lets long sync work pause, from any depth of the call stack, so that the node's other tasks can run.

Code with a long loop only calls `pause_if_due()` in it. Most calls return at once. When the work has used its turn of a
few milliseconds, the call first lets other tasks run; it raises an error if the statement was cancelled meanwhile.

    actor ─► on_spare_stack ─► Work.step ─► steps.send(…) ─► … ─► pause_if_due()
      ▲                                                                │
      └──── gets `Pause`, and runs other tasks. The work keeps the stack as it is ◄─┘

A spare stack is a greenlet, in the same thread. Nothing runs in parallel, and other tasks can run only at calls
of `pause_if_due` and `wait_for`. Work on such a stack must never wait with Trio.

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
from math import inf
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
"""How many spare stacks a thread keeps. Each paused statement needs one, and a new one maps memory."""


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
    if (stack := _stack_of_step()) is not None:
        stack.pause_if_due()
    else:
        _clock.due = _clock.now() + _clock.turn  # later turns end after this time, and the next calls are fast


def _stack_of_step() -> Stack | None:
    """The current stack, if a step of a `Work` runs on it."""
    stack = getcurrent()
    return stack if type(stack) is Stack and stack.work is not NO_WORK else None


def prolong_turn() -> None:
    """Let this turn last `_LONG_TURN_S`. A further call in the same turn does nothing.

    For work that a short statement does only once, such as planning. After a pause, the statement needs a task, and
    waits behind the long ones.
    """
    if (stack := _stack_of_step()) is not None:
        stack.prolonged = stack.began


class TooLongError(MyNodeError):
    """See `without_waits`."""


def without_waits[T](most_pauses: float, work: Callable[[], T]) -> T:
    """Call `work`. It ends with `TooLongError` instead of waiting, or of pausing more often than this.

    Inside another such call, the pauses of `work` do not count for the outer one.
    """
    if (stack := _stack_of_step()) is None:
        return work()
    outer, stack.pauses_left = stack.pauses_left, most_pauses
    try:
        return work()
    finally:
        stack.pauses_left = outer


def can_wait() -> bool:
    """Whether the work runs under `paced`, and not in `without_waits`."""
    return (stack := _stack_of_step()) is not None and stack.pauses_left is None


class NodeRequest(Frozen):
    """The base class of effects that code below the session layer waits for. See `server.sessions.cluster_services`."""


class GoOn(NodeRequest):
    """Asks to go on after a cancel request or `statement_timeout` that a routine handles. Result: whether it may."""


def wait_for(effect: object) -> Any:
    """Yield an effect from any depth of the call stack, as if the generator under `paced` had. Returns its answer.

    Raises:
        TooLongError: the work cannot wait; see `can_wait`.
        MyNodeError: the effect failed, or the statement was ended meanwhile.
    """
    if (stack := _stack_of_step()) is None or stack.pauses_left is not None:
        raise TooLongError("the work needs to wait")
    return stack.wait_for(effect)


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
    if (stack := _stack_of_step()) is None:
        return make()
    if make not in (work := stack.work).loans:
        work.loans, work.needs_care = {**work.loans, make: make()}, True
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
    if (stack := _stack_of_step()) is not None:
        stack.pause_to_clean_up()


class _JobEnded(BaseException):
    """A step that had kept its stack has ended. The job that began it is long over, so its frames are dropped."""


class Stack(greenlet):
    """A spare call stack. It runs one job after another; see `on_spare_stack`.

    Invariant: it runs a job, or is kept by its `work`, or is idle in `_idle.stacks`, or is garbage.

    Attributes:
        work: that whose step runs on it; `NO_WORK` between two steps, where nothing can pause.
        variables: the context of the job.
        began: when the step's turn began. `prolonged` has the same value if it is a long turn.
        is_kept: whether a step has waited on it, and so has ended the job.
        end: the reason why the statement was ended during a pause in `empty`, until it can be raised.
        pauses_left: given in `without_waits`.
        result: that of its job, or an effect, until `resume` takes it. An idle stack must not keep a large reply.
    """

    __slots__ = ("began", "end", "is_kept", "job", "pauses_left", "prolonged", "result", "variables", "work")

    def __init__(self) -> None:
        self.work, self.is_kept = NO_WORK, False
        self.job: Callable[[Stack], object] = repr
        self.variables: Context | None = None
        self.began = self.prolonged = -inf
        self.end: BaseException | None = None
        self.pauses_left: float | None = None
        self.result: object = None

    def run(self) -> None:
        """The greenlet's function. A job that has waited may end under another parent than it has begun with."""
        while True:
            self.result = self._result_of_job()
            self.parent.switch()

    def resume(self) -> object:
        """Run until the job ends or a step waits, and return its result or the effect. The caller is its `parent`."""
        self.switch()
        result, self.result = self.result, None
        if not self.is_kept and len(stacks := _idle.stacks) < _MOST_IDLE:
            stacks.append(self)
        return result

    def _result_of_job(self) -> object:
        try:
            return self.job(self)
        except _JobEnded as ended:
            self.is_kept = False
            return ended.args[0]
        finally:
            self.job = repr
            getcurrent().gr_context = self.variables = None

    @property
    def _due(self) -> float:
        return self.began + (_clock.long_turn if self.prolonged is self.began else _clock.turn)

    def pause_if_due(self) -> None:
        """See the function."""
        self._raise_end()
        if (now := _clock.now()) < (due := self._due):
            _clock.due = min(due, now + _clock.turn)
            return
        if self.pauses_left is not None:
            if self.pauses_left < 1:
                raise TooLongError("the work needs another pause")
            self.pauses_left -= 1
        self._yield(_PAUSE)

    def wait_for(self, effect: object) -> Any:
        """See the function."""
        self._raise_end()
        return self._yield(effect)

    def pause_to_clean_up(self) -> None:
        """See the function."""
        if _clock.now() >= self._due:
            try:
                self._yield(_PAUSE)
            except BaseException as error:
                self.end = error

    def _yield(self, effect: object) -> Any:
        """Hand the effect to the other stack, and keep this one until the answer comes."""
        work = self.work
        work.stack, self.result = self, effect
        work.needs_care = self.is_kept = True
        self.parent.switch()
        work.stack = None
        if isinstance(work.answer, BaseException):
            raise work.take_answer()
        return work.take_answer()

    def _raise_end(self) -> None:
        if self.end is not None:
            end, self.end = self.end, None
            raise end


class _Idle(threading.local):
    """The idle stacks of this thread. Creating one takes longer than running a short statement."""

    def __init__(self) -> None:
        self.stacks: list[Stack] = []


_idle: Final = _Idle()


def on_spare_stack(job: Callable[[Stack], object]) -> object:
    """Call the job, which can `Work.step` any number of works, and return its result.

    If a step pauses or calls `wait_for`, its work keeps the stack. The job then ends where it is, and this returns the
    effect. So a job must keep its state outside its frames, and need no clean-up.
    """
    stacks = _idle.stacks
    stack = stacks.pop() if stacks else Stack()
    stack.job = job
    stack.parent = parent = getcurrent()
    stack.gr_context = stack.variables = parent.gr_context
    return stack.resume()


class Work(Struct, eq=False):
    """A generator whose code can pause and wait at any depth. It has a stack of its own only while it does.

    If it is not run to its end, it must be closed, in the thread that has advanced it.

    Attributes:
        variables: the context in which it runs.
        answer: the answer on its way to the steps; after their end, what they have returned.
        failure: what they have raised instead.
        loans: see `borrowed`.
        is_brief: whether the first step is known to take little time, so that it needs no spare stack.
        needs_care: whether it has ever had loans or kept a stack.
    """

    steps: Generator[Any, Any, Any]
    variables: Context
    is_brief: bool = False
    answer: Any = None
    failure: BaseException | None = None
    loans: Mapping[object, Any] = _NO_LOANS
    stack: Stack | None = None
    needs_care: bool = False

    def advance(self, answer: object = None) -> Any:
        """Give the steps the answer to their last effect, and return the next one, or `END`.

        An answer that is an exception is raised where they wait, so that `finally` blocks run.
        """
        self.answer, answer = answer, None
        if (stack := self.stack) is None:
            return on_spare_stack(self._only_step)
        stack.parent, stack.began = getcurrent(), _clock.now()
        return stack.resume()

    def _only_step(self, stack: Stack) -> object:
        return self.step(stack, self.take_answer())

    def step(self, stack: Stack, answer: object) -> Any:
        """Like `advance`, in a job of `on_spare_stack`. It saves two switches of the stack."""
        if self.stack is not None:
            return self.advance(answer)
        stack.work, stack.gr_context, stack.began = self, self.variables, _clock.now()
        try:
            effect = self.steps.throw(answer) if isinstance(answer, BaseException) else self.steps.send(answer)
        except BaseException as error:
            effect = answer = self._ended(error)  # An error has this frame in its traceback.
        if self.needs_care:
            effect = self._after_step(stack, effect)
        stack.work, stack.gr_context = NO_WORK, stack.variables
        return effect

    def first_step(self) -> Any:
        """Like `advance`, if it `is_brief`."""
        try:
            return self.variables.run(next, self.steps)
        except BaseException as error:
            return self._ended(error)

    def _ended(self, error: BaseException) -> End:
        if isinstance(error, GreenletExit):  # The stack is garbage.
            raise error
        if isinstance(error, StopIteration):
            self.answer = error.value
        else:
            self.failure = error
        return END

    def _after_step(self, stack: Stack, effect: object) -> object:
        # An error for the client is dropped. The effect may be the last reply, where nothing would catch it. The
        # driver, which knows what the effect is, ends the statement again if that is still needed.
        while effect is not END and stack.end is not None and not isinstance(stack.end, MyNodeError):
            self.answer, stack.end = stack.end, None
            try:
                effect = self.steps.throw(self.take_answer())
            except BaseException as error:
                effect = self._ended(error)
        stack.end = None
        for loan in self.loans.values():
            loan.give_back()
        if stack.is_kept:
            stack.work = NO_WORK
            raise _JobEnded(effect)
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
            effect = self.variables.run(next, self.steps, END)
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


NO_WORK: Final = Work((each for each in range(0)), Context())


def paced[Effect, Answer, T](steps: Generator[Effect, Answer, T]) -> Generator[Effect | Pause, Answer, T]:
    """The same generator as a `Work`. It also yields `Pause`, and the effects of `wait_for`."""
    work = Work(steps, Context() if (variables := getcurrent().gr_context) is None else variables)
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
