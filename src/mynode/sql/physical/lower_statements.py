"""Lowers statements. For a change, it decides how the rows are written, and what must be read before the first write.

A change must not find rows that it has written itself (the Halloween problem). So its input is gathered first, unless
the input is unaffected by writes after its first row.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Set

from mynode.relation.long_values import can_be_apart
from mynode.relation.names import RelationKey
from mynode.relation.rows import TableRows
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.builtins.function import Function
from mynode.sql.builtins.volatility import may_read_settings
from mynode.sql.physical import nodes as physical
from mynode.sql.physical.demands import ALL_ROWS, SOME_ROWS, Demand, demands_below
from mynode.sql.physical.lower import Lowering
from mynode.sql.physical.nodes import RowNode
from mynode.sql.physical.scans import is_single_row
from mynode.sql.physical.statements import CreateTableAs, DataStatement, ModifyTable, Select, WithChanges
from mynode.sql.plan.effects import computes_volatile
from mynode.sql.plan.expressions import Call, PlanColumn, columns_of, is_volatile, walk
from mynode.sql.plan.parts import assigned_by, expressions, only_inserts, outer_columns


class StatementLowering(Lowering):
    """Lowers one statement, which uses these tables."""

    def __init__(self, tables: Mapping[RelationKey, TableRows], *, uses_routines: bool, calls_writers: bool) -> None:
        super().__init__(uses_routines=uses_routines, calls_writers=calls_writers)
        self._tables = tables
        self._among_changes = False
        self._upserted: Table | None = None

    def statement(self, node: plan.DataPlan) -> DataStatement:
        """The physical plan of a query or a change."""
        return self._with_changes(node) if isinstance(node, plan.WithChanges) else self._part(node)

    def _with_changes(self, node: plan.WithChanges) -> WithChanges:
        self._among_changes = True
        parts = (*(each.change for each in node.changes), node.statement)
        self.uses_routines |= any(map(self._fires, parts))
        changes, main = tuple(self._part(each.change) for each in node.changes), self._part(node.statement)
        return WithChanges(node, changes, main)

    def create_table_as(self, node: plan.CreateTableAs) -> CreateTableAs:
        """It only stores its rows, so it looks at none of their columns."""
        if node.changes:
            return CreateTableAs(node, self._with_changes(node.query))
        return CreateTableAs(node, self.query(node.input, Demand(is_whole=True, looked_at=frozenset())))

    def _part(self, node: plan.Select | plan.ChangePlan | plan.Merge) -> Select | ModifyTable:
        if isinstance(node, plan.Merge):
            return self._merge(node)
        if not isinstance(node, plan.Select):
            return self._change(node)
        if node.is_paced:
            return Select(self.query(node.input, SOME_ROWS), is_paced=True)
        single = self.at_once(node.input)
        return Select(self.query(node.input) if single is None else physical.AtOnce(node.input, single))

    def _merge(self, node: plan.Merge) -> ModifyTable:
        self.uses_routines |= self._fires(node)
        self._among_changes, self.is_interleaved = True, self.calls_writers
        source = self.query(node.input)
        parts = [("When", part) for each in node.clauses for part in (each.condition, each.row) if part]
        parts += [("Returning", node.returning.values)] if node.returning else []
        queries = self._queries([*parts, *(part for each in node.changes for part in _per_row(each))])
        is_interleaved = self.uses_routines or _is_volatile(node.returning)
        return ModifyTable(node, source, queries, self.uses_routines, is_interleaved, looks_back=False)

    def _change(self, node: plan.ChangePlan) -> ModifyTable:
        self.is_interleaved |= self.calls_writers
        self._upserted = node.table if isinstance(node, plan.Insert) and assigned_by(node) else None
        runs_routines = self.uses_routines or self._fires(node)
        demand = ALL_ROWS if runs_routines else self._demand(node)
        # RETURNING can tell, as `currval` can, if a row is computed before the one before it is written.
        shows_turns = (_is_volatile(node.returning) and not self._among_changes) or self._follows_settings(node)
        if shows_turns:
            source = self._one_by_one(node.input, demand)
        else:
            source = self._found(node.input, demand, None if isinstance(node, plan.Insert) else len(node.table.columns))
        self.uses_routines = runs_routines
        has_snapshot = runs_routines and not self._among_changes and (shows_turns or node.table.fires_before_statement)
        queries = self._queries(_per_row(node))
        return ModifyTable(
            node,
            physical.BeforeStatement(node.input, source) if has_snapshot else source,
            queries,
            runs_routines,
            self.is_interleaved or shows_turns,
            looks_back=has_snapshot or bool(queries) or (runs_routines and self._upserted is not None),
        )

    def _follows_settings(self, node: plan.ChangePlan) -> bool:
        """Whether the values of a row, such as its defaults, can depend on a setting that the row before it changes."""
        if isinstance(node, plan.Delete) or _has_one_row(node.input):
            return False
        tables = [node.table, *(rows.table for rows in self._tables.values())]
        fires_early = self._fires(node) and any(each.timing != "AFTER" for table in tables for each in table.triggers)
        if not (fires_early or self.calls_writers or _calls_set_config(node.input)):
            return False
        return any(map(_reads_settings, _last_calls(node.input)))

    def _demand(self, node: plan.ChangePlan) -> Demand:
        """How a change without routines uses its input."""
        if self._among_changes or node.table.partitioning is not None or isinstance(node.input, plan.ValueRows):
            return ALL_ROWS
        looked_at = _looked_at(node, self._tables[node.table.key])
        stay = isinstance(node, plan.Delete) or (isinstance(node, plan.Update) and not node.moves)
        is_insert = isinstance(node, plan.Insert)
        return Demand(is_whole=True, looked_at=looked_at, stay_in_place=stay, in_any_order=not is_insert)

    def _queries(self, parts: Iterable[tuple[str, plan.PerRow]]) -> dict[int, tuple[str, RowNode]]:
        return {id(part): (label, self.query(part.query)) for label, part in parts if part.query is not None}

    def _fires(self, node: plan.Select | plan.ChangePlan | plan.Merge) -> bool:
        """Whether a part of the statement can fire triggers."""
        if isinstance(node, plan.Merge):
            return any(map(self._fires, node.changes)) or any(
                each.timing == "INSTEAD OF" for each in node.table.triggers
            )
        if isinstance(node, plan.Select) or node.table.partitioning is None:
            return not isinstance(node, plan.Select) and _fires_triggers(node)
        tables = [rows.table for rows in self._tables.values()]
        return any(each.may_fire("INSERT") if only_inserts(node) else each.triggers for each in tables)

    def _one_by_one(self, node: plan.QueryNode, demand: Demand) -> RowNode:
        """The rows of the node, each computed just before its turn."""
        if isinstance(node, plan.ValueRows):
            return physical.Values(node, node.rows, one_by_one=True)
        if not isinstance(node, (plan.Project, plan.InitPlan, plan.With)):
            return physical.OneByOne(node, self._found(node, demand))
        first, *others = demands_below(node, demand)
        return self.node(node, demand, [self._one_by_one(*first), *(self.query(*each) for each in others)])

    def _found(self, node: plan.QueryNode, demand: Demand, key_ordinal: int | None = None) -> RowNode:
        """The rows that a statement changes."""
        if self._among_changes:
            rows = self.query(node, demand)
            return physical.AmongChanges(node, rows, key_ordinal)
        if (single := self.at_once(node, demand)) is not None:
            at_once = physical.AtOnce(node, single)
            return physical.BeforeStatement(node, at_once) if self.is_interleaved else at_once
        rows = self.query(node, demand)
        if self.is_interleaved:  # Its scans see the tables as they were before the statement.
            return rows
        if isinstance(node, plan.Project) and isinstance(node.input, plan.FunctionRows) and node.input.count:
            return physical.Numbered(node, rows, node.values, node.input.count)
        is_unaffected = _ignores_later_writes(node, self._upserted, in_any_order=demand.in_any_order)
        return rows if is_unaffected else physical.Gather(node, rows)


def _per_row(node: plan.ChangePlan) -> Iterator[tuple[str, plan.PerRow]]:
    """What a change computes for each row, with the labels for EXPLAIN."""
    if isinstance(node, plan.Insert) and node.on_conflict is not None and node.on_conflict.update is not None:
        yield "Do Update", node.on_conflict.update.values
    if node.returning is not None:
        yield "Returning", node.returning.values
    for guard in () if isinstance(node, plan.Delete) else node.guards:
        yield "Check", guard.values


def _has_one_row(node: plan.QueryNode) -> bool:
    while isinstance(node, (plan.Project, plan.Filter)):
        node = node.input
    if isinstance(node, plan.ValueRows):
        return len(node.rows) == 1
    return isinstance(node, plan.PathScan) and is_single_row(node)


def _calls_set_config(node: plan.QueryNode) -> bool:
    return computes_volatile(node) and any(each.name == "set_config" for each in _last_calls(node))


def _last_calls(node: plan.QueryNode) -> Iterator[Function]:
    """The functions that `_one_by_one` would call just before a row's turn."""
    while isinstance(node, (plan.Project, plan.InitPlan, plan.With, plan.ValueRows)):
        yield from (each.function for value in expressions(node) for each in walk(value) if isinstance(each, Call))
        if isinstance(node, plan.ValueRows):
            return
        node = node.input


def _reads_settings(function: Function) -> bool:
    if function.takes_context:
        return not function.volatile and function.name not in ("now", "current_timestamp")
    return may_read_settings(function)


def _is_volatile(returning: plan.Returning | None) -> bool:
    if returning is None:
        return False
    values = returning.values
    return any(map(is_volatile, values.values)) if values.query is None else computes_volatile(values.query)


def _fires_triggers(node: plan.ChangePlan) -> bool:
    cascaded = () if node.foreign_keys is None else node.foreign_keys.cascaded
    is_view = any(each.timing == "INSTEAD OF" for each in node.table.triggers)  # It has no rows to write in batches.
    if is_view or any(each.rules.table.triggers for each in cascaded):
        return True
    if isinstance(node, plan.Insert):
        return node.table.may_fire("INSERT") or (not only_inserts(node) and node.table.may_fire("UPDATE"))
    return (
        node.table.may_fire("UPDATE", node.assigned) if isinstance(node, plan.Update) else node.table.may_fire("DELETE")
    )


def _looked_at(change: plan.ChangePlan, rows: TableRows) -> Set[PlanColumn] | None:
    """The columns of the input that a change without routines needs decoded; None for all.

    In `UPDATE t SET n = n + 1`, decoding and encoding the timestamps and NUMERICs of `t` would take longer than all the
    rest. Only NOT NULL and the text of an error look at such a pass-through column, and they know encoded values.
    """
    ordinals = rows.keyed_columns()
    if not isinstance(change, plan.Delete):
        if change.guards or (isinstance(change, plan.Insert) and change.on_conflict):
            return None
        rules = change.rules
        ruled = columns_of([*(check.condition for check in rules.checks), *(value for _, value in rules.generated)])
        ordinals.update(at for at, column in enumerate(rules.columns) if column in ruled)
        ordinals.update(at for at in assigned_by(change) if can_be_apart(change.table.columns[at]))
    needed = {change.input.columns[at] for at in ordinals}
    if change.returning is not None:
        returned = change.returning.values
        needed |= columns_of(returned.values) if returned.query is None else outer_columns(returned.query)
    return needed


def _ignores_later_writes(node: plan.QueryNode, upserted: Table | None, *, in_any_order: bool) -> bool:
    """Whether the query is unaffected by writes after its first row. A single scan is; index look-ups are not.

    But a scan that may return its rows `in_any_order` can look them up: the statement changes only those that it has
    returned. It must still have a single range, since a later one would see the entries that were written until then.

    A scan reads a long value only when its row is due. By then, it may be replaced in the `upserted` table.
    """
    match node:
        case plan.Filter() | plan.Project() | plan.Limit():
            in_any_order &= not isinstance(node, plan.Limit)
            return _ignores_later_writes(node.input, upserted, in_any_order=in_any_order)
        case plan.PathScan(table=table) if upserted and (table.id == upserted.id or table.partition):
            return False
        case plan.PathScan(path=path, access=access, search=None, partitions=None):
            is_one_range = isinstance(access, (plan.FullScan, plan.KeyRange)) or (
                isinstance(access, plan.KeyPoints) and len(access.keys) == 1
            )
            return is_one_range and (path is None or path.is_primary or (in_any_order and not node.is_ordered))
    return isinstance(node, (plan.ValueRows, plan.CatalogRows, plan.FunctionRows))
