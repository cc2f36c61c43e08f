"""A statement or an expression in the body of a routine, and what the names of variables mean in it."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import AbstractContextManager
from functools import cached_property
from itertools import islice
from typing import Any, Final, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from mynode.base.sql_errors import (
    AmbiguousColumnError,
    FeatureNotSupportedError,
    SqlError,
    SqlSyntaxError,
    UndefinedColumnError,
    UndefinedParameterError,
)
from mynode.relation.roles import USAGE
from mynode.relation.routines import Routine
from mynode.sql.analysis.binding.binder import Binder
from mynode.sql.analysis.binding.collating import unkeyed
from mynode.sql.analysis.binding.folding import folded
from mynode.sql.analysis.binding.notes import current_notes, note_meaning
from mynode.sql.analysis.binding.padding import padded
from mynode.sql.analysis.binding.parameters import ParameterTypes
from mynode.sql.analysis.binding.row_values import entry_named
from mynode.sql.analysis.binding.scope import ColumnIds, Scope
from mynode.sql.analysis.binding.table_names import TableNames
from mynode.sql.analysis.routines.errors import RoutineError
from mynode.sql.catalog.session_context import outside_definitions
from mynode.sql.catalog.statement_facts import recording
from mynode.sql.plan.expressions import Expression
from mynode.sql.syntax import ast
from mynode.sql.syntax.parsed import ParsedStatement, parsed_from
from mynode.sql.syntax.parser import parse, parse_stored_expression
from mynode.sql.syntax.tokens import tokenize
from mynode.values.types import RECORD, SqlType

Names: TypeAlias = Mapping[tuple[str, ...], int]
"""The slots of variables, by their name alone, and by the label of their block and their name."""

LONGEST_TEXT_SHOWN: Final = 1_000


class Sql:
    """A statement or an expression in a routine, with the variables that it may refer to.

    Args:
        parameters: how many slots `$1`, `$2` and so on can refer to.
        on_conflict: for a name that fits both a column and a variable: `error`, `use_column` or `use_variable`.

    Attributes:
        wants_keys: it is the query of a cursor that WHERE CURRENT OF may use. Set it before `parsed` is read.
        casts: see `Routine.casts`.
    """

    def __init__(
        self, text: str, names: Names, parameters: int, *, is_expression: bool = False, on_conflict: str = "error"
    ) -> None:
        self.text = text
        self.names = names
        self.is_expression = is_expression
        self.on_conflict = on_conflict
        self.wants_keys = False
        self.casts: Sequence[object] | None = None
        self._parameters = parameters

    @cached_property
    def parsed(self) -> ParsedStatement:
        """Raises the errors of parsing. An expression counts as the rest of a SELECT."""
        text = self.text
        if self.is_expression:  # In parentheses, `row.*` is one value.
            text = f"SELECT {text}" if self._tree is None else f"SELECT ({text}\n)"
        tree = parse(text)
        if self.wants_keys and isinstance(tree, ast.Query) and isinstance(tree.body, ast.Select):
            tree = replace(tree, with_keys=True)
        return parsed_from(text, tree)

    @cached_property
    def mentioned(self) -> Collection[int]:
        """Like `slots`, but it does not parse the text, and so can have more."""
        return {*self.names.values(), *range(self._parameters if "$" in self.text else 0)}

    @cached_property
    def slots(self) -> tuple[int, ...]:
        """The slots on whose types the plan depends."""
        numbers = {node.number for node in ast.walk(self.parsed.ast) if isinstance(node, ast.Parameter)}
        if numbers and max(numbers) > self._parameters:
            raise UndefinedParameterError(f"there is no parameter ${max(numbers)}")
        return tuple({*self.names.values(), *(number - 1 for number in numbers)})

    @cached_property
    def is_on_data(self) -> bool:
        """Whether it reads or changes rows, or calls a procedure."""
        return isinstance(self.parsed.ast, (ast.DataStatement, ast.Call))

    @cached_property
    def is_query(self) -> bool:
        """Whether its main statement is a query."""
        tree = self.parsed.ast
        return isinstance(tree.statement if isinstance(tree, ast.WithChanges) else tree, ast.Query)

    @cached_property
    def command(self) -> str:
        """How the statement begins, for errors."""
        words = [token.text.upper() for token in islice(tokenize(self.text), 2)]
        return " ".join(words[:2]) if words[0] in ("CREATE", "ALTER", "DROP") else words[0]

    @cached_property
    def _tree(self) -> ast.Expression | None:
        try:
            return parse_stored_expression(self.text, as_written=True)
        except SqlSyntaxError:
            return None

    @cached_property
    def expression(self) -> ast.Expression | None:
        """The tree, if the text is only an expression without sub-queries or `set_config`, or a SELECT of one."""
        tree = self._tree if self.is_expression else only_expression(self.parsed.ast)
        return None if any(map(_needs_statement, ast.walk(tree))) else tree

    @cached_property
    def is_plain(self) -> bool:
        """Whether it is an `expression` that does nothing for which a statement must be prepared or followed up."""
        return self.expression is not None and self.parsed.is_read_only

    def binding(self) -> AbstractContextManager[None]:
        """A block for binding its tree inside another statement."""
        return outside_definitions()

    def statement(self, types: Sequence[SqlType], tables: Mapping[str, int]) -> ast.Statement:
        """The tree without what the binder cannot know: `row.*` for a variable, and the names of transition tables."""
        return _Expansion(self, types, tables).of(self.parsed.ast)

    def value(self, binder: Binder) -> tuple[ast.Expression, Expression]:
        """The tree of its `expression`, and what that means."""
        assert self.expression is not None
        with self.binding():
            return self.expression, binder.value(self.expression)

    def check_syntax(self) -> None:
        """Raises `SqlSyntaxError`. Other errors, such as for missing features, wait until the statement is reached."""
        try:
            _ = self.parsed
        except SqlError as error:
            if isinstance(error, SqlSyntaxError):
                raise


def _needs_statement(node: object) -> bool:
    return isinstance(node, ast.Query) or (isinstance(node, ast.FunctionCall) and node.name == "set_config")


def only_expression(statement: ast.Statement) -> ast.Expression | None:
    """The value of a SELECT that has nothing else."""
    match statement:
        case ast.Query(ast.Select((ast.SelectExpression(value),), (), None, (), None), (), None, None, ()):
            select = statement.body
            is_bare = isinstance(select, ast.Select) and not (select.distinct_on or select.grouping_sets)
            return value if is_bare and statement.as_of is None else None
    return None


# --- names of variables -----------------------------------------------------------------------------------------------


def parameters_of(
    sql: Sql, types: Sequence[SqlType], more: Sequence[int] = (), values: Sequence[Expression] = ()
) -> ParameterTypes:
    """The variables as parameters, with `more` slots. If `values` are given, these are bound instead."""
    declared = {slot + 1: types[slot] for slot in (*sql.slots, *more)}

    def variable(node: ast.ColumnReference, is_column: bool) -> Expression | None:
        parts = (*(node.table.split("\0") if node.table else ()), node.column)
        found = find_variable(parts, sql.names, lambda slot: bool(types[slot].fields) or types[slot] is RECORD)
        if found is None or (is_column and sql.on_conflict == "use_column"):
            return None
        slot, fields = found
        value, notes = parameters.value(slot + 1), current_notes()
        spelled: ast.Expression = ast.Parameter(slot + 1, node.position)
        for field in fields:
            if is_column and field not in dict(value.type.fields):
                return None
            check_field(parts[-len(fields) - 1], value.type, field)
            spelled = ast.Field(spelled, field, node.position)
            if notes is not None:
                notes.rows[id(spelled)] = value
            value = entry_named(value, field, node.position)
        if is_column and sql.on_conflict == "error":
            raise AmbiguousColumnError(
                f'column reference "{".".join(parts)}" is ambiguous',
                detail="It could refer to either a PL/pgSQL variable or a table column.",
            )
        note_meaning(node, spelled)
        return value

    parameters = ParameterTypes(declared, variable, values, sql.casts)
    return parameters


def find_variable(
    parts: Sequence[str], names: Names, is_row: Callable[[int], bool]
) -> tuple[int, Sequence[str]] | None:
    """The slot of the variable with which a dotted name begins, and the rest of the name."""
    for length in (1, 2):
        slot = names.get(tuple(parts[:length]))
        if slot is not None and len(parts) >= length and (len(parts) == length or is_row(slot)):
            return slot, parts[length:]
    return None


def check_field(variable: str, type_: SqlType, field: str) -> None:
    """Raises a `SqlError` unless a variable of this type has the field."""
    if type_ is RECORD:
        detail = "The tuple structure of a not-yet-assigned record is indeterminate."
        raise RoutineError("55000", f'record "{variable}" is not assigned yet', detail=detail)
    if all(name != field for name, _ in type_.fields):
        raise UndefinedColumnError(f'record "{variable}" has no field "{field}"')


class _Expansion:
    def __init__(self, sql: Sql, types: Sequence[SqlType], tables: Mapping[str, int]) -> None:
        self._sql = sql
        self._types = types
        nodes = ast.nodes_in(sql.parsed.ast)
        hidden = {node.name for node in nodes if isinstance(node, ast.CommonTable)}
        self._tables = {name: slot for name, slot in tables.items() if name not in hidden}
        self._sources = {node.alias or node.table.name for node in nodes if isinstance(node, ast.NamedTable)}
        self._is_needed = bool(self._tables) or any(self._row(node) for node in nodes)

    def of(self, tree: ast.Statement) -> ast.Statement:
        rewritten: ast.Statement = self._rewritten(tree) if self._is_needed else tree
        return rewritten

    def _row(self, node: object) -> tuple[ast.Expression, SqlType] | None:
        """The variable and its type, if the node is `variable.*` or `(variable).*`."""
        match node:
            case ast.Star(str() as name, position) | ast.WholeRow(name, position) if name not in self._sources:
                slot = self._sql.names.get(tuple(name.split("\0")))
            case ast.Field(ast.ColumnReference(None, name), None, position):
                slot = self._sql.names.get((name,))
            case ast.Field(ast.Parameter(number), None, position):
                slot = number - 1
            case _:
                return None
        if slot is None or slot not in self._sql.slots or not self._types[slot].fields:
            return None
        return ast.Parameter(slot + 1, position), self._types[slot]

    def _entries(self, nodes: Sequence[object], *, as_items: bool = False) -> tuple[Any, ...]:
        entries: list[object] = []
        for node in nodes:
            row = self._row(node)
            if row is None:
                entries.append(self._rewritten(node))
                continue
            for name, _ in row[1].fields:
                field = ast.Field(row[0], name, 0)
                entries.append(ast.SelectExpression(field, name, 0) if as_items else field)
        return tuple(entries)

    def _rewritten(self, node: Any) -> Any:
        match node:
            case tuple() if any(isinstance(each, ast.Star) for each in node):
                return self._entries(node, as_items=True)
            case tuple():
                return tuple(map(self._rewritten, node))
            case ast.Values(rows, position):
                return ast.Values(tuple(map(self._entries, rows)), position)
            case ast.RowValue():
                return replace(node, entries=self._entries(node.entries))
            case ast.WholeRow() | ast.Field(name=None) if (row := self._row(node)) is not None:
                return row[0]
            case ast.Insert() | ast.Update() | ast.Delete() | ast.Merge() if node.table.table.name in self._tables:
                name = node.table.table.name
                raise FeatureNotSupportedError(f'relation "{name}" cannot be the target of a modifying statement')
            case ast.NamedTable(ast.TableName(None, name), alias, columns, position) if name in self._tables:
                array = ast.Parameter(self._tables[name] + 1, position)
                call = ast.FunctionCall("unnest", (array,), False, False, None, (), position, is_built_in=True)
                return ast.FunctionTable((call,), False, alias or name, columns, position)
            case Struct():
                return type(node)(*map(self._rewritten, ast.parts(node)))
        return node


def bound_expression(sql: Sql, types: Sequence[SqlType], tables: TableNames) -> Expression | None:
    """`Sql.expression` for variables of these types. None if it must run as a query."""
    if sql.expression is None:
        return None
    try:
        with recording() as facts:
            tree, value = sql.value(Binder(Scope(), parameters_of(sql, types), ColumnIds(), "this place"))
            value = folded(padded(unkeyed(value)))
    except SqlError:  # As a query it has the right error, or none: it can be an aggregate, for example.
        return None
    if facts.has_folded_stable and facts.may_change_settings:
        return None
    need_schemas(tree, facts.calls, tables)
    return value


def need_schemas(tree: object, calls: Sequence[tuple[Routine, ast.FunctionCall]], tables: TableNames) -> None:
    """Note that the calls in the statement's own text need USAGE on the schemas of their routines."""
    written = {id(node) for node in ast.walk(tree) if isinstance(node, ast.FunctionCall)} if calls else ()
    for routine, call in calls:
        if id(call) in written and routine.schema in tables.catalog.schemas:
            tables.need(USAGE, tables.catalog.schemas[routine.schema])
