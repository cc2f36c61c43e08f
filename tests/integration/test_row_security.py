"""Policies hold on the paths that do not go through the planner alone: COPY, batches, shared plans, the past."""

import psycopg
import pytest

from tests.support.postgres_clients import in_thread, postgres_node

SCHEMA = """
CREATE ROLE ann LOGIN; CREATE ROLE bob LOGIN;
CREATE TABLE note (id integer PRIMARY KEY, who text DEFAULT current_user, body text UNIQUE CHECK (body <> ''));
CREATE TABLE part (LIKE note INCLUDING DEFAULTS) PARTITION BY HASH (id);
CREATE TABLE part_0 PARTITION OF part FOR VALUES WITH (MODULUS 1, REMAINDER 0);
INSERT INTO note VALUES (1, 'ann', '1'), (2, 'bob', 'secret');
GRANT ALL ON note, part TO ann, bob;
"""
POLICIES = """
ALTER TABLE note ENABLE ROW LEVEL SECURITY; ALTER TABLE part ENABLE ROW LEVEL SECURITY;
CREATE POLICY own ON note USING (who = current_user); CREATE POLICY own ON part USING (who = current_user);
"""


def copied_out(connection, what):
    with connection.cursor().copy(f"COPY {what} TO STDOUT") as copy:
        return b"".join(copy)


def copy_in(connection, table, data):
    with connection.cursor().copy(f"COPY {table} FROM STDIN") as copy:
        copy.write(data)


def check_reading(admin, ann, bob):
    assert len(ann.execute("SELECT * FROM note", prepare=True).fetchall()) == 2
    (before,) = admin.execute("SELECT clock_timestamp()::text").fetchone()
    admin.execute(POLICIES)
    admin.execute("ANALYZE note")
    assert len(ann.execute("SELECT * FROM note", prepare=True).fetchall()) == 1
    for _ in range(3):  # From the second text on, literals become parameters of one plan.
        for user, own in ((admin, [1, 2]), (ann, [1]), (bob, [2])):
            assert [n for n in (1, 2) if user.execute(f"SELECT FROM note WHERE id = {n}").rowcount] == own
            assert [n for n in (1, 2) if user.execute("UPDATE note SET who = who WHERE id = %s", (n,)).rowcount] == own
    assert copied_out(ann, "note") == copied_out(ann, "(TABLE note)") == b"1\tann\t1\n"
    assert ann.execute(f"SELECT id FROM note AS OF SYSTEM TIME '{before}'").fetchall() == [(1,)]
    assert ann.execute("SELECT count(*) FROM pg_stats").fetchone() == (0,)
    ann.execute("SET row_security = off")
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        copied_out(ann, "note")
    ann.execute("RESET row_security")


def check_writing(admin, ann):
    rows = [(n, "ann", str(n)) for n in range(10, 60)]
    for table in ("note", "part"):
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            copy_in(ann, table, "3\tann\t3\n4\tbob\t4\n")
        with pytest.raises(psycopg.errors.InsufficientPrivilege), ann.transaction():
            ann.cursor().executemany(f"INSERT INTO {table} VALUES (%s, %s, %s)", [*rows, (60, "bob", "x")])
    for data in ("3\tann\t3\n4\tann\tsecret\n", "3\tann\t3\n4\tann\t\n"):
        with pytest.raises(psycopg.IntegrityError) as caught:
            copy_in(ann, "note", data)
        assert caught.value.diag.message_detail is None
    ann.cursor().executemany("DELETE FROM note WHERE id = %s", [(1,), (2,)])
    assert admin.execute("SELECT id FROM note UNION ALL SELECT id FROM part").fetchall() == [(2,)]


async def test_policies_hold_for_every_way_to_send_a_statement(tmp_path):
    def work(url):
        with psycopg.connect(url, autocommit=True) as admin:
            admin.execute(SCHEMA)
            with (
                psycopg.connect(url, user="ann", autocommit=True) as ann,
                psycopg.connect(url, user="bob", autocommit=True) as bob,
            ):
                check_reading(admin, ann, bob)
                check_writing(admin, ann)

    async with postgres_node(tmp_path / "data") as url:
        await in_thread(lambda: work(url))
