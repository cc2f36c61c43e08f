"""The table of what a session goes on as without an answer, and the words that it tells apart."""

from __future__ import annotations

from itertools import product

import pytest
from hypothesis import given
from hypothesis import strategies as st

from mynode.base.sql_errors import SqlError
from mynode.client import phases
from mynode.client.phases import UNANSWERED, Fate, Phase
from mynode.client.statement_kind import StatementKind, is_control, kind_of
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse


def test_the_documented_table_is_the_one_that_counts() -> None:
    documented = {}
    for line in (phases.__doc__ or "").splitlines():
        cells = [cell.strip() for cell in line.strip("|").split("|")]
        if len(cells) == 4 and cells[0].split(", ")[0] in Phase.__members__:
            for state, word in product(cells[0].split(", "), cells[1].split(", ")):
                documented[Phase[state], StatementKind[word]] = (Phase[cells[2]], Fate(cells[3]))
    assert documented == UNANSWERED
    assert set(UNANSWERED) == set(product(Phase, StatementKind))


@pytest.mark.parametrize(
    ("sql", "word"),
    [
        ("COMMIT", StatementKind.COMMIT),
        ("end transaction;", StatementKind.COMMIT),
        ("/* a /* nested */ one */ -- and\n COMMIT -- what else", StatementKind.COMMIT),
        ("ROLLBACK", StatementKind.ROLLBACK),
        ("abort work", StatementKind.ROLLBACK),
        ("ROLLBACK /* not all */ TO a", StatementKind.SESSION),
        ("ROLLBACK WORK TO SAVEPOINT a", StatementKind.SESSION),
        ("START TRANSACTION", StatementKind.SESSION),
        ("SET a.b = 1", StatementKind.SESSION),
        ("committed", StatementKind.DATA),
        ("SELECT 1 -- COMMIT", StatementKind.DATA),
        ('"commit"', StatementKind.DATA),
        ("'", StatementKind.DATA),
        ("", StatementKind.DATA),
    ],
)
def test_the_first_words_decide(sql: str, word: StatementKind) -> None:
    assert kind_of(sql) is word


_PIECES = ["commit", "end", "rollback", "abort", "begin", "to", "work", "transaction", "savepoint", "release", "set"]
_texts = st.lists(st.sampled_from([*_PIECES, "a", " ", "\n", "--", "/*", "*/", ";", "'", '"', "("]), max_size=8)


@given(_texts.map(" ".join) | _texts.map("".join))
def test_no_text_that_the_node_takes_for_an_end_is_taken_for_another(sql: str) -> None:
    try:
        parsed = parse(sql)
    except SqlError:
        return
    assert (kind_of(sql) is StatementKind.COMMIT) == isinstance(parsed, ast.Commit)
    assert (kind_of(sql) is StatementKind.ROLLBACK) == isinstance(parsed, ast.Rollback)
    assert is_control(sql) == isinstance(parsed, ast.TransactionControl)
