"""The line that shows how far a long statement has come."""

import io
from contextlib import nullcontext
from types import SimpleNamespace

import pytest
import trio

from mynode.base.errors import QueryCanceledError
from mynode.tools.shell.printer import Printer
from mynode.tools.shell.progress import showing_progress


class Terminal(io.StringIO):
    def isatty(self):
        return True


async def shown(errors, seconds):
    answers = iter([[], [("scanning", 2_500, 10_000)], [("deleting rows", 7, None)]])

    async def execute(sql, parameters):
        assert parameters == ("61626364",)
        return SimpleNamespace(rows=next(answers))

    client = SimpleNamespace(session=lambda: nullcontext(SimpleNamespace(execute=execute)))
    printer = Printer(io.StringIO(), errors, output_format="table")
    with pytest.raises(QueryCanceledError):  # noqa: PT012
        async with showing_progress(client, SimpleNamespace(id=b"abcdefgh"), printer):
            await trio.sleep(seconds)
            raise QueryCanceledError("canceled")
    return errors.getvalue().split("\r\x1b[K")[1:]


async def test_it_is_shown_on_a_terminal_and_erased_at_the_end(autojump_clock, monkeypatch):
    monkeypatch.setenv("TERM", "xterm")
    lines = ["1 s, running", "2 s, scanning: 2,500 of about 10,000 (25%)", "3 s, deleting rows: 7", ""]
    assert await shown(Terminal(), 3.5) == lines
    assert await shown(Terminal(), 0.5) == []
    assert await shown(io.StringIO(), 3.5) == []
