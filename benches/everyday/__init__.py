"""Everyday work on one node, in multiples of the processor time of PostgreSQL or sqlite3. For Linux.

    python -m benches.everyday                       # all workloads
    python -m benches.everyday json bulk.copy_in     # those whose names begin so; --list shows the names
    python -m benches.everyday --before ../other     # beside another checkout
    python -m benches.everyday --tenfold bulk        # also with ten times the data

Needs PostgreSQL's server and programs, with pgvector. Prints a Markdown table, the worst ratio first. Exits with 1 if
a workload fails, or if its answers differ from the peer's.

| workloads | the time of | beside that of |
|---|---|---|
| `proxy` | the node and the proxy | PostgreSQL |
| `dbapi`, `trio` | the node and MyNode's library | PostgreSQL and psycopg |
| `shell` | the node and `mynode sql` | PostgreSQL and psql |
| `embedded` | the program | the same program on sqlite3 |
| all others | the node | all of PostgreSQL's processes |

The systems take turns, and each figure is the median of the rounds. A measurement lasts until the server is idle
again, so it includes work that the server has put off. Both are durable and have their default isolation level.
"""
