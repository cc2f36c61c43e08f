"""Lets queries on small tables run on vectors."""

from contextlib import contextmanager
from unittest.mock import patch

from mynode.base.sql_errors import SqlError
from mynode.values.compare import exact
from tests.support.sql_database import SqlDatabase


@contextmanager
def vectors_everywhere():
    """For the plans that are made in this block, and for their executions in it."""
    with patch("mynode.sql.physical.vector_forms.LARGE_ROWS", -1):
        yield


def twin(database):
    """The same data, without the plans."""
    other = SqlDatabase()
    other.view = database.view
    return other


def answer(database, sql):
    try:
        return [(exact(row), tuple(map(type, row))) for row in database.rows(sql)]
    except SqlError as error:
        return error.message
