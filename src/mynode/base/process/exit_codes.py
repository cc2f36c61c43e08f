"""The exit codes of `mynode`, and the errors that lead to them."""

from __future__ import annotations

from typing import Final

from mynode.base.errors import (
    AddressInUseError,
    AddressNotYetFreeError,
    ConfigError,
    ConnectionFailedError,
    CorruptionError,
    DataDirectoryError,
    MyNodeError,
    NoQuorumError,
    OutcomeUnknownError,
    RemovedError,
    WrongIncarnationError,
)

EXIT_DONE: Final = 0
EXIT_FAILED: Final = 1
"""A statement or a check failed, or a node stopped because of an error."""
EXIT_USAGE: Final = 2
"""Wrong usage. For a node: it cannot run with this configuration, so a restart would not help."""
EXIT_UNREACHABLE: Final = 3
"""No node is reachable, or none with a quorum."""
EXIT_DAMAGED: Final = 4
"""A node's files are damaged, missing or belong to another node, so a restart would not help. See `mynode repair`."""
EXIT_REMOVED: Final = 5
"""The node was removed from its cluster, so a restart would not help."""
EXIT_HUNG: Final = 14
"""A node's event loop hung. This is the number of SIGALRM; see `mynode.base.process.watchdog`."""
EXIT_INTERRUPTED: Final = 130
"""Interrupted by Ctrl-C; the usual code in shells."""


def exit_code(error: MyNodeError) -> int:
    """The exit code of a command that ended with `error`."""
    match error:
        case AddressNotYetFreeError():
            return EXIT_FAILED
        case ConfigError() | DataDirectoryError() | AddressInUseError():
            return EXIT_USAGE
        case CorruptionError() | WrongIncarnationError():
            return EXIT_DAMAGED
        case RemovedError():
            return EXIT_REMOVED
        case ConnectionFailedError() | NoQuorumError() | OutcomeUnknownError():
            return EXIT_UNREACHABLE
        case _:
            return EXIT_FAILED
