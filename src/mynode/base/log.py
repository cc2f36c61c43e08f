"""The loggers of all modules. They pass their events to structlog, which is imported at the first warning.

structlog imports rich, pygments and asyncio, which is an eighth of a client's start (benches/everyday). A program that
has not imported structlog has not asked for lesser events either, so those are dropped until then.
"""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Final

lazy import structlog

_preparations: Final[set[Callable[[], None]]] = set()


def before_first_event(prepare: Callable[[], None]) -> None:
    """Call `prepare`, which configures structlog: now if that is imported, otherwise before the first event."""
    if "structlog" in sys.modules:
        prepare()
    else:
        _preparations.add(prepare)


class Log:
    """The logger of one module, for example `log.info("became leader", term=7)`."""

    def __init__(self, name: str, **fields: object) -> None:
        self._name = name
        self._fields = fields

    def bind(self, **fields: object) -> Log:
        """A logger that adds these fields to each event."""
        return Log(self._name, **self._fields, **fields)

    def debug(self, event: str, **fields: object) -> None:
        """A detail for developers."""
        if "structlog" in sys.modules:
            self._logger().debug(event, **fields)

    def info(self, event: str, **fields: object) -> None:
        """An ordinary event."""
        if "structlog" in sys.modules:
            self._logger().info(event, **fields)

    def warning(self, event: str, **fields: object) -> None:
        """Something that an operator should look at."""
        self._logger().warning(event, **fields)

    def error(self, event: str, **fields: object) -> None:
        """A failure."""
        self._logger().error(event, **fields)

    def critical(self, event: str, **fields: object) -> None:
        """A failure that ends the node."""
        self._logger().critical(event, **fields)

    def exception(self, event: str, **fields: object) -> None:
        """A failure, with the traceback of the exception that is being handled."""
        self._logger().exception(event, **fields)

    def _logger(self) -> structlog.typing.FilteringBoundLogger:
        for prepare in tuple(_preparations):  # It stays there meanwhile, for the events of other threads.
            prepare()
            _preparations.discard(prepare)
        logger: structlog.typing.FilteringBoundLogger = structlog.get_logger(self._name, **self._fields)
        return logger
