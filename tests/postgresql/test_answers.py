"""Expressions answer what PostgreSQL 18 answers, as it is stored in `tests/postgresql/*.txt`; `ask.py` makes more."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.support.sql_sessions import SessionDatabase

STORED = sorted(Path(__file__).parent.glob("*.txt"))


SESSION = SessionDatabase().session()


def answers(expressions: list[str]) -> list[str]:
    """Asked in as few statements as errors allow."""
    answered = SESSION.answer(f"SELECT {', '.join(f'quote_nullable(({one})::TEXT)' for one in expressions)}")
    if answered.error is None:
        return [str(answer) for answer in answered.rows[0]]
    if len(expressions) == 1:
        return [f"ERROR {answered.error.sqlstate}"]
    half = len(expressions) // 2
    return answers(expressions[:half]) + answers(expressions[half:])


@pytest.mark.parametrize("path", STORED, ids=lambda path: path.stem)
def test_answers_are_those_of_postgresql(path: Path) -> None:
    lines = path.read_text("utf-8").splitlines()
    assert len(lines) >= 1000
    asked = sorted(zip(lines[::2], lines[1::2], strict=True), key=lambda pair: pair[1].startswith("-- ERROR"))
    valid = [expression for expression, right in asked if not right.startswith("-- ERROR")]
    groups = [valid[start : start + 20] for start in range(0, len(valid), 20)]
    groups += [[expression] for expression, _ in asked[len(valid) :]]
    found = [answer for group in groups for answer in answers(group)]
    wrong = [(one, right, answer) for (one, right), answer in zip(asked, found, strict=True) if right != f"-- {answer}"]
    assert wrong == []
