"""Many writes at once leave the same records and history as one write after the other."""

from random import Random

from mynode.mvcc.keyspace import ROWS
from mynode.mvcc.past import Past
from mynode.storage.nodes import LONG_VALUE_BYTES
from mynode.storage.tree import Tree


def content_after_writes(at_once):
    random, tree = Random(1), Tree.empty()
    past, editor = Past(tree, 100), tree.edit()
    past.retain(editor, 1, 100, 60)
    for version in (2, 3, 3, 4, 5, 5, 6):
        numbers = sorted(random.sample(range(400), 250))
        values = random.choices([b"%d" % version, None, b"", bytes(LONG_VALUE_BYTES + version)], [80, 15, 4, 1], k=250)
        writes = [(ROWS + b"%09d" % number, value) for number, value in zip(numbers, values, strict=True)]
        for start in range(0, len(writes), at_once):
            past.write(editor, writes[start : start + at_once], version)
        tree = editor.commit()
        editor = tree.edit()
    tree.check_invariants()
    past.check_invariants(tree)
    return list(tree.scan(b"", None))


def test_the_history_does_not_depend_on_how_writes_are_grouped():
    assert content_after_writes(1) == content_after_writes(100)
