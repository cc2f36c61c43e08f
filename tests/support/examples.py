"""How much the random tests try: a little in `make test`, 180 times as much, with new seeds, in `make soak`."""

from __future__ import annotations

import os
from typing import Any, Final

from hypothesis import settings
from hypothesis import strategies as st

IS_SOAK: Final = os.environ.get("MYNODE_LONG") == "1"

CHARACTERS: Final = st.characters(exclude_categories=["Cs"])
"""All that UTF-8 can encode. That is the default of `st.text` too, but it takes seconds to find by trying each one."""


def examples(count: int, **others: Any) -> settings:
    """Settings of a property test that tries `count` cases in `make test`."""
    return settings(max_examples=count * (180 if IS_SOAK else 1), deadline=None, **others)


def seeds(count: int) -> range:
    """All these seeds in `make soak`, and the first third of them in `make test`."""
    return range(count if IS_SOAK else -(-count // 3))
