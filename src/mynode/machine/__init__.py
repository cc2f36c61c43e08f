"""The replicated state machine: turns committed entries into versions of the tree, identically on every node.

Its decisions depend only on the entries and on the tree, not on clocks, randomness or local settings. It knows nothing
of SQL: a transaction's result is just bytes.
"""
