"""Reads the whole table instead of an index, if statistics show that the index leads to a large part of the rows.

    SELECT * FROM job WHERE state = 'done'                 and most jobs are done

    before  Index Scan using job_state_idx on job          after  Seq Scan on job
              Index Cond: (state = 'done')                          Filter: (state = 'done')

Fetching a row by an index entry costs as much as reading dozens of rows in order. The index stays if the query needs
its order or only counts its entries. Below a LIMIT, it is one of the `bets`. It also stays for UPDATE and DELETE, which
conflict with fewer transactions if they note only its keys (see `vectors.choice.if_many_entries`).
"""

from __future__ import annotations

from dataclasses import replace

from mynode.sql import plan
from mynode.sql.optimizer.bets import bet_on_index
from mynode.sql.optimizer.costs import reads_most_rows
from mynode.sql.optimizer.estimate import finds_single_rows
from mynode.sql.optimizer.rewriting import change_inputs
from mynode.sql.optimizer.use_index import without_index
from mynode.sql.plan.expressions import columns_of
from mynode.sql.plan.parts import below_filter, expressions


def skip_index(node: plan.QueryNode) -> plan.QueryNode:
    match node:
        case plan.Limit(plan.Filter(plan.Scan(is_ordered=False)) as rows):
            first = bet_on_index(rows) or without_index(rows)
            return node if first is rows else replace(node, input=first)
        case plan.Filter() | plan.Limit():
            return node
        case plan.Aggregation(plan.Scan()) if not columns_of(expressions(node)):
            return node
    return change_inputs(node, _whole_table)


def _whole_table(node: plan.QueryNode) -> plan.QueryNode:
    scan = below_filter(node)
    if isinstance(scan, plan.Scan) and not finds_single_rows(scan) and reads_most_rows(scan):
        return without_index(node)
    return node
