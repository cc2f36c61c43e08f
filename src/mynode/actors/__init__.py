"""The actors of a node. Each has a task and an inbox. It schedules the work of sync classes in lower layers.

Four actors carry every statement: `rpc_front` (with `sql_session`), `raft`, `log_store` and `state_machine`. `protocol`
lists their messages. `auxiliary` has the other actors, and `plumbing` the parts from which actors are built. Of the
layers below this one, only `mynode.loop` uses Trio.
"""
