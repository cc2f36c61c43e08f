"""The routines that the statement being planned calls."""

from __future__ import annotations

from contextvars import ContextVar
from typing import Final

from mynode.relation.routines import Routine
from mynode.sql.syntax import ast

CALLED: Final[ContextVar[list[tuple[Routine, ast.FunctionCall]]]] = ContextVar("routines that a plan calls")
"""While a statement is planned: the calls of routines that were bound, also those in views, defaults and checks."""
