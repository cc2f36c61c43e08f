"""`pause_if_due`: plain functions that pause, wherever they stand, when somebody drives them."""

from __future__ import annotations

import gc
import sys
import threading
import weakref
from collections.abc import Callable, Generator, Iterator
from contextvars import Context, ContextVar, copy_context
from decimal import Decimal, getcontext, localcontext
from time import perf_counter

import pytest

from mynode.base import pausing
from mynode.base.errors import QueryMemoryError
from mynode.base.pausing import (
    END,
    TURN_S,
    Pause,
    TooLongError,
    Work,
    counted_turns,
    empty,
    on_spare_stack,
    paced,
    pause_if_due,
    prolong_turn,
    wait_for,
    with_pauses,
    without_waits,
)

Steps = Generator[object, object, object]


class Stop(Exception):
    pass


@pytest.fixture
def _pause_at_each_call() -> Iterator[None]:
    with counted_turns(1):
        yield


each_call = pytest.mark.usefixtures("_pause_at_each_call")


def steps(work: Callable[[], object]) -> Steps:
    """A function as steps that ask for nothing."""
    return work()
    yield


def run(steps: Steps) -> tuple[object, int]:
    """Drive steps that only pause: their result, and the number of pauses."""
    pauses = 0
    while True:
        try:
            effect = next(steps)
        except StopIteration as stop:
            return stop.value, pauses
        assert isinstance(effect, Pause)
        pauses += 1


def depth_of(tree: list[object]) -> int:
    pause_if_due()
    return 1 + max(map(depth_of, tree), default=0)


NESTED: list[object] = [[], [[], [[]]], []]


@each_call
def test_a_function_pauses_below_calls_from_c() -> None:
    assert run(paced(steps(lambda: depth_of(NESTED)))) == (4, 7)


@each_call
def test_without_a_driver_nothing_pauses() -> None:
    assert depth_of(NESTED) == 4
    assert run(steps(lambda: depth_of(NESTED))) == (4, 0)


class Clock:
    now_s = 0.0

    def each_lasting(self, seconds: float, items: int) -> Iterator[int]:
        for item in range(items):
            self.now_s += seconds
            yield item


@pytest.fixture
def clock(monkeypatch: pytest.MonkeyPatch) -> Iterator[Clock]:
    clock = Clock()
    with counted_turns(1):
        monkeypatch.setattr(pausing._clock, "now", lambda: clock.now_s)
        monkeypatch.setattr(pausing._clock, "turn", TURN_S)
        yield clock
        monkeypatch.undo()


def test_a_turn_lasts_for_a_time(clock: Clock) -> None:
    assert run(paced(steps(lambda: [pause_if_due() for _ in clock.each_lasting(TURN_S / 10, 35)])))[1] == 3


def test_what_is_short_does_not_pause() -> None:
    with counted_turns(100):
        assert run(paced(steps(lambda: depth_of(NESTED)))) == (4, 0)


@each_call
def test_steps_still_ask_and_hear() -> None:
    def asking() -> Steps:
        pause_if_due()
        heard = [(yield "first")]
        try:
            yield "second"
        except Stop as error:
            heard.append(error.args[0])
        pause_if_due()
        return heard

    driven = paced(asking())
    assert next(driven) == Pause()
    assert next(driven) == "first"
    assert driven.send(1) == "second"
    assert driven.throw(Stop(2)) == Pause()
    assert run(driven) == ([1, 2], 0)


@each_call
def test_what_ends_a_statement_is_raised_where_it_paused() -> None:
    seen: list[object] = []

    def work() -> None:
        try:
            pause_if_due()
        except Stop as error:
            seen.append(error)
            pause_if_due()
            raise

    driven = paced(steps(work))
    next(driven)
    error = Stop()
    assert driven.throw(error) == Pause(), "it may pause to clean up"
    with pytest.raises(Stop) as raised:
        next(driven)
    assert seen == [error]
    assert raised.value is error
    assert "work" in [entry.name for entry in raised.traceback], "the traceback tells where"


@each_call
@pytest.mark.parametrize("by", ["close", "forget"])
def test_what_is_not_driven_to_its_end_cleans_up_and_leaves_nothing(by: str) -> None:
    cleaned: list[str] = []

    class Held:
        pass

    def work() -> None:
        held = Held()
        references.append(weakref.ref(held))
        try:
            pause_if_due()
        finally:
            pause_if_due()
            cleaned.append("all")

    references: list[weakref.ref[Held]] = []
    driven = paced(steps(work))
    next(driven)
    gc.disable()
    try:
        if by == "close":
            driven.close()
        del driven
        assert cleaned == ["all"]
        assert references[0]() is None, "without the garbage collector"
    finally:
        gc.enable()


@each_call
@pytest.mark.parametrize("held", [list(range(10_000)), set(range(10_000)), dict.fromkeys(range(10_000))])
def test_much_is_freed_a_part_at_a_time(held: list[int]) -> None:
    assert run(paced(steps(lambda: empty(held)))) == (None, 2)
    assert not held


@pytest.mark.parametrize(("lasts_s", "pauses"), [(TURN_S / 1_000, 0), (TURN_S / 20, 4), (TURN_S, 100)])
def test_loops_in_c_pause_too(clock: Clock, lasts_s: float, pauses: int) -> None:
    items = clock.each_lasting(lasts_s, 100)
    assert run(paced(steps(lambda: sum(with_pauses(items))))) == (4950, pauses)
    assert list(with_pauses([])) == []


@pytest.mark.parametrize("goes_on", ["to the next pause", "to the next step"])
@each_call
def test_what_ends_a_statement_while_it_cleans_up_is_raised_later(goes_on: str) -> None:
    """An error in the clean-up of a generator that nobody needs any more would be lost."""

    def rows() -> Iterator[int]:
        held = list(range(10_000))
        try:
            yield from held
        finally:
            empty(held)
            cleaned.append(len(held))

    def limited() -> Steps:
        assert next(rows()) == 0
        if goes_on == "to the next pause":
            pause_if_due()
            pytest.fail("the statement has ended")
        yield "a step that nobody takes"

    cleaned: list[int] = []
    driven = paced(limited())
    assert next(driven) == Pause()
    assert driven.throw(Stop()) == Pause(), "the clean-up goes on"
    with pytest.raises(Stop):
        next(driven)
    assert cleaned == [0]


@each_call
def test_a_statement_that_is_ended_while_it_fails_still_sends_its_error() -> None:
    def failing() -> Steps:
        try:
            try:
                pause_if_due()
            finally:
                empty(list(range(5_000)))
        except QueryMemoryError as error:
            yield error.sqlstate

    driven = paced(failing())
    assert next(driven) == Pause()
    assert driven.throw(QueryMemoryError("first")) == Pause()
    assert driven.throw(QueryMemoryError("second")) == "53200"
    driven.close()


@each_call
def test_statements_take_turns_and_keep_their_own_stacks() -> None:
    def counting(name: str) -> Callable[[], list[str]]:
        def numbers() -> Iterator[str]:
            for number in range(3):
                pause_if_due()
                order.append(f"{name}{number}")
                yield order[-1]

        return lambda: list(numbers())

    order: list[str] = []
    running = {name: paced(steps(counting(name))) for name in "ab"}
    results: dict[str, object] = {}
    while running:
        for name, driven in list(running.items()):
            try:
                next(driven)
            except StopIteration as stop:
                results[name] = stop.value
                del running[name]
    assert order == ["a0", "b0", "a1", "b1", "a2", "b2"]
    assert results == {"a": ["a0", "a1", "a2"], "b": ["b0", "b1", "b2"]}


@each_call
def test_one_paced_thing_can_drive_another() -> None:
    def outer() -> object:
        pause_if_due()
        inner = run(paced(steps(lambda: depth_of(NESTED))))
        pause_if_due()
        return inner

    assert run(paced(steps(outer))) == ((4, 7), 2)


@each_call
def test_context_variables_are_the_callers() -> None:
    name: ContextVar[str] = ContextVar("name", default="none")

    def work() -> tuple[str, int, Decimal]:
        with localcontext() as context:
            context.prec = 5
            pause_if_due()
            return name.get(), getcontext().prec, Decimal(1) / 3

    def begin(mine: str) -> Steps:
        name.set(mine)
        driven = paced(steps(work))
        next(driven)
        return driven

    contexts = {mine: copy_context() for mine in ("ada", "grace")}
    running = {mine: context.run(begin, mine) for mine, context in contexts.items()}
    precision = getcontext().prec
    for mine, context in contexts.items():
        assert context.run(run, running[mine]) == ((mine, 5, Decimal("0.33333")), 0)
    assert getcontext().prec == precision


@each_call
def test_an_exception_that_is_being_handled_is_ones_own() -> None:
    def work(key: str) -> object:
        try:
            return {}[key]
        except KeyError:
            pause_if_due()
            return str(sys.exc_info()[1])

    first, second = paced(steps(lambda: work("first"))), paced(steps(lambda: work("second")))
    next(first)
    next(second)
    assert sys.exc_info()[1] is None
    assert run(first) == ("'first'", 0)
    assert run(second) == ("'second'", 0)


def test_recursion_ends_by_an_error_as_ever() -> None:
    def down() -> None:
        pause_if_due()
        down()

    for _ in range(2):
        with pytest.raises(RecursionError):
            run(paced(steps(down)))
    assert run(paced(steps(lambda: depth_of(NESTED)))) == (4, 0)


def test_each_thread_takes_its_own_turns() -> None:
    """Its work goes on until it has paused."""

    def paused_work() -> None:
        def work() -> None:
            while not pauses and perf_counter() < deadline:
                pause_if_due()

        pauses: list[object] = []
        pauses += paced(steps(work))
        paused.append(len(pauses))

    deadline = perf_counter() + 20
    paused: list[int] = []
    threads = [threading.Thread(target=paused_work) for _ in range(3)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert paused == [1, 1, 1]


def test_a_plain_function_yields_effects_and_gets_their_answers_and_errors():
    def asking():
        try:
            yield "second"
        except Stop:
            return (yield "third")

    driven = paced(steps(lambda: (pausing.wait_for("first"), pausing.in_place(asking()))))
    assert [next(driven), driven.send(1), driven.throw(Stop())] == ["first", "second", "third"]
    with pytest.raises(StopIteration) as ended:
        driven.send(3)
    assert ended.value.value == (1, 3)
    with pytest.raises(pausing.TooLongError):
        pausing.wait_for("outside")


def spin(calls):
    for _ in range(calls):
        pause_if_due()


def test_work_that_waits_or_outlasts_a_turn_keeps_its_stack_and_other_work_goes_on():
    def work(item):
        return Work(steps(lambda: wait_for("question") if item == "waits" else spin(item) or item), copy_context())

    with counted_turns(100):
        works = short, long, waiting, last = [work(item) for item in (60, 500, "waits", 62)]
        assert [each.advance() for each in works] == [END, Pause(), "question", END]
        assert [each.stack is not None for each in works] == [False, True, True, False]
        assert waiting.advance("answer") is END
        while long.advance() is not END:
            pass
    assert [each.answer for each in (short, long, waiting, last)] == [60, 500, "answer", 62]


def test_work_that_is_closed_during_a_clean_up_does_not_go_on():
    def cleaning():
        empty([0] * 20_000)
        yield "effect"
        went_on.append(True)

    went_on, work = [], Work(cleaning(), copy_context())
    with counted_turns(1):
        assert work.advance() == Pause()
        work.close()
    assert not went_on
    assert work.stack is None


@pytest.mark.parametrize(("work", "pauses"), [(lambda: spin(1_000), 2), (lambda: wait_for("question"), 0)])
def test_work_without_waits_ends_when_it_needs_more(work, pauses):
    def steps():
        with pytest.raises(TooLongError):
            without_waits(2, work)
        yield wait_for("later")

    with counted_turns(100):
        assert list(paced(steps())) == [*[Pause()] * pauses, "later", None]


def test_a_turn_is_prolonged_once_and_no_other_with_it() -> None:
    calls: list[int] = []

    def work(*, prolongs: bool) -> None:
        for number in range(1_000):
            calls.append(number)
            if prolongs:
                prolong_turn()
            pause_if_due()

    lengths = []
    with counted_turns(100):
        pausing._clock.long_turn = 400
        for prolongs in (True, False):
            calls.clear()
            running = paced(steps(lambda prolongs=prolongs: work(prolongs=prolongs)))
            assert next(running) == Pause()
            running.close()
            lengths.append(round(len(calls) / 100))
    assert lengths == [4, 1]


def test_work_that_pauses_inside_another_context_goes_on_in_it() -> None:
    name = ContextVar("name", default="outer")

    def inner() -> str:
        name.set("inner")
        wait_for("effect")
        return name.get()

    def steps():
        yield copy_context().run(inner), name.get()

    work = Work(steps(), Context())
    assert [work.advance(), work.advance(), work.advance()] == ["effect", ("inner", "outer"), END]


def test_a_step_that_has_waited_ends_in_the_job_that_continues_it() -> None:
    def steps() -> Generator[object]:
        yield wait_for("question")

    work = Work(steps(), Context())
    assert on_spare_stack(lambda stack: work.step(stack, None)) == "question"
    assert on_spare_stack(lambda stack: [work.step(stack, "answer")]) == ["answer"]
    assert work.advance() is END


def test_an_idle_stack_keeps_no_effect() -> None:
    effect = Work((set() for _ in range(1)), Context()).advance()
    kept, effect = weakref.ref(effect), None
    assert kept() is None
