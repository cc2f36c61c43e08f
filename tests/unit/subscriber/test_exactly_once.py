"""A stream is cut into steps, and the steps of several workers meet, without a source and without a cluster."""

from __future__ import annotations

import struct
from random import Random

import msgspec
import pytest

from mynode.base.errors import MyNodeError, ProtocolViolationError
from mynode.mvcc.keyspace import ID_OFFSET
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import FIRST_OID
from mynode.relation.pgoutput import Begin, Commit, Insert, Relation, RelationColumn, decode, encode
from mynode.server.replication.subscriber import batches
from mynode.server.replication.subscriber.batches import Batches
from mynode.sql.commands.ddl import subscription_statements as statements
from mynode.sql.execution.subscriptions import steps
from mynode.sql.execution.subscriptions.source import Offer
from tests.support.examples import seeds
from tests.support.sql_sessions import SessionDatabase

TABLE = encode(Relation(7, "public", "t", "d", (RelationColumn("n", False, 23, -1),)))


def transaction(lsn: int, *numbers: int) -> list[bytes]:
    inserts = (struct.pack(">cIcHcI3s", b"I", 7, b"N", 1, b"t", 3, b"%03d" % number) for number in numbers)
    return [encode(Begin(lsn, 0, 1)), *inserts, encode(Commit(lsn, lsn + 1, 0))]


class Worker:
    def __init__(self, database: SessionDatabase, name: bytes, revision: int = 1) -> None:
        self.session, self._name, self._revision = database.session(), name, revision
        self.session.session.data.backend.client.is_own = True
        ((self._id,),) = self.session.execute(f"SELECT oid::int - {FIRST_OID} FROM pg_subscription")

    def take(self, action: steps.Action) -> None:
        step = steps.Step("s", self._id, self._revision, self._name, action)
        self.session.execute(steps.STATEMENT, msgspec.msgpack.encode(step))


@pytest.fixture
def database(monkeypatch: pytest.MonkeyPatch) -> SessionDatabase:
    monkeypatch.setattr(statements, "wait_for", lambda _: Offer((("public", "t"),), ()))
    made = SessionDatabase()
    made.session().execute("CREATE TABLE t (n int)")
    made.session().execute(
        "CREATE SUBSCRIPTION s CONNECTION '' PUBLICATION p WITH (create_slot = off, copy_data = off)"
    )
    return made


def stored(database: SessionDatabase) -> object:
    query = "SELECT applied_lsn::text, array(SELECT n FROM t ORDER BY n) FROM mynode_subscriptions"
    ((position, numbers),) = database.session().execute(query)
    return position, list(numbers)


@pytest.mark.parametrize("level", ["READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"])
@pytest.mark.parametrize("interference", ["claim", "disable"])
def test_an_open_transaction_is_fenced(database: SessionDatabase, level: str, interference: str) -> None:
    old = Worker(database, b"old")
    old.take(steps.Claim(1))
    old.session.execute(f"BEGIN ISOLATION LEVEL {level}")
    old.take(steps.Changes([TABLE, *transaction(2, 10)], 3))
    if interference == "claim":
        Worker(database, b"new").take(steps.Claim(1))
    else:
        database.session().execute("ALTER SUBSCRIPTION s DISABLE")
    with pytest.raises(MyNodeError, match="could not serialize"):
        old.session.execute("COMMIT")
    with pytest.raises(MyNodeError, match=r"taken over|has been altered"):
        old.take(steps.Changes([TABLE, *transaction(2, 10)], 3))
    assert stored(database) == ("0/1", [])


@pytest.mark.parametrize("level", ["read committed", "repeatable read"])
def test_an_entry_with_an_unknown_outcome_loses_to_the_next_claim(database: SessionDatabase, level: str) -> None:
    old, new = Worker(database, b"old"), Worker(database, b"new")
    old.session.execute(f"SET default_transaction_isolation = '{level}'")
    old.take(steps.Claim(1))
    database.loses_outcomes = True
    with pytest.raises(MyNodeError):
        old.take(steps.Changes([TABLE, *transaction(2, 10)], 3))
    database.loses_outcomes = False
    new.take(steps.Claim(1))
    database.apply(database.held[0])
    new.take(steps.Changes([TABLE, *transaction(2, 10)], 3))
    assert stored(database) == ("0/3", [10])


def test_a_restored_cluster_leaves_the_slot_alone(database: SessionDatabase) -> None:
    restore = Transaction(database.machine.view())
    restore.put(ID_OFFSET, (1).to_bytes(8))
    database._store(restore)
    session = database.session()
    assert session.execute("SELECT state FROM mynode_subscriptions") == [("disabled",)]
    session.execute("BEGIN")
    session.execute("DROP SUBSCRIPTION s")
    assert session.execute("SELECT count(*) FROM pg_subscription") == [(0,)]
    session.execute("ROLLBACK")
    session.execute("ALTER SUBSCRIPTION s ENABLE")
    assert session.execute("SELECT state FROM mynode_subscriptions") == [("following",)]


@pytest.mark.parametrize("seed", seeds(4))
def test_any_cut_of_a_stream_gives_the_same_rows(
    database: SessionDatabase, monkeypatch: pytest.MonkeyPatch, seed: int
) -> None:
    monkeypatch.setattr(batches, "STEP_MESSAGES", 5)
    random, numbers, stream = Random(seed), iter(range(1_000)), list[bytes]()
    for lsn in range(10, 200, 10):
        begin, *rest = transaction(lsn, *(next(numbers) for _ in range(random.choice((1, 1, 2, 12)))))
        for message in (begin, *[TABLE] * (lsn == 10), *rest):
            stream.append(b"w" + bytes(24) + message)
            if random.random() < 0.2:  # Inside a transaction, this position must not count.
                stream.append(struct.pack(">cQq?", b"k", lsn + 5, 0, False))
    worker, cut, rows = Worker(database, b"w"), Batches(1), 0
    worker.take(steps.Claim(1))
    for message in stream:
        cut.add(message)
        while (cut.is_full or random.random() < 0.3 or message is stream[-1]) and (
            changes := cut.take(0, one_by_one=random.random() < 0.5)
        ):
            worker.take(changes)
            decoded = list(map(decode, changes.messages))
            rows += sum(isinstance(each, Insert) for each in decoded)
            assert (changes.position is None) == (bool(decoded) and not isinstance(decoded[-1], Commit))
    assert stored(database) in [(position, list(range(rows))) for position in ("0/BF", "0/C3")]
    assert rows == next(numbers)


@pytest.mark.parametrize("data", [b"", b"x", b"k\0", b"w" + bytes(24) + b"C\0"])
def test_a_broken_stream_is_an_error(data: bytes) -> None:
    with pytest.raises(ProtocolViolationError):
        Batches(0).add(data)


@pytest.mark.parametrize("in_steps", [False, True], ids=["one step", "a step for each row"])
def test_deferrable_keys_are_checked_at_the_commit(database: SessionDatabase, in_steps: bool) -> None:
    """The source has run `UPDATE t SET n = 3 - n`."""
    database.session().execute("ALTER TABLE t ADD PRIMARY KEY (n) DEFERRABLE")
    database.session().execute("INSERT INTO t VALUES (1), (2)")
    table = encode(Relation(7, "public", "t", "f", (RelationColumn("n", True, 23, -1),)))
    worker = Worker(database, b"one")
    worker.session.can_wait = True
    worker.session.execute("SET session_replication_role = replica")
    worker.take(steps.Claim(0))

    def update(lsn: int, *pairs: tuple[bytes, bytes]) -> None:
        head = [table, encode(Begin(lsn, 0, 1))]
        rows = [struct.pack(">cI" + "cHcIc" * 2, b"U", 7, b"O", 1, b"t", 1, a, b"N", 1, b"t", 1, b) for a, b in pairs]
        if not in_steps:
            return worker.take(steps.Changes([*head, *rows], lsn + 1))
        worker.session.execute("BEGIN")
        for row in rows:
            worker.take(steps.Changes([*head, row]))
        worker.take(steps.Changes(head, lsn + 1))
        worker.session.execute("COMMIT")
        return None

    update(4, (b"1", b"2"), (b"2", b"1"))
    assert stored(database) == ("0/5", [1, 2])
    with pytest.raises(MyNodeError, match="duplicate key"):
        update(6, (b"1", b"2"))
    assert stored(database) == ("0/5", [1, 2])
