"""Makes the process forget what it has derived from statements and definitions."""

from collections.abc import Callable

from mynode.base.caches import BUDGET, _Results


def evict_results(is_unwanted: Callable[[object], bool]) -> None:
    """Remove the results of `cached` functions for such a first argument."""
    for cache in list(BUDGET.caches):
        if isinstance(cache, _Results):
            cache.remove(lambda key, _: is_unwanted(key[0][0]))
