"""Whatever standard output is and can show, a command ends in its exit code and without a traceback."""

from __future__ import annotations

import io
import json
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from mynode.tools import cli

Run = Callable[..., tuple[int, str, str]]


@pytest.fixture
def directory(tmp_path: Path) -> str:
    return str(tmp_path / "data")


@pytest.fixture
def run(monkeypatch: pytest.MonkeyPatch) -> Run:
    """Runs `mynode` in this process, with a terminal of some encoding: exit code, standard output, standard error."""

    def run(encoding: str, *arguments: str) -> tuple[int, str, str]:
        streams = [io.TextIOWrapper(io.BytesIO(), encoding) for _ in range(2)]
        monkeypatch.setattr(sys, "stdout", streams[0])
        monkeypatch.setattr(sys, "stderr", streams[1])
        monkeypatch.setattr(sys, "argv", ["mynode", *arguments])
        with pytest.raises(SystemExit) as ended:
            cli.main()
        shown = [stream.buffer.getvalue().decode(encoding) for stream in streams]
        return int(ended.value.code or 0), shown[0], shown[1]

    return run


QUERY = "SELECT 'é€' AS \"€\", chr(128512) AS smile"
SHOWN = {
    "csv": "\\u20ac,smile\n\xe9\\u20ac,\\ud83d\\ude00\n",
    "markdown": "| \\u20ac | smile |\n| --- | --- |\n| \xe9\\u20ac | \\ud83d\\ude00 |\n",
    "table": """\
+---------+--------------+
| \\u20ac  | smile        |
+---------+--------------+
| \xe9\\u20ac | \\ud83d\\ude00 |
+---------+--------------+
(1 row)
""",
}


def test_what_an_encoding_lacks_is_escaped(run: Run, directory: str) -> None:
    for output_format, expected in SHOWN.items():
        arguments = ("sql", "--embedded", directory, "--format", output_format, "-c", QUERY)
        assert run("latin-1", *arguments) == (0, expected, "")
    code, shown, _ = run("latin-1", "sql", "--embedded", directory, "--format", "json", "-c", QUERY)
    assert (code, json.loads(shown)) == (0, [{"€": "é€", "smile": "😀"}])
    code, shown, _ = run("ascii", "sql", "--embedded", directory, "-c", f"\\x\n{QUERY}")
    assert (code, shown.splitlines()[1:3]) == (0, ["-[ row 1 ]-", "\\u20ac | \\u00e9\\u20ac"])


def test_errors_and_help_too(run: Run, directory: str) -> None:
    code, _, shown = run("ascii", "sql", "--embedded", directory, "-c", 'SELECT "€"')
    assert code == 1
    assert 'column "\\u20ac" does not exist' in shown
    for arguments in (["--help"], ["sql", "--help"], ["bench", "--help"]):
        code, shown, _ = run("ascii", *arguments)
        assert (code, "Usage" in shown) == (0, True)
    assert "/\\udce9" in run("ascii", "check", "/\udce9")[2]


def test_a_command_in_another_encoding_is_refused(run: Run, directory: str) -> None:
    code, shown, errors = run("utf-8", "sql", "--embedded", directory, "-c", "SELECT 1; SELECT 'caf\udce9'")
    assert (code, shown) == (1, "")
    assert "0xe9 at line 1, byte 22 of the command (SQLSTATE 22021)" in errors


@pytest.mark.parametrize(
    ("ending", "errors"),
    [
        ("2>&1 | true", b""),
        ("> /dev/full", b"mynode: error: [Errno 28] No space left on device\n"),
        (">&- 2>&- <&-", b""),
    ],
)
def test_output_that_nobody_takes(directory: str, ending: str, errors: bytes) -> None:
    command = f"{sys.executable} -m mynode sql --embedded {directory} -c 'CREATE TABLE t (id INT PRIMARY KEY)' {ending}"
    done = subprocess.run(["/bin/sh", "-c", command], capture_output=True, check=False)
    assert (done.stdout, done.stderr) == (b"", errors)
