"""Keeps the rows that a sub-query reads in a hash table, so that it does not read them again for each outer row.

    SELECT * FROM t WHERE t.a IS NULL OR EXISTS (SELECT 1 FROM u WHERE u.t_id = t.id AND u.b > 12)

    before  Seq Scan on t                            after  Seq Scan on t
              Filter: ((a IS NULL) OR EXISTS(...))            Filter: ((a IS NULL) OR EXISTS(...))
              SubPlan 1                                       SubPlan 1
              ->  Seq Scan on u                               ->  Hash Lookup
                    Filter: ((t_id = t.id)                          Hash Cond: (t_id = t.id)
                             AND (b > 12))                          ->  Seq Scan on u
                                                                          Filter: (b > 12)

Before, `u` is read once for each row of `t`. After, its rows with `b > 12` are read once and kept by their `t_id`. This
is the last resort, for sub-queries that the stages before could not turn into a join or an index look-up.

If no condition is an equality, as in `u.b < t.a`, each outer row still tests all kept rows, but does not read them
again.
"""

from __future__ import annotations

from mynode.sql import plan
from mynode.sql.optimizer.normalize.rule import rule
from mynode.sql.plan.effects import computes_volatile
from mynode.sql.plan.expressions import as_outer, conjunction, is_volatile, outer_columns_of
from mynode.sql.plan.parts import outer_columns
lazy from mynode.sql.optimizer.unnest.pull_up import pulled_up


@rule(plan.Filter)
def hash_subplans(node: plan.QueryNode) -> plan.QueryNode:
    if not isinstance(node, plan.Filter) or isinstance(node.input, plan.ValueRows):
        return node
    outer = outer_columns_of([node.condition])
    if not outer or is_volatile(node.condition) or outer_columns(node.input) or computes_volatile(node.input):
        return node
    if (pulled := pulled_up(node, outer)) is None or (condition := conjunction(pulled.conditions)) is None:
        return node
    return plan.Filter(pulled.rows, as_outer(condition, outer), kept=True)
