"""Plans INSERT, UPDATE and DELETE: a query for the rows, and above it what happens to them.

UPDATE t SET a = a + 1 WHERE b = 2      Update(t)
                                          Project(a + 1, b, key)
                                            Filter(b = 2)
                                              Scan(t)
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Iterable, Sequence
from dataclasses import replace
from functools import partial
from types import NoneType
from typing import Final, Protocol

from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable
from mynode.base.limits import LONG_BYTES
from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import (
    DuplicateColumnError,
    FeatureNotSupportedError,
    GeneratedAlwaysError,
    SetReturningError,
    SqlSyntaxError,
    UndefinedColumnError,
    WrongObjectTypeError,
)
from mynode.mvcc.locks import ROW_EXCLUSIVE
from mynode.relation.schema import NO_ID, Column, Identity, Table
from mynode.sql import plan
from mynode.sql.analysis.binding import partial_assignments
from mynode.sql.analysis.binding.binder import Binder
from mynode.sql.analysis.binding.coercion import assignment_mismatch, coerce
from mynode.sql.analysis.binding.domains import with_attribute_rules
from mynode.sql.analysis.binding.notes import note_meaning
from mynode.sql.analysis.binding.open_types import column_values
from mynode.sql.analysis.binding.parameters import ParameterTypes
from mynode.sql.analysis.binding.row_values import row_value
from mynode.sql.analysis.binding.scope import ColumnIds, Scope, Source
from mynode.sql.analysis.binding.stored_expressions import default_of, row_rules
from mynode.sql.analysis.binding.subqueries import Pending, per_row, value_rows, with_needed, with_subqueries
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.analysis.binding.typed_calls import TypedCalls
from mynode.sql.analysis.planning import conflicts, copied_values, plain_rows, references
from mynode.sql.analysis.planning.constant_rows import constant_rows
from mynode.sql.analysis.planning.current_of import is_current
from mynode.sql.analysis.planning.from_clause import named_rows, side_by_side
from mynode.sql.analysis.planning.index_rights import need_index_functions
from mynode.sql.analysis.planning.queries import QueryPlanner
from mynode.sql.analysis.planning.returning import ReturningPlanner, Version, used_by
from mynode.sql.analysis.planning.targets import Target, assigned_names
from mynode.sql.builtins.function import Function
from mynode.sql.catalog.names import current_catalog, find_column
from mynode.sql.plan.expressions import Call, ColumnValue, Constant, Expression, PlanColumn
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse_each_value
from mynode.values.casts import CastLevel
from mynode.values.types import INTERVAL, OID, REFCURSOR, TEXT, SqlType, Value
lazy from mynode.sql.analysis.planning import policies
lazy from mynode.sql.analysis.writable_views import target as view_targets

_MAY_READ: Final = (ast.ColumnReference, ast.WholeRow, ast.Star, ast.OnConflict)

type _Bind = Callable[[ast.Expression], Expression]


class _ChangedRows(Frozen):
    """The rows that an UPDATE or DELETE changes.

    Attributes:
        node: the scan of the table, joined with the other tables (FROM or USING), and filtered by WHERE.
        scan: the scan of the table.
        scope: all columns that expressions can use.
        sources: the columns of the other tables.
    """

    node: plan.QueryNode
    scan: plan.Scan
    scope: Scope
    sources: Scope

    @property
    def repeats(self) -> bool:
        """Whether a stored row can match several rows of the other tables. INSTEAD OF triggers fire for each match."""
        return bool(self.sources.sources) and self.scan.table.id != NO_ID

    def source_columns(self) -> tuple[PlanColumn, ...]:
        """The columns of the other tables."""
        columns = [
            *self.sources.columns(),
            *(column for source in self.sources.sources for column in (*source.columns, *source.row)),
        ]
        return tuple(dict.fromkeys(columns))


class ChangePlanner:
    """Plans one INSERT, UPDATE or DELETE."""

    __slots__ = ("_ids", "_parameters", "_queries", "_tables")

    def __init__(self, tables: TableNames, parameters: ParameterTypes, ids: ColumnIds, queries: QueryPlanner) -> None:
        self._tables = tables
        self._parameters = parameters
        self._ids = ids
        self._queries = queries

    def change(self, statement: ast.Insert | ast.Update | ast.Delete) -> plan.Insert | plan.Update | plan.Delete:
        """The plan of the statement. Raises an `SqlError` if the statement is invalid."""
        self._queries = self._queries.after_with(statement.common_tables, statement)
        target = self._target(statement)
        target.need_for(statement, self._queries)
        return self._planned(partial(self._change, target.translated(statement, self._queries)), statement, target)

    def _planned[P](self, make: Callable[[Target], P], statement: object, target: Target) -> P:
        """The SELECT policies come first in the plan, but only its end shows whether they hold. So this guesses."""
        is_protected = target.table.has_row_security or self._tables.catalog.present is not None
        if not (self._tables.may_have_policies and is_protected):
            return make(target)
        target.assumes_reads = any(isinstance(node, _MAY_READ) for node in ast.walk(statement))
        planned = make(target)
        if target.assumes_reads == target.is_read:
            return planned
        target.assumes_reads = target.is_read
        return make(target)

    def _change(self, statement: ast.Change, target: Target) -> plan.Insert | plan.Update | plan.Delete:
        match statement:
            case ast.Insert():
                return self._insert(statement, target)
            case ast.Update():
                return self._update(statement, target)
            case ast.Delete():
                return self._delete(statement, target)

    def _target(self, statement: ast.Change) -> Target:
        view = self._tables.view(statement.table.table)
        table = view.as_table if view else self._tables.find_stored(statement.table.table)
        if view is not None and not self._tables.only_defines:  # A stored body can be older than the view's triggers.
            return view_targets.target_of(view, statement, self._tables, self._ids)
        if table.query is not None:
            raise WrongObjectTypeError(f'cannot change materialized view "{table.name}"')
        return Target(table, statement.table, self._tables, self._ids, view)

    def _guards(self, statement: ast.Insert | ast.Update, target: Target, *, reads: bool) -> tuple[plan.Guard, ...]:
        """`reads`: the new rows must also pass the policies for SELECT."""
        if not self._tables.may_have_policies:
            return target.guards()
        own = policies.guards(statement, target.table, target.tables, self._ids, reads=reads)
        return *own, *target.guards()

    # --- INSERT -------------------------------------------------------------------------------------------------------

    def _insert(self, statement: ast.Insert, target: Target) -> plan.Insert:
        table = target.table
        name = statement.table.alias or table.name
        columns = self._ids.of_table(table, name)
        keys = (self._ids.column("(key)", TEXT, nullable=True),) if table.partitioning and statement.returning else ()
        returning, replaced = self._insert_returning(statement, target, Version(columns, next(iter(keys), None)))
        for column in target.with_defaults.columns if target.is_view else ():
            if column.generated is not None and column.default is not None:  # That is the view's default.
                _refuse_generated(column, statement, statement.position)
        rows = self._inserted_rows(target.with_defaults, columns, statement)
        if keys:  # The key is known when the row has found its partition.
            rows = plan.Project(rows, (*map(ColumnValue, columns), Constant(None, TEXT)), (*columns, *keys))
        on_conflict = None if statement.on_conflict is None else self._on_conflict(target, statement.on_conflict)
        need_index_functions(table, self._tables)
        foreign_keys = references.of_insert(table, self._tables, self._ids)
        if statement.on_conflict is not None and statement.on_conflict.update is not None:
            targets = assigned_names(statement.on_conflict.update.assignments)
            assigned = [table.ordinal_of(each.name) for each in targets]
            ordinals = _with_generated(table, [ordinal for ordinal in assigned if ordinal is not None])
            foreign_keys = references.of_update(table, ordinals, self._tables, self._ids) or foreign_keys
        return plan.Insert(
            table,
            rows,
            row_rules(table, self._ids),
            on_conflict,
            foreign_keys,
            returning,
            self._guards(statement, target, reads=target.assumes_reads),
            replaced,
        )

    def _insert_returning(
        self, statement: ast.Insert, target: Target, new: Version
    ) -> tuple[plan.Returning | None, tuple[PlanColumn, ...]]:
        """RETURNING, if there is one, and `plan.Insert.replaced`."""
        source, computed = target.source(new.row, new.key, is_new=True)
        if not statement.returning:
            return None, ()
        planner = ReturningPlanner(statement, target, Scope(), self._queries, self._ids)
        old, replaced = None, list[PlanColumn]()
        if statement.on_conflict is not None and statement.on_conflict.update is not None:
            old = planner.version("old", is_optional=True)
            if old is not None or _names_xmax(statement.returning):
                source = replace(source, xmax=self._ids.column("xmax", OID, nullable=False))
                unused = (*self._ids.of_new_row(target.table), self._ids.column("(key)", TEXT, nullable=True))
                replaced = list(filter(None, (source.xmax, *(old.columns if old else unused))))
        returning = planner.planned(Scope((source,)), computed, (*new.columns, *replaced), old=old, new=new)
        return returning, tuple(replaced)

    def _inserted_rows(self, table: Table, columns: tuple[PlanColumn, ...], statement: ast.Insert) -> plan.QueryNode:
        source = statement.source
        if isinstance(source, ast.DefaultValues):
            return plan.ValueRows((tuple(default_of(column, table, self._ids) for column in table.columns),), columns)
        if isinstance(source, ast.CopiedRow):
            return self._copied_row(table, columns, statement, source)
        if isinstance(source, ast.ConstantRows) and not _stay_in_text(source, statement, table):
            return self._inserted_rows(table, columns, replace(statement, source=parse_each_value(source)))
        if statement.paths:
            return self._rows_in_parts(table, columns, statement)
        targets = _target_columns(table, statement.columns)
        ignored = _ignored(table, statement)
        if isinstance(source, ast.Values):
            try:
                return self._given_rows(table, columns, statement, source, targets, ignored)
            except SetReturningError:
                if (query := _as_select(source)) is None:
                    raise
                source = query
        if isinstance(source, (ast.Query, ast.ConstantRows)):
            source_plan, found = self._source_of_insert(source, [table.columns[target] for target in targets])
            _check_width(len(source_plan.columns), targets, statement)
            note_meaning(source, len(source_plan.columns))
            given: dict[int, Expression] = {
                target: self._assigned_column(table.columns[target], value, source.position)
                for target, value in zip(targets, found, strict=False)
                if target not in ignored and value is not None
            }
            for target in given:
                _refuse_generated(table.columns[target], statement, source.position)
            return plan.Project(source_plan, self._full_row(table, given), columns)
        return self._given_rows(table, columns, statement, source, targets, ignored)

    def _full_row(self, table: Table, given: dict[int, Expression]) -> tuple[Expression, ...]:
        return tuple(
            given[ordinal] if ordinal in given else default_of(column, table, self._ids)
            for ordinal, column in enumerate(table.columns)
        )

    def _copied_row(
        self, table: Table, columns: tuple[PlanColumn, ...], statement: ast.Insert, source: ast.CopiedRow
    ) -> plan.QueryNode:
        targets = {at: table.columns[at] for at in _target_columns(table, statement.columns or ())}
        binder = self._queries.binder(Scope(), "VALUES")
        values: list[Expression] = []
        for column, node in zip(targets.values(), source.values, strict=True):
            _refuse_generated(column, statement, node.position)
            values.append(copied_values.read(binder, node, column, for_condition=source.where is not None))
        for at, (column, node) in enumerate(zip(targets.values(), source.defaults, strict=False)):
            values[at] = copied_values.or_default(
                values[at], binder.condition(node, "DEFAULT"), column, table, self._ids
            )
        if source.where is None:
            row = self._full_row(table, dict(zip(targets, values, strict=True)))
            return value_rows([(row, binder.take_pending())], columns, self._ids)
        named = zip(source.names, values, strict=True)
        seen = tuple(self._ids.column(name, value.type, nullable=True) for name, value in named)
        rows = value_rows([(tuple(values), binder.take_pending())], seen, self._ids)
        where = self._queries.binder(Scope((Source(statement.table.table.name, seen),)), "WHERE")
        condition = where.row_filter(source.where, "WHERE")
        kept = plan.Filter(with_subqueries(rows, where.take_pending()), condition)
        given = {
            at: self._assigned_column(column, ColumnValue(value), source.position)
            for (at, column), value in zip(targets.items(), seen, strict=True)
        }
        return plan.Project(kept, self._full_row(table, given), columns)

    def _given_rows(
        self,
        table: Table,
        columns: tuple[PlanColumn, ...],
        statement: ast.Insert,
        source: ast.Values,
        targets: Sequence[int],
        ignored: Container[int],
    ) -> plan.QueryNode:
        rows_given = [_cells(table, statement, values, targets, ignored) for values in source.rows]
        binder = self._queries.binder(Scope(), "VALUES")

        def bind(at: int, nodes: Sequence[ast.Expression | ast.Default]) -> list[Expression]:
            return [self._inserted_value(table, targets[at], binder, node) for node in nodes]

        is_long = source.is_long and not ignored
        if is_long and (plain := plain_rows.plain_rows(source, bind, self._parameters, self._ids, is_read_whole=True)):
            return plan.Project(plain[0], self._full_row(table, dict(zip(targets, plain[1], strict=False))), columns)
        rows = [(self._inserted_row(table, binder, cells), binder.take_pending()) for cells in rows_given]
        return value_rows(rows, columns, self._ids)

    def _source_of_insert(
        self, source: ast.Query | ast.ConstantRows, targets: Sequence[Column]
    ) -> tuple[plan.QueryNode, Iterable[Expression | None]]:
        """The plan of the source, and its value for each target; None for DEFAULT."""
        if isinstance(source, ast.Query):
            source_plan = self._queries.open_query(source)
            return source_plan, column_values(source_plan, self._parameters)
        return constant_rows(source, targets, self._queries.binder(Scope(), "VALUES"), self._ids, self._parameters)

    def _rows_in_parts(self, table: Table, columns: tuple[PlanColumn, ...], statement: ast.Insert) -> plan.QueryNode:
        """The rows of `INSERT INTO t (a[1], b.field) ...`. Each is like an UPDATE of a row of NULLs."""
        source, names = statement.source, statement.columns or ()
        binder = self._queries.binder(Scope(), "VALUES")
        nulls = [Constant(None, column.type) for column in columns]

        def row_of(values: Sequence[ast.Expression | ast.Default], bind: _Bind | None = None) -> tuple[Expression, ...]:
            _check_width(len(values), range(len(names)), statement)
            assignments = list(map(ast.Assignment, names, values, statement.paths))
            return self._full_row(table, self._assignments(table, assignments, binder, nulls, bind))

        if isinstance(source, ast.Values):
            return value_rows([(row_of(each), binder.take_pending()) for each in source.rows], columns, self._ids)
        if not isinstance(source, ast.Query):
            unreachable("a list of columns comes with VALUES or a query")
        rows = self._queries.open_query(source)
        note_meaning(source, len(rows.columns))
        found = column_values(rows, self._parameters)
        values: dict[ast.Expression, Expression] = {
            ast.IntegerLiteral(ordinal, source.position): value for ordinal, value in enumerate(found)
        }
        row = row_of(list(values), values.__getitem__)
        return plan.Project(with_subqueries(rows, binder.take_pending()), row, columns)

    def _single_row(self, table: Table, statement: ast.Insert, binder: Binder) -> tuple[Expression, ...]:
        """The new row of an INSERT with DEFAULT VALUES, or with one row of VALUES."""
        values = statement.source.rows[0] if isinstance(statement.source, ast.Values) else ()
        cells = _cells(table, statement, values, _target_columns(table, statement.columns), _ignored(table, statement))
        return self._inserted_row(table, binder, cells)

    def _inserted_row(
        self, table: Table, binder: Binder, given: dict[int, ast.Expression | ast.Default]
    ) -> tuple[Expression, ...]:
        return tuple(self._inserted_value(table, at, binder, given.get(at)) for at in range(len(table.columns)))

    def _inserted_value(
        self, table: Table, at: int, binder: Binder, node: ast.Expression | ast.Default | None
    ) -> Expression:
        column = table.columns[at]
        if isinstance(node, (ast.Default, NoneType)):
            return default_of(column, table, self._ids)
        return binder.assigned(node, column.type, column.name)

    def _assigned_column(self, column: Column, value: Expression, position: int) -> Expression:
        coerced = coerce(value, column.type, CastLevel.ASSIGNMENT, self._parameters, position)
        if coerced is None:
            raise assignment_mismatch(column.name, column.type, value.type, position)
        return coerced

    def _on_conflict(self, target: Target, clause: ast.OnConflict) -> plan.OnConflict:
        table, name = target.for_updates, target.name
        is_stored = self._tables.only_defines
        names = (
            conflicts.bind_keys(table, name, clause, self._ids)
            if is_stored
            else conflicts.arbiters(table, name, clause)
        )
        self._tables.intend(ROW_EXCLUSIVE, table)
        for ordinal in conflicts.columns_of_arbiters(table, names) if clause.columns or clause.constraint else ():
            target.read_stored(ordinal)
        if clause.update is None:
            return plan.OnConflict(names, None, clause, name)
        present, excluded = self._ids.of_table(table, name), self._ids.of_table(table, "excluded")
        (old, computed), (new, more) = target.source(present), target.source(excluded, name="excluded")
        old, new = replace(old, oid=0), replace(new, oid=0)
        scope = side_by_side(Scope((old,)), Scope((new,)), clause.update.position)
        binder = self._queries.binder(scope, "ON CONFLICT DO UPDATE")
        new_values = self._assignments(table, clause.update.assignments, binder, list(map(ColumnValue, present)))
        values = tuple(new_values.get(ordinal, ColumnValue(column)) for ordinal, column in enumerate(present))
        where = clause.update.where
        pending = binder.take_pending()
        condition = None if where is None else (binder.row_filter(where, "WHERE"), binder.take_pending())
        columns = (*present, *excluded)
        if condition is None:
            pending = with_needed([*computed, *more], values, pending)
        else:
            needed = with_needed([*computed, *more], (*values, condition[0]), [*pending, *condition[1]])
            condition = condition[0], [each for each in needed if each not in pending]
        new_rows = per_row(columns, condition, (values, pending), self._ids)
        return plan.OnConflict(names, plan.ConflictUpdate(columns, new_rows, tuple(new_values)), clause, name)

    # --- UPDATE and DELETE --------------------------------------------------------------------------------------------

    def _update(self, statement: ast.Update, target: Target) -> plan.Update:
        table, changed = target.table, self._changed_rows(statement, target)
        binder = self._queries.binder(changed.scope, "UPDATE")
        new_values = self._assignments(
            target.for_updates, statement.assignments, binder, list(map(ColumnValue, changed.scan.columns))
        )
        name = statement.table.alias or table.name
        new_columns = self._ids.of_table(table, name)
        key = changed.scan.columns[-1]
        old_columns = changed.scan.table_columns
        values = tuple(new_values.get(ordinal, ColumnValue(column)) for ordinal, column in enumerate(old_columns))
        rows = with_subqueries(changed.node, binder.take_pending())
        source, computed = target.source(new_columns, key, is_new=True)
        returning, passed = self._returning(statement, target, changed, (source, computed), Version(new_columns, key))
        new_rows = plan.Project(rows, (*values, ColumnValue(key), *passed.values()), (*new_columns, key, *passed))
        return self._update_of(statement, target, new_rows, tuple(new_values), returning, repeats=changed.repeats)

    def _update_of(
        self,
        statement: ast.Update,
        target: Target,
        new_rows: plan.QueryNode,
        ordinals: tuple[int, ...],
        returning: plan.Returning | None,
        *,
        repeats: bool,
    ) -> plan.Update:
        """The plan that writes these rows. `ordinals` are those of the columns after SET."""
        table = target.table
        key_columns = table.primary_key.columns if table.primary_key else ()
        assigned = _with_generated(table, ordinals)
        moves = any(ordinal in assigned for ordinal in key_columns)
        need_index_functions(table, self._tables, assigned)
        foreign_keys = references.of_update(table, assigned, self._tables, self._ids)
        return plan.Update(
            table,
            new_rows,
            row_rules(table, self._ids),
            moves,
            repeats,
            foreign_keys,
            returning,
            ordinals,
            self._guards(statement, target, reads=target.assumes_reads),
        )

    def _assignments(
        self,
        table: Table,
        assignments: Sequence[ast.Assignment | ast.RowAssignment],
        binder: Binder,
        old_row: Sequence[Expression],
        bind: _Bind | None = None,
    ) -> dict[int, Expression]:
        """The new values, by column ordinal. `bind` supplies the assigned values, if these are bound already."""

        def assigned(node: ast.Expression, column_name: str, target: SqlType) -> Expression:
            return binder.assigned_value((bind or binder.bind)(node), target, column_name, node.position)

        values: dict[int, Expression] = {}
        in_parts: set[int] = set()
        """The columns that are assigned piece by piece, through subscripts."""
        for assignment in assignments:
            match assignment:
                case ast.Assignment(name, value, subscripts) if subscripts:
                    target = _assignable(table, name, values.keys() - in_parts, to_default=False)
                    in_parts.add(target)
                    before = values.get(target) or old_row[target]
                    values[target] = self._changed_part(table.columns[target], assignment, before, binder, assigned)
                case ast.Assignment(name, value):
                    to_default = isinstance(value, ast.Default)
                    target = _assignable(table, name, values, to_default=to_default, overrides=assignment.overrides)
                    column = table.columns[target]
                    values[target] = (
                        default_of(column, table, self._ids)
                        if isinstance(value, ast.Default)
                        else assigned(value, column.name, column.type)
                    )
                    if column.identity is Identity.ALWAYS and not to_default:
                        values[target] = _only_for_replicas(column, values[target])
                case ast.RowAssignment(names, query):
                    given = binder.row_of(query)
                    if len(given) != len(names):
                        raise SqlSyntaxError(
                            "number of columns does not match number of values", position=query.position
                        )
                    for name, new_value in zip(names, given, strict=True):
                        target = _assignable(table, name, values, to_default=False)
                        column = table.columns[target]
                        values[target] = binder.assigned_value(new_value, column.type, column.name, name.position)
        return values

    def _changed_part(
        self,
        column: Column,
        assignment: ast.Assignment,
        before: Expression,
        binder: Binder,
        assigned: Callable[[ast.Expression, str, SqlType], Expression],
    ) -> Expression:
        """The new value of a column for `column[i].field = value`. `before` is its value after earlier assignments."""
        name, value = assignment.column, assignment.value
        if isinstance(value, ast.Default):
            raise FeatureNotSupportedError("cannot set a part of a value to DEFAULT", position=name.position)
        parts = partial_assignments.PartBinder(binder, TypedCalls(self._parameters), name)
        new = partial(assigned, value, name.name)
        return with_attribute_rules(parts.changed(before, column.type, assignment.subscripts, new))

    def _delete(self, statement: ast.Delete, target: Target) -> plan.Delete:
        table, changed = target.table, self._changed_rows(statement, target)
        node, scan = changed.node, changed.scan
        source, computed = target.source(scan.table_columns, scan.key)
        returning, passed = self._returning(
            statement, target, changed, (target.addressed(source, scan), computed), None
        )
        if passed or target.is_view or node.columns != scan.columns:  # A sub-query that is passed on cannot be a key.
            node = plan.Project(node, (*map(ColumnValue, scan.columns), *passed.values()), (*scan.columns, *passed))
        foreign_keys = references.of_delete(table, self._tables, self._ids)
        return plan.Delete(table, node, changed.repeats, foreign_keys, returning)

    def _changed_rows(self, statement: ast.Update | ast.Delete, target: Target) -> _ChangedRows:
        named, sources, where = statement.table, statement.sources, statement.where
        commands = (type(statement).__name__.upper(), *("SELECT",) * target.assumes_reads)
        scan, node, source = self._scanned(target, commands)
        scope, others = Scope((source,)), Scope()
        if sources:
            rows = self._queries.rows(sources)
            others = rows.scope
            scope = side_by_side(scope, others, named.position)
            node = plan.Join(plan.JoinKind.INNER, node, rows.node, None)
        if where is not None:
            node = self._queries.filtered(node, scope, where)
        if statement.current_of is not None:
            node = plan.Filter(node, self._is_current(scan, statement.current_of, target))
        return _ChangedRows(node, scan, scope, others)

    def _scanned(self, target: Target, commands: Sequence[str]) -> tuple[plan.Scan, plan.QueryNode, Source]:
        """The scan of the table, its rows that the policies of these commands allow, and their names."""
        table, columns = target.table, self._ids.of_table(target.table, target.name)
        scan = plan.Scan(table, columns, key=self._ids.column("(key)", TEXT, nullable=False), is_locked=True)
        self._tables.intend(ROW_EXCLUSIVE, table)
        node = (
            named_rows(scan, target.table_name)
            if table.id != NO_ID
            else _rows_of_view(scan, target.tables, QueryPlanner(target.tables, self._parameters, self._ids))
        )
        if self._tables.may_have_policies:
            node = policies.visible(node, scan, commands, target.tables, self._ids)
        return scan, *target.rows(node, scan)

    def _is_current(self, scan: plan.Scan, cursor: ast.Identifier, target: Target) -> Expression:
        """WHERE CURRENT OF. In a routine, the cursor can be a variable."""
        if target.is_view or scan.table.id == NO_ID:
            raise FeatureNotSupportedError("WHERE CURRENT OF on a view is not implemented", position=cursor.position)
        variables, calls = self._parameters.variables, TypedCalls(self._parameters)
        variable = variables and variables(ast.ColumnReference(None, cursor.name, cursor.position), False)
        name = variable if variable and variable.type in (REFCURSOR, TEXT) else Constant(cursor.name, TEXT)
        return is_current(scan, name, calls, self._tables)

    def _returning(
        self,
        statement: ast.Update | ast.Delete,
        target: Target,
        changed: _ChangedRows,
        own: tuple[Source, Sequence[Pending]],
        new: Version | None,
    ) -> tuple[plan.Returning | None, dict[PlanColumn, Expression]]:
        """RETURNING, if there is one, and the columns that the input must have for it after the row and its key.

        Columns that it does not use need not be read, or computed by a view. `own` is the `Target.source` of the row.
        """
        if not statement.returning:
            return None, {}
        planner = ReturningPlanner(statement, target, changed.sources, self._queries, self._ids)
        old, passed = planner.version("old"), {column: column for column in changed.source_columns()}
        passed |= dict(zip(old.columns, changed.scan.columns, strict=True)) if old else {}
        scope = side_by_side(Scope(own[:1]), changed.sources, statement.position)
        row = (*(changed.scan.columns if new is None else new.columns), *passed)
        returning = planner.planned(scope, own[1], row, old=old, new=new)
        used = used_by(returning.values)
        return returning, {column: ColumnValue(value) for column, value in passed.items() if column in used}


def _rows_of_view(scan: plan.Scan, tables: TableNames, queries: QueryPlanner) -> plan.QueryNode:
    """The rows of a view with INSTEAD OF triggers, in the columns of the scan. The key's column has the whole row."""
    view = tables.catalog.views.get(scan.table.key) or unreachable("the table stands in for a view")
    rows = queries.view(view, ast.TableName(view.schema, view.name, 0))
    values = tuple(map(ColumnValue, rows.columns))
    return plan.Project(rows, (*values, row_value(values)), scan.columns)


def _names_xmax(items: Sequence[ast.SelectItem]) -> bool:
    return any(isinstance(node, ast.ColumnReference) and node.column == "xmax" for node in ast.walk(items))


def _target_columns(table: Table, names: tuple[ast.Identifier, ...] | None) -> tuple[int, ...]:
    """The ordinals of the columns for the values of an INSERT."""
    if names is None:
        return tuple(range(len(table.columns)))
    targets: list[int] = []
    for name in names:
        target = find_column(table, name.name, name.position)
        if target in targets:
            raise DuplicateColumnError(f'column "{name.name}" specified more than once', position=name.position)
        targets.append(target)
    return tuple(targets)


def _ignored(table: Table, statement: ast.Insert) -> set[int]:
    """The ordinals of the columns whose values OVERRIDING USER VALUE replaces."""
    return {
        ordinal
        for ordinal, column in enumerate(table.columns)
        if column.identity not in (None, Identity.SERIAL) and statement.overriding is ast.Overriding.USER_VALUE
    }


def _cells(
    table: Table,
    statement: ast.Insert,
    values: Sequence[ast.Expression | ast.Default],
    targets: Sequence[int],
    ignored: Container[int],
) -> dict[int, ast.Expression | ast.Default]:
    """The values of one row of VALUES that count, by the ordinals of their columns."""
    pause_if_due()
    _check_width(len(values), targets, statement)
    cells: dict[int, ast.Expression | ast.Default] = {
        target: node
        for target, node in zip(targets, values, strict=False)
        if target not in ignored and not isinstance(node, ast.Default)
    }
    for target, node in cells.items():
        _refuse_generated(table.columns[target], statement, node.position)
    return cells


def _assignable(
    table: Table, name: ast.Identifier, known: Container[int], *, to_default: bool, overrides: bool = False
) -> int:
    """The ordinal of a column that an UPDATE assigns to. `known` holds the columns already assigned."""
    try:
        target = find_column(table, name.name, name.position)
    except UndefinedColumnError as error:
        error.hint = "Write the column name without the table name." if name.name == table.name else error.hint
        raise
    if target in known:
        raise SqlSyntaxError(f'multiple assignments to same column "{name.name}"', position=name.position)
    column = table.columns[target]
    if ((column.identity is Identity.ALWAYS and not overrides) or column.generated is not None) and not to_default:
        raise _only_default(column, name.position)
    return target


def _only_default(column: Column, position: int | None = None) -> GeneratedAlwaysError:
    message = f'column "{column.name}" can only be updated to DEFAULT'
    return GeneratedAlwaysError(message, detail=_always(column), position=position)


def _only_for_replicas(column: Column, value: Expression) -> Expression:
    """The value of an assignment that `overrides`. Sessions share plans, so this is checked when it runs."""

    def checked(context: _Replicating, given: Value) -> Value:
        if not context.is_replica():
            raise _only_default(column)
        return given

    function = Function("overriding", (value.type,), value.type, checked, takes_context=True, volatile=True)
    return Call(function, (value,))


class _Replicating(Protocol):
    def is_replica(self) -> bool:
        """See `ExecutionContext`."""


def _refuse_generated(column: Column, statement: ast.Insert, position: int) -> None:
    """Raises `GeneratedAlwaysError` if the column does not accept values."""
    is_identity = column.identity is Identity.ALWAYS and statement.overriding is None
    if is_identity or column.generated is not None:
        raise GeneratedAlwaysError(
            f'cannot insert a non-DEFAULT value into column "{column.name}"',
            detail=_always(column),
            hint="Use OVERRIDING SYSTEM VALUE to override." if is_identity else None,
            position=position,
        )


def _with_generated(table: Table, assigned: Collection[int]) -> set[int]:
    """The ordinals of the assigned columns, and of the generated ones, which can change with them."""
    if table.may_fire("UPDATE", assigned):  # They can change any column.
        return set(range(len(table.columns)))
    return table.with_generated(assigned)


def _always(column: Column) -> str:
    if column.generated is not None:
        return f'Column "{column.name}" is a generated column.'
    return f'Column "{column.name}" is an identity column defined as GENERATED ALWAYS.'


def _stay_in_text(rows: ast.ConstantRows, statement: ast.Insert, table: Table) -> bool:
    """Whether casts of the constants mean what the constants do. For example, an interval can have a unit for `'5'`."""
    has_units = any(column.type.base is INTERVAL and column.type.modifiers for column in table.columns)
    may_have_own_casts = len(rows.text) <= LONG_BYTES and current_catalog().of_kind("cast")
    return not (statement.paths or has_units or may_have_own_casts)


def _as_select(values: ast.Values) -> ast.Query | None:
    """A single row as a query without FROM. Like that query, it may call functions that return rows."""
    nodes = [node for node in values.rows[0] if not isinstance(node, ast.Default)]
    if len(values.rows) > 1 or len(nodes) < len(values.rows[0]):
        return None
    items = tuple(ast.SelectExpression(node, None, node.position) for node in nodes)
    return ast.Query(ast.Select(items, (), None, (), None, False, values.position), (), None, None, (), values.position)


def _check_width(given: int, targets: Sequence[int], statement: ast.Insert) -> None:
    """Checks the number of values.

    There can be fewer values than columns only if the INSERT names no columns. The others get their defaults.
    """
    if given > len(targets):
        raise SqlSyntaxError("INSERT has more expressions than target columns", position=statement.source.position)
    if given < len(targets) and statement.columns is not None:
        raise SqlSyntaxError("INSERT has more target columns than expressions", position=statement.source.position)
