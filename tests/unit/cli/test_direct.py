"""`mynode node`, `mynode cluster` and `mynode sql` read their options as typer does."""

from __future__ import annotations

import inspect

import pytest

from mynode.tools.cli import direct, subcommands


@pytest.mark.parametrize(
    "line",
    [
        "node",
        "node --follow-stdin --config a=b",
        "cluster",
        "cluster --nodes 3 --base-port=7 --data-dir=a=b --nodes 1",
        "sql",
        "sql a:1 -c a=b b:2 --format=csv -d x",
        "sql --embedded d --file - --keep-going --command --",
    ],
)
def test_usual_command_lines_mean_the_same_without_typer(line: str, monkeypatch: pytest.MonkeyPatch) -> None:
    arguments, calls = line.split(), []
    signature = inspect.signature(getattr(direct, arguments[0]))

    def record(*values: object, **named: object) -> None:
        calls.append(signature.bind(*values, **named))
        calls[-1].apply_defaults()

    monkeypatch.setattr(direct, arguments[0], record)
    direct.recognize(arguments)()
    subcommands.app(arguments, standalone_mode=False)
    assert calls[0] == calls[1]


@pytest.mark.parametrize(
    "line",
    [
        "",
        "status",
        "sql -W",
        "sql --format xml",
        "sql --keep-going=1",
        "node -h",
        "node --config",
        "node --nodes 3",
        "cluster --nodes x",
    ],
)
def test_help_and_mistakes_are_left_to_typer(line: str) -> None:
    assert direct.recognize(line.split()) is None
