"""The README and the pages on MyNode's own clients work as shown, and the README names every page."""

from __future__ import annotations

import re
import shlex
import shutil
import subprocess
import sys
from pathlib import Path

import pytest
import trio

from mynode.tools.shell.meta_commands import COMMANDS
from tests.support.forked_nodes import run_mynode

ROOT = Path(__file__).parents[2]
README = (ROOT / "README.md").read_text("utf-8")


def test_the_table_names_every_page() -> None:
    assert [page.name for page in ROOT.glob("docs/*.md") if f"](docs/{page.name}) |" not in README] == []


@pytest.mark.cluster
def test_the_tour(mynode_database: str, capsys: pytest.CaptureFixture[str]) -> None:
    commands = re.findall(r'^    \$ mynode sql -c "(.*?)"\n((?:    [^$\n][^\n]*\n)+)', README, re.MULTILINE | re.DOTALL)
    programs = re.findall(r"^```python\n(.*?)^```", README, re.MULTILINE | re.DOTALL)
    assert commands
    assert programs
    for sql, shown in commands:
        code, printed = trio.run(run_mynode, "sql", mynode_database, "-c", sql)
        assert (code, printed.split()) == (0, shown.split())
    for program in programs:
        names = {}
        exec(re.sub(r"(localhost|127\.0\.0\.1):(960\d|9599)", mynode_database, program), names)
        names["connection"].close()
        assert capsys.readouterr().out == program.rpartition("  # ")[2]


@pytest.mark.cluster
def test_the_programs_of_the_page_on_python(mynode_database: str, tmp_path: Path) -> None:
    """Each has a process of its own, because one leaves its node and its connections to the end of the program."""
    page, printed = (ROOT / "docs" / "python.md").read_text("utf-8"), ""
    for program in re.findall(r"^```python\n(import .*?)^```", page, re.MULTILINE | re.DOTALL):
        command = [sys.executable, "-c", re.sub(r"127\.0\.0\.1:960\d", mynode_database, program)]
        printed += subprocess.run(command, cwd=tmp_path, stdout=subprocess.PIPE, text=True, check=True).stdout
    assert printed.splitlines() == ["['id', 'name'] [(1, 'Ada')] SELECT 1", "1", "('Ada',)"]


@pytest.mark.cluster
@pytest.mark.skipif(shutil.which("grpcurl") is None, reason="grpcurl is not installed")
@pytest.mark.parametrize("page", ["README.md", "docs/grpc.md"])
def test_the_calls_of_grpcurl(page: str, mynode_database: str) -> None:
    """The page shows parts of each answer, with `…` for the rest."""
    text = re.sub(r"127\.0\.0\.1:960\d", mynode_database, (ROOT / page).read_text("utf-8").replace("\\\n", ""))
    calls = re.findall(r"^    \$ (grpcurl .*)\n(.*)", text, re.MULTILINE)
    assert calls
    for command, shown in calls:
        done = subprocess.run(shlex.split(command), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
        printed = "".join(done.stdout.decode().split())
        assert [part for part in "".join(shown.split()).split("…") if part.strip("{},") not in printed] == [], printed


def test_the_page_on_the_shell_has_its_commands() -> None:
    page = (ROOT / "docs" / "shell.md").read_text("utf-8")
    assert re.findall(r"^\| `\\([\w?]+)", page, re.MULTILINE) == [*COMMANDS]
