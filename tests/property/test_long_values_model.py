"""A node that stores nearly every text apart answers like one that stores none, and leaks or loses no value."""

from contextlib import contextmanager, nullcontext
from functools import partial
from random import Random
from unittest.mock import patch

import pytest
import trio

from mynode.base.errors import MyNodeError
from mynode.machine.succession import inherited
from mynode.mvcc import keyspace
from mynode.mvcc.view import ReadView
from mynode.relation import long_values
from mynode.relation.index_check import check_indexes
from mynode.relation.keys import is_long_value
from mynode.storage.tree import Tree
from mynode.tools.verification.simulation.in_process import InProcessCluster, SqlClient
from mynode.values.text import format_text
from tests.support.examples import IS_SOAK, seeds
from tests.support.vectors import vectors_everywhere

COLUMNS = "id int PRIMARY KEY, n int NOT NULL CHECK (n < 90), a text, b text, doc jsonb, tags text[], pair pair"
SCHEMA = (
    "CREATE TYPE pair AS (n int, s text)",
    f"CREATE TABLE plain ({COLUMNS})",
    f"CREATE TABLE indexed ({COLUMNS}, UNIQUE (a))",
    "CREATE INDEX ON indexed (n, length(b))",
    "CREATE INDEX ON indexed USING gin (tags)",
    f"CREATE TABLE watched ({COLUMNS})",
    """CREATE FUNCTION mark() RETURNS trigger LANGUAGE plpgsql
       AS 'BEGIN IF new.n % 3 = 0 THEN new.b = left(old.a, 25); END IF; RETURN new; END'""",
    "CREATE TRIGGER mark BEFORE UPDATE ON watched FOR EACH ROW EXECUTE FUNCTION mark()",
    f"CREATE TABLE parted ({COLUMNS}) PARTITION BY RANGE (id)",
    "CREATE TABLE low PARTITION OF parted FOR VALUES FROM (MINVALUE) TO (10)",
    "CREATE TABLE high PARTITION OF parted DEFAULT",
    "CREATE TABLE child (a text REFERENCES indexed (a) ON UPDATE CASCADE ON DELETE CASCADE, note text)",
    """CREATE FUNCTION touch(int) RETURNS int LANGUAGE sql
       AS $$UPDATE plain SET a = reverse(a) WHERE id = $1 + 1 RETURNING n$$""",
    "SELECT FROM pg_create_logical_replication_slot('s', 'test_decoding')",
)
TABLES = ("plain", "indexed", "watched", "parted")
ROWS = """SELECT g, g % 7, {a} || g, {b}, jsonb_build_object('k', {a}), ARRAY[{b}, 'x'], ROW(g, {a})::pair
    FROM generate_series({id}, {id} + {count}) AS g"""
ALL = "id, n, a, b, doc, tags, pair"
STATEMENTS = (
    *[f"INSERT INTO {{t}} ({ALL}) {ROWS} ON CONFLICT DO NOTHING"] * 3,
    f"INSERT INTO {{t}} ({ALL}) {ROWS} ON CONFLICT (id) DO UPDATE SET n = {{t}}.n + 1, b = excluded.b",
    f"INSERT INTO {{t}} ({ALL}) SELECT {ALL} FROM {{other}} WHERE {{some}} ON CONFLICT DO NOTHING",
    "INSERT INTO {t} (id, n, b) SELECT id + 1, n, b FROM {t} ON CONFLICT (id) DO UPDATE SET b = excluded.b",
    "INSERT INTO child SELECT a, b FROM indexed WHERE {some}",
    *["UPDATE {t} SET n = n + 1 WHERE {some}"] * 3,
    "UPDATE {t} SET n = n + 1 WHERE {some} RETURNING a, old.doc",
    "UPDATE {t} SET n = nullif(90, {id} % 2 * 90) WHERE id = {id}",
    "UPDATE {t} SET b = {b}, doc = to_jsonb({a}::text) WHERE {some}",
    "UPDATE {t} SET a = {a} || id WHERE {some}",
    "UPDATE {t} SET a = b || id, b = a WHERE {some}",
    "UPDATE {t} SET b = a WHERE {some}",
    "UPDATE {t} SET b = b, tags = tags WHERE {some}",
    "UPDATE {t} AS t SET b = o.b, doc = o.doc FROM {other} AS o WHERE o.id = t.id + 1",
    "UPDATE {t} SET id = id + {count} - 3 WHERE {some}",
    "DELETE FROM {t} WHERE {some}",
    "DELETE FROM {t} WHERE id = {id} RETURNING *",
    "WITH gone AS (DELETE FROM {t} WHERE {some} RETURNING id, b) SELECT g.b, t.a FROM gone g JOIN {t} t USING (id)",
    """MERGE INTO {t} AS t USING {other} AS o ON o.id = t.id WHEN MATCHED AND t.n = 2 THEN DELETE
       WHEN MATCHED THEN UPDATE SET b = o.a WHEN NOT MATCHED THEN INSERT (id, n, b) VALUES (o.id, o.n, o.b)""",
    "SELECT touch(id), a FROM plain",
    "SELECT * FROM {t} WHERE {some}",
    "SELECT * FROM {t} WHERE {some} FOR UPDATE",
    "SELECT n, count(b), max(a) FROM {t} WHERE {some} GROUP BY n",
    "SELECT g, t.* FROM generate_series(0, 20) AS g JOIN {t} AS t ON t.id = g",
    "SELECT id, b FROM {t} WHERE tags @> ARRAY[{b}]",
)
RARE_STATEMENTS = (
    "TRUNCATE {t} CASCADE",
    "ALTER TABLE {t} ADD more text DEFAULT {a}",
    "UPDATE {t} SET more = {b} WHERE {some}",
    "ALTER TABLE {t} DROP more",
    "ALTER TABLE {t} ALTER b TYPE text USING b || '.'",
    "ALTER TABLE {t} ADD CHECK (length(b) < 999)",
    "CREATE INDEX ON {t} (b)",
    "ANALYZE {t}",
)
CONDITIONS = ("id = {id}", "id >= {id}", "n = {count}", "b = {b}", "doc ->> 'k' = {a}", "a LIKE 'p%' AND n < 4", "true")


def filled(template, random):
    def text():
        return f"'{random.choice('pq') * random.choice((1, 30, 30, 60))}'" if random.random() < 0.9 else "NULL::text"

    values = {"a": text(), "b": text(), "id": random.randrange(16), "count": random.choice((0, 2, 11))}
    some = random.choice(CONDITIONS).format(**values)
    return template.format(t=random.choice(TABLES), other=random.choice(TABLES), some=some, **values)


def statement(random):
    return filled(random.choice(RARE_STATEMENTS if random.random() < 0.1 else STATEMENTS), random)


async def answer(client, sql):
    try:
        rows = await client.execute(sql)
    except MyNodeError as error:
        if error.sqlstate.startswith("XX"):
            raise
        return error.sqlstate, error.detail
    return sorted(["NULL" if each is None else format_text(each) for each in row] for row in rows)


async def contents(client, suffix=""):
    return [await answer(client, f"SELECT * FROM {table} {suffix}") for table in (*TABLES, "child")]


class Side:
    """One of the two nodes. Each of its steps returns what must be the same on the other."""

    def __init__(self, node, longest_bytes):
        self.node, self.longest_bytes = node, longest_bytes
        self.client, self.other = SqlClient(node), SqlClient(node)
        self.versions = []

    @property
    def view(self):
        return self.node.newest_view.value

    async def run(self, *statements):
        return [(sql, await answer(self.client, sql)) for sql in statements]

    async def transaction(self, random):
        steps = [f"BEGIN ISOLATION LEVEL {random.choice(('SERIALIZABLE', 'READ COMMITTED'))}"]
        for _ in range(random.randint(1, 4)):
            steps += ["SAVEPOINT s", statement(random), "RELEASE s" if random.random() < 0.8 else "ROLLBACK TO s"]
        found = []
        for sql in steps:
            found += await self.run(sql)
            if isinstance(found[-1][1], tuple):
                await self.run("ROLLBACK TO s")
        return found, await self.run("COMMIT")

    async def single(self, random):
        return await self.run(statement(random))

    async def recheck(self, random):
        """A statement waits for the rows of another transaction, and then runs on their new versions."""
        table, found = random.choice(TABLES), []
        first = random.choice(("SET b = {b}", "SET b = NULL, doc = NULL", "SET a = {a} || id, n = 0"))
        second = random.choice(("SET n = n + 1", "SET b = a", f"SET b = (SELECT max(b) FROM {table})"))

        async def wait():
            found.extend(await self.run("BEGIN ISOLATION LEVEL READ COMMITTED", f"UPDATE {table} {second}", "COMMIT"))

        for sql in ("BEGIN", filled(f"UPDATE {table} {first} WHERE {{some}}", random)):
            await answer(self.other, sql)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(wait)
            await trio.sleep(0.2)
            await self.other.execute("COMMIT")
        return found

    async def review(self, random):
        """The rows now and earlier, and the changes as a consumer gets them."""
        now = await contents(self.client)
        self.versions.append(self.view.version)
        earlier = await contents(self.client, f"AS OF SYSTEM TIME {random.choice(self.versions)}")
        changes = await self.client.execute("SELECT data FROM pg_logical_slot_get_changes('s', NULL, NULL)")
        assert check_indexes(self.view) == []
        return now, earlier, sorted(data for (data,) in changes if data.startswith("table"))

    async def copy(self, _):
        await self.client.execute("CREATE DATABASE copy TEMPLATE mynode")
        await self.other.execute("SET database = copy")
        assert await contents(self.other) == await contents(self.client)
        assert check_indexes(self.view) == []
        await self.other.execute("SET database = mynode")
        editor = Tree.empty().edit()  # A restore from either kind of backup keeps these records.
        for keys, values in inherited(self.view.scan_leaves(b"", None), self.view.version, self.view.version + 1):
            editor.put_all(list(zip(keys, values, strict=True)), 1, lambda *_: None)
        assert check_indexes(ReadView(1, editor.commit())) == []


@contextmanager
def large_transactions():
    with patch("mynode.mvcc.chunks.STAGED_PART_WRITES", 5):
        yield


@pytest.mark.parametrize("seed", seeds(1, soak=30))
@pytest.mark.parametrize("way", ["small", "staged", "vectors"] if IS_SOAK else ["small"])
async def test_no_answer_depends_on_where_values_are_stored(way, seed, nursery, autojump_clock, monkeypatch):
    monkeypatch.setattr(long_values, "SHORTEST_VALUE_BYTES", 8)
    monkeypatch.setattr(long_values, "MAX_PART_BYTES", 200)
    monkeypatch.setattr(long_values, "_FEW_VALUES", 20)
    cluster = partial(InProcessCluster, 1, seed=seed, nursery=nursery, work_bytes=300 if way == "staged" else 2**22)
    apart, model = Side(await cluster().start(1), 40 + 60 * (seed % 2)), Side(await cluster().start(1), 2**30)
    random = Random(f"{way} {seed}")

    async def compare(step):
        answers, step_seed = [], random.random()
        for side in (apart, model):
            monkeypatch.setattr(long_values, "LONGEST_RECORD_BYTES", side.longest_bytes)
            answers.append(await step(side, Random(step_seed)))
        assert answers[0] == answers[1]

    def count(side):
        return sum(is_long_value(key) for key, _ in side.view.scan(keyspace.INDEXES, keyspace.COUNTERS))

    with {"staged": large_transactions, "vectors": vectors_everywhere}.get(way, nullcontext)():
        loads = [filled(STATEMENTS[0].replace("{t}", table).replace("{count}", "11"), random) for table in TABLES]
        await compare(lambda side, _: side.run(*SCHEMA, *loads))
        assert count(apart) > count(model) == 0
        for _ in range(8 if IS_SOAK else 2):
            for step in (Side.transaction, Side.single, Side.single, Side.recheck, Side.transaction, Side.review):
                await compare(step)
        await compare(Side.copy)
    await apart.run("SELECT pg_drop_replication_slot('s')", "DROP DATABASE copy", "DROP TABLE parted")
    await apart.run(
        "TRUNCATE watched",
        "DELETE FROM indexed",
        "DELETE FROM child",
        "DELETE FROM plain",
        "VACUUM (FULL, DISCARD_HISTORY)",
    )
    assert count(apart) == 0
