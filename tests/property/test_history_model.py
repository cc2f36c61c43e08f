"""Random transactions against a copy of the state for each version: what can be read of the past is that copy."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from itertools import accumulate, pairwise

from hypothesis import example, given
from hypothesis import strategies as st

from mynode.base.limits import TIME_SAMPLE_MS
from mynode.machine.commands import RetainCommand, TransactionCommand, encode_command
from mynode.machine.machine import Machine
from mynode.mvcc.decoded import Decoder, RowCache
from mynode.mvcc.history import historic_view, horizon, version_at
from mynode.mvcc.readset import ReadSet
from mynode.mvcc.view import ReadView
from mynode.raft.messages import Entry, EntryKind
from tests.support.examples import examples
from tests.support.page_engine import memory_engine

KEYS = (b"\x01a", b"\x02", b"\x02\x00", b"\x02b", b"\x02b\x00", b"\x02c", b"\x03d")
RETENTION = 12
HISTORY = 20
State = dict[bytes, tuple[int, bytes]]
Change = dict[bytes, bytes | None] | int | None

one_write = st.dictionaries(st.sampled_from(KEYS), st.none() | st.binary(max_size=3), min_size=1, max_size=4)
many_writes = st.integers(10, 40).map(lambda count: {b"\x02x%03d" % number: b"" for number in range(count)})
retentions = st.integers(1, 3 * RETENTION)
entries = st.none() | one_write | one_write | one_write | many_writes | retentions
passed_ms = st.integers(0, 3 * TIME_SAMPLE_MS) | st.integers(-9 * TIME_SAMPLE_MS, 9 * TIME_SAMPLE_MS)
schedules = st.lists(st.tuples(entries, passed_ms, st.booleans()), max_size=60)


def check(view: ReadView, version: int, state: State) -> None:
    seen = historic_view(view, version)
    expected = [(key, value) for key, (_, value) in sorted(state.items())]
    assert list(seen.scan(b"", b"\xf0")) == expected
    assert seen.few_items(b"", b"\xf0", 100) in (None, expected)
    assert list(seen.scan(b"", b"\xf0", reverse=True)) == expected[::-1]
    assert list(seen.scan(b"\x02", b"\x02c")) == [item for item in expected if b"\x02" <= item[0] < b"\x02c"]
    for key in KEYS:
        assert seen.get(key) == (state[key][1] if key in state else None)
        assert seen.rows_at(Decoder(RowCache(list, len), list), [key]) == [seen.get(key)]


@given(schedules)
@example([(None, passed, False) for passed in (0, 109, -1, 278, -277)])
@examples(50)
def test_the_past_is_what_it_was(schedule: list[tuple[Change, int, bool]]) -> None:
    engine = memory_engine()
    machine = Machine(engine, retention_entries=RETENTION, history_records=HISTORY)
    states: list[State] = [{}]
    times: list[int] = [0]
    time_ms = 1_000
    retention, watermark = RETENTION, 0
    for version, (change, passed_ms, restarts) in enumerate(schedule, start=1):
        time_ms = max(1, time_ms + passed_ms)
        payload = b""
        state = dict(states[-1])
        watermark = max(watermark, version - retention)
        session = version.to_bytes(16, "big")
        if isinstance(change, int):
            retention = change
            watermark = max(watermark, version - retention)
            payload = encode_command(RetainCommand(session, 1, 0, retention, b""))
        elif change is not None:
            in_order = tuple(sorted(change.items()))
            command = TransactionCommand(session, 1, 0, version - 1, ReadSet(), in_order, b"")
            payload = encode_command(command)
            for key, value in in_order:
                if value is None:
                    state.pop(key, None)
                else:
                    state[key] = (version, value)
        kind = EntryKind.NOOP if change is None else EntryKind.COMMAND
        machine.apply([Entry(1, version, kind, b"", payload, time_ms)])
        machine.check_invariants()
        states.append(state)
        times.append(time_ms)
        if restarts:
            machine = Machine(engine, retention_entries=RETENTION, history_records=HISTORY)
        view = machine.view()
        assert machine.status().watermark == watermark
        oldest = max(watermark, horizon(view.tree))
        for earlier in {oldest, (oldest + version) // 2, version - 1, version} - set(range(oldest)):
            check(view, earlier, states[earlier])
        check_times(view, times, time_ms)


def check_times(view: ReadView, times: list[int], now_ms: int) -> None:
    """A time finds all versions up to it, and none of a later one, within `TIME_SAMPLE_MS`.

    A version with a later time than one after it has a clock that was ahead. It counts as older than that one, and may
    be found by any time since the last version whose clock was right. So may a version if a clock is later set back
    to just after its time, because that can replace its sample.
    """
    ages = list(accumulate(reversed(times), min))[::-1]
    right = [version for version, (age, time_ms) in enumerate(zip(ages, times, strict=True)) if age == time_ms]
    set_back = [(version, now) for version, (was, now) in enumerate(pairwise(times), 1) if now < was]
    right = [
        each for each in right if not any(0 < each < at and to < times[each] + TIME_SAMPLE_MS for at, to in set_back)
    ]
    last = 0
    for time_ms in range(max(0, now_ms - 10 * TIME_SAMPLE_MS), now_ms + TIME_SAMPLE_MS, TIME_SAMPLE_MS // 3):
        found = version_at(view, time_ms)
        if found is not None:
            assert last <= found <= view.version
            last = found
            assert times[right[bisect_right(right, found) - 1]] <= time_ms + TIME_SAMPLE_MS
            after = bisect_left(ages, time_ms + 1 - TIME_SAMPLE_MS)
            assert found >= after - 1
