"""Materialized views.

A materialized view is a table with a query (`Table.query`). So it is read, indexed, analyzed and backed up like any
table, and `TableNames.find` keeps away the statements that would change it.

    CREATE, ALTER, DROP, COMMENT    syntax ─► statements
    REFRESH                         the same ─► refresh

`api` lists everything that the engine uses.
"""
