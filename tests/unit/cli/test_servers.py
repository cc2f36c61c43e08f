"""`mynode node` and `mynode cluster` read their options as typer does."""

from __future__ import annotations

import inspect

import pytest

from mynode.cli import servers, subcommands


@pytest.mark.parametrize(
    "line",
    ["node", "node --follow-stdin --config a=b", "cluster", "cluster --nodes 3 --base-port=7 --data-dir=a=b --nodes 1"],
)
def test_usual_command_lines_mean_the_same_without_typer(line: str, monkeypatch: pytest.MonkeyPatch) -> None:
    arguments, calls = line.split(), []
    signature = inspect.signature(getattr(servers, arguments[0]))

    def record(*values: object, **named: object) -> None:
        calls.append(signature.bind(*values, **named))
        calls[-1].apply_defaults()

    monkeypatch.setattr(servers, arguments[0], record)
    servers.recognize(arguments)()
    subcommands.app(arguments, standalone_mode=False)
    assert calls[0] == calls[1]


@pytest.mark.parametrize("line", ["", "sql", "node -h", "node --config", "node --nodes 3", "cluster --nodes x"])
def test_help_and_mistakes_are_left_to_typer(line: str) -> None:
    assert servers.recognize(line.split()) is None
