"""Chooses how a query runs: the paths to its tables, the order and kind of its joins, and where it sorts.

`search` is the place to begin.
"""
