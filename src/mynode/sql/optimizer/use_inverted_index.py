"""Reads only the rows that have the terms which a condition needs, if the table has an inverted index (GIN).

    SELECT * FROM t WHERE tags @> '{a}' AND n > 5

    before  Seq Scan on t                              after  Inverted Index Scan using t_tags_idx on t
              Filter: ((tags @> '{a}') AND (n > 5))             Index Cond: (tags @> '{a}')
                                                                Filter: ((tags @> '{a}') AND (n > 5))

The filter stays whole, because the index only rules rows out. An ordered index that leaves fewer rows is kept instead.
"""

from __future__ import annotations

from dataclasses import replace

from mynode.sql import plan
from mynode.sql.binding.late import inverted
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.plan.expressions import conjunction, conjuncts


def use_inverted_index(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Filter(input=plan.Scan() as scan) if any(each.is_inverted for each in scan.computed):
            conditions = (*conjuncts(node.condition), *scan.settled)
            search = inverted.search_for(scan, conditions)
            if search is not None:
                searched = replace(scan, path=None, access=plan.FullScan(), settled=(), search=search)
                if scan.path is None or estimated_rows(searched) < estimated_rows(scan):
                    return plan.Filter(searched, conjunction(conditions) or node.condition)
    return node
