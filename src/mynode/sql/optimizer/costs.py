"""What it costs to read and join rows, in µs of one core.

The constants are rough measurements of this engine. Only their ratios matter, because costs are only compared with each
other. Row counts come from `estimate`. For example, to join 10,000 rows with 10,000 others, both read from tables:

    hash join                 10,000 * PROBED + 10,000 * HASHED               11,000
    a look-up for each row    10,000 * (RUN + 1 * READ)                       63,000
    every row with every row  10,000 * 10,000 * PAIRED                    20,000,000
"""

from __future__ import annotations

from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.plan.parts import inputs

READ: Final = 0.3
"""Reading one row in the order of its table."""
FETCHED: Final = 2.0
"""Reading one row that an index entry leads to."""
RUN: Final = 6.0
"""Restarting a sub-plan for one outer row."""
HASHED: Final = 0.6
"""Putting one row into a hash table."""
PROBED: Final = 0.5
"""Looking up the partners of one row in a hash table."""
PAIRED: Final = 0.2
"""Making and testing one pair of rows."""


def cost_of(node: plan.QueryNode) -> float:
    """The cost of running a node and everything below it once."""
    match node:
        case plan.Scan(path=path):
            by_index = path is not None and not path.is_primary
            return RUN + estimated_rows(node) * (FETCHED if by_index else READ)
        case plan.CatalogRows():
            return RUN + estimated_rows(node) * READ
        case plan.LookupJoin():
            return cost_of(node.left) + estimated_rows(node.left) * cost_of(node.right)
        case plan.Join():
            rows = estimated_rows(node.left), estimated_rows(node.right)
            return cost_of(node.left) + cost_of(node.right) + matching_cost(*rows, hashed=bool(node.keys))
        case plan.Apply():
            return cost_of(node.input) + estimated_rows(node.input) * cost_of(node.subquery)
        case plan.Limit():
            return RUN + estimated_rows(node) * PAIRED  # roughly: the input usually stops when the limit is reached
    return sum(map(cost_of, inputs(node))) + estimated_rows(node) * PAIRED


def matching_cost(left_rows: float, right_rows: float, *, hashed: bool) -> float:
    """The cost of finding the matching pairs of rows: by a hash table of the right side, or by testing every pair."""
    return left_rows * PROBED + right_rows * HASHED if hashed else left_rows * right_rows * PAIRED
