"""The command `mynode`: runs one of `mynode.tools.cli.subcommands`, and turns errors into messages and exit codes."""

from __future__ import annotations

import atexit
import gc
import sys
from collections.abc import Iterator
from contextlib import suppress
lazy import traceback

from mynode.base.process.imports import without_package
from mynode.base.process.standard_streams import flush_streams, prepare_streams
from mynode.tools.cli import direct
lazy from mynode.base.errors import InvariantViolation, MyNodeError
lazy from mynode.base.process.exit_codes import EXIT_DONE, EXIT_FAILED, EXIT_INTERRUPTED, exit_code


def main() -> None:
    """Run the command line. Expected errors are shown in one line, without a traceback."""
    prepare_streams()
    gc.set_threshold(50_000)  # Imports make no garbage. A node starts an eighth sooner (benches/idle.py).
    atexit.register(gc.freeze)  # The last collections would take a tenth of the time of `mynode sql`.
    code: str | int | None
    try:
        _run(sys.argv[1:])
        code = EXIT_DONE
    except SystemExit as ended:
        code = ended.code
    except (Exception, KeyboardInterrupt, BaseExceptionGroup) as error:
        code = _report(error)
    try:
        flush_streams()
    except OSError as error:
        code = code or _report(error)
    sys.exit(code)


def _run(arguments: list[str]) -> None:
    command = direct.recognize(arguments)
    if command is None:
        from mynode.tools.cli.subcommands import app

        app()
    else:
        with without_package("pydantic"):  # betterproto2 would import it.
            command()


def _report(error: BaseException) -> int:
    """Print the error on standard error and return the exit code."""
    leaves = list(_leaves(error))
    for leaf in leaves:
        if isinstance(leaf, MyNodeError) and not isinstance(leaf, InvariantViolation):
            _say(f"mynode: error: {leaf.message}" + (f" ({leaf.hint})" if leaf.hint else ""))
            return exit_code(leaf)
    for leaf in leaves:
        if isinstance(leaf, KeyboardInterrupt):
            _say("mynode: interrupted")
            return EXIT_INTERRUPTED
        if isinstance(leaf, BrokenPipeError):  # whoever reads the output has closed it, as `head` does
            return EXIT_FAILED
        if isinstance(leaf, OSError):
            _say(f"mynode: error: {leaf}")
            return EXIT_FAILED
    traceback.print_exception(error)
    return EXIT_FAILED


def _leaves(error: BaseException) -> Iterator[BaseException]:
    """The exceptions inside the exception groups that Trio's nurseries raise."""
    if isinstance(error, BaseExceptionGroup):
        for inner in error.exceptions:
            yield from _leaves(inner)
    else:
        yield error


def _say(text: str) -> None:
    with suppress(OSError):  # standard error is closed, and there is no other place for messages
        sys.stderr.write(text + "\n")
