"""Unnesting: replaces running a sub-query for each outer row by joins, where that is allowed. See `stage`."""
