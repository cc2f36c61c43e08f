"""Logical replication from this database to others: publications, and the decoding of what slots keep.

    journal ─► transactions ─► rows in order ─► output plugin ─► postgres.replication, or a SQL function
    mvcc.journal   relation.transaction_changes   relation.row_changes   decoding

A publication decides nothing while rows are written, except that `identity` refuses changes which no consumer could
apply. `routes` applies it to the changes that are read, as it was at their commit.
"""
