"""Exclusion constraints, indexes of ranges, and CREATE TYPE ... AS RANGE.

The values are in `mynode.values.ranges`, their operators in `mynode.sql.functions.ranges`, and the entries of indexes
in `mynode.relation.interval_index`.
"""
