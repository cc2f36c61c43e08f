"""Plans queries: SELECT, VALUES, UNION and the like, with their WITH, ORDER BY and LIMIT.

    SELECT a + 1 FROM t                          Project(a + 1)
    WHERE b > 0                                    Limit(5)
    ORDER BY c                                       Sort(c)
    LIMIT 5                                            Filter(b > 0)
                                                         Scan(t)

With groups, an `Aggregation` and the `Filter` for HAVING are below the `Sort` (see `grouping`). The select list is at
the top, so that ORDER BY can use columns that are not selected, and so that it is computed only for the rows within the
LIMIT. With DISTINCT, it must be at the bottom: Project, Distinct, Sort, Limit.

Volatile values are computed for the same rows as in PostgreSQL: a sort key once for each row below the `Sort`, any
other also for the rows that OFFSET skips, and none in the select list of a simple query after EXISTS.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from functools import partial
from itertools import chain

from mynode.base.frozen import replace
from mynode.base.sql_errors import (
    DuplicateAliasError,
    FeatureNotSupportedError,
    InvalidColumnReferenceError,
    SqlSyntaxError,
)
from mynode.relation.acl import ANY_COLUMN
from mynode.relation.roles import SELECT, UPDATE
from mynode.relation.schema import View
from mynode.sql import plan
from mynode.sql.analysis.binding.binder import Binder
from mynode.sql.analysis.binding.bound_trees import bound
from mynode.sql.analysis.binding.coercion import common_type
from mynode.sql.analysis.binding.collating import check_decided, without_order
from mynode.sql.analysis.binding.open_types import settled
from mynode.sql.analysis.binding.padding import as_alternatives
from mynode.sql.analysis.binding.parameters import ParameterTypes
from mynode.sql.analysis.binding.scope import ColumnIds, Scope, Source
from mynode.sql.analysis.binding.subqueries import EachRow, Pending, limited, parted, value_rows, with_subqueries
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.analysis.binding.typed_calls import TypedCalls
from mynode.sql.analysis.binding.whole_types import shared, whole_type
from mynode.sql.analysis.planning import plain_rows, recursion, search_cycle, set_operations
from mynode.sql.analysis.planning.from_clause import FromPlanner, Rows, called
from mynode.sql.analysis.planning.grouping import (
    Grouping,
    aggregate_calls,
    grouping_sets,
    with_determined,
    wrong_grouping,
)
from mynode.sql.analysis.planning.locking import (
    check_locks_rows,
    free_rows,
    key_outputs,
    keys_for_cursor,
    locked_rows,
    page_locks,
    refuse_functions,
    with_clauses,
    with_locks,
    without_passed_locks,
)
from mynode.sql.analysis.planning.select_list import (
    HIDDEN,
    Output,
    Selection,
    by_column,
    check_group_item,
    computed_once,
    group_items,
    ordered_by,
    outputs_of,
    with_own_keys,
)
from mynode.sql.analysis.planning.windows import window_calls, windowed
from mynode.sql.analysis.planning.with_uses import WithUses
from mynode.sql.catalog.derivation import as_implicit_type
from mynode.sql.plan.effects import may_run_ahead, plan_is_volatile
from mynode.sql.plan.expressions import (
    Call,
    ColumnValue,
    Expression,
    PlanColumn,
    children,
    columns_in,
    columns_of,
    is_nullable,
    is_volatile,
    walk,
)
from mynode.sql.syntax import ast
from mynode.values.casts import CastLevel
from mynode.values.types import BIGINT, RECORD
lazy from mynode.sql.analysis.binding.aggregate_calls import sort_key


class QueryPlanner:
    """Plans the queries of one statement."""

    __slots__ = ("_calls", "_common", "_ids", "_outer", "_parameters", "_tables", "_uses")

    def __init__(
        self,
        tables: TableNames,
        parameters: ParameterTypes,
        ids: ColumnIds,
        outer: Binder | None = None,
        uses: WithUses | None = None,
    ) -> None:
        self._tables = tables
        self._parameters = parameters
        self._calls = TypedCalls(parameters)
        self._ids = ids
        self._outer = outer
        self._common: dict[str, Callable[[], plan.QueryNode]] = {}
        self._uses = uses or WithUses(ids)

    def query(self, query: ast.Query) -> plan.QueryNode:
        """The plan of a query. Raises an `SqlError` if the query is invalid."""
        return settled(self.open_query(query), self._parameters, self._ids)

    def open_query(self, query: ast.Query, *, for_exists: bool = False) -> plan.QueryNode:
        """Like `query`, but leaves open column types (`open_types`) for an enclosing INSERT or UNION to decide.

        Args:
            for_exists: it only matters whether there is a row, so the plan may lack the columns.
        """
        if query.as_of is not None and (past := self._tables.past) is not None:
            self._refuse_common_tables(query)
            return past(query, self._parameters, self._ids, self.binder(Scope(), "SELECT"))
        first = len(self._uses.shared)
        return self._uses.with_plans(self.after_with(query.common_tables, query)._body(query, for_exists), first)

    def _refuse_common_tables(self, query: ast.Query) -> None:
        """A query of the past is planned alone, so it would take the name of an outer WITH query for a table's."""
        for name in (node.table for node in ast.nodes_in(query) if isinstance(node, ast.NamedTable)):
            if name.schema is None and name.name in self._common:
                raise FeatureNotSupportedError(
                    f'FOR SYSTEM_TIME cannot apply to the WITH query "{name}"', position=name.position
                )

    def binder(self, scope: Scope, aggregates_in: str | None) -> Binder:
        """The binder for one clause. For `aggregates_in`, see `Binder`."""
        return Binder(scope, self._parameters, self._ids, aggregates_in, self._subquery, self._outer)

    def _subquery(self, query: ast.Query, outer: Binder, for_exists: bool = False) -> plan.QueryNode:
        inner = self._beside(outer)
        inner._common = self._common
        return settled(inner.open_query(query, for_exists=for_exists), self._parameters, self._ids)

    def _beside(self, outer: Binder | None) -> QueryPlanner:
        """The planner for another query of the same statement."""
        return QueryPlanner(self._tables, self._parameters, self._ids, outer, self._uses)

    def _body(self, query: ast.Query, for_exists: bool = False) -> plan.QueryNode:
        check_locks_rows(query)
        match query.body:
            case ast.Select():
                return self._select(query.body, query, for_exists)
            case ast.Values():
                return self._ordered(self._values(query.body), "*VALUES*", query)
            case ast.SetOperation():
                sides = [self._operand(side) for side in query.body.operands]
                combined = set_operations.set_operation(query.body, sides, self._parameters, self._ids)
                return self._ordered(combined, "*RESULT*", query)

    def _ordered(self, node: plan.QueryNode, name: str, query: ast.Query) -> plan.QueryNode:
        binder = self.binder(Scope((Source(name, node.columns),)), "ORDER BY")
        outputs = [Output(column.name, ColumnValue(column)) for column in node.columns]
        keys = self._sort_keys(query.order_by, outputs, binder)
        pending = binder.take_pending()
        ordered = self._limited(plan.Sort(with_subqueries(node, pending), keys) if keys else node, query, keys)
        return self._projected(ordered, outputs) if pending else ordered

    # --- WITH ---------------------------------------------------------------------------------------------------------

    def after_with(self, tables: Sequence[ast.CommonTable], statement: ast.Statement) -> QueryPlanner:
        """The planner that knows these common tables of the statement."""
        if not tables:
            return self
        names: set[str] = set()
        inner: QueryPlanner = self
        for table in tables:
            if table.name in names:
                raise DuplicateAliasError(
                    f'WITH query name "{table.name}" specified more than once', position=table.position
                )
            names.add(table.name)
        for table in recursion.in_order(tables):
            outer, inner = inner, self._beside(self._outer)
            new_plan = partial(outer._with_query, table, recursion.recursive_terms(table))
            inner._common = {**outer._common, table.name: self._uses.plans(table, statement, new_plan)}
        return inner

    def knowing(self, name: str, rows: Callable[[], plan.QueryNode]) -> QueryPlanner:
        """The planner that knows one more common table."""
        planner = self._beside(self._outer)
        planner._common = {**self._common, name: rows}
        return planner

    def _common_table(self, name: ast.TableName) -> plan.QueryNode | None:
        """The plan of the common table with this name, if there is one."""
        if name.schema is not None or name.name not in self._common:
            return None
        self._uses.count(name.position)
        return self._common[name.name]()

    def _with_query(self, table: ast.CommonTable, terms: ast.SetOperation | None) -> plan.QueryNode:
        """The plan for a use of a common table. See `recursive_terms` for `terms`."""
        if terms is None:
            node = self.query(table.query)
        else:
            node = self.after_with(table.query.common_tables, table.query)._recursion(table, terms)
        renamed = tuple(
            column.called(column.name.removeprefix(HIDDEN), table.name)
            for column in called(node.columns, table.name, table.columns)
        )
        return plan.Project(node, tuple(map(ColumnValue, renamed)), renamed)

    def _recursion(self, table: ast.CommonTable, terms: ast.SetOperation) -> plan.QueryNode:
        """A query that refers to itself: `first UNION [ALL] following`."""
        if table.search or table.cycle:
            own_columns = called(self._operand(terms.operands[0]).columns, table.name, table.columns)
            terms = search_cycle.with_tracks(table, terms, [column.name for column in own_columns])
        first, following = terms.operands
        start = settled(self._operand(first), self._parameters, self._ids)
        last = recursion.LastRows(
            called(start.columns, table.name, table.columns), self._ids.column("last", RECORD, nullable=False)
        )
        inner = self._beside(self._outer)
        inner._common = {**self._common, table.name: partial(last.rows, self._ids)}
        found = inner._operand(following)
        return recursion.recursion(table, terms, start, found, last.last, self._parameters, self._ids)

    # --- views --------------------------------------------------------------------------------------------------------

    def _named_query(
        self, name: ast.TableName, locking: Sequence[ast.Locking] = ()
    ) -> tuple[plan.QueryNode, bool] | None:
        """The plan of the common table or the view with this name, if there is one, and whether it is a view."""
        common_table = self._common_table(name)
        if common_table is not None:
            return common_table, False
        view = self._tables.view(name)
        if view is None:
            return None
        self._tables.need(SELECT, view, ANY_COLUMN)
        if locking:
            self._tables.need(UPDATE, view, ANY_COLUMN)
        return self.view(view, name, locking), True

    def view(self, view: View, name: ast.TableName, locking: Sequence[ast.Locking] = ()) -> plan.QueryNode:
        """The plan of a view's query. `name` is where it is used."""
        self._uses.count(name.position)

        def planned(query: ast.Query) -> plan.QueryNode:
            planner = QueryPlanner(self._tables.in_view(view, query), ParameterTypes({}), self._ids, uses=self._uses)
            return planner.query(with_clauses(query, locking))

        node = bound(view.query, planned, view)
        if len(node.columns) != len(view.columns):  # only in an older text
            raise InvalidColumnReferenceError(
                f'view "{view.name}" expands a row whose columns have changed', hint="Drop it and create it again."
            )
        columns = tuple(
            column.called(known.name, view.name) for column, known in zip(node.columns, view.columns, strict=True)
        )
        return plan.Project(plan.Barrier(node) if view.is_barrier else node, tuple(map(ColumnValue, columns)), columns)

    # --- SELECT -------------------------------------------------------------------------------------------------------

    def _select(self, select: ast.Select, query: ast.Query, for_exists: bool) -> plan.QueryNode:
        self._tables.may_name_ctid |= query.with_keys
        rows = self.rows(select.sources, locking=query.locking)
        node, scope = rows.node, rows.scope
        locked = locked_rows(query, scope, self._tables) if query.locking else ()
        node, locks = without_passed_locks(node) if query.locking else (node, [])
        node, locks = free_rows(node, locked), [*locks, *(each.lock() for each in locked)]
        if select.where is not None:
            node = self.filtered(node, scope, select.where)
        scope = scope.with_nulls() if select.grouping_sets else scope
        # All other clauses are bound before the aggregation is planned, because each of them can contain aggregates.
        binder = self.binder(scope, None)
        binder.allow_windows(select.windows)
        outputs = [output for item in select.items for output in outputs_of(item, scope, binder)]
        outputs = with_own_keys(select, outputs, scope)
        width = len(outputs)
        outputs += key_outputs(locks)
        pending = binder.take_pending(remember=True)
        group_binder = self.binder(scope, "GROUP BY").with_results_of(binder)
        items = group_items(select, outputs, scope, group_binder)
        group_keys = tuple(named := dict(zip(items, select.group_by, strict=True)))
        for key, item in named.items():
            check_group_item(key, item.position, pending, binder)
        sets = grouping_sets(select, items, group_keys)
        pending += group_binder.take_pending()
        having = None
        if select.having is not None:
            binder.allows_windows = False
            with binder.results_apart({part for key in group_keys for part in walk(key)}):
                having = binder.row_filter(select.having, "HAVING")
            binder.allows_windows = True
        keys = self._sort_keys(query.order_by, outputs[:width], binder)
        distinct_on = [ordered_by(item, outputs, binder, "DISTINCT ON") for item in select.distinct_on]
        pending += binder.take_pending()
        binder.allows_windows = False
        binder.windows = None  # They refer to the binder, and such a cycle would wait for a full collection.

        chosen = Selection(outputs, keys, distinct_on, pending)
        used = chosen.expressions()
        calls = aggregate_calls(used if having is None else [*used, having])
        calls = tuple(dict.fromkeys((*calls, *aggregate_calls(binder.outer_calls))))
        if calls:
            refuse_functions(query, "aggregate")
            if self._common:
                recursion.refuse_aggregates_of_round(rows.node, scope, select)
        is_grouped = bool(calls or items or sets) or having is not None
        if query.with_keys:
            cursor_keys = keys_for_cursor(Scope() if is_grouped or select.distinct or query.locking else scope, locks)
            chosen = replace(chosen, outputs=[*outputs[:width], cursor_keys, *outputs[width:]])
        filtered = node
        if is_grouped:
            group_keys, sets = with_determined(group_keys, sets, scope, binder)
            needed, rest = parted(pending, columns_of(chain(group_keys, *map(children, calls))))
            binder.bare_columns += group_binder.bare_columns
            grouping = Grouping(group_keys, calls, self._ids, binder, needed, sets)
            node = grouping.node(with_subqueries(node, needed))
            needed, rest = parted(rest, columns_of([] if having is None else [having]))
            chosen = replace(chosen, pending=rest).changed(grouping.of_group, grouping.of_subquery)
            chosen = replace(chosen, pending=[*grouping.take_repeated(), *chosen.pending])
            if having is not None:
                needed, having = list(map(grouping.of_subquery, needed)), grouping.of_group(having)
                node = plan.Filter(with_subqueries(node, [*grouping.take_repeated(), *needed]), having)
        elif binder.groupings:
            raise wrong_grouping(min(binder.groupings.values()))
        whole = with_locks(self._selected(*self._windowed(node, chosen, query), select, query, locks), locks, query)
        if for_exists and not (calls or sets or having or locks) and _keeps_existence(chosen, query):
            return plan.Project(self._limited(filtered, query, ()), (), ())  # `whole` has shown that it is valid.
        return whole

    def filtered(self, node: plan.QueryNode, scope: Scope, where: ast.Expression) -> plan.QueryNode:
        """The rows that pass a WHERE."""
        binder = self.binder(scope, "WHERE")
        condition = binder.row_filter(where, "WHERE")
        return plan.Filter(with_subqueries(node, binder.take_pending()), condition)

    def _windowed(self, node: plan.QueryNode, chosen: Selection, query: ast.Query) -> tuple[plan.QueryNode, Selection]:
        """The node with columns for the window functions, and the expressions with these columns."""
        calls = window_calls(chosen.expressions())
        if not calls:
            return node, chosen
        refuse_functions(query, "window")
        needed, rest = parted(chosen.pending, columns_of(calls))
        node, with_results = windowed(with_subqueries(node, needed), calls, self._ids)
        return node, replace(chosen, pending=rest).changed(
            with_results, lambda subquery: subquery.with_operands(with_results)
        )

    def _selected(
        self, node: plan.QueryNode, chosen: Selection, select: ast.Select, query: ast.Query, locks: Sequence[Call]
    ) -> plan.QueryNode:
        """ORDER BY, DISTINCT, LIMIT and the select list.

        Sub-queries that only the select list uses run after the LIMIT, for fewer rows. Functions that return rows are
        called first, or after a sorted DISTINCT ON or a volatile sort key that does not use them.
        """
        outputs, keys, distinct_on, pending = chosen.outputs, chosen.keys, chosen.distinct_on, chosen.pending
        returning_rows = {subquery.column for subquery in pending if isinstance(subquery.question, EachRow)}
        if select.distinct and not distinct_on:
            needed, pending = parted(pending, returning_rows)
            return self._distinct(with_subqueries(node, [*needed, *pending]), outputs, keys, query)
        if distinct_on:
            _check_order(distinct_on, keys, query)
        ordering = [*(without_order(key.value) for key in keys), *distinct_on]
        deciding = parted(pending, columns_of(ordering))[0] if pending else []
        volatile = list(filter(is_volatile, ordering))
        sorts_first = keys and (distinct_on or volatile or any(plan_is_volatile(each.subquery) for each in deciding))
        if not sorts_first or any(each.column in returning_rows for each in deciding):
            needed, pending = parted(pending, returning_rows)
            node = with_subqueries(node, needed)
        if volatile:
            needed, pending = parted(pending, columns_of(volatile))
            node, chosen = computed_once(with_subqueries(node, needed), chosen, volatile, self._ids)
            outputs, keys, distinct_on = chosen.outputs, chosen.keys, chosen.distinct_on
        if keys:
            needed, pending = parted(pending, columns_of(key.value for key in keys))
            node = plan.Sort(with_subqueries(node, needed), keys)
        if distinct_on:
            needed, pending = parted(pending, columns_of(distinct_on))
            node = plan.FirstOfEach(with_subqueries(node, needed), tuple(distinct_on))
        needed, pending = parted(pending, returning_rows)
        node = with_subqueries(node, needed)
        if query.offset is not None:
            effects = {each.column for each in pending if plan_is_volatile(each.subquery)}
            values = [
                each.value for each in outputs if not may_run_ahead(each.value) or effects & columns_in(each.value)
            ]
            needed, pending = parted(pending, effects | columns_of(values))
            node, chosen = computed_once(with_subqueries(node, needed), chosen, values, self._ids)
        page = self._limited(node, query, keys, page_locks(locks))
        return self._projected(with_subqueries(page, pending), chosen.outputs)

    def _distinct(
        self, node: plan.QueryNode, outputs: Sequence[Output], keys: Sequence[plan.SortKey], query: ast.Query
    ) -> plan.QueryNode:
        """SELECT DISTINCT. It is sorted after the duplicates are removed, so ORDER BY can use only selected values."""
        for output in outputs:
            check_decided(output.value, "string hashing")
        computed = self._projected(node, outputs)
        columns = dict(reversed(list(zip(computed.values, computed.columns, strict=True))))
        sorted_keys: list[plan.SortKey] = []
        for key, item in zip(keys, query.order_by, strict=True):
            if (value := without_order(key.value)) not in columns:
                raise InvalidColumnReferenceError(
                    "for SELECT DISTINCT, ORDER BY expressions must appear in select list", position=item.position
                )
            sorted_keys.append(by_column(key, columns[value]))
        distinct = plan.Distinct(computed)
        ordered = plan.Sort(distinct, tuple(sorted_keys)) if sorted_keys else distinct
        return self._limited(ordered, query, sorted_keys)

    # --- FROM and VALUES ----------------------------------------------------------------------------------------------

    def rows(self, references: Sequence[ast.TableReference], *, locking: Sequence[ast.Locking] = ()) -> Rows:
        """The rows of FROM. Raises an `SqlError` if it is invalid."""
        planner = FromPlanner(
            self._tables,
            self._ids,
            self._named_query,
            self.query,
            self._subquery,
            self.binder,
            locking=locking,
        )
        return planner.rows(references)

    def _values(self, values: ast.Values) -> plan.QueryNode:
        binder = self.binder(Scope(), "VALUES")
        values = binder.spread(values)
        if len({len(row) for row in values.rows}) > 1:
            raise SqlSyntaxError("VALUES lists must all be the same length", position=values.position)
        for node in (node for row in values.rows for node in row):
            if isinstance(node, ast.Default):
                raise SqlSyntaxError("DEFAULT is not allowed in this context", position=node.position)
        pending: list[list[Pending]] = [[] for _ in values.rows]
        columns: dict[int, PlanColumn] = {}

        def bind(at: int, nodes: Sequence[ast.Expression | ast.Default]) -> list[Expression]:
            cells: list[Expression] = []
            for row, node in enumerate(nodes):
                if not isinstance(node, ast.Default):
                    cells.append(binder.bind(node))
                    pending[row] += binder.take_pending()
            cells = list(self._calls.agreed(cells))
            common = common_type([cell.type for cell in cells], "VALUES", values.position)
            whole, nullable = as_implicit_type(shared(map(whole_type, cells), common)), any(map(is_nullable, cells))
            columns[at] = self._ids.column(f"column{at + 1}", common, nullable=nullable, declared=whole)
            return [
                self._calls.coerced(cell, common, CastLevel.IMPLICIT, node.position)
                for cell, node in zip(as_alternatives(cells, common), nodes, strict=True)
            ]

        plain = values.is_long and plain_rows.plain_rows(values, bind, self._parameters, self._ids, is_read_whole=False)
        if plain:
            return plan.Project(plain[0], tuple(plain[1]), tuple(columns.values()))
        typed = [bind(at, nodes) for at, nodes in enumerate(zip(*values.rows, strict=True))]
        rows = list(zip(zip(*typed, strict=True), pending, strict=True))
        return value_rows(rows, tuple(columns.values()), self._ids)

    def _operand(self, side: ast.QueryBody | ast.Query) -> plan.QueryNode:
        if isinstance(side, ast.Query):
            return self.open_query(side)
        return self._body(ast.Query(side, (), None, None, (), side.position))

    # --- ORDER BY, LIMIT and the select list --------------------------------------------------------------------------

    def _sort_keys(
        self, items: Iterable[ast.OrderItem], outputs: Sequence[Output], binder: Binder
    ) -> tuple[plan.SortKey, ...]:
        return tuple(sort_key(ordered_by(item.expression, outputs, binder), item) for item in items)

    def _limited(
        self, node: plan.QueryNode, query: ast.Query, keys: Sequence[plan.SortKey], locks: Sequence[Call] = ()
    ) -> plan.QueryNode:
        """The node with LIMIT and OFFSET. `keys` are the ORDER BY keys, for WITH TIES."""
        if query.limit is None and query.offset is None:
            return node
        pending: list[Pending] = []
        parts: list[Expression | None] = []
        for part, word in ((query.limit, "LIMIT"), (query.offset, "OFFSET")):
            binder = self.binder(Scope(), word)
            parts.append(None if part is None else binder.of_type(part, BIGINT, word, CastLevel.ASSIGNMENT))
            pending += binder.take_pending()
        ties = [key.value for key in keys] if query.with_ties else []
        return limited(node, parts[0], parts[1], pending, ties, self._ids, locks)

    def _projected(self, node: plan.QueryNode, outputs: Sequence[Output]) -> plan.Project:
        columns = tuple(output.column(self._ids) for output in outputs)
        return plan.Project(node, tuple(output.value for output in outputs), columns)


def _keeps_existence(chosen: Selection, query: ast.Query) -> bool:
    """Whether a query without aggregates has a row exactly if its FROM, WHERE and LIMIT leave one."""
    is_plain_limit = not any(isinstance(part, (ast.Query, ast.FunctionCall)) for part in ast.walk(query.limit))
    returns_sets = any(isinstance(each.question, EachRow) for each in chosen.pending)
    is_cut = query.offset is not None or query.with_ties or not is_plain_limit
    return not (is_cut or returns_sets or window_calls(chosen.expressions()))


def _check_order(distinct_on: Sequence[Expression], keys: Sequence[plan.SortKey], query: ast.Query) -> None:
    """With DISTINCT ON, ORDER BY must begin with the same expressions."""
    wanted = set(distinct_on)
    for key, item in zip(keys, query.order_by, strict=True):
        if not wanted:
            return
        if (value := without_order(key.value)) not in distinct_on:
            raise InvalidColumnReferenceError(
                "SELECT DISTINCT ON expressions must match initial ORDER BY expressions", position=item.position
            )
        wanted.discard(value)
