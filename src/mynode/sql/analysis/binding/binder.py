"""The binder: resolves the names in an expression, and finds the type of each part.

    a + 1 < length(b)        in the syntax tree: names, and a literal

    Call(<, (Call(+, (column 1, INTEGER 1)), Call(length, (column 2))))

A `Binder` has one method for each kind of node. The longer cases live in the other modules of this package.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import replace
from functools import partial
from itertools import filterfalse
from typing import Final, TypeAlias

from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import (
    AmbiguousColumnError,
    CannotCoerceError,
    DatatypeMismatchError,
    FeatureNotSupportedError,
    GroupingError,
    SetReturningError,
    SqlSyntaxError,
    UndefinedFunctionError,
    WindowingError,
    WrongObjectTypeError,
)
from mynode.relation.catalog import FIRST_OID
from mynode.relation.names import INTERNAL
from mynode.sql import plan
from mynode.sql.analysis.binding import notations
from mynode.sql.analysis.binding.addresses import equated
from mynode.sql.analysis.binding.coercion import (
    TYPE_OF,
    TYPE_OF_FIRST,
    as_bits,
    assignment_mismatch,
    coerce,
    failing_late,
    with_collation_of,
)
from mynode.sql.analysis.binding.collating import may_need_keys
from mynode.sql.analysis.binding.domains import in_domain, with_attribute_rules
from mynode.sql.analysis.binding.literals import integer_value, literal_value
from mynode.sql.analysis.binding.named_arguments import in_order
from mynode.sql.analysis.binding.notations import CASTS
from mynode.sql.analysis.binding.notes import current_notes, note_columns, note_meaning, note_row
from mynode.sql.analysis.binding.parameters import ParameterTypes
from mynode.sql.analysis.binding.predicates import between, in_list, is_distinct, like, negated, null_if, similar
from mynode.sql.analysis.binding.row_values import (
    COMPARISONS,
    Row,
    compared_rows,
    computed_once,
    distinct_rows,
    entries_of,
    entry_named,
    null_row,
    row_between,
    row_in_list,
    row_value,
    whole_row,
)
from mynode.sql.analysis.binding.scope import MERGE_ACTION, ColumnIds, Scope
from mynode.sql.analysis.binding.subqueries import Pending
from mynode.sql.analysis.binding.subquery_results import SubqueryNode, SubqueryResults
from mynode.sql.analysis.binding.typed_calls import TypedCalls
from mynode.sql.analysis.binding.whole_types import collation_of, declared, returning, shared, whole_of, whole_type
from mynode.sql.builtins.aggregates import ORDERED_SETS
from mynode.sql.builtins.conditional import choice
from mynode.sql.builtins.function import Function
from mynode.sql.builtins.partitions import table_of_key
from mynode.sql.builtins.records import entry_of
from mynode.sql.builtins.row_versions import ADDRESS, AS_XID, CATALOG_XMIN, NEW_XMIN, UNKNOWN_XMIN, XMIN
from mynode.sql.builtins.series import as_records
from mynode.sql.builtins.table import is_aggregate, takes_one
from mynode.sql.builtins.windows import WINDOW_FUNCTIONS
from mynode.sql.catalog.names import (
    built_in_prefix,
    current_catalog,
    domain_named,
    domain_of,
    is_access_item,
    resolve_type,
    type_of_value,
)
from mynode.sql.catalog.older_rules import by_older_rules
from mynode.sql.catalog.statement_facts import current_facts
from mynode.sql.plan.expressions import (
    AggregateCall,
    And,
    Call,
    Case,
    CaseValue,
    Chain,
    Coalesce,
    ColumnValue,
    Constant,
    Expression,
    IsNull,
    IsTruth,
    Not,
    Or,
    OuterValue,
    PlanColumn,
    PreviousValue,
    WindowCall,
    as_outer,
    children,
    columns_in,
    is_volatile,
    outer_columns_of,
    substitute,
    with_children,
)
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.calls import function_call
from mynode.values.casts import CastLevel
from mynode.values.types import (
    BIGINT,
    BOOLEAN,
    OID,
    RECORD,
    RECORD_ARRAY,
    REGTYPE,
    TEXT,
    UNKNOWN,
    VOID,
    XID8,
    Category,
    ObjectId,
    SqlType,
    collated,
    has_rows,
    is_collatable,
)
lazy from mynode.sql.analysis.binding import ordered_sets, window_calls
lazy from mynode.sql.analysis.binding.aggregate_calls import (
    GROUPING,
    aggregate_call,
    check_clauses,
    check_plain_call,
    finished,
)
lazy from mynode.sql.analysis.binding.arrays import array_value, compared_with_array, element_or_slice
lazy from mynode.sql.analysis.collations import binding as collation_binding
lazy from mynode.sql.analysis.collations import keys as collation_keys
lazy from mynode.sql.analysis.routines import operators as routine_operators
lazy from mynode.sql.analysis.routines import resolution
lazy from mynode.sql.analysis.sql_json import binding as json_binding
lazy from mynode.sql.builtins.information import access_items

PlanQuery: TypeAlias = "Callable[[ast.Query, Binder, bool], plan.QueryNode]"

_SPECIAL_CALLS: Final = frozenset(
    ("coalesce", "greatest", "least", "nullif", "grouping", "merge_action", "pg_typeof", *CASTS, *WINDOW_FUNCTIONS)
)
"""These names exist, although `plain_call` would not find them."""


class _DefinitionCalls(TypedCalls):
    """As in PostgreSQL, a definition may compare rows with different columns, but it fails when it runs.

    A view with `t = u` must still be bound while a migration has changed only `t`, to print it or find its columns.
    """

    __slots__ = ()

    def compared(
        self, symbol: str, left: Expression, right: Expression, position: int
    ) -> tuple[Expression, Expression, Function]:
        try:
            return super().compared(symbol, left, right, position)
        except UndefinedFunctionError, DatatypeMismatchError:
            if not left.type.oid == right.type.oid == RECORD.oid:
                raise
        return left, right, Function(symbol, (left.type, right.type), BOOLEAN, _refuse_comparison)


def _refuse_comparison(*_: object) -> bool:
    raise DatatypeMismatchError("cannot compare the columns of these rows")


class Binder:
    """Binds the expressions of one clause, such as a WHERE or a select list.

    Args:
        plan_query: plans a sub-query, with this binder as its `outer`; None if the clause cannot contain sub-queries.
        outer: the binder of the query around a sub-query. It resolves the names that this one does not know.

    Attributes:
        aggregates_in: None if the clause can contain aggregates. Otherwise the clause's name, for the error.
        bare_columns: the columns that are used outside aggregates, with their positions.
        outer_calls: the aggregates and GROUPINGs of this query that its sub-queries contain, with their columns.
        allows_windows: whether the clause can contain window functions.
        windows: binds them; None until one appears, or a named window.
        direct_arguments: the arguments before WITHIN GROUP that use columns, with the positions of their calls.
        groupings: the calls of GROUPING with their positions.
        in_aggregate: whether an aggregate's arguments are being bound.
    """

    __slots__ = (
        "_calls", "_ids", "_needs_keys", "_outer", "_parameters",
        "_plan_query", "_previous", "_results", "_scope", "_unordered",
        "aggregates_in", "allows_windows", "bare_columns", "direct_arguments", "groupings", "in_aggregate",
        "outer_calls", "windows",
    )  # fmt: skip

    def __init__(
        self,
        scope: Scope,
        parameters: ParameterTypes,
        ids: ColumnIds,
        aggregates_in: str | None,
        plan_query: PlanQuery | None = None,
        outer: Binder | None = None,
    ) -> None:
        self._scope = scope
        self._parameters = parameters
        self._calls = TypedCalls(parameters) if current_notes() is None else _DefinitionCalls(parameters)
        self._ids = ids
        self._needs_keys = may_need_keys()
        self.in_aggregate = False
        self._previous: Expression = PreviousValue(0, UNKNOWN)
        self._unordered: ast.Expression | None = None
        self._plan_query = plan_query
        self._outer = outer
        self._results = SubqueryResults(ids, self._calls)
        self.aggregates_in = aggregates_in
        self.bare_columns: list[tuple[PlanColumn, int]] = []
        self.outer_calls: dict[Expression, PlanColumn] = {}
        self.allows_windows = False
        self.windows: window_calls.Windows | None = None
        self.direct_arguments: dict[Expression, int] = {}
        self.groupings: dict[Expression, int] = {}

    def with_results_of(self, other: Binder) -> Binder:
        """Share sub-queries with another binder, so that a sub-query in both runs once. Returns this binder."""
        self._results.share_with(other._results)
        return self

    def results_apart(self, shared: Collection[Expression]) -> AbstractContextManager[None]:
        """See `SubqueryResults.apart`."""
        return self._results.apart(shared)

    def take_pending(self, *, remember: bool = False) -> list[Pending]:
        """See `SubqueryResults.take_pending`."""
        return self._results.take_pending(remember=remember)

    # --- the dispatcher -----------------------------------------------------------------------------------------------

    def bind(self, node: ast.Expression) -> Expression:
        """The bound expression. Its type can still be UNKNOWN, for a literal like 'a', a parameter or NULL."""
        pause_if_due()
        notes, bound = current_notes(), self._bound(node)
        bound = collation_keys.settled(bound) if self._needs_keys else bound
        self._ids.repetitions.count(bound, node.position)
        return bound if notes is None else notes.add(node, bound)

    def _bound(self, node: ast.Expression) -> Expression:
        if isinstance(node, ast.Literal):
            return literal_value(self._calls, node)
        match node:
            case ast.ColumnReference():
                return self._column(node)
            case ast.Parameter():
                return self._parameter(node)
            case ast.Cast():
                return self._cast(node)
            case ast.Unary():
                return self._unary(node)
            case ast.Binary():
                return self._binary(node)
            case ast.Previous():
                return self._previous
            case ast.Chain():
                return self._chain(node)
            case ast.Logical():
                return self._logical(node)
            case ast.IsNull():
                return self._is_null(node)
            case ast.IsTruth():
                return self._is_truth(node)
            case ast.IsDistinct():
                return self._is_distinct(node)
            case ast.Between():
                return self._between(node)
            case ast.InList():
                return self._in_list(node)
            case ast.Like():
                return self._like(node)
            case ast.SimilarTo():
                return self._similar(node)
            case ast.Case():
                return self._case(node)
            case ast.Collate():
                return collation_binding.with_name(self.bind(node.operand), node.collation, self.settled)
            case ast.FunctionCall():
                return self._call_or_other(node) if len(node.arguments) == 1 else self._call(node)
            case ast.RowValue():
                return row_value(list(map(self.settled, self._entries(node))))
            case ast.WholeRow():
                return self._whole_row(node.table, node.position) or ColumnValue(
                    self._scope.column(node.table, "*", node.position)
                )
            case ast.ArrayValue():
                return self._array(node, None)
            case ast.Field():
                return self._field(node)
            case ast.Subscript():
                return self._subscript(node)
            case ast.ArrayComparison():
                return self._compared_with_array(node)
            case ast.ScalarSubquery() | ast.Exists() | ast.InSubquery() | ast.QuantifiedComparison() | ast.ArrayQuery():
                return self._subquery_value(node)

    def value(self, node: ast.Expression) -> Expression:
        """The bound expression. An UNKNOWN type becomes TEXT."""
        return self.settled(self.bind(node))

    def settled(self, bound: Expression) -> Expression:
        """The expression, with TEXT instead of an UNKNOWN type."""
        return self._calls.coerced(bound, TEXT, CastLevel.IMPLICIT, 0) if bound.type is UNKNOWN else bound

    def of_column(self, value: Expression) -> Expression:
        """A column that `*` stands for, as `bind` would return it."""
        return collation_keys.settled(value) if self._needs_keys else value

    def condition(self, node: ast.Expression, construct: str) -> Expression:
        """The bound expression as a BOOLEAN.

        Raises `DatatypeMismatchError`, which names the construct, such as "WHERE".
        """
        return self.of_type(node, BOOLEAN, construct, CastLevel.IMPLICIT)

    def row_filter(self, node: ast.Expression, construct: str) -> Expression:
        """Like `condition`, for a clause that rejects rows. The operands of its AND have no order, and can be joins."""
        self._unordered = node
        return self.condition(node, construct)

    def of_type(self, node: ast.Expression, wanted: SqlType, construct: str, level: CastLevel) -> Expression:
        """The bound expression, cast to a type if this level allows it. Raises `DatatypeMismatchError`."""
        bound = self.bind(node)
        coerced = coerce(bound, wanted, level, self._parameters, node.position)
        if coerced is None:
            raise DatatypeMismatchError(
                f"argument of {construct} must be type {wanted}, not type {bound.type}", position=node.position
            )
        return coerced

    def assigned(self, node: ast.Expression, target: SqlType, column_name: str) -> Expression:
        """The bound expression as a value for a column. Raises `DatatypeMismatchError`."""
        return self.assigned_value(self.bind(node), target, column_name, node.position)

    def assigned_value(self, bound: Expression, target: SqlType, column_name: str, position: int) -> Expression:
        """Like `assigned`, for an expression that is already bound."""
        coerced = coerce(bound, target, CastLevel.ASSIGNMENT, self._parameters, position)
        if coerced is None:
            raise assignment_mismatch(column_name, target, bound.type, position)
        return with_attribute_rules(coerced)

    def of_one_type(self, left: Expression, right: Expression, position: int) -> tuple[Expression, ...]:
        """Both columns of a USING, cast to the type of the joined column."""
        return self._calls.same_type((left, right), (position, position), "JOIN/USING", position)[0]

    def equality(self, left: Expression, right: Expression, position: int) -> Expression:
        """`left = right`."""
        return self._calls.comparison("=", left, right, position)

    # --- one method for each kind of node -----------------------------------------------------------------------------

    def _column(self, node: ast.ColumnReference) -> Expression:
        if self._parameters.variables is not None:
            variable = self._parameters.variables(node, self._has_column(node))
            if variable is not None:
                return variable
        found: Expression | None = self._find_column(node)
        if found is None and node.column == "tableoid" and (oid := self._scope.table_oid(node.table)):
            marker = next(
                None if source.marker is None or source.marker.type is BOOLEAN else source.marker
                for source in self._scope.sources
                if source.oid == oid and node.table in (None, source.name, source.qualified)
            )
            self._use(() if marker is None else (marker,), node.position)
            return (
                Constant(oid, OID) if marker is None else Call(table_of_key(current_catalog()), (ColumnValue(marker),))
            )
        if found is None and node.column in ("ctid", "xmin", "xmax"):
            found = self._system_column(node)
        if found is None and node.table is None and node.column == "user" and by_older_rules():
            return self._spelled_out(node, function_call("current_user", (), node.position))
        if found is None and node.table is None:
            found = self._whole_row(node.column, node.position)
        if found is None and node.table is None and node.column == "system_user":  # Not reserved, unlike in PostgreSQL.
            return self._spelled_out(node, function_call(node.column, (), node.position))
        if found is None and node.table is not None and self._has_source(node.table):
            call = notations.as_call(node.column, ast.WholeRow(node.table, node.position), node.position, is_row=True)
            found = self._if_function(node, call)
        return found or ColumnValue(self._scope.column(node.table, node.column, node.position))

    def _parameter(self, node: ast.Parameter) -> Expression:
        value = self._parameters.value(node.number)
        if self._parameters.variables is not None or (whole := whole_type(value)).domain is None:
            return value
        restricted = self._calls.coerced(value, whole.plain, CastLevel.ASSIGNMENT, node.position)
        return in_domain(restricted, domain_of(whole), self._ids, check_condition)

    def _spelled_out(self, node: ast.Expression, usual: ast.Expression) -> Expression:
        note_meaning(node, usual)
        return self.bind(usual)

    def _if_function(self, node: ast.Expression, call: ast.FunctionCall | None) -> Expression | None:
        """The call that is written as a field; None if no function fits."""
        try:
            return None if call is None else self._spelled_out(node, call)
        except UndefinedFunctionError:
            return None

    def _has_source(self, table: str) -> bool:
        return self._scope.has_source(table) or (self._outer is not None and self._outer._has_source(table))

    def _system_column(self, node: ast.ColumnReference) -> Expression | None:
        """`ctid`, `xmin` or `xmax` of a table's row, in the innermost query that has the table."""
        scope, is_address = self._scope, node.column == "ctid"
        source = scope.addressed(node.table, node.position) if is_address else scope.stored_source(node)
        if source is None:
            found = None if self._outer is None else self._outer._system_column(node)
            return found and as_outer(found, columns_in(found))
        if source.needs_name:
            message, hint = f"{source.name}.{node.column} cannot be returned", "Use the name of the table instead."
            raise FeatureNotSupportedError(message, position=node.position, hint=hint)
        if source.reads is not None:
            source.reads.need(None)
        if node.column == "xmax":
            return Constant(0, OID) if source.xmax is None else ColumnValue(source.xmax)
        if source.is_new and is_address:
            raise FeatureNotSupportedError(
                "the ctid of a new row cannot be returned", position=node.position, hint="Return its key, or xmin."
            )
        if source.row_key is None:
            return Call(NEW_XMIN if source.is_new else CATALOG_XMIN if source.oid < FIRST_OID else UNKNOWN_XMIN, ())
        self._use((source.row_key,), node.position)
        current_facts().reads_row_versions = True
        return Call((ADDRESS if is_address else XMIN)[source.is_locked], (ColumnValue(source.row_key),))

    def _has_column(self, node: ast.ColumnReference) -> bool:
        """A variable hides the `old` and `new` of RETURNING, so that those of a trigger keep their meaning there."""
        if any(each.needs_name and each.name == node.table in ("old", "new") for each in self._scope.sources):
            return False
        found = self._scope.find(node.table, node.column, node.position)
        return found is not None or (self._outer is not None and self._outer._has_column(node))

    def _whole_row(self, table: str, position: int, *, as_written: bool = False) -> Expression | None:
        """The named table's row as one value; None if there is no such table. It is NULL in an unmatched outer join
        row.

        Args:
            as_written: take the columns that the query sees, with their aliases, and not those of the row's type.
        """
        if self._scope.has_source(table):
            source = self._scope.source(table, position)
            if as_written or source.rows_of is None:
                source = replace(source, rows_of=None)
                note_columns(() if as_written else source.columns)
            elif source.row:
                source = replace(source, columns=source.row)
            self._use(source.all_columns, position)
            return whole_row(source, self._ids.id())
        found = None if self._outer is None else self._outer._whole_row(table, position, as_written=as_written)
        return found and as_outer(found, columns_in(found))

    def row_to_take_apart(self, user: ast.Field | ast.WholeRow | ast.Star) -> Expression:
        """The row in `(row).name`, `(row).*` or `ROW(row.*)`. In a view, these name columns, so they do not change."""
        node = user.row if isinstance(user, ast.Field) else user
        if isinstance(node, ast.Star):
            node = ast.WholeRow(node.table or "", node.position)
        bound = self.value(node)
        match node:
            case ast.WholeRow(table) | ast.ColumnReference(None, table) if isinstance(bound, (Call, Case)):
                bound = self._whole_row(table, node.position, as_written=True) or bound
        if (notes := current_notes()) is not None:
            notes.rows[id(user)] = bound
        return bound

    def spread(self, values: ast.Values) -> ast.Values:
        """The rows of VALUES, with a cell for each column of a `table.*`."""
        if by_older_rules() or not any(isinstance(cell, ast.WholeRow) for row in values.rows for cell in row):
            return values

        def cells(node: ast.Expression | ast.Default) -> Sequence[ast.Expression | ast.Default]:
            if not isinstance(node, ast.WholeRow):
                return (node,)
            if (row := self.row_to_take_apart(node).type).oid == RECORD.oid and not row.fields:
                raise FeatureNotSupportedError(f"{node.table}.* has no columns for VALUES", position=node.position)
            return [ast.ColumnReference(node.table, name, node.position) for name, _ in row.fields] or (node,)

        rows = tuple(tuple(each for node in row for each in cells(node)) for row in values.rows)
        note_meaning(values, spread := replace(values, rows=rows))
        return spread

    def _use(self, columns: Sequence[PlanColumn], position: int) -> None:
        self._scope.note_read(columns)
        if not self.in_aggregate:
            self.bare_columns.extend((column, position) for column in columns)

    def _find_column(self, node: ast.ColumnReference) -> ColumnValue | OuterValue | None:
        """The column with this name, in the innermost query that has one."""
        column = self._scope.find(node.table, node.column, node.position)
        if column is not None:
            self._use((column,), node.position)
            note_columns((column,))
            return ColumnValue(column)
        if self._outer is None or (node.table is not None and self._scope.has_source(node.table)):
            return None
        found = self._outer._find_column(node)
        return found and OuterValue(found.column)

    def _unary(self, node: ast.Unary) -> Expression:
        if node.operator is ast.UnaryOperator.NOT:
            return Not(self.condition(node.operand, "NOT"))
        if (
            node.operator is ast.UnaryOperator.MINUS
            and not node.schema
            and isinstance(node.operand, ast.IntegerLiteral)
        ):
            return integer_value(-node.operand.value)
        return self._operator(node, (node.operand,))

    def _binary(self, node: ast.Binary) -> Expression:
        symbol = node.operator.value
        rows = self._rows(node.left, node.right) if symbol in COMPARISONS else None
        if rows:
            calls, at = self._calls.qualified(node.schema), node.position
            return computed_once(rows, self._ids.id(), lambda rows: compared_rows(calls, symbol, rows[0], rows[1], at))
        return self._operator(node, (node.left, node.right))

    def _rows(self, *nodes: ast.Expression) -> list[Row] | None:
        """The entries of explicit row values, as in `(a, b) = (SELECT c, d …)`; None for other expressions.

        Explicit rows are compared entry by entry. Whole rows, as in `t = u`, are compared as values, with NULLs equal.
        """
        if not any(isinstance(node, ast.RowValue) for node in nodes):
            return None
        rows: list[Row] = []
        for node in nodes:
            match node:
                case ast.RowValue():
                    rows.append(list(self._entries(node)))
                case ast.ScalarSubquery(query):
                    rows.append(self.row_of(query))
                case _:
                    return None
        return rows

    def _entries(self, row: ast.RowValue) -> Iterator[Expression]:
        """The entries of a row. In `ROW(t.*, 1)`, each column of `t` is an entry."""
        for entry in row.entries:
            if not isinstance(entry, ast.WholeRow):
                yield self.bind(entry)
                continue
            bound = self.row_to_take_apart(entry)
            if isinstance(bound, Case):  # the optional side of an outer join
                ((_, bound),) = bound.branches
            note_row(bound)
            yield from entries_of(bound) if bound.type.fields else (bound,)

    def _operator(self, node: ast.Unary | ast.Binary, operands: Sequence[ast.Expression]) -> Expression:
        symbol, calls = node.operator.value, self._calls.qualified(node.schema)
        bound = equated(self, self._scope, operands) if symbol == "=" else list(map(self.bind, operands))
        if by_older_rules() and current_catalog().of_kind("operator"):
            own = routine_operators.older_operator(node, bound, calls)
        else:
            own = calls.own_operator(symbol, bound, node.position, node)
        if own is not None:
            return self._each_row(own, node.position) if own.function.columns else own
        if symbol in COMPARISONS and [each.type.oid for each in bound] == [RECORD.oid] * 2:
            return calls.comparison(symbol, bound[0], bound[1], node.position)
        return calls.operator(symbol, bound, _positions(operands), node.position)

    def _chain(self, node: ast.Chain) -> Expression:
        chain_id, before = self._ids.id(), self._previous
        parts: list[Expression] = []
        for part in node.parts:
            parts.append(self.bind(part))
            self._previous = with_collation_of(parts[-1], PreviousValue(chain_id, parts[-1].type))
        self._previous = before
        return Chain(chain_id, tuple(parts))

    def _logical(self, node: ast.Logical) -> Expression:
        word = node.operator.value
        is_and = node.operator is ast.LogicalOperator.AND
        if is_and and node is self._unordered:
            return And(tuple(self.row_filter(operand, word) for operand in node.operands))
        first = self.condition(node.operands[0], word)
        with self._results.conditionally(), failing_late((first,)):
            operands = (first, *(self.condition(operand, word) for operand in node.operands[1:]))
        return And(operands) if is_and else Or(operands)

    def _is_truth(self, node: ast.IsTruth) -> Expression:
        words = {True: "TRUE", False: "FALSE", None: "UNKNOWN"}
        operand = self.condition(node.operand, f"IS {'NOT ' if node.negated else ''}{words[node.truth]}")
        test = IsNull(operand) if node.truth is None else IsTruth(operand, node.truth)
        return negated(test, node.negated)

    def _is_null(self, node: ast.IsNull) -> Expression:
        bound = self.bind(node.operand)
        if bound.type.fields:
            return null_row(entries_of(bound), is_negated=node.negated)
        return negated(IsNull(bound), node.negated)

    def _is_distinct(self, node: ast.IsDistinct) -> Expression:
        rows = self._rows(node.left, node.right)
        if rows:
            return negated(distinct_rows(self._calls, rows[0], rows[1], node.position), node.negated)
        test = is_distinct(self._calls, self.bind(node.left), self.bind(node.right), node.position)
        return negated(test, node.negated)

    def _between(self, node: ast.Between) -> Expression:
        rows = self._rows(node.operand, node.low, node.high)
        if rows:
            return row_between(self._calls, node, *rows)
        return between(self._calls, node, self.bind(node.operand), self.bind(node.low), self.bind(node.high))

    def _in_list(self, node: ast.InList) -> Expression:
        rows = self._rows(node.operand, *node.items)
        if rows:
            return row_in_list(self._calls, node, rows[0], rows[1:])
        operand, *items = equated(self, self._scope, (node.operand, *node.items))
        return in_list(self._calls, node, operand, items)

    def _like(self, node: ast.Like) -> Expression:
        parts = (node.operand, node.pattern, *(() if node.escape is None else (node.escape,)))
        return like(self._calls.qualified(node.schema), node, [self.bind(part) for part in parts], _positions(parts))

    def _similar(self, node: ast.SimilarTo) -> Expression:
        escape = Constant("\\", TEXT) if node.escape is None else self.bind(node.escape)
        return similar(self._calls, node, [self.bind(node.operand), self.bind(node.pattern), escape])

    def _case(self, node: ast.Case) -> Expression:
        case_id = self._ids.id()
        operand = None if node.operand is None else self.value(node.operand)
        is_type = isinstance(operand, Call) and operand.function is TYPE_OF  # Each comparison chooses its type.
        conditions: list[Expression] = []
        for branch in node.branches:
            with self._results.conditionally(), failing_late(conditions[:1]):
                if operand is None:
                    conditions.append(self.condition(branch.condition, "CASE/WHEN"))
                    continue
                value, wanted = operand if is_type else CaseValue(case_id, operand.type), self.bind(branch.condition)
                value = declared(value, whole_type(operand)) if self._calls.may_be_own("=") else value
                value = with_collation_of(operand, value)
                conditions.append(self._calls.comparison("=", value, wanted, branch.condition.position))
        otherwise = ast.NullLiteral(node.position) if node.otherwise is None else node.otherwise
        with self._results.conditionally(), failing_late(conditions if operand is None else (operand,)):
            results, common = self._same_type([otherwise, *(branch.result for branch in node.branches)], "CASE", node)
        return Case(operand, case_id, tuple(zip(conditions, results[1:], strict=True)), results[0], common)

    def _coalesce(self, node: ast.FunctionCall) -> Expression:
        bound: list[Expression] = []
        for argument in node.arguments:
            with self._results.conditionally(), failing_late(bound[:1]):
                bound.append(self.bind(argument))
        return Coalesce(*self._calls.same_type(bound, _positions(node.arguments), "COALESCE", node.position))

    def _cast(self, node: ast.Cast) -> Expression:
        target = resolve_type(node.type)
        if isinstance(node.operand, ast.ArrayValue) and target.element is not None:
            operand = self._array(node.operand, target)
        else:
            operand = self.bind(node.operand)
        if has_rows(operand.type) and target is (RECORD_ARRAY if operand.type.element else RECORD):
            return operand  # It keeps the types of its entries.
        if isinstance(node.operand, ast.BytesLiteral) and target.category is Category.NUMBER:
            operand = as_bits(operand)
        if target is OID and node.type.name == "xid" and operand.type in (BIGINT, XID8):
            return Call(AS_XID, (operand,))
        coerced = coerce(operand, target, CastLevel.EXPLICIT, self._parameters, node.operand.position)
        if coerced is None:
            raise CannotCoerceError(f"cannot cast type {operand.type} to {target}", position=node.position)
        if is_access_item(node.type) and not by_older_rules():
            return Call(access_items.AS_ACCESS_ITEM, (coerced,))
        domain = domain_named(node.type)
        checked = in_domain(with_attribute_rules(coerced), domain, self._ids, check_condition)
        whole = whole_of(target, domain)
        if is_collatable(whole) and whole.collation is None:
            whole = collated(whole, collation_of((operand,)))
        return declared(checked, whole)

    def _array(self, node: ast.ArrayValue, wanted: SqlType | None) -> Expression:
        parts = [
            self._array(part, wanted) if isinstance(part, ast.ArrayValue) else self.bind(part) for part in node.elements
        ]
        return array_value(self._calls, parts, _positions(node.elements), wanted, node.position)

    def _compared_with_array(self, node: ast.ArrayComparison) -> Expression:
        """`ANY ((SELECT ...))` and `ANY (ARRAY(SELECT ...))` mean the rows of the query, unless they are arrays."""
        if isinstance(node.array, (ast.ScalarSubquery, ast.ArrayQuery)) and node.operator.value in COMPARISONS:
            query, operator = node.array.query, ast.BinaryOperator(node.operator.value)
            if self.subquery(query).columns[0].type.element is None:
                return self._subquery_value(
                    ast.QuantifiedComparison(operator, node.quantifier, node.left, query, node.position, node.schema)
                )
        return compared_with_array(
            self._calls.qualified(node.schema), node, self.bind(node.left), self.bind(node.array)
        )

    def _subscript(self, node: ast.Subscript) -> Expression:
        written = [bound for part in node.parts for bound in (part.low, part.high)]
        bounds = [None if bound is None else self.bind(bound) for bound in written]
        return element_or_slice(self._calls, self.bind(node.array), node, bounds)

    def _call_or_other(self, node: ast.FunctionCall) -> Expression:
        """A call with one argument, which can also be a cast or a field; see `notations`."""
        known = self._ids.notations
        if id(node) not in known:
            known[id(node)] = node, notations.as_cast(node, partial(self._on_trial, node))
            if node.name in CASTS and notations.may_be_field(node) and self._kind_of(node) is None:
                known[id(node)] = node, notations.as_field(node, *self._on_trial(node))
        if (usual := known[id(node)][1]) is None:
            mark = len(self.bare_columns)
            try:
                return self._call(node)
            except UndefinedFunctionError as error:
                is_own = error.position == node.position and notations.may_be_field(node)
                if not is_own or (usual := notations.as_field(node, *self._on_trial(node))) is None:
                    raise
            del self.bare_columns[mark:]
            known[id(node)] = node, usual
        check_clauses(node)
        if node.over is not None:
            raise WrongObjectTypeError(f"{node.name} is not a window function", position=node.position)
        return self._spelled_out(node, usual)

    def _call(self, node: ast.FunctionCall) -> Expression:
        if node.json is not None and not is_aggregate(node.name) and node.over is None:
            check_clauses(node)
            return json_binding.bind_call(self, self._calls, node)
        kind = self._kind_of(node)
        if kind == "function":
            check_clauses(node)
            call = resolution.bind_call(node, self, self._calls, in_from=False)
            return self._each_row(call, node.position) if call.function.columns else call
        node = node if kind else in_order(node)
        if node.within_group or (node.name in ORDERED_SETS and not kind):
            return ordered_sets.ordered_set(self, self._calls, node)
        if node.over is not None:
            return self._over_window(node, node.over)
        if kind or is_aggregate(node.name):
            return self._aggregate(node)
        if node.name in _SPECIAL_CALLS:
            check_plain_call(node)
        match node.name:
            case "coalesce":
                return self._coalesce(node)
            case "greatest" | "least":
                operands, _ = self._same_type(node.arguments, node.name.upper(), node)
                call = self._calls.collated(node.name, operands, node.position, partial(_chosen, node.name))
                return returning(call, shared(map(whole_type, operands), call.type))
            case "nullif":
                return null_if(self._calls, list(map(self.bind, node.arguments)), node.position, self._ids.id())
            case "user" if node.is_built_in and not node.arguments:
                return self._user(node.position)
            case "merge_action" if not node.arguments:
                if (
                    action := self._find_column(ast.ColumnReference(MERGE_ACTION, MERGE_ACTION, node.position))
                ) is None:
                    message = "MERGE_ACTION() can only be used in the RETURNING list of a MERGE command"
                    raise SqlSyntaxError(message, position=node.position)
                return action
            case "grouping":
                return self._grouping(node)
            case "pg_typeof" if len(node.arguments) == 1:
                return self._type_of(self.bind(node.arguments[0]))
            case "pg_collation_for" if len(node.arguments) == 1:
                return collation_binding.name_for(self.bind(node.arguments[0]), node.position)
        if _is_cast(node):
            target = ast.TypeName(node.name, (), node.position, is_built_in=True)
            return self._cast(ast.Cast(node.arguments[0], target, node.position))
        call = self.plain_call(node, in_from=False)  # An unknown name is the error to report, whatever its clauses.
        check_plain_call(node)
        return self._each_row(call, node.position) if call.function.columns else call

    def _user(self, position: int) -> Expression:
        """The word is not reserved here, so it could also mean a column. A wrong guess would go unnoticed."""
        name = ast.ColumnReference(None, "user", position)
        if self._has_column(name) or (self._parameters.variables and self._parameters.variables(name, False)):
            raise AmbiguousColumnError(
                'column reference "user" is ambiguous',
                position=position,
                hint='Write current_user, or "user" in quotes.',
            )
        return self._calls.qualified(INTERNAL).function("current_user", (), (), position)

    def _type_of(self, value: Expression) -> Expression:
        if by_older_rules():
            name = built_in_prefix(value.type) + str(value.type)
            return Call(TYPE_OF, (Constant(ObjectId(value.type.oid, name), REGTYPE),))
        named = type_of_value(whole_type(value))
        found = Constant(named, TEXT if isinstance(named, str) else REGTYPE)
        looked_up = self._calls.coerced(found, REGTYPE, CastLevel.EXPLICIT, 0)
        return Call(TYPE_OF_FIRST, (Constant(None, TEXT) if value.type is UNKNOWN else value, looked_up))

    def _kind_of(self, node: ast.FunctionCall) -> str | None:
        """Whether the call can be that of a user's `function`, or is that of a user's `aggregate`; None if neither.

        The arguments of an aggregate are bound differently. So where their types decide, they are first bound on trial.
        """
        if not _may_be_routine(node):
            return None
        if node.name in CASTS and not node.schema and list(map(type, node.arguments)) == [ast.StringLiteral]:
            return None  # `int4('1')` is a constant.
        if id(node) not in self._ids.kinds_of_calls:
            rivals = is_aggregate(node.name) or node.name in _SPECIAL_CALLS
            kind = resolution.kind_of_call(node, partial(self._on_trial, node), has_rivals=rivals)
            self._ids.kinds_of_calls[id(node)] = node, kind
        return self._ids.kinds_of_calls[id(node)][1]

    def _on_trial(self, node: ast.FunctionCall) -> list[Expression]:
        trial = Binder(self._scope, self._parameters, self._ids, None, self._plan_query, self._outer)
        trial.allows_windows, trial.windows, trial._previous = True, self.windows, self._previous
        ordered = (item.expression for item in node.order_by if node.within_group)
        return list(map(trial.bind, (*node.arguments, *ordered)))

    def plain_call(self, node: ast.FunctionCall, *, in_from: bool = True) -> Call:
        """The call of a function that is not an aggregate. It can also return rows."""
        if node.json is not None:
            return json_binding.bind_table(self, self._calls, node)
        if any(map(self.is_for_output, node.arguments)):
            node = replace(node, arguments=tuple(filterfalse(self.is_for_output, node.arguments)))
        if in_from and _may_be_routine(node):
            call = resolution.bind_call(node, self, self._calls, in_from=True)
        else:
            ordered, calls = in_order(node), self._calls.qualified(INTERNAL if node.is_built_in else None)
            bound = [self.bind(argument) for argument in ordered.arguments]
            call = calls.function(ordered.name, bound, _positions(ordered.arguments), node.position)
        if (notes := current_notes()) is not None:
            notes.add_result(node, call)
        return call

    def is_for_output(self, argument: ast.Expression) -> bool:
        """Whether it is a parameter of the type `void`, which JDBC sends in the place of each result."""
        return isinstance(argument, ast.Parameter) and self._parameters.use(argument.number) is VOID

    def _field(self, node: ast.Field) -> Expression:
        if node.name is None:
            raise FeatureNotSupportedError('row expansion via "*" is not supported here', position=node.position)
        if (known := self._ids.notations.get(id(node))) is not None and known[1] is not None:
            return self._spelled_out(node, known[1])
        mark, row = len(self.bare_columns), self.row_to_take_apart(node)
        if node.name not in dict(row.type.fields):
            del self.bare_columns[mark:]
            call = notations.as_call(node.name, node.row, node.position, is_row=has_rows(row.type))
            if (called := self._if_function(node, call)) is not None:
                self._ids.notations[id(node)] = node, call
                return called
        entry = entry_named(row, node.name, node.position)
        if not row.type.origin:
            note_row(entry, node.name)
        return entry

    def _each_row(self, call: Call, position: int) -> Expression:
        if self.in_aggregate or (self.windows is not None and self.windows.refusal):
            kind = "aggregate" if self.in_aggregate else "window"
            raise FeatureNotSupportedError(
                f"{kind} function calls cannot contain set-returning function calls", position=position
            )
        if self.aggregates_in not in (None, "GROUP BY"):
            raise SetReturningError(
                f"set-returning functions are not allowed in {self.aggregates_in}", position=position
            )
        return self._results.column_of_rows(Call(as_records(call.function), call.arguments, call.declared), position)

    def _over_window(self, node: ast.FunctionCall, over: ast.Window | ast.Identifier) -> Expression:
        if self.in_aggregate:
            raise GroupingError("aggregate function calls cannot contain window function calls", position=node.position)
        if not self.allows_windows:
            clause = self.aggregates_in or "HAVING"
            raise WindowingError(f"window functions are not allowed in {clause}", position=node.position)
        self.windows = self.windows or window_calls.Windows(self, self._parameters, ())
        return self.windows.call(node, over)

    def allow_windows(self, named: Sequence[ast.NamedWindow]) -> None:
        """Bind the WINDOW clause, and accept window functions from now on."""
        self.windows = window_calls.Windows(self, self._parameters, named) if named else None
        self.allows_windows = True

    def _aggregate(self, node: ast.FunctionCall) -> Expression:
        with self.inside_aggregate() as mark:
            filter_ = None if node.filter is None else self.condition(node.filter, "FILTER")
            with self.behind_filter(node):
                arguments = [self.bind(argument) for argument in node.arguments]
                order = [self.value(item.expression) for item in node.order_by]
        call = aggregate_call(self._calls, node, arguments, order, filter_)
        return finished(call.aggregate, self.own_aggregate(call, node.position, mark))

    def behind_filter(self, node: ast.FunctionCall) -> AbstractContextManager[None]:
        """A block for binding the inputs of an aggregate. They must not fail for rows that its FILTER rejects."""
        return nullcontext() if node.filter is None else self._results.conditionally()

    @contextmanager
    def inside_aggregate(self) -> Iterator[int]:
        """A block for binding the arguments of an aggregate. They can contain the aggregates of outer queries.

        It gives the `mark` for `own_aggregate`.
        """
        before, self.in_aggregate = self.in_aggregate, True
        yield self._results.mark()
        self.in_aggregate = before

    def own_aggregate(
        self, call: AggregateCall, position: int, mark: int, deciding: AggregateCall | None = None
    ) -> Expression:
        """The aggregate, or the outer column with its value.

        As in standard SQL, an aggregate whose columns all come from an outer query is computed by that outer query.
        If one call in SQL needs several aggregates, `deciding` is the one that uses all its columns.
        """
        owner = self._grouping_query(deciding or call, "aggregate functions", position)
        call = self.distinguished(call)
        if owner is self:
            return call
        moved = owner._taken_from_below(call, self._results, mark)
        return OuterValue(owner._outer_column(moved, call.aggregate.name, nullable=call.aggregate.nullable))

    def _grouping(self, node: ast.FunctionCall) -> Expression:
        """`GROUPING(a, b)`. Like an aggregate, it belongs to the innermost query whose columns it uses."""
        if not node.arguments:
            raise SqlSyntaxError("GROUPING takes at least one argument", position=node.position)
        mark = self._results.mark()
        call = Call(GROUPING, tuple(map(self.value, node.arguments)))
        owner = self._grouping_query(call, "grouping operations", node.position)
        moved = call if owner is self else owner._taken_from_below(call, self._results, mark)
        owner.groupings.setdefault(moved, node.arguments[0].position)
        return call if owner is self else OuterValue(owner._outer_column(moved, node.name, nullable=False))

    def _grouping_query(self, call: Expression, what: str, position: int) -> Binder:
        """The binder of the query over whose groups the call is computed. Raises `GroupingError`."""
        used = outer_columns_of([call]) | self._results.resolved(columns_in(call))
        owner = self._owner_of(used) or self
        if owner.in_aggregate or not used.isdisjoint(owner.outer_calls.values()):
            raise GroupingError("aggregate function calls cannot be nested", position=position)
        if owner.aggregates_in is not None:
            raise GroupingError(f"{what} are not allowed in {owner.aggregates_in}", position=position)
        return owner

    def distinguished[T: (AggregateCall, WindowCall)](self, call: T) -> T:
        """The call, made unequal to all others if it is volatile. Equal calls are computed only once."""
        return replace(call, occurrence=self._ids.id()) if is_volatile(call) else call

    def _owner_of(self, columns: set[PlanColumn]) -> Binder | None:
        """The binder of the innermost query that has one of the columns, or computes it as an aggregate."""
        own = self._scope.all_columns().union(self.outer_calls.values())
        return self if columns & own else self._outer and self._outer._owner_of(columns)

    def _taken_from_below(self, call: Expression, below: SubqueryResults, mark: int) -> Expression:
        """A call that belongs to this query but is written in a sub-query, in terms of this query's columns."""
        own_columns = self._scope.all_columns()

        def as_own(node: Expression) -> Expression | None:
            return ColumnValue(node.column) if isinstance(node, OuterValue) and node.column in own_columns else None

        below.hand_over(columns_in(call), mark, self._results, lambda operand: substitute(operand, as_own))
        return with_children(call, [substitute(part, as_own) for part in children(call)])

    def _outer_column(self, call: Expression, name: str, *, nullable: bool) -> PlanColumn:
        if call not in self.outer_calls:
            self.outer_calls[call] = self._ids.column(name, call.type, nullable=nullable)
        return self.outer_calls[call]

    # --- sub-queries --------------------------------------------------------------------------------------------------

    def _subquery_value(self, node: SubqueryNode) -> Expression:
        return self._results.reused(node, self.in_aggregate, lambda: self._results.value(node, self))

    def row_of(self, query: ast.Query) -> tuple[Expression, ...]:
        """The values of a sub-query's only row. If there is no row, all are NULL."""
        subquery = self.subquery(query)
        row = self._results.column_for(subquery, plan.OnlyRow(), ("(", ")"), RECORD, nullable=True)
        columns = enumerate(subquery.columns)
        return tuple(returning(Call(entry_of(at, each.type), (row,)), each.whole_type) for at, each in columns)

    def subquery(self, query: ast.Query, *, for_exists: bool = False) -> plan.QueryNode:
        """The plan of a sub-query in this clause. Raises `FeatureNotSupportedError` if the clause allows none.

        With `for_exists`, the plan may lack the columns.
        """
        if self._plan_query is None:
            clause = (self.aggregates_in or "this place").removesuffix("s")
            raise FeatureNotSupportedError(f"cannot use subquery in {clause}", position=query.position)
        return self._plan_query(query, self, for_exists)

    # --- shared parts -------------------------------------------------------------------------------------------------

    def _same_type(
        self, nodes: Sequence[ast.Expression], construct: str, node: ast.Expression
    ) -> tuple[tuple[Expression, ...], SqlType]:
        bound = [self.bind(part) for part in nodes]
        return self._calls.same_type(bound, _positions(nodes), construct, node.position)


def _chosen(name: str, operands: Sequence[Expression]) -> Call:
    return Call(choice(name, operands[0].type), tuple(operands))


def check_condition(scope: Scope, node: ast.Expression, ids: ColumnIds) -> Expression:
    """The condition of a CHECK constraint. Raises `SqlError`."""
    return Binder(scope, ParameterTypes({}), ids, "check constraints").condition(node, "CHECK")


def _is_cast(node: ast.FunctionCall) -> bool:
    """Whether a call such as `date(x)` is a cast. That of a literal is, even if a function has the name too."""
    if len(node.arguments) != 1 or node.name not in CASTS:
        return False
    return isinstance(node.arguments[0], ast.StringLiteral) or not takes_one(node.name)


def _may_be_routine(node: ast.FunctionCall) -> bool:
    """Whether a user-defined function is among the candidates for the call."""
    if node.schema is not None or node.variadic:
        return True
    catalog = current_catalog()
    return bool(catalog.routines) and not node.is_built_in and bool(resolution.candidates_for(node, catalog))


def _positions(nodes: Iterable[ast.Expression]) -> list[int]:
    return [node.position for node in nodes]
