"""The rules of the stage "normalize", in their order.

Each rule runs once, and none undoes another. Leaving one out changes no result; only the rows for which an error or a
volatile call occurs may differ, as far as SQL allows.
"""

from __future__ import annotations

from typing import Final

from mynode.sql import plan
from mynode.sql.optimizer.normalize.drop_empty import drop_empty
from mynode.sql.optimizer.normalize.fold_constants import fold_constants
from mynode.sql.optimizer.normalize.group_twice import group_twice
from mynode.sql.optimizer.normalize.join_arrays import join_arrays
from mynode.sql.optimizer.normalize.or_to_in import or_to_in
from mynode.sql.optimizer.normalize.outer_to_inner import outer_to_inner
from mynode.sql.optimizer.normalize.prune_columns import prune_columns
from mynode.sql.optimizer.normalize.pull_up_projections import pull_up_projections
from mynode.sql.optimizer.normalize.push_down_filters import push_down_filters
from mynode.sql.optimizer.normalize.rule import apply_rules
from mynode.sql.optimizer.normalize.share_constants import share_constants

RULES: Final = (
    fold_constants,
    prune_columns,  # An unused value could keep its projection from moving.
    pull_up_projections,
    or_to_in,
    outer_to_inner,
    push_down_filters,
    share_constants,
    drop_empty,
    group_twice,
    join_arrays,
)


def normalize(top: plan.QueryNode, without: object = None) -> plan.QueryNode:
    """The query after all rules. Tests can leave one out."""
    return apply_rules(top, RULES, without)
