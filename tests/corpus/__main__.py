"""Runs queries of the corpus, and prints those with a wrong answer or over their budget."""

from __future__ import annotations

import sys
from argparse import ArgumentParser
from dataclasses import replace
from time import process_time

import psycopg

from tests.corpus import FOLDER, Query, schema, selected
from tests.corpus.running import loaded, outcome
from tests.support.postgres_comparison import own_postgres


def budget_for(reads: int) -> int:
    """About twice as many, and two leaves more."""
    return int(float(f"{2 * reads + 128:.2g}"))


def pin(queries: list[Query]) -> None:
    """Writes PostgreSQL's answers into the files, and budgets for the queries that have none."""
    with own_postgres() as connection:
        if connection is None:
            sys.exit("Answers come from PostgreSQL 18. Put its program `postgres` on the PATH.")
        connection.execute("SET timezone = 'UTC'")
        for statement in schema():
            connection.execute(statement)
        for query in queries:
            with connection.transaction(force_rollback=True):
                cursor = psycopg.RawCursor(connection).execute(query.sql, query.parameters)
                answer = query.summary(cursor.fetchall() if cursor.description else ())
            pinned = replace(query, answer=answer, budget=query.budget or budget_for(outcome(query).reads))
            path = FOLDER / f"{query.group}.sql"
            path.write_text(path.read_text().replace(query.text(), pinned.text()))


def main() -> int:
    parser = ArgumentParser(prog="python -m tests.corpus", description=__doc__)
    parser.add_argument("titles", nargs="*", metavar="TITLE", help="the start of titles, such as 'limits: of a join'")
    parser.add_argument("--all", action="store_true", help="print the good queries too")
    parser.add_argument("--explain", action="store_true", help="print the text and the plan of each printed query")
    parser.add_argument("--pin", action="store_true", help="first give new queries their answers and budgets")
    options = parser.parse_args()
    if options.pin:
        pin([query for query in selected(options.titles) if None in (query.answer, query.budget)])
    database, queries, faults = loaded().copy(), selected(options.titles), 0
    for query in queries:
        began = process_time()
        found = outcome(query)
        faults += found.fault is not None
        if found.fault or options.all:
            verdict = found.fault or f"reads {found.reads} of {query.budget}"
            sys.stdout.write(f"{query.title}: {verdict} ({(process_time() - began) * 1000:.0f} ms)\n")
            if options.explain:
                plan = [line for (line,) in database.rows(f"EXPLAIN (COSTS OFF) {query.sql}", query.arguments)]
                sys.stdout.writelines(f"    {line}\n" for line in (*query.sql.splitlines(), *plan))
    sys.stdout.write(f"{faults} of {len(queries)} queries failed\n")
    return int(faults > 0)


if __name__ == "__main__":
    sys.exit(main())
