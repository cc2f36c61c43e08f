"""Hides lists from Python's collector of cycles, which would otherwise visit all their items several times."""

from __future__ import annotations

import ctypes
from collections.abc import Callable
from typing import Any, Final

untrack: Final[Callable[[list[Any]], None]] = ctypes.PYFUNCTYPE(None, ctypes.py_object)(
    ("PyObject_GC_UnTrack", ctypes.pythonapi)
)
"""Use it only for a list that is never part of a cycle: such a cycle would leak. Its reference count still frees it."""
