"""Reads the whole table instead of an index, if statistics show that the index leads to a large part of the rows.

    SELECT * FROM job WHERE state = 'done'                 and most jobs are done

    before  Index Scan using job_state_idx on job          after  Seq Scan on job
              Index Cond: (state = 'done')                          Filter: (state = 'done')

Fetching a row by an index entry costs as much as reading dozens of rows in order. The index stays if the query needs
its order, only counts its entries, or stops after a few rows. It also stays for UPDATE and DELETE, which conflict with
fewer transactions if they read fewer keys.
"""

from __future__ import annotations

from mynode.sql import plan
from mynode.sql.optimizer.costs import reads_most_rows
from mynode.sql.optimizer.estimate import finds_single_rows
from mynode.sql.optimizer.rewriting import change_inputs
from mynode.sql.optimizer.use_index import without_index
from mynode.sql.plan.expressions import columns_of
from mynode.sql.plan.parts import below_filter, expressions


def skip_index(node: plan.QueryNode) -> plan.QueryNode:
    if isinstance(node, plan.Filter | plan.Limit):
        return node
    if isinstance(node, plan.Aggregation) and isinstance(node.input, plan.Scan) and not columns_of(expressions(node)):
        return node
    return change_inputs(node, _whole_table)


def _whole_table(node: plan.QueryNode) -> plan.QueryNode:
    scan = below_filter(node)
    if isinstance(scan, plan.Scan) and not finds_single_rows(scan) and reads_most_rows(scan):
        return without_index(node)
    return node
