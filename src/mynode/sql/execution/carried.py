"""Finds the columns that a change only *carries* from its scan to the new record, or drops with the row.

They stay encoded (`records.scan_decoder`). In `UPDATE t SET n = n + 1`, decoding and encoding the timestamps and
NUMERICs of `t` would take longer than all the rest. Only NOT NULL and the text of an error look at a carried value.
"""

from __future__ import annotations

from collections.abc import Set

from mynode.relation.rows import TableRows
from mynode.sql import plan
from mynode.sql.plan.expressions import ColumnValue, PlanColumn, columns_of
from mynode.sql.plan.parts import expressions, inputs, nodes, outer_columns
from mynode.values.types import DATE, has_rows


def carried_by(change: plan.ChangePlan, rows: TableRows) -> dict[int, frozenset[int]]:
    """The ordinals of the carried columns, by the `id()` of their scan. The change must run no routines."""
    ordinals = rows.keyed_columns()  # Foreign keys refer to keyed columns.
    if not isinstance(change, plan.Delete):
        if change.guards or (isinstance(change, plan.Insert) and change.on_conflict):
            return {}
        rules = change.rules
        ruled = columns_of([*(check.condition for check in rules.checks), *(value for _, value in rules.generated)])
        ordinals.update(at for at, column in enumerate(rules.columns) if column in ruled)
        ordinals.update(at for key in change.table.foreign_keys for at in key.columns)
    needed = {change.input.columns[at] for at in ordinals}
    if change.returning is not None:
        returned = change.returning.values
        needed |= columns_of(returned.values) if returned.query is None else outer_columns(returned.query)
    return carried_in(change.input, needed)


def carried_in(top: plan.QueryNode, needed: Set[PlanColumn]) -> dict[int, frozenset[int]]:
    """Likewise for a query whose rows are stored, and of whose columns only these are looked at."""
    found: dict[int, frozenset[int]] = {}
    waiting = [(top, needed, False)]
    while waiting:
        node, used, is_joined = waiting.pop()
        match node:
            case plan.Project(source, values, columns):
                pairs = zip(values, columns, strict=True)
                used = columns_of(
                    value for value, column in pairs if column in used or not isinstance(value, ColumnValue)
                )
                waiting.append((source, used, is_joined))
            case plan.Filter() | plan.InitPlan() | plan.With():
                waiting.append((node.input, used | columns_of(expressions(node)), is_joined))
            case plan.Apply():
                waiting.append((node.input, used | columns_of(expressions(node)) | outer_columns(node.subquery), True))
            case plan.Join() | plan.LookupJoin():
                used = used | columns_of(expressions(node)) | outer_columns(node.right)
                waiting += [(side, used, True) for side in inputs(node)]
            case plan.Scan() if (node.key or not is_joined) and sum(each is node for each in nodes(top)) == 1:
                found[id(node)] = node.unused | {
                    at for at, each in enumerate(node.table_columns) if each not in used and _can_carry(each, is_joined)
                }
    return found


def _can_carry(column: PlanColumn, is_joined: bool) -> bool:
    """A join may put its rows into vectors, which convert dates. Scans without keys have vectors of their own."""
    return not has_rows(column.type) and not (is_joined and column.type.base is DATE)
