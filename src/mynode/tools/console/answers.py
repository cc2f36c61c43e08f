"""The answers of the SQL box, as the page gets them."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import asdict
from typing import Final

from mynode.base.errors import MyNodeError, OutcomeUnknownError
from mynode.client.result import Result
from mynode.session.api import Notice, Row
from mynode.session.tracing import EXPLANATIONS, Point
from mynode.tools.shell.printer import error_text
from mynode.tools.shell.values import value_text

MAX_ROWS: Final = 200
MAX_VALUE_CHARACTERS: Final = 2_000


def shortened(rows: list[Row]) -> list[Row]:
    """What the page shows of these rows, as text. No more is kept, because the console shares the launcher's memory."""
    return [tuple(None if value is None else _cut(value_text(value)) for value in row) for row in rows[:MAX_ROWS]]


def _cut(text: str) -> str:
    return text if len(text) <= MAX_VALUE_CHARACTERS else f"{text[:MAX_VALUE_CHARACTERS]} …"


def shown_result(sql: str, result: Result, took_s: float) -> dict[str, object]:
    """The answer to a statement that has succeeded. `count` is the number of all its rows, where that is known."""
    return {
        "sql": sql,
        "tag": result.tag,
        "ms": 1_000 * took_s,
        "columns": [column.name for column in result.columns],
        "rows": shortened(result.rows),
        "count": max(len(result.rows), result.rows_affected) if result.rows else 0,
        "notices": _shown_notices(result.notices),
    }


def shown_error(sql: str, error: MyNodeError) -> dict[str, object]:
    """The answer to a statement that has failed. If its outcome is `unknown`, it may have taken effect all the same."""
    is_unknown, notices = isinstance(error, OutcomeUnknownError), _shown_notices(error.notices)
    return {"sql": sql, "error": error_text(error, sql), "unknown": is_unknown, "notices": notices}


def _shown_notices(notices: Iterable[Notice]) -> list[str]:
    return [f"{notice.severity}: {notice.message}" for notice in notices]


def shown_step(row: Row) -> dict[str, object]:
    """A row of SHOW TRACE, with the chapter and the function that explain it."""
    ms, node, step, _ = row
    return {"ms": ms, "node": node, "step": step} | asdict(EXPLANATIONS[Point[str(step).upper()]])
