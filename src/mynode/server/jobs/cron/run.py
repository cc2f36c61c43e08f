"""One run of a job, which commits at most once, and outlasts the node that has begun it.

Invariants:

1. An attempt is stored before its command is sent. It replaces an earlier attempt only if the outcome table says that
   the earlier one has committed nothing. That answer is final, even if its node was only paused (`LocalSession.fence`).
2. The outcome table keeps one statement of a session, so a command with several transactions gets one attempt. A
   procedure needs no such rule, since its first COMMIT stores an outcome.
3. The command runs in a session of its owner, so RESET ROLE gains nothing.
"""

from __future__ import annotations

from contextlib import ExitStack, closing, suppress
from datetime import datetime
from typing import Final

from mynode.base.errors import MyNodeError
from mynode.base.sql_errors import InsufficientPrivilegeError, SerializationFailureError, SqlError
from mynode.machine.outcomes import Refused, stored_outcome
from mynode.relation.roles import SUPERUSER
from mynode.server.jobs.cron.jobs import Attempt, Ending, Job, Jobs
from mynode.server.jobs.own_statements import LocalSession
from mynode.session.settings import DATABASE
from mynode.session.state_changes import split_changes
from mynode.session.steps import decode_result
from mynode.sql.runtime.result import Completion
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse
from mynode.sql.syntax.tokens import split_statements

_RETRIES: Final = 4
"""There is a limit, because a command may be what makes its nodes fail."""
_CONTROL: Final = "begin", "start", "commit", "end", "rollback", "abort"
_WITHOUT_ROWS: Final = "08007"
"""The stored outcome of a statement that has committed, and returned many rows."""
_INTERRUPTED: Final = Ending("failed", "the run was interrupted, and is not repeated")
_UNKNOWN: Final = Ending("failed", "the run was interrupted, and its outcome is unknown")
_LEFT_OPEN: Final = Ending("failed", "the command has left a transaction open, which was rolled back")


async def go_on(jobs: Jobs, job: Job, since: datetime) -> None:
    """Take the job's run one attempt further, or begin the run that stands for the time `since`.

    Raises `MyNodeError` if the cluster does not answer. The run then stays open, like one that needs another attempt.
    """
    if (attempt := job.attempt) is None:
        return await _attempt(jobs, job, since, _RETRIES)
    is_ours = job.is_sealed or job.is_deleted  # The copy of a run must not fence the original.
    ending = await _settled(jobs, attempt) if is_ours else _UNKNOWN
    if ending is None and attempt.retries and job.may_run:
        return await _attempt(jobs, job, job.since, attempt.retries - 1)
    await jobs.finish(job, attempt, ending or _INTERRUPTED)


async def _attempt(jobs: Jobs, job: Job, since: datetime, retries: int) -> None:
    statements, is_atomic = statements_of(job.command)
    attempt = Attempt(jobs.random.randbytes(16), len(statements) + 1, jobs.newest.value.version, retries * is_atomic)
    with ExitStack() as stack:
        try:
            session = stack.enter_context(closing(_session(jobs, job, attempt)))
            await session.run("SELECT")  # It lets the session in, and gives it a process id.
        except MyNodeError as error:
            if error.retryable:
                raise
            if await jobs.claim(job, since, attempt, None):
                await jobs.finish(job, attempt, _failed(error))
            return
        if not await jobs.claim(job, since, attempt, session.connection.pid):
            return
        try:
            ending = await _execute(session, statements)
        except MyNodeError as error:
            stack.close()
            ending = _failed(error)
            if error.retryable or error.sqlstate.startswith("40"):
                if attempt.retries:
                    return
                ending = await _settled(jobs, attempt) or ending
    await jobs.finish(job, attempt, ending)


def _session(jobs: Jobs, job: Job, attempt: Attempt) -> LocalSession:
    role = jobs.catalog().roles.get(job.username)
    if role is None or not role.can_login:
        raise InsufficientPrivilegeError(f'role "{job.username}" is not permitted to log in')
    session = LocalSession(
        jobs.front, attempt.session, role.name, {DATABASE: job.database, "application_name": "pg_cron"}
    )
    session.connection.client.is_postgres = True  # For the default isolation level.
    return session


async def _execute(session: LocalSession, statements: list[str]) -> Ending:
    completion = Completion("", -1)
    for statement in statements:
        done = await session.run(statement)
        completion = completion if done.tag == "COMMIT" else done
    return _LEFT_OPEN if session.is_in_transaction else _succeeded(completion)


async def _settled(jobs: Jobs, attempt: Attempt) -> Ending | None:
    """How an attempt without an answer has ended; None if its last statement has not committed, and never will."""
    failure = MyNodeError("the outcome of the run is not known yet")
    with closing(LocalSession(jobs.front, attempt.session, SUPERUSER, {})) as session:
        session.connection.client.is_own = True
        try:
            await session.fence(attempt.sequence, attempt.floor)
        except MyNodeError as error:  # Only the table says whether this is the outcome.
            failure = error
    outcome = stored_outcome(jobs.newest.value, attempt.session, attempt.sequence, floor=attempt.floor)
    if outcome is None:
        raise failure
    if isinstance(outcome, Refused):
        return _UNKNOWN
    answer = decode_result(split_changes(outcome.result)[0])
    if not isinstance(answer, MyNodeError):
        return _succeeded(answer.completion)
    if answer.sqlstate == _WITHOUT_ROWS:
        return Ending("succeeded", "")
    return None if answer.sqlstate == SerializationFailureError.sqlstate else _failed(answer)


def statements_of(command: str) -> tuple[list[str], bool]:
    """The statements with the implicit transactions of PostgreSQL's `Query`, and whether only the last can commit."""
    written = split_statements(command)
    if len(written) <= 1:
        return written, True
    statements: list[str] = []
    is_open = is_implicit = False
    commits = []
    for statement in written:
        control = _control(statement)
        if isinstance(control, ast.Begin):
            is_open, is_implicit = True, False
        elif not is_open:
            statements.append("BEGIN")
            is_open = is_implicit = True
        statements.append(statement)
        if isinstance(control, (ast.Commit, ast.Rollback)):
            is_open, is_implicit = control.chains, False
            commits.append(len(statements))
    statements += ["COMMIT"] * is_implicit
    return statements, commits in ([], [len(statements)])


def _control(statement: str) -> ast.Statement | None:
    if statement[:8].lower().startswith(_CONTROL):
        with suppress(SqlError):  # The session reports it.
            return parse(statement)
    return None


def _succeeded(completion: Completion) -> Ending:
    word, _, rows = completion.tag.partition(" ")
    return Ending("succeeded", f"{rows} row{'s' * (rows != '1')}" if word == "SELECT" else completion.tag)


def _failed(error: MyNodeError) -> Ending:
    parts = ("ERROR", error.message), ("DETAIL", error.detail), ("HINT", error.hint)
    return Ending("failed", "".join(f"{label}:  {text}\n" for label, text in parts if text))
