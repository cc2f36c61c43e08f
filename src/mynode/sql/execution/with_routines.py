"""What happens around every statement that runs routines. `runtime.activation` has the state that they share.

A statement must not see what the functions that it calls write. So if it calls a VOLATILE function, its scans read a
copy of the transaction from its start (`ExecutionContext.before`), while the functions use the transaction itself.
A STABLE function reads that copy too, and so does not see the rows that its statement has changed.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace

from mynode.base.errors import MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.sql_errors import StatementTooComplexError
from mynode.relation.schema import Table
from mynode.sql import plan
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.catalog.statement_facts import Facts
from mynode.sql.execution.deferred_checks import settle
from mynode.sql.execution.output import KeptBatches
from mynode.sql.runtime.activation import Activation, Running
from mynode.sql.runtime.context import Execute, Execution, ExecutionContext
from mynode.sql.runtime.deferral import Deferral
from mynode.sql.runtime.result import Completion


class RoutineScope(Frozen, eq=False):
    """How a statement runs that calls functions or fires triggers.

    Attributes:
        streams: its rows can leave at once. Otherwise none leaves before the statement can no longer be run again.
        freezes: its scans read a copy of the transaction.
        changing, altering: what it adds to those of the `Activation`.
    """

    streams: bool
    freezes: bool
    changing: list[Table]
    altering: list[Table]

    @classmethod
    def of(cls, node: plan.Plan, tables: TableNames, facts: Facts) -> RoutineScope:
        """For a plan with these tables and calls."""
        node = node.query if isinstance(node, plan.CreateTableAs) and node.changes else node
        is_query = isinstance(node, plan.Select)
        calls_reader = any(routine.volatility == "s" for routine, _ in facts.calls)
        only_reads = isinstance(node.plan if isinstance(node, plan.Explain) else node, plan.Select)
        return cls(
            is_query and not facts.calls_writer,
            (facts.calls_writer or (calls_reader and not only_reads)) and bool(tables.used),
            list(tables.used.values()) if isinstance(node, (plan.DataPlan, plan.Explain)) and not is_query else [],
            [node.table] if isinstance(node, plan.AlterTable) and node.table is not None else [],
        )

    def run(self, execute: Execute, context: ExecutionContext) -> Execution:
        """Run the statement, and then the events that it has queued."""
        is_outermost = context.routines is None
        activation = Activation(context.transaction) if context.routines is None else context.routines.activation
        running = context.routines = Running(activation, context.memory)
        own_deferral = Deferral() if context.deferral is None else None
        context.deferral = context.deferral or own_deferral
        batches = KeptBatches()
        try:
            with _reporting(activation), closing(running.events):
                if self.streams:
                    completion = yield from execute(context)
                else:
                    completion = self._to_end(execute, context, running, batches)
                if own_deferral is not None and own_deferral.has_notes:
                    settle(own_deferral, context, at_end=True)
            for name, cursor in list(activation.cursors.items()) if is_outermost else ():
                if context.settings and cursor.hand_over(name, context.settings):
                    del activation.cursors[name]
        finally:
            for cursor in activation.cursors.values() if is_outermost else ():
                cursor.close()
        yield from batches
        notices = activation.notices() if is_outermost else ()
        return replace(completion, notices=completion.notices + notices) if notices else completion

    def _to_end(
        self, execute: Execute, context: ExecutionContext, running: Running, batches: KeptBatches
    ) -> Completion:
        activation = running.activation
        if self.freezes:
            context.before = context.transaction.at_present()
        outer = activation.changing, activation.altering
        activation.changing, activation.altering = outer[0] + self.changing, outer[1] + self.altering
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
