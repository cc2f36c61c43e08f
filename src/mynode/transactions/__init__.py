"""Transactions: isolation levels, locks and commits, without I/O.

The leader schedules, and the log decides. Validation at apply (`mvcc.validation`) is the only judge of data: an entry
whose reads have changed writes nothing, on every node alike. Locks only make validation succeed. So a lost lock can
cost a serialization failure, but never a wrong row.

    on the session's node                                    on the leader

    coordinator    runs a statement until its locks
      │            are granted and its reads still hold
    held_locks     what the session holds, by savepoint
      │
    lock_client  ───────────── lock_messages ─────────────►  lock_manager   one for each term
                                                               │       │
    a proposal   ──────────────── raft ───────────────────►   gate ── lock_table

`needed_locks` derives a statement's locks from what it wrote and noted, and `guards` says what must not change until
COMMIT. `schema_locks` does both for changes of the schema, and `loads` for more new rows than can be locked.
`locked_tables` and `load_probes` let statements wait for locks for which they would otherwise not ask.
`advisory` locks protect no data, and so need more than that. docs/architecture/transactions.md tells the whole story.
"""
