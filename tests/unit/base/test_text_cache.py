import pytest

from mynode.base.text_cache import text_cache


@pytest.mark.parametrize(
    ("asked", "computed"),
    [
        ("a b c a b c", "a b c"),
        ("a b c d b a", "a b c d a"),
        ("a b seven77 b seven77 a", "a b seven77 a"),
        ("too-long-to-keep too-long-to-keep a a", "too-long-to-keep too-long-to-keep a"),
        ("a too-long-to-keep a", "a too-long-to-keep"),
    ],
)
def test_number_and_length_are_bounded(asked, computed):
    calls = []

    @text_cache(3, 8)
    def upper(text):
        calls.append(text)
        return text.upper()

    assert list(map(upper, asked.split())) == asked.upper().split()
    assert calls == computed.split()
