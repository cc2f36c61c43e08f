"""Queries that tables hold: that of a materialized view, and the conditions of policies. Imported on first use.

They are stored like views (`Table.held_queries`), but the statements that drop or change other objects do not know of
them. This package runs after such a statement, and compares the catalog with the one before.
"""
