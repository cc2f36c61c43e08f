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
from mynode.sql.binding.late import inverted
from mynode.sql.optimizer.estimate import estimated_rows, finds_single_rows, has_statistics
from mynode.sql.optimizer.selectivity import are_known_at_start
from mynode.sql.plan.expressions import conjunction, conjuncts

_FEW_ENTRIES: Final = 32


def use_inverted_index(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Filter(input=plan.Scan() as scan) if any(each.is_inverted for each in scan.computed):
            conditions = (*conjuncts(node.condition), *scan.settled)
            search = inverted.search_for(scan, conditions)
            if search is not None:
                searched = replace(scan, path=None, access=plan.FullScan(), settled=(), search=search)
                if scan.path is None or _is_faster(searched, search, scan):
                    return plan.Filter(searched, conjunction(conditions) or node.condition)
    return node


def _is_faster(searched: plan.Scan, search: plan.IndexSearch, other: plan.Scan) -> bool:
    """A word can be in one row or in all. So each execution asks the index how many entries the search would read."""
    if finds_single_rows(other) and estimated_rows(other) == 1:
        return False
    knowledge, rows, entries = other.knowledge, other.table_rows, estimated_rows(searched)
    can_ask = has_statistics(other) and other.table.partitioning is None and are_known_at_start(search.values)
    if knowledge is not None and can_ask and rows > _FEW_ENTRIES:
        test = inverted.search_test(other.table, search, rows, _FEW_ENTRIES / rows, is_work=True)
        knowledge.asked[test] = None
        entries = max(1, knowledge.assumed[test] * rows) if test in knowledge.assumed else entries
    return entries < estimated_rows(other)
