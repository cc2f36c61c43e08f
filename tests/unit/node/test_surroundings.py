"""What a real node gets from its machine."""

from random import Random

from mynode.server.node.surroundings import Surroundings


def test_random_fractions_differ_and_fill_their_range():
    random = Surroundings().random
    random.randbytes = Random(1).randbytes
    fractions = sorted({random.random() for _ in range(1_000)})
    assert len(fractions) == 1_000
    assert 0 <= fractions[0] < 0.01 < 0.99 < fractions[-1] < 1
    assert random.randrange(2**200) % 2**100
