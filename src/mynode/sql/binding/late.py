"""The door to `mynode.sql.routines`: functions, procedures and triggers.

Routines run statements, so they are a layer above the engine; but statements also call routines. Every such call goes
through `routines` below, which imports the package when it is first used. Search for `routines.` to find them all.
"""

from __future__ import annotations

from contextvars import ContextVar
from importlib import import_module
from typing import TYPE_CHECKING, Final

from mynode.base.process.imports import late_import
from mynode.relation.routines import Routine
from mynode.sql.syntax import ast

__all__ = ["CALLED", "routines"]

if TYPE_CHECKING:
    from mynode.sql.routines import door as routines
else:

    class _Door:
        def __getattr__(self, name: str) -> object:
            with late_import("functions and triggers"):
                return getattr(import_module("mynode.sql.routines.door"), name)

    routines = _Door()

CALLED: Final[ContextVar[list[tuple[Routine, ast.FunctionCall]]]] = ContextVar("routines that a plan calls")
"""While a statement is planned: the calls of routines that were bound, also those in views, defaults and checks."""
