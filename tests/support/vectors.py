"""Lets queries on small tables run on vectors."""

from contextlib import contextmanager
from unittest.mock import patch


@contextmanager
def vectors_everywhere():
    """For the plans that are made in this block, and for their executions in it."""
    with patch("mynode.sql.execution.vectors.choice.LARGE_ROWS", -1):
        yield
