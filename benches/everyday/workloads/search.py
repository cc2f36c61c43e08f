"""Searches in texts and among vectors."""

from __future__ import annotations

from random import Random
from typing import Final

from benches.everyday.data import shop
from benches.everyday.system import System

_SYLLABLES: Final = ("ba", "ren", "to", "mil", "sa", "kor", "vi", "dun", "le", "pra", "go", "fen")
_WORDS: Final = [a + b + c for a in _SYLLABLES for b in _SYLLABLES for c in _SYLLABLES]
_DIMENSIONS: Final = 256


def full_text(db: System) -> None:
    """The ten best articles, by a GIN index."""
    db.need(_articles)
    sql = """SELECT id FROM article, websearch_to_tsquery('english', %s) AS query WHERE words @@ query
             ORDER BY ts_rank(words, query) DESC, id LIMIT 10"""
    with db.timed():
        for _ in range(100):
            db.ask(sql, " or ".join(db.random.sample(_WORDS, 2)))


def to_tsvector(db: System) -> None:
    db.need(_articles)
    with db.timed():
        db.ask("SELECT sum(length(to_tsvector('english', body))) FROM article")


def patterns(db: System) -> None:
    """ILIKE and a regular expression, without an index."""
    db.need(shop)
    with db.timed():
        for _ in range(3):
            digits = f"{db.random.randrange(256):02x}"
            db.ask("SELECT count(*) FROM orders WHERE note ILIKE %s", f"%{digits.upper()}%")
            db.ask("SELECT count(*) FROM orders WHERE note ~ %s", f"^[0-9]+{digits}.*[a-c]$")


def nearest_vectors(db: System) -> None:
    """The ten nearest without an index, with an update before every fifth search."""
    db.need(_embeddings)
    with db.timed():
        for number in range(20):
            if number % 5 == 0:
                db.ask("UPDATE item SET embedding = %s WHERE id = %s", _vector(db.random), number)
            db.ask("SELECT id FROM item ORDER BY embedding <=> %s LIMIT 10", _vector(db.random))


def _vector(random: Random) -> str:
    return str([round(random.gauss(), 3) for _ in range(_DIMENSIONS)])


def _articles(db: System) -> None:
    random = Random(1)
    db.execute("""CREATE TABLE article (id int PRIMARY KEY, body text,
                  words tsvector GENERATED ALWAYS AS (to_tsvector('english', body)) STORED)""")
    with db.connection.cursor().copy("COPY article (id, body) FROM STDIN") as copy:
        for number in range(db.size(3_000)):
            copy.write_row((number, "The " + " ".join(random.choices(_WORDS, k=40)) + "."))
    db.execute("CREATE INDEX ON article USING gin (words)", "VACUUM ANALYZE article")


def _embeddings(db: System) -> None:
    random = Random(1)
    db.execute("CREATE EXTENSION vector", f"CREATE TABLE item (id int PRIMARY KEY, embedding vector({_DIMENSIONS}))")
    with db.connection.cursor().copy("COPY item FROM STDIN") as copy:
        for number in range(db.size(4_000)):
            copy.write_row((number, _vector(random)))
    db.execute("VACUUM ANALYZE item")
