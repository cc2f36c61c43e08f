"""The stages "unnest" and "choose paths" as lists of rules, each of which takes one node."""

from __future__ import annotations

from typing import Final, TypeGuard

from mynode.sql import plan
from mynode.sql.optimizer import sort_after_all
from mynode.sql.optimizer.choose_joins import choose_joins
from mynode.sql.optimizer.init_plans import init_plans
from mynode.sql.optimizer.join_subqueries import join_subqueries
from mynode.sql.optimizer.keep_filtered import keep_filtered
from mynode.sql.optimizer.late import late_rule
from mynode.sql.optimizer.normalize.rules import normalize
from mynode.sql.optimizer.order_joins import order_joins
from mynode.sql.optimizer.push_down_limits import push_down_limits
from mynode.sql.optimizer.push_down_sorts import push_down_sorts
from mynode.sql.optimizer.rewriting import Rule, rewrite_query
from mynode.sql.optimizer.semi_to_inner import semi_to_inner
from mynode.sql.optimizer.single_rows import has_one_row
from mynode.sql.optimizer.skip_duplicates import skip_duplicates
from mynode.sql.optimizer.skip_index import skip_index
from mynode.sql.optimizer.sort_by_index import sort_by_index
from mynode.sql.optimizer.top_n import top_n
from mynode.sql.optimizer.unite_indexes import unite_indexes
from mynode.sql.optimizer.use_index import use_index
from mynode.sql.optimizer.use_inverted_index import use_inverted_index
from mynode.sql.plan.knowledge import Knowledge
from mynode.sql.plan.parts import below_filter, inputs, nodes, nodes_read_whole


def _asks_for_groups(node: plan.QueryNode) -> bool:
    """Whether it is a sub-query with aggregates and further clauses."""
    if not isinstance(node, plan.Apply):
        return False
    below = node.subquery
    while isinstance(below, (plan.Project, plan.Filter, plan.Sort, plan.Limit, plan.Distinct)):
        below = below.input
    return isinstance(below, plan.Aggregation) and not has_one_row(node.subquery)


def _tests_subquery(node: plan.QueryNode) -> bool:
    return isinstance(node, plan.Filter) and isinstance(node.input, plan.Apply)


def _groups_tested_joins(node: plan.QueryNode) -> bool:
    below = node.input if isinstance(node, (plan.Aggregation, plan.Distinct)) else None
    while isinstance(below, (plan.Project, plan.Filter, plan.Apply, plan.Join)):
        is_test = isinstance(below, plan.Apply) or (isinstance(below, plan.Join) and below.kind in plan.ONE_SIDED)
        below = inputs(below)[0]
        if is_test and isinstance(below, plan.Join):
            return True
    return False


def _keeps_subqueries(node: plan.QueryNode) -> bool:
    """Whether it is an aggregation of sub-queries, or a projection that may lie above a sort by guarded ones."""
    if isinstance(node, plan.Project):
        return not isinstance(node.input, plan.Scan) and any(column.deferred for column in node.input.columns)
    return isinstance(node, plan.Aggregation) and isinstance(node.input, plan.Apply)


def _is_at_subquery(node: plan.QueryNode) -> bool:
    below = below_filter(node.input) if isinstance(node, plan.Aggregation) else node
    return isinstance(below, plan.Apply) or (isinstance(below, plan.LookupJoin) and has_one_row(below.right))


def _repeats_much(node: plan.QueryNode) -> bool:
    parts = nodes(inputs(node)[1]) if isinstance(node, (plan.Apply, plan.LookupJoin)) else ()
    return any(map(_reads_much, parts))


def _reads_much(node: plan.QueryNode) -> bool:
    match node:
        case plan.Distinct() | plan.Aggregation(keys=(_, *_)) | plan.Scan(access=plan.KeyRange(prefix=())):
            return True
    return False


def _joins_costly_rows(node: plan.QueryNode) -> bool:
    return isinstance(node, plan.Join) and (_is_costly(node.left) or _is_costly(node.right))


def _is_costly(node: plan.QueryNode) -> bool:
    while isinstance(node, (plan.Project, plan.Filter)):
        node = node.input
    return isinstance(node, (plan.Aggregation, plan.Apply))


def _is_page_of_subqueries(node: plan.QueryNode) -> bool:
    if isinstance(node, plan.Apply) and isinstance(node.question, plan.AnyRow):
        return any(isinstance(each, plan.Apply) for each in nodes(node.subquery))
    return isinstance(node, plan.Limit) and any(isinstance(each, plan.Apply) for each in nodes(node))


def _is_page_of_joins(node: plan.QueryNode) -> bool:
    return isinstance(node, plan.Limit) and any(isinstance(each, (plan.Join, plan.LookupJoin)) for each in nodes(node))


def _is_page_after_additions(node: plan.QueryNode) -> bool:
    below = node.input.input if isinstance(node, plan.Limit) and isinstance(node.input, plan.Sort) else None
    while isinstance(below, plan.Project):
        below = below.input
    is_left = isinstance(below, plan.Join) and below.kind is plan.JoinKind.LEFT
    return is_left or isinstance(below, (plan.Apply, plan.LookupJoin))


def _has_extremes(node: plan.QueryNode) -> bool:
    return isinstance(node, plan.Aggregation) and any(call.aggregate.name in ("min", "max") for call in node.aggregates)


def _fetches_all(node: plan.QueryNode) -> TypeGuard[plan.Scan]:
    if not isinstance(node, plan.Scan) or node.table_rows <= _CACHED_ROWS:
        return False
    return isinstance(node.access, plan.FullScan) and node.fetches and node.key is None


_CACHED_ROWS: Final = 100_000
"""A smaller table soon has its rows in the cache, where an index finds them as fast as a sort would order them."""

_JOINING: Final[tuple[Rule, ...]] = (late_rule("one_group", _asks_for_groups), join_subqueries)
UNNEST: Final[tuple[Rule, ...]] = (*_JOINING, init_plans)

PATHS: Final[tuple[Rule, ...]] = (
    late_rule("push_down_subqueries", _tests_subquery),
    late_rule("inner_first", lambda node: isinstance(node, plan.Join)),  # once joins have their conditions
    late_rule("filter_first", _groups_tested_joins),  # after inner_first, which gathers the inner joins
    late_rule("limit_first", _is_page_of_joins),  # before the rules that look for the tables of a page
    push_down_sorts,
    push_down_limits,
    late_rule("exists_to_in", _is_at_subquery),  # after filters and limits, which decide how often it would run
    use_index,
    unite_indexes,  # where no single index helps
    use_inverted_index,  # after use_index, whose choice it can replace
    late_rule("bet_on_page", _is_page_of_subqueries),
    late_rule("read_once", _repeats_much),  # after use_index, whose look-ups it must beat
    late_rule("join_aggregates", _is_at_subquery),  # after use_index: sub-queries that can use an index stay
    late_rule("reduce_groups", _joins_costly_rows),  # after join_aggregates, whose groups it can reduce
    late_rule("join_in_order", lambda node: isinstance(node, (plan.Limit, plan.TiedLimit, plan.Apply))),
    late_rule("limit_with_ties", _is_page_after_additions),  # where no index has the order of the joins
    semi_to_inner,  # before order_joins, which orders inner joins only
    order_joins,  # after use_index, which shows how few rows an input has
    choose_joins,
    keep_filtered,  # where neither an index nor a join helps
    top_n,
    late_rule("min_max_by_index", _has_extremes),
    skip_duplicates,
    sort_by_index,  # after all rules that decide how tables are read and how many rows are needed
    skip_index,  # after sort_by_index, which may need the index for its order
    late_rule("top_n_ties", lambda node: isinstance(node, plan.TiedLimit)),  # once the first key of a sort is final
    late_rule("flatten_laterals", lambda node: isinstance(node, (plan.Apply, plan.LookupJoin))),
    late_rule("guard_subqueries", _keeps_subqueries),
)


def unnest(top: plan.QueryNode, without: Rule | None) -> plan.QueryNode:
    """The query with joins and calls instead of sub-queries, where that is possible."""
    joined = rewrite_query(top, *(rule for rule in _JOINING if rule is not without))
    joined = joined if without is init_plans else init_plans(joined)
    return top if joined is top else normalize(joined, without)


def choose_paths(top: plan.QueryNode, knowledge: Knowledge, without: Rule | None) -> plan.QueryNode:
    """The query with its indexes, orders and joins."""
    kinds = set(map(type, nodes(top)))
    if plan.Apply in kinds and kinds.isdisjoint((plan.Limit, plan.TiedLimit)):
        knowledge.read_whole |= {each.column.id for each in nodes_read_whole(top) if isinstance(each, plan.Apply)}
    if plan.Recursion in kinds:
        knowledge.read_whole |= {each.last.id for each in nodes_read_whole(top) if isinstance(each, plan.Recursion)}
    return rewrite_query(top, *(rule for rule in PATHS if rule is not without))


def after_paths(top: plan.QueryNode, knowledge: Knowledge) -> plan.QueryNode:
    """The choices that depend on which columns are read."""
    knowledge.can_restart = False  # The later tops run after writes.
    scans = list(filter(_fetches_all, nodes(top)))
    return sort_after_all.sort_after_all(top, scans) if scans else top
