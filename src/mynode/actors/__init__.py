"""The five actors of a node. Each schedules the work of sync classes in lower layers.

| package         | does                                                                          |
|-----------------|-------------------------------------------------------------------------------|
| `rpc_front`     | owns the sessions, and on the leader the lock table and the group commit      |
| `sql_session`   | runs their statements                                                         |
| `raft`          | steps the Raft core, and talks to the other nodes                             |
| `log_store`     | appends to the raft log, and syncs it                                         |
| `state_machine` | applies committed entries, publishes read views, and writes checkpoints       |

Each package has its `actor`, and that actor's parts. `protocol` lists the messages, and `inbox` carries them. The other
modules here are what all actors publish or are given. Of the layers below this one, only `mynode.loop` uses Trio.
"""
