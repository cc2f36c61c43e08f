"""Replaces calls of simple functions in SQL by their bodies, before the optimizer sees the plan.

    WHERE total(price, count) > 9        becomes  WHERE price * count > 9
    FROM live_posts() WHERE id = 7       becomes  FROM (SELECT * FROM post WHERE NOT archived) WHERE id = 7

A body is bound as its call would bind it: with the role and the search path of the statement, also if the call is in a
view. It is inlined only if it has no effects. If anything is in doubt, or binding fails, the call stays, and it reports
the error when it runs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import chain, filterfalse, islice
from typing import Final, NamedTuple, TypeAlias

from mynode.base.sql_errors import SqlError
from mynode.relation.catalog import Catalog
from mynode.relation.names import SearchPath, is_temporary, search_path, use_search_path
from mynode.relation.roles import EVERYBODY, EXECUTE, USAGE
from mynode.relation.routines import Routine
from mynode.sql import plan
from mynode.sql.analysis.binding.binder import Binder
from mynode.sql.analysis.binding.folding import folded
from mynode.sql.analysis.binding.row_values import entries_of
from mynode.sql.analysis.binding.scope import ColumnIds, Scope
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.analysis.planning.queries import QueryPlanner
from mynode.sql.analysis.routines.bound_bodies import sql_body
from mynode.sql.analysis.routines.embedded_sql import Sql, need_schemas, parameters_of
from mynode.sql.analysis.routines.indexed import routines_in_indexes
from mynode.sql.analysis.routines.set_clauses import path_for
from mynode.sql.analysis.routines.typed_routine import TypedRoutine
from mynode.sql.builtins.function import Function
from mynode.sql.builtins.records import ROW
from mynode.sql.catalog.statement_facts import current_facts, recording
from mynode.sql.optimizer.comparisons import comparison
from mynode.sql.plan.effects import plan_is_volatile
from mynode.sql.plan.expressions import (
    Call,
    Case,
    ColumnValue,
    Constant,
    Expression,
    InList,
    IsNull,
    Not,
    Or,
    columns_in,
    conjuncts,
    is_closed,
    is_nullable,
    is_steady,
    is_volatile,
    outer_columns_of,
    rewrite,
    walk,
)
from mynode.sql.plan.parts import expressions, nodes
from mynode.sql.plan.rewriting import change_expressions, rewrite_plan, rewrite_query
from mynode.sql.syntax import ast
from mynode.values.types import INTEGERS

type _Bind[T] = Callable[[TypedRoutine, Sql, Sequence[Expression]], T]
_Rows: TypeAlias = tuple[plan.QueryNode, tuple[Expression, ...]]
"""A query, and the values of the function's columns in its rows."""

_MOST_BODIES: Final = 200
"""In one statement. Functions that call each other twice would otherwise make a plan of exponential size."""
_MOST_PARTS: Final = 400
"""Of an inlined expression, with its arguments."""
_MOST_ARGUMENT_PARTS: Final = 30
_MOST_REPEATED_CALLS: Final = 3
"""So many more calls of built-in functions in arguments cost less than one call of a routine."""


class Inlined(NamedTuple):
    """A plan with bodies instead of calls.

    Attributes:
        routines: those that were inlined at least once.
        gone: the ids of those of which no call is left in the plan's queries.
    """

    plan: plan.Plan
    routines: tuple[Routine, ...]
    gone: frozenset[int]


def inline(node: plan.Plan, tables: TableNames, ids: ColumnIds) -> Inlined:
    """What the bodies use is added to the statement's `tables`, and to its facts."""
    inliner = _Inliner(tables, ids)
    node = rewrite_plan(node, inliner.in_from)  # first, because it finds more tables, and so more indexes
    inliner.kept = routines_in_indexes(tables.used.values())
    node = rewrite_plan(node, lambda query: change_expressions(query, inliner.in_expression))
    return Inlined(node, tuple(inliner.inlined.values()), frozenset(inliner.inlined.keys() - inliner.left))


class _NotInlinedError(Exception):
    """The call stays."""


class _Inliner:
    """Inlines the calls of one statement.

    Attributes:
        kept: the ids of routines whose calls stay, because an index has the same calls.
        left: the ids of routines of which a call has stayed.
    """

    __slots__ = ("_active", "_bodies", "_ids", "_staying", "_tables", "inlined", "kept", "left")

    def __init__(self, tables: TableNames, ids: ColumnIds) -> None:
        self._tables = tables
        self._ids = ids
        self._staying: set[Call] = set()
        self._active: list[int] = []
        self._bodies = 0
        self.inlined: dict[int, Routine] = {}
        self.kept: set[int] = set()
        self.left: set[int] = set()

    def in_expression(self, expression: Expression) -> Expression:
        return rewrite(expression, self._call)

    def _call(self, call: Expression) -> Expression | None:
        if not isinstance(call, Call) or call.function.routine is None or call in self._staying:
            return None
        value = self._tried(call.function, call.arguments, self._value)
        if value is None:  # As an argument, it is visited again with the body around it.
            self._staying.add(call)
        return value

    def in_from(self, node: plan.QueryNode) -> plan.QueryNode:
        """The rule for functions in FROM."""
        rows = _only_function(node)
        if rows is None or (function := rows.functions[0]).routine is None:
            return node
        bind = self._rows if function.routine.returns_set else self._one_row
        found = self._tried(function, [folded(self.in_expression(each)) for each in rows.arguments[0]], bind)
        return node if found is None else plan.Project(*found, node.columns)

    def _tried[T](self, function: Function, arguments: Sequence[Expression], bind: _Bind[T]) -> T | None:
        """What `bind` makes of the body; None if the call stays."""
        routine, instance = function.routine, self._tables.catalog.derived.get((TypedRoutine, function))
        if routine is None:
            return None
        is_free = self._bodies < _MOST_BODIES and routine.id not in self.kept and routine.id not in self._active
        if instance is not None and is_free and all(map(_can_move, _entries(arguments))):
            with suppress(SqlError, _NotInlinedError), self._inside(routine) as sql:
                return bind(instance, sql, arguments)
        self.left.add(routine.id)
        return None

    @contextmanager
    def _inside(self, routine: Routine) -> Iterator[Sql]:
        """A block for binding the body. Only if it succeeds does the statement get what the body uses."""
        body = sql_body(routine)
        if len(body) != 1 or not body[0].parsed.is_read_only:
            raise _NotInlinedError
        outer, path, keeps_stable = self._tables, search_path(), current_facts().keeps_stable
        self._bodies += 1
        self._active.append(routine.id)
        try:
            for _, values in routine.settings:
                use_search_path(_same_for_all(path_for(values), outer.catalog))
            self._tables = tables = TableNames(outer.catalog)
            with recording() as facts:
                facts.keeps_stable = keeps_stable
                yield body[0]
        finally:
            self._tables = outer
            self._active.pop()
            use_search_path(path)
        if tables.locked or facts.calls_writer:
            raise _NotInlinedError
        outer.need(EXECUTE, routine)
        outer.used |= tables.used
        outer.used_views |= tables.used_views
        outer.needs |= tables.needs
        current_facts().include(facts)
        self.inlined[routine.id] = routine

    def _value(self, instance: TypedRoutine, sql: Sql, arguments: Sequence[Expression]) -> Expression:
        if sql.expression is None:
            raise _NotInlinedError
        parameters = parameters_of(sql, [each.seen for each in instance.inputs], values=arguments)
        tree, body = sql.value(Binder(Scope(), parameters, self._ids, "this place"))
        need_schemas(tree, current_facts().calls, self._tables)
        if not instance.is_whole([body.type]) or body.type.fields or instance.result.fields:
            raise _NotInlinedError
        value = folded(self.in_expression(instance.result.assigned(body, self._ids)))
        if instance.routine.is_strict:
            value = _null_for_nulls(value, arguments, self._ids)
        parts = list(islice(walk(value), _MOST_PARTS))
        if len(parts) == _MOST_PARTS or is_volatile(value):
            raise _NotInlinedError
        repeated = (cost * (parts.count(each) - 1) for each in _entries(arguments) if (cost := _cost(each)))
        if sum(max(0, each) for each in repeated) > _MOST_REPEATED_CALLS:
            raise _NotInlinedError
        _check_path(instance.routine, [value], arguments)
        return value

    def _one_row(self, instance: TypedRoutine, sql: Sql, arguments: Sequence[Expression]) -> _Rows:
        """An unused value is not computed. So a call stays if it runs only once, or may check access by an error."""
        value = self._value(instance, sql, arguments)
        if is_steady(value) or any(isinstance(part, Call) and part.function.takes_context for part in walk(value)):
            raise _NotInlinedError
        return plan.ValueRows(((),), ()), (value,)

    def _rows(self, instance: TypedRoutine, sql: Sql, arguments: Sequence[Expression]) -> _Rows:
        types, result = [each.seen for each in instance.inputs], instance.result
        tree = sql.statement(types, {})
        if not isinstance(tree, ast.Query) or tree.as_of is not None:
            raise _NotInlinedError
        if any(map(_cost, _entries(arguments))) or (instance.routine.is_strict and any(map(is_nullable, arguments))):
            raise _NotInlinedError
        self._tables.may_name_ctid = sql.parsed.names_row_versions
        with sql.binding():
            query = QueryPlanner(self._tables, parameters_of(sql, types, values=arguments), self._ids).query(tree)
        need_schemas(tree, current_facts().calls, self._tables)
        query = rewrite_query(query, self.in_from)
        _check_outer_values(query, arguments)
        values: Sequence[Expression] = [ColumnValue(column) for column in query.columns]
        if instance.is_whole([each.type for each in values]) and result.fields:
            values = entries_of(values[0])
        wanted = result.fields or [result]
        if len(values) != len(wanted) or plan_is_volatile(query) or (result.fields and result.domain):
            raise _NotInlinedError
        if any(type_.fields and value.type is not type_.type for type_, value in zip(wanted, values, strict=True)):
            raise _NotInlinedError
        converted = tuple(type_.assigned(value, self._ids) for type_, value in zip(wanted, values, strict=True))
        parts = list(nodes(query))
        if instance.routine.settings and any(isinstance(each, (plan.CatalogRows, plan.FunctionRows)) for each in parts):
            raise _NotInlinedError  # They may look up names, too.
        _check_path(instance.routine, chain(converted, *map(expressions, parts)), arguments)
        return query, converted


def _only_function(node: plan.QueryNode) -> plan.FunctionRows | None:
    """The single function whose columns the node has. A row value has a projection above it, which takes it apart."""
    rows = node.input if isinstance(node, plan.Project) else node
    if not isinstance(rows, plan.FunctionRows) or len(rows.columns) != 1:
        return None
    entries = entries_of(ColumnValue(rows.columns[0]))
    is_whole = bool(entries) and list(node.values) == entries if isinstance(node, plan.Project) else not entries
    return rows if is_whole else None


# --- arguments --------------------------------------------------------------------------------------------------------


def _can_move(argument: Expression) -> bool:
    """Whether it may be computed at another place, several times or not at all."""
    parts = list(islice(walk(argument), _MOST_ARGUMENT_PARTS))
    return len(parts) < _MOST_ARGUMENT_PARTS and is_closed(argument) and not is_volatile(argument)


def _entries(arguments: Iterable[Expression]) -> Iterator[Expression]:
    for each in arguments:
        yield from _entries(each.arguments) if isinstance(each, Call) and each.function.name == ROW else (each,)


def _cost(argument: Expression) -> int:
    """The number of calls for each row. Operators that are compiled in place do not count."""
    functions = [part.function for part in walk(argument) if isinstance(part, Call)]
    if any(function.routine for function in functions):
        return _MOST_REPEATED_CALLS + 1
    return 0 if is_steady(argument) else sum(not _is_trivial(function) for function in functions)


def _is_trivial(function: Function) -> bool:
    return function.inline is not None or {function.result, *function.parameters} <= {*INTEGERS}


def _check_outer_values(query: plan.QueryNode, arguments: Sequence[Expression]) -> None:
    """A call is planned for the values of its arguments, but a sub-query not for those of the outer row.

    So they may only be compared with columns. For example, `$1 IS NULL OR id = $1` would lose its index.
    """
    outer = outer_columns_of(arguments)
    for node in nodes(query) if outer else ():
        for value in expressions(node) if isinstance(node, (plan.Filter, plan.Join, plan.Sort)) else ():
            for part in (part for part in conjuncts(value) if outer & outer_columns_of([part])):
                test = comparison(part)
                is_on_column = (
                    test is not None and columns_in(test.operand) and not outer & outer_columns_of([test.operand])
                )
                if test is None or not is_on_column or any(map(_cost, test.values)):
                    raise _NotInlinedError


def _null_for_nulls(value: Expression, arguments: Sequence[Expression], ids: ColumnIds) -> Expression:
    """The value of a STRICT function."""
    tests = tuple(IsNull(each) for each in arguments if is_nullable(each) and not _passes_null(value, each))
    if not tests:
        return value
    test = tests[0] if len(tests) == 1 else Or(tests)
    return Case(None, ids.id(), ((test, Constant(None, value.type)),), value, value.type)


def _passes_null(value: Expression, argument: Expression) -> bool:
    match value:
        case _ if value == argument:
            return True
        case Call(function, parts):
            return function.strict and any(_passes_null(part, argument) for part in parts)
        case Not(operand) | InList(operand=operand):
            return _passes_null(operand, argument)
    return False


# --- a search path of its own -----------------------------------------------------------------------------------------


def _same_for_all(path: SearchPath, catalog: Catalog) -> SearchPath:
    """Roles share the plan, and each skips the schemas that it may not use."""
    for schema in filter(None, map(catalog.schemas.get, filterfalse(is_temporary, path))):
        if not any(each.role == EVERYBODY and USAGE in each.privileges for each in schema.grants):
            raise _NotInlinedError
    return path


def _check_path(routine: Routine, values: Iterable[Expression], arguments: Sequence[Expression]) -> None:
    """The body will run with the statement's path, so nothing in it may look up a name then."""
    if routine.settings:
        given = {id(part) for argument in arguments for part in walk(argument)}
        if any(_may_use_path(each) for value in values for each in walk(value) if id(each) not in given):
            raise _NotInlinedError


def _may_use_path(part: Expression) -> bool:
    match part:
        case Call(Function(name="current_setting", routine=None), (Constant(name), *_)):
            return str(name).lower() == "search_path"
        case Call(function, arguments):
            has_context = function.takes_context and bool(arguments or function.routine)
            return has_context or function.name.startswith("current_schema")
    return False
