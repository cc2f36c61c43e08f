"""Extensions, and the statements that define text search objects. A node imports this package on first use.

The code of every extension is built in. CREATE EXTENSION only stores that the database has it (`relation.extensions`);
from then on, the binder finds its type and its functions (`functions.late`). Each extension has one module here, which
is imported when one of its functions is first called.

    CREATE …, ALTER …    syntax ─► statements, search_objects
    DROP …               the same ─► dependents

`api` lists everything that the engine uses.
"""
