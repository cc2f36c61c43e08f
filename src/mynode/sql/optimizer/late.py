"""Rules that are named by strings."""

from collections.abc import Callable
from importlib import import_module

from mynode.sql.plan import QueryNode


def late_rule(name: str, is_for: Callable[[QueryNode], object]) -> Callable[[QueryNode], QueryNode]:
    """The rule in the module of the same name, for the nodes that `is_for` accepts."""

    def rule(node: QueryNode) -> QueryNode:
        if is_for(node):
            node = getattr(import_module(f"mynode.sql.optimizer.{name}"), name)(node)
        return node

    rule.__name__ = name
    return rule
