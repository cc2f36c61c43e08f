"""`pg_sleep` waits in the middle of a statement, while the node goes on."""

from random import Random

import pytest
import trio

from mynode.base.errors import QueryCanceledError
from mynode.client.client import open_client
from mynode.client.options import ClientOptions
from mynode.tools.verification.simulation.in_process import InProcessCluster


async def test_sleeping(nursery, autojump_clock):
    cluster = InProcessCluster(1, seed=1, nursery=nursery)
    await cluster.start_all()
    await cluster.leader()
    async with open_client(cluster.transports(), ClientOptions(), random=Random(1)) as client:
        for sql, seconds in [
            *[("SELECT pg_sleep(1.5)", 1.5)] * 3,  # A repeated statement first tries to run without waiting.
            ("SELECT pg_sleep(-1)", 0),
            ("SELECT pg_sleep('NaN')", 0),
            ("SELECT pg_sleep_for('2 seconds')", 2),
            ("SELECT pg_sleep_until(now() + '3 seconds')", 3),
        ]:
            began = trio.current_time()
            result = await client.execute(sql)
            assert (result.rows, result.columns[0].type_name) == ([("",)], "void")
            assert trio.current_time() - began == pytest.approx(seconds, abs=0.1)
        assert (await client.execute("SELECT pg_sleep(0.1)::text, pg_sleep(NULL) IS NULL")).rows == [("", True)]
        with pytest.raises(QueryCanceledError):
            await client.execute("SELECT pg_sleep('Infinity')", timeout=1)
