"""The exceptions of PEP 249, and the table by which a `MyNodeError` becomes one of them.

| SQLSTATE            | exception           |
|---------------------|---------------------|
| 08003; 40003 if the | `InterfaceError`    |
| program closed the  |                     |
| connection          |                     |
| 0A…                 | `NotSupportedError` |
| 07…, 21…, 25…, 26…, | `ProgrammingError`  |
| 3B…, 42…            |                     |
| 22…                 | `DataError`         |
| 23…                 | `IntegrityError`    |
| XX…                 | `InternalError`     |
| 08, 25P03, 40, 53,  | `OperationalError`  |
| 54, 55, 57, 58, F0  |                     |
| others              | `DatabaseError`     |
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from mynode.base.errors import ClientClosedError, MyNodeError, recipe


class Warning(Exception):  # noqa: A001
    """Required by PEP 249, but never raised."""


class Error(Exception):
    """The base class of all errors.

    Attributes:
        sqlstate: PostgreSQL's five-character error code.
        position: where the error is in the SQL text, in characters from 1, or None.
        hint: what to do about it, or None.
        detail: for example the values that violate a constraint, or None.
    """

    def __init__(
        self,
        message: str,
        *,
        sqlstate: str,
        position: int | None = None,
        hint: str | None = None,
        detail: str | None = None,
    ) -> None:
        super().__init__(message)
        self.sqlstate = sqlstate
        self.position = position
        self.hint = hint
        self.detail = detail

    def __reduce__(self) -> tuple[object, ...]:
        return recipe(self)


class InterfaceError(Error):
    """The connection or cursor is closed."""


class DatabaseError(Error):
    """The base class of errors that come from the database."""


class DataError(DatabaseError):
    """A problem with a value, such as a number out of range or a division by zero."""


class OperationalError(DatabaseError):
    """A problem outside the program: no node, no quorum, a timeout. With `sqlstate` 40003, a write may have been
    executed.
    """


class IntegrityError(DatabaseError):
    """A constraint was violated."""


class InternalError(DatabaseError):
    """A bug in the database."""


class ProgrammingError(DatabaseError):
    """A mistake in the program: invalid SQL, a missing table, or a method called in the wrong situation."""


class NotSupportedError(DatabaseError):
    """The database does not support this."""


_BY_SQLSTATE: Final[dict[str, type[Error]]] = {"25P03": OperationalError}
_BY_SQLSTATE_CLASS: Final[dict[str, type[Error]]] = {
    "0A": NotSupportedError,
    **dict.fromkeys(("07", "21", "25", "26", "2B", "3B", "42"), ProgrammingError),
    "22": DataError,
    "23": IntegrityError,
    "XX": InternalError,
    **dict.fromkeys(("08", "40", "53", "54", "55", "57", "58", "72", "F0"), OperationalError),
}


def dbapi_error(error: MyNodeError) -> Error:
    """The PEP 249 exception for an error; see the table above."""
    cls = _BY_SQLSTATE.get(error.sqlstate) or _BY_SQLSTATE_CLASS.get(error.sqlstate[:2], DatabaseError)
    if isinstance(error, ClientClosedError):  # its SQLSTATE says whether the statement may have been executed
        cls = InterfaceError
    return cls(error.message, sqlstate=error.sqlstate, position=error.position, hint=error.hint, detail=error.detail)


@contextmanager
def translated_errors() -> Iterator[None]:
    """Raise a `MyNodeError` of the block as its PEP 249 exception."""
    try:
        yield
    except MyNodeError as error:
        raise dbapi_error(error) from error
