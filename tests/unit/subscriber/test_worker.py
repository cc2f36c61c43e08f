"""How the two tasks that follow a stream end."""

from __future__ import annotations

from datetime import UTC, datetime
from random import Random
from unittest.mock import AsyncMock, Mock

import pytest
import trio

from mynode.base.sql_errors import SourceError
from mynode.server.replication.subscriber.worker import Worker


async def follow(before_failure) -> None:
    """Follow a source that fails at the first read, while the other task is sending the position."""

    def take() -> bytes:
        before_failure()
        raise SourceError("gone")

    async def send(_: bytes) -> None:
        await trio.sleep_forever()

    worker = Worker(
        Mock(), Mock(), catalog=Mock(), front=Mock(), newest=Mock(), now=lambda: datetime.now(UTC), random=Random(0)
    )
    await worker._follow(AsyncMock(), Mock(take=take, send=send))


async def test_an_error_comes_without_a_group() -> None:
    with pytest.raises(SourceError, match="gone"):
        await follow(lambda: None)


async def test_an_error_does_not_pass_the_cancellation_that_it_meets() -> None:
    """An altered subscription makes its worker's next step fail, and also cancels that worker."""
    with trio.CancelScope() as scope:
        await follow(scope.cancel)
    assert scope.cancelled_caught
