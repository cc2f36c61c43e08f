"""Compares random queries on large, analyzed tables with PostgreSQL. Small tables never get these plans.

    python -m tests.support.large_comparison [QUERIES [SEED]]

It starts a PostgreSQL of its own in a temporary folder. If none is installed, it says so and does nothing.
"""

import sys
from collections import Counter
from random import Random

from tests.support.postgres_comparison import own_postgres
from tests.support.random_cases import Mismatch
from tests.support.sql_database import SqlDatabase

ROWS = 24_000
SETUP = """
    CREATE TABLE f (id INT PRIMARY KEY, a INT, b TEXT, c TIMESTAMPTZ, d NUMERIC NOT NULL, e INT NOT NULL, w TEXT,
        x INT[], y FLOAT8);
    INSERT INTO f SELECT i, nullif(i * 7 % 6, 5), CASE WHEN i % 41 > 0 THEN 'k' || i * i % 13 END,
        CASE WHEN i % 29 > 0 THEN TIMESTAMPTZ '2026-03-01Z' + i * 37 % 9001 * INTERVAL '11 min' END, i * 3 % 50 / 4.0,
        i * 11 % 300, md5(i::text), ARRAY[i % 3], i % 17 FROM generate_series(1, {rows}) i;
    CREATE INDEX ON f (a, c DESC, b);
    CREATE INDEX ON f (b, e);
    CREATE INDEX ON f (e);
    CREATE INDEX ON f (d, a, e) WHERE e < 200;
    CREATE TABLE g (LIKE f, PRIMARY KEY (a, e, id), UNIQUE (b, c, id));
    INSERT INTO g SELECT id, coalesce(a, 9), b, c, d, e, w, x, y FROM f WHERE id % 2 = 0;
    CREATE TABLE p (LIKE f) PARTITION BY RANGE (e);
    CREATE TABLE p1 PARTITION OF p FOR VALUES FROM (0) TO (10);
    CREATE TABLE p2 (y FLOAT8, x INT[], w TEXT, e INT NOT NULL, d NUMERIC NOT NULL, c TIMESTAMPTZ, b TEXT, a INT,
        id INT NOT NULL);
    ALTER TABLE p ATTACH PARTITION p2 FOR VALUES FROM (10) TO (200);
    CREATE TABLE p3 PARTITION OF p DEFAULT PARTITION BY HASH (a);
    CREATE TABLE p4 PARTITION OF p3 FOR VALUES WITH (MODULUS 2, REMAINDER 0);
    CREATE TABLE p5 PARTITION OF p3 FOR VALUES WITH (MODULUS 2, REMAINDER 1);
    INSERT INTO p SELECT * FROM f;
    CREATE INDEX ON p (b, c);
    CREATE INDEX ON p2 (a);
    CREATE TABLE h AS SELECT i AS k, i % 7 AS a, i * 13 % 300 AS e, 'k' || i % 14 AS b FROM generate_series(1, 8) i;
    ANALYZE"""
ORDERS = ("acb", "be", "ae", "bc", "dae", "c", "e", "cb")
VALUES = (
    ("@a", "@e % 7", "coalesce(@a, -1)", "length(@b)", "@x[1]", "CASE WHEN @a > 2 THEN @e % 4 END"),
    ("@b", "@b", "upper(@b)", "left(@w, 1)", "coalesce(@b, 'k1')", "'k' || @a"),
    ("date_trunc('day', @c)", "date_trunc('month', @c + INTERVAL '5 h')", "date_bin('3 days', @c, '2026-01-01Z')"),
    ("@d", "round(@d)", "@a::numeric", "extract(dow FROM @c)", "@d / nullif(@e, 0)"),
    ("floor(extract(epoch FROM @c) / 86400)", "round(extract(epoch FROM @c - '2026-03-01Z') / 86400 / (@e + 1))"),
    ("@y", "@y / 2", "@a::float8"),
)
"""Expressions by their type. `@` stands for a table."""


class Queries:
    def __init__(self, random):
        self.random, self.choice = random, random.choice

    def constant(self, name):
        number = self.random.randrange(300)
        time = f"'2026-0{3 + number % 3}-{10 + number % 19} 01:00Z'"
        return {"a": number % 7, "b": f"'k{number % 14}'", "c": time, "d": number % 50 / 4, "e": number}[name]

    def test(self, name):
        first, second = self.constant(name), self.constant(name)
        forms = (f"= {first}", f"IN ({first}, {second})", f"< {first}", f"BETWEEN {first} AND {second}", "IS NULL")
        others = ("@b LIKE 'k1%'", "@e < 200", "@id % 7 = 1", "@y > 11", f"(@{name} = {first} OR @{name} > {second})")
        return self.choice(others) if self.random.random() < 0.2 else f"@{name} {self.choice(forms[:2] + forms)}"

    def source(self, alias):
        tests = map(self.test, self.random.sample("abcde", self.random.randint(0, 3)))
        return f"{self.choice('ffgp')} {alias} WHERE {' AND '.join(tests) or 'true'}".replace("@", f"{alias}.")

    def order(self, names):
        usual = self.choice(("", " DESC"))
        endings = (usual,) * 9 + (" DESC", " NULLS FIRST")
        return ", ".join(f"t.{name}{self.choice(endings)}" for name in (*names, "id"))

    def of_indexes(self, more=""):
        source, names = f"FROM {self.source('t')}{more}", self.choice(ORDERS)
        cut = self.random.randint(1, len(names))
        groups, extreme = ", ".join(names[:cut]), f"{self.choice(('min', 'max'))}(t.{self.choice(names[cut:] + 'e')})"
        numbered = f"SELECT id, row_number() OVER (PARTITION BY {groups} ORDER BY {self.order(names[cut:])}) {source}"
        return self.choice((
            f"SELECT id, w, c, d {source} ORDER BY {self.order(names)} LIMIT 7 OFFSET {self.choice((0, 30))}",
            f"SELECT count(*), sum(d), min(c) {source}",
            f"SELECT {extreme} {source}",
            f"SELECT DISTINCT {groups} {source}",
            f"SELECT {groups}, {extreme} {source} GROUP BY {groups}",
            f"SELECT DISTINCT ON ({groups}) id {source} ORDER BY {self.order(names)}",
            f"SELECT id FROM ({numbered}) q WHERE row_number = 1",
            f"SELECT c::date, sum(y) {source} GROUP BY 1",
            f"SELECT id, w, {self.choice(('count(*)', 'sum(d)'))} OVER () {source} ORDER BY c, id LIMIT 7",
        ))  # fmt: skip

    def of_windows(self):
        names = self.choice(ORDERS)
        cut = self.random.randint(0, len(names) - 1)
        groups, order = names[:cut], self.order(names[cut:])
        window = f"{'PARTITION BY ' * bool(cut)}{', '.join(groups)} ORDER BY "
        tied, ends = window + order.rpartition(",")[0], ("CURRENT ROW", "2 FOLLOWING", "1 PRECEDING")
        calls = (
            *(f"{call} OVER ({window}{order})" for call in ("lag(id)", "lag(id, -2)", "lead(id, 3)", "ntile(5)")),
            *(f"sum(d) OVER ({window}{order} ROWS BETWEEN 3 PRECEDING AND {end})" for end in ends),
            *(f"count(*) OVER ({tied} GROUPS BETWEEN 1 PRECEDING AND {end})" for end in ends),
            *(f"{call} OVER ({tied})" for call in ("sum(d)", "rank()", "cume_dist()")),
        )
        listed = ", ".join(self.random.sample(calls, self.random.randint(1, 2)))
        return f"SELECT id, w, {listed} FROM {self.source('t')} ORDER BY {', '.join((*groups, order))} LIMIT 9"

    def value(self, alias, forms=None):
        return self.choice(forms or self.choice(VALUES)).replace("@", f"{alias}.")

    def aggregate(self, alias):
        return self.choice(("count({})", "count(DISTINCT {})", "min({})", "max({})")).format(self.value(alias))

    def of_joins(self):
        forms, source, other = self.choice(VALUES), self.source("t"), self.source("u")
        left, right, start = self.value("t", forms), self.value("u", forms), f"SELECT {self.value('t')}"
        join, negation = self.choice(("JOIN", "LEFT JOIN")), self.choice(("", "NOT"))
        small, equal = f"(SELECT * FROM {other} AND id < 40) u", f"{left} = {right}"
        operator = self.choice(("UNION", "INTERSECT", "EXCEPT", "INTERSECT ALL", "EXCEPT ALL"))
        tiny = f"(SELECT * FROM {source} AND id < 5) t"
        return self.choice((
            f"{start}, count(*) FROM {source} AND {negation} EXISTS (SELECT FROM {other} AND {equal}) GROUP BY 1",
            f"SELECT {self.aggregate('t')} FROM {source} AND {left} {negation} IN (SELECT {right} FROM {other})",
            f"{start}, {self.aggregate('u')} FROM (SELECT * FROM {source}) t {join} {small} ON {equal} GROUP BY 1",
            f"{start}, count(u.id) FROM {tiny} {join} {other.replace('WHERE', 'ON')} AND {left} < {right} GROUP BY 1",
            f"SELECT id, w, count(k) OVER () FROM h RIGHT JOIN {source.replace('WHERE', 'ON h.e = t.e WHERE')}"
            " ORDER BY id, k LIMIT 3",
            f"SELECT {left} FROM {source} {operator} SELECT {right} FROM {other}",
            f"{start}, count(*), {self.aggregate('u')} FROM (SELECT * FROM {source}) t"
            f" FULL JOIN (SELECT * FROM {other}) u ON {equal} AND t.id = u.id + u.a GROUP BY 1",
        ))  # fmt: skip

    def of_sets(self):
        keys = ", ".join(self.value("t", forms) for forms in self.random.sample(VALUES, 2))
        calls = ("count(*)", "sum(d)", "avg(e)", "avg(d)", "sum(a) FILTER (WHERE y > 3)", "max(c)", self.aggregate("t"))
        listed, source = ", ".join(self.random.sample(calls, 2)), self.source("t")
        return f"SELECT {keys}, {listed} FROM {source} GROUP BY {self.choice(('ROLLUP', 'CUBE'))} ({keys})"

    def collected(self):
        value, order = self.choice(("t.b", "t.w", "t.a::text")), self.order(self.choice(ORDERS))
        call = self.choice((
            f"string_agg({value}, ',' ORDER BY {order})",
            f"string_agg(DISTINCT {value}, ',')",
            f"array_agg(t.x ORDER BY t.x DESC, {order})",
            f"jsonb_agg({value} ORDER BY {order})",
            f"percentile_cont(0.3) WITHIN GROUP (ORDER BY {self.choice('adey')})",
            f"percentile_disc(ARRAY[0.5, 0.9]) WITHIN GROUP (ORDER BY {self.choice('abcd')} DESC)",
            f"mode() WITHIN GROUP (ORDER BY {self.choice('abe')})",
            f"{self.choice(('stddev', 'var_pop', 'sum'))}({self.choice('ade')})",
            "count(DISTINCT e)",
        ))  # fmt: skip
        condition = f" FILTER (WHERE {self.test(self.choice('abe'))})".replace("@", "t.")
        return f"({call}{self.choice(('', '', condition))})::text"

    def of_collections(self):
        calls = ", ".join(self.collected() for _ in range(self.random.randint(1, 3)))
        key, groups = self.choice(((f"{self.value('t')}, ", " GROUP BY 1"),) * 3 + (("", ""),))
        return f"SELECT {key}{calls} FROM {self.source('t')}{groups}"

    def of_reports(self):
        """Joins that repeat rows, below aggregates with DISTINCT."""
        paired = (
            "t.w LIKE '%' || left(u.w, 2) || '%'",
            "u.w ILIKE upper(left(t.w, 1)) || '%'",
            "u.b = ANY (string_to_array(t.b || ',k' || t.a, ','))",
            "u.a = ANY (t.x) AND length(t.b) < u.e",
        )
        join, source = self.choice(("JOIN", "LEFT JOIN")), f"(SELECT * FROM {self.source('t')})"
        if self.random.random() < 0.3:
            step = f"SELECT t.* FROM {self.choice('fg')} t JOIN r ON t.id = r.id * 2 + r.a"
            source = f"(WITH RECURSIVE r AS ({source} UNION {self.choice(('ALL', ''))} {step}) TABLE r)"
        condition = self.choice((*paired, "u.a = t.a", "u.e = t.e", "u.b = t.b"))
        other = f"(SELECT * FROM {self.source('u')} ORDER BY id LIMIT 30) u"
        texts = (f"string_agg(DISTINCT {name}, ',')" for name in ("u.b", "t.b", "left(u.w, 1)"))
        counts = (f"count(DISTINCT {self.value(alias)}) FILTER (WHERE t.y > 3)" for alias in "tu")
        calls = (*texts, *counts, *map(self.aggregate, "ttuu"), "array_agg(DISTINCT u.a)::text", "sum(t.d)")
        listed = ", ".join(self.random.sample(calls, 3))
        return f"SELECT {self.value('t')}, {listed} FROM {source} t {join} {other} ON {condition} GROUP BY 1"

    def of_repeated_groups(self):
        """A WITH query with groups, from which each of its rows picks others."""
        key, other = self.value("t"), self.choice(("t.a", "t.b", "t.a + 1"))
        groups = self.choice((
            f"SELECT {key}, {other}, {self.aggregate('t')} FROM {self.source('t')} GROUP BY 1, 2",
            f"SELECT DISTINCT {key}, {other}, t.e / 100 FROM {self.source('t')}",
            f"SELECT {key}, h.a, sum(d) FROM h, {self.source('t')} AND h.b = t.b GROUP BY 1, 2",
        ))  # fmt: skip
        tests = self.random.sample(
            ("k < s.k", "k = s.k", "o = s.o", "o > s.o", "(k >= s.k OR o IS NULL)", "v > s.v"), 2
        )
        picked, first = f"FROM r WHERE {' AND '.join(tests[: self.random.randint(1, 2)])}", "ORDER BY 1, 2 LIMIT 20"
        start, rows = f"WITH r (k, o, v) AS ({groups}) SELECT s.*", "(TABLE r ORDER BY 1, 2, 3 LIMIT 20) s"
        return self.choice((
            f"{start}, (SELECT count(*) {picked}) FROM {rows}",
            f"{start}, q.* FROM {rows} LEFT JOIN LATERAL (SELECT k, v {picked} {first}) q ON true",
            f"{start} FROM {rows} WHERE k IS NULL OR NOT EXISTS (SELECT {picked})",
        ))  # fmt: skip

    def of_long_scans(self):
        rare = self.choice(("y = 3", "id % 997 = 1", "c + INTERVAL '1 h' > '2026-05-08Z'", "d * e > 3500"))
        rest = self.choice(("LIMIT 40", "DESC LIMIT 40", "FOR UPDATE"))
        return f"SELECT id, w FROM {self.source('t')} AND {rare} ORDER BY id {rest}"

    def query(self):
        if self.random.random() < 0.1:
            name = self.choice("abe")
            inner = self.of_indexes(f" AND t.{name} {self.choice('=>')} h.{name}")
            return f"SELECT k, q.* FROM h LEFT JOIN LATERAL ({inner}) q ON true WHERE k < 3"
        others = (self.of_windows, self.of_sets, self.of_collections, self.of_long_scans)
        others += (self.of_reports, self.of_repeated_groups)
        return self.choice((self.of_indexes, self.of_joins) * 2 + others)()


def compare(connection, count, seed, rows=ROWS):
    """Raises `Mismatch` for the first query with other rows."""
    database, queries = SqlDatabase(), Queries(Random(seed))
    connection.execute("SET TIME ZONE 'UTC'")
    for sql in SETUP.format(rows=rows).split(";"):
        connection.execute(sql)
        database.execute(sql)
    for _ in range(count):
        sql = queries.query()
        arrange = list if sql.startswith("SELECT id, w") else Counter
        ours, theirs = arrange(database.rows(sql)), arrange(connection.execute(sql).fetchall())
        if ours != theirs:
            raise Mismatch(f"{sql}\n  here: {ours!s:.400}\n  PostgreSQL: {theirs!s:.400}")


def main(count="10000", seed=None):
    seed = Random().randrange(2**32) if seed is None else int(seed)
    with own_postgres() as connection:
        if connection is None:
            sys.stdout.write("no comparison with PostgreSQL: `postgres` is not installed\n")
            return
        sys.stdout.write(f"seed {seed}\n")
        compare(connection, int(count), seed)
    sys.stdout.write(f"{count} queries on large tables had PostgreSQL's rows\n")


if __name__ == "__main__":
    main(*sys.argv[1:])
