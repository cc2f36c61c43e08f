"""The view `mynode_advice`. Each test follows the advice, after which the view must be silent."""

from datetime import timedelta

import pytest

from mynode.base.sql_errors import SerializationFailureError
from mynode.sql.runtime.counts import ResetStatements
from tests.support.sql_sessions import SessionDatabase

SHOP = (
    "CREATE TABLE customers (id integer PRIMARY KEY, email text, tags text[])",
    "CREATE TABLE orders (id integer PRIMARY KEY, customer integer, state text, placed integer, code integer)",
    "CREATE TABLE small (id integer PRIMARY KEY, name text)",
    "INSERT INTO customers SELECT n, 'c' || n, ARRAY['t' || n] FROM generate_series(1, 2000) AS n",
    "INSERT INTO orders SELECT n, n % 2000 + 1, CASE WHEN n % 500 = 0 THEN 'open' ELSE 'done' END, n, n % 4 "
    "FROM generate_series(1, 4000) AS n",
    "INSERT INTO small SELECT n, 's' || n FROM generate_series(1, 50) AS n",
    "ANALYZE",
)


def session_with(*statements, database=None):
    session = (database or SessionDatabase()).session()
    session.can_wait = True
    for sql in statements:
        session.execute(sql)
    return session


@pytest.fixture(scope="module")
def filled():
    return session_with(*SHOP)


@pytest.fixture
def shop(filled):
    """The filled tables without counts. Indexes and constraints that a test adds are removed afterwards."""
    statistics = filled.session.data.backend.statistics
    statistics.reset(ResetStatements(0))
    filled.execute("SELECT pg_stat_reset()")
    yield filled
    filled.execute("RESET ALL")
    filled.execute("ALTER TABLE orders DROP CONSTRAINT IF EXISTS orders_customer_fkey")
    for (name,) in filled.execute("SELECT indexrelid::regclass::text FROM pg_index WHERE NOT indisprimary"):
        filled.execute(f"DROP INDEX {name}")


def work(session, *statements):
    """Run each once, and count it as ten calls of 20 ms."""
    data = session.session.data
    for sql in statements:
        data.backend.statistics.add([(sql, data.run_by, 0.02, len(session.execute(sql)), None, True)] * 10)


def advice(session, columns="statement"):
    rows = session.execute(f"SELECT {columns} FROM mynode_advice WHERE kind <> 'no backup' ORDER BY rank")
    return rows if "," in columns else [each for (each,) in rows]


def follow(session):
    statements = advice(session)
    for statement in statements:
        session.execute(statement)
    assert advice(session, "kind, subject, evidence") == []
    return statements


@pytest.mark.parametrize(
    ("statements", "indexes"),
    [
        (["SELECT * FROM orders WHERE code = 2 AND customer = 7"], ["orders (customer)"]),
        (["SELECT * FROM customers WHERE lower(email) = 'c7'"], ["customers (lower(email))"]),
        (["SELECT * FROM customers WHERE tags @> '{t7}'"], ["customers USING gin (tags)"]),
        (["SELECT * FROM orders WHERE state = 'open'"], ["orders (state)"]),
        (["SELECT * FROM orders ORDER BY placed DESC LIMIT 5"], ["orders (placed)"]),
        (["SELECT max(placed) FROM orders WHERE code = 1"], ["orders (code, placed)"]),
        (["DELETE FROM orders WHERE placed = 0 OR customer = 0"], ["orders (customer)", "orders (placed)"]),
        (
            ["SELECT placed FROM orders JOIN customers c ON c.id = customer WHERE email = 'c7'"],
            ["customers (email)", "orders (customer)"],
        ),
        (
            ["SELECT * FROM orders WHERE customer = 7", "UPDATE orders SET code = 1 WHERE customer IN (-1, -2)"],
            ["orders (customer)"],
        ),
        (["SELECT * FROM orders WHERE customer = 7 AND date '2030-01-01' > now()"], ["orders (customer)"]),
        (["SELECT * FROM orders WHERE customer = 3 + 4 AND code <> -1"], ["orders (customer)"]),
        (["SELECT state, count(*) FROM orders WHERE customer = 7 GROUP BY 1 ORDER BY 2"], ["orders (customer)"]),
        (["SELECT * FROM orders WHERE code = 1", "SELECT * FROM small WHERE name = 's1'", "TABLE customers"], []),
    ],
)
def test_missing_indexes(shop, statements, indexes):
    work(shop, *statements)
    assert sorted(follow(shop)) == [f"CREATE INDEX ON public.{each};" for each in indexes]


def test_the_evidence_has_no_literals(shop):
    work(shop, "SELECT id FROM customers WHERE email = 'secret'")
    ((rank, *names, evidence),) = advice(shop, "rank, kind, datname, subject, evidence")
    assert (rank, *names) == (2, "missing index", "mynode", "public.customers")
    assert "10 calls of 20.0 ms" in evidence
    assert evidence.endswith("SELECT id FROM customers WHERE email = $1")


def test_a_partial_index_that_only_the_literal_fits_is_enough(shop):
    shop.execute("CREATE INDEX ON orders (id) WHERE state = 'open'")
    work(shop, "SELECT * FROM orders WHERE state = 'open'")
    assert advice(shop) == []


def test_statements_are_planned_and_shown_by_role_path_and_database():
    database = SessionDatabase()
    admin = session_with("CREATE ROLE ann LOGIN", "CREATE ROLE eve LOGIN", "CREATE DATABASE app", database=database)
    ann, eve = database.session(user="ann"), database.session(user="eve")
    admin.execute("ALTER DATABASE app OWNER TO ann")
    for sql in (
        "SET database = app",
        "CREATE SCHEMA tenant",
        "SET search_path = tenant",
        'CREATE TABLE "a\nb" AS SELECT n AS "N" FROM generate_series(1, 2000) AS n',
    ):
        ann.execute(sql)
    work(ann, 'SELECT * FROM "a\nb" WHERE "N" = 1')
    expected = [("app", r'CREATE INDEX ON tenant.U&"a\+00000Ab" ("N");')]
    assert advice(admin, "datname, statement") == advice(ann, "datname, statement") == expected
    assert eve.execute("SELECT * FROM mynode_advice") == []
    ann.execute('REVOKE SELECT ON "a\nb" FROM ann')
    assert advice(admin) == []
    ann.execute('GRANT SELECT ON "a\nb" TO ann')
    assert follow(ann) == [expected[0][1]]


def test_a_foreign_key_without_an_index(shop):
    shop.execute("ALTER TABLE orders ADD FOREIGN KEY (customer) REFERENCES customers")
    assert advice(shop, "kind") == ["foreign key without index"]
    work(shop, "SELECT * FROM orders WHERE customer = 7")
    assert follow(shop) == ["CREATE INDEX ON public.orders (customer);"]


def test_duplicate_indexes(shop):
    for index in (
        "INDEX as_key ON orders (id)",
        "INDEX short ON orders (customer)",
        "INDEX long ON orders (customer, placed)",
        "INDEX again ON orders (customer, placed)",
        "UNIQUE INDEX unique_one ON orders (placed)",
        "INDEX with_more ON orders (placed, code)",
        "INDEX partial ON orders (customer) WHERE code = 1",
    ):
        shop.execute(f"CREATE {index}")
    assert follow(shop) == [f"DROP INDEX public.{name};" for name in ("again", "as_key", "short")]


def test_unused_indexes(shop, monkeypatch):
    for index in ("INDEX idle ON orders (code)", "INDEX used ON orders (placed)", "UNIQUE INDEX ON orders (state, id)"):
        shop.execute(f"CREATE {index}")
    work(shop, "SELECT * FROM orders WHERE customer = 7")
    shop.execute("CREATE INDEX newer ON orders (customer)")
    for _ in range(98):
        shop.execute("SELECT * FROM orders WHERE placed = 7")
    assert advice(shop) == []
    shop.execute("SELECT * FROM orders WHERE placed = 7")
    with monkeypatch.context() as silent:
        silent.setattr("mynode.session.host.Host.counts_elsewhere", lambda *_: [None])
        assert advice(shop) == []
    assert follow(shop) == ["DROP INDEX public.idle;"]


def test_numbers_near_their_end():
    session = session_with(
        "CREATE TABLE t (id serial PRIMARY KEY)",
        "CREATE TABLE child (t integer REFERENCES t)",
        "CREATE TABLE by_hand (id smallint PRIMARY KEY)",
        "CREATE TABLE hashed (id smallint PRIMARY KEY)",
        "CREATE SEQUENCE round MAXVALUE 10 CYCLE START 9",
        "INSERT INTO hashed VALUES (-30000), (30000)",
        "INSERT INTO by_hand VALUES (24575)",
        "SELECT setval('t_id_seq', 1600000000), nextval('round')",
    )
    assert advice(session) == []
    session.execute("INSERT INTO by_hand VALUES (24576)")
    session.execute("SELECT setval('t_id_seq', 2000000000)")
    assert follow(session) == [
        "ALTER TABLE public.child ALTER COLUMN t TYPE bigint;",
        "ALTER TABLE public.t ALTER COLUMN id TYPE bigint;",
        "ALTER TABLE public.by_hand ALTER COLUMN id TYPE bigint;",
        "ALTER SEQUENCE public.t_id_seq AS bigint NO MAXVALUE;",
    ]


def test_a_long_transaction_and_no_backup():
    database = SessionDatabase()
    idle, admin = session_with("BEGIN", "SELECT 'secret'", database=database), database.session()
    database.now += timedelta(seconds=59)
    assert admin.execute("SELECT kind, datname, statement FROM mynode_advice") == [("no backup", None, None)]
    database.now += timedelta(seconds=2)
    ((evidence, statement),) = advice(admin, "evidence, statement")
    assert evidence.endswith("for 1 minute, and is idle in transaction: SELECT $1")
    assert statement == f"SELECT pg_terminate_backend({idle.session.data.backend.pid});"


@pytest.mark.parametrize("level", ["REPEATABLE READ", "SERIALIZABLE"])
def test_conflicts(level):
    database = SessionDatabase()
    other = session_with("CREATE TABLE calm (n integer)", "CREATE TABLE hot AS SELECT 0 AS n", database=database)
    loser = database.session()

    def write():
        for sql in ("UPDATE hot SET n = n + 1", "COMMIT"):
            loser.execute(sql)

    for _ in range(10):
        assert advice(other) == []
        for sql in (f"BEGIN ISOLATION LEVEL {level}", "TABLE calm", "TABLE hot"):
            loser.execute(sql)
        other.execute("UPDATE hot SET n = n + 1")
        with pytest.raises(SerializationFailureError):
            write()
        loser.execute("ROLLBACK")
    assert advice(other, "kind, subject") == [("conflicts", "public.hot")]


def test_statements_that_read_the_past_are_left_out(shop):
    version = shop.answer("SELECT 1").version
    work(shop, f"SELECT * FROM orders FOR SYSTEM_TIME AS OF {version} WHERE placed = 7")
    assert advice(shop) == []
