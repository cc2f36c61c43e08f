"""Real processes in `make test`: `mynode cluster` keeps a transaction while it loses its leader."""

import re
import signal

import psycopg
import pytest
import trio

from mynode.tools.cluster.survey import wait_for_leader
from tests.support.forked_nodes import run_mynode
from tests.support.launched import TIMEOUT_S, launched

pytestmark = pytest.mark.cluster


async def test_a_transaction_outlives_the_leader(tmp_path):
    async with launched(tmp_path) as cluster:
        await cluster.hear("grpcurl")
        (url,) = re.findall(r"psql (\S+)", cluster.said)
        with psycopg.connect(url) as connection:
            connection.execute("CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1)")
            connection.commit()
            connection.execute("INSERT INTO t VALUES (2)")
            with trio.fail_after(TIMEOUT_S):
                leader = await wait_for_leader(cluster.addresses)
            code, said = await run_mynode("fault", "kill", str(leader), f"--console=127.0.0.1:{cluster.base_port - 1}")
            assert code == 0, said
            connection.commit()
            assert connection.execute("SELECT id FROM t ORDER BY id").fetchall() == [(1,), (2,)]
        cluster.process.send_signal(signal.SIGINT)
        assert await cluster.end() == 0
