"""Plans statements whose WITH contains other statements that change rows.

WITH moved AS (DELETE FROM inbox WHERE done RETURNING *)      CommonChange(moved, Delete(inbox))
INSERT INTO archive SELECT * FROM moved                       Insert(archive)
                                                                FunctionRows(returned_rows)
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import TypeAlias

from mynode.base.sql_errors import DuplicateAliasError, FeatureNotSupportedError
from mynode.sql import plan
from mynode.sql.binding.scope import ColumnIds
from mynode.sql.plan.expressions import is_volatile
from mynode.sql.plan.parts import expressions, inputs
from mynode.sql.planning.from_clause import called
from mynode.sql.planning.queries import QueryPlanner
from mynode.sql.planning.recursion import LastRows, in_order, refuse_recursive_change
from mynode.sql.syntax import ast
from mynode.values.types import RECORD

PlanChange: TypeAlias = Callable[[ast.Change, QueryPlanner], plan.ChangePlan]


def with_changes(
    statement: ast.WithChanges, queries: QueryPlanner, plan_change: PlanChange, ids: ColumnIds
) -> plan.WithChanges:
    """The plan of the statement. Raises an `SqlError` if it is invalid."""
    names: set[str] = set()
    changes: list[plan.CommonChange] = []
    for table in in_order(statement.tables):
        if table.name in names:
            raise DuplicateAliasError(
                f'WITH query name "{table.name}" specified more than once', position=table.position
            )
        names.add(table.name)
        if isinstance(table, ast.CommonTable):
            queries = queries.after_with([table], statement)
            continue
        refuse_recursive_change(table)
        change = plan_change(table.change, queries)
        returned = ids.column(table.name, RECORD, nullable=False)
        changes.append(plan.CommonChange(table.name, returned, change))
        if change.returning is None:
            queries = queries.knowing(table.name, partial(_refuse_rows, table.name))
        else:
            columns = called(change.returning.columns, table.name, table.columns)
            queries = queries.knowing(table.name, partial(LastRows(columns, returned, plan.RETURNED_ROWS).rows, ids))
    last = statement.statement
    done = plan.Select(queries.query(last)) if isinstance(last, ast.Query) else plan_change(last, queries)
    return plan.WithChanges(tuple(changes), done)


def check_repeatable(clauses: Sequence[plan.ChangePlan], position: int) -> None:
    """Each WHEN clause of a MERGE finds its own rows. Raises `FeatureNotSupportedError` if they could disagree."""
    for clause in clauses if len(clauses) > 1 else ():
        source = clause.input
        while isinstance(source, (plan.Project, plan.Apply)):  # The new values can be volatile.
            source = source.input
        waiting: list[plan.QueryNode] = [source]
        for node in waiting:  # The list grows during the loop.
            if any(map(is_volatile, expressions(node))):
                raise FeatureNotSupportedError(
                    "a MERGE with several actions cannot choose its rows with volatile functions",
                    position=position,
                    hint="Call them in a sub-query: USING (SELECT *, random() AS chance FROM ...) AS source.",
                )
            waiting += () if isinstance(node, plan.Shared) else inputs(node)


def _refuse_rows(name: str) -> plan.QueryNode:
    raise FeatureNotSupportedError(f'WITH query "{name}" does not have a RETURNING clause')
