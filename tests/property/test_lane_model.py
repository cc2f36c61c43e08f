"""Statements of all kinds, of several sessions, in random batches of the lane and by themselves, while outcomes are
lost and entries come late, or twice.

Checked is strict serializability: one after another, in the order of their versions and within a batch in the order in
which they waited, the same statements give the same answers and leave the same tables. So each counts once.
"""

from __future__ import annotations

from dataclasses import dataclass
from random import Random
from typing import Final

from hypothesis import event, given
from hypothesis import strategies as st

from mynode.base.errors import MyNodeError, OutcomeUnknownError
from mynode.machine.commands import BatchCommand, Command
from mynode.machine.outcomes import Committed, Outcome, stored_outcome
from mynode.session.api import Row
from mynode.session.effects import Answer, Propose, SessionEffect
from mynode.session.lane_api import LaneRefusal, LaneSettled
from mynode.session.steps import WriteResult, decode_result
from tests.support.examples import examples
from tests.support.sql_sessions import LocalSession, SessionDatabase

SESSIONS = 4
SCHEMA: Final = (
    "CREATE TABLE marks (mark TEXT)",
    "CREATE TABLE tally (id INTEGER PRIMARY KEY, marks TEXT NOT NULL, other INTEGER UNIQUE)",
    "CREATE TABLE job (id INTEGER PRIMARY KEY, marks TEXT NOT NULL, tally INTEGER REFERENCES tally ON DELETE CASCADE)",
    "CREATE TABLE counted (id SERIAL PRIMARY KEY, mark TEXT)",
    "INSERT INTO tally VALUES (1, '', 1), (2, '', 2)",
    "INSERT INTO job VALUES (1, '', 1)",
)
KINDS: Final = (
    "INSERT INTO marks VALUES (?)",  # reads nothing that changes: only the outcome table keeps it from counting twice
    "UPDATE tally SET marks = marks || ? WHERE id = 1",
    "UPDATE tally SET marks = ? WHERE id = 3",  # finds no row until there is one
    "INSERT INTO tally VALUES (1, ?) ON CONFLICT (id) DO UPDATE SET marks = tally.marks || excluded.marks RETURNING *",
    "INSERT INTO tally VALUES (3, ?, 3) ON CONFLICT DO NOTHING RETURNING id",
    "INSERT INTO tally VALUES (3, ?, 2)",  # violates one constraint or two
    "INSERT INTO tally SELECT max(id) + 1, ? FROM tally RETURNING id",
    "INSERT INTO job SELECT coalesce(max(id), 0) + 1, ?, 2 FROM job RETURNING id",
    "DELETE FROM job WHERE id = (SELECT id FROM job ORDER BY id LIMIT 1) RETURNING id, marks || ?",
    "UPDATE job SET marks = ? WHERE id = (SELECT min(id) FROM job WHERE marks = '') RETURNING *",
    "UPDATE tally SET marks = tally.marks || ? || job.marks FROM job WHERE job.id = tally.id",
    "DELETE FROM tally USING job WHERE tally.id = job.tally AND job.id > 2 AND tally.marks <> ?",
    "INSERT INTO counted (mark) VALUES (?)",
)
QUERIES: Final = (
    "SELECT * FROM marks ORDER BY 1",
    "SELECT * FROM tally ORDER BY 1",
    "SELECT * FROM job ORDER BY 1",
    "SELECT mark FROM counted ORDER BY 1",
)


class Database(SessionDatabase):
    """Loses some outcomes.

    Attributes:
        losses: the part of proposals whose outcome is lost.
        orders: of each version that a batch made, its sessions in the order in which they ran.
    """

    def __init__(self, random: Random) -> None:
        super().__init__(random=random)
        self.losses = 0.0
        self.orders: dict[int, tuple[bytes, ...]] = {}
        self.waiting: tuple[bytes, ...] = ()
        self._order_of: dict[int, tuple[bytes, ...]] = {}
        self._dice = random

    def perform(self, effect: SessionEffect) -> Answer:
        if isinstance(effect, Propose):
            self.loses_outcomes = self._dice.random() < self.losses
            self._order_of[id(effect.command)] = self.waiting
        return super().perform(effect)

    def apply(self, command: Command) -> Outcome:
        outcome = super().apply(command)
        if isinstance(command, BatchCommand) and isinstance(outcome, Committed):
            self.orders[outcome.version] = self._order_of[id(command)]
        return outcome


@dataclass(frozen=True, slots=True)
class Seen:
    """What a statement answered: its tag, or the SQLSTATE of its error, and its rows."""

    tag: str
    rows: tuple[Row, ...] = ()

    @classmethod
    def of(cls, answer: WriteResult | MyNodeError) -> Seen:
        if isinstance(answer, MyNodeError):
            return cls(answer.sqlstate)
        return cls(answer.completion.tag, tuple(answer.rows))


@dataclass(slots=True)
class Client:
    """A session with a statement whose outcome it may not know."""

    session: LocalSession
    sql: str = ""
    mark: str = ""
    is_uncertain: bool = False


class Model:
    """
    Attributes:
        acknowledged: of each statement its place in the serial order, its text and mark, and what it answered.
    """

    def __init__(self, seed: int) -> None:
        self.random = Random(seed)
        self.database = Database(self.random)
        create(self.database.session())
        self.clients = [Client(self.database.session()) for _ in range(SESSIONS)]
        self.acknowledged: list[tuple[tuple[int, int], str, str, Seen]] = []
        self.kinds = self.random.sample(KINDS, self.random.randint(1, 4))
        self.number = 0

    def step(self, word: str) -> None:
        self.database.losses = 0.3
        if word == "late":
            if self.database.held:
                self.database.apply(self.random.choice(self.database.held))
        elif word == "alone":
            self.alone(self.random.choice(self.clients))
        else:
            self.batch(self.random.sample(self.clients, self.random.randint(1, SESSIONS)))

    def choose(self, client: Client) -> None:
        """A new statement, unless it is to send the last one again."""
        if not client.is_uncertain:
            self.number += 1
            client.sql, client.mark = self.random.choice(self.kinds), f"{self.number} "

    def alone(self, client: Client) -> None:
        self.choose(client)
        self.database.waiting = (client.session.id,)
        answer = client.session.answer(client.sql, client.mark, is_retry=client.is_uncertain)
        client.is_uncertain = isinstance(answer.error, OutcomeUnknownError)
        if not client.is_uncertain:
            self.acknowledge(
                client, Seen(answer.tag, tuple(answer.rows)) if answer.error is None else Seen.of(answer.error)
            )

    def batch(self, clients: list[Client]) -> None:
        self.database.waiting = tuple(client.session.id for client in clients)
        for client in clients:
            self.choose(client)
        requests = [client.session.request(client.sql, client.mark, is_retry=client.is_uncertain) for client in clients]
        for client, answer in zip(clients, self.database.run_lane(requests), strict=True):
            assert answer is not LaneRefusal.UNFIT
            if isinstance(answer, LaneSettled):
                assert isinstance(answer.outcome, Committed)
                client.is_uncertain = False
                self.acknowledge(client, Seen.of(decode_result(answer.outcome.result)))
            else:
                client.is_uncertain |= answer is LaneRefusal.MAYBE_EXECUTED

    def acknowledge(self, client: Client, seen: Seen) -> None:
        """What proposed nothing stands behind all that was applied by then."""
        view, session = self.database.machine.view(), client.session
        stored = stored_outcome(view, session.id, session.sequence)
        place = view.version, SESSIONS
        if isinstance(stored, Committed):
            order = self.database.orders.get(stored.version, (session.id,))
            place = stored.version, order.index(session.id)
        self.acknowledged.append((place, client.sql, client.mark, seen))

    def check(self) -> None:
        self.database.losses = 0
        for client in self.clients:
            if client.is_uncertain:
                self.alone(client)
        for command in self.random.sample(self.database.held, len(self.database.held)):
            self.database.apply(command)
        alone = SessionDatabase().session()
        create(alone)
        for _, sql, mark, seen in sorted(self.acknowledged, key=lambda each: each[0]):
            answer = alone.answer(sql, mark)
            assert seen == (Seen(answer.tag, tuple(answer.rows)) if answer.error is None else Seen.of(answer.error))
        for query in QUERIES:
            assert self.database.session().execute(query) == alone.execute(query)


def create(session: LocalSession) -> None:
    for statement in SCHEMA:
        session.execute(statement)


@given(st.lists(st.sampled_from(("alone", "batch", "batch", "late")), min_size=5, max_size=40), st.integers(0, 10_000))
@examples(70)
def test_the_statements_could_have_run_one_after_another(words: list[str], seed: int) -> None:
    model = Model(seed)
    for word in words:
        model.step(word)
    event(f"more than 3 lost outcomes: {len(model.database.held) > 3}")
    model.check()
