"""VACUUM FULL. The statement checks its tables and its user; `server.space.cleaner` does the work."""

from __future__ import annotations

from typing import Final

from mynode.base.pausing import NodeRequest
from mynode.mvcc.transaction import Transaction
from mynode.relation.roles import OPERATOR, OWNERSHIP
from mynode.session.api import Completion, Notice
from mynode.session.effects import Backoff
from mynode.session.runner import Runner
from mynode.session.steps import Steps, WriteResult
from mynode.sql.catalog.privileges import current_role, has_privilege, is_member, require_operator
from mynode.sql.engine.engine import ParsedStatement, SqlEngine
from mynode.sql.syntax import ast

_NOT_ALLOWED: Final = "skipping VACUUM FULL --- only an operator or the owner of the database can run it"
SKIPPED: Final = WriteResult(Completion("VACUUM", -1, notices=(Notice(_NOT_ALLOWED, "01000", "WARNING"),)))
"""As in PostgreSQL, a script goes on."""


class Vacuum(NodeRequest):
    """Collect all garbage, and compact the files of all nodes.

    Attributes:
        ends_history: whether the history is given up too.
    """

    ends_history: bool


def checked_vacuum(runner: Runner, engine: SqlEngine, parsed: ParsedStatement) -> Steps[Vacuum | None]:
    """The request of this statement; None if the role may not run it.

    No view outlives the call, since it would keep the file from shrinking.
    """
    vacuum = _check(engine, parsed, (yield from runner.source()))
    yield Backoff(1)  # Whoever drives these steps holds the answer to the last effect, and that was a view.
    return vacuum


def _check(engine: SqlEngine, parsed: ParsedStatement, source: Transaction) -> Vacuum | None:
    engine.describe(parsed, source, ())
    catalog = engine.catalog(source)
    if isinstance(parsed.ast, ast.Maintain) and parsed.ast.discards_history:
        require_operator(catalog, "discard the history")
        return Vacuum(ends_history=True)
    role = current_role(catalog)
    is_operator = is_member(catalog, role, catalog.roles[OPERATOR])
    return Vacuum(ends_history=False) if is_operator or has_privilege(catalog, role, catalog.here, OWNERSHIP) else None
