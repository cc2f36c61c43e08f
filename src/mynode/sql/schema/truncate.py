"""TRUNCATE."""

from __future__ import annotations

from mynode.base.sql_errors import FeatureNotSupportedError
from mynode.relation.names import name_of
from mynode.relation.roles import TRUNCATE
from mynode.sql import plan
from mynode.sql.binding.names import TableNames
from mynode.sql.plan.result import Notice
from mynode.sql.schema.sequences import owned_by
from mynode.sql.syntax import ast


def plan_truncate(statement: ast.Truncate, tables: TableNames) -> plan.Truncate:
    """The plan of a TRUNCATE. CASCADE adds the tables that refer to the named ones.

    Raises `FeatureNotSupportedError` if such a table is not listed and there is no CASCADE.
    """
    truncated = {table.key: table for table in map(tables.find, statement.tables)}
    waiting = list(truncated.values())
    while waiting:
        table = waiting.pop()
        for key in table.referenced_by:
            if key in truncated:
                continue
            name = name_of(key)
            if not statement.cascade:
                raise FeatureNotSupportedError(
                    "cannot truncate a table referenced in a foreign key constraint",
                    detail=f'Table "{name}" references "{table.name}".',
                    hint=f'Truncate table "{name}" at the same time, or use TRUNCATE ... CASCADE.',
                )
            truncated[key] = tables.known(key)
            waiting.append(truncated[key])
            tables.notices.append(Notice(f'truncate cascades to table "{name}"'))
    for table in truncated.values():
        tables.need(TRUNCATE, table)
    restarts = owned_by(truncated, tables.catalog) if statement.restart_identity else ()
    return plan.Truncate(
        tuple(truncated.values()), tuple((argument, tuple(tables.catalog.users(argument))) for argument in restarts)
    )
