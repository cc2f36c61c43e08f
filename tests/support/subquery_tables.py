"""Small tables for correlated sub-queries, whose outer rows are those of `o`."""

import re
from functools import cache

from tests.support.sql_database import SqlDatabase

SCHEMA = """
CREATE TABLE o (id int PRIMARY KEY, x int, doc json, num numeric);
INSERT INTO o SELECT g, nullif(g * 7 % 50, 14), json_build_array(g, 1), ('{1.0,1.00,2}'::numeric[])[g % 3 + 1]
FROM generate_series(1, 70) g;
CREATE TABLE c (id int PRIMARY KEY, k int, v int, s text);
INSERT INTO c SELECT g, CASE WHEN g > 400 THEN 1000 ELSE g * g % 97 END, nullif(g % 11, 4), 's' || g % 3
FROM generate_series(1, 2000) g;
CREATE INDEX ON c (k);
CREATE TABLE p (k int, n int, PRIMARY KEY (k, n));
INSERT INTO p SELECT g / 4, g FROM generate_series(1, 200) g
"""


@cache
def tables():
    """Do not change it."""
    return SqlDatabase.after(SCHEMA.split(";"))


def runs_of(database, query):
    """How often the first sub-query runs."""
    lines = "\n".join(line for (line,) in database.copy().rows(f"EXPLAIN ANALYZE {query}"))
    return int(re.search(r"(?m)^ *(?:SubPlan|Lateral).*\n.*loops=(\d+)", lines)[1])
