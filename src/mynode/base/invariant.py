"""`invariant` and `unreachable`: checks for bugs in MyNode. Invalid input gets a typed error instead."""

from __future__ import annotations

import traceback
from typing import NoReturn

from mynode.base.errors import InvariantViolation


def invariant(condition: bool, message: str) -> None:
    """Raise `InvariantViolation(message)` unless `condition` holds."""
    if not condition:
        raise InvariantViolation(message)


def unreachable(message: str) -> NoReturn:
    """Raise `InvariantViolation(message)` in code that only a bug can reach."""
    raise InvariantViolation(message)


def without_message(error: BaseException) -> str:
    """The traceback and class of an error, for the log. Its message could quote a user's data."""
    return "".join(traceback.format_tb(error.__traceback__)) + type(error).__name__
