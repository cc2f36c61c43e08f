"""Configures structlog: one line per event on standard error, without ever blocking the node.

On a terminal, lines are formatted for people (`console`), otherwise as `key=value` pairs (`logfmt`); the configuration
can choose either, or `json`. If the reader is too slow, lines are dropped, and a later line says how many. Example:
`Log(__name__).info("became leader", term=7)`.
"""

from __future__ import annotations

import logging
import os
import select
from typing import TYPE_CHECKING

lazy import structlog

from mynode.base.log import before_first_event
from mynode.base.log_throttle import LogThrottle

if TYPE_CHECKING:
    from mynode.config import LogFormat, LogLevel  # a slow import, only needed for types


class _LineLogger:
    """Writes structlog's finished lines to a file descriptor. Never waits: drops a line instead."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._poll = select.poll() if hasattr(select, "poll") else None  # Windows has only clients, which may wait.
        if self._poll is not None:
            self._poll.register(descriptor, select.POLLOUT)
        self._dropped = 0

    def msg(self, message: str) -> None:
        if self._dropped and self._write(f"{self._dropped} log lines were dropped: the reader was too slow\n"):
            self._dropped = 0
        if not self._write(message + "\n"):
            self._dropped += 1

    debug = info = warning = error = critical = exception = msg

    def _write(self, text: str) -> bool:
        rest = text.encode("utf-8", "backslashreplace")
        try:
            while rest:
                if self._poll is None:
                    rest = rest[os.write(self._descriptor, rest) :]
                    continue
                if not any(flags & select.POLLOUT for _, flags in self._poll.poll(0)):
                    return False
                # If `poll` says that a pipe is writable, it accepts PIPE_BUF bytes without blocking.
                rest = rest[os.write(self._descriptor, rest[: select.PIPE_BUF]) :]
        except OSError:
            return False
        return True


class _LibraryHandler(logging.Handler):
    """Passes events of other libraries, which use `logging`, to structlog.

    Repeated ones are limited, because grpclib logs a traceback for every damaged message.
    """

    def __init__(self) -> None:
        super().__init__()
        self._throttle = LogThrottle()

    def emit(self, record: logging.LogRecord) -> None:
        left_out = self._throttle.due((record.name, record.msg))
        if left_out is not None:
            logger = structlog.get_logger(library=record.name, **left_out)
            logger.log(record.levelno, record.getMessage(), exc_info=record.exc_info)


def configure_logging(level: LogLevel, log_format: LogFormat, *, descriptor: int = 2) -> None:
    """Write events of structlog, from `level` up, and warnings of `logging` to the open file `descriptor`."""
    _configure_structlog(level, log_format, descriptor)
    logging.basicConfig(level=logging.WARNING, handlers=[_LibraryHandler()], force=True)


def _configure_structlog(level: LogLevel, log_format: LogFormat, descriptor: int) -> None:
    is_terminal = os.isatty(descriptor)
    if log_format == "auto":
        log_format = "console" if is_terminal else "logfmt"
    console = log_format == "console"
    logger = _LineLogger(descriptor)
    structlog.configure(
        processors=[
            structlog.contextvars.merge_contextvars,
            structlog.processors.add_log_level,
            structlog.processors.TimeStamper(fmt="%H:%M:%S.%f" if console else "iso", utc=not console),
            _escape_controls,
            *_renderers(log_format, colors=is_terminal),
        ],
        wrapper_class=structlog.make_filtering_bound_logger(logging.getLevelNamesMapping()[level.upper()]),
        logger_factory=lambda *_: logger,
    )


def log_warnings_only() -> None:
    """Log only warnings and errors, for clients and programs with an embedded node.

    Does nothing if the program has configured structlog itself, and never changes its `logging`.
    """
    before_first_event(_configure_for_warnings)


def _configure_for_warnings() -> None:
    if not structlog.is_configured():
        _configure_structlog("warning", "auto", descriptor=2)


def _escape_controls(_: object, __: str, event: structlog.typing.EventDict) -> structlog.typing.EventDict:
    """Escape the control characters in all texts. Strangers choose some of them, such as the name of a failed login."""
    for key, value in event.items():
        if isinstance(value, str) and not value.isprintable():
            kept = "\n" if key == "exception" else ""
            event[key] = "".join(each if each.isprintable() or each in kept else ascii(each)[1:-1] for each in value)
    return event


def _renderers(log_format: LogFormat, *, colors: bool) -> list[structlog.typing.Processor]:
    match log_format:
        case "json":
            return [structlog.processors.format_exc_info, structlog.processors.JSONRenderer()]
        case "logfmt":
            return [
                structlog.processors.format_exc_info,
                structlog.processors.LogfmtRenderer(key_order=["timestamp", "level", "event"]),
            ]
        case _:
            return [
                structlog.dev.ConsoleRenderer(
                    colors=colors, pad_event_to=30, exception_formatter=structlog.dev.plain_traceback
                )
            ]
