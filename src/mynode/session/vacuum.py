"""VACUUM FULL. The statement checks its tables and its user; `actors.auxiliary.collector` does the work."""

from __future__ import annotations

from mynode.base.pausing import Errand
from mynode.base.sql_errors import InsufficientPrivilegeError
from mynode.mvcc.transaction import Transaction
from mynode.session.effects import Backoff
from mynode.session.runner import Runner
from mynode.session.steps import Steps
from mynode.sql.binding.privileges import require_operator
from mynode.sql.engine import ParsedStatement, SqlEngine


class Vacuum(Errand):
    """Collect all garbage, and compact the files of all nodes.

    Attributes:
        ends_history: whether the history is given up too, unless `history_retention` promises it for a time.
    """

    ends_history: bool


def checked_vacuum(runner: Runner, engine: SqlEngine, parsed: ParsedStatement) -> Steps[Vacuum]:
    """The errand of this statement. No view outlives the call, since it would keep the file from shrinking."""
    vacuum = _check(engine, parsed, (yield from runner.source()))
    yield Backoff(1)  # Whoever drives these steps holds the answer to the last effect, and that was a view.
    return vacuum


def _check(engine: SqlEngine, parsed: ParsedStatement, source: Transaction) -> Vacuum:
    engine.describe(parsed, source, ())
    try:
        require_operator(engine.catalog(source), "end the history")
    except InsufficientPrivilegeError:
        return Vacuum(ends_history=False)
    return Vacuum(ends_history=True)
