"""Makes DO, CALL and the statements that define routines and triggers executable."""

from __future__ import annotations

from dataclasses import replace
from itertools import islice

from mynode.base.invariant import unreachable
from mynode.base.sql_errors import FeatureNotSupportedError, SqlError
from mynode.relation.catalog import read_catalog
from mynode.relation.routines import Routine
from mynode.relation.schema import NO_ID
from mynode.sql import plan
from mynode.sql.binding.aggregate_calls import check_plain_call
from mynode.sql.binding.binder import Binder
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.parameters import ParameterTypes
from mynode.sql.binding.scope import ColumnIds, Scope
from mynode.sql.binding.typed_calls import TypedCalls
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import Execution, ExecutionContext, without_rows
from mynode.sql.plan.result import Completion
from mynode.sql.routines import syntax
from mynode.sql.routines.data_types import DataType
from mynode.sql.routines.definitions import change_routine, check_language
from mynode.sql.routines.invocation import Instance
from mynode.sql.routines.operator_definitions import OperatorChange, change_operator, parse_operator_change
from mynode.sql.routines.range_types import CreateRange, create_range, parse_range_type
from mynode.sql.routines.resolution import bound_arguments, call_of, chosen
from mynode.sql.routines.schema_elements import plan_schema
from mynode.sql.routines.segments import as_segment
from mynode.sql.routines.trigger_definitions import change_trigger
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.tokens import tokenize
from mynode.values.records import Record
from mynode.values.types import VOID


def plan_statement(text: str) -> plan.Compiled:
    """The plan of an `ast.RoutineStatement`. A definition needs none: it looks up its names when it runs."""
    if [token.value for token in islice(tokenize(text), 2)] == ["create", "schema"]:
        return plan_schema(text)
    statement = syntax.whole(text, _statement)
    if isinstance(statement, syntax.Do):
        return _do(statement)

    def define(context: ExecutionContext) -> Completion:
        context.transaction.check_writable("a change of a routine or a trigger")
        names = TableNames(context.unrecorded_catalog())
        try:
            if isinstance(statement, syntax.TriggerChange):
                tag = change_trigger(statement, names, context)
            elif isinstance(statement, OperatorChange):
                tag = change_operator(statement, names, context)
            elif isinstance(statement, CreateRange):
                tag = create_range(statement, names, context)
            else:
                tag = change_routine(statement, names, context)
        except SqlError:  # A routine can catch the error, and the view may be outdated.
            read_catalog(context.transaction)
            raise
        if names.notices:  # IF EXISTS may have skipped something.
            read_catalog(context.transaction)
        return Completion(tag, -1, notices=tuple(names.notices))

    return plan.Compiled(without_rows(define))


def _statement(cursor: Cursor) -> syntax.Statement | OperatorChange | CreateRange:
    verb, *rest = [token.value for token in islice(tokenize(cursor.text), 3)]
    words = rest[:2] if verb == "comment" else rest[:1]
    if verb not in ("create", "alter", "drop", "comment") or words[-1] not in ("operator", "cast", "type"):
        return syntax.parse_statement(cursor)
    for _ in (verb, *words):
        cursor.advance()
    return parse_range_type(cursor) if words[-1] == "type" else parse_operator_change(cursor, verb, words[-1])


def _do(statement: syntax.Do) -> plan.Compiled:
    check_language(statement.language)
    if statement.language != "plpgsql":
        raise FeatureNotSupportedError(f'language "{statement.language}" does not support inline code execution')
    block = Instance(
        Routine(NO_ID, "", "inline_code_block", "function", (), VOID.oid, body=statement.body), (), DataType(VOID)
    )

    def run(context: ExecutionContext) -> Completion:
        as_segment(block.call, context)
        return Completion("DO", -1)

    return plan.Compiled(without_rows(run))


def plan_call(node: ast.FunctionCall, tables: TableNames, parameters: ParameterTypes) -> plan.Compiled:
    """CALL returns one row if the procedure has outputs."""
    check_plain_call(node)
    ids = ColumnIds()
    binder = Binder(Scope(), parameters, ids, "CALL arguments")
    arguments = bound_arguments(node, binder, tables.catalog, "procedure")
    choice = chosen(node, [each.type for each in arguments], tables.catalog, "procedure") or unreachable(
        "none is built in"
    )
    call = call_of(choice, node, arguments, TypedCalls(parameters), tables.catalog, in_from=False)
    compute = Compiler().values((call,))
    columns = [ids.column(name, type_, nullable=True) for name, type_ in call.type.fields]
    if parameters.variables is not None:  # PL/pgSQL assigns each output to its argument.
        outputs = [ordinal for ordinal, each in enumerate(choice.routine.parameters) if each.is_output]
        given = {target: str(ordinal) for ordinal, target in enumerate(choice.ordinals)}
        columns = [replace(column, name=given.get(each, "")) for column, each in zip(columns, outputs, strict=True)]

    def run(context: ExecutionContext) -> Execution:
        value = as_segment(lambda context: compute(context)[0], context)
        if columns:
            yield [value.values if isinstance(value, Record) else (None,) * len(columns)]
        return Completion("CALL", -1)

    return plan.Compiled(run, tuple(columns))
