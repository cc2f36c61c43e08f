"""Extensions, and the statements that define text search objects.

The code of every extension is built in. CREATE EXTENSION only stores that the database has it (`relation.extensions`);
from then on, the binder finds its type and its functions (`functions.additions`). Each has one module here.

    CREATE …, ALTER …    syntax ─► statements, search_objects
    DROP …               the same ─► dependents

`api` lists everything that the engine uses.
"""
