"""Makes the process forget what it has derived from statements and definitions."""

from collections.abc import Callable

from mynode.base.caches import BUDGET


def evict(is_unwanted: Callable[[object], bool]) -> None:
    """Remove the entries with such keys from all caches."""
    for cache in list(BUDGET.caches):
        cache.remove(lambda key, _: is_unwanted(key))
