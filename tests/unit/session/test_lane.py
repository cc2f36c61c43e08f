"""The hot lane, batch by batch, on one state machine."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest
from structlog.testing import CapturingLogger

from mynode.base.errors import MyNodeError, OutcomeUnknownError, QueryCanceledError
from mynode.base.limits import LANE_STATEMENT_CHARS, LANE_TRIES
from mynode.base.pausing import counted_turns
from mynode.base.sql_errors import DivisionByZeroError, InsufficientPrivilegeError, UniqueViolationError
from mynode.machine.commands import BatchCommand, Command
from mynode.machine.machine import Machine
from mynode.machine.outcomes import Committed, Outcome, Refused
from mynode.relation.roles import Identity, encode_identity
from mynode.session import lane
from mynode.session.api import Completion, Row
from mynode.session.effects import Backoff, Emit, OpenFreshView, RunInLane
from mynode.session.lane_api import LaneAnswer, LaneRefusal, LaneSettled
from mynode.session.steps import WriteResult, decode_result
from mynode.sql.engine import ParsedStatement, SqlEngine
from tests.support.page_engine import memory_engine
from tests.support.sql_sessions import LocalSession, SessionDatabase

UPDATED = WriteResult(Completion("UPDATE 1", 1))
ADD = "UPDATE t SET value = value + 1 WHERE id = ?"


class Database(SessionDatabase):
    """Applies `before` in front of the next command, as another node's proposal may come first."""

    def __init__(self, machine: Machine | None = None) -> None:
        super().__init__(machine=machine)
        self.before: list[tuple[LocalSession, str]] = []
        session = self.session()
        session.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, value INTEGER NOT NULL)")
        session.execute("INSERT INTO t VALUES (1, 10), (2, 20)")
        self.proposals = 0

    def apply(self, command: Command) -> Outcome:
        if self.before:
            (session, sql), later = self.before[0], self.before[1:]
            self.before = []
            session.execute(sql)
            self.before = later
        return super().apply(command)


@pytest.fixture
def database() -> Database:
    return Database()


def run(database: Database, *statements: tuple[LocalSession, str, int]) -> list[LaneAnswer]:
    requests = [session.request(sql, number) for session, sql, number in statements]
    for request in requests:
        assert request.floor == 0
    return database.run_lane(requests)


def result(answer: LaneAnswer) -> WriteResult | MyNodeError:
    assert isinstance(answer, LaneSettled)
    assert isinstance(answer.outcome, Committed)
    return decode_result(answer.outcome.result)


def values(database: Database) -> list[Row]:
    return database.session().execute("SELECT id, value FROM t ORDER BY id")


def test_a_batch_is_one_entry_and_each_statement_sees_those_before_it(database: Database) -> None:
    sessions = [database.session() for _ in range(5)]
    double = "UPDATE t SET value = value * 2 WHERE id = ?"
    answers = run(database, *((session, ADD, 1) for session in sessions[:4]), (sessions[4], double, 1))
    assert [result(answer) for answer in answers] == [UPDATED] * 5
    assert database.proposals == 1
    assert values(database) == [(1, 28), (2, 20)]
    assert [session.execute(ADD, 1, is_retry=True) for session in sessions] == [[]] * 5
    assert values(database) == [(1, 28), (2, 20)], "each is answered from the outcome table"


@pytest.mark.parametrize(
    ("sql", "changed", "rows"),
    [
        (
            "INSERT INTO t VALUES (1, 5) ON CONFLICT (id) DO UPDATE SET value = t.value + excluded.value",
            [1, 1, 1],
            [(1, 25), (2, 20)],
        ),
        ("INSERT INTO t VALUES (3, 5) ON CONFLICT DO NOTHING", [1, 0, 0], [(1, 10), (2, 20), (3, 5)]),
        ("INSERT INTO t SELECT max(id) + 1, 0 FROM t", [1, 1, 1], [(1, 10), (2, 20), (3, 0), (4, 0), (5, 0)]),
        ("UPDATE t SET value = (SELECT max(value) FROM t) + 1 WHERE id = 1", [1, 1, 1], [(1, 23), (2, 20)]),
        ("UPDATE t SET value = t.value + o.value FROM t AS o WHERE t.id < o.id", [1, 1, 1], [(1, 70), (2, 20)]),
        ("DELETE FROM t WHERE id = (SELECT min(id) FROM t) RETURNING id", [1, 1, 0], []),
        ("DELETE FROM t USING t AS o WHERE t.value < o.value", [1, 0, 0], [(2, 20)]),
        ("INSERT INTO counted (t_id) VALUES (1)", [1, 1, 1], [(1, 10), (2, 20)]),
        ("DELETE FROM t WHERE id <= 2", [2, 0, 0], []),
    ],
)
def test_every_kind_of_change_joins_a_batch(database: Database, sql: str, changed: list[int], rows: list[Row]) -> None:
    database.session().execute("CREATE TABLE counted (id SERIAL PRIMARY KEY, t_id INTEGER REFERENCES t (id))")
    results = [result(answer) for answer in database.run_lane([database.session().request(sql) for _ in changed])]
    assert [each.completion.rows_affected for each in results if isinstance(each, WriteResult)] == changed
    assert values(database) == rows


def test_company_is_who_uses_the_same_tables(database: Database) -> None:
    database.session().execute("CREATE TABLE other (id INTEGER PRIMARY KEY)")
    statements = (ADD.replace("?", "1"), "DELETE FROM t WHERE id = 7", "INSERT INTO other VALUES (1)")
    answers = database.run_lane([database.session().request(sql) for sql in statements])
    assert [isinstance(answer, LaneSettled) and answer.had_company for answer in answers] == [True, True, False]


def test_what_finds_no_room_in_a_batch_waits_for_the_next_one(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Each look at the clock ends a turn here, and a statement whose plan is there looks a few times."""
    monkeypatch.setattr(lane, "LANE_BATCH_TURNS", 10)
    database.session().execute(ADD, 2)
    requests = [database.session().request(ADD, 1) for _ in range(50)]
    sizes: list[int] = []
    with counted_turns(1):
        while requests:
            answers = database.run_lane(requests)
            assert [result(answer) for answer in answers] == [UPDATED] * len(answers)
            sizes.append(len(answers))
            del requests[: len(answers)]
    assert 1 < max(sizes) < 10
    assert database.proposals == 1 + len(sizes)
    assert values(database)[0] == (1, 60)


def test_a_statement_that_would_hold_up_the_others_is_sent_back(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    database.session().execute("INSERT INTO t SELECT 10 + a.id * 10 + b.id, 0 FROM t AS a, t AS b")
    before = values(database)
    monkeypatch.setattr(lane, "LANE_STATEMENT_TURNS", 1_000)
    pairs = "t AS a, t AS b, t AS c, t AS d, t AS e, t AS f"
    long = f"UPDATE t SET value = (SELECT count(*) FROM {pairs} WHERE a.id <> t.id)"
    requests = [database.session().request(long), database.session().request(ADD, 1)]
    with counted_turns(1):
        assert database.run_lane(requests) == [LaneRefusal.UNFIT]
    assert values(database) == before
    assert [result(answer) for answer in database.run_lane(requests[1:])] == [UPDATED]


def test_an_error_of_one_statement_is_its_answer_and_leaves_the_others_alone(database: Database) -> None:
    a, b, c = (database.session() for _ in range(3))
    failing = "UPDATE t SET value = value / (id - 2) WHERE id <= ?"
    answers = run(database, (a, ADD, 1), (b, failing, 2), (c, "INSERT INTO t VALUES (?, 0)", 1))
    assert result(answers[0]) == UPDATED
    assert isinstance(result(answers[1]), DivisionByZeroError)
    assert isinstance(result(answers[2]), UniqueViolationError)
    assert values(database) == [(1, 11), (2, 20)]
    with pytest.raises(DivisionByZeroError):
        b.execute(failing, 2, is_retry=True)


def test_a_statement_has_the_privileges_of_its_session(database: Database) -> None:
    admin, user = database.session(), database.session()
    admin.execute("CREATE USER ada")
    ada = encode_identity(Identity("ada", "ada", "ada"))
    for expected in (InsufficientPrivilegeError("permission denied for table t"), UPDATED):
        requests = [replace(user.request(ADD, 1), state=ada), admin.request(ADD, 1)]
        answers = [result(answer) for answer in database.run_lane(requests)]
        assert list(map(repr, answers)) == list(map(repr, (expected, UPDATED)))
        admin.execute("GRANT SELECT, UPDATE ON t TO ada")


def test_a_batch_that_lost_runs_again_on_what_won(database: Database) -> None:
    a, b = database.session(), database.session()
    outside = database.session()
    database.before = [(outside, "UPDATE t SET value = 0 WHERE id = 1")]
    answers = run(database, (a, ADD, 1), (b, ADD, 1))
    assert [result(answer) for answer in answers] == [UPDATED] * 2
    assert values(database) == [(1, 2), (2, 20)]


def test_a_statement_that_got_its_outcome_meanwhile_is_not_run_again(database: Database) -> None:
    a, b = database.session(), database.session()
    elsewhere = database.session(session_id=a.id)
    database.before = [(elsewhere, ADD.replace("?", "2"))]
    answers = run(database, (a, ADD, 1), (b, ADD, 1))
    assert [result(answer) for answer in answers] == [UPDATED] * 2
    assert values(database) == [(1, 11), (2, 21)], "of the two attempts of one number the first counts"


def test_a_batch_that_loses_again_and_again_goes_back(database: Database) -> None:
    outside = database.session()
    database.before = [(outside, "UPDATE t SET value = value + 100 WHERE id = 1")] * LANE_TRIES
    assert run(database, (database.session(), ADD, 1)) == [LaneRefusal.NOT_EXECUTED]
    assert values(database) == [(1, 10 + 100 * LANE_TRIES), (2, 20)]


def test_without_an_outcome_a_statement_may_be_executed(database: Database) -> None:
    a, b = database.session(), database.session()
    database.loses_outcomes = True
    too_large = (b, f"UPDATE t SET value = 0 WHERE id = ? AND '{'x' * LANE_STATEMENT_CHARS}' <> ''", 1)
    assert run(database, (a, ADD, 1), too_large) == [LaneRefusal.MAYBE_EXECUTED, LaneRefusal.UNFIT]
    (held,) = database.held
    assert isinstance(held, BatchCommand)
    database.loses_outcomes = False
    assert a.execute(ADD, 1, is_retry=True) == []
    database.apply(held)
    assert values(database) == [(1, 11), (2, 20)]


@pytest.mark.parametrize(
    "sql",
    [
        "SELECT value FROM t WHERE id = ?",
        "COMMIT",
        "CREATE TABLE u (id INTEGER PRIMARY KEY)",
        "DROP TABLE t",
        "EXPLAIN ANALYZE UPDATE t SET value = 0 WHERE id = ?",
    ],
)
def test_what_does_not_belong_there_leaves_nothing(database: Database, sql: str) -> None:
    database.session().execute("CREATE TABLE other (id INTEGER PRIMARY KEY)")
    before = values(database)
    session, parameters = database.session(), [1] * sql.count("?")
    request = session.request(sql, *parameters)
    answers = database.run_lane([request, database.session().request(ADD, 2)])
    assert answers[0] is LaneRefusal.UNFIT
    assert isinstance(answers[1], LaneSettled)
    assert values(database) == [before[0], (2, 21)]


def test_a_fault_of_ours_in_one_statement_is_logged_and_costs_the_others_nothing(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    preparing = SqlEngine.prepare

    def fails_for_one(self: SqlEngine, parsed: ParsedStatement, *arguments: Any) -> object:
        if parsed.text == "DELETE FROM t":
            raise ZeroDivisionError
        return preparing(self, parsed, *arguments)

    monkeypatch.setattr(SqlEngine, "prepare", fails_for_one)
    requests = [database.session().request("DELETE FROM t"), database.session().request(ADD, 2)]
    logger = CapturingLogger()
    monkeypatch.setattr(lane, "log", logger)
    answers = database.run_lane(requests)
    assert answers[0] is LaneRefusal.UNFIT
    assert result(answers[1]) == UPDATED
    assert [call.kwargs["sql"] for call in logger.calls] == ["DELETE FROM t"]
    assert values(database) == [(1, 10), (2, 21)]


def test_of_two_requests_of_one_session_the_first_runs(database: Database) -> None:
    session = database.session()
    first = session.request(ADD, 1)
    answers = database.run_lane([first, session.request(ADD, 1, is_retry=True)])
    assert isinstance(answers[0], LaneSettled)
    assert answers[1] is LaneRefusal.NOT_EXECUTED
    assert values(database)[0] == (1, 11)


def test_a_forgotten_session_is_told_so() -> None:
    database = Database(Machine(memory_engine(), max_outcomes=2))
    for _ in range(3):
        database.session().execute(ADD, 1)
    (answer,) = run(database, (database.session(), ADD, 1))
    assert isinstance(answer, LaneSettled)
    assert isinstance(answer.outcome, Refused)
    assert answer.outcome.sqlstate == OutcomeUnknownError.sqlstate
    assert values(database)[0] == (1, 13)


# --- the session's side ----------------------------------------------------------------------------------------------


def lose_once(database: Database, session: LocalSession) -> None:
    """Let the session's next proposal conflict."""
    database.before = [(database.session(), ADD.replace("?", "1"))]


def test_a_statement_that_lost_goes_to_the_lane(database: Database) -> None:
    session = database.session()
    lose_once(database, session)
    answer = session.answer(ADD, 1)
    assert (answer.tag, answer.error) == ("UPDATE 1", None)
    assert answer.version == database.machine.applied_index
    assert values(database)[0] == (1, 12)


def test_a_statement_with_many_rows_of_parameters_does_not(database: Database) -> None:
    session = database.session()
    lose_once(database, session)
    answer = session.answer(ADD, 1, more=[(1,), (1,)])
    assert (answer.tag, answer.runs) == ("UPDATE 3", 3)
    assert values(database)[0] == (1, 14)


def test_the_next_ones_go_there_at_once(database: Database) -> None:
    """While others write the row, no proposal of this session's own is lost."""
    session = database.session()
    lose_once(database, session)
    session.execute(ADD, 1)
    for _ in range(3):
        lose_once(database, session)
        before = database.proposals
        session.execute(ADD, 1)
        assert database.proposals == before + 3, "the lane's, the other's, the lane's again"


def test_do_nothing_meets_no_update_of_the_row_in_its_way(database: Database) -> None:
    session = database.session()
    lose_once(database, session)
    before = database.proposals
    assert session.answer("INSERT INTO t VALUES (1, 0), (3, 0) ON CONFLICT DO NOTHING").tag == "INSERT 0 1"
    assert database.proposals == before + 2, "its own and the other's"


def test_an_answer_without_writes_that_is_never_up_to_date_goes_to_the_lane(database: Database) -> None:
    """Each time it looks whether its answer still holds, another session has changed what it rests on."""
    session, other = database.session(), database.session()
    steps = session.session.execute(session.request("UPDATE t SET value = 0 WHERE value < 0"))
    effect = next(steps)
    while not isinstance(effect, RunInLane):
        if isinstance(effect, OpenFreshView):
            other.execute(ADD, 1)
        effect = steps.send(database.perform(effect))
    while not isinstance(effect, Emit):
        effect = steps.send(database.perform(effect))
    assert effect.reply.completion == Completion("UPDATE 0", 0)


def test_an_execute_that_lost_goes_to_the_lane(database: Database) -> None:
    session = database.session()
    session.execute("PREPARE add (INTEGER) AS UPDATE t SET value = value + $1 WHERE id = 1")
    lose_once(database, session)
    before = database.proposals
    assert session.answer("EXECUTE add (5)").tag == "UPDATE 1"
    assert database.proposals == before + 3, "its own, the other's, the lane's"
    assert values(database)[0] == (1, 16)


def test_an_error_from_the_lane_is_the_statements(database: Database) -> None:
    session = database.session()
    database.before = [(database.session(), "INSERT INTO t VALUES (3, 30)")]
    answer = session.answer("INSERT INTO t VALUES (3, 31)")
    assert isinstance(answer.error, UniqueViolationError)


@pytest.mark.parametrize("refusal", list(LaneRefusal))
def test_a_session_that_the_lane_refuses_goes_on_by_itself(database: Database, refusal: LaneRefusal) -> None:
    session = database.session()
    database.lane_refuses = refusal
    lose_once(database, session)
    assert session.answer(ADD, 1).tag == "UPDATE 1"
    assert values(database)[0] == (1, 12)


def test_after_an_unknown_end_in_the_lane_an_answer_that_writes_nothing_is_proposed(database: Database) -> None:
    """Else the lane's entry, coming late, would execute what the client was told had found no row."""
    session = database.session()
    database.lane_refuses = LaneRefusal.MAYBE_EXECUTED
    database.before = [(database.session(), "DELETE FROM t WHERE id = 1")]
    before = database.proposals
    assert session.answer(ADD, 1).tag == "UPDATE 0"
    assert database.proposals == before + 3, "the first try, the other session's and the answer"
    assert session.answer(ADD, 1, is_retry=True).tag == "UPDATE 0"


def unknown_after(database: Database, session: LocalSession, interrupt: MyNodeError | None = None) -> MyNodeError:
    """The error of a statement that first loses, then may have been executed by the lane, and goes on alone.

    Before that, others commit; instead of it, with `interrupt`, the statement is ended.
    """
    database.lane_refuses = LaneRefusal.MAYBE_EXECUTED
    lose_once(database, session)
    steps = session.session.execute(session.request(ADD, 1))
    effect = next(steps)
    while not isinstance(effect, Backoff):
        effect = steps.send(database.perform(effect))
    for _ in range(3):
        database.session().execute(ADD, 1)
    effect = steps.send(None) if interrupt is None else steps.throw(interrupt)
    while not isinstance(effect, Emit):
        effect = steps.send(database.perform(effect))
    assert effect.reply.error is not None
    return effect.reply.error.to_error()


def test_after_an_unknown_end_in_the_lane_no_error_says_that_it_was_not_executed(database: Database) -> None:
    error = unknown_after(database, database.session(), QueryCanceledError("canceled"))
    assert isinstance(error, OutcomeUnknownError)


def test_a_first_statement_that_the_lane_may_have_executed_is_never_called_forgotten() -> None:
    """`SessionForgottenError` invites the client to send it again as new."""
    database = Database(Machine(memory_engine(), max_outcomes=2))
    assert isinstance(unknown_after(database, database.session()), OutcomeUnknownError)


def test_a_batch_that_reaches_its_node_in_a_snapshot_is_not_reported_as_refused(
    database: Database, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The node proposes the entry again and sees only the copy's conflict. There is no further try that could tell."""
    apply = database.apply

    def apply_twice(command: Command) -> Outcome:
        apply(command)
        return apply(command)

    monkeypatch.setattr(database, "apply", apply_twice)
    monkeypatch.setattr(lane, "LANE_TRIES", 1)
    answers = run(database, (database.session(), ADD, 1), (database.session(), ADD, 1))
    assert list(map(result, answers)) == [UPDATED] * 2
    assert values(database)[0] == (1, 12)


@pytest.fixture
def numbered(database: Database) -> LocalSession:
    """A session in which `currval('s')` is 1."""
    session = database.session()
    session.execute("CREATE SEQUENCE s")
    session.execute("SELECT nextval('s')")
    return session


def test_an_attempt_that_lost_does_not_change_currval(database: Database, numbered: LocalSession) -> None:
    lose_once(database, numbered)
    assert numbered.answer("UPDATE t SET value = nextval('s') WHERE value = 10").tag == "UPDATE 0"
    assert numbered.execute("SELECT currval('s')") == [(1,)]
    lose_once(database, numbered)
    sql = "UPDATE t SET value = currval('s') + 0 * nextval('s') WHERE id = 1 RETURNING value"
    assert numbered.execute(sql) == [(1,)]


@pytest.mark.parametrize("first", ["SELECT 1", "BEGIN"])
def test_an_attempt_that_ran_out_of_numbers_does_not_change_currval(numbered: LocalSession, first: str) -> None:
    numbered.execute(first)
    numbered.execute("INSERT INTO t SELECT 100 + currval('s'), nextval('s') FROM generate_series(1, 40)")
    assert numbered.execute("SELECT id FROM t WHERE value = 2") == [(101,)]


def test_currval_fails_if_the_answer_with_the_number_was_lost(database: Database, numbered: LocalSession) -> None:
    sql = "UPDATE t SET value = nextval('s') WHERE id = 1"
    database.run_lane([numbered.request(sql)])
    numbered.execute(sql, is_retry=True)
    with pytest.raises(MyNodeError, match="not yet defined"):
        numbered.execute("SELECT currval('s')")
