"""Decides whether a statement may drop the dependents of what it has dropped."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Sequence
from typing import NamedTuple, TypeAlias

from mynode.base.sql_errors import still_needed
from mynode.sql import plan
from mynode.sql.syntax import ast


class Loss(NamedTuple):
    """A dependent and an object that it has lost, each with its name in messages.

    Attributes:
        dependent: any value that tells it from the other dependents.
        lost: as in `plan.Alteration.restricted`; None for an object that ALTER TABLE does not drop by name.
    """

    dependent: Hashable
    dependent_name: str
    lost: Hashable
    lost_name: str

    def __str__(self) -> str:
        return f"{self.dependent_name} depends on {self.lost_name}"


CheckCascade: TypeAlias = Callable[[Sequence[Loss]], None]
"""`check_cascade` for one statement."""


def has_cascade(statement: ast.Statement) -> bool:
    """Whether the statement, or any of its actions, says CASCADE."""
    return any(getattr(part, "cascade", False) for part in ast.walk(statement))


def check_cascade(statement: ast.Statement, node: plan.Plan, losses: Sequence[Loss]) -> None:
    """Raise `DependentObjectsError` unless each dependent has lost something that was dropped with CASCADE."""
    if losses and has_cascade(statement):
        restricted = node.alteration.restricted if isinstance(node, plan.AlterTable) and node.alteration else ()
        reached = {each.dependent for each in losses if each.lost not in restricted}
        losses = [each for each in losses if each.dependent not in reached]
    if losses:
        raise still_needed(losses[0].lost_name, list(map(str, dict.fromkeys(losses))))
