"""Runs the statements of a PL/pgSQL body.

Each statement has a method, which returns None, or the EXIT, CONTINUE or RETURN that ends the statements around it.
Every statement and every round of a loop can pause, so an endless loop neither blocks the node nor resists
cancellation.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from copy import copy
from dataclasses import replace
from itertools import count
from math import inf
from typing import Any, Final, TypeAlias

from mynode.base.errors import ErrorSubject, MyNodeError, QueryCanceledError
from mynode.base.pausing import GoOn, pause_if_due, wait_for, with_pauses
from mynode.base.sql_errors import (
    ArraySubscriptError,
    DatatypeMismatchError,
    DeadlockError,
    DuplicateCursorError,
    InvalidCursorNameError,
    InvalidParameterValueError,
    LockNotAvailableError,
    NullValueNotAllowedError,
    SerializationFailureError,
    SqlError,
    SqlSyntaxError,
    UndefinedObjectError,
)
from mynode.relation.routines import Routine
from mynode.sql.execution.spool import Spool
from mynode.sql.plan.result import Completion, Notice
from mynode.sql.routines import settings
from mynode.sql.routines.data_types import TRIGGER, DataType, field_types
from mynode.sql.routines.embedded_sql import Sql
from mynode.sql.routines.errors import RoutineError
from mynode.sql.routines.frames import OPENS, Frame, Result, Sink
from mynode.sql.routines.plpgsql import extra_checks, nodes
from mynode.sql.routines.plpgsql.conditions import codes_of, is_sqlstate, matches
from mynode.sql.routines.plpgsql.cursors import RoutineCursor
from mynode.sql.routines.plpgsql.variables import AS_BOOLEAN, AS_INTEGER, AS_TEXT, Layout, Variables
from mynode.sql.routines.segments import Rest, Suspension, cannot_end
from mynode.sql.routines.subtransactions import Subtransaction
from mynode.sql.syntax import ast
from mynode.sql.syntax.tokens import split_statements
from mynode.values.arrays import dimensions
from mynode.values.casts import CastLevel, find_cast
from mynode.values.padding import spelled
from mynode.values.portions import joined
from mynode.values.records import Record
from mynode.values.sizes import estimated_bytes
from mynode.values.text import format_text
from mynode.values.types import BIGINT, BOOLEAN, BPCHAR, INET, OID, RECORD, REFCURSOR, TEXT, VOID, Row, SqlType, Value

_Jump: TypeAlias = nodes.Exit | nodes.Return | None
_FIRST_ROWS: Final = 10
_LATER_ROWS: Final = 50
"""A FOR over a query fetches so many rows at once, as in PostgreSQL, unless it could commit."""
_SETS_FOUND: Final = ("SELECT", "INSERT", "UPDATE", "DELETE", "MERGE")


class Interpreter:
    """One call of a PL/pgSQL routine.

    Args:
        results: takes a row for each value of a routine that returns a set.
    """

    __slots__ = (
        "_frame", "_handled", "_program", "_result", "_results",
        "_routine", "_row_count", "_value", "_variables",
    )  # fmt: skip

    def __init__(
        self, frame: Frame, layout: Layout, routine: Routine, result: DataType, results: Spool[Row] | None
    ) -> None:
        self._frame = frame
        self._program = layout.program
        self._routine = routine
        self._result = result
        self._variables = Variables(frame, layout)
        self._results = results
        self._value: Value = None
        self._row_count = 0
        self._handled: MyNodeError | None = None

    def run(self, arguments: Row, tables: Mapping[str, tuple[Value, SqlType]] | None) -> Value:
        """The routine's value; None if it returns a set."""
        frame = self._frame
        self._variables.begin(arguments)
        if tables:
            frame.tables = {name: slot for slot, name in enumerate(tables, len(frame.values))}
            frame.values += [rows for rows, _ in tables.values()]
            frame.types += [type_ for _, type_ in tables.values()]
        return self._to_end((self._program.block,))

    def resume(self, rest: Rest) -> Value:
        """Like `run`, for the rest of a procedure after its COMMIT or ROLLBACK."""
        self._variables.restore(rest)
        return self._to_end(rest.statements)

    def _to_end(self, statements: nodes.Statements) -> Value:
        frame, routine = self._frame, self._routine
        try:
            jump = self._statements(statements)
        except Suspension as suspension:
            suspension.rest, suspension.statements = self._variables.saved(suspension.statements), ()
            raise
        frame.line, frame.doing = 0, ""
        if routine.returns_set or (isinstance(jump, nodes.Return) and jump.value is not None):
            return self._value
        if routine.outputs:
            return self._outputs()
        if self._result.type is VOID:
            return ""
        kind = "trigger procedure" if routine.result == TRIGGER else "function"
        raise RoutineError("2F005", f"control reached end of {kind} without RETURN")

    def _statements(self, statements: nodes.Statements) -> _Jump:
        frame = self._frame
        remaining = iter(statements)
        try:
            for statement in remaining:
                pause_if_due()
                run, frame.doing = _STATEMENTS[type(statement)]
                frame.line = statement.line
                jump = run(self, statement)
                if jump is not None:
                    return jump
        except Suspension as suspension:
            suspension.statements += tuple(remaining)
            raise
        return None

    def _end(self, node: nodes.End) -> None:
        raise Suspension(rolls_back=node.rolls_back)

    # --- values -------------------------------------------------------------------------------------------------------

    def _is_true(self, condition: Sql) -> bool:
        value, type_ = self._frame.evaluate(condition)
        return (value if type_ is BOOLEAN else AS_BOOLEAN.convert(value, type_, self._frame.context)) is True

    def _integer(self, expression: Sql, what: str) -> int:
        value = AS_INTEGER.convert(*self._frame.evaluate(expression), self._frame.context)
        if not isinstance(value, int):
            raise NullValueNotAllowedError(f"{what} cannot be null")
        return value

    def _text(self, expression: Sql) -> str | None:
        """The value as a client sees it."""
        value, type_ = self._frame.evaluate(expression)
        if isinstance(value, bool):
            return "t" if value else "f"
        if value is not None and type_ in (BPCHAR, INET):  # Their casts to TEXT give other texts.
            return spelled(value) if isinstance(value, str) else format_text(value)
        return None if value is None else str(AS_TEXT.convert(value, type_, self._frame.context))

    def _set_found(self, found: bool) -> None:
        self._frame.values[self._program.found] = found

    def _assign(self, node: nodes.Assign) -> None:
        value, type_ = self._frame.evaluate(node.value)
        self._variables.assign(node.target, value, type_)

    # --- blocks and errors --------------------------------------------------------------------------------------------

    def _block(self, node: nodes.Block) -> _Jump:
        frame = self._frame
        for slot in node.declared:
            frame.line, frame.doing = self._program.variables[slot].line, "the declaration of a variable"
            self._variables.declare(slot)
        try:
            jump = self._guarded(node) if node.handlers else self._statements(node.body)
        except Suspension as suspension:
            suspension.statements = (replace(node, declared=(), body=suspension.statements, handlers=()),)
            raise
        return None if isinstance(jump, nodes.Exit) and jump.label is not None and jump.label == node.label else jump

    def _guarded(self, node: nodes.Block) -> _Jump:
        """A block with EXCEPTION."""
        context = self._frame.context
        if context.attempt and any(matches(name, "57014") for each in node.handlers for name in each.conditions):
            context.must_stay_undoable()
        with Subtransaction(context, catches_waits=node.catches_waits) as subtransaction:
            try:
                return self._without_end(node.body)
            except (SqlError, QueryCanceledError) as error:
                if not (isinstance(error, SqlError) and error.is_due_to_data):
                    context.must_stay_undoable()  # The error may be due to what an attempt lacks.
                handler = _handler_for(error, node.handlers)
                if handler is None or (isinstance(error, QueryCanceledError) and not wait_for(GoOn())):
                    raise
                error.context, error.position = error.context or self._frame.activation.stack(), None
                caught = error.with_traceback(None)
                subtransaction.roll_back()
        self._variables.define(node.error_slot, AS_TEXT, caught.sqlstate)
        self._variables.define(node.error_slot + 1, AS_TEXT, caught.message)
        outer, self._handled = self._handled, caught
        try:
            return self._statements(handler.body)
        finally:
            self._handled = outer

    def _without_end(self, statements: nodes.Statements) -> _Jump:
        try:
            return self._statements(statements)
        except Suspension:
            raise cannot_end("a block with EXCEPTION") from None

    def _raise(self, node: nodes.Raise) -> None:
        if not (node.condition or node.message or node.options):
            raise copy(self._being_handled("RAISE without parameters"))
        given: dict[str, str] = {}
        name = None
        if node.condition is not None:
            name, given["errcode"] = node.condition
        if node.message:
            values = ["<NULL>" if (text := self._text(argument)) is None else text for argument in node.arguments]
            parts = zip(node.message, [*values, ""], strict=True)
            given["message"] = joined((part for pair in parts for part in pair), "")
        for option, expression in node.options:
            text = self._text(expression)
            if text is None:
                raise NullValueNotAllowedError("RAISE statement option cannot be null")
            if option in given:
                raise SqlSyntaxError(f"RAISE option already specified: {option.upper()}")
            if option == "errcode":
                name, text = text, _sqlstate(text)
            given[option] = text
        usual = {"exception": "P0001", "warning": "01000"}.get(node.level, "00000")
        sqlstate = usual if given.get("errcode", "00000") == "00000" else given["errcode"]
        message, detail, hint = given.get("message", name or sqlstate), given.get("detail"), given.get("hint")
        if node.level != "exception":
            self._frame.activation.notify(Notice(message, sqlstate, node.level.upper(), detail, hint))
            return
        objects = [given.get(option) for option in ("table", "column", "constraint", "datatype", "schema")]
        subject = ErrorSubject(*objects) if any(objects) else None
        raise RoutineError(sqlstate, message, detail=detail, hint=hint, subject=subject)

    def _assert(self, node: nodes.Assert) -> None:
        if settings.value_of("plpgsql.check_asserts", self._frame.context) != "off" and not self._is_true(
            node.condition
        ):
            raise RoutineError("P0004", (node.message and self._text(node.message)) or "assertion failed")

    def _being_handled(self, what: str) -> MyNodeError:
        if self._handled is None:
            raise RoutineError("0Z002", f"{what} cannot be used outside an exception handler")
        return self._handled

    def _diagnostics(self, node: nodes.Diagnostics) -> None:
        texts = {"pg_context": self._frame.activation.stack()}
        numbers = {
            "row_count": (self._row_count, BIGINT),
            "pg_routine_oid": (self._routine.id and self._routine.oid, OID),
        }
        if node.is_stacked:
            error = self._being_handled("GET STACKED DIAGNOSTICS")
            subject = error.subject or ErrorSubject(schema=None)
            known = {
                "returned_sqlstate": error.sqlstate,
                "message_text": error.message,
                "pg_exception_detail": error.detail,
                "pg_exception_hint": error.hint,
                "pg_exception_context": error.context,
                "column_name": subject.column,
                "constraint_name": subject.constraint,
                "pg_datatype_name": subject.datatype,
                "table_name": subject.table,
                "schema_name": subject.schema,
            }
            texts.update((item, text or "") for item, text in known.items())
        for target, item in node.items:
            self._variables.assign(target, *(numbers.get(item) or (texts[item], TEXT)))

    # --- conditions and loops -----------------------------------------------------------------------------------------

    def _if(self, node: nodes.If) -> _Jump:
        if node.operand is not None:
            slot, operand = node.operand
            self._variables.hold(slot, *self._frame.evaluate(operand))
        for condition, body in node.branches:
            if self._is_true(condition):
                return self._statements(body)
        if node.otherwise is None:
            raise RoutineError("20000", "case not found", hint="CASE statement is missing ELSE part.")
        return self._statements(node.otherwise)

    def _exit(self, node: nodes.Exit) -> _Jump:
        return node if node.condition is None or self._is_true(node.condition) else None

    def _repeat(
        self,
        node: nodes.Loop | nodes.ForNumbers | nodes.ForRows | nodes.ForEach,
        items: Sequence[Any] | None,
        assign: Callable[[Variables, Any], object],
        resumed: nodes.RestOfLoop | None = None,
        more: Callable[[], bool] = lambda: False,
    ) -> _Jump:
        """Run the body once for each item, after `assign` has given it to the loop's variables.

        When the items are used up, `more` may add some, and returns whether it has.
        """
        frame, doing = self._frame, self._frame.doing
        done, body = (0, None) if resumed is None else (resumed.done, resumed.round)
        condition, jump = node.condition if isinstance(node, nodes.Loop) else None, None
        while body is not None or (
            condition is None or self._is_true(condition) if items is None else done < len(items) or more()
        ):
            pause_if_due()
            if body is None:
                assign(self._variables, None if items is None else items[done])
                done, body = done + 1, node.body
            try:
                jump, body = self._statements(body), None
            except Suspension as suspension:
                rest = nodes.RestOfLoop(node, suspension.statements, items, assign, done, line=node.line)
                suspension.statements = (rest,)
                raise
            frame.line, frame.doing = node.line, doing
            if jump is None:
                continue
            if not isinstance(jump, nodes.Exit) or jump.label not in (None, node.label):
                break
            continues, jump = jump.continues, None
            if not continues:
                break
        if items is not None:
            self._set_found(done > 0)
        return jump

    def _rest_of_loop(self, node: nodes.RestOfLoop) -> _Jump:
        return self._repeat(node.loop, node.items, node.assign, node)

    def _loop(self, node: nodes.Loop) -> _Jump:
        return self._repeat(node, None, lambda *_: None)

    def _for_numbers(self, node: nodes.ForNumbers) -> _Jump:
        first = self._integer(node.first, "lower bound of FOR loop")
        last = self._integer(node.last, "upper bound of FOR loop")
        step = 1 if node.step is None else self._integer(node.step, "BY value of FOR loop")
        if step <= 0:
            raise InvalidParameterValueError("BY value of FOR loop must be greater than zero")
        numbers = range(first, last - 1, -step) if node.is_reverse else range(first, last + 1, step)
        self._variables.define(node.slot, AS_INTEGER)
        return self._repeat(node, numbers, lambda variables, number: variables.set(node.slot, number))

    def _for_rows(self, node: nodes.ForRows) -> _Jump:
        cursors = self._frame.activation.cursors
        if isinstance(node.query, nodes.Open):
            cursor = cursors[name := self._open(node.query)]
        else:
            name, cursor = None, self._cursor_for(node.query)
        names, types, width = cursor.names, cursor.types, len(cursor.names)
        rows = cursor.cursor.rows

        def assign(variables: Variables, row: Row | None) -> None:
            if name is not None:
                cursor.fetch(ast.FetchFrom.HERE, 1)
            variables.assign_row(node.targets, row and row[:width], names, types)

        def more() -> bool:
            return cursor.compute(1 if is_exact else _LATER_ROWS if rows else _FIRST_ROWS)

        session = self._frame.context.settings
        is_exact = name is not None or (session is not None and session.segment is not None)
        cursor.is_in_loop, goes_on = True, False
        try:
            if not (rows or more()):
                assign(self._variables, None)
            return self._repeat(node, rows, assign, more=more)
        except Suspension:
            cursor.compute(inf)
            goes_on = True  # Any later segment can run again, so the rows last until nothing refers to them.
            raise
        finally:
            if name in cursors:
                cursors.pop(name).close()
            cursor.is_in_loop = goes_on
            cursor.close()

    def _for_each(self, node: nodes.ForEach) -> _Jump:
        array, type_ = self._frame.evaluate(node.array)
        if array is None:
            raise NullValueNotAllowedError("FOREACH expression must not be null")
        if not isinstance(array, tuple) or type_.element is None:
            raise DatatypeMismatchError(f"FOREACH expression must yield an array, not type {type_}")
        depth = len(dimensions(array)) if array else 0
        if node.slice > depth:
            raise ArraySubscriptError(f"slice dimension ({node.slice}) is out of the valid range 0..{depth}")
        parts: list[Any] = [array] if array else []
        for _ in range(depth - node.slice):
            parts = [inner for part in with_pauses(parts) for inner in part]
        part_type = type_ if node.slice else type_.element.base

        def assign(variables: Variables, part: Value) -> None:
            if len(node.targets) == 1:
                variables.assign(node.targets[0], part, part_type)
            elif isinstance(part, Record):
                variables.assign_row(node.targets, part.values, part.names, field_types(part, part_type))
            elif part is None:
                variables.assign_row(node.targets, None, (), ())
            else:
                raise DatatypeMismatchError("cannot assign non-composite value to a row variable")

        return self._repeat(node, parts, assign)

    # --- results ------------------------------------------------------------------------------------------------------

    def _outputs(self) -> Value:
        frame, result = self._frame, self._result
        slots = [slot for slot, parameter in enumerate(self._routine.parameters) if parameter.is_output]
        if len(slots) == 1 and self._routine.kind == "function":
            return frame.values[slots[0]]
        return Record(result.names, tuple([frame.values[slot] for slot in slots]))

    def _returned(self, expression: Sql) -> Value:
        value, type_ = self._frame.evaluate(expression)
        wanted = self._result
        if value is not None and (wanted.fields or wanted.type is RECORD):
            if not isinstance(value, Record):
                raise DatatypeMismatchError("cannot return non-composite value from function returning composite type")
            if type_ is not wanted.type and wanted.fields:
                self._check_structure(
                    field_types(value, type_), "returned record type does not match expected record type"
                )
        return wanted.convert(value, type_, self._frame.context)

    def _check_structure(self, types: Sequence[SqlType], message: str) -> None:
        wanted = self._result.fields or [self._result]
        if len(types) != len(wanted):
            detail = f"Number of returned columns ({len(types)}) does not match expected column count ({len(wanted)})."
            raise DatatypeMismatchError(message, detail=detail)
        for number, (given, field) in enumerate(zip((each.base for each in types), wanted, strict=True), 1):
            if given not in (field.type, TEXT) and find_cast(given, field.type, CastLevel.ASSIGNMENT) is None:
                detail = f"Returned type {given} does not match expected type {field.type} in column {number}."
                raise DatatypeMismatchError(message, detail=detail)

    def _return(self, node: nodes.Return) -> _Jump:
        if node.value is not None:
            self._value = self._returned(node.value)
        return node

    def _return_next(self, node: nodes.ReturnNext) -> None:
        value = self._outputs() if node.value is None else self._returned(node.value)
        assert self._results is not None
        self._results.add(((value,),))

    def _return_query(self, node: nodes.ReturnQuery) -> None:
        results, wanted, context = self._results, self._result, self._frame.context
        assert results is not None
        before = len(results)

        def add(rows: list[Row], names: Sequence[str], types: Sequence[SqlType]) -> None:
            values: list[Row]
            if wanted.type is RECORD:
                values = [(Record(tuple(names), row),) for row in rows]
            else:
                self._check_structure(types, "structure of query does not match function result type")
                values = [
                    (wanted.row(row, types, context) if wanted.fields else wanted.convert(row[0], types[0], context),)
                    for row in rows
                ]
            results.add(values, estimated_bytes(rows))

        result = self._query(node.query, add)
        self._row_count = len(results) - before
        if not self._row_count:
            add([], result.names, result.types)
        self._set_found(self._row_count > 0)

    # --- SQL ----------------------------------------------------------------------------------------------------------

    def _execute(self, query: nodes.Query, *, most: int | None = None, into: Sink | None = None) -> Result:
        try:
            return self._executed(query, most, into)
        except Suspension:
            raise cannot_end("EXECUTE or a nested DO") from None

    def _executed(self, query: nodes.Query, most: int | None, into: Sink | None) -> Result:
        frame = self._frame
        if isinstance(query, Sql):
            return frame.execute(query, most=most, into=into)
        frame.doing = "EXECUTE"
        text = self._text(query.text)
        if text is None:
            raise NullValueNotAllowedError("query string argument of EXECUTE is null")
        arguments = [frame.evaluate(argument, with_domain=True) for argument in query.arguments]
        result = Result((), (), [], Completion("", 0))
        statements = split_statements(text)
        for number, statement in enumerate(statements, 1):
            is_last = number == len(statements)
            result = frame.execute_text(
                statement, arguments, into if is_last else None, opens=is_last and most == OPENS
            )
        return result

    def _query(self, query: nodes.Query, into: Sink, most: int | None = None) -> Result:
        result = self._execute(query, most=most, into=into)
        if not result.names and not result.completion.tag.startswith("SELECT"):
            raise RoutineError("42P11", f"cannot open {result.completion.tag.partition(' ')[0]} query as cursor")
        return result

    def _cursor_for(self, query: nodes.Query) -> RoutineCursor:
        return RoutineCursor(lambda into: self._query(query, into, OPENS), self._frame.activation.memory)

    def _perform(self, node: nodes.Perform) -> None:
        self._row_count = self._frame.execute(node.query).completion.rows_affected
        self._set_found(self._row_count > 0)

    def _run(self, node: nodes.Run) -> None:
        is_static = isinstance(node.query, Sql)
        tree = node.query.parsed.ast if isinstance(node.query, Sql) else None
        is_query = isinstance(tree.statement if isinstance(tree, ast.WithChanges) else tree, ast.Query)
        most = (2 if node.is_strict else 1) if node.targets else None
        if most == 1 and is_static and extra_checks.is_on("too_many_rows", self._frame.context):
            most = 2
        result = self._execute(node.query, most=most)
        self._row_count = min(len(result.rows), 1) if is_query else max(result.completion.rows_affected, 0)
        if is_static and result.completion.tag.startswith(_SETS_FOUND):
            self._set_found(self._row_count > 0)
        if not node.targets:
            if is_static and result.names:
                hint = "If you want to discard the results of a SELECT, use PERFORM instead." if is_query else None
                raise SqlSyntaxError("query has no destination for result data", hint=hint)
            return
        if not result.names:
            raise SqlSyntaxError("INTO used with a command that cannot return data")
        if node.is_strict and not result.rows:
            raise RoutineError("P0002", "query returned no rows")
        if len(result.rows) > 1 and (node.is_strict or is_static):
            hint = "Make sure the query returns a single row, or use LIMIT 1."
            error = RoutineError("P0003", "query returned more than one row", hint=hint)
            if node.is_strict or result.completion.tag.startswith(_SETS_FOUND[1:]):
                raise error
            extra_checks.report("too_many_rows", error, self._frame.context)
        self._variables.assign_row(node.targets, next(iter(result.rows), None), result.names, result.types)

    def _call(self, node: nodes.Call) -> None:
        """The columns of a CALL inside a routine are named by the ordinals of their arguments."""
        try:
            result = self._frame.execute(node.query)
        except Suspension as suspension:
            suspension.statements = (nodes.RestOfCall(node, (suspension.instance, suspension.rest), line=node.line),)
            raise
        for row in result.rows:
            for ordinal, value, type_ in zip(result.names, row, result.types, strict=True):
                target = node.targets[int(ordinal)] if ordinal else None
                if target is None:
                    raise SqlSyntaxError("each output parameter of the procedure needs a variable as its argument")
                self._variables.assign(target, value, type_)

    def _rest_of_call(self, node: nodes.RestOfCall) -> None:
        self._frame.activation.resumed = node.resumed
        self._call(node.call)

    # --- cursors ------------------------------------------------------------------------------------------------------

    def _open(self, node: nodes.Open) -> str:
        frame, cursors = self._frame, self._frame.activation.cursors
        name = frame.values[node.cursor]
        if frame.types[node.cursor].base not in (REFCURSOR, TEXT):
            variable = self._program.variables[node.cursor].name
            raise DatatypeMismatchError(f'variable "{variable}" must be of type cursor or refcursor')
        if name in cursors:
            raise DuplicateCursorError(f'cursor "{name!s}" already in use')
        if not isinstance(name, str):
            session, names = frame.context.settings, (f"<unnamed portal {number}>" for number in with_pauses(count(1)))
            name = next(each for each in names if each not in cursors and not (session and session.has_cursor(each)))
        for slot, argument in node.arguments:
            self._variables.assign(nodes.Target(slot), *frame.evaluate(argument))
        cursor = cursors[name] = self._cursor_for(node.query)
        if REFCURSOR.oid in self._routine.types or not name.startswith("<unnamed portal "):
            cursor.give_to_caller()
        frame.values[node.cursor] = name
        return name

    def _open_statement(self, node: nodes.Open) -> None:
        self._open(node)

    def _cursor(self, slot: int) -> RoutineCursor:
        name = self._frame.values[slot]
        if name is None:
            raise NullValueNotAllowedError(f'cursor variable "{self._program.variables[slot].name}" is null')
        cursor = self._frame.activation.cursors.get(str(name))
        if cursor is None:
            raise InvalidCursorNameError(f'cursor "{name!s}" does not exist')
        return cursor

    def _fetch(self, node: nodes.Fetch) -> None:
        cursor = self._cursor(node.cursor)
        by = self._integer(node.count, "cursor position") if isinstance(node.count, Sql) else node.count
        self._row_count, row = cursor.fetch(ast.FetchFrom(node.direction), by)
        self._set_found(self._row_count > 0)
        if node.targets:
            self._variables.assign_row(node.targets, row, cursor.names, cursor.types)

    def _close(self, node: nodes.Close) -> None:
        self._cursor(node.cursor).close()
        del self._frame.activation.cursors[str(self._frame.values[node.cursor])]


def _handler_for(error: MyNodeError, handlers: Sequence[nodes.Handler]) -> nodes.Handler | None:
    """The handler that takes an error. Errors from other transactions are for the session, unless they end a wait."""
    is_final = error.deterministic and not isinstance(error, SerializationFailureError)
    if not (is_final or isinstance(error, (LockNotAvailableError, DeadlockError, QueryCanceledError))):
        return None
    fitting = (each for each in handlers if any(matches(condition, error.sqlstate) for condition in each.conditions))
    return next(fitting, None)


def _sqlstate(text: str) -> str:
    codes = [text] if is_sqlstate(text) else codes_of(text)
    if not codes:
        raise UndefinedObjectError(f'unrecognized exception condition "{text}"')
    return codes[0]


_STATEMENTS: Final[dict[type, tuple[Callable[[Interpreter, Any], _Jump], str]]] = {
    nodes.Block: (Interpreter._block, "statement block"),
    nodes.Assign: (Interpreter._assign, "assignment"),
    nodes.If: (Interpreter._if, "IF"),
    nodes.Loop: (Interpreter._loop, "LOOP"),
    nodes.ForNumbers: (Interpreter._for_numbers, "FOR with integer loop variable"),
    nodes.ForRows: (Interpreter._for_rows, "FOR over SELECT rows"),
    nodes.ForEach: (Interpreter._for_each, "FOREACH over array"),
    nodes.Exit: (Interpreter._exit, "EXIT"),
    nodes.Return: (Interpreter._return, "RETURN"),
    nodes.ReturnNext: (Interpreter._return_next, "RETURN NEXT"),
    nodes.ReturnQuery: (Interpreter._return_query, "RETURN QUERY"),
    nodes.Raise: (Interpreter._raise, "RAISE"),
    nodes.Assert: (Interpreter._assert, "ASSERT"),
    nodes.Perform: (Interpreter._perform, "PERFORM"),
    nodes.Run: (Interpreter._run, "SQL statement"),
    nodes.Call: (Interpreter._call, "CALL"),
    nodes.Diagnostics: (Interpreter._diagnostics, "GET DIAGNOSTICS"),
    nodes.Open: (Interpreter._open_statement, "OPEN"),
    nodes.Fetch: (Interpreter._fetch, "FETCH"),
    nodes.End: (Interpreter._end, "COMMIT or ROLLBACK"),
    nodes.RestOfLoop: (Interpreter._rest_of_loop, "LOOP"),
    nodes.RestOfCall: (Interpreter._rest_of_call, "CALL"),
    nodes.Close: (Interpreter._close, "CLOSE"),
}
"""The method for each kind of statement, and its name in the context of an error."""
