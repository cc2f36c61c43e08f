"""One call of a routine: its variables, and the statements and expressions that use them.

Each variable has a slot, and is a parameter for the engine: `total + NEW.price` is bound as `$5 + entry3($2)`. So a
statement is planned once for all values. It is planned again if what it uses changes, or if a `record` has another
type. An expression without sub-queries is only compiled, which makes it several times as fast.

Finding a plan takes longer than most expressions do. So the calls of a routine share what they have found (`Known`),
while the catalog, the role and the settings are the same. A call checks these when it begins, and after each change.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace as changed
from functools import partial
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Final, TypeAlias, TypeGuard

from msgspec.structs import replace

from mynode.base.frozen import Frozen
from mynode.base.sql_errors import (
    CardinalityError,
    FeatureNotSupportedError,
    ProgramLimitExceededError,
    SqlError,
    SqlSyntaxError,
)
from mynode.relation.catalog import changes_catalog
from mynode.relation.definitions import is_bound
from mynode.relation.indexes import IndexTooBigError
from mynode.relation.keys import row_prefix
from mynode.relation.known_catalog import lasting_plans
from mynode.relation.roles import viewer
from mynode.sql.analysis.routines.data_types import DataType, plans_of
from mynode.sql.analysis.routines.embedded_sql import LONGEST_TEXT_SHOWN, Sql, only_expression, parameters_of
from mynode.sql.builtins.system import HAS_SET, refresh, settings_of
from mynode.sql.catalog.session_context import session_context
from mynode.sql.catalog.usable_path import use_usable_path
from mynode.sql.execution.nested import engine_of
from mynode.sql.execution.prepared import PreparedStatement
from mynode.sql.execution.suspended import SuspendedQuery
from mynode.sql.routines import settings
from mynode.sql.routines.compiled import Compiled, Simple, compile_expression, keep, kept
from mynode.sql.runtime.activation import Running, in_use
from mynode.sql.runtime.context import Execute, ExecutionContext, Memory
from mynode.sql.runtime.result import ColumnInfo, Completion
from mynode.sql.syntax import ast
from mynode.values.types import Row, SqlType, Value

if TYPE_CHECKING:
    from mynode.sql.routines.invocation import Instance

Sink: TypeAlias = Callable[[list[Row], Sequence[str], Sequence[SqlType]], None]
"""Takes each batch of a statement's rows, with the names and types of its columns."""
OPENS: Final = 0
"""As `most`: a query is opened for a cursor, and computes its rows only when `Result.rest` is asked for them."""
_NO_TABLES: Final[Mapping[str, int]] = {}


def _may_have_many_rows(statement: ast.Statement) -> TypeGuard[ast.Query]:
    return isinstance(statement, ast.Query) and statement.limit is None and not only_expression(statement)


class OpenQuery(Frozen):
    """The rest of a cursor's query.

    Attributes:
        compute: gives more rows to the `Sink`: so many if they have locks or effects, otherwise a batch. Returns
            whether further rows may follow.
        query: given if the rows have locks or effects.
    """

    compute: Callable[[float], bool]
    close: Callable[[], object]
    query: SuspendedQuery | None = None


class Result(Frozen):
    """What a statement returned. `names` is empty unless it is a statement that returns rows.

    Attributes:
        rows: at least the first two, unless they went into a `Sink`.
        columns: those of a planned statement, as a client sees them. With `ast.Query.with_keys`, they and the rows have
            one more than `names`.
        rest: see `OPENS`. None if the statement has run to its end.
    """

    names: Sequence[str]
    types: Sequence[SqlType]
    rows: list[Row]
    completion: Completion
    columns: tuple[ColumnInfo, ...] = ()
    rest: OpenQuery | None = None


def _run(
    ready: _Ready, start: Execute, context: ExecutionContext, most: int | None, into: Sink | None
) -> tuple[list[Row], Completion]:
    """Run a statement to its end, or until it has returned `most` rows. For the rows, see `Result`."""
    execution, prepared = start(context), ready.prepared
    rows: list[Row] = []
    try:
        while most is None or len(rows) < most:
            batch = next(execution)
            if prepared.as_values is not None:
                batch = list(map(prepared.as_values, batch))
            if into is not None:
                into(batch, ready.names, ready.types)
            elif len(rows) < 2:
                rows += batch
    except StopIteration as ended:
        return rows, ended.value
    execution.close()
    return rows, Completion("SELECT", len(rows))


def _give(ready: _Ready, into: Sink, batch: list[Row]) -> None:
    as_values = ready.prepared.as_values
    into(batch if as_values is None else list(map(as_values, batch)), ready.names, ready.types)


class _Ready(Frozen, eq=False):
    """A plan, with what each of its runs would otherwise derive again.

    Attributes:
        names, types: those of `Result`.
        has_locks: see `Frame._with_locks`.
    """

    prepared: PreparedStatement
    names: tuple[str, ...]
    types: Sequence[SqlType]
    is_query: bool
    has_locks: bool


def _ready(prepared: PreparedStatement, statement: ast.Statement) -> _Ready:
    width = len(prepared.columns) - (isinstance(statement, ast.Query) and statement.with_keys)
    names, types = tuple([column.name for column in prepared.columns[:width]]), prepared.column_types[:width]
    has_locks = bool(prepared.uses) or not prepared.is_read_only
    return _Ready(prepared, names, types, isinstance(statement, ast.Query), has_locks)


class _Found[T](Frozen):
    """What was made for variables of certain `types`. `pick` takes these from the types of all variables."""

    made: T
    pick: Callable[[Sequence[SqlType]], object]
    types: object


def _found[T](made: T, sql: Sql, types: Sequence[SqlType]) -> _Found[T]:
    slots = sql.slots  # A tuple of types is compared faster than a single type.
    pick = itemgetter(*slots, slots[0]) if slots else itemgetter(slice(0))
    return _Found(made, pick, pick(types))


class Known:
    """What the calls of one routine have looked up, with one catalog, role and set of settings.

    Attributes:
        expressions, plans: the role has their privileges.
        steps, declared: see `BodyFrame`. They are empty until its first call.
    """

    __slots__ = ("declared", "expressions", "plans", "steps")

    def __init__(self) -> None:
        self.expressions: dict[Sql, _Found[Simple | None]] = {}
        self.plans: dict[Sql, _Found[_Ready]] = {}
        self.steps: list[Callable[..., Any]] = []
        self.declared: list[DataType] = []


_NOTHING_KNOWN: Final = Known()


class Frame:
    """A running routine.

    Attributes:
        values, types: those of its variables, by slot.
        tables: the slots of the transition tables, each an array of rows, by name.
        may_write: false in a routine that is not VOLATILE, and in everything that it calls.
        at: the line and the kind of the statement that it is running.
    """

    __slots__ = (
        "_changes", "_known", "_running", "activation", "at", "context", "instance",
        "may_write", "tables", "types", "values",
    )  # fmt: skip

    def __init__(self, caller: ExecutionContext, running: Running, instance: Instance) -> None:
        activation = self.activation = running.activation
        self.may_write: bool = instance.is_volatile and (not activation.frames or activation.frames[-1].may_write)
        transaction = activation.transaction if self.may_write else caller.before or caller.transaction
        self.context = replace(
            caller,
            transaction=transaction,
            writer=activation.transaction,
            before=None,
            unsettled=None,
            kept={},
            routines=running,
        )
        self.values: list[Any] = []
        self.types: list[SqlType] = []
        self.tables: Mapping[str, int] = _NO_TABLES
        self.at = 0, ""
        self.instance, self._running = instance, running
        self._known = _NOTHING_KNOWN
        self._changes = -1
        """`Activation.changes` when `_known` was looked up."""

    def place(self) -> str:
        """Where the routine is, for the context of an error."""
        title, (line, doing) = self.instance.title(self.context), self.at
        return f"{title} line {line} at {doing}" if line else title + doing

    def enter(self) -> Known:
        """Begin the call, once its role and settings are in force. Most calls find the same as the one before."""
        transaction, changes = self.context.transaction, self.activation.changes
        state = changes, transaction, transaction.view, viewer(), session_context()
        last: tuple[object, Known] | None = self._running.known.get(self.instance)
        if last is None or last[0] != state:
            last = self._running.known[self.instance] = state, self._look_up()
        self._known, self._changes = last[1], changes
        return last[1]

    def follow(self) -> Known:
        """What is known now. Call it after anything that may have changed the catalog, the role or the settings."""
        if self._changes != self.activation.changes:
            self._changes = self.activation.changes
            if (known := self._look_up()) is not self._known:
                self._known = known
                self._forget()
        return self._known

    def _follow_now(self) -> Known:
        """Like `follow`, for adding to it. Other statements will use that, so it does not rely on `_changes`."""
        self._changes = -1
        return self.follow()

    def _look_up(self) -> Known:
        use_usable_path(catalog := self.context.unrecorded_catalog())
        plans, key = plans_of(catalog), (self.instance, session_context(), viewer())
        known: Known | None = plans.get(key)
        if known is None:
            plans.put(key, len(self.instance.routine.code), known := Known())
        return known

    def _forget(self) -> None:
        """Names may have other meanings from now on."""

    def _parameters(self, sql: Sql) -> Row:
        """The values of the variables, for this statement or expression."""
        return tuple(self.values)

    # --- expressions --------------------------------------------------------------------------------------------------

    def evaluate(self, sql: Sql, *, with_domain: bool = False) -> tuple[Value, SqlType]:
        """The value of an expression, and its type."""
        known = self._known if self._changes == self.activation.changes else self.follow()
        found = known.expressions.get(sql)
        if found is None or found.pick(self.types) != found.types:
            found = self._expression(sql)
        if (simple := found.made) is None:
            value, whole = self._queried(sql)
            return value, whole.identity if with_domain else whole.base
        context = self.context
        context.parameters, context.kept = self._parameters(sql), {}
        return simple.compute(context)[0], simple.whole.identity if with_domain else simple.type

    def is_simple(self, sql: Sql) -> bool:
        """Whether `evaluate` needs no query. The types of the variables must never change."""
        return (self.follow().expressions.get(sql) or self._expression(sql)).made is not None

    def bind(self, sql: Sql) -> Simple | None:
        """The expression for the present types of the variables. None if it needs a query."""
        return self._expression(sql).made

    def _expression(self, sql: Sql) -> _Found[Simple | None]:
        found = self._follow_now().expressions[sql] = _found(self._compiled(sql), sql, self.types)
        return found

    def _queried(self, sql: Sql) -> tuple[Value, SqlType]:
        result = self.execute(sql, most=2)
        if len(result.types) != 1:
            raise SqlSyntaxError(f"query returned {len(result.types)} columns")
        if len(result.rows) > 1:
            raise CardinalityError("query returned more than one row")
        return result.rows[0][0] if result.rows else None, result.types[0]

    def _compiled(self, sql: Sql) -> Simple | None:
        if sql.expression is None:
            return None
        catalog = self.context.unrecorded_catalog()
        key = Simple, self._key(sql, self.types)
        found: Compiled | None = kept(key, catalog)
        if found is None:
            keep(key, catalog, sql, found := compile_expression(sql, self.types, catalog))
        if found.simple is not None:
            found.simple.needs.check(catalog)
        return found.simple

    # --- statements ---------------------------------------------------------------------------------------------------

    def execute(self, sql: Sql, *, most: int | None = None, into: Sink | None = None) -> Result:
        """Run a statement with the variables as parameters.

        Args:
            most: a query may stop after this many rows. See also `OPENS`.
            into: takes all rows.
        """
        return self._execute(sql, self._parameters(sql), self.types, self.tables, most, into)

    def execute_text(
        self, text: str, arguments: Sequence[tuple[Value, SqlType]], into: Sink | None, *, opens: bool = False
    ) -> Result:
        """Run a statement that was put together at run time. It sees the arguments, but no variables.

        Without arguments, texts that differ only in their literals share a plan, as those of clients do.
        """
        plans = lasting_plans(self.context.unrecorded_catalog())
        sql: Sql | None = plans.get((text, len(arguments)))
        if sql is None:
            sql = Sql(text, {}, len(arguments))
            if arguments or "$" in text or not self._has_general_form(sql):
                plans.put((text, len(arguments)), len(text), sql)
        given = [*arguments, *((self.values[slot], self.types[slot]) for slot in self.tables.values())]
        tables = {name: slot for slot, name in enumerate(self.tables, len(arguments))}
        values, types = tuple([each for each, _ in given]), [each for _, each in given]
        return self._execute(sql, values, types, tables, OPENS if opens else None, into)

    def _has_general_form(self, sql: Sql) -> bool:
        """Lets the engine parse the statement, and tells whether it has seen similar ones."""
        if self.tables:
            return False
        try:
            sql.parsed = engine_of(self.context).parse(sql.text)
        except SqlError:  # `_execute` reports it, with its context.
            return False
        return sql.parsed.general is not None

    def _execute(
        self,
        sql: Sql,
        values: Row,
        types: Sequence[SqlType],
        tables: Mapping[str, int],
        most: int | None,
        into: Sink | None,
    ) -> Result:
        transaction, self.context.kept = self.context.transaction, {}  # The statement can outdate what was kept.
        postponed, transaction.postponed = transaction.postponed, None  # They belong to the statement around this one.
        try:
            parsed, is_data = sql.parsed, sql.is_on_data
            if is_lasting := is_data and types is self.types and parsed.control is None:
                ready = self._known_plan(sql, most)
            else:
                called = None
                if isinstance(parsed.control, ast.Execute):
                    sql, values, called = self._called(parsed.control, parsed.text, values)
                    parsed, is_data = sql.parsed, sql.is_on_data
                if not is_data:
                    self.context.must_stay_undoable()
                if parsed.control is not None:
                    result = Result(*settings.run_control(parsed.control, self.context, sql.command))
                    if into is not None:
                        into(result.rows, result.names, result.types)
                    return result
                if not is_data:
                    settings.prepare_for(parsed, self.context)
                ready = _ready(called() if called else self._allowed_plan(sql, types, tables, most), parsed.ast)
            prepared = ready.prepared
            if parsed.locks_rows or not parsed.is_read_only:
                self._check_may_run(sql, prepared)
            if self.context.attempt == "query" and not prepared.may_only_read:
                self.context.must_stay_undoable()
            context, rest = self._new_context(values), None
            if most == OPENS and into and ready.is_query and (prepared.is_read_only or prepared.runs_in_portions):
                rows, completion = list[Row](), Completion("SELECT", 0)
                rest = self._opened(sql, prepared, context, partial(_give, ready, into))
            else:
                start = self._start(ready) if is_lasting else prepared.run
                run = partial(_run, ready, start, context, most if most != OPENS and ready.is_query else None, into)
                rows, completion = self._with_locks(run, prepared) if ready.has_locks else run()
            for notice in completion.notices:
                self.activation.notify(notice)
            if not is_data:
                self.context.forget_results()
                self.activation.check_tables_in_use(self.context.unrecorded_catalog())
            elif HAS_SET in context.kept:
                refresh(self.context)
                self.context.forget_results()
            return Result(ready.names, ready.types, rows, completion, prepared.columns, rest)
        except IndexTooBigError as error:  # The session would complete the index outside of the transaction.
            raise ProgramLimitExceededError(error.message, hint="Create the index outside of a routine.") from None
        except SqlError as error:
            self._note_place(error, sql)
            raise
        finally:
            transaction.postponed = postponed

    def _start(self, ready: _Ready) -> Execute:
        """What starts a plan that will run again. Only its first run reads the definitions of its tables."""
        if self.context.transaction is not self.activation.transaction:
            return ready.prepared.run
        if ready in self.activation.recorded:
            return ready.prepared.run_again
        self.activation.recorded.add(ready)
        return ready.prepared.run

    def _new_context(self, values: Row) -> ExecutionContext:
        memory = Memory(self.activation.memory.held_bytes)
        return replace(self.context, parameters=values, memory=memory, outer={}, kept={}, held=[], measures={})

    def _opened(
        self, sql: Sql, prepared: PreparedStatement, context: ExecutionContext, give: Callable[[list[Row]], None]
    ) -> OpenQuery:
        """Begin the query of a cursor. It does not see what is written from now on."""
        if not prepared.runs_in_portions:
            context.transaction = context.transaction.at_present()
            execution = self._with_locks(partial(prepared.run, context), prepared)

            def read(_count: float) -> bool:
                context.drop_memoized()
                with self._resuming(sql):
                    if (batch := next(execution, None)) is not None:
                        give(batch)
                return batch is not None

            return OpenQuery(read, execution.close)
        query = prepared.suspended(context.parameters, self.activation.memory)

        def compute(count: float) -> bool:
            own = self._new_context(())
            with self._resuming(sql):
                self._with_locks(lambda: deque(map(give, query.portion(count, own)), 0), prepared)
            query.advance()
            if HAS_SET in own.kept:
                refresh(self.context)
                self.context.forget_results()
            return not query.is_done

        compute(0)
        return OpenQuery(compute, query.close, query)

    @contextmanager
    def _resuming(self, sql: Sql) -> Iterator[None]:
        """For more rows of a statement that `_execute` has opened."""
        transaction, self.context.kept = self.context.transaction, {}
        postponed, transaction.postponed = transaction.postponed, None
        try:
            yield
        except SqlError as error:
            self._note_place(error, sql)
            raise
        finally:
            transaction.postponed = postponed

    def _note_place(self, error: SqlError, sql: Sql) -> None:
        if error.context is None and not (sql.is_expression or is_bound(sql.text)):
            error.context = f'SQL statement "{sql.text[:LONGEST_TEXT_SHOWN]}"\n{self.activation.stack()}'
        error.position = None

    def _with_locks[T](self, run: Callable[[], T], prepared: PreparedStatement) -> T:
        """Run a statement that may write or lock, or that reads a table which LOCK TABLE can hold."""
        transaction = self.activation.transaction
        notes = transaction.notes
        if not prepared.is_read_only:
            self.activation.effects += 1
            if changes_catalog(transaction):
                self.activation.note_change()
            notes.begin_step(len(transaction.writes.values))
        if notes.scopes is None:
            return run()
        notes.scopes.note_statement()
        if not notes.scopes.is_eager:
            return run()
        self.context.must_stay_undoable()
        with notes.scopes.waiting(transaction):
            return run()

    def _called(self, call: ast.Execute, text: str, values: Row) -> tuple[Sql, Row, Callable[[], PreparedStatement]]:
        """The prepared statement of the session that EXECUTE runs, its arguments, and what plans it."""
        self.context.must_stay_undoable()
        engine = engine_of(self.context)
        prepare = engine.parse(settings_of(self.context).prepared_text(call.name))
        used = max((each.number for each in ast.walk(call.arguments) if isinstance(each, ast.Parameter)), default=0)
        context = replace(self.context, parameters=values[:used], kept={})
        arguments, declared = engine.arguments(prepare, call, context)
        parsed = engine.called(prepare, call, text)
        sql = Sql(parsed.text, {}, len(arguments))
        sql.parsed = parsed
        return sql, arguments, partial(engine.prepare, parsed, self.context.transaction, arguments, declared)

    def _check_may_run(self, sql: Sql, prepared: PreparedStatement) -> None:
        if sql.parsed.locks_rows and isinstance(sql.parsed.ast, ast.Query):
            if not self.instance.is_volatile:
                raise FeatureNotSupportedError("SELECT FOR UPDATE is not allowed in a non-volatile function")
            self.activation.transaction.check_may_change_rows("SELECT FOR UPDATE")
        if sql.parsed.is_read_only or isinstance(sql.parsed.ast, ast.Query):
            return  # A function in a query checks for itself.
        match sql.parsed.ast:
            case ast.Call() | ast.Do(owner_of=None):
                return
        if not self.may_write:
            raise FeatureNotSupportedError(f"{sql.command} is not allowed in a non-volatile function")
        self.context.transaction.check_may_change_rows(sql.command)
        for table in self.activation.altering:
            if row_prefix(table.id) in prepared.table_keys:
                raise in_use(table)

    def _known_plan(self, sql: Sql, most: int | None) -> _Ready:
        found = self.follow().plans.get(sql)
        if found is not None and found.pick(self.types) == found.types:
            ready = found.made
            if ready in self.activation.recorded or ready.prepared.assumptions.still_hold(self.context.transaction):
                return ready
        ready = _ready(self._allowed_plan(sql, self.types, self.tables, most), sql.parsed.ast)
        self._follow_now().plans[sql] = _found(ready, sql, self.types)
        return ready

    def _allowed_plan(
        self, sql: Sql, types: Sequence[SqlType], tables: Mapping[str, int], most: int | None
    ) -> PreparedStatement:
        prepared = self.plan(sql, types, tables, most)
        prepared.needs.check(self.context.unrecorded_catalog())
        return prepared

    def plan(
        self, sql: Sql, types: Sequence[SqlType], tables: Mapping[str, int], most: int | None = None
    ) -> PreparedStatement:
        """The plan of a statement for variables of these types.

        A query that locks rows or has other effects gets `most` as its LIMIT. Other queries may read ahead instead.
        """
        engine = engine_of(self.context)
        if sql.parsed.general is not None:
            return engine.prepare(sql.parsed, self.context.transaction)
        catalog = self.context.unrecorded_catalog()
        who = catalog.has_row_security and viewer()
        key = self._key(sql, types), who, most, *[(name, slot, types[slot]) for name, slot in tables.items()]

        def find() -> PreparedStatement | None:
            found: PreparedStatement | None = kept(key, catalog)
            return found if found is not None and found.assumptions.still_hold(self.context.transaction) else None

        def make() -> PreparedStatement:
            tree, more = sql.statement(types, tables), tuple(tables.values())
            planned = engine.plan_nested(changed(sql.parsed, ast=tree), parameters_of(sql, types, more), self.context)
            if most and not planned.is_read_only and _may_have_many_rows(tree):
                tree = replace(tree, limit=ast.IntegerLiteral(most, 0))
                planned = engine.plan_nested(
                    changed(sql.parsed, ast=tree), parameters_of(sql, types, more), self.context
                )
            keep(key, catalog, sql, planned)
            return planned

        return find() or engine.planning.get((id(catalog), key), find, make)

    def _key(self, sql: Sql, types: Sequence[SqlType]) -> object:
        use_usable_path(self.context.unrecorded_catalog())
        return sql, session_context(), *[types[slot] for slot in sql.slots]
