"""PL/pgSQL.

    text ─► parser ─► nodes ─► compiler ─► Python functions: the blocks, conditions and loops of a body
                                             ├─► steps      its expressions, each bound and compiled when it is reached
                                             └─► runtime    its statements of SQL, cursors, handlers and RAISE

`variables` has the state of one call.
"""
