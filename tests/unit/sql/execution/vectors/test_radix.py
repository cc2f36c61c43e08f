"""numpy ranks short texts and UUIDs as Python compares them."""

from hypothesis import given
from hypothesis import strategies as st

from mynode.sql.execution.vectors.columns import Objects
from mynode.sql.execution.vectors.radix import ranked

PARTS = st.sampled_from(["", "a", "b", "\x01", "\x7f", "é", "\uffff", "😀", "aaaaaaaa", "aaaaaaa"])
TEXTS = st.lists(PARTS, max_size=5).map("".join)


@given(st.lists(TEXTS | st.none(), min_size=1) | st.lists(st.uuids() | st.none(), min_size=1))
def test_ranks_compare_like_their_values(values):
    values += values[::3]
    ranks = ranked(Objects.of(values)).to_list()
    assert [rank is None for rank in ranks] == [value is None for value in values]
    known = [(value, rank) for value, rank in zip(values, ranks, strict=True) if value is not None]
    assert all((a < b) == (m < n) for a, m in known for b, n in known)


def test_other_values_are_left_to_python():
    for other in ("a" * 65, "é" * 33, type("Collated", (str,), {})("a")):
        assert ranked(Objects.of(["b", other])) is None
