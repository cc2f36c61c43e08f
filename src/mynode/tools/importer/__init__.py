"""`mynode import`: moves a database from PostgreSQL, or from another cluster, into this one.

    schema ─► rows ─────────────────────────────────────────────┬─► sequences, large objects ─► comparison
          └─► subscription ─► rows ─► changes ─► `--finish` ────┘

It is a client of both servers. Between its first and its last commit, the target database has a `record`, from which
any run of the command continues. So every step may be repeated.
"""
