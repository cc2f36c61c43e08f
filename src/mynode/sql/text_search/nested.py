"""Runs a statement inside another one, in its transaction and with its role."""

from __future__ import annotations

from collections.abc import Sequence

from msgspec.structs import replace

from mynode.base.sql_errors import FeatureNotSupportedError, SqlError
from mynode.sql.binding.parameters import ParameterTypes
from mynode.sql.engine import nested, parsed_from
from mynode.sql.execution.context import Execution, ExecutionContext
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse
from mynode.values.types import SqlType


def run_nested(sql: str, context: ExecutionContext, *, only_reads: bool) -> tuple[Sequence[SqlType], Execution]:
    """The types of the statement's columns, and its execution. Raises `SqlError`."""
    try:
        parsed = parsed_from(sql, parse(sql))
        prepared = nested(parsed, ParameterTypes({}), context)
    except SqlError as error:
        error.position = None  # It is not a position in the client's text.
        raise
    if only_reads and not (isinstance(parsed.ast, ast.Query) and prepared.is_read_only):
        raise FeatureNotSupportedError("a text search function can only run a query that changes nothing")
    prepared.needs.check(context.unrecorded_catalog())
    own = replace(context, parameters=(), outer={}, kept={}, held=[], measures={})
    return [column.sql_type for column in prepared.columns], prepared.run(own)
