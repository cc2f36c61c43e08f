"""Random queries with more than SQLite has: recursion, LATERAL, grouping sets, arrays, JSON, times, WITHIN GROUP."""

from __future__ import annotations

from collections.abc import Mapping
from random import Random
from typing import Final

from tests.support.sql_queries import Columns, Dialect, Kind, Leaf, QueryGenerator, Scope

_SIZES: Final = (*(1,) * 14, *(2,) * 4, 3, 6)
"""Most queries are small: they run ten times as fast, and a wrong value is more likely to reach their result."""
_IN_DOCUMENTS: Final = (Kind.INTEGER, Kind.TEXT, Kind.BOOLEAN)
_PATHS: Final = ("$.a", "$[*]", "$.*", "$.**", "$[last]", "$.** ? (@ > 0)", '$.* ? (@ starts with "a")', "$[*].type()")


class PostgresQueryGenerator(QueryGenerator):
    """Makes queries for MyNode and PostgreSQL. As in `QueryGenerator`, they leave no choice among rows."""

    def __init__(self, random: Random, relations: Mapping[str, Columns]) -> None:
        super().__init__(random, Dialect.MYNODE, relations, most_queries=random.choice(_SIZES))
        self._has_sets = False

    def _query(self, kinds: tuple[Kind, ...], outer: Scope, relations: Mapping[str, Columns]) -> str:
        if not self._may_nest() or not self._chance(0.12):
            return super()._query(kinds, outer, relations)
        name, of_rows = self._name(), (Kind.INTEGER, *self._some_kinds())
        columns = tuple((f"c{number}", kind) for number, kind in enumerate(of_rows, 1))
        known = {**relations, name: columns}
        return f"WITH RECURSIVE {self._recursion(name, columns, relations)} {self._body(kinds, outer, known)}"

    def _recursion(self, name: str, columns: Columns, relations: Mapping[str, Columns]) -> str:
        """A recursive query that ends: a number grows up to 4, and all other values are those of columns."""
        first = self._body(tuple(kind for _, kind in columns), (), relations)
        table, alias = self._random.choice(list(relations)), self._name()
        last = tuple(Leaf(f"{name}.{column}", kind) for column, kind in columns)
        joined = tuple(Leaf(f"{alias}.{column}", kind) for column, kind in relations[table])
        queries, self._queries = self._queries, self._most_queries
        condition = self._boolean((*last, *joined), 1, relations)
        self._queries = queries
        values = ", ".join(self._leaf(kind, (*last, *joined)) for _, kind in columns[1:])
        names = ", ".join(column for column, _ in columns)
        following = f"SELECT least({name}.c1 + 1, 4), {values} FROM {name} CROSS JOIN {table} AS {alias}"
        return f"{name} ({names}) AS (({first}) UNION {following} WHERE {condition})"

    def _from(self, outer: Scope, relations: Mapping[str, Columns]) -> tuple[str, Scope]:
        text, scope = super()._from(outer, relations)
        if not self._chance(0.2):
            return text, scope
        alias, join = self._name(), self._random.choice(("CROSS JOIN LATERAL", "LEFT JOIN LATERAL"))
        on = " ON TRUE" if join.startswith("LEFT") else ""
        if self._may_nest() and self._chance(0.6):
            kinds = self._some_kinds()
            query = self._query(kinds, (*scope, *outer), relations)
            columns = tuple(Leaf(f"{alias}.c{number}", kind) for number, kind in enumerate(kinds, 1))
            return f"{text} {join} ({query}) AS {alias}{on}", (*scope, *columns)
        number, other = (self._leaf(Kind.INTEGER, scope) for _ in range(2))
        rows = self._random.choice((f"generate_series({number}, 3)", f"unnest(ARRAY[{number}, {other}, 1])"))
        return f"{text} {join} {rows} AS {alias} (c1){on}", (*scope, Leaf(f"{alias}.c1", Kind.INTEGER))

    def _groups(self, columns: Scope, outer: Scope, relations: Mapping[str, Columns]) -> tuple[Scope, str]:
        scope, tail = super()._groups(columns, outer, relations)
        keys, has_having, having = tail.removeprefix(" GROUP BY ").partition(" HAVING ")
        # PostgreSQL 15 takes `NOT (a IS NULL)` for another expression than the key `a IS NULL`.
        self._has_sets = tail.startswith(" GROUP BY ") and " IS NULL" not in keys and self._chance(0.4)
        if not self._has_sets:
            return scope, tail
        sets = self._random.choice((f"ROLLUP ({keys})", f"CUBE ({keys})", f"GROUPING SETS (({keys}), ())"))
        which = Leaf(f"grouping({keys})", Kind.INTEGER, goes_down=False)
        return (*scope, which), f" GROUP BY {sets}{has_having}{having}"

    def _windowed(self, columns: Scope, *, may_count_rows: bool) -> Leaf:
        """Without columns that order the groups of several sets, a window leaves a choice."""
        if self._has_sets and not columns:
            return Leaf("0", Kind.INTEGER)
        if not self._chance(0.15):
            return super()._windowed(columns, may_count_rows=may_count_rows)
        before, after = self._random.choices(("0", "1 day", "36 hours", "1 month"), k=2)
        order = self._time(self._leaf(Kind.INTEGER, columns)) + self._random.choice(("", " DESC"))
        frame = f"RANGE BETWEEN '{before}' PRECEDING AND '{after}' FOLLOWING"
        exclusion = self._random.choice(("NO OTHERS", "GROUP", "TIES", "CURRENT ROW"))
        return Leaf(f"count(*) OVER (ORDER BY {order} {frame} EXCLUDE {exclusion})", Kind.INTEGER, goes_down=False)

    def _time(self, number: str) -> str:
        step = self._random.choice(("1 day", "1 month", "11 hours", "1 month -1 day"))
        return f"(TIMESTAMP '2024-01-31' + {number} * INTERVAL '{step}')"

    def _document(self, scope: Scope, depth: int = 2) -> str:
        """A JSONB that is an array or an object."""
        if depth and self._chance(0.5):
            one, other = self._document(scope, depth - 1), self._document(scope, 0)
            forms = (
                f"({one} || {other})",
                f"({one} - 'a')",
                f"jsonb_set({one}, '{{{self._random.randint(-2, 2)}}}', {other})",
                f"jsonb_strip_nulls({one})",
                f"jsonb_build_object('a', {one}, 'b', {other})",
                f"jsonb_path_query_array({one}, '{self._random.choice(_PATHS)}')",
            )
            return self._random.choice(forms)
        one, other = (self._leaf(kind, scope) for kind in self._random.choices(_IN_DOCUMENTS, k=2))
        return self._random.choice(
            (f"jsonb_build_array({one}, {other})", f"jsonb_build_object('a', {one}, 'ab', {other})")
        )

    def _operation(self, kind: Kind, below: str, other: str, scope: Scope, relations: Mapping[str, Columns]) -> str:
        if kind is Kind.NUMBER or not self._chance(0.3):
            return super()._operation(kind, below, other, scope, relations)
        document, path = self._document(scope), self._random.choice(_PATHS)
        if kind is Kind.INTEGER:
            forms = (
                f"jsonb_array_length(jsonb_path_query_array({document}, '{path}'))",
                f"(jsonb_build_array({below}, {other}) ->> {self._random.randint(-3, 2)})::INTEGER",
                f"extract(day FROM {self._time(below)})::INTEGER",
                f"extract(day FROM age({self._time(below)}, {self._time(other)}))::INTEGER",
            )
        else:
            forms = (
                f"({document} ->> {below})",
                f"({document} #>> '{{a,0}}')",
                f"{document}::TEXT",
                f"jsonb_typeof(jsonb_path_query_first({document}, '{path}'))",
            )
        return self._random.choice(forms)

    def _aggregate(self, columns: Scope, relations: Mapping[str, Columns]) -> Leaf:
        if not self._chance(0.3):
            return super()._aggregate(columns, relations)
        number, text = self._expression(Kind.INTEGER, columns, 1, relations), self._leaf(Kind.TEXT, columns)
        order = self._random.choice(("", " DESC", " NULLS FIRST", " DESC NULLS LAST"))
        rank, constant = self._random.choice(("rank", "dense_rank")), self._constant(Kind.INTEGER)
        calls = (
            (f"percentile_disc({self._random.choice((0, 0.3, 0.5, 1))}) WITHIN GROUP", Kind.INTEGER),
            (f"percentile_cont({self._random.choice((0, 0.3, 0.5, 1))}) WITHIN GROUP", Kind.NUMBER),
            ("mode() WITHIN GROUP", Kind.INTEGER),
            (f"{rank}({constant}) WITHIN GROUP", Kind.INTEGER),
            (f"{self._random.choice(('percent_rank', 'cume_dist'))}(1) WITHIN GROUP", Kind.NUMBER),
        )
        match self._random.randrange(5):
            case 4:
                return Leaf(f"jsonb_agg({number} ORDER BY {number}{order})::TEXT", Kind.TEXT, goes_down=False)
            case 0:
                return Leaf(f"string_agg({text}, '+' ORDER BY {text}{order})", Kind.TEXT, goes_down=False)
            case 1:
                element = self._random.randint(1, 3)
                return Leaf(f"(array_agg({number} ORDER BY {number}{order}))[{element}]", Kind.INTEGER, goes_down=False)
            case _:
                call, kind = self._random.choice(calls)
                return Leaf(f"{call} (ORDER BY {number}{order})", kind, goes_down=False)

    def _membership(self, scope: Scope, depth: int, relations: Mapping[str, Columns]) -> str:
        if not self._chance(0.3):
            return super()._membership(scope, depth, relations)
        kind = self._random.choice((Kind.INTEGER, Kind.TEXT))
        operand, *elements = (self._leaf(kind, scope) for _ in range(4))
        array, other = (
            f"CAST(ARRAY[{', '.join(values)}] AS {kind.value}[])" for values in (elements, (operand, elements[1]))
        )
        forms = (
            f"({operand} {self._random.choice(('=', '<', '<>'))} {self._random.choice(('ANY', 'ALL'))} ({array}))",
            f"({array} @> {other})",
            f"({array} < {other})",
            f"({operand} <> ALL (({array})[2:{self._random.randint(1, 3)}]))",
            f"({self._document(scope)} {self._random.choice(('@>', '<@', '=', '<'))} {self._document(scope, 0)})",
            f"({self._document(scope)} ? {self._leaf(Kind.TEXT, scope)})",
            f"({self._document(scope)} @? '{self._random.choice(_PATHS)}')",
            f"(cardinality(array_remove({array}, {elements[0]}::{kind.value})) > 1)",
            f"(ROW({operand}, {elements[0]}) < ROW({elements[1]}, {elements[2]}))",
        )
        return self._random.choice(forms)
