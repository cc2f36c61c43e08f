"""Random nested sub-queries run here and in a real PostgreSQL: both have the same rows and the same effects.

    python -m tests.support.subquery_comparison [--statements 100000] [--seed S]
    python -m tests.support.subquery_comparison --case C

The tables are tiny, so the statements take turns with settings that force each form of the dependent join. A division
is always behind a guard, so nothing may fail. The function `noted` shows by a notice for which rows it was called.
"""

from __future__ import annotations

import sys
from contextlib import nullcontext
from itertools import count
from random import Random
from unittest.mock import patch

from mynode.base.limits import WORK_BYTES
from mynode.mvcc.transaction import Transaction
from mynode.sql.optimizer.unnest import joins, stage
from tests.support.postgres_comparison import own_postgres
from tests.support.random_cases import Mismatch, bag, command
from tests.support.spilling import spilling
from tests.support.sql_database import SqlDatabase
from tests.support.vectors import vectors_everywhere

MODULE = "tests.support.subquery_comparison"
STATEMENTS_PER_CASE = 24
NOTED = "CREATE FUNCTION noted(n int8) RETURNS int8 LANGUAGE plpgsql AS $$BEGIN RAISE INFO '%', n; RETURN n; END$$"
FORMS = (
    nullcontext,
    lambda: patch.multiple(stage, _FEW_ROWS=1, _narrows_little=lambda *_, **__: True),  # left joins
    lambda: patch.object(stage, "_may_stop_early", lambda _: False),  # domains
    lambda: patch.object(joins, "MOST_KEYS", 1e9),  # IN as EXISTS
)
OPERATORS = (lambda: spilling(WORK_BYTES), vectors_everywhere, lambda: spilling(1))


class Generator:
    """Makes statements. `own` are the aliases of a query, `outer` those around it, and `depth` bounds the nesting."""

    def __init__(self, random):
        self._random = random
        self._numbers = count()

    def statement(self):
        depth = self._any(1, 1, 2)
        if self._random.random() < 0.15:
            value, test = self._scalar(["x"], depth - 1), self._condition(["x"], [], depth)
            change = self._any(f"UPDATE t x SET b = {value}", "DELETE FROM t x")
            return f"{change} WHERE {test} RETURNING id, b, {self._scalar(['x'], 0)}"
        own, source = self._source([], depth)
        values = [f"{alias}.id" for alias in own]
        values += [self._output(own, depth - 1) for _ in range(self._any(0, 1, 1, 2))]
        if self._random.random() < 0.2:
            values.append(self._effect(own))
        elif self._random.random() < 0.3:
            source += f" ORDER BY {', '.join(str(at + 1) for at in range(len(values)))} LIMIT 4"
        return f"SELECT {', '.join(values)} {source}"

    def _any(self, *choices):
        return self._random.choice(choices)

    def _one_of(self, *makers):
        return self._any(*makers)()

    def _alias(self):
        return f"x{next(self._numbers)}"

    def _column(self, aliases):
        return f"{self._any(*aliases)}.{self._any('id', 'a', 'a', 'b')}"

    def _output(self, own, depth):
        return self._one_of(
            lambda: self._scalar(own, depth),
            lambda: self._test(own, depth),
            lambda: f"ARRAY(SELECT z FROM ({self._rows(own, depth)}) q ORDER BY 1)::text",
        )

    def _effect(self, own):
        noted = f"(SELECT noted({self._column(own[:1])}))"  # PostgreSQL calls it only once for a LATERAL's constant.
        return self._one_of(
            lambda: f"CASE WHEN {self._condition(own, [], 1)} THEN {noted} END",
            lambda: f"CASE WHEN {self._condition(own, [], 1)} THEN 0 WHEN 1 IN {noted} THEN 1 END",
            lambda: f"coalesce({self._scalar(own, 0)}, {noted})",
        )

    def _value(self, own, outer, depth):
        return self._one_of(
            *[lambda: self._column(own)] * 4,
            lambda: self._column(own + outer),
            lambda: f"({self._column(own)} + {self._column(own + outer)})",
            lambda: self._scalar(own + outer, depth - 1) if depth else f"coalesce({self._column(own)}, 1)",
        )

    def _correlation(self, own, outer):
        operator = self._any("=", "=", "=", "=", "=", "<", ">=", "<>", "IS NOT DISTINCT FROM")
        return f"{self._column(own)} {operator} {self._column(self._any(outer[:1], outer[:1], outer))}"

    def _condition(self, own, outer, depth):
        def comparison():
            return f"{self._value(own, outer, 0)} {self._any('>', '<', '<>')} {self._random.randint(0, 5)}"

        return self._one_of(
            comparison,
            lambda: self._correlation(own, outer) if outer else comparison(),
            lambda: f"({comparison()} OR {self._condition(own, outer, depth)})",
            *[lambda: self._test(own + outer, depth - 1) if depth else comparison()] * 2,
        )

    def _test(self, outer, depth):
        word = self._any("", "NOT ")
        return self._one_of(
            *[lambda: f"{word}EXISTS ({self._rows(outer, depth)})"] * 3,
            *[lambda: f"{self._column(outer)} {word}IN ({self._rows(outer, depth)})"] * 2,
            lambda: f"{self._column(outer)} {self._any('> ANY', '<= ALL', '<> ANY')} ({self._rows(outer, depth)})",
            lambda: f"({self._column(outer)}, 1) {word}IN (SELECT z, z % 2 FROM ({self._rows(outer, depth)}) q)",
            lambda: f"{self._scalar(outer, depth)} > {self._random.randint(0, 4)}",
        )

    def _source(self, outer, depth):
        """The aliases, and FROM with WHERE."""
        first, second, kind = self._alias(), self._alias(), self._random.random()
        own, source = [first], f"{self._any(*'tuv')} {first}"
        if kind < 0.2:
            own, join = [first, second], self._any("", "LEFT", "LEFT", "FULL")
            source += f" {join} JOIN {self._any(*'tuv')} {second} ON {self._column(own[:1])} = {self._column(own[1:])}"
            if join != "FULL" and self._random.random() < 0.5:
                source += f" AND {self._condition([self._any(*own)], outer, depth)}"
        elif kind < 0.35 and depth:
            own, value = [first, second], self._any("z", "z", "z + 1", "2", f"{first}.b")
            rows = f"SELECT z AS id, z AS a, {value} AS b FROM ({self._rows([first, *outer], depth - 1)}) q"
            test = self._any("true", "true", self._condition([second], [first], 0))
            source += f" {self._any('', 'LEFT')} JOIN LATERAL ({rows}) {second} ON {test}"
        elif kind < 0.45 and depth and outer:
            source = f"(SELECT z AS id, z AS a, z AS b FROM ({self._rows(outer, depth - 1)}) q) {first}"
        tests = [self._condition(own, outer, depth) for _ in range(self._any(0, 0, 1, 1, 2))]
        tests += [self._correlation(own, outer)] if outer and self._random.random() < 0.85 else []
        self._random.shuffle(tests)
        return own, f"FROM {source} WHERE {' AND '.join(tests) or 'true'}"

    def _aggregate(self, own, outer):
        value = self._any(self._column(own), self._column(own), f"{self._column(own)} + {self._column(own + outer)}")
        calls = ("count(*)", "count({})", "sum({})::int", "max({})", "min({})", "count(DISTINCT {})", "count(*) + {}")
        call = self._any(*calls)
        return call.format(self._column(outer) if call.startswith("count(*)") else value)

    def _rows(self, outer, depth):
        """A query with the one column `z`."""
        own, source = self._source(outer, depth)
        value, key, total = self._value(own, outer, depth), self._column(own), self._aggregate(own, outer)
        counts = f"LIMIT {self._any(1, 1, 2, 3, 0)} {self._any('', '', 'OFFSET 1')}"
        window = f"{self._any('', f'PARTITION BY {key}')} {self._any('', f'ORDER BY {self._column(own)}')}"
        operator = self._any("UNION", "UNION ALL", "EXCEPT", "INTERSECT ALL", "EXCEPT ALL")
        return self._one_of(
            *[lambda: f"SELECT {self._any('', '', 'DISTINCT')} {value} AS z {source}"] * 4,
            *[lambda: f"SELECT {value} AS z {source} ORDER BY 1 {self._any('', 'DESC')} {counts}"] * 2,
            *[lambda: f"SELECT {total} AS z {source} {self._any('', '', 'HAVING count(*) < 2')}"] * 2,
            lambda: f"SELECT {total} AS z {source} GROUP BY {key} {self._any('', 'HAVING count(*) > 1')}",
            lambda: f"SELECT {self._any('rank()', 'count(*)')} OVER ({window}) AS z {source}",
            lambda: f"SELECT z FROM (SELECT DISTINCT ON (2) {value} AS z, {key} {source} ORDER BY 2, 1) w",
            lambda: f"WITH w AS MATERIALIZED (SELECT {value} AS z {source}) SELECT z FROM w",
            lambda: f"SELECT g + {self._column(outer)} AS z FROM generate_series(1, {self._column(outer)} % 4) g",
            lambda: f"SELECT {self._column(outer)} + 1 AS z",
            lambda: f"SELECT n * n AS z FROM (VALUES ({self._column(outer)}){self._any('', ', (1)')}) w (n)",
            lambda: f"(SELECT {value} AS z {source}) {operator} ({self._rows(outer, max(0, depth - 1))})",
        )

    def _scalar(self, outer, depth):
        (own, source), alias, key = self._source(outer, depth), self._alias(), self._column(outer)
        table = f"{self._any(*'tu')} {alias}"
        return self._one_of(
            *[lambda: f"(SELECT {self._aggregate(own, outer)} {source})"] * 4,
            lambda: f"(SELECT {self._value([alias], outer, depth)} FROM {table} WHERE {alias}.id = {key})",
            lambda: f"(SELECT {self._aggregate([alias], outer)} FROM {table} WHERE a = {key} GROUP BY {alias}.a)",
            lambda: f"(SELECT z FROM ({self._rows(outer, depth)}) q ORDER BY 1 LIMIT 1)",
            lambda: f"(SELECT sum(z)::int FROM ({self._rows(outer, depth)}) q)",
            lambda: f"CASE WHEN {self._condition(outer, [], 0)} THEN {self._scalar(outer, depth)} END",
            lambda: f"CASE WHEN {key} <> 0 THEN (SELECT sum(9 / ({key} + 0 * {self._column(own)}))::int {source}) END",
            lambda: f"CASE WHEN {key} <> 0 THEN (SELECT sum(9 / {alias}.a)::int FROM {table} WHERE a = {key}) END",
        )


def _schema(random):
    def value():
        return "NULL" if random.random() < 0.15 else random.randint(0, 5)

    yield NOTED
    for table in "tuv":
        yield f"CREATE TABLE {table} (id int {'PRIMARY KEY' * (table != 'v')}, a int, b int)"
        rows = (f"({number}, {value()}, {value()})" for number in range(random.choice((3, 7, 20))))
        yield f"INSERT INTO {table} VALUES {', '.join(rows)}"
        if random.random() < 0.5:
            yield f"CREATE INDEX ON {table} ({random.choice(('a', 'a, b', 'b'))})"
    if random.random() < 0.5:
        yield "ANALYZE t, u, v"


class Comparison:
    """Compares with the PostgreSQL behind this connection."""

    def __init__(self, other):
        self._other, self._notices = other, []
        other.add_notice_handler(lambda notice: self._notices.append(notice.message_primary))

    def run_case(self, case, tally):
        """Raises `Mismatch`."""
        random = Random(case)
        setup = list(_schema(random))
        database = SqlDatabase.after(setup)
        with self._other.transaction(force_rollback=True):
            self._other.execute(";".join(setup))
            for number in range(STATEMENTS_PER_CASE):
                sql = Generator(random).statement()
                self._notices.clear()
                with self._other.transaction(force_rollback=True):
                    expected = bag(self._other.execute(sql).fetchall()), sorted(self._notices)
                with FORMS[number % len(FORMS)](), OPERATORS[number % len(OPERATORS)]():
                    try:
                        result = database.run(Transaction(database.view), sql)
                        found = bag(result.rows), sorted(each.message for each in result.completion.notices)
                    except Exception as error:
                        raise Mismatch(";\n".join([*setup, sql, f"  here: {error!r}"])) from error
                if found != expected:
                    raise Mismatch(";\n".join([*setup, sql, f"  here: {found}\n  PostgreSQL: {expected}"]))
                tally.statements += 1
                tally.checks["with effects" if expected[1] else "statement"] += 1


def main(arguments):
    with own_postgres() as connection:
        if connection is None:
            sys.stdout.write("no comparison with PostgreSQL: `postgres` is not installed\n")
            return 0
        return command(MODULE, "Compare sub-queries with PostgreSQL.", Comparison(connection).run_case, arguments)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
