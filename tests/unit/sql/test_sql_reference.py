"""The SQL reference says what happens: its examples run in their order, its list of reserved words is the parser's."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from mynode.sql.syntax.keywords import FUNCTION_ONLY, RESERVED
from mynode.sql.syntax.parser.refused import REFUSED
from mynode.sql.syntax.tokens import END, tokenize
from mynode.values.text import format_text
from mynode.values.types import Value
from tests.support.sql_sessions import LocalSession, SessionDatabase

DOCS = Path(__file__).parents[3] / "docs"
INDEX = (DOCS / "sql.md").read_text()
PAGES = [DOCS / "differences.md", DOCS / "transactions.md", *sorted(DOCS.glob("sql/*.md"))]


def answer(session: LocalSession, sql: str) -> list[str]:
    """A line for each row, or the command tag if the statement has no columns, or the error."""
    answered = session.answer(sql)
    if answered.error is not None:
        return [f"ERROR {answered.error.sqlstate}: {answered.error.message}"]
    if answered.columns:
        return [" | ".join(map(shown, row)) for row in answered.rows]
    return [answered.tag]


def shown(value: Value) -> str:
    return "NULL" if value is None else format_text(value)


def examples(page: str) -> list[tuple[str, list[str]]]:
    """The statements of the page, each with the comments that follow it."""
    found: list[tuple[str, list[str]]] = []
    for block in re.findall(r"^```sql\n(.*?)^```", page, re.DOTALL | re.MULTILINE):
        for line in block.splitlines():
            if line.startswith("-- "):
                found[-1][1].append(line[3:])
            else:
                found.append((line, []))
    return found


@pytest.mark.parametrize("page", PAGES, ids=lambda page: page.stem)
def test_the_examples_answer_what_the_page_says(page: Path) -> None:
    session = SessionDatabase().session()
    for statement, expected in examples(INDEX + page.read_text()):
        assert [token.symbol for token in tokenize(statement)][-2:] == [";", END]
        assert (statement, answer(session, statement)) == (statement, expected)


def test_the_differences_name_every_refused_statement() -> None:
    differences = (DOCS / "differences.md").read_text()
    for statement, (_, instead) in REFUSED.items():
        assert f"| `{statement}` | {instead or ''} |" in differences


def test_the_index_names_every_page() -> None:
    assert [page.name for page in PAGES if f"]({page.relative_to(DOCS)})" not in INDEX] == []


def test_the_reserved_words_are_those_of_the_parser() -> None:
    listed = (DOCS / "sql/syntax.md").read_text().split("<!-- reserved words")[1].split("\n\n")[0]
    assert set(re.findall("`([A-Z_]+)`", listed)) == RESERVED | FUNCTION_ONLY
