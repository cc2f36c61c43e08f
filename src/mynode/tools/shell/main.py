"""`mynode sql`: from the options to the exit code."""

from __future__ import annotations

import io
import signal
import sys

import trio

from mynode.base.errors import ConfigError
from mynode.base.frozen import Frozen
from mynode.base.ids import DEFAULT_DATABASE
from mynode.base.process.exit_codes import EXIT_DONE, EXIT_INTERRUPTED, exit_code
from mynode.server.observability.logging import log_warnings_only
from mynode.tools.shell.formats import Format
from mynode.tools.shell.printer import Printer
from mynode.tools.shell.refusals import Refusals
from mynode.tools.shell.script import run_script
from mynode.tools.shell.shell import Shell
from mynode.tools.shell.text_reader import TextReader
from mynode.trio import connect
lazy from mynode.tools.shell.interactive import run_interactive


class ShellOptions(Frozen):
    """The command line's options. `target` is as for `mynode.trio.connect`; `file` is `-` for standard input."""

    target: str
    command: str | None
    file: str | None
    output_format: Format
    keeps_going: bool
    database: str = DEFAULT_DATABASE
    for_spreadsheet: bool = False


def run_shell(options: ShellOptions) -> int:
    """Run the shell and return its exit code. Raises `ConfigError` for options that do not fit together."""
    log_warnings_only()
    if options.command is not None:
        if options.file is not None:
            raise ConfigError("-c and -f cannot be combined")
        command = options.command.encode("utf-8", "surrogateescape")  # restores bytes that were not valid UTF-8
        return trio.run(_run, options, TextReader(io.BytesIO(command), "the command"))
    if options.file is None and sys.stdin.isatty():
        return trio.run(_run, options, None)
    with _open_script(options.file) as file:
        is_input = options.file in (None, "-")
        return trio.run(_run, options, TextReader(file, "the input" if is_input else f"{options.file}"))


def _open_script(path: str | None) -> io.FileIO:
    """Open the file without a buffer; None and `-` mean standard input."""
    if path in (None, "-"):
        return io.FileIO(sys.stdin.fileno(), closefd=False)
    try:
        return io.FileIO(str(path))
    except OSError as error:
        raise ConfigError(f"cannot read {path}: {error.strerror}") from error


async def _run(options: ShellOptions, script: TextReader | None) -> int:
    async with connect(options.target, database=options.database) as client:
        printer = Printer(
            sys.stdout, sys.stderr, output_format=options.output_format, for_spreadsheet=options.for_spreadsheet
        )
        shell = Shell(client, printer)
        if script is None:
            await run_interactive(shell)
            return EXIT_DONE
        keeps_going = options.keeps_going and options.command is None
        shell.refusals = Refusals()
        was_interrupted = await is_interrupted(shell, script, keeps_going=keeps_going)
        for line in shell.refusals.summary():
            shell.printer.error_note(line)
        if was_interrupted:
            return EXIT_INTERRUPTED
        return EXIT_DONE if shell.failure is None else exit_code(shell.failure)


async def is_interrupted(shell: Shell, script: TextReader, *, keeps_going: bool) -> bool:
    """Run the script. Returns whether SIGINT ended it, which also cancels the running statement."""
    interrupts = 0

    async def stop_on_interrupt(task_status: trio.TaskStatus[None] = trio.TASK_STATUS_IGNORED) -> None:
        nonlocal interrupts
        with trio.open_signal_receiver(signal.SIGINT) as signals:
            task_status.started()
            async for _ in signals:
                interrupts += 1
                shell.is_done = True
                if not shell.cancel():
                    raise KeyboardInterrupt

    async with trio.open_nursery() as nursery:
        await nursery.start(stop_on_interrupt)
        await run_script(shell, script.read, keeps_going=keeps_going)
        nursery.cancel_scope.cancel()
    return interrupts > 0
