"""The operator class of TSVECTOR: a term for each lexeme. Positions, weights and `!` are checked on the row."""

from __future__ import annotations

from typing import Final

from mynode.relation.postings import EVERYTHING, NOTHING, Search, all_of, any_of
from mynode.sql.inverted.terms import Column, Terms
from mynode.sql.text_search.queries import parsed
from mynode.values.late.tsquery import NOT, OR, Query, Word
from mynode.values.late.tsvector import Vector


def _search(column: Column, query: Query | None) -> Search:
    if query is None:
        return NOTHING
    if isinstance(query, Word):
        return (column.has_prefix if query.is_prefix else column.has)(query.lexeme.encode())
    if query.operator == NOT:
        return EVERYTHING
    return (any_of if query.operator == OR else all_of)(_search(column, part) for part in query.parts)


TERMS: Final = Terms(
    lambda vector: map(str.encode, Vector(vector)),
    {
        (symbol, ordinal): lambda column, query: _search(column, parsed(query))
        for symbol in ("@@", "@@@")
        for ordinal in (0, 1)
    },
)
