"""SQL workers: further processes of a node, which run sessions. The *core* keeps Raft, the files, locks and jobs.

    client ─► core: passes its socket, or its requests ─► worker: rpc_front ─► sessions
                                                            │ reads the page file, and follows the `feed`
              core: raft, locks, batcher ◄──── `link` ──────┘

| module       | runs in | job                                                                |
|--------------|---------|--------------------------------------------------------------------|
| `pool`       | core    | the workers as the core's actors see them; places sessions         |
| `supervisor` | core    | starts, watches and replaces workers, and publishes `Facts`        |
| `deputy`     | core    | carries out what one worker asks                                   |
| `branches`   | both    | carries the sessions of a relay to the workers                     |
| `worker`     | worker  | composes a `SqlHalf`, and answers the core                         |
| `uplink`     | worker  | stands for the core's inboxes                                      |
| `follower`   | worker  | keeps the worker's tree: a checkpoint, and the later entries       |

Invariants:
1. Only the core writes the node's files, and only the log decides. Other nodes never learn of workers.
2. The feed has the read index before Raft's effects leave the core, and each entry before the core shows its view.
3. A message reaches a worker's actors only after the worker has applied what the core had when it sent the message.
4. No page of a checkpoint is reused until each worker has released that checkpoint, or is dead.
5. A roaming session is in at most one process of a node, apart from workers that are fenced; see `branches`.
6. A dead worker holds no locks, and no worker outlives its core.
7. Every request is answered, even when the other process has gone. The core never waits for a silent worker.
"""
