"""The bank: a workload for the cluster, and a check that nothing is lost.

A few clients move money between ten accounts. Each transfer is a transaction. Another client adds up all accounts again
and again. The total must be 10,000 at any moment, whatever happens to the nodes.
"""

from __future__ import annotations

from random import Random
from typing import Final

import trio

from mynode.base.errors import MyNodeError
from mynode.bench.shared_rows import TransferWorkload
from mynode.bench.workload import VerificationError
from mynode.client.client import Client
from mynode.client.session import Session

ACCOUNTS: Final = 10
CLIENTS: Final = 4
PAUSE_S: Final = 0.05
"""How long a client waits after each transfer, so that the cluster has time for other things."""
CHECK_INTERVAL_S: Final = 0.5


class Bank:
    """Runs the load until it is closed.

    Attributes:
        wrong: a description of the inconsistency, if one is ever found; None while all is well.
    """

    def __init__(self) -> None:
        self._open: trio.CancelScope | None = None
        self._transfers = 0
        self._failures = 0
        self._checks = 0
        self.wrong: str | None = None

    @property
    def is_open(self) -> bool:
        """Whether the load runs."""
        return self._open is not None

    def report(self) -> dict[str, object]:
        """The state, for the page."""
        return {
            "open": self.is_open,
            "transfers": self._transfers,
            "failures": self._failures,
            "checks": self._checks,
            "wrong": self.wrong,
        }

    def close(self) -> None:
        """Stop the load."""
        if self._open is not None:
            self._open.cancel()

    async def run(self, client: Client) -> None:
        """Open the bank with new accounts, and run the load until `close`. Does nothing if it is open already."""
        if self.is_open:
            return
        self._transfers = self._failures = self._checks = 0
        self.wrong = None
        work = TransferWorkload(Random(), ACCOUNTS)
        with trio.CancelScope() as self._open:
            await self._prepare(work, client)
            async with trio.open_nursery() as nursery:
                for _ in range(CLIENTS):
                    nursery.start_soon(self._transfer, work, client.session())
                nursery.start_soon(self._check, work, client)
        self._open = None

    async def _prepare(self, work: TransferWorkload, client: Client) -> None:
        while True:
            try:
                return await work.prepare(client)
            except MyNodeError:  # The visitor may have broken the cluster first.
                self._failures += 1
            await trio.sleep(CHECK_INTERVAL_S)

    async def _transfer(self, work: TransferWorkload, session: Session) -> None:
        async with session:
            while True:
                try:
                    await work.run(session, 0, is_retry=False)
                    self._transfers += 1
                except MyNodeError:  # For example, there is no leader for a moment.
                    self._failures += 1
                await trio.sleep(PAUSE_S)

    async def _check(self, work: TransferWorkload, client: Client) -> None:
        while True:
            try:
                await work.verify(client)
                self._checks += 1
            except VerificationError as error:
                self.wrong = error.message
            except MyNodeError:
                self._failures += 1
            await trio.sleep(CHECK_INTERVAL_S)
