"""What the consumer of a plan node will do with its rows. Demands travel down the plan, and shape the scans."""

from __future__ import annotations

from collections.abc import Iterable, Set
from types import NoneType
from typing import Final

from msgspec.structs import replace

from mynode.base.frozen import Frozen
from mynode.base.limits import ROWS_PER_BATCH
from mynode.sql import plan
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.physical.nodes import FirstBatch
from mynode.sql.plan.expressions import ColumnValue, Constant, PlanColumn, columns_of
from mynode.sql.plan.parameters import is_of_parameters
from mynode.sql.plan.parts import are_read_whole, expressions, inputs, outer_columns
from mynode.values.types import BIGINT, DATE

FIRST_LOOKUPS: Final = 7
"""The size of the first batch if each row is costly, as it is when an index leads to it."""
FEW_IN_LEAF: Final = 16
"""Taking up to so many rows from a leaf one by one is faster than starting a scan."""
_ONE_ROW: Final = FirstBatch((Constant(1, BIGINT), None), ROWS_PER_BATCH)


class Demand(Frozen):
    """How the rows of a node are used.

    Attributes:
        is_whole: all rows will be read.
        first_batch: so many rows may be enough.
        is_filtered: a filter lies between the node and the LIMIT that `first_batch` comes from.
        looked_at: the columns whose values matter. The others are only stored again, or dropped. None means all.
        stay_in_place: those others are at most stored again in their own rows, so their long values are not needed.
        in_any_order: the rows go to an UPDATE or DELETE through filters and projections alone.
    """

    is_whole: bool
    first_batch: FirstBatch | None = None
    is_filtered: bool = False
    looked_at: Set[PlanColumn] | None = None
    stay_in_place: bool = False
    in_any_order: bool = False


ALL_ROWS: Final = Demand(is_whole=True)
SOME_ROWS: Final = Demand(is_whole=False)


def demands_below(node: plan.QueryNode, demand: Demand) -> Iterable[tuple[plan.QueryNode, Demand]]:
    """The inputs of the node, each with what the node asks of it."""
    if not (below := inputs(node)):
        return ()
    if isinstance(node, plan.Adaptive):  # Its right side is lowered only when it is needed.
        return ((node.left, demand),)
    first, second = (ALL_ROWS if is_whole else SOME_ROWS for is_whole in are_read_whole(node, demand.is_whole))
    match node:
        case plan.Filter(kept=True) if demand.first_batch is None:
            first = ALL_ROWS  # It soon has read all rows.
        case plan.Filter():
            first = replace(demand, is_filtered=True)
        case plan.Project():
            first = demand
        case plan.Limit(_, limit, offset):
            if all(isinstance(each, (Constant, NoneType)) or is_of_parameters(each) for each in (limit, offset)):
                first = Demand(first.is_whole, FirstBatch((limit, offset), ROWS_PER_BATCH))
        case plan.Barrier() | plan.Apply() | plan.LookupJoin():
            first = Demand(first.is_whole, _through(node, demand.first_batch), demand.is_filtered)
            if _needs_one_row(node):
                second = Demand(second.is_whole, _ONE_ROW)
            elif isinstance(node, plan.LookupJoin):  # One left row may have all the wanted partners.
                second = Demand(second.is_whole, demand.first_batch, demand.is_filtered)
    if demand.looked_at is not None and (looked_at := _looked_at_below(node, demand.looked_at)) is not None:
        first = replace(first, looked_at=looked_at, stay_in_place=demand.stay_in_place)
        if isinstance(node, (plan.HashJoin, plan.LookupJoin)):
            second = replace(second, looked_at=looked_at, stay_in_place=demand.stay_in_place)
    return zip(below, (first, second), strict=False)


def _needs_one_row(node: plan.QueryNode) -> bool:
    """Whether each run of its second input ends at the first row."""
    if isinstance(node, plan.Apply):
        return isinstance(node.question, plan.AnyRow)
    return isinstance(node, plan.LookupJoin) and node.kind in plan.ONE_SIDED


def _through(node: plan.QueryNode, batch: FirstBatch | None) -> FirstBatch | None:
    """If a join finds several partners for each left row, a few left rows may be enough."""
    if batch and isinstance(node, plan.LookupJoin) and not _needs_one_row(node) and estimated_rows(node.right) > 1:
        return FirstBatch(batch.counts, FIRST_LOOKUPS)
    return batch


def _looked_at_below(node: plan.QueryNode, looked_at: Set[PlanColumn]) -> Set[PlanColumn] | None:
    match node:
        case plan.Project(_, values, columns):
            pairs = zip(values, columns, strict=True)
            return columns_of(value for value, own in pairs if own in looked_at or not isinstance(value, ColumnValue))
        case plan.Filter() | plan.InitPlan() | plan.With():
            return looked_at | columns_of(expressions(node))
        case plan.Apply() | plan.HashJoin() | plan.LookupJoin():
            dates = {each for each in node.columns if each.type.base is DATE}  # A join may convert them for vectors.
            return looked_at | dates | columns_of(expressions(node)) | outer_columns(inputs(node)[1])
    return None
