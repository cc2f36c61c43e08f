"""Builds the operators of a query, or of the part of a statement that finds rows.

Each plan node becomes an operator (`context.Batches`), a function that returns an iterator of row batches:

    Filter(a = 1)          operators.computed(scan(...), rows function of `a = 1`)
      Scan(t)

Expressions become Python functions over batches (see `compiler`).
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence, Set, Sized
from copy import copy
from dataclasses import replace
from functools import cache, partial
from itertools import filterfalse
from typing import Final, Self, TypeGuard, assert_never

from mynode.base.pausing import with_pauses
from mynode.relation.paths import AccessPath
from mynode.relation.routines import Routine
from mynode.relation.rows import TableRows
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.execution import (
    analyze,
    batched_lookups,
    batched_subqueries,
    copied,
    digests,
    function_rows,
    grid_scan,
    grouping,
    hedging,
    index_expressions,
    kept_filter,
    laterals,
    long_scans,
    needles,
    nested_loops,
    numbered_rows,
    operators,
    recursion,
    set_operations,
    subqueries,
    windows,
    with_queries,
)
from mynode.sql.execution.compiler import Compiler, RowsFunction
from mynode.sql.execution.context import Batches, ExecutionContext, RowsOf, Source
from mynode.sql.execution.joins import (
    JoinSide,
    Match,
    hash_joined,
    if_many_pairs,
    inner_match,
    lookup_joined,
    tested_match,
)
from mynode.sql.execution.lazy_subqueries import lazy_below
from mynode.sql.execution.read_ahead import first_rows_below
from mynode.sql.execution.scan import (
    FEW_IN_LEAF,
    FIRST_LOOKUPS,
    FirstRows,
    Given,
    Limits,
    Ranges,
    Sieve,
    decoder_of,
    key_points,
    key_range,
    key_ranges,
    point_ranges,
    row_at,
    scan,
    united,
    usual_first_rows,
    whole,
    without_records,
)
from mynode.sql.execution.sort import limits_of, sort_passes, sorted_rows
from mynode.sql.execution.vectors.choice import (
    Counts,
    Instead,
    Large,
    chosen_parts,
    counts_in,
    fetches_many,
    has_vector_form,
    if_dense,
    if_large,
    if_many_entries,
    if_many_rows,
    is_settled,
    lookup_of,
    ranges_of,
    stored_scans,
    unless_written,
    until_many,
    with_values_below,
)
from mynode.sql.optimizer.bets import knowledge_in
from mynode.sql.optimizer.costs import left_goes_first
from mynode.sql.optimizer.estimate import estimated_rows
from mynode.sql.optimizer.normalize.condition_order import early_parts
from mynode.sql.plan.expressions import (
    AggregateCall,
    And,
    Call,
    ColumnValue,
    Constant,
    Expression,
    PlanColumn,
    columns_in,
    columns_of,
    conjunction,
    conjuncts,
    is_built_in,
    is_volatile,
    outer_columns_of,
    walk,
)
from mynode.sql.plan.parts import (
    expressions,
    inputs,
    is_volatile_plan,
    locks_for_each_row,
    looked_up,
    nodes_read_whole,
    outer_columns,
    volatile_sources,
)
from mynode.values.types import BOOLEAN, SHORT_TYPES, Row
lazy from mynode.sql.execution.vectors import build as vectors
lazy from mynode.sql.inverted import api as inverted

_MANY_OPERATORS: Final = 100
_FEW_LATERALS: Final = 100
"""For so few outer rows, a LATERAL does not look for repeated values."""
_MAY_RUN_AHEAD: Final = ("random", "clock_timestamp", "gen_random_uuid", "lock_row")
"""Volatile functions for which it does no harm to get rows that the query will not return."""
_COUNTED: Final = Constant(True, BOOLEAN)

index_expressions.install()


class QueryBuilder:
    """Builds the operators of one plan. `build.Builder` adds the statement around them.

    Attributes:
        tables: access to the rows of each table that the plan uses, by name.
        uses_routines: whether the plan calls user-defined functions or fires triggers.
    """

    __slots__ = (
        "_built",
        "_calls_writers",
        "_carried",
        "_chosen",
        "_copied",
        "_direct",
        "_first_rows",
        "_is_deep",
        "_is_interleaved",
        "_keeps_rows",
        "_lazy",
        "_measures",
        "_read_whole",
        "_stored_whole",
        "tables",
        "uses_routines",
    )  # fmt: skip

    def __init__(self, tables: Iterable[TableRows], called: Sequence[Routine] = ()) -> None:
        self.uses_routines = bool(called)
        self._calls_writers = any(routine.volatility == "v" for routine in called)
        self.tables = {rows.table.key: rows for rows in tables}
        self._built: dict[int, Batches] = {}
        self._lazy: dict[int, bool] = {}
        """See `lazy_below`."""
        self._first_rows: dict[int, FirstRows] = {}
        """For scans, by `id()`."""
        self._chosen: dict[int, list[Large]] = {}
        """The nodes that may run on vectors, by `id()`, with their large scans."""
        self._read_whole: set[int] = set()
        """The nodes of a query that will run to their end, by `id()`."""
        self._stored_whole: set[int] = set()
        """Likewise for the rows of an INSERT, whose scans keep their small batches."""
        self._carried: dict[int, frozenset[int]] = {}
        """See `carried`."""
        self._direct: set[int] = set()
        """See `direct_scans`."""
        self._copied: plan.ValueRows | None = None
        """The row that stands for those of a COPY; see `copy_all`."""
        self._is_interleaved = False
        """Whether each row of a change is computed only after the one before is written; see `routines.changes`."""
        self._is_deep = False
        self._keeps_rows = False
        self._measures = False

    def query(self, node: plan.QueryNode) -> Batches:
        """The operator of a node. The lowest nodes are built first, because a chain of joins can be hundreds deep."""
        if id(node) in self._built:
            return self._built.pop(id(node))
        if not self.uses_routines:
            self._chosen.update((id(top), scans) for top, scans in chosen_parts(node))
        waiting = [node]
        for each in waiting:  # the list grows during the loop
            waiting += filterfalse(self._can_sift, self._sources(each))
            self._first_rows.update(first_rows_below(each))
            if isinstance(each, plan.Project):
                self._lazy.update(lazy_below(each))
        self._is_deep |= len(waiting) > _MANY_OPERATORS
        for each in reversed(waiting[1:]):
            self._built[id(each)] = self._measured(each)
        return self._measured(node)

    def _at_once(self, node: plan.QueryNode) -> RowsOf | None:
        """A fast path for one row by its key, perhaps filtered, projected and limited; None for other queries."""
        match node:
            case plan.Scan(path=path, access=plan.KeyPoints((key,), ())) if path is not None and not self._measures:
                if path.is_unique and len(key) == len(path.columns) and node.partitions is None:
                    values = Compiler().value_rows((key,))
                    return row_at(self.tables[node.table.key], path, values, _given(node))
            case plan.Filter() | plan.Project():
                source = self._at_once(node.input)
                if source is not None:
                    return operators.computed_at_once(source, rows_function(node))
            case plan.Limit() if (source := self._at_once(node.input)) is not None:
                return operators.limited_at_once(source, Compiler().row_counts(node.limit, node.offset))
        return None

    def _sources(self, node: plan.QueryNode) -> tuple[plan.QueryNode, ...]:
        """The nodes whose operators feed this node's operator."""
        projects = isinstance(node, plan.Project) and not self._is_on_demand(node)
        source, condition = self._below_filter(inputs(node)[0] if projects else node)
        if condition is not None and self._can_search(source):
            return ()
        if not projects:
            return inputs(node)
        return inputs(source) if self._is_merged(source) else (source,)

    def _can_search(self, node: plan.QueryNode) -> TypeGuard[plan.Scan]:
        """Whether the node is a scan that gets the `needles` of a filter above it, and is built together with that."""
        if not isinstance(node, plan.Scan) or self._measures or self._calls_writers or id(node) in self._chosen:
            return False
        return (node.path is None or node.path.is_primary) and node.stake is None and node.partitions is None

    def _can_sift(self, node: plan.QueryNode) -> TypeGuard[plan.Scan]:
        """Whether the node is a scan that takes a `Sieve`. It is built together with the operator above it."""
        if not isinstance(node, plan.Scan) or self._measures or self._calls_writers:
            return False
        return node.is_locked and node.key is not None and node.partitions is None

    def _to_test(self, node: plan.QueryNode, condition: Expression | None) -> Batches:
        """The operator of a node whose rows go to a filter with this condition."""
        if condition is not None and self._can_search(node) and id(node) not in self._built:
            return self._scan(node, _sieve(node, condition) if self._can_sift(node) else None, condition)
        if condition is None or not self._can_sift(node):
            return self.query(node)
        if not (node.fetches and id(node) in self._read_whole):
            return self._staked_scan(node, _sieve(node, condition))
        by_index = self._scan(node)  # An index is sifted only if its scan is exact.
        if self.uses_routines or not (fetches_many(replace(node, key=None)) and is_settled(node)):
            return by_index
        return self.or_table(node, partial(self._sifted_table, node, condition), by_index)

    def _sifted_table(self, node: plan.Scan, condition: Expression) -> Instead[list[Row]]:
        """The rows of an index scan that may pass the condition, found by reading their table."""
        rows = self.tables[node.table.key]
        tested = {node.table_columns.index(each) for each in columns_of(node.settled)}
        table = replace(node, path=None, unused=self._carried.get(id(node), node.unused) - tested)
        give = replace(_given(table, is_read_whole=True), sieve=_sieve(table, And((*node.settled, condition))))
        test = Compiler(node.columns).rows(conjunction(node.settled), None)
        return if_dense(self.ranges(node), lambda part: operators.computed(scan(rows, whole(part), give), test))

    def _is_merged(self, node: plan.QueryNode) -> bool:
        """Whether the operator of this node also does the filter and the projection directly above it."""
        is_inner = isinstance(node, plan.Join) and node.kind is plan.JoinKind.INNER
        return is_inner and not self._measures and id(node) not in self._chosen

    def _below_filter(self, node: plan.QueryNode) -> tuple[plan.QueryNode, Expression | None]:
        """For an ordinary filter, its input and its condition; for other nodes, the node and None."""
        if isinstance(node, plan.Filter) and not (node.kept or id(node) in self._chosen or self._is_on_demand(node)):
            return node.input, _tested(node)
        return node, None

    def _runs_to_its_end(self, node: plan.QueryNode) -> bool:
        return id(node) in self._read_whole or id(node) in self._stored_whole

    def _is_on_demand(self, node: plan.Filter | plan.Project) -> bool:
        """Whether its functions must not see rows in advance: `WHERE pg_try_advisory_lock(id) LIMIT 1`."""
        if not self._is_interleaved and self._runs_to_its_end(node):
            return False
        functions = (part.function for each in expressions(node) for part in walk(each) if isinstance(part, Call))
        return any(function.volatile and function.name not in _MAY_RUN_AHEAD for function in functions)

    def _may_lock_too_much(self, node: plan.Apply | plan.LookupJoin) -> bool:
        """Whether it would take locks for rows beyond a LIMIT, if it got them in batches."""
        return not self._runs_to_its_end(node) and locks_for_each_row(node)

    def _measured(self, node: plan.QueryNode) -> Batches:
        operator = self._operator(node)
        scans = self._chosen.get(id(node), [])
        tables = [each for each in scans if isinstance(each, plan.Scan)]
        if scans and fetches_many(scans[0]):
            operator = self.or_table(tables[0], lambda: vectors.instead_of_index(node, self._fresh()), operator)
        elif scans:
            is_whole = any(isinstance(each.access, plan.FullScan) and not each.partitions for each in tables)
            counts = [] if is_whole or len(tables) < len(scans) else list(map(self._counts, tables))
            if is_whole and outer_columns(node):
                counts = [unless_written(self.tables[tables[0].table.key])]
            operator = if_large(counts, cache(lambda: vectors.as_rows(node, self._fresh())), operator)
        return self.measured(operator, node)

    def or_table[B: Sized](self, scan: plan.Scan, by_table: Callable[[], Instead[B]], usual: Source[B]) -> Source[B]:
        """See `if_many_entries`. EXPLAIN ANALYZE runs the plan that it shows."""
        return usual if self._measures else if_many_entries(scan, self.ranges(scan), cache(by_table), usual)

    def _counts(self, scan: plan.Scan) -> Counts:
        if scan.partitions is None:
            return counts_in([self.ranges(scan)])
        return scan.partitions.operator(
            lambda node, table: counts_in(list(map(self.for_partition(table).ranges, stored_scans(node))))
        )

    @property
    def measures(self) -> bool:
        """Whether the statement is an EXPLAIN ANALYZE."""
        return self._measures

    def measured[B: Sized](self, operator: Source[B], node: plan.QueryNode) -> Source[B]:
        """The operator, with its rows and its time counted if the statement is an EXPLAIN ANALYZE."""
        return analyze.measured(operator, node) if self._measures else operator

    def _fresh(self) -> Self:
        """A builder for more operators of the same statement, which may be built while it runs."""
        builder = copy(self)
        builder._built, builder._chosen, builder._lazy = {}, {}, {}
        return builder

    def _later(self, node: plan.QueryNode) -> Batches:
        return self._fresh().query(node)

    @property
    def _may_batch(self) -> bool:
        """Whether a plan that runs for each outer row may run for many of them at once."""
        return not (self._measures or self._calls_writers)

    def ranges(self, node: plan.Scan) -> Ranges:
        """The keys that a scan reads, if that is a whole path or `ranges_of` knows them."""
        rows = self.tables[node.table.key]
        if node.path is None or isinstance(node.access, plan.FullScan):
            return united([whole((rows.low, rows.high) if node.path is None else node.path.limits)])
        if isinstance(points := node.access, plan.KeyPoints) and points.null_ordinals:
            keys = Compiler().value_rows(points.keys)
            return point_ranges(rows, node.path, keys, len(points.keys[0]), points.null_ordinals)
        return united([_limits(node.path, each) for each in ranges_of(node.access)])

    def _operator(self, node: plan.QueryNode) -> Batches:
        match node:
            case plan.ValueRows() if node is self._copied:
                return copied.copied_rows(node, one_by_one=self._is_interleaved)
            case plan.ValueRows() if self._is_interleaved and is_volatile_plan(node):
                return each_row(node)
            case plan.ValueRows():
                compute = Compiler().value_rows(node.rows)
                return operators.value_rows(numbered_rows.for_values(node.rows, compute) if node.rows[1:] else compute)
            case plan.FunctionRows():
                calls = [
                    (function, Compiler().values(arguments))
                    for function, arguments in zip(node.functions, node.arguments, strict=True)
                ]
                return function_rows.function_rows(calls, is_numbered=node.is_numbered)
            case plan.CatalogRows(name, columns, (column, value)):
                return operators.catalog_rows_with(
                    name, node.unused, columns.index(column), Compiler().values((value,))
                )
            case plan.CatalogRows(name):
                return operators.catalog_rows(name, node.unused)
            case plan.Scan() if self._calls_writers:
                rows = self._scan(node)
                return lambda context: rows(context.before_statement())
            case plan.Scan():
                return self._staked_scan(node)
            case plan.Filter(kept=True):
                return self._kept_filter(node)
            case plan.Filter() | plan.Project() if self._is_on_demand(node):
                return operators.computed(operators.row_by_row(self.query(node.input)), rows_function(node))
            case plan.Filter():
                return operators.computed(self._to_test(node.input, _tested(node)), rows_function(node))
            case plan.Project():
                return self._project(node)
            case plan.Sort():
                return self._sort(node)
            case plan.Limit():
                return operators.limited(self.query(node.input), Compiler().row_counts(node.limit, node.offset))
            case plan.TiedLimit():
                key_of = Compiler(node.columns).keys(node.keys)
                limited = operators.limited_to_keys if node.is_dense else operators.limited_with_ties
                return limited(self.query(node.input), Compiler().row_counts(node.limit, node.offset), key_of)
            case plan.Aggregation():
                return self._aggregation(node)
            case plan.Windowed():
                return windows.windowed(node, self.query(node.input))
            case plan.Join():
                return self._join(node)
            case plan.LookupJoin():
                return self._lookup_join(node)
            case plan.Apply():
                return self._apply(node)
            case plan.InitPlan():
                return subqueries.on_demand(node, self.query(node.input), self.query(node.result))
            case plan.With():
                return self._with(node, self.query(node.input))
            case plan.WithScan():
                return with_queries.scanned(node)
            case plan.SetOperation():
                return self._set_operation(node)
            case plan.Recursion():
                return self._recursion(node)
            case plan.Barrier():
                return operators.behind(node, self.query(node.input))
            case plan.Shared():
                self._keeps_rows = True
                return with_queries.shared(
                    self.query(node.input), node.key, sorted(map(_id, outer_columns(node.input)))
                )
            case plan.Distinct():
                key_of = Compiler(node.columns).keys(tuple(map(ColumnValue, node.columns)))
                return grouping.distinct(self.query(node.input), key_of)
            case plan.FirstOfEach():
                return grouping.distinct(self.query(node.input), Compiler(node.columns).keys(node.keys))
        assert_never(node)

    def _with(self, node: plan.With, source: Batches) -> Batches:
        self._keeps_rows = True
        rows, scans = with_queries.shared(self.query(node.query), node.key, ()), self._chosen.get(id(node.query))
        if scans and has_vector_form(node.query) and not (node.runs_once or fetches_many(scans[0])):
            return with_queries.offering(node.key, cache(lambda: vectors.with_query(node, self._fresh())), source)
        return with_queries.offering(node.key, partial(with_queries.WithQuery, node.query.columns, rows), source)

    def _recursion(self, node: plan.Recursion) -> Batches:
        left, right = self.query(node.left), self.query(node.right)
        row_key = Compiler(node.columns).keys(tuple(map(ColumnValue, node.columns))) if node.distinct else None
        return recursion.recursive(left, right, node.last.id, row_key)

    def for_partition(self, table: Table) -> QueryBuilder:
        """A builder for the plan of a partition."""
        builder = QueryBuilder((TableRows(table),))
        builder._measures = self._measures
        return builder

    def _of_partition(
        self, first_rows: FirstRows, node: plan.QueryNode, table: Table, *, is_read_whole: bool
    ) -> Batches:
        builder = self.for_partition(table)
        own = node.input if isinstance(node, plan.Project) else node
        # The other partitions may have most of the wanted rows.
        builder._first_rows[id(own)] = lambda context: min(first_rows(context), FIRST_LOOKUPS)
        if is_read_whole:
            builder._read_whole.update(map(id, nodes_read_whole(node)))
        return builder.query(node)

    def _staked_scan(self, node: plan.Scan, sieve: Sieve | None = None) -> Batches:
        if node.stake is None:
            return self._scan(node, sieve)
        stake = hedging.Stake(node.stake, node.knowledge)
        sieve = stake.counting(sieve, node.table_rows) if sieve and node.fetches else sieve
        return stake.counted(self._scan(node, sieve))

    def _scan(self, node: plan.Scan, sieve: Sieve | None = None, condition: Expression | None = None) -> Batches:
        is_read_whole = id(node) in self._read_whole
        first_rows = self._first_rows.pop(id(node), usual_first_rows)
        if node.partitions is not None:
            build = partial(self._of_partition, first_rows, is_read_whole=is_read_whole)
            return node.partitions.operator(build, first_rows)
        rows, path = self.tables[node.table.key], node.path
        give = _given(node, self._carried.get(id(node)), is_read_whole=is_read_whole)
        give = replace(give, first_rows=first_rows, sieve=sieve, is_direct=id(node) in self._direct)
        if condition is not None:
            give = _for_filter(give, node, rows, condition)
        if path is None:
            table = scan(rows, whole((rows.low, rows.high)), give)
            return table if node.search is None else inverted.searched(rows, node, node.search, table, give)
        match node.access:
            case plan.FullScan():
                return scan(rows, whole(path.limits), give)
            case plan.KeyPoints(keys, null_ordinals):
                few = node.bare and estimated_rows(node) <= FEW_IN_LEAF * len(keys)
                values = Compiler().value_rows(keys)
                return key_points(rows, path, values, len(keys[0]), null_ordinals, give, counts_few=few)
            case plan.KeyRange():
                return scan(rows, _limits(path, node.access), give)
            case plan.KeyRanges():
                return key_ranges(rows, self.ranges(node), give)
            case plan.KeyGrid():
                return grid_scan.grid_scan(rows, path, node.access, give)
        assert_never(node.access)

    def _kept_filter(self, node: plan.Filter) -> Batches:
        self._keeps_rows = True
        pairs, rest = looked_up(node.condition)
        columns = node.input.columns
        lookup = kept_filter.Lookup(
            Compiler(columns).join_keys([inner for inner, _ in pairs]) if pairs else None,
            Compiler().join_keys([outer for _, outer in pairs]) if pairs else None,
            None if rest is None else Compiler(columns).rows(rest, None),
        )
        return kept_filter.kept_filter(self.query(node.input), rows_function(node), lookup, estimated_rows(node.input))

    def _project(self, node: plan.Project) -> Batches:
        """A projection, and the filter directly below it, as one operator."""
        source, condition = self._below_filter(node.input)
        if isinstance(source, plan.Join) and self._is_merged(source):
            return self._join(source, condition, node.values)
        compiler = Compiler(source.columns)
        if condition is None and compiler.is_identity(node.values):
            return self.query(source)
        return operators.computed(self._to_test(source, condition), compiler.rows(condition, node.values))

    def _sort(self, node: plan.Sort) -> Batches:
        passes = sort_passes(node.keys, node.input.columns)
        return sorted_rows(self.query(node.input), passes, limits_of(node), has_ties=node.has_ties)

    def _lookup_join(self, node: plan.LookupJoin) -> Batches:
        left, used = self.query(node.left), outer_columns(node.right)
        is_read_whole = id(node) in self._read_whole
        if node.stake is not None:
            left = hedging.Stake(node.stake, knowledge_in(node)).counted(left, is_read_whole=is_read_whole)
        if self._may_lock_too_much(node):
            left = operators.row_by_row(left)
        bindings = [(column.id, ordinal) for ordinal, column in enumerate(node.left.columns) if column in used]
        right = self.query(node.right)
        by_rows = lookup_joined(right, bindings, len(node.right.columns), node.kind)
        is_plan = inputs(node.right) and lookup_of(node, with_keys=True, in_order=True) is None
        may_repeat = is_plan and estimated_rows(node.left) > _FEW_LATERALS
        if may_repeat and (remembering := laterals.remembering(node, right, self._later if self._may_batch else None)):
            by_rows = remembering
        elif self._may_batch and is_plan:
            by_rows = batched_subqueries.joining(node, by_rows, self._later)
        elif self._may_batch:
            by_rows = batched_lookups.batched(node, self.tables, by_rows, self._carried, is_read_whole=is_read_whole)
        by_vectors = cache(lambda: vectors.joining_rows(node, self._fresh()))
        may_change = is_read_whole and not self.uses_routines
        return until_many(node, left, by_rows, by_vectors if may_change else None)

    def _join(
        self, node: plan.Join, condition: Expression | None = None, values: Sequence[Expression] | None = None
    ) -> Batches:
        """An inner join can do the filter and projection directly above it, which then read the pairs of rows."""
        match = plain = _match(node, condition, values)
        if not node.keys and node.condition is not None and node.kind is not plan.JoinKind.FULL:
            rest = partial(_match, replace(node, condition=None), condition, values)
            match = if_many_pairs(cache(lambda: nested_loops.matching(node, plain, rest)), plain)
        only_keys = node.condition is None and node.kind in plan.ONE_SIDED
        return hash_joined(*self._sides(node), node.kind, match, only_keys=only_keys)

    def _sides(self, node: plan.Join) -> tuple[JoinSide, JoinSide]:
        left, right = (
            JoinSide(
                self.query(side),
                len(side.columns),
                Compiler(side.columns).join_keys([pair[ordinal] for pair in node.keys]) if node.keys else None,
                short_keys=_has_short_keys(node),
            )
            for ordinal, side in enumerate((node.left, node.right))
        )
        is_same = _stays_the_same(node)
        self._keeps_rows |= is_same
        return replace(left, goes_first=left_goes_first(node)), replace(right, same=is_same)

    def _apply(self, node: plan.Apply) -> Batches:
        match node.question:
            case plan.OnlyValue():
                asking = digests.only_value()
            case plan.OnlyRow():
                asking = digests.only_row()
            case plan.AnyRow():
                asking = digests.any_row()
            case plan.Membership():
                asking = digests.membership()
            case plan.AnyMatch(operands, compare):
                self._keeps_rows = True
                operands_of = Compiler(node.input.columns).rows(None, operands)
                if len(operands) > 1:
                    asking = digests.member_row(operands_of)
                elif compare[0].name == "=":
                    asking = digests.member(operands_of)
                elif compare[0].name == "<>":
                    asking = digests.any_other(operands_of, compare[0].implementation)
                else:
                    asking = digests.any_beaten(operands_of, compare[0].implementation)
                are_plain = all(isinstance(each, ColumnValue) and not each.column.deferred for each in operands)
                asking = replace(asking, has_plain_operands=are_plain)
        bindings = subqueries.bindings_of(node.subquery, node.input.columns, repeatable=_is_repeatable(node))
        source, subquery = self.query(node.input), self.query(node.subquery)
        if (self._is_interleaved and is_volatile_plan(node.subquery)) or self._may_lock_too_much(node):
            source = operators.row_by_row(source)
        is_lazy, must_wait = id(node) in self._lazy, self._lazy.pop(id(node), False)
        may_batch = self._may_batch and bindings.repeatable and not must_wait
        for_many = cache(lambda: batched_subqueries.applying(node, self._later) if may_batch else None)
        asked = subqueries.with_subquery(
            subquery, asking, bindings, for_many, deferred=node.column.deferred, is_lazy=is_lazy
        )

        def run(context: ExecutionContext) -> Iterator[list[Row]]:
            yield from asked(source(context), context)

        return run

    def _set_operation(self, node: plan.SetOperation) -> Batches:
        left, right = self.query(node.left), self.query(node.right)
        if node.order:
            return set_operations.merged(left, right, sort_passes(node.order, node.columns))
        if node.operator is plan.SetOperator.UNION:
            return set_operations.appended(left, right)
        keys = [Compiler(side.columns).keys(tuple(map(ColumnValue, side.columns))) for side in (node.left, node.right)]
        is_intersect = node.operator is plan.SetOperator.INTERSECT
        return set_operations.matched(left, right, keys[0], keys[1], keep=is_intersect)

    def _aggregation(self, node: plan.Aggregation) -> Batches:
        if not (self._measures or self.uses_routines) and (lifted := with_values_below(node)) is not None:
            builder = self._fresh()
            builder._chosen[id(lifted[0].input)] = lifted[1]
            return builder.query(lifted[0])
        columns = node.input.columns
        steps = [_aggregate_step(call, columns) for call in node.aggregates]
        all_keys = (node.keys, *node.more_keys) if node.keys else ()
        keys = [
            grouping.GroupKey(Compiler(columns).groups(each), Compiler(columns).accumulate(each, node.aggregates))
            for each in all_keys
        ]
        if_many = None if self.uses_routines else if_many_rows(node, lambda: vectors.aggregating_rows(node))
        return grouping.grouped(self.query(node.input), keys, steps, _groups_without_rows(node), if_many)


def _groups_without_rows(node: plan.Aggregation) -> list[Row]:
    """The keys of the empty grouping sets `()`, whose groups exist even if there are no rows."""
    if not node.more_keys:
        return [] if node.keys else [()]
    return [
        (*(None for _ in keys), number.value)
        for *keys, number in (node.keys, *node.more_keys)
        if isinstance(number, Constant) and all(key == Constant(None, key.type) for key in keys)
    ]


def each_row(node: plan.ValueRows) -> Batches:
    """An operator that computes each row of VALUES only when it is asked for."""
    each = [Compiler().value_rows((values,)) for values in with_pauses(node.rows)]
    return lambda context: (list(row(context)) for row in each)


def _limits(path: AccessPath, access: plan.KeyRange) -> Limits:
    given, limits = key_range(path, access)
    values = Compiler().values(given)
    return lambda context: limits(values(context))


def _aggregate_step(call: AggregateCall, columns: Sequence[PlanColumn]) -> grouping.AggregateStep:
    if call.argument is None and call.filter is None:
        return grouping.AggregateStep(call.aggregate, None, call.distinct)
    passes = sort_passes(call.order, columns)
    chosen = Compiler(columns).rows(call.filter, None) if passes and call.filter is not None else None
    values = Compiler(columns).known_values(call.argument or _COUNTED, None if passes else call.filter, call.second)
    return grouping.AggregateStep(call.aggregate, values, call.distinct, passes, chosen)


def _given(node: plan.Scan, encoded: Set[int] | None = None, *, is_read_whole: bool = False) -> Given:
    decoder, with_key = decoder_of(node, encoded or node.unused), node.key is not None
    return Given(
        reverse=node.reverse,
        with_key=with_key,
        is_locked=with_key and node.is_locked,
        fetches=node.fetches,
        from_entries=without_records(node),
        decoder=decoder,
        is_read_whole=is_read_whole,
        first_rows=usual_first_rows,
    )


def _for_filter(give: Given, node: plan.Scan, rows: TableRows, condition: Expression) -> Given:
    """With the ways in which a long scan can skip the rows that a filter would reject."""
    search = _on_first_call(lambda: needles.searcher(node, condition))
    if node.table_rows <= plan.UNKNOWN_ROWS or give.from_entries:
        return replace(give, search=search)
    relief = _on_first_call(lambda: long_scans.relief(node, rows, _early_parts(node, condition)))
    return replace(give, search=search, relief=relief)


def _on_first_call[**P, T](make: Callable[[], Callable[P, T]]) -> Callable[P, T]:
    made = cache(make)

    def call(*given: P.args, **named: P.kwargs) -> T:
        return made()(*given, **named)

    return call


def _early_parts(node: plan.Scan, condition: Expression) -> tuple[Expression, ...]:
    """The parts of the condition that need only the table's columns, and can be tested early and twice."""
    parts = () if is_volatile(condition) else conjuncts(condition)
    return tuple(early_parts((part for part in parts if node.key not in columns_in(part)), is_built_in))


def _sieve(node: plan.Scan, condition: Expression) -> Sieve | None:
    early = conjunction(_early_parts(node, condition))
    return None if early is None else Compiler(node.table_columns).positions(early)


def rows_function(node: plan.Filter | plan.Project) -> RowsFunction:
    """The function that filters or projects a batch of the node's input."""
    compiler = Compiler(node.input.columns)
    return compiler.rows(_tested(node), None) if isinstance(node, plan.Filter) else compiler.rows(None, node.values)


def _tested(node: plan.Filter) -> Expression | None:
    """The condition, without what the search below has tested already."""
    match node.input:
        case plan.Scan(search=plan.IndexSearch(exactly=exactly, condition=done), partitions=None) if exactly:
            return conjunction(tuple(each for each in conjuncts(node.condition) if each != done))
    return node.condition


def _match(node: plan.Join, condition: Expression | None, values: Sequence[Expression] | None) -> Match:
    if node.kind is plan.JoinKind.INNER:
        whole = conjunction(tuple(part for part in (node.condition, condition) if part is not None))
        compiler = Compiler(node.left.columns, node.right.columns)
        return inner_match(compiler.pairs(whole, values, short_keys=_has_short_keys(node)))
    pairs = (*node.left.columns, *node.right.columns) if node.kind in plan.ONE_SIDED else node.columns
    test = None if node.condition is None else Compiler(pairs).rows(node.condition, None)
    return tested_match(node.kind, len(node.right.columns), test)


def _has_short_keys(node: plan.Join) -> bool:
    return all(key.type in SHORT_TYPES for key, _ in node.keys)


def _stays_the_same(node: plan.Join) -> bool:
    """Whether a join runs for each outer row, but always with the same rows and keys on its right side."""
    if node.kind is plan.JoinKind.FULL or not outer_columns(node) or outer_columns_of(key for _, key in node.keys):
        return False
    return not outer_columns(node.right) and not is_volatile_plan(node.right)


def _id(column: PlanColumn) -> int:
    return column.id


def _is_repeatable(node: plan.Apply) -> bool:
    """Whether the result of the sub-query can be reused for outer rows with equal values."""
    if not (used := outer_columns(node.subquery)):
        return True
    source = node.input
    while isinstance(source, plan.Apply):
        source = source.input
    has_new_row = not source.columns or not used.isdisjoint(node.input.columns)  # RETURNING has only outer columns.
    if has_new_row and not all(each.runs_once for each in volatile_sources(node.subquery)):
        return False
    return not is_volatile_plan(node.subquery)
