"""The page of `mynode cluster`, as a person uses it: in a browser, with real nodes."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest
import trio

from tests.support.launched import launched
from tests.support.page_visit import CHROMIUM

pytestmark = [
    pytest.mark.cluster,
    pytest.mark.skipif(CHROMIUM is None, reason="needs a browser: install Debian's package chromium"),
]


async def test_a_visitor_runs_a_statement_kills_the_leader_and_takes_a_lesson(tmp_path: Path) -> None:
    async with launched(tmp_path / "data") as cluster:
        await cluster.hear("MyNode is ready")
        url = f"http://127.0.0.1:{cluster.base_port - 1}"
        await trio.run_process([sys.executable, "-m", "tests.support.page_visit", url])
