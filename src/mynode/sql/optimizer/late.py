"""The parts of the optimizer that a node imports on first use."""

from collections.abc import Callable
from typing import TYPE_CHECKING

from mynode.base.process.imports import LateModule
from mynode.sql.plan import QueryNode

__all__ = ["converted_bounds", "fetch_late", "given_values", "key_grids", "label_order", "late_rule", "sort_after_all"]

if TYPE_CHECKING:
    from mynode.sql.optimizer import converted_bounds, fetch_late, given_values, key_grids, label_order, sort_after_all
else:
    converted_bounds = LateModule("mynode.sql.optimizer.converted_bounds", "comparisons with casts")
    fetch_late = LateModule("mynode.sql.optimizer.fetch_late", "large sorts")
    given_values = LateModule("mynode.sql.optimizer.given_values", "joins with values")
    key_grids = LateModule("mynode.sql.optimizer.key_grids", "scans of several columns of an index")
    label_order = LateModule("mynode.sql.optimizer.label_order", "sorts by enumerated types")
    sort_after_all = LateModule("mynode.sql.optimizer.sort_after_all", "large sorts")


def late_rule(name: str, is_for: Callable[[QueryNode], object]) -> Callable[[QueryNode], QueryNode]:
    """The rule in the module of the same name, which is imported for the first node that it may change."""
    module = LateModule(f"mynode.sql.optimizer.{name}", "this query's plan")

    def rule(node: QueryNode) -> QueryNode:
        changed: QueryNode = getattr(module, name)(node) if is_for(node) else node
        return changed

    rule.__name__ = name
    return rule
