"""Converts the definitions that releases before 0.4.0 stored as SQL text.

Invariant: no statement changes the schema of a database that has such texts. It converts them first.
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from mynode.relation.catalog import new_id, put_object
from mynode.relation.definitions import Definition, Record, is_bound, with_definitions
from mynode.relation.routines import Routine
from mynode.relation.schema import Table, View
from mynode.sql import plan
from mynode.sql.analysis.binding.bound_trees import written_text
from mynode.sql.analysis.older_definitions import converted_text
from mynode.sql.commands.upgrade.bodies import qualified_bodies
from mynode.sql.commands.upgrade.checks import retest
from mynode.sql.execution.nested import plan_nested
from mynode.sql.runtime.context import Execution, ExecutionContext, without_rows
from mynode.sql.runtime.result import Completion
from mynode.sql.syntax import ast
from mynode.sql.syntax.parsed import ParsedStatement
lazy from mynode.sql.analysis.routines import indexed
lazy from mynode.sql.commands.schema.open_constants import closed


def _converted_record[Converted: Record](record: Converted, context: ExecutionContext) -> Converted:
    catalog = context.unrecorded_catalog()

    def convert(definition: Definition) -> str:
        if is_bound(definition.text):
            return definition.text
        return closed(converted_text(definition, catalog), context, is_converted=True)

    converted: Converted = _without_translations(with_definitions(record, convert))
    return converted


def _without_translations(record: Any) -> Any:
    if isinstance(record, (Table, View)):
        record = replace(record, triggers=tuple(replace(each, condition_columns=()) for each in record.triggers))
    if isinstance(record, Routine) and record.bound_body and written_text(record.bound_body) is None:
        return replace(record, body="", casts=None)
    if isinstance(record, View):
        return replace(record, uses=())
    return record.with_queries(_without_translations) if isinstance(record, Table) else record


def convert(context: ExecutionContext, only: ast.TableName | None = None, *, with_tables: bool = True) -> None:
    """Convert the older texts of the database.

    Writing a table's record locks the table, so the migration converts everything else first, and then one at a time.
    """
    transaction = context.transaction
    for view in context.unrecorded_catalog().views.values():
        if not view.id:
            put_object(transaction, replace(view, id=new_id(transaction)))
    older = context.unrecorded_catalog().older_records()
    context.forget_results()
    for record in [_converted_record(each, context) for each in older if not isinstance(each, Table)]:
        put_object(transaction, record)
    tables = [each for each in older if isinstance(each, Table) and with_tables]
    tables = [each for each in tables if only is None or (each.schema, each.name) == (only.schema, only.name)]
    catalog = context.unrecorded_catalog()
    for table in [_converted_record(each, context) for each in tables]:
        indexes = (
            indexed.with_renewed_copies(each, catalog) if each.routine_copies else each for each in table.indexes
        )
        put_object(transaction, replace(table, indexes=tuple(indexes)))


def plan_statement(statement: ast.UpgradeDefinitions) -> plan.Compiled:
    """The plan of `UPGRADE DEFINITIONS [OF schema.table]`. It changes no meaning, so it needs no privileges."""

    def run(context: ExecutionContext) -> Completion:
        context.transaction.check_writable("UPGRADE DEFINITIONS")
        convert(context, statement.table, with_tables=statement.table is not None)
        if statement.table is not None:
            retest(statement.table, context)
        for routine in [] if statement.table else list(qualified_bodies(context.unrecorded_catalog())):
            put_object(context.transaction, routine)
        return Completion("UPGRADE DEFINITIONS", -1)

    return plan.Compiled(without_rows(run))


def converting_first(parsed: ParsedStatement) -> plan.Compiled:
    """The plan of a statement that can change the schema, in a database that has older texts."""

    def run(context: ExecutionContext) -> Execution:
        convert(context)
        prepared = plan_nested(replace(parsed, is_converted=True), context)
        prepared.needs.check(context.unrecorded_catalog())
        return (yield from prepared.run(context))

    return plan.Compiled(run)
