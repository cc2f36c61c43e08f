"""Databases that many tests start from."""

from functools import cache, wraps


def built_once(build):
    """Decorates a function that returns a database. It runs once for the same arguments, and each call gets a copy."""
    original = cache(build)

    @wraps(build)
    def copy(*arguments):
        return original(*arguments).copy()

    return copy
