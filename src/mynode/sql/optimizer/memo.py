"""Remembers the estimates for plan nodes, which never change.

An estimate often needs those of an input twice, as for the first row and for all rows below a LIMIT. Without a memo,
the work would double with each level of a plan. Nodes are known by their identity, because a hash visits all inputs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from functools import wraps
from typing import Any, Final

from mynode.base.pausing import pause_if_due
from mynode.sql import plan

_MOST_KNOWN: Final = 8_192
"""Most nodes belong to alternatives that were rejected long ago."""
_KNOWN: Final[ContextVar[dict[tuple[object, int], tuple[Any, plan.QueryNode]]]] = ContextVar("estimates")
"""It keeps the nodes alive, so that no others get their ids."""


@contextmanager
def memo() -> Iterator[None]:
    """Remember estimates until the end of the block, in which the `Knowledge` of their scans must stay the same."""
    token = _KNOWN.set({})
    try:
        yield
    finally:
        _KNOWN.reset(token)


def memoized[N: plan.QueryNode, T](estimate: Callable[[N], T]) -> Callable[[N], T]:
    """Outside a `memo` block, each outermost call has one of its own."""

    @wraps(estimate)
    def memoizing(node: N) -> T:
        if (known := _KNOWN.get(None)) is None:
            with memo():
                return estimate(node)
        if (found := known.get(key := (estimate, id(node)))) is None:
            pause_if_due()
            if len(known) >= _MOST_KNOWN:
                known.clear()
            found = known[key] = estimate(node), node
        value: T = found[0]
        return value

    return memoizing
