"""What a rule is, and how a list of rules is applied to a query."""

from __future__ import annotations

from collections.abc import Callable, Iterable

from mynode.base.pausing import pause_if_due
from mynode.sql import plan
from mynode.sql.optimizer.rewriting import change_inputs
from mynode.sql.plan.parts import nodes

type Rewrite = Callable[[plan.QueryNode], plan.QueryNode]


class Rule:
    """A rewrite of queries that keeps their rows and needs no estimates. Calling it rewrites a whole query.

    Attributes:
        rewrite: takes a node whose inputs are already rewritten. It returns a better node, or the same one.
        kinds: the types of the nodes that it can change. It sees no others.
        from_top: it takes the top node instead, and only if the query has a node of one of these types.
    """

    def __init__(self, rewrite: Rewrite, kinds: Iterable[type], *, from_top: bool) -> None:
        self.__name__ = rewrite.__name__
        self.rewrite = rewrite
        self.kinds = frozenset(kinds)
        self.from_top = from_top

    def __call__(self, top: plan.QueryNode) -> plan.QueryNode:
        """The whole query after this rule alone."""
        return apply_rules(top, (self,))


def rule(*kinds: type, from_top: bool = False) -> Callable[[Rewrite], Rule]:
    """Turns a function into a `Rule` for these types of nodes."""
    return lambda rewrite: Rule(rewrite, kinds, from_top=from_top)


def apply_rules(top: plan.QueryNode, rules: Iterable[Rule]) -> plan.QueryNode:
    """The query after one rule after another. Its nodes are listed again only after a rule has changed one."""
    downwards = list(nodes(top))
    present = set(map(type, downwards))
    for each in rules:
        if each.kinds.isdisjoint(present):
            continue
        new_top = each.rewrite(top) if each.from_top else _from_bottom(downwards, each)
        if new_top is not top:
            top, downwards = new_top, list(nodes(new_top))
            present = set(map(type, downwards))
    return top


def _from_bottom(downwards: list[plan.QueryNode], each: Rule) -> plan.QueryNode:
    """It uses no recursion, because a chain of joins can be hundreds deep."""
    changed: dict[int, plan.QueryNode] = {}

    def newest(old: plan.QueryNode) -> plan.QueryNode:
        return changed.get(id(old), old)

    for old in reversed(downwards):
        new = change_inputs(old, newest) if changed else old
        if type(new) in each.kinds:
            pause_if_due()
            new = each.rewrite(new)
        if new is not old:
            changed[id(old)] = new
    return newest(downwards[0])
