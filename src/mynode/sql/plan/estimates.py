"""The estimates for a plan node, in the form that EXPLAIN shows."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from mynode.base.frozen import Frozen
from mynode.sql.plan.expressions import PlanColumn

_VARYING_WIDTH: Final = 32
"""The size assumed for values of varying length, as in PostgreSQL."""
_MOST: Final = 1e100
"""Greater estimates are shown as this number, because JSON has no infinity."""


class Estimate(Frozen):
    """What the optimizer expects of one run of a node. Costs are in µs, and include the nodes below.

    Attributes:
        first_cost: the cost until the first row.
        width: the size of a row in bytes.
    """

    first_cost: float
    cost: float
    rows: int
    width: int

    @classmethod
    def of(cls, first_cost: float, cost: float, rows: float, columns: Sequence[PlanColumn]) -> Estimate:
        """The estimate as it is shown."""
        width = sum(column.type.length if column.type.length > 0 else _VARYING_WIDTH for column in columns)
        first_cost, cost, rows = (min(_MOST, figure) for figure in (first_cost, cost, rows))
        return cls(round(first_cost, 2), round(cost, 2), round(max(rows, 1)) if rows else 0, width)

    def __str__(self) -> str:
        return f"(cost={self.first_cost:.2f}..{self.cost:.2f} rows={self.rows} width={self.width})"

    def facts(self) -> dict[str, float]:
        """The estimate for the JSON, XML and YAML formats."""
        costs = {"Startup Cost": float(self.first_cost), "Total Cost": float(self.cost)}
        return {**costs, "Plan Rows": self.rows, "Plan Width": self.width}
