"""Runs each statement in a process that has only a starting node's code, as after a restart or a failover.

A node imports most of its code late. In a test's own process, earlier statements have imported it already, so a
statement that relies on another one's import works there, and nowhere else.
"""

import os
import pickle
import subprocess
import sys
import traceback
from importlib import import_module


def warm_and_cold(statements):
    """For each statement with its parameters, what it prints in this process, and what in a new one."""
    from tests.support.sql_database import SqlDatabase
    from tests.support.sql_script import printed

    database, steps, warm, known = SqlDatabase(counts_rows=False), [], [], {}
    for sql, parameters in statements:
        stored = dict(database.view.scan(b"", None))
        changed = {key: stored.get(key) for key in stored.keys() | known.keys() if stored.get(key) != known.get(key)}
        steps.append((changed, sql, parameters))
        known = stored
        database = database.copy(counts_rows=False)  # Neither side remembers the numbers of sequences.
        warm.append(printed(sql, parameters, database))
    done = subprocess.run([sys.executable, "-m", __name__], input=pickle.dumps(steps), capture_output=True, check=True)
    return warm, [pickle.loads(bytes.fromhex(line)) for line in done.stdout.decode().splitlines()]


def _run_cold(steps):
    from mynode.cli.lean_imports import lean_imports

    with lean_imports():
        import_module("mynode.cluster.node_process")
    from mynode.mvcc.transaction import Transaction
    from tests.support.sql_database import SqlDatabase
    from tests.support.sql_script import printed

    database = SqlDatabase(counts_rows=False)
    for changed, sql, parameters in steps:
        transaction = Transaction(database.view)
        for key, value in changed.items():
            transaction.writes.put(key, value)
        database.commit(transaction)
        if not os.fork():
            try:
                lines = printed(sql, parameters, database)
            except Exception:
                lines = traceback.format_exc().splitlines()
            sys.stdout.write(pickle.dumps(lines).hex() + "\n")
            sys.stdout.flush()
            os._exit(0)
        os.wait()


if __name__ == "__main__":
    _run_cold(pickle.load(sys.stdin.buffer))
