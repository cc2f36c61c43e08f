"""EXPLAIN: prints a physical plan as a tree, in the words of PostgreSQL.

    Hash Join                                   a node
      Hash Cond: (t.id = u.t_id)                its details
      ->  Seq Scan on t                         its inputs
            Filter: (a = 10)
      ->  Seq Scan on u

A filter is a detail of the node below it. Only VERBOSE shows projections, prefilters, the decoded columns, and the
nodes that just hand rows on in another way.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import assert_never

from mynode.base.frozen import Frozen
from mynode.sql import plan
from mynode.sql.physical import nodes as physical
from mynode.sql.physical import statements
from mynode.sql.physical.explain_formats import written
from mynode.sql.physical.explain_scans import shown_scan
from mynode.sql.physical.explain_schema import schema_change
from mynode.sql.physical.nodes import RowNode, VectorNode
from mynode.sql.physical.shown import Shown
from mynode.sql.plan.estimates import Estimate
from mynode.sql.plan.expression_text import describe, describe_list, describe_sort_key
from mynode.sql.plan.expressions import Call, ColumnValue, Constant, Expression
from mynode.sql.runtime.measures import Document, Measure
from mynode.sql.syntax.ast import ExplainOptions
from mynode.values.types import Row

type Explained = (
    statements.DataStatement
    | statements.CreateTableAs
    | plan.CatalogChange
    | plan.ChangeObjects
    | plan.AlterTable
    | plan.Truncate
)


class Summary(Frozen):
    """What ANALYZE says about the whole statement. `read` is the size of what COMMIT must validate."""

    read: str
    seconds: float


class Explanation(Frozen):
    """Prints plans with these options and figures.

    Attributes:
        estimates: by the `id()` of logical nodes. COSTS OFF has none.
        measures: by the `id()` of physical nodes and statements. Only ANALYZE has them.
    """

    options: ExplainOptions
    estimates: Mapping[int, Estimate]
    measures: Mapping[int, Measure] | None = None

    def rows(self, statement: Explained, summary: Summary | None = None) -> list[Row]:
        """The result of EXPLAIN: lines of text, or one document."""
        shown = self._statement(statement)
        if self.options.without_summary:
            summary = None
        if self.options.format is not None:
            document: dict[str, str | float | Document] = {"Plan": shown.document()}
            if summary is not None:
                document |= {"Read Set": summary.read, "Execution Time": round(summary.seconds * 1000, 3)}
            return [(written(document, self.options.format),)]
        lines = shown.lines()
        if summary is not None:
            lines += [f"Read Set: {summary.read}", f"Execution Time: {summary.seconds * 1000:.3f} ms"]
        return [(line,) for line in lines]

    def _statement(self, node: Explained) -> Shown:
        match node:
            case statements.Select():
                return self._node(node.input)
            case statements.WithChanges(origin, changes, statement):
                named = zip(origin.changes, changes, strict=True)
                common = (replace(self._statement(each), label=f"CTE {own.name}") for own, each in named)
                main = self._statement(statement)
                return replace(main, inputs=(*common, *main.inputs))
            case statements.ModifyTable(origin=change):
                operation, table = type(change).__name__, change.table.name
                per_row = (self._node(query, label) for label, query in node.queries.values())
                facts = {"Node Type": "ModifyTable", "Operation": operation, "Relation Name": table}
                shown = Shown(f"{operation} on {table}", inputs=(self._node(node.input), *per_row), facts=facts)
            case statements.CreateTableAs(create, source):
                rows = self._statement(source) if isinstance(source, statements.WithChanges) else self._node(source)
                shown = replace(schema_change(create), inputs=(rows,) if create.with_data else ())
            case _:
                shown = schema_change(node)
        if below := [each.estimate for each in shown.inputs if each.estimate is not None]:
            cost = round(sum(each.cost for each in below), 2)
            shown = replace(shown, estimate=Estimate(below[0].first_cost, cost, 0, 0))
        return self._measured(shown, node)

    def _node(self, node: RowNode | VectorNode, label: str | None = None) -> Shown:
        shown = self._measured(self._described(node), node)
        return replace(shown, estimate=self.estimates.get(id(node.origin), shown.estimate), label=label)

    def _measured(self, shown: Shown, node: object) -> Shown:
        if self.measures is None:
            return shown
        if (measure := self.measures.get(id(node))) is None:
            return replace(shown, analyzed=True)
        measure = replace(measure, is_timed=not self.options.without_timing)
        counts = Counter({**shown.counts, **measure.notes})
        return replace(shown, analyzed=True, measure=measure, counts=counts)

    def _over(self, node: physical.Node, title: str, details: Iterable[str] = ()) -> Shown:
        """A node with all its inputs below it."""
        return Shown(title, tuple(details), tuple(map(self._node, physical.inputs(node))))

    def _if_verbose(self, node: physical.Node, title: str) -> Shown:
        return self._over(node, title) if self.options.verbose else self._node(physical.inputs(node)[0])

    def _described(self, node: RowNode | VectorNode) -> Shown:
        match node:
            case physical.Scan() | physical.VectorScan():
                return self._scan(node)
            case physical.Append() | physical.VectorAppend():
                return self._append(node)
            case physical.Values(rows=rows):
                return Shown("Result" if rows == ((),) else f"Values: {len(rows)} row{'s' * (len(rows) != 1)}")
            case physical.CopiedRows():
                return Shown("Result")
            case physical.FunctionScan():
                return Shown(_function_scan(node))
            case physical.CatalogScan(name=name, key=(ordinal, value)):
                condition = f"Index Cond: ({node.columns[ordinal].name} = {describe(value)})"
                return Shown(f"Catalog Lookup on {name}", (condition,))
            case physical.CatalogScan():
                return Shown(f"Catalog Scan on {node.name}")
            case physical.WithScan():
                return Shown(f"CTE Scan on {node.name}")
            case physical.Compute():
                return self._computed(node, node.condition, node.values)
            case physical.HashedSubplan():
                conditions = [_equalities(node.keys, describe)] if node.keys else []
                details = (*conditions, *_said("Filter", node.rest))
                return self._over(node, "Hash Lookup" if node.keys else "Kept Rows", details)
            case physical.Sort() | physical.VectorSort():
                shown = self._over(node, "Top-N Sort" if node.first else "Sort", (_sort_keys(node.keys),))
                return replace(shown, on_vectors=isinstance(node, physical.VectorSort))
            case physical.Limit():
                return self._over(node, "Limit", _counts(node.counts))
            case physical.TiedLimit():
                ties = f"{'Different Values' if node.is_dense else 'Ties'}: {describe_list(node.keys)}"
                return self._over(node, "Limit", (*_counts(node.counts), ties))
            case physical.Aggregate():
                return self._aggregate(node, node.more_keys)
            case physical.Window() | physical.VectorWindow():
                shown = self._over(node, "WindowAgg", (f"Output: {describe_list(node.calls)}",))
                return replace(shown, on_vectors=isinstance(node, physical.VectorWindow))
            case physical.Distinct(keys=None):
                return self._over(node, "Distinct")
            case physical.Distinct():
                return self._over(node, "First of Each", (f"Key: {describe_list(node.keys or ())}",))
            case physical.Barrier() | physical.VectorBarrier():
                shown = self._over(node, "Subquery Scan", (f"One-Time Filter: {describe(it)}" for it in node.guards))
                return replace(shown, on_vectors=isinstance(node, physical.VectorBarrier))
            case physical.SetOperation(order=order) if order:
                return Shown("Merge Append", (_sort_keys(order),), tuple(map(self._node, _sides(node))))
            case physical.SetOperation() | physical.VectorSetOperation():
                sides = tuple(map(self._node, _sides(node)))
                return Shown(node.operator.value, (), sides, on_vectors=isinstance(node, physical.VectorSetOperation))
            case physical.Adaptive(budget=budget):
                spent = f"{budget} runs" if isinstance(budget, int) else f"{budget.rows} rows"
                shown = self._over(node, "Adaptive", (f"Budget: {spent}",))
                return replace(shown, inputs=(*shown.inputs, self._node(node.fallback())))
            case physical.Recursion():
                return self._over(node, "Recursive Union")
            case physical.Materialize():
                return self._over(node, "Materialize")
            case physical.With() | physical.InitPlan():
                return self._with_init_plans(node)
            case physical.Apply():
                below, label = self._node(node.input), node.columns[-1].source
                label = f"{label} for {describe_list(node.keys)}" if node.is_flat else label
                label = label if node.guard is None else f"{label} if {describe(node.guard)}"
                return replace(below, inputs=(*below.inputs, self._node(node.subquery, label)))
            case physical.HashJoin():
                shown = self._hash_join(node, node.kind, node.keys, node.condition)
                return replace(shown, details=(*shown.details, *self._computations(node.filter, node.values)))
            case physical.NestedLoop():
                return self._nested_loop(node, node.kind, node.hashed)
            case physical.AtOnce() | physical.BeforeStatement() | physical.AmongChanges() | physical.VectorRename():
                return self._node(node.input)
            case physical.OneByOne():
                return self._if_verbose(node, "One by One")
            case physical.Gather() | physical.Numbered():
                return self._if_verbose(node, "Spool")
            case physical.ToRows():
                return self._over(node, "To Rows")
            case physical.ToVectors():
                return self._over(node, "To Vectors")
            case physical.VectorIndexScan():
                return self._or_scan(self._node(node.lookups), node.table)
            case physical.VectorFilter():
                return self._computed(node, node.condition, None)
            case physical.VectorProject():
                return self._computed(node, None, list(node.values.values()))
            case physical.VectorOffset():
                return replace(self._over(node, "Limit", _counts((None, node.offset))), on_vectors=True)
            case physical.VectorOrder():
                return replace(self._over(node, "Sort", (_sort_keys(node.keys),)), on_vectors=True)
            case physical.VectorAggregate():
                return replace(self._aggregate(node, ()), on_vectors=True)
            case physical.VectorHashJoin(matching=matching):
                return replace(self._hash_join(node, matching.kind, matching.keys, matching.condition), on_vectors=True)
            case physical.VectorNestedLoop(hashed=hashed):
                return replace(self._nested_loop(node, hashed.matching.kind, lambda: hashed), on_vectors=True)
        assert_never(node)

    def _scan(self, node: physical.Scan | physical.VectorScan) -> Shown:
        shown = replace(shown_scan(node), on_vectors=isinstance(node, physical.VectorScan))
        if isinstance(node, physical.Scan) and node.prefilter and node.prefilter.on_vectors:
            test = node.prefilter.on_vectors.prefilter
            shown = replace(
                shown, details=(*shown.details, *_said("Vector Prefilter", test.condition if test else None))
            )
        if not self.options.verbose:
            return shown
        names = [column.name for column in node.table_columns]
        members = [each.column.name for each in node.members] if isinstance(node, physical.VectorScan) else []
        details = [f"Decoded: {', '.join([names[at] for at in sorted(node.decoded)] + members) or 'nothing'}"]
        if isinstance(node, physical.VectorScan):
            details += _said("Prefilter", node.prefilter.condition if node.prefilter else None)
        else:
            details += [f"Passed Through: {', '.join(names[at] for at in sorted(node.passed))}"] if node.passed else []
            for ordinal, values in node.prefilter.values if node.prefilter else ():
                details.append(f"Prefilter: ({names[ordinal]} contains {' or '.join(map(describe, values))})")
            details += _said("Prefilter", node.prefilter.before_locks if node.prefilter else None)
        return replace(shown, details=(*shown.details, *details))

    def _append(self, node: physical.Append | physical.VectorAppend) -> Shown:
        below = tuple(self._node(node.plan_of(each)) for each in node.partitions.plans())
        title = f"{'Merge ' * (isinstance(node, physical.Append) and node.is_ordered)}Append on {node.table.name}"
        return Shown(title, inputs=below, on_vectors=isinstance(node, physical.VectorAppend))

    def _computed(
        self,
        node: physical.Compute | physical.VectorFilter | physical.VectorProject,
        condition: Expression | None,
        values: Sequence[Expression] | None,
    ) -> Shown:
        below = self._node(node.input)
        counts = below.counts.copy()
        if condition is not None and below.measure and (own := (self.measures or {}).get(id(node))):
            counts["Rows Removed by Filter"] += below.measure.rows - own.rows
        return replace(below, details=(*below.details, *self._computations(condition, values)), counts=counts)

    def _computations(self, condition: Expression | None, values: Sequence[Expression] | None) -> list[str]:
        projection = [f"Projection: {describe_list(values)}"] if values and self.options.verbose else []
        return [*_said("Filter", condition), *projection]

    def _aggregate(
        self, node: physical.Aggregate | physical.VectorAggregate, more_keys: Sequence[Sequence[Expression]]
    ) -> Shown:
        grouping = node.grouping
        if isinstance(node.origin, plan.Distinct):
            return self._over(node, "Distinct")
        if more_keys:
            details = [f"Group Key: {_grouping_set(keys)}" for keys in (grouping.keys, *more_keys)]
        else:
            details = [f"Group Key: {describe_list(grouping.keys)}"] if grouping.keys else []
        details += [f"Output: {describe_list(grouping.aggregates)}"] if grouping.aggregates else []
        method = "Sorted " if isinstance(grouping, physical.SortedGrouping) else "Hash " if grouping.keys else ""
        return self._over(node, f"{method}Aggregate", details)

    def _hash_join(
        self, node: physical.Node, kind: plan.JoinKind, keys: physical.KeyPairs, condition: Expression | None
    ) -> Shown:
        details = [_equalities(keys, _named)] if keys else []
        title = f"Hash{kind.value} Join" if keys else _loop_title(kind)
        return self._over(node, title, (*details, *_said("Join Filter", condition)))

    def _nested_loop(
        self, node: physical.Node, kind: plan.JoinKind, hashed: physical.Later[physical.HashInstead | None]
    ) -> Shown:
        shown = self._over(node, _loop_title(kind))
        instead = hashed() if self.measures is not None or self.options.verbose else None
        return shown if instead is None else self._or_scan(shown, instead.table)

    def _or_scan(self, shown: Shown, table: physical.ScanInstead) -> Shown:
        """With the scan that can replace the look-ups, if it has done so or the output is VERBOSE."""
        if not (self.options.verbose or id(table.rows) in (self.measures or ())):
            return shown
        return replace(shown, inputs=(*shown.inputs, self._node(table.rows, "Instead of Lookups")))

    def _with_init_plans(self, node: RowNode) -> Shown:
        subqueries: list[Shown] = []
        while isinstance(node, (physical.InitPlan, physical.With)):
            if isinstance(node, physical.With):
                subqueries.append(self._node(node.query, f"CTE {node.name}"))
            else:
                subqueries += self._node(node.result).inputs
            node = node.input
        below = self._node(node)
        return replace(below, inputs=(*below.inputs, *subqueries))


def _said(word: str, value: Expression | None) -> list[str]:
    return [] if value is None else [f"{word}: {describe(value)}"]


def _counts(counts: physical.Counts) -> list[str]:
    return [*_said("Limit", counts[0]), *_said("Offset", counts[1])]


def _loop_title(kind: plan.JoinKind) -> str:
    return "Nested Loop" if kind is plan.JoinKind.INNER else f"Nested Loop{kind.value} Join"


def _equalities(keys: physical.KeyPairs, text_of: Callable[[Expression], str]) -> str:
    return f"Hash Cond: ({' AND '.join(f'{text_of(left)} = {text_of(right)}' for left, right in keys)})"


def _function_scan(node: physical.FunctionScan) -> str:
    if node.functions[0].name == plan.DOMAIN_ROWS:
        return "Domain Scan"
    match node.origin:
        case plan.FunctionRows(count=int(count)):
            return f"Values: {count} rows"
    if node.functions[0].name == plan.RETURNED_ROWS:
        return f"CTE Scan on {node.columns[0].source}"
    if node.functions[0].name == plan.LAST_ROWS:
        return f"WorkTable Scan on {node.columns[0].source}"
    return f"Function Scan on {describe_list(tuple(map(Call, node.functions, node.arguments)))}"


def _sides(node: physical.SetOperation | physical.VectorSetOperation) -> Iterator[RowNode | VectorNode]:
    """The inputs of a chain of UNIONs or INTERSECTs, which are printed as inputs of one node."""
    for side in (node.left, node.right):
        own = side.input if isinstance(side, physical.VectorRename) else side
        if isinstance(own, type(node)) and own.operator is node.operator is not plan.SetOperator.EXCEPT:
            yield from _sides(own)
        else:
            yield side


def _sort_keys(keys: Sequence[plan.SortKey]) -> str:
    return f"Sort Key: {', '.join(map(describe_sort_key, keys))}"


def _grouping_set(keys: Sequence[Expression]) -> str:
    """The keys of a grouping set, without the NULL placeholders and the set's number."""
    return describe_list([key for key in keys[:-1] if key != Constant(None, key.type)]) or "()"


def _named(expression: Expression) -> str:
    """A column with the name of its table; any other expression unchanged."""
    if isinstance(expression, ColumnValue) and expression.column.source is not None:
        return f"{expression.column.source}.{expression.column.name}"
    return describe(expression)
