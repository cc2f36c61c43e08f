"""EXPLAIN: prints a plan as a tree, in the words of PostgreSQL. Projections are not shown.

Hash Join                                   a node
  Hash Cond: (t.id = u.t_id)                its details
  ->  Seq Scan on t                         its inputs
        Filter: (a = 10)
  ->  Seq Scan on u
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Final, assert_never

from mynode.base.frozen import Frozen
from mynode.relation.names import name_of
from mynode.relation.schema import Table, View
from mynode.sql import plan
from mynode.sql.plan.explain_formats import Document, written
from mynode.sql.plan.expression_text import describe, describe_list, describe_sort_key
from mynode.sql.plan.expressions import Call, ColumnValue, Constant, Expression, PlanColumn
from mynode.sql.plan.parts import looked_up
from mynode.values.types import Row

_VARYING_WIDTH: Final = 32
"""The size assumed for values of varying length, as in PostgreSQL."""
_MOST: Final = 1e100
"""Greater estimates are shown as this number, because JSON has no infinity."""


@dataclass(slots=True)
class Measure:
    """What one operator did in an execution.

    Attributes:
        rows: the rows returned by all runs.
        loops: how often it ran.
        seconds: the time of all runs together, including the operators below.
        is_timed: whether to show the time.
        saved_lookups: for a join, the left rows whose partners a scan has found instead of its right side.
    """

    rows: int = 0
    loops: int = 0
    seconds: float = 0.0
    is_timed: bool = True
    saved_lookups: int = 0

    def __str__(self) -> str:
        time = f"time={self.seconds * 1000:.3f} " if self.is_timed else ""
        return f"(actual {time}rows={self.rows} loops={self.loops})"

    def facts(self) -> Document:
        """The measurements for the JSON, XML and YAML formats."""
        time = {"Actual Total Time": round(self.seconds * 1000, 3)} if self.is_timed else {}
        return {**time, "Actual Rows": self.rows, "Actual Loops": self.loops}


class Summary(Frozen):
    """What ANALYZE says about the whole statement. `read` is the size of what COMMIT must validate."""

    read: str
    seconds: float


class Estimate(Frozen):
    """What the optimizer expects of one run of a node. Costs are in µs, and include the nodes below.

    Attributes:
        first_cost: the cost until the first row.
        width: the size of a row in bytes.
    """

    first_cost: float
    cost: float
    rows: int
    width: int

    @classmethod
    def of(cls, first_cost: float, cost: float, rows: float, columns: Sequence[PlanColumn]) -> Estimate:
        """The estimate as it is shown."""
        width = sum(column.type.length if column.type.length > 0 else _VARYING_WIDTH for column in columns)
        first_cost, cost, rows = (min(_MOST, figure) for figure in (first_cost, cost, rows))
        return cls(round(first_cost, 2), round(cost, 2), round(max(rows, 1)) if rows else 0, width)

    def __str__(self) -> str:
        return f"(cost={self.first_cost:.2f}..{self.cost:.2f} rows={self.rows} width={self.width})"

    def facts(self) -> Document:
        """The estimate for the JSON, XML and YAML formats."""
        costs = {"Startup Cost": float(self.first_cost), "Total Cost": float(self.cost)}
        return {**costs, "Plan Rows": self.rows, "Plan Width": self.width}


class Measures(Frozen):
    """The figures of plan nodes, by their `id()`. Only ANALYZE has `actual` ones, and COSTS OFF has no `estimated`."""

    estimated: Mapping[int, Estimate]
    actual: Mapping[int, Measure] | None = None


@dataclass(frozen=True, slots=True)
class _Shown:
    """A node as it is printed.

    Attributes:
        facts: the title's content for JSON, XML and YAML; empty if the whole title is the type of the node.
        label: the name of a sub-query, such as `SubPlan 1`.
        analyzed: whether to print measurements.
        measure: covers the node including a filter and a projection above it; None if it did not run.
        examined: covers the node without its filter; None if it has no filter.
    """

    title: str
    details: tuple[str, ...] = ()
    inputs: tuple[_Shown, ...] = ()
    label: str | None = None
    analyzed: bool = False
    measure: Measure | None = None
    examined: Measure | None = None
    estimate: Estimate | None = None
    facts: Document = field(default_factory=dict)

    def lines(self) -> list[str]:
        """The node and all nodes below it."""
        measured = "" if not self.analyzed else " (never executed)" if self.measure is None else f" {self.measure}"
        estimated = "" if self.estimate is None else f"  {self.estimate}"
        lines = [self.title + estimated + measured, *(f"  {detail}" for detail in self.details)]
        if self.measure is not None and self.examined is not None:
            lines.append(f"  Rows Removed by Filter: {self.examined.rows - self.measure.rows}")
        for shown in self.inputs:
            first, *rest = shown.lines()
            lines += [] if shown.label is None else [f"  {shown.label}"]
            lines += [f"  ->  {first}", *(f"      {line}" for line in rest)]
        return lines

    def document(self) -> Document:
        """The node and all nodes below it, for the JSON, XML and YAML formats."""
        found: dict[str, str | int | float | Document | list[Document]] = {"Node Type": self.title, **self.facts}
        if self.label is not None:
            found["Subplan Name"] = self.label
        if self.estimate is not None:
            found |= self.estimate.facts()
        for detail in self.details:
            name, _, value = detail.partition(": ")
            found[name] = f"{found[name]}, {value}" if name in found else value
        if self.analyzed:
            found |= (self.measure or Measure(is_timed=False)).facts()
        if self.measure is not None and self.examined is not None:
            found["Rows Removed by Filter"] = self.examined.rows - self.measure.rows
        if self.inputs:
            found["Plans"] = [shown.document() for shown in self.inputs]
        return found


def explain(node: plan.Explain, measures: Measures, summary: Summary | None = None) -> list[Row]:
    """The rows of EXPLAIN: lines of text, or one document. ANALYZE adds measurements and a summary."""
    options = node.options
    if measures.actual is not None and options.without_timing:
        untimed = {key: replace(measure, is_timed=False) for key, measure in measures.actual.items()}
        measures = replace(measures, actual=untimed)
    shown = _statement(node.plan, measures)
    if options.without_summary:
        summary = None
    if options.format is not None:
        document: dict[str, str | float | Document] = {"Plan": shown.document()}
        if summary is not None:
            document |= {"Read Set": summary.read, "Execution Time": round(summary.seconds * 1000, 3)}
        return [(written(document, options.format),)]
    lines = shown.lines()
    if summary is not None:
        lines += [f"Read Set: {summary.read}", f"Execution Time: {summary.seconds * 1000:.3f} ms"]
    return [(line,) for line in lines]


def _statement(node: plan.DataPlan | plan.SchemaPlan, measures: Measures) -> _Shown:
    match node:
        case plan.Select():
            return _shown(node.input, measures)
        case plan.WithChanges(changes, statement):
            below = tuple(
                replace(_statement(change.change, measures), label=f"CTE {change.name}") for change in changes
            )
            shown = _statement(statement, measures)
            return replace(shown, inputs=(*below, *shown.inputs))
        case plan.Merge(target):
            parts = (part for each in node.clauses for part in (each.condition, each.row) if part is not None)
            below = (
                _shown(node.input, measures),
                *(each for part in parts for each in _labelled("When", part, measures)),
            )
            facts = {"Node Type": "ModifyTable", "Operation": "Merge", "Relation Name": target.name}
            return _measured(_Shown(f"Merge on {target.name}", inputs=below, facts=facts), node, measures)
        case plan.Insert() | plan.Update() | plan.Delete():
            operation, table = type(node).__name__, node.table.name
            below = (_shown(node.input, measures), *_per_row(node, measures))
            facts = {"Node Type": "ModifyTable", "Operation": operation, "Relation Name": table}
            return _measured(_Shown(f"{operation} on {table}", inputs=below, facts=facts), node, measures)
    return _measured(_schema_change(node, measures), node, measures)


def _schema_change(node: plan.SchemaPlan, measures: Measures) -> _Shown:
    """What the statement changes, and which rows it must read or write for this."""
    match node:
        case plan.CreateTable():
            return _Shown(f"Create Table {node.table.name}")
        case plan.CreateTableAs():
            below = (_shown(node.input, measures),) if node.with_data else ()
            return _Shown(f"Create Table {node.table.name}", inputs=below)
        case plan.AlterTable():
            return _Shown(f"Alter Table {name_of(node.key)}", tuple(_alteration(node.alteration)))
        case plan.Truncate():
            return _Shown(f"Truncate {_names(node.tables)}")
        case plan.DropTable():
            return _Shown(f"Drop Table {_names(node.tables)}".rstrip(), tuple(_dropped(node.views)))
        case plan.CreateIndex():
            if node.draft is None:
                return _Shown(f"Create Index on {node.table.name}", ("Skipped: it exists",))
            columns = node.table.columns
            key = [
                (column.expression or columns[column.ordinal].name) + (" DESC" if column.descending else "")
                for column in node.draft.columns
            ]
            return _Shown(f"Create Index {node.draft.name} on {node.table.name}", (f"Key: {', '.join(key)}",))
        case plan.DropIndex():
            return _Shown(f"Drop Index on {', '.join(sorted({name_of(key) for key, _ in node.indexes}))}")
        case plan.CommentOn():
            return _Shown(f"Comment on {node.object.name}")
        case plan.CreateView():
            return _Shown(f"{'Create' if node.replaced is None else 'Replace'} View {node.view.name}")
        case plan.DropView():
            return _Shown(f"Drop View {_names(node.views)}".rstrip())
        case plan.Move():
            return _Shown("Move", tuple(f"Changed: {relation.name}" for relation in node.before))
        case plan.ChangeTypes():
            return _Shown(node.tag.title())
        case plan.CreateSequence():
            return _Shown("Create Sequence")
        case plan.AlterSequence():
            return _Shown(f"Alter Sequence {node.sequence.name}")
        case plan.DropSequence():
            return _Shown(f"Drop Sequence {', '.join(sequence.name for sequence in node.sequences)}".rstrip())
        case plan.CreateSchema():
            return _Shown("Create Schema")
        case plan.RenameSchema():
            return _Shown(f"Rename Schema {node.schema.name}")
        case plan.DropSchema():
            return _Shown(f"Drop Schema {', '.join(node.names)}".rstrip(), tuple(_dropped(node.contents.tables)))
    assert_never(node)


def _alteration(altered: plan.Alteration | None) -> Iterator[str]:
    if altered is None:
        yield "Skipped: it does not exist"
        return
    if altered.rewrite is not None:
        yield "Rewrite: all rows"
    checks = [check.name for check in altered.rules.checks]
    checks += [foreign_key.name for foreign_key in altered.foreign_keys]
    checks += [f"{altered.table.columns[ordinal].name} NOT NULL" for ordinal in altered.not_null]
    if checks:
        yield f"Check of {'the first' if altered.checks_only_new_columns() else 'all'} rows: {', '.join(checks)}"
    if altered.indexes:
        yield f"Index: {', '.join(index.name for index in altered.indexes)}"
    yield from _dropped(altered.dropped_views)


def _dropped(views: Sequence[Table | View]) -> Iterator[str]:
    if views:
        yield f"Dropped with it: {_names(views)}"


def _names(relations: Sequence[Table | View]) -> str:
    return ", ".join(relation.name for relation in relations)


def _per_row(node: plan.Insert | plan.Update | plan.Delete, measures: Measures) -> Iterator[_Shown]:
    """The queries that run for each changed row."""
    if isinstance(node, plan.Insert) and node.on_conflict is not None and node.on_conflict.update is not None:
        yield from _labelled("Do Update", node.on_conflict.update.values, measures)
    if node.returning is not None:
        yield from _labelled("Returning", node.returning.values, measures)


def _labelled(label: str, per_row: plan.PerRow, measures: Measures) -> Iterator[_Shown]:
    if per_row.query is not None:
        yield replace(_shown(per_row.query, measures), label=label)


def _shown(node: plan.QueryNode, measures: Measures) -> _Shown:
    return _measured(_described(node, measures), node, measures)


def _measured(shown: _Shown, node: plan.QueryNode | plan.DataPlan | plan.SchemaPlan, measures: Measures) -> _Shown:
    estimate = measures.estimated.get(id(node))
    below = [each.estimate for each in shown.inputs if each.estimate is not None]
    if estimate is None and below:  # a statement that changes rows, which costs what its queries do
        estimate = Estimate(below[0].first_cost, round(sum(each.cost for each in below), 2), 0, 0)
    shown = replace(shown, estimate=estimate)
    if measures.actual is None:
        return shown
    return replace(shown, analyzed=True, measure=measures.actual.get(id(node), shown.measure))


def _described(node: plan.QueryNode, measures: Measures) -> _Shown:
    match node:
        case plan.ValueRows():
            counted = f"{len(node.rows)} row{'' if len(node.rows) == 1 else 's'}"
            return _Shown("Result" if node.rows == ((),) else f"Values: {counted}")
        case plan.FunctionRows(count=int(count)):
            return _Shown(f"Values: {count} rows")
        case plan.FunctionRows(functions=(function, *_)) if function.name == plan.RETURNED_ROWS:
            return _Shown(f"CTE Scan on {node.columns[0].source}")
        case plan.FunctionRows() if plan.returns_last_rows(node):
            return _Shown(f"WorkTable Scan on {node.columns[0].source}")
        case plan.FunctionRows():
            return _Shown(f"Function Scan on {describe_list(tuple(map(Call, node.functions, node.arguments)))}")
        case plan.CatalogRows(key=(column, value)):
            return _Shown(f"Catalog Lookup on {node.name}", (f"Index Cond: ({column.name} = {describe(value)})",))
        case plan.CatalogRows():
            return _Shown(f"Catalog Scan on {node.name}")
        case plan.Scan(partitions=partitions) if partitions is not None:
            title = f"{'Merge ' * node.is_ordered}Append on {node.table.name}"
            return _Shown(title, inputs=tuple(_shown(each, measures) for each in partitions.plans()))
        case plan.Scan():
            return _scan(node)
        case plan.Filter(kept=True):
            return _kept_filter(node, measures)
        case plan.Filter():
            below = _shown(node.input, measures)
            details = (*below.details, f"Filter: {describe(node.condition)}")
            return replace(below, details=details, examined=below.examined or below.measure)
        case plan.Project():
            return _shown(node.input, measures)
        case plan.Sort():
            title = "Top-N Sort" if node.first else "Sort"
            return _Shown(title, (_sort_keys(node.keys),), (_shown(node.input, measures),))
        case plan.Limit() | plan.TiedLimit():
            parts = (("Limit", node.limit), ("Offset", node.offset))
            said = [f"{word}: {describe(part)}" for word, part in parts if part is not None]
            if isinstance(node, plan.TiedLimit):
                said.append(f"{'Different Values' if node.is_dense else 'Ties'}: {describe_list(node.keys)}")
            return _Shown("Limit", tuple(said), (_shown(node.input, measures),))
        case plan.Aggregation():
            title = "Hash Aggregate" if node.keys else "Aggregate"
            return _Shown(title, tuple(_aggregated(node)), (_shown(node.input, measures),))
        case plan.Windowed():
            return _Shown("WindowAgg", (f"Output: {describe_list(node.calls)}",), (_shown(node.input, measures),))
        case plan.Join():
            return _join(node, measures)
        case plan.LookupJoin():
            title = "Nested Loop" if node.kind is plan.JoinKind.INNER else f"Nested Loop{node.kind.value} Join"
            saved = (measures.actual or {}).get(id(node), Measure()).saved_lookups
            details = (f"Lookups Replaced by a Scan: {saved}",) if saved else ()
            return _Shown(title, details, (_shown(node.left, measures), _shown(node.right, measures)))
        case plan.Apply():
            below = _shown(node.input, measures)
            label = node.column.source
            if isinstance(node.question, plan.AnyMatch) and node.column.name.startswith("EXISTS("):
                label = f"{label} (hashed, for {describe_list(node.question.operands)})"
            subquery = replace(_shown(node.subquery, measures), label=label)
            return replace(below, inputs=(*below.inputs, subquery))
        case plan.InitPlan() | plan.With():
            return _with_init_plans(node, measures)
        case plan.WithScan():
            return _Shown(f"CTE Scan on {node.name}")
        case plan.SetOperation():
            sides = tuple(_shown(side, measures) for side in _sides(node))
            if node.order:
                return _Shown("Merge Append", (_sort_keys(node.order),), sides)
            return _Shown(node.operator.value, inputs=sides)
        case plan.Recursion():
            return _Shown("Recursive Union", inputs=(_shown(node.left, measures), _shown(node.right, measures)))
        case plan.Barrier():
            guards = tuple(f"One-Time Filter: {describe(guard)}" for guard in node.guards)
            return _Shown("Subquery Scan", guards, (_shown(node.input, measures),))
        case plan.Shared():
            return _Shown("Materialize", inputs=(_shown(node.input, measures),))
        case plan.Distinct():
            return _Shown("Distinct", inputs=(_shown(node.input, measures),))
        case plan.FirstOfEach():
            return _Shown("First of Each", (f"Key: {describe_list(node.keys)}",), (_shown(node.input, measures),))
    assert_never(node)


def _with_init_plans(node: plan.QueryNode, measures: Measures) -> _Shown:
    subqueries: list[_Shown] = []
    while isinstance(node, (plan.InitPlan, plan.With)):
        if isinstance(node, plan.With):
            subqueries.append(replace(_shown(node.query, measures), label=f"CTE {node.name}"))
        else:
            subqueries += _shown(node.result, measures).inputs
        node = node.input
    below = _shown(node, measures)
    return replace(below, inputs=(*below.inputs, *subqueries))


def _sort_keys(keys: Sequence[plan.SortKey]) -> str:
    return f"Sort Key: {', '.join(map(describe_sort_key, keys))}"


def _aggregated(node: plan.Aggregation) -> Iterator[str]:
    if node.more_keys:
        yield from (f"Group Key: {_grouping_set(keys)}" for keys in (node.keys, *node.more_keys))
    elif node.keys:
        yield f"Group Key: {describe_list(node.keys)}"
    if node.aggregates:
        yield f"Output: {describe_list(node.aggregates)}"


def _grouping_set(keys: Sequence[Expression]) -> str:
    """The keys of a grouping set, without the NULL placeholders and the set's number."""
    return describe_list([key for key in keys[:-1] if key != Constant(None, key.type)]) or "()"


def _sides(node: plan.SetOperation) -> Iterator[plan.QueryNode]:
    """The inputs of a chain of UNIONs or INTERSECTs, which are printed as inputs of one node."""
    for side in (node.left, node.right):
        if isinstance(side, plan.SetOperation) and side.operator is node.operator is not plan.SetOperator.EXCEPT:
            yield from _sides(side)
        else:
            yield side


def _kept_filter(node: plan.Filter, measures: Measures) -> _Shown:
    pairs, rest = looked_up(node.condition)
    details: list[str] = []
    if pairs:
        details.append(
            f"Hash Cond: ({' AND '.join(f'{describe(inner)} = {describe(outer)}' for inner, outer in pairs)})"
        )
    if rest is not None:
        details.append(f"Filter: {describe(rest)}")
    return _Shown("Hash Lookup" if pairs else "Kept Rows", tuple(details), (_shown(node.input, measures),))


def _join(node: plan.Join, measures: Measures) -> _Shown:
    method = "Hash" if node.keys else "Nested Loop"
    plain = not node.keys and node.kind is plan.JoinKind.INNER
    details: list[str] = []
    if node.keys:
        details.append(f"Hash Cond: ({' AND '.join(f'{_named(left)} = {_named(right)}' for left, right in node.keys)})")
    if node.condition is not None:
        details.append(f"Join Filter: {describe(node.condition)}")
    title = method if plain else f"{method}{node.kind.value} Join"
    return _Shown(title, tuple(details), (_shown(node.left, measures), _shown(node.right, measures)))


def _named(expression: Expression) -> str:
    """A column with the name of its table; any other expression unchanged."""
    if isinstance(expression, ColumnValue) and expression.column.source is not None:
        return f"{expression.column.source}.{expression.column.name}"
    return describe(expression)


def _scan(scan: plan.Scan) -> _Shown:
    table = scan.table
    alias = scan.table_columns[0].source if scan.table_columns else None
    name = table.name if alias in (None, table.name) else f"{table.name} {alias}"
    path = scan.path
    facts = {"Relation Name": table.name, "Alias": alias or table.name}
    if path is None and scan.search is not None:
        indexes, details = ", ".join(scan.search.indexes), (f"Index Cond: {describe(scan.search.condition)}",)
        facts = {"Node Type": "Inverted Index Scan", "Index Name": indexes, **facts}
        return _Shown(f"Inverted Index Scan using {indexes} on {name}", details, facts=facts)
    if path is None:
        return _Shown(f"Seq Scan on {name}", facts={"Node Type": "Seq Scan", **facts})
    kind = "Index Only Scan" if scan.is_index_only else "Index Scan"
    title = f"{kind}{' Backward' if scan.reverse else ''} using {path.name} on {name}"
    direction = "Backward" if scan.reverse else "Forward"
    facts = {"Node Type": kind, "Scan Direction": direction, "Index Name": path.name, **facts}
    names = next((list(map(describe, computed.keys)) for computed in scan.computed if computed.path == path), None)
    if names is None:
        names = [column.expression or table.columns[column.ordinal].name for column in path.columns]
    match scan.access:
        case plan.FullScan():
            return _Shown(title, facts=facts)
        case plan.KeyPoints(keys):
            return _Shown(title, (f"Index Cond: {_points(names[: len(keys[0])], scan.access)}",), facts=facts)
        case plan.KeyRange():
            return _Shown(title, (f"Index Cond: {_range(names, scan.access)}",), facts=facts)
        case plan.KeyRanges(ranges):
            return _Shown(title, (f"Index Cond: ({' OR '.join(_range(names, each) for each in ranges)})",), facts=facts)
        case plan.KeyGrid():
            return _Shown(title, tuple(_grid(names, scan.access)), facts=facts)
    assert_never(scan.access)


def _grid(names: Sequence[str], grid: plan.KeyGrid) -> Iterator[str]:
    tests = [
        _points([name], plan.KeyPoints(tuple((value,) for value in test.values), (0,) * test.is_null))[1:-1]
        if test.values
        else _range([name], plan.KeyRange((), test.low, test.high))[1:-1]
        for name, test in zip(names, grid.tests, strict=False)
        if test is not None
    ]
    if tests:
        yield f"Index Cond: ({' AND '.join(tests)})"
    if grid.merged:
        yield f"Merged Across: {', '.join(names[: grid.merged])}"
    if grid.distinct:
        yield f"First of Each: {', '.join(names[: grid.distinct])}"


def _points(names: Sequence[str], points: plan.KeyPoints) -> str:
    keys, nulls = points.keys, points.null_ordinals
    if len(keys) == 1:
        pairs = enumerate(zip(names, keys[0], strict=True))
        tests = (
            f"{name} {'IS NULL' if ordinal in nulls else f'= {describe(value)}'}" for ordinal, (name, value) in pairs
        )
        return f"({' AND '.join(tests)})"
    if len(names) == 1:
        return f"({names[0]} IN ({describe_list([key[0] for key in keys])}))"
    found = f"(({', '.join(names)}) IN ({', '.join(f'({describe_list(key)})' for key in keys)}))"
    return " AND ".join((found, *(f"({names[ordinal]} IS NULL)" for ordinal in nulls)))


def _range(names: Sequence[str], access: plan.KeyRange) -> str:
    conditions = [f"{name} = {describe(value)}" for name, value in zip(names, access.prefix, strict=False)]
    if access.low is not None and access.low.inclusive and access.low == access.high:
        return f"({' AND '.join((*conditions, f'{names[len(conditions)]} = {describe(access.low.value)}'))})"
    for bound, symbol in ((access.low, ">"), (access.high, "<")):
        if bound is not None:
            name = names[len(access.prefix)]
            conditions.append(f"{name} {symbol}{'=' if bound.inclusive else ''} {describe(bound.value)}")
    if access.low is None and access.high is None:
        conditions.append(f"{names[len(access.prefix)]} IS NOT NULL")
    return f"({' AND '.join(conditions)})"
