"""How a change may read its input.

A scan is *direct* if its rows go to an UPDATE or DELETE through filters and projections alone, in no promised order.
The builder asks for one only if no routine or other change runs meanwhile.
"""

from __future__ import annotations

from collections.abc import Container

from mynode.sql import plan


def direct_scans(change: plan.Update | plan.Delete) -> set[int]:
    """The `id()` of the change's direct scan, if it has one."""
    node = change.input
    while isinstance(node, (plan.Filter, plan.Project)):
        node = node.input
    return {id(node)} if isinstance(node, plan.Scan) and not node.is_ordered else set()


def reads_at_once(node: plan.QueryNode, direct: Container[int]) -> bool:
    """Whether the query is unaffected by writes after its first row. A single scan is; index look-ups are not.

    But a direct scan, given by its `id()`, may look up rows: the statement changes only those that it has returned.
    It must still have a single range, since a later one would see the entries that were written until then.
    """
    match node:
        case plan.Filter() | plan.Project() | plan.Limit():
            return reads_at_once(node.input, direct)
        case plan.Scan(path=path, search=search) if search is not None or (
            path is not None and not path.is_primary and id(node) not in direct
        ):
            return False  # each row is read when the scan reaches its index entry
        case plan.Scan(partitions=scans) if scans is not None:
            return False
        case plan.Scan(access=plan.KeyPoints(keys)):
            return len(keys) == 1
        case plan.Scan(access=plan.KeyRanges() | plan.KeyGrid()):
            return False
        case plan.Scan() | plan.ValueRows() | plan.CatalogRows() | plan.FunctionRows():
            return True
    return False
