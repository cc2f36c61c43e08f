"""How a change may read its input.

A scan is *direct* if its rows go to an UPDATE or DELETE through filters and projections alone, in no promised order.
The builder asks for one only if no routine or other change runs meanwhile.
"""

from __future__ import annotations

from collections.abc import Container
from dataclasses import replace

from mynode.relation.rows import TableRows
from mynode.sql import plan
from mynode.sql.plan.expressions import columns_of
from mynode.sql.plan.parts import below_filter, expressions


def direct_scans(change: plan.Update | plan.Delete, rows: TableRows) -> dict[int, plan.Scan]:
    """The change's direct scan by its `id()`, if it has one. The columns that a DELETE does not need are `unused`."""
    node = change.input
    while isinstance(node, plan.Filter | plan.Project):
        node = node.input
    if not isinstance(node, plan.Scan) or node.is_ordered:
        return {}
    if isinstance(change, plan.Update) or change.returning is not None or below_filter(change.input) is not node:
        return {id(node): node}
    tested = columns_of(expressions(change.input))
    untested = frozenset(at for at, column in enumerate(node.table_columns) if column not in tested)
    return {id(node): replace(node, unused=untested - rows.keyed_columns())}  # Foreign keys refer to keyed columns.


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
