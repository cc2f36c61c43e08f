"""MyNode: a distributed SQL database in Python on Trio.

This package has `connect` and the other names of PEP 249 (DB-API 2.0), which are loaded at first use so that the import
is quick. `mynode.trio` has the Trio client.
"""

import sys
from importlib import import_module
from typing import TYPE_CHECKING

from mynode._moved import MovedModules

__version__ = "0.1.0"

sys.meta_path.append(MovedModules())

if TYPE_CHECKING:
    from mynode.dbapi import (
        Connection,
        Cursor,
        DatabaseError,
        DataError,
        Error,
        IntegrityError,
        InterfaceError,
        InternalError,
        NotSupportedError,
        OperationalError,
        ProgrammingError,
        Warning,  # noqa: A004
        apilevel,
        connect,
        paramstyle,
        threadsafety,
    )
else:

    def __getattr__(name: str) -> object:
        if name not in __all__:
            raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
        return getattr(import_module("mynode.dbapi"), name)


__all__ = [
    "Connection",
    "Cursor",
    "DataError",
    "DatabaseError",
    "Error",
    "IntegrityError",
    "InterfaceError",
    "InternalError",
    "NotSupportedError",
    "OperationalError",
    "ProgrammingError",
    "Warning",
    "apilevel",
    "connect",
    "paramstyle",
    "threadsafety",
]
