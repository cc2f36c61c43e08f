"""The shell's own commands, which begin with a backslash."""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING

from mynode.base.errors import ConfigError
from mynode.base.frozen import Frozen
from mynode.base.sql_errors import UndefinedTableError
from mynode.tools.cluster.admin.status import COLUMNS, status_rows
from mynode.tools.shell.catalog import describe_indexes, describe_rest, describe_table, list_tables
from mynode.tools.shell.tables import plain_table

if TYPE_CHECKING:
    from mynode.tools.shell.shell import Shell


_NAME = r'(?:"(?:[^"]|"")+"|[^\s".;]+)'
_TABLE = re.compile(rf"{_NAME}(?:\.{_NAME})?")


class Command(Frozen):
    """A backslash command: its usage, a short description for `\\?`, and its function."""

    usage: str
    summary: str
    run: Callable[[Shell, str], Awaitable[None]]


async def run_command(shell: Shell, line: str) -> None:
    """Run a line such as `\\d accounts;`. Raises `ConfigError` for unknown commands, and errors of its statements."""
    name, _, argument = line.strip().removeprefix("\\").partition(" ")
    if shell.restriction is not None:
        if (name, argument) != ("unrestrict", shell.restriction):
            raise ConfigError("backslash commands are restricted", hint=r"Write \unrestrict with the key of \restrict.")
        shell.restriction = None
        return
    if name == "restrict":  # pg_dump writes this, so that no data in a dump can run as a command.
        shell.restriction = argument
        return
    command = COMMANDS.get(name.rstrip(";"))
    if command is None:
        raise ConfigError(f"unknown command \\{name}", hint=r"\? lists the commands.")
    await command.run(shell, argument.strip().rstrip(";").rstrip())


async def _describe(shell: Shell, table: str) -> None:
    if not table:
        await shell.printer.result(await list_tables(shell.session))
        return
    if not _TABLE.fullmatch(table):
        raise ConfigError(f'"{table}" is not a table name', hint=r"Write \d TABLE.")
    try:
        await shell.printer.result(await describe_table(shell.session, table))
        if shell.printer.format != "table":
            return
        indexes = await describe_indexes(shell.session, table)
        parts = {**({"Indexes:": indexes} if indexes else {}), **await describe_rest(shell.session, table)}
    except UndefinedTableError as error:
        error.hint = error.hint or r"\d lists the tables."
        raise
    for heading, lines in parts.items():
        shell.printer.note("\n".join([heading, *(f"    {line}" for line in lines)]))


async def _status(shell: Shell, _: str) -> None:
    reports = [
        {"address": report.address, **({} if report.status is None else report.status.fields())}
        for report in await shell.client.status()
    ]
    shell.printer.table(plain_table(COLUMNS, status_rows(reports)))


async def _copy(shell: Shell, argument: str) -> None:
    await shell.copy_file(argument)


async def _timing(shell: Shell, argument: str) -> None:
    shell.shows_timing = _switched(shell.shows_timing, argument)
    shell.printer.note(f"Timing is {'on' if shell.shows_timing else 'off'}.")


async def _trace(shell: Shell, argument: str) -> None:
    shell.shows_trace = _switched(shell.shows_trace, argument)
    state = "on" if shell.shows_trace else "off"
    await shell.session.execute(f"SET tracing = {state}")
    shell.printer.note(f"Tracing is {state}.")


async def _expanded(shell: Shell, argument: str) -> None:
    shell.printer.is_expanded = _switched(shell.printer.is_expanded, argument)
    shell.printer.note(f"Expanded display is {'on' if shell.printer.is_expanded else 'off'}.")


async def _quit(shell: Shell, _: str) -> None:
    shell.is_done = True


async def _help(shell: Shell, _: str) -> None:
    width = max(len(command.usage) for command in COMMANDS.values())
    lines = [f"  {command.usage:<{width}}  {command.summary}" for command in COMMANDS.values()]
    shell.printer.note(
        "\n".join([*lines, "Everything else is SQL and ends with a semicolon. Ctrl-C cancels a statement."])
    )


def _switched(value: bool, argument: str) -> bool:
    """The new value: as `argument` says, or the opposite of `value` if it is empty."""
    match argument:
        case "":
            return not value
        case "on" | "off":
            return argument == "on"
        case _:
            raise ConfigError(f'"{argument}" is neither on nor off')


COMMANDS = {
    "d": Command(r"\d [TABLE]", "list all tables, or describe one", _describe),
    "copy": Command(r"\copy TABLE {FROM|TO} 'FILE' [CSV]", "copy a file to a table, or a table to a file", _copy),
    "status": Command(r"\status", "show the status of every node", _status),
    "timing": Command(r"\timing [on|off]", "show how long each statement takes", _timing),
    "trace": Command(r"\trace [on|off]", "show what each node does for a statement", _trace),
    "x": Command(r"\x [on|off]", "show each column on its own line", _expanded),
    "q": Command(r"\q", "leave the shell (so does Ctrl-D)", _quit),
    "?": Command(r"\?", "show this help", _help),
}
