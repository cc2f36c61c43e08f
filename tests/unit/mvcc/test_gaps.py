"""Scans that remember where there is nothing, against scans that look at everything."""

from __future__ import annotations

from random import Random

import pytest
from hypothesis import event, given
from hypothesis import strategies as st

from mynode.mvcc import view as views
from mynode.mvcc.gaps import WORTH_NOTING, Gaps
from mynode.mvcc.view import ReadView
from mynode.storage.tree import Tree
from tests.support.examples import examples

KEYS = 12


def key(number: int) -> bytes:
    return b"k%06d" % number


@given(st.integers(0, 10_000))
@examples(100)
def test_scans_give_what_is_there(seed: int) -> None:
    """On new views and on old ones, while rows come back into what was a gap."""
    random = Random(seed)
    tree, gaps, states = Tree.empty(), Gaps(), list[tuple[ReadView, dict[bytes, bytes]]]()
    present: dict[bytes, bytes] = {}
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(views, "WORTH_NOTING", 1)
        for version in range(1, 30):
            editor = tree.edit()
            for _ in range(random.randint(1, 3)):
                changed = key(random.randrange(KEYS))
                value = b"%d" % version if random.random() < 0.3 else None
                editor.put(changed, version, value)
                present.pop(changed, None)
                present |= {} if value is None else {changed: value}
            tree = editor.commit()
            states.append((ReadView(version, tree, gaps=gaps), present.copy()))
            view, expected = random.choice(states[-4:])
            low, high = sorted(random.sample([key(number) for number in range(KEYS + 1)], 2))
            reverse = random.random() < 0.5
            wanted = sorted((item for item in expected.items() if low <= item[0] < high), reverse=reverse)
            assert list(view.scan(low, high, reverse=reverse)) == wanted
    event(f"gaps: {min(len(gaps), 5)}")


def test_the_first_row_of_a_queue_is_found_without_a_look_at_those_that_are_gone() -> None:
    rows = 10 * WORTH_NOTING
    editor = Tree.empty().edit()
    for number in range(rows):
        editor.put(key(number), 1, b"row" if number >= rows // 2 else None)
    gaps = Gaps()
    first = ReadView(1, editor.commit(), gaps=gaps)
    assert next(first.scan(b"k", b"l"))[0] == key(rows // 2)
    editor.put(key(rows // 2), 2, None)
    second = ReadView(2, editor.commit(), gaps=gaps)
    assert gaps.end(second.tree, 2, b"k", reverse=False) == key(rows // 2)
    assert next(second.scan(b"k", b"l"))[0] == key(rows // 2 + 1)
    editor.put(key(3), 3, b"row")
    third = ReadView(3, editor.commit(), gaps=gaps)
    assert next(third.scan(b"k", b"l"))[0] == key(3)
    assert next(second.scan(b"k", b"l"))[0] == key(rows // 2 + 1)


def test_gaps_are_bounded() -> None:
    gaps = Gaps()
    for number in range(3_000):
        gaps.note(1, key(number), key(number + 1), reverse=False)
    assert len(gaps) < 3_000
    assert gaps.end(Tree.empty(), 1, key(2_999), reverse=False) == key(3_000)
