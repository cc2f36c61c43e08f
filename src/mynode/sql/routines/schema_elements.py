"""CREATE SCHEMA with the statements that fill it: `CREATE SCHEMA zoo CREATE TABLE … CREATE VIEW …`."""

from __future__ import annotations

from dataclasses import replace
from itertools import islice, pairwise
from typing import Final

from mynode.base.sql_errors import FeatureNotSupportedError, SqlSyntaxError
from mynode.relation.names import is_temporary, search_path
from mynode.relation.routines import Routine
from mynode.relation.schema import NO_ID
from mynode.sql import plan
from mynode.sql.execution.context import ExecutionContext, without_rows
from mynode.sql.plan.result import Completion
from mynode.sql.routines.data_types import DataType
from mynode.sql.routines.invocation import Instance
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse
from mynode.sql.syntax.tokens import tokenize
from mynode.values.types import VOID

_ORDER: Final = ("schema", "sequence", "table", "view", "index", "trigger", "grant")
"""PostgreSQL runs the statements in this order, so that they can refer to later ones."""


def plan_schema(text: str) -> plan.Compiled:
    """The statements run like the body of a function, with the new schema first on the search path."""
    statements = _statements(text)
    head = parse(statements[0])
    if not isinstance(head, ast.CreateSchema) or head.if_not_exists or head.owner is not None:
        raise FeatureNotSupportedError("CREATE SCHEMA with IF NOT EXISTS or AUTHORIZATION cannot include objects")
    body = "\n;".join(sorted(statements, key=_rank))

    def run(context: ExecutionContext) -> Completion:
        path = (head.name.name, *(schema for schema in search_path() if not is_temporary(schema)))
        routine = Routine(NO_ID, "", "CREATE SCHEMA", "function", (), VOID.oid, language="sql", body=body)
        Instance(replace(routine, settings=(("search_path", path),)), (), DataType(VOID)).call(context)
        return Completion("CREATE SCHEMA", -1)

    return plan.Compiled(without_rows(run))


def _statements(text: str) -> list[str]:
    """CREATE and GRANT are reserved words. They begin a statement, except inside a GRANT."""
    starts = [
        token.position - 1
        for before, token in pairwise(tokenize(text))
        if token.symbol in ("CREATE", "GRANT") and before.symbol not in ("GRANT", "WITH", ",", ".", "AS")
    ]
    return [text[start:end] for start, end in pairwise((0, *starts, len(text)))]


def _rank(statement: str) -> int:
    words = (token.value for token in islice(tokenize(statement), 5))
    kind = next((word for word in words if word in _ORDER), None)
    if kind is None:
        raise SqlSyntaxError("CREATE SCHEMA can include only tables, views, indexes, sequences, triggers and GRANT")
    return _ORDER.index(kind)
