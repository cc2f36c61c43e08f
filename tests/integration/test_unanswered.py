"""Statements whose answer the client misses, at a real node: what the caller is told is true, whatever the node did."""

from __future__ import annotations

from itertools import product
from random import Random

import pytest
import trio
from trio.testing import MockClock

from mynode.base.errors import MyNodeError, OutcomeUnknownError
from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.client.session import Session
from mynode.client.statement_kind import StatementKind
from mynode.session.api import TransactionStatus
from mynode.tools.verification.simulation.in_process import LATENCY_S, InProcessCluster

STATEMENTS = {
    StatementKind.COMMIT: "COMMIT",
    StatementKind.ROLLBACK: "ROLLBACK",
    StatementKind.SESSION: "SET application_name = 'x'",
    StatementKind.DATA: "INSERT INTO t VALUES (2)",
}

COMMIT, ROLLBACK, SESSION, DATA = STATEMENTS
UNKNOWN, DONE, NOT_EXECUTED = "unknown", "done", "not executed"
UNANSWERED = {
    ("IDLE", DATA): ("IDLE", UNKNOWN),
    **dict.fromkeys(product(["IDLE"], [SESSION, COMMIT, ROLLBACK]), ("IDLE", NOT_EXECUTED)),
    **dict.fromkeys(product(["OPEN", "FAILED", "LOST", "CHAINED"], [ROLLBACK]), ("IDLE", DONE)),
    **dict.fromkeys(product(["OPEN", "FAILED", "LOST", "CHAINED"], [SESSION, DATA]), ("LOST", NOT_EXECUTED)),
    ("OPEN", COMMIT): ("IDLE", UNKNOWN),
    ("FAILED", COMMIT): ("IDLE", DONE),
    ("LOST", COMMIT): ("IDLE", NOT_EXECUTED),
    ("CHAINED", COMMIT): ("IDLE", NOT_EXECUTED),
}
"""For the state of a session and a statement without an answer: its next state, and what the caller learns."""


async def bring_to(session: Session, phase: str) -> None:
    """Row 1 is in the transaction, if there is one."""
    if phase == "IDLE":
        return
    await session.begin()
    await session.execute("INSERT INTO t VALUES (1)")
    if phase == "FAILED":
        with pytest.raises(MyNodeError):
            await session.execute("SELECT 1 / 0")
    if phase in ("LOST", "CHAINED"):
        with trio.move_on_after(LATENCY_S):
            await session.execute("SELECT 1")
    if phase == "CHAINED":
        await session.execute("ROLLBACK AND CHAIN")


@pytest.mark.parametrize("gives_up", [False, True], ids=["deadline", "given up"])
@pytest.mark.parametrize("is_bound", [False, True], ids=["plain", "with a lock"])
@pytest.mark.parametrize(("phase", "kind"), UNANSWERED)
async def test_the_table_is_true(
    phase: str, kind: StatementKind, gives_up: bool, is_bound: bool, autojump_clock: MockClock
) -> None:
    next_phase, fate = UNANSWERED[phase, kind]
    async with trio.open_nursery() as nursery:
        cluster = InProcessCluster(1, seed=1, nursery=nursery)
        await cluster.start_all()
        async with open_client(cluster.transports(), ClientOptions(), random=Random(1)) as client:
            await client.execute("CREATE TABLE t (id INTEGER)")
            async with client.session() as session:
                await session.execute("SELECT pg_advisory_lock(1)" if is_bound else "SELECT 1")
                await bring_to(session, phase)
                cluster.muted.add(1)
                said: object = "gave up"
                with trio.move_on_after(0.1 if gives_up else float("inf")):
                    try:
                        said = (await session.execute(STATEMENTS[kind], timeout=0.1)).tag
                    except MyNodeError as error:
                        said = error
                cluster.muted.clear()
                is_over = next_phase == "IDLE"
                assert session.transaction_status is (TransactionStatus.IDLE if is_over else TransactionStatus.FAILED)
                if not is_over:
                    await session.rollback()
                await session.execute("INSERT INTO t VALUES (3)")
                assert (await session.execute("SHOW application_name")).rows == [("",)]
                assert (await session.execute("SELECT pg_advisory_unlock(1)")).rows == [(is_bound,)]
            rows = {row[0] for row in (await client.execute("SELECT id FROM t")).rows}
        nursery.cancel_scope.cancel()
    maybe = {1 if kind is COMMIT else 2} if fate == UNKNOWN else set()
    assert {3} <= rows <= {3} | maybe
    if said != "gave up":
        assert isinstance(said, OutcomeUnknownError) == bool(maybe)
        assert (said == "ROLLBACK") == (fate == DONE)
