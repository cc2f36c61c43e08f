"""Like `top_n`, for a limit with ties. The sort also keeps the rows that equal the last wanted one in its first key.

    SELECT * FROM t ORDER BY a FETCH FIRST 2 ROWS WITH TIES

The same limit comes from a filter on `rank()`. Texts are sorted whole, which is faster if many of them tie.
"""

from __future__ import annotations

from dataclasses import replace

from mynode.sql import plan
from mynode.values.types import NUMERIC, SHORT_TYPES


def top_n_ties(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.TiedLimit(plan.Sort(first=None) as sort, limit, offset, keys, is_dense=False) if limit is not None:
            if (key := sort.keys[0].value) in keys and (key.type in SHORT_TYPES or key.type.base is NUMERIC):
                return replace(node, input=replace(sort, first=(limit, offset), has_ties=True))
    return node
