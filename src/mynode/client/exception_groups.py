"""Keeps a nursery inside a context manager from wrapping the errors of the caller's block in an exception group."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import AbstractAsyncContextManager, asynccontextmanager


@asynccontextmanager
async def without_group[T](manager: AbstractAsyncContextManager[T]) -> AsyncIterator[T]:
    """Like `manager`, but if the group contains only the block's own error, that error is raised instead."""
    raised: BaseException | None = None
    try:
        async with manager as value:
            try:
                yield value
            except BaseException as error:
                raised = error
                raise
    except BaseExceptionGroup as group:
        if raised is None or not _only_wraps(group, raised):
            raise
        context = raised.__context__
        try:
            raise raised
        finally:
            raised.__context__ = context  # `raise` has set it to the group


def _only_wraps(group: BaseExceptionGroup[BaseException], raised: BaseException) -> bool:
    found: BaseException = group
    while found is not raised and isinstance(found, BaseExceptionGroup) and len(found.exceptions) == 1:
        found = found.exceptions[0]
        if found is raised or _is_copy(found, raised):
            return True
    return False


def _is_copy(found: BaseException, raised: BaseException) -> bool:
    """Whether `found` is the same group as `raised`: a cancelled nursery replaces a group by a copy."""
    return (
        isinstance(found, BaseExceptionGroup)
        and isinstance(raised, BaseExceptionGroup)
        and (found.message, len(found.exceptions)) == (raised.message, len(raised.exceptions))
    )
