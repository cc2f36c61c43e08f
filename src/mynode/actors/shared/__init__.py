"""The objects that several tasks of a node call directly, because the answer cannot wait for a message.

All tasks run in one thread, and a task is suspended only at `await`. No method here waits while its object's invariants
are broken, so each is a monitor (Hoare, "Monitors: An Operating System Structuring Concept", 1974) without a lock. None
of them refers to an actor. Some have a `run`, which does their periodic work.
"""
