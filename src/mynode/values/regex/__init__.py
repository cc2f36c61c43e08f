"""PostgreSQL's regular expressions (section 9.7.3 of its manual), matched by automata that can pause.

    pattern ─ tokens ─ syntax ─► tree ─ automata ─► where a match ends ─ dissection ─► where its groups are
    text ──── alphabet ────────► tape ─────┘                 (matching)

No library has these rules: the leftmost match is the longest or the shortest one, depending on the pattern's first
quantifier, and then each part takes as much or as little as it prefers, from left to right.

A test takes linear time, and so does finding a match. Only back references can take exponential time. Everything can
pause, and no result or error depends on time or on what a cache holds.
"""
