"""Runs the queries of the corpus in this version of MyNode."""

from __future__ import annotations

from dataclasses import dataclass
from functools import cache

from mynode.base.sql_errors import SqlError
from mynode.mvcc.transaction import Transaction
from tests.corpus import Query, schema
from tests.support.rows_read import rows_read
from tests.support.sql_database import SqlDatabase


@dataclass(frozen=True)
class Outcome:
    """What a query has answered, in the form of `Query.answer` or as an error, and how many rows it has read."""

    query: Query
    answer: str
    reads: int

    @property
    def fault(self) -> str | None:
        if self.answer != self.query.answer:
            return f"answers {self.answer}; PostgreSQL answers {self.query.answer}"
        if self.query.budget is None or self.reads > self.query.budget:
            return f"reads {self.reads} rows; its budget is {self.query.budget}"
        return None


@cache
def loaded() -> SqlDatabase:
    """The database with all tables. Use only copies of it."""
    return SqlDatabase.after(schema())


def outcome(query: Query) -> Outcome:
    """Plans the query in an engine that has seen no other, and runs it once, without a commit."""
    database = loaded().copy()
    is_plain_query = database.engine.parse(query.sql).is_read_only
    transaction = Transaction(database.view, record_reads=not is_plain_query)
    with rows_read() as read:
        try:
            answer = query.summary(database.run(transaction, query.sql, query.arguments).rows)
        except SqlError as error:
            answer = f"{error.sqlstate} ({error})"
    return Outcome(query, answer, read.count)
