"""Runs the operators of a statement, and does around them what the facts about the statement call for.

    start     refuse the statement, or prepare its transaction
    run       the operators: as a table's owner, with the names of objects, and with the state of routines
    return    each batch in the form that clients get, and the planner's notices at the end

Most statements need none of this, and then their operators are the whole execution.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager, closing, nullcontext
from dataclasses import replace
from functools import lru_cache, partial
from types import SimpleNamespace
from typing import Final

from msgspec.structs import astuple

from mynode.base.frozen import Frozen
from mynode.base.limits import ROWS_PER_BATCH
from mynode.base.sql_errors import FeatureNotSupportedError, PrerequisiteStateError, SqlError
from mynode.relation.catalog import read_catalog
from mynode.relation.composites import OBJECT_NAMER
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.builtins import row_versions
from mynode.sql.builtins.object_names import named_object
from mynode.sql.catalog.names import use_types
from mynode.sql.engine.bound import BoundStatement
from mynode.sql.engine.result_columns import ResultColumns
from mynode.sql.execution import copied
from mynode.sql.runtime.context import Execute, Execution, ExecutionContext
from mynode.sql.runtime.result import Completion, Notice
from mynode.sql.syntax import ast
from mynode.values.types import Row
lazy from mynode.sql.execution import with_routines
lazy from mynode.sql.execution.replication import identity as replica_identity

_SKIPS_UNREAD: Final = (plan.CreateIndex, plan.CreateSchema, plan.CreateSequence, plan.ChangeTypes, plan.AlterRelation)
"""If IF [NOT] EXISTS makes such a plan skip something, it reads no record that would show the reason."""


class Executor(Frozen, eq=False):
    """What one statement needs around its operators.

    Attributes:
        refusal: makes the error with which it fails when it runs. It can still be prepared and explained.
        reads_catalog: the whole catalog enters the read set.
        reads_row_versions: see `row_versions.begin`.
        skips_locked: it has SKIP LOCKED. The rows that a scan would read ahead are those that other workers take next.
        as_owner_of: the table of a COPY with the option AS_OWNER.
        names_objects: it can read columns such as `regclass`, which store only numbers.
        routine_scope: given if it calls user-defined functions or fires triggers.
        conversions: what turns a row of its operators into a row for clients, in this order.
    """

    refusal: Callable[[], SqlError] | None
    reads_catalog: bool
    reads_row_versions: bool
    skips_locked: bool
    as_owner_of: Table | None
    names_objects: bool
    routine_scope: with_routines.RoutineScope | None
    conversions: tuple[Callable[[Row], Row], ...]
    notices: tuple[Notice, ...]

    def running(self, operators: Execute) -> Execute:
        """The function that executes the statement."""
        return partial(self._run, operators) if any(astuple(self)) else operators

    def _run(self, operators: Execute, context: ExecutionContext) -> Execution:
        self._start(context)
        if self.routine_scope is not None:
            operators = partial(self.routine_scope.run, operators)
        if self.as_owner_of is None and not (self.names_objects or self.conversions or self.notices):
            return operators(context)
        return self._returned(operators, context)

    def _start(self, context: ExecutionContext) -> None:
        transaction = context.transaction
        if self.refusal is not None:
            raise self.refusal()
        if self.reads_catalog:
            read_catalog(transaction)
        if self.reads_row_versions:
            row_versions.begin(context)
        if self.skips_locked:
            transaction.notes.reads_exactly = transaction.records_searches

    def _returned(self, operators: Execute, context: ExecutionContext) -> Execution:
        """Other statements can run between two batches of a cursor, so each batch sets the names of objects anew."""
        naming = _naming_objects(context) if self.names_objects else nullcontext
        with nullcontext() if self.as_owner_of is None else copied.as_table_owner(self.as_owner_of, context):
            with naming():
                execution = operators(context)
            with closing(execution):
                while True:
                    try:
                        with naming():
                            batch = next(execution)
                    except StopIteration as ended:
                        done: Completion = ended.value
                        return replace(done, notices=self.notices + done.notices) if self.notices else done
                    for convert in self.conversions:
                        batch = list(map(convert, batch))
                    yield batch


def executor_for(bound: BoundStatement, columns: ResultColumns, *, uses_routines: bool) -> Executor:
    """For a statement with these result columns. Raises `FeatureNotSupportedError` for a wrong use of AS_OWNER."""
    tables = bound.tables
    return Executor(
        refusal=_refusal(bound.executed, tables),
        reads_catalog=bool(tables.notices) and isinstance(bound.node, _SKIPS_UNREAD),
        reads_row_versions=bound.facts.reads_row_versions,
        skips_locked=bool(tables.skipping),
        as_owner_of=_copied_as_owner(bound.parsed.ast, bound.node, tables),
        names_objects=_may_read_object_ids(tables),
        routine_scope=with_routines.RoutineScope.of(bound.node, tables, bound.facts) if uses_routines else None,
        conversions=columns.for_clients,
        notices=tuple(tables.notices),
    )


def _refusal(node: plan.Plan, tables: TableNames) -> Callable[[], SqlError] | None:
    node = node.query if isinstance(node, plan.CreateTableAs) and node.with_data else node
    if not isinstance(node, plan.DataPlan):
        return None
    try:
        if tables.catalog.publications:
            replica_identity.check_identities(node, tables.catalog)
        _check_populated(tables.used.values())
    except SqlError as error:
        return partial(type(error), error.message, detail=error.detail, hint=error.hint)
    return None


def _check_populated(tables: Iterable[Table]) -> None:
    for table in tables:
        if not table.is_populated:
            raise PrerequisiteStateError(
                f'materialized view "{table.name}" has not been populated',
                hint="Use the REFRESH MATERIALIZED VIEW command.",
            )


def _copied_as_owner(tree: ast.Statement, node: plan.Plan, tables: TableNames) -> Table | None:
    """The table of a COPY with the option AS_OWNER. Raises `FeatureNotSupportedError` for a view."""
    if not (isinstance(tree, ast.Insert) and isinstance(tree.source, ast.CopiedRow) and tree.source.as_owner):
        return None
    if not isinstance(node, plan.Insert) or node.returning or tables.view(tree.table.table):
        raise FeatureNotSupportedError("COPY AS_OWNER can only fill a table")
    return node.table


def _may_read_object_ids(tables: TableNames) -> bool:
    """The actions of foreign keys reach tables that the statement does not name."""
    having = {table.key for table in tables.catalog.tables_with("object ids")}
    return bool(having) and any(table.key in having or table.referenced_by for table in tables.used.values())


def _naming_objects(context: ExecutionContext) -> Callable[[], AbstractContextManager[object]]:
    """Makes blocks in which values such as `regclass` get the present names of their objects."""
    name = lru_cache(ROWS_PER_BATCH)(partial(named_object, SimpleNamespace(facts=context.unrecorded_facts)))

    def block() -> AbstractContextManager[object]:
        use_types(context.unrecorded_catalog())
        return OBJECT_NAMER.set(name)

    return block
