"""JSONB documents."""

from __future__ import annotations

from typing import Final

from benches.everyday.data import keys, scattered, series, shop
from benches.everyday.system import System

_ROWS: Final = 20_000


def group_by_member(db: System) -> None:
    """Three times, with an update before each."""
    db.need(_documents)
    with db.timed():
        for key in keys(db, 3, _ROWS):
            db.ask("""UPDATE document SET body = body || '{"seen": true}' WHERE id = %s""", key)
            db.ask(
                "SELECT body->>'kind', count(*), sum((body->'size'->>'width')::int) FROM document GROUP BY 1 ORDER BY 1"
            )


def filter_by_member(db: System) -> None:
    """Without an index: a few documents, a member of many, and a sum of numbers that all differ."""
    db.need(_documents)
    with db.timed():
        for key in keys(db, 3, 1_000):
            db.ask("SELECT id, body FROM document WHERE (body #>> '{size,width}')::int = %s ORDER BY id", key)
            db.ask("SELECT body->>'name' FROM document WHERE body->>'kind' = %s ORDER BY id", f"kind{key % 20}")
            db.ask("SELECT sum((body->>'price')::numeric) FROM document WHERE (body->>'active')::boolean")


def gin_insert(db: System) -> None:
    """A tenth more documents, in batches of a hundred."""
    db.need(_documents)
    rows, sql = db.size(_ROWS), "INSERT INTO document SELECT -id, body FROM document WHERE id > %s AND id <= %s"
    with db.timed():
        for first in range(0, rows // 10, 100):
            db.ask(sql, first, first + 100)
    db.execute("DELETE FROM document WHERE id < 0", "VACUUM document")  # This empties the pending list too.


def gin_search(db: System) -> None:
    """Each search has a thousand hits."""
    db.need(_documents)
    with db.timed():
        for _ in range(20):
            db.ask(
                "SELECT count(*), max(id) FROM document WHERE body @> %s",
                f'{{"kind": "kind{db.random.randrange(20)}"}}',
            )


def gin_build(db: System) -> None:
    db.need(_documents)
    with db.timed():
        db.execute("CREATE INDEX document_again ON document USING gin (body)")
    db.execute("DROP INDEX document_again")


def update_member(db: System) -> None:
    """`jsonb_set` on a tenth of the rows, under a GIN index."""
    db.need(_documents)
    with db.timed():
        db.ask(
            "UPDATE document SET body = jsonb_set(body, '{size,height}', to_jsonb(%s::int)) WHERE id %% 10 = 3",
            db.round,
        )
    db.ask("SELECT sum((body #>> '{size,height}')::int) FROM document")


def nested_answer(db: System) -> None:
    """Customers with their orders as one document, as for an API."""
    db.need(shop)
    sql = """SELECT jsonb_agg(jsonb_build_object('id', c.id, 'name', c.name, 'orders',
                 (SELECT jsonb_agg(jsonb_build_object('id', o.id, 'total', o.total) ORDER BY o.id)
                  FROM orders o WHERE o.customer_id = c.id)) ORDER BY c.id)
             FROM customer c WHERE c.id BETWEEN %s AND %s"""
    with db.timed():
        for key in keys(db, 60):
            db.ask(sql, key, key + 20)


def _documents(db: System) -> None:
    db.execute(
        "CREATE TABLE document (id int PRIMARY KEY, body jsonb NOT NULL)",
        f"""INSERT INTO document SELECT n, jsonb_build_object('kind', 'kind' || {scattered(20)}, 'name', md5(n::text),
                'tags', jsonb_build_array('t' || n % 7, 'u' || {scattered(300, 1)}), 'active', n % 2 = 0,
                'price', round({scattered(100_000, 3)} / 100.0, 2),
                'size', jsonb_build_object('width', {scattered(1000, 2)}, 'height', n % 90))
            FROM {series(db.size(_ROWS))}""",
        "CREATE INDEX ON document USING gin (body)",
        "VACUUM ANALYZE document",
    )
