"""Each built-in function, operator and cast has the volatility that PostgreSQL 18 gives the same call.

python -m tests.postgresql.test_volatility         asks PostgreSQL again, and writes its answers
"""

from __future__ import annotations

import re
import sys
from itertools import product
from pathlib import Path

import psycopg

from mynode.sql.builtins import ranges
from mynode.sql.builtins.additions import members
from mynode.sql.builtins.conversions import CAST_SYMBOL, cast_function
from mynode.sql.builtins.table import all_functions
from mynode.sql.builtins.volatility import declared_volatility
from mynode.values.casts import CastLevel, find_cast
from mynode.values.types import ANY, ANY_ARRAY, RANGES, RECORD, type_from_text
from tests.support.postgres_comparison import own_postgres

ANSWERS = Path(__file__).with_name("volatilities.expected")
EXTENSIONS = ("citext", "fuzzystrmatch", "hstore", "ltree", "pg_trgm", "pgcrypto", "unaccent", "uuid-ossp")
CAST_TYPES = "bool int4 int8 numeric float8 text bytea date timestamp timestamptz time timetz interval uuid jsonb inet"
STAND_INS = {ANY: "integer", ANY_ARRAY: "integer[]", RECORD: "pg_am"}
CALLED = re.compile(r":targetList \(\{TARGETENTRY :expr \{\w+ (?::opno \d+ )?:(?:op)?funcid (\d+)")


def functions():
    """By a call with arguments of their types."""
    types = list(map(type_from_text, CAST_TYPES.split()))
    casts = (find_cast(source, target, CastLevel.EXPLICIT) for source, target in product(types, types))
    of_ranges = (each for type_ in RANGES if type_.multirange for each in ranges.functions_of(type_).values())
    added = map(members, (None, *EXTENSIONS))
    found = (
        *all_functions(),
        *(f for each in (*added, *of_ranges) for f in each),
        *map(cast_function, filter(None, casts)),
    )
    return {call_of(each): each for each in found}


def call_of(function):
    arguments = [f"_::{STAND_INS.get(each, each)}" for each in function.parameters]
    if function.name.startswith(CAST_SYMBOL):
        return f"({arguments[0]}){function.name}"
    if function.is_operator:
        return " ".join((*arguments[:-1], function.name, arguments[-1]))
    return f'"{function.name}"({", ".join(arguments)})'


def ask(server, call):
    """The `provolatile` of the function that PostgreSQL calls; `-` if it has none. A cast can consist of several."""
    try:
        with server.transaction(force_rollback=True):
            if call.startswith("("):
                server.execute(f"CREATE TABLE t (_ {call[4 : call.index(')')]})")
                server.execute(f"CREATE INDEX ON t (({call} IS NULL))")
                return "i"
            server.execute(f"CREATE FUNCTION f() RETURNS void BEGIN ATOMIC SELECT {call.replace('_::', 'NULL::')}; END")
            (tree,) = server.execute("SELECT prosqlbody::text FROM pg_proc WHERE oid = 'f'::regproc").fetchone()
            if (found := CALLED.search(tree)) is None:
                return "-"
            return server.execute(f"SELECT provolatile FROM pg_proc WHERE oid = {found[1]}").fetchone()[0]
    except psycopg.errors.InvalidObjectDefinition:
        return "s"
    except psycopg.Error:
        return "-"


def test_each_declared_volatility_is_that_of_postgresql():
    """A call that the file does not list is immutable there."""
    answers = {line[2:]: line[0] for line in ANSWERS.read_text("utf-8").splitlines()}
    found = {call: declared_volatility(function) for call, function in functions().items()}
    assert {call: own for call, own in found.items() if answers.get(call, "i") not in ("-", own)} == {}


if __name__ == "__main__":
    with own_postgres() as server:
        for extension in EXTENSIONS if server else sys.exit("`postgres` is not installed"):
            server.execute(f'CREATE EXTENSION "{extension}"')
        asked = ((ask(server, call), call) for call in sorted(functions()))
        ANSWERS.write_text("".join(f"{answer} {call}\n" for answer, call in asked if answer != "i"), "utf-8")
