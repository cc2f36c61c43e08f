"""Runs the workloads of `mynode torture` on a real PostgreSQL. If it fails them, a workload or its checker is wrong.

    python -m tests.support.postgres_workloads [SECONDS [WORKLOAD …]]

It starts a PostgreSQL of its own in a temporary folder. If none is installed, it says so and does nothing.
"""

from __future__ import annotations

import sys
from collections import Counter
from functools import partial
from random import Random

import trio

from mynode.tools.verification.workloads.basic import SchemaChanges
from mynode.tools.verification.workloads.changes import Reshuffles
from mynode.tools.verification.workloads.clients import BY_NAME, Clients, choose_workloads
from tests.support.postgres_comparison import own_postgres

CLIENTS = 10
NAMES = [name for name in BY_NAME if name not in (SchemaChanges.name, Reshuffles.name)]
"""In PostgreSQL, concurrent changes of one table's schema can fail with internal errors."""


async def run(socket, seconds, names):
    clients = Clients(None, partial(trio.open_unix_socket, socket), Random(), choose_workloads(names), is_calm=True)
    await clients.create()
    async with trio.open_nursery() as nursery:
        nursery.start_soon(clients.work, CLIENTS)
        await trio.sleep(seconds)
        clients.stop()
    await clients.read_everything(None)
    return clients


def main(seconds="60", *names):
    with own_postgres() as connection:
        if connection is None:
            sys.stdout.write("no comparison with PostgreSQL: `postgres` is not installed\n")
            return 0
        connection.execute("CREATE ROLE mynode SUPERUSER LOGIN")
        connection.execute("CREATE DATABASE mynode")
        socket = f"{connection.info.host}/.s.PGSQL.{connection.info.port}"
        clients = trio.run(run, socket, float(seconds), names or NAMES)
    for workload, history in clients.histories.items():
        outcomes = Counter(each.sqlstate or each.outcome.value for each in history)
        sys.stdout.write(f"{workload.name:28}{', '.join(f'{n} {name}' for name, n in outcomes.most_common())}\n")
    anomalies = clients.judge()
    sys.stdout.write("\n\n".join([*map(str, anomalies[:5]), f"{len(anomalies)} anomalies\n"]))
    return int(bool(anomalies))


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
