"""What the routines of one statement share, and what happens around every statement that runs routines.

    Activation   one for a client's statement: its transaction, notices, cursors, and the stack of running routines
      Running    one for each statement with routines, at any depth: the `events` that wait for its end
      Frame      one for each call: its variables (`frames`)

A statement must not see what the functions that it calls write. So if it calls a VOLATILE function, its scans read a
copy of the transaction from its start (`ExecutionContext.before`), while the functions use the transaction itself.
A STABLE function reads that copy too, and so does not see the rows that its statement has changed.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from mynode.base.errors import MyNodeError
from mynode.base.limits import MAX_NOTICE_CHARS
from mynode.base.sql_errors import ObjectInUseError, StatementTooComplexError
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog
from mynode.relation.roles import EXECUTE, USAGE
from mynode.relation.routines import Routine
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.binding.names import TableNames
from mynode.sql.execution.context import Execute, Execution, ExecutionContext, Memory
from mynode.sql.execution.deferral import Deferral
from mynode.sql.execution.output import KeptBatches
from mynode.sql.plan.result import Completion, Notice
from mynode.sql.routines.events import Events
from mynode.sql.syntax import ast

if TYPE_CHECKING:
    from mynode.sql.routines.frames import Frame, Known
    from mynode.sql.routines.invocation import Instance
    from mynode.sql.routines.plpgsql.cursors import RoutineCursor
    from mynode.sql.routines.segments import Rest

_FRAMES_SHOWN = 20
_CHARS_PER_NOTICE = 40
"""What a notice takes besides its texts."""


class Activation:
    """The state of all routines that run for one statement of a client.

    Attributes:
        transaction: that of the client's statement. Its context would form a cycle, and so keep the view open.
        frames: the running routines, the innermost last.
        cursors: the open cursors by name.
        changing: the tables of the running statements that change rows.
        altering: the tables whose definition a running statement changes.
        allowed: the routines whose privileges were checked, each with the role.
        effects: counts notices, calls of VOLATILE routines, their writes, and changes of settings.
        changes: counts the effects after which a name in a routine may have another meaning.
        recorded: the plans whose `PreparedStatement.records` the transaction has read since the last of these.
        kept: like `ExecutionContext.kept`, for what all its statements share.
        memory: counts the rows that routines hold, and has their temporary file.
        resumed: the procedure that the next CALL continues; see `segments`.
    """

    __slots__ = (
        "_left_out", "_notice_chars", "_notices", "allowed", "altering", "changes", "changing", "cursors",
        "effects", "frames", "kept", "memory", "recorded", "resumed", "transaction", "trigger_depth",
    )  # fmt: skip

    def __init__(self, transaction: Transaction) -> None:
        self.transaction = transaction
        self.frames: list[Frame] = []
        self.cursors: dict[str, RoutineCursor] = {}
        self.changing: list[Table] = []
        self.altering: list[Table] = []
        self.allowed: set[tuple[int, str]] = set()
        self.recorded: set[object] = set()
        self.kept: dict[object, object] = {}
        self.memory = Memory()
        self.effects = self.changes = self.trigger_depth = 0
        self.resumed: tuple[Instance, Rest] | None = None
        self._notices: list[Notice] = []
        self._notice_chars = self._left_out = 0

    def notify(self, notice: Notice) -> None:
        """Add a notice for the client. Beyond `MAX_NOTICE_CHARS`, notices are only counted."""
        self.effects += 1
        self._notice_chars += len(notice.message) + len(notice.detail or "") + _CHARS_PER_NOTICE
        if self._notice_chars <= MAX_NOTICE_CHARS:
            self._notices.append(notice)
        else:
            self._left_out += 1

    def note_change(self) -> None:
        """The catalog, the role or the settings may have changed."""
        self.effects += 1
        self.changes += 1
        self.recorded.clear()

    def notices(self) -> tuple[Notice, ...]:
        """All notices so far."""
        if not self._left_out:
            return tuple(self._notices)
        return *self._notices, Notice(f"{self._left_out:,} more notices were left out", "01000", "WARNING")

    def stack(self) -> str:
        """The running routines with their lines, the innermost first."""
        return "\n".join(frame.place() for frame in reversed(self.frames[-_FRAMES_SHOWN:]))

    def check_tables_in_use(self, catalog: Catalog) -> None:
        """Raises `ObjectInUseError` if a routine has changed a table under a statement that is writing to it."""
        for table in (*self.changing, *self.altering):
            now = catalog.tables.get(table.key)
            if now is None or _layout(now) != _layout(table):
                raise in_use(table)


def _layout(table: Table) -> object:
    columns = [(column.slot, column.type, column.not_null, column.refuses_null) for column in table.columns]
    return table.id, columns, table.primary_key, table.indexes, table.checks, table.foreign_keys


def in_use(table: Table) -> ObjectInUseError:
    """The error for a routine that interferes with the statement that called it."""
    return ObjectInUseError(f'cannot change "{table.name}" because it is being used by active queries in this session')


class Running:
    """One running statement that calls functions or fires triggers.

    Attributes:
        known: what the last call of each routine has used, and in which circumstances.
    """

    __slots__ = ("activation", "events", "known")

    def __init__(self, activation: Activation, memory: Memory) -> None:
        self.activation = activation
        self.events = Events(memory)
        self.known: dict[Instance, tuple[object, Known]] = {}


def running_in(context: ExecutionContext) -> Running:
    """The statement's state. It is created here for expressions outside of plans, such as the arguments of EXECUTE."""
    if context.routines is None:
        context.routines = Running(Activation(context.transaction), context.memory)
    return context.routines


def with_routines(
    node: plan.Plan,
    tree: ast.Statement,
    tables: TableNames,
    calls: Sequence[tuple[Routine, ast.FunctionCall]],
) -> Callable[[Execute], Execute]:
    """The wrapper for a statement that calls functions or fires triggers."""
    need_schemas(tree, calls, tables)
    for routine, _ in () if isinstance(node, plan.SchemaPlan) else calls:
        if routine.aggregation is not None:  # It has a result even if it never gets a row.
            tables.need(EXECUTE, routine)
    calls_writers = any(routine.volatility == "v" for routine, _ in calls)
    is_query = isinstance(node, plan.Select)
    calls_readers = any(routine.volatility == "s" for routine, _ in calls)
    only_reads = isinstance(node.plan if isinstance(node, plan.Explain) else node, plan.Select)
    freezes = (calls_writers or (calls_readers and not only_reads)) and bool(tables.used)
    changing = list(tables.used.values()) if isinstance(node, (plan.DataPlan, plan.Explain)) and not is_query else []
    altering = [node.table] if isinstance(node, plan.AlterTable) and node.table is not None else []

    def to_end(execute: Execute, context: ExecutionContext, running: Running, batches: KeptBatches) -> Completion:
        activation = running.activation
        if freezes:
            context.before = context.transaction.at_present()
        outer = activation.changing, activation.altering
        activation.changing, activation.altering = outer[0] + changing, outer[1] + altering
        try:
            execution = execute(context)
            while True:
                batches.add(next(execution))
        except StopIteration as ended:
            completion: Completion = ended.value
            running.events.run(context.transaction.writes)
            return completion
        finally:
            activation.changing, activation.altering = outer

    def run(execute: Execute, context: ExecutionContext) -> Execution:
        is_outermost = context.routines is None
        activation = Activation(context.transaction) if context.routines is None else context.routines.activation
        running = context.routines = Running(activation, context.memory)
        own_deferral = Deferral() if context.deferral is None else None
        context.deferral = context.deferral or own_deferral
        batches = KeptBatches()
        try:
            with _reporting(activation), closing(running.events):
                if is_query and not calls_writers:
                    completion = yield from execute(context)
                else:  # No row leaves before the statement can no longer be run again.
                    completion = to_end(execute, context, running, batches)
                if own_deferral is not None and own_deferral.has_notes:
                    own_deferral.settle(context, at_end=True)
            for name, cursor in list(activation.cursors.items()) if is_outermost else ():
                if cursor.is_for_caller and context.settings and context.settings.adopt_cursor(name, cursor.cursor):
                    del activation.cursors[name]
        finally:
            for cursor in activation.cursors.values() if is_outermost else ():
                cursor.close()
        yield from batches
        notices = activation.notices() if is_outermost else ()
        return replace(completion, notices=completion.notices + notices) if notices else completion

    return lambda execute: partial(run, execute)


@contextmanager
def _reporting(activation: Activation) -> Iterator[None]:
    try:
        yield
    except MyNodeError as error:
        error.notices = activation.notices() if not activation.frames else ()
        raise
    except RecursionError:
        raise too_deep() from None


def too_deep() -> StatementTooComplexError:
    """The error for endless recursion."""
    return StatementTooComplexError(
        "stack depth limit exceeded", hint="Check for a function or trigger that calls itself without end."
    )


def need_schemas(tree: object, calls: Sequence[tuple[Routine, ast.FunctionCall]], tables: TableNames) -> None:
    """Note that the calls in the statement's own text need USAGE on the schemas of their routines."""
    written = {id(node) for node in ast.walk(tree) if isinstance(node, ast.FunctionCall)} if calls else ()
    for routine, call in calls:
        if id(call) in written and routine.schema in tables.catalog.schemas:
            tables.need(USAGE, tables.catalog.schemas[routine.schema])
