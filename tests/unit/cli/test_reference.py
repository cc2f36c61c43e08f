"""docs/commands.md lists what the command line has. `pytest --rewrite` writes the list."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Literal, get_args, get_origin, get_type_hints

import typer

from mynode.base.process import exit_codes
from mynode.tools.cli.subcommands import app

REFERENCE = Path(__file__).parents[3] / "docs" / "commands.md"
HEADING = "## Commands\n"
SHARED = ("`HOST:PORT`", "`--cluster-token-file`")
HOME = re.compile(r"`--data-dir` \| (Instead of addresses|The directory of this machine)")
"""The introduction explains these rows."""
LOGIN = ("ca", "cert", "key", "user", "password")


def commands(name: str, command: Any) -> Iterator[tuple[str, Any]]:
    if not hasattr(command, "commands"):
        yield name, command
    for word, inner in getattr(command, "commands", {}).items():
        yield from commands(f"{name} {word}", inner)


def row(parameter: Any, hint: object) -> str:
    meaning = parameter.help or ""
    if parameter.param_type_name == "argument":
        return f"| `{argument(parameter).replace('|', r'\|')}` | {meaning} | |"
    if get_origin(hint) is Literal:
        meaning += " One of " + ", ".join(f"`{choice}`" for choice in get_args(hint)) + "."
    if parameter.envvar:
        meaning += f" Also `{parameter.envvar}`."
    default = "required" if parameter.required else "" if parameter.default is None else f"`{parameter.default}`"
    if isinstance(parameter.default, bool):
        default = "on" if parameter.default else "off"
    names = ", ".join(f"`{word}`" for word in (*parameter.opts, *parameter.secondary_opts))
    return f"| {names} | {meaning} | {default} |"


def argument(parameter: Any) -> str:
    return str(parameter.metavar or parameter.name.upper())


def section(name: str, command: Any) -> str:
    hints = get_type_hints(inspect.unwrap(command.callback))
    arguments = [each for each in command.params if each.param_type_name == "argument"]
    usage = [name, *(argument(each) if each.required else f"[{argument(each)}]" for each in arguments)]
    logs_in = set(LOGIN) <= {each.name for each in command.params}
    own = [each for each in command.params if not (logs_in and each.name in LOGIN)]
    rows = [row(each, hints.get(each.name)) for each in own]
    notes = ["[Logs in](#logging-in)."] * logs_in + ["Takes the token."] * any(SHARED[1] in each for each in rows)
    rows = [each for each in rows if each.split(" | ")[0].removeprefix("| ") not in SHARED and not HOME.search(each)]
    lines = [f"### {name}", "", *[f"    {' '.join(usage)}", ""] * bool(arguments), " ".join([command.help, *notes])]
    return "\n".join([*lines, *["", "| | meaning | default |", "|---|---|---|"] * bool(rows), *rows, ""])


def test_the_page_has_every_command_with_its_options(rewrite: bool) -> None:
    introduction = REFERENCE.read_text("utf-8").partition(HEADING)[0]
    found = dict(commands("mynode", typer.main.get_command(app)))
    page = "\n".join([introduction + HEADING, *(section(name, command) for name, command in found.items())])
    if rewrite:
        REFERENCE.write_text(page, "utf-8")
    assert REFERENCE.read_text("utf-8") == page, "run this test with --rewrite"
    for option in found["mynode status"].params:
        if option.name in LOGIN:
            assert all(f"`{word}`" in introduction for word in filter(None, (*option.opts, option.envvar)))
    assert all(f"\n| {code} |" in introduction for name, code in vars(exit_codes).items() if name.startswith("EXIT_"))
