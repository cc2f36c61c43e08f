"""Reads only the rows that have the terms which a condition needs, if the table has an inverted index (GIN).

    SELECT * FROM t WHERE tags @> '{a}' AND n > 5

    before  Seq Scan on t                              after  Inverted Index Scan using t_tags_idx on t
              Filter: ((tags @> '{a}') AND (n > 5))             Index Cond: (tags @> '{a}')
                                                                Filter: ((tags @> '{a}') AND (n > 5))

The filter stays whole, because the index only rules rows out. An ordered index that leaves fewer rows is kept instead.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows, has_statistics
from mynode.sql.optimizer.selectivity import are_known_at_start
from mynode.sql.plan.expressions import conjunction, conjuncts
lazy from mynode.sql.inverted import api as inverted

_FEW_ENTRIES: Final = 32


def use_inverted_index(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Filter(input=plan.Scan() as scan) if any(each.is_inverted for each in scan.computed):
            conditions = (*scan.settled, *conjuncts(node.condition))
            search = inverted.search_for(scan, conditions)
            if search is not None:
                searched = replace(scan, path=None, access=plan.FullScan(), settled=(), search=search)
                if scan.path is None or _is_faster(searched, scan):
                    return plan.Filter(searched, conjunction(conditions) or node.condition)
    return node


def _is_faster(searched: plan.Scan, other: plan.Scan) -> bool:
    if finds_single_rows(other) and estimated_rows(other) == 1:
        return False
    return (entries_of(searched) or estimated_rows(searched)) < estimated_rows(other)


def entries_of(scan: plan.Scan) -> float | None:
    """How many entries the scan's search reads. A word can be in one row or in all, so each execution asks the index.

    None if that is not possible.
    """
    knowledge, rows, search = scan.knowledge, scan.table_rows, scan.search
    if knowledge is None or search is None or not has_statistics(scan) or rows <= _FEW_ENTRIES:
        return None
    if scan.table.partitioning is not None or not are_known_at_start(search.values):
        return None
    test = inverted.search_test(scan.table, search, rows, _FEW_ENTRIES / rows, is_work=True)
    knowledge.asked[test] = None
    return max(1, knowledge.assumed[test] * rows) if test in knowledge.assumed else estimated_rows(scan)
