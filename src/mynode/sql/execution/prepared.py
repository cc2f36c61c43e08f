"""The last step of `sql.engine`: runs a planned statement with the values of its parameters."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from copy import copy
from datetime import datetime
from itertools import chain

from mynode.base.caches import Charge
from mynode.base.frozen import Frozen
from mynode.base.invariant import invariant
from mynode.base.pausing import with_pauses
from mynode.base.sql_errors import DatatypeMismatchError, FeatureNotSupportedError, SqlError
from mynode.mvcc.keyspace import DatabaseId
from mynode.mvcc.locks import ROW_SHARE, Locks, Modes
from mynode.relation.keys import ACCESS_CHANGED, row_prefix, table_record_key
from mynode.relation.names import is_temporary
from mynode.relation.roles import FIRST_IDENTITY, identity
from mynode.relation.rows import TableRows
from mynode.sql.analysis.binding import signatures
from mynode.sql.analysis.binding.parameters import (
    Convert,
    Signature,
    ValueTypes,
    are_texts,
    from_texts,
)
from mynode.sql.analysis.binding.reliance import Reliance
from mynode.sql.catalog.names import use_types
from mynode.sql.catalog.privileges import Needs, hide_unreadable_rows
from mynode.sql.execution import copied, literal_casts
from mynode.sql.optimizer.assumptions import Assumptions
from mynode.sql.runtime.context import Execute, Execution, ExecutionContext, Export, Memory
from mynode.sql.runtime.engine import Engine
from mynode.sql.runtime.result import ColumnInfo
from mynode.sql.syntax.similar import General
from mynode.values.types import Row, SqlType, python_types
lazy from mynode.sql.execution.modify.statement import BulkInsert
lazy from mynode.sql.execution.suspended import SuspendedQuery


class PreparedStatement:
    """A statement that is ready to run. It can run any number of times, until the catalog changes.

    Attributes:
        columns: the result columns; empty if it returns no rows.
        as_values: for a routine, turns a row that was made for clients into values again; None if it needs no change.
        copies_at_end: for the INSERT of a COPY, whether all rows must be one execution; see `session.copying`.
        is_pure: whether it is a query without effects, so that a run can be dropped or repeated.
        is_read_only: whether it cannot change data.
        may_only_read: whether it changes data only if its VOLATILE functions or its procedure do.
        literal_checks: `literal_casts.checks`, for parameters that stand for literals.
        needs: the privileges that it needs.
        assumptions: the row counts and statistics for which the optimizer chose the plan.
        reaches_further: whether it finds more tables while it runs: partitions, or those that its routines read.
        reliance: see `Planned`.
        runs_in_portions: whether it is a query whose locks and effects can wait for FETCH; see `suspended`.
        signature, leeway: the types of the parameters, and how those of a run may differ (`binding.signatures`).
        table_keys: the keys of the locks on the tables that it uses.
        uses: see `LockNotes`.
        uses_routines: whether it calls user-defined functions or fires triggers, which can use other tables.
        writes_by_key: see the function in `sql.plan.effects`.
    """

    __slots__ = (
        "_charge",
        "_convert",
        "_copy_all",
        "_engine",
        "_execute",
        "_expanded",
        "_export",
        "_insert_all",
        "_intents",
        "_locks_rows",
        "_needs_literals",
        "_needs_types",
        "_parameter_types",
        "_reads_much",
        "_tables",
        "_text_types",
        "as_values",
        "assumptions",
        "column_types",
        "columns",
        "copies_at_end",
        "is_pure",
        "is_read_only",
        "leeway",
        "literal_checks",
        "may_only_read",
        "needs",
        "reaches_further",
        "reliance",
        "runs_in_portions",
        "signature",
        "table_keys",
        "uses",
        "uses_routines",
        "writes_by_key",
    )

    def __init__(self, planned: Planned, convert: Convert, signature: Signature, engine: Engine) -> None:
        self.signature = signature
        self.leeway: signatures.Leeway | None = None
        self.columns = planned.columns
        self.column_types, self.as_values = planned.column_types, planned.as_values
        self.is_read_only, self.may_only_read = planned.is_read_only, planned.may_only_read
        self.uses_routines, self.copies_at_end = planned.uses_routines, planned.copies_at_end
        self.is_pure = planned.is_pure
        self.needs, self.runs_in_portions = planned.needs, planned.runs_in_portions
        self.assumptions, self.reliance = planned.assumptions, planned.reliance
        self._needs_literals, self._reads_much = planned.needs_literals, planned.reads_much
        self.literal_checks = planned.literal_checks
        self.table_keys = dict.fromkeys([row_prefix(rows.table.id) for rows in planned.tables]).keys()
        self.writes_by_key = planned.writes_by_key
        self.reaches_further = self.uses_routines or any(rows.table.partitioning for rows in planned.tables)
        self._tables, self._charge = planned.tables, planned.charge
        self._intents, self.uses = planned.intents, planned.uses
        self._locks_rows = any(
            planned.intents.get(row_prefix(rows.table.id)) == ROW_SHARE and not is_temporary(rows.table.schema)
            for rows in planned.tables
        )
        self._expanded = planned.expanded
        self._convert = convert
        self._execute = planned.execute
        self._export = planned.export
        self._insert_all, self._copy_all = planned.insert_all, planned.copy_all
        self._parameter_types = planned.parameter_types
        self._text_types = planned.parameter_types if are_texts(signature[0]) else None
        self._engine, self._needs_types = engine, planned.needs_types

    def accepts(self, values: Row, declared: tuple[str | None, ...]) -> bool:
        """Whether it can run with these parameters."""
        own, signature = (python_types(values, str), declared), self.signature
        return own == signature or (self.leeway is not None and self.leeway.shared(values, own, signature) == signature)

    def suits(self, general: General) -> bool:
        """Whether this plan of the general statement shall run, instead of one for the exact text."""
        return not (self._needs_literals or (self._reads_much and general.guessed_from))

    def check_literals(self, values: Row, *, checks_all: bool = False) -> None:
        """Raises an `SqlError` if the parameters that stand for literals do not fit; see `completed_by`."""
        converted = self._convert(values, None)
        for check in self.literal_checks(None if checks_all else False):
            check(converted)

    def completed_by(
        self, general: General, values: Row, declared: tuple[str | None, ...], *, checks_all: bool = False
    ) -> PreparedStatement:
        """The general statement as one that takes only the client's parameters. `values` are those of all.

        Raises an `SqlError` if the values do not fit. Without `checks_all`, some such errors come only in its run.
        """
        self.check_literals(values, checks_all=checks_all)
        convert, completed = self._convert, copy(self)
        completed._convert = lambda own, now: convert(general.all_values(own), now)
        completed._text_types = None
        types, names = self.signature
        if general.sources:  # The copies of a NULL can have taken different types, so no later run may match it.
            types, completed.leeway = python_types(values), None
        types, names = general.of_client(types), general.of_client(names)
        completed.signature = types, names if any(names[len(declared) :]) else names[: len(declared)]
        return completed

    def run(self, context: ExecutionContext) -> Execution:
        """Start an execution. This call, or the execution, raises an `SqlError` for invalid values and data.

        After an error, the transaction can contain a part of the statement's writes, which must not be committed.
        """
        transaction = context.transaction
        if transaction.record_reads:
            for rows in self._tables:
                invariant(
                    rows.is_current(transaction), f'"{rows.table.name}" has changed since the statement was planned'
                )
            for key, record in self._expanded:
                invariant(record in (transaction.get(key), None), "a view has changed since the statement was planned")
            if identity() is not FIRST_IDENTITY:
                transaction.get(ACCESS_CHANGED)  # so that it conflicts if the role loses a privilege meanwhile
        return self.run_again(context)

    def suspended(self, parameters: Row, memory: Memory) -> SuspendedQuery:
        """A query that `runs_in_portions`, for a cursor. Its later portions hold even if the catalog has changed."""
        return SuspendedQuery(self.run, self._resume, parameters, memory)

    def records(self, database: DatabaseId) -> tuple[bytes, ...]:
        """The keys that `run` adds to the read set of a transaction in this database, for the current user."""
        keys = [table_record_key(rows.table.key, database) for rows in self._tables]
        keys += [key for key, _ in self._expanded]
        return tuple(keys) if identity() is FIRST_IDENTITY else (*keys, ACCESS_CHANGED)

    def run_again(self, context: ExecutionContext) -> Execution:
        """Like `run`, for a transaction whose read set has the `records`, and whose catalog is that of the plan."""
        if self._locks_rows:
            context.transaction.check_writable("SELECT with a locking clause")
        return self._resume(context)

    def _resume(self, context: ExecutionContext) -> Execution:
        notes = context.transaction.notes
        notes.statements += 1
        if self._intents and notes.intents is not self._intents:
            notes.intents = {**notes.intents, **self._intents} if notes.intents else self._intents
        if not notes.uses:
            notes.uses = self.uses
        elif not self.uses <= notes.uses:
            notes.uses = {*notes.uses, *self.uses}
        self._enter(context)
        context.parameters = self._convert(context.parameters, context.now)
        return self._execute(context) if identity() is FIRST_IDENTITY else _discreetly(self._execute, context)

    def _enter(self, context: ExecutionContext) -> None:
        context.engine = self._engine
        context.tallies = self._engine.tallies[context.transaction.database]
        if self._needs_types:
            use_types(context.unrecorded_catalog())

    def export(self, context: ExecutionContext) -> Export | None:
        """After `run` with this context: an execution to use instead, if it can return the rows as records."""
        export = self._export()
        return None if export is None else export(context)

    def run_for_all(
        self,
        rows: Sequence[Row],
        declared: tuple[str | None, ...],
        prepared: Callable[[Row], PreparedStatement],
        context: ExecutionContext,
    ) -> Execution | None:
        """Like `run_again`, but for all these rows of parameters at once. None if the statement cannot do that.

        Args:
            prepared: returns this statement, prepared for one of the rows.
        """
        bulk = self._insert_all()
        self._enter(context)
        if bulk is not None:
            converted = self._convert_all(rows, declared, prepared, context.now)
            return None if converted is None else bulk.insert(bulk.compute(converted, context))(context)
        if context.deferral is not None and context.deferral.is_copying and (execute := self._copy_all()):
            converted = context.kept[copied.COPIED] = self._convert_all(rows, declared, prepared, context.now)
            return None if converted is None else _discreetly(execute, context)
        return None

    def run_for_copy(self, rows: Iterable[Row], context: ExecutionContext) -> Execution:
        """Like `run`, for all `converted` rows of a COPY that `copies_at_end`. The context has the first of them."""
        self.run(context).close()
        if (execute := self._copy_all()) is None:
            raise FeatureNotSupportedError("COPY cannot compute these rows", hint="Use INSERT.")
        context.kept[copied.COPIED] = rows
        return _discreetly(execute, context)

    def converted(
        self,
        rows: Sequence[Row],
        declared: tuple[str | None, ...],
        prepared: Callable[[Row], PreparedStatement],
        now: datetime,
    ) -> list[Row]:
        """Rows of parameters, with the types of the plan. For the arguments, see `run_for_all`."""
        if (converted := self._convert_all(rows, declared, prepared, now)) is not None:
            return converted
        statements = list(map(prepared, with_pauses(rows)))
        if any(each._parameter_types != self._parameter_types for each in statements):
            raise DatatypeMismatchError("the rows of a COPY have values of different types")
        return [each._convert(row, now) for each, row in zip(with_pauses(statements), rows, strict=True)]

    def _convert_all(
        self,
        rows: Sequence[Row],
        declared: tuple[str | None, ...],
        prepared: Callable[[Row], PreparedStatement],
        now: datetime,
    ) -> list[Row] | None:
        types = self._text_types if declared == self.signature[1] else None  # A NULL may have taken another type.
        if types is not None and are_texts(map(type, chain.from_iterable(rows))):
            return from_texts(types, rows, now)
        converted = []
        for row in with_pauses(rows):
            statement = prepared(row)
            if not statement.has_plan_of(self):
                return None
            converted.append(statement._convert(row, now))
        return converted

    def for_any_values(
        self, declared: tuple[str | None, ...], prepare: Callable[[Row], PreparedStatement]
    ) -> Callable[[Row], PreparedStatement]:
        """Finds the statement for any values of these declared types. It calls `prepare` only for new types."""
        known: dict[ValueTypes, PreparedStatement] = {}
        last = self

        def prepared_for(values: Row) -> PreparedStatement:
            nonlocal last
            if (types := python_types(values)) not in known:
                last = known[types] = last if last.accepts(values, declared) else prepare(values)
            return known[types]

        return prepared_for

    def has_plan_of(self, other: PreparedStatement) -> bool:
        """Whether the two differ only in how they convert their parameters."""
        return self._execute is other._execute


def _discreetly(execute: Execute, context: ExecutionContext) -> Execution:
    """An execution whose errors quote no rows that the current role may not read."""
    try:
        return (yield from execute(context))
    except SqlError as error:
        hide_unreadable_rows(error, context.catalog())
        raise


class Planned(Frozen):
    """A compiled plan, and the conditions under which it is valid.

    Attributes:
        columns: the result columns.
        parameter_types: the types of the parameters in this plan.
        tables: the tables that it uses.
        expanded: the keys of the views and routines whose definitions it contains, and the records of the views.
            Also the keys of relations that it looked for in vain.
        assumptions: the row counts and statistics for which the optimizer chose the plan.
        needs_literals: whether literals instead of the parameters could give a better plan, or another result.
        reads_much: whether a run can take longer than planning, so that a plan for each text could be worth it.
        needs: the privileges that it needs.
        export, insert_all, copy_all, uses_routines: see `StatementBuilder`.
        as_values, copies_at_end, is_pure, is_read_only, may_only_read, literal_checks: see `PreparedStatement`.
        runs_in_portions, writes_by_key: likewise.
        intents, uses: see `LockNotes`.
        reliance: the catalogs in which it is valid.
        column_types: the types of `columns`, as a routine sees them: with domains and modifiers.
        needs_types: whether a run must call `use_types`. Partition keys and the expressions of indexes are bound when
            they are first needed, and that can be in another task than the one that has made the plan.
        charge: its memory.
    """

    columns: tuple[ColumnInfo, ...]
    parameter_types: tuple[SqlType, ...]
    tables: tuple[TableRows, ...]
    expanded: tuple[tuple[bytes, bytes | None], ...]
    assumptions: Assumptions
    needs_literals: bool
    reads_much: bool
    needs: Needs
    execute: Execute
    export: Callable[[], Callable[[ExecutionContext], Export | None] | None]
    insert_all: Callable[[], BulkInsert | None]
    copy_all: Callable[[], Execute | None]
    copies_at_end: bool
    uses_routines: bool
    is_pure: bool
    is_read_only: bool
    may_only_read: bool
    intents: Locks
    uses: frozenset[tuple[bytes, Modes]]
    reliance: Reliance
    column_types: tuple[SqlType, ...]
    as_values: Callable[[Row], Row] | None
    literal_checks: Callable[[bool | None], tuple[literal_casts.Check, ...]]
    needs_types: bool
    runs_in_portions: bool
    writes_by_key: bool
    charge: Charge
