"""One call of a routine: its variables, and the statements and expressions that use them.

Each variable has a slot, and is a parameter for the engine: `total + NEW.price` is bound as `$5 + entry3($2)`. So a
statement is planned once for all values. It is planned again for another catalog, or if a `record` has another type.
An expression without sub-queries is only compiled, which makes it several times as fast.

Finding a plan takes longer than most expressions do. So the calls of a routine share what they have found (`_Known`),
while the catalog, the role and the settings are the same. A call checks these when it begins, and after each effect.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace as changed
from functools import cached_property, partial
from operator import itemgetter
from typing import TYPE_CHECKING, Any, Final, Generic, TypeAlias, TypeGuard, TypeVar

from msgspec import Struct
from msgspec.structs import replace

from mynode.base.frozen import Frozen
from mynode.base.invariant import unreachable
from mynode.base.sql_errors import (
    AmbiguousColumnError,
    CardinalityError,
    FeatureNotSupportedError,
    ProgramLimitExceededError,
    SqlError,
    SqlSyntaxError,
    UndefinedColumnError,
    UndefinedParameterError,
)
from mynode.relation.catalog import Catalog
from mynode.relation.index_build import IndexTooBigError
from mynode.relation.roles import viewer
from mynode.relation.routines import Routine
from mynode.sql.binding.binder import Binder
from mynode.sql.binding.late import CALLED
from mynode.sql.binding.names import TableNames
from mynode.sql.binding.parameters import ParameterTypes
from mynode.sql.binding.privileges import Needs
from mynode.sql.binding.row_values import entry_named
from mynode.sql.binding.scope import ColumnIds, Scope
from mynode.sql.binding.session_context import session_context
from mynode.sql.engine import ParsedStatement, PreparedStatement, nested, parsed_from
from mynode.sql.execution.compiler import Compiler
from mynode.sql.execution.context import ExecutionContext, Memory
from mynode.sql.execution.spool import Spool
from mynode.sql.functions.system import HAS_SET, settings_of
from mynode.sql.optimizer.fold_constants import folded
from mynode.sql.plan.expressions import Expression
from mynode.sql.plan.result import Completion
from mynode.sql.routines import settings
from mynode.sql.routines.activation import Running, in_use, need_schemas
from mynode.sql.routines.data_types import DataType, WrittenType, plans_of, written_type
from mynode.sql.routines.errors import RoutineError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser import parse, parse_stored_expression
from mynode.values.types import RECORD, Row, SqlType, Value

if TYPE_CHECKING:
    from mynode.sql.routines.invocation import Instance

T = TypeVar("T")
Names: TypeAlias = Mapping[tuple[str, ...], int]
"""The slots of variables, by their name alone, and by the label of their block and their name."""

_LONGEST_TEXT_SHOWN: Final = 1_000
_ON_DATA: Final = ast.DataStatement | ast.Call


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
    def slots(self) -> tuple[int, ...]:
        """The slots on whose types the plan depends."""
        numbers = {node.number for node in ast.walk(self.parsed.ast) if isinstance(node, ast.Parameter)}
        if numbers and max(numbers) > self._parameters:
            raise UndefinedParameterError(f"there is no parameter ${max(numbers)}")
        return tuple({*self.names.values(), *(number - 1 for number in numbers)})

    @cached_property
    def command(self) -> str:
        """How the statement begins, for errors."""
        words = self.text[:_LONGEST_TEXT_SHOWN].upper().split()
        return " ".join(words[:2]) if words[0] in ("CREATE", "ALTER", "DROP") else words[0].partition("$")[0]

    @cached_property
    def _tree(self) -> ast.Expression | None:
        try:
            return parse_stored_expression(self.text, as_written=True)
        except SqlSyntaxError:
            return None

    @cached_property
    def expression(self) -> ast.Expression | None:
        """The tree, if the text is only an expression without sub-queries or `set_config`, or a SELECT of one."""
        tree = self._tree if self.is_expression else _only_expression(self.parsed.ast)
        return None if any(map(_needs_statement, ast.walk(tree))) else tree

    @cached_property
    def is_plain(self) -> bool:
        """Whether it is an `expression` that does nothing for which a statement must be prepared or followed up."""
        return self.expression is not None and self.parsed.is_read_only

    def check_syntax(self) -> None:
        """Raises `SqlSyntaxError`. Other errors, such as for missing features, wait until the statement is reached."""
        try:
            _ = self.parsed
        except SqlError as error:
            if isinstance(error, SqlSyntaxError):
                raise


def _needs_statement(node: object) -> bool:
    return isinstance(node, ast.Query) or (isinstance(node, ast.FunctionCall) and node.name == "set_config")


def _only_expression(statement: ast.Statement) -> ast.Expression | None:
    match statement:
        case ast.Query(ast.Select((ast.SelectExpression(value),), (), None, (), None), (), None, None, ()):
            select = statement.body
            is_bare = isinstance(select, ast.Select) and not (select.distinct_on or select.grouping_sets)
            return value if is_bare and statement.as_of is None else None
    return None


def _may_have_many_rows(statement: ast.Statement) -> TypeGuard[ast.Query]:
    return isinstance(statement, ast.Query) and statement.limit is None and not _only_expression(statement)


def bound_expression(sql: Sql, types: Sequence[SqlType], catalog: Catalog) -> tuple[Expression, Needs] | None:
    """`Sql.expression` for variables of these types. None if it must run as a query."""
    if sql.expression is None:
        return None
    calls: list[tuple[Routine, ast.FunctionCall]] = []
    tables, token = TableNames(catalog), CALLED.set(calls)
    try:
        value = folded(Binder(Scope(), parameters_of(sql, types), ColumnIds(), "this place").value(sql.expression))
    except SqlError:  # As a query it has the right error, or none: it can be an aggregate, for example.
        return None
    finally:
        CALLED.reset(token)
    need_schemas(sql.expression, calls, tables)
    return value, Needs(tuple(tables.needs.values()))


class Result(Frozen):
    """What a statement returned. `names` is empty unless it is a statement that returns rows.

    Attributes:
        rows: at least the first two, unless they went into a spool.
        has_keys: the rows have a last value beyond `names`; see `ast.Query.with_keys`.
    """

    names: Sequence[str]
    types: Sequence[SqlType]
    rows: list[Row]
    completion: Completion
    has_keys: bool = False


class _Simple(Frozen):
    compute: Callable[[ExecutionContext], Row]
    type: SqlType
    needs: Needs


class _Found(Frozen, Generic[T]):
    """What was made for variables of certain `types`. `pick` takes these from the types of all variables."""

    made: T
    pick: Callable[[Sequence[SqlType]], object]
    types: object


def _found(made: T, sql: Sql, types: Sequence[SqlType]) -> _Found[T]:
    slots = sql.slots  # A tuple of types is compared faster than a single type.
    pick = itemgetter(*slots, slots[0]) if slots else itemgetter(slice(0))
    return _Found(made, pick, pick(types))


class _Known:
    """What the calls of one routine have looked up, with one catalog, role and set of settings.

    Attributes:
        expressions, plans: the role has their privileges.
        types: those that declarations name, by slot.
    """

    __slots__ = ("expressions", "plans", "types")

    def __init__(self) -> None:
        self.expressions: dict[Sql, _Found[_Simple | None]] = {}
        self.plans: dict[Sql, _Found[PreparedStatement]] = {}
        self.types: dict[int, DataType] = {}


_NOTHING_KNOWN: Final = _Known()


class Frame:
    """A running routine.

    Attributes:
        values, types: those of its variables, by slot.
        tables: the slots of the transition tables, each an array of rows, by name.
        may_write: false in a routine that is not VOLATILE, and in everything that it calls.
        line, doing: the line and the kind of the statement that it is running.
    """

    __slots__ = (
        "_effects", "_instance", "_is_volatile", "_known", "activation", "context", "doing", "line",
        "may_write", "tables", "types", "values",
    )  # fmt: skip

    def __init__(self, caller: ExecutionContext, running: Running, instance: Instance, *, is_volatile: bool) -> None:
        activation = self.activation = running.activation
        self._is_volatile = is_volatile
        self.may_write: bool = is_volatile and (not activation.frames or activation.frames[-1].may_write)
        transaction = activation.transaction if self.may_write else caller.before or caller.transaction
        self.context = replace(
            caller,
            transaction=transaction,
            writer=activation.transaction,
            before=None,
            unsettled=None,
            kept={},
            routines=running,
        )
        self.values: list[Value] = []
        self.types: list[SqlType] = []
        self.tables: Mapping[str, int] = {}
        self.line = 0
        self.doing = ""
        self._instance = instance
        self._known = _NOTHING_KNOWN
        self._effects = -1
        """`Activation.effects` when `_known` was looked up."""

    def place(self) -> str:
        """Where the routine is, for the context of an error."""
        title = self._instance.title(self.context)
        return f"{title} line {self.line} at {self.doing}" if self.line else title + self.doing

    def declared_type(self, slot: int, written: WrittenType) -> DataType:
        """The type that the declaration of this variable names."""
        if (found := self._shared().types.get(slot)) is None:
            found = self._shared_now().types[slot] = written_type(written, self.context.unrecorded_catalog())
        return found

    def _shared(self) -> _Known:
        if self._effects != self.activation.effects:
            plans, key = plans_of(self.context.unrecorded_catalog()), (self._instance, session_context(), viewer())
            if (known := plans.get(key)) is None:
                plans.put(key, len(self._instance.routine.body), known := _Known())
            self._known, self._effects = known, self.activation.effects
        return self._known

    def _shared_now(self) -> _Known:
        """Like `_shared`, for adding to it. Other statements will use that, so it does not rely on `_effects`."""
        self._effects = -1
        return self._shared()

    # --- expressions --------------------------------------------------------------------------------------------------

    def evaluate(self, sql: Sql) -> tuple[Value, SqlType]:
        """The value of an expression, and its type."""
        known = self._known if self._effects == self.activation.effects else self._shared()
        found = known.expressions.get(sql)
        if found is None or found.pick(self.types) != found.types:
            found = self._expression(sql)
        if (simple := found.made) is None:
            return self._queried(sql)
        context = self.context
        context.parameters, context.kept = tuple(self.values), {}
        return simple.compute(context)[0], simple.type

    def is_simple(self, sql: Sql) -> bool:
        """Whether `evaluate` needs no query. The types of the variables must never change."""
        return (self._shared().expressions.get(sql) or self._expression(sql)).made is not None

    def _expression(self, sql: Sql) -> _Found[_Simple | None]:
        found = self._shared_now().expressions[sql] = _found(self._compiled(sql), sql, self.types)
        return found

    def _queried(self, sql: Sql) -> tuple[Value, SqlType]:
        result = self.execute(sql, most=2)
        if len(result.types) != 1:
            raise SqlSyntaxError(f"query returned {len(result.types)} columns")
        if len(result.rows) > 1:
            raise CardinalityError("query returned more than one row")
        return result.rows[0][0] if result.rows else None, result.types[0]

    def _compiled(self, sql: Sql) -> _Simple | None:
        if sql.expression is None:
            return None
        catalog = self.context.unrecorded_catalog()
        plans, key = plans_of(catalog), (_Simple, self._key(sql, self.types))
        simple: _Simple | None = plans.get(key)
        if simple is None and key not in plans:
            bound = bound_expression(sql, self.types, catalog)
            simple = bound and _Simple(Compiler().values(bound[:1]), bound[0].type, bound[1])
            plans.put(key, len(sql.text), simple)
        if simple is not None:
            simple.needs.check(catalog)
        return simple

    # --- statements ---------------------------------------------------------------------------------------------------

    def execute(self, sql: Sql, *, most: int | None = None, into: Spool[Row] | None = None) -> Result:
        """Run a statement with the variables as parameters.

        Args:
            most: a query may stop after this many rows.
            into: takes all rows.
        """
        return self._execute(sql, tuple(self.values), self.types, self.tables, most, into)

    def execute_text(self, text: str, arguments: Sequence[tuple[Value, SqlType]], into: Spool[Row] | None) -> Result:
        """Run a statement that was put together at run time. It sees the arguments, but no variables.

        Without arguments, texts that differ only in their literals share a plan, as those of clients do.
        """
        plans = plans_of(self.context.unrecorded_catalog())
        sql: Sql | None = plans.get((text, len(arguments)))
        if sql is None:
            sql = Sql(text, {}, len(arguments))
            if arguments or "$" in text or not self._has_general_form(sql):
                plans.put((text, len(arguments)), len(text), sql)
        given = [*arguments, *((self.values[slot], self.types[slot]) for slot in self.tables.values())]
        tables = {name: slot for slot, name in enumerate(self.tables, len(arguments))}
        return self._execute(sql, tuple([each for each, _ in given]), [each for _, each in given], tables, None, into)

    def _has_general_form(self, sql: Sql) -> bool:
        """Lets the engine parse the statement, and tells whether it has seen similar ones."""
        if self.tables or self.context.engine is None:
            return False
        try:
            sql.parsed = self.context.engine.parse(sql.text)
        except SqlError:  # `_execute` reports it, with its context.
            return False
        return sql.parsed.general is not None

    def _execute(
        self,
        sql: Sql,
        values: Row,
        types: Sequence[SqlType],
        tables: Mapping[str, int],
        most: int | None,
        into: Spool[Row] | None,
    ) -> Result:
        transaction, self.context.kept = self.context.transaction, {}  # The statement can outdate what was kept.
        postponed, transaction.postponed = transaction.postponed, None  # They belong to the statement around this one.
        try:
            called = None
            if isinstance(call := sql.parsed.control, ast.Execute):
                sql, values, called = self._called(call, values)
            parsed = sql.parsed
            is_data = isinstance(parsed.ast, _ON_DATA)
            if not is_data:
                self.context.must_stay_undoable()
            if parsed.control is not None:
                result = Result(*settings.run_control(parsed.control, self.context, sql.command))
                if into is not None:
                    into.add(result.rows)
                return result
            if not is_data:
                settings.prepare_for(parsed, self.context)
            is_lasting = is_data and types is self.types
            if called is not None:
                prepared = called()
            else:
                prepared = self._known_plan(sql, most) if is_lasting else self._allowed_plan(sql, types, tables, most)
            self._check_may_run(sql, prepared)
            if self.context.attempt == "query" and not prepared.may_only_read:
                self.context.must_stay_undoable()
            if not prepared.is_read_only:
                self.activation.effects += 1
                transaction.notes.begin_step(len(transaction.writes.values))
            memory = Memory(self.activation.memory.held_bytes)
            context = replace(self.context, parameters=values, memory=memory, outer={}, kept={}, held=[], measures={})
            execution = prepared.run(context)
            rows: list[Row] = []
            try:
                while most is None or len(rows) < most or not isinstance(parsed.ast, ast.Query):
                    batch = next(execution)
                    if into is not None:
                        into.add(batch)
                    elif len(rows) < 2:
                        rows += batch
                execution.close()
                completion = Completion("SELECT", len(rows))
            except StopIteration as ended:
                completion = ended.value
            for notice in completion.notices:
                self.activation.notify(notice)
            if not is_data:
                self.context.forget_results()
                self.activation.check_tables_in_use(self.context.unrecorded_catalog())
            elif HAS_SET in context.kept:
                settings.refresh(self.context)
                self.context.forget_results()
            names, column_types = [column.name for column in prepared.columns], prepared.column_types
            if isinstance(parsed.ast, ast.Query) and parsed.ast.with_keys:
                return Result(names[:-1], column_types[:-1], rows, completion, has_keys=True)
            return Result(names, column_types, rows, completion)
        except IndexTooBigError as error:  # The session would complete the index outside of the transaction.
            raise ProgramLimitExceededError(error.message, hint="Create the index outside of a routine.") from None
        except SqlError as error:
            if error.context is None and not sql.is_expression:
                error.context = f'SQL statement "{sql.text[:_LONGEST_TEXT_SHOWN]}"\n{self.activation.stack()}'
            error.position = None
            raise
        finally:
            transaction.postponed = postponed

    def _called(self, call: ast.Execute, values: Row) -> tuple[Sql, Row, Callable[[], PreparedStatement]]:
        """The prepared statement of the session that EXECUTE runs, its arguments, and what plans it."""
        self.context.must_stay_undoable()
        engine = self.context.engine or unreachable("a routine runs in an engine")
        prepare = engine.parse(settings_of(self.context).prepared_text(call.name))
        has_parameters = any(isinstance(each, ast.Parameter) for each in ast.walk(call.arguments))
        context = replace(self.context, parameters=values if has_parameters else (), kept={})
        arguments, declared = engine.arguments(prepare, call, context)
        parsed = engine.called(prepare, call)
        sql = Sql(parsed.text, {}, len(arguments))
        sql.parsed = parsed
        return sql, arguments, partial(engine.prepare, parsed, self.context.transaction, arguments, declared)

    def _check_may_run(self, sql: Sql, prepared: PreparedStatement) -> None:
        if sql.parsed.locks_rows and isinstance(sql.parsed.ast, ast.Query):
            if not self._is_volatile:
                raise FeatureNotSupportedError("SELECT FOR UPDATE is not allowed in a non-volatile function")
            self.activation.transaction.check_may_change_rows("SELECT FOR UPDATE")
        if sql.parsed.is_read_only or isinstance(sql.parsed.ast, ast.Query):
            return  # A function in a query checks for itself.
        if sql.command in ("CALL", "DO"):
            return
        if not self.may_write:
            raise FeatureNotSupportedError(f"{sql.command} is not allowed in a non-volatile function")
        self.context.transaction.check_may_change_rows(sql.command)
        for table in self.activation.altering:
            if table.id in prepared.table_ids:
                raise in_use(table)

    def _known_plan(self, sql: Sql, most: int | None) -> PreparedStatement:
        found, transaction = self._shared().plans.get(sql), self.context.transaction
        if found is None or found.pick(self.types) != found.types or not found.made.assumptions.still_hold(transaction):
            prepared = self._allowed_plan(sql, self.types, self.tables, most)
            found = self._shared_now().plans[sql] = _found(prepared, sql, self.types)
        return found.made

    def _allowed_plan(
        self, sql: Sql, types: Sequence[SqlType], tables: Mapping[str, int], most: int | None
    ) -> PreparedStatement:
        prepared = self.plan(sql, types, tables, most)
        prepared.needs.check(self.context.unrecorded_catalog())
        return prepared

    def plan(
        self, sql: Sql, types: Sequence[SqlType], tables: Mapping[str, int], most: int | None = None
    ) -> PreparedStatement:
        """The plan of a statement for variables of these types.

        A query that locks rows or has other effects gets `most` as its LIMIT. Other queries may read ahead instead.
        """
        engine = self.context.engine or unreachable("a routine runs in an engine")
        if sql.parsed.general is not None:
            return engine.prepare(sql.parsed, self.context.transaction)
        catalog = self.context.unrecorded_catalog()
        plans, who = plans_of(catalog), catalog.has_row_security and viewer()
        key = self._key(sql, types), who, most, *[(name, slot, types[slot]) for name, slot in tables.items()]

        def find() -> PreparedStatement | None:
            found: PreparedStatement | None = plans.get(key)
            return found if found is not None and found.assumptions.still_hold(self.context.transaction) else None

        def make() -> PreparedStatement:
            tree, more = with_rows_expanded(sql, types, tables), tuple(tables.values())
            planned = nested(changed(sql.parsed, ast=tree), parameters_of(sql, types, more), self.context)
            if most and not planned.is_read_only and _may_have_many_rows(tree):
                tree = replace(tree, limit=ast.IntegerLiteral(most, 0))
                planned = nested(changed(sql.parsed, ast=tree), parameters_of(sql, types, more), self.context)
            plans.put(key, len(sql.text), planned)
            return planned

        return find() or engine.planning.get((id(plans), key), find, make)

    @staticmethod
    def _key(sql: Sql, types: Sequence[SqlType]) -> object:
        return sql, session_context(), *[types[slot] for slot in sql.slots]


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
        value = parameters.value(slot + 1)
        for field in fields:
            if is_column and field not in dict(value.type.fields):
                return None
            check_field(parts[-len(fields) - 1], value.type, field)
            value = entry_named(value, field, node.position)
        if is_column and sql.on_conflict == "error":
            raise AmbiguousColumnError(
                f'column reference "{".".join(parts)}" is ambiguous',
                detail="It could refer to either a PL/pgSQL variable or a table column.",
            )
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


def with_rows_expanded(sql: Sql, types: Sequence[SqlType], tables: Mapping[str, int]) -> ast.Statement:
    """The tree without what the binder cannot know: `row.*` for a variable, and the names of transition tables."""
    return _Expansion(sql, types, tables).of(sql.parsed.ast)


class _Expansion:
    def __init__(self, sql: Sql, types: Sequence[SqlType], tables: Mapping[str, int]) -> None:
        self._sql = sql
        self._types = types
        nodes = list(ast.walk(sql.parsed.ast)) if tables or "*" in sql.text else []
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
            case ast.Insert() | ast.Update() | ast.Delete() if node.table.table.name in self._tables:
                name = node.table.table.name
                raise FeatureNotSupportedError(f'relation "{name}" cannot be the target of a modifying statement')
            case ast.NamedTable(ast.TableName(None, name), alias, columns, position) if name in self._tables:
                array = ast.Parameter(self._tables[name] + 1, position)
                call = ast.FunctionCall("unnest", (array,), False, False, None, (), position)
                return ast.FunctionTable((call,), False, alias or name, columns, position)
            case Struct():
                return type(node)(*map(self._rewritten, ast.parts(node)))
        return node
