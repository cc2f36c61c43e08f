"""`DO FOR OWNER OF table 'statement'`, with which `mynode undo` writes to the tables of other roles.

The statement is planned with the caller's privileges and policies. But its triggers, checks and defaults run as the
table's owner, restricted like the action of a foreign key (`runtime.acting`).
"""

from __future__ import annotations

from mynode.base.frozen import replace
from mynode.base.sql_errors import FeatureNotSupportedError, UndefinedParameterError
from mynode.sql import plan
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.execution.copied import as_table_owner
from mynode.sql.execution.nested import plan_nested
from mynode.sql.runtime.context import ExecutionContext, without_rows
from mynode.sql.runtime.result import Completion
from mynode.sql.syntax import ast
from mynode.sql.syntax.parsed import parsed_from
from mynode.sql.syntax.parser import parse


def plan_statement(name: ast.TableName, text: str) -> plan.Compiled:
    """The statement's rows are not returned, but counted in the tag."""

    def run(context: ExecutionContext) -> Completion:
        context.transaction.check_may_change_rows("DO FOR OWNER")
        catalog, parsed = context.unrecorded_catalog(), parsed_from(text, parse(text))
        if not isinstance(parsed.ast, ast.WithChanges):
            raise FeatureNotSupportedError("DO FOR OWNER can only run a WITH that changes rows")
        if numbers := [node.number for node in ast.walk(parsed.ast) if isinstance(node, ast.Parameter)]:
            raise UndefinedParameterError(f"there is no parameter ${max(numbers)}")
        table, prepared = TableNames(catalog).find(name), plan_nested(parsed, context)
        prepared.needs.check(catalog)
        with as_table_owner(table, context, is_action=True):
            inner = replace(context, parameters=(), outer={}, kept={}, held=[], measures={})
            count = sum(map(len, prepared.run(inner)))
        return Completion(f"SELECT {count}", count)

    return plan.Compiled(without_rows(run))
