"""The path of a SQL statement through a node, from its text to its rows.

    "SELECT a FROM t WHERE b = $1"
      │
      │ parse       `syntax.parser`       names, operators and clauses: the syntax tree
      ▼
    ParsedStatement
      │
      │ plan        `schema.statements`   what the names mean, the types of all expressions, and a first plan
      │ optimize    `optimizer`           a faster plan for the same rows
      │ build       `execution.build`     a Python function for the plan
      ▼
    PreparedStatement
      │
      │ run         `execution`           this function, with the values of the parameters, in a transaction
      ▼
    rows

Parsing and planning take longer than running a short statement, so the engine caches the results of both. A plan is
reused for other parameter values, and for texts that differ only in their literals (`syntax.similar`). It is replaced
if its part of the catalog changes (`binding.reliance`), or if one of its tables has new statistics or has become much
larger or smaller. For rare and for common values, a plan can have several variants (`execution.variants`).

This file has the same order: first the engine that drives the steps, then each step.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import contextmanager, suppress
from copy import copy
from dataclasses import replace
from functools import cache, partial
from itertools import chain
from typing import Final, NamedTuple, TypeAlias

from mynode.base.errors import InvariantViolation
from mynode.base.frozen import Frozen
from mynode.base.invariant import invariant, unreachable
from mynode.base.limits import LONG_BYTES, PLAN_CACHE_ENTRIES, SHORT_STATEMENT_CHARS
from mynode.base.pausing import with_pauses
from mynode.base.recently_used import RecentlyUsed
from mynode.base.sql_errors import SqlError, StatementTooComplexError, UndefinedColumnError
from mynode.mvcc.keyspace import CATALOG, FIRST_DATABASE, DatabaseId
from mynode.mvcc.locks import Locks
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog, CatalogVersion, changes_catalog, read_catalog
from mynode.relation.catalog_codec import encode_view
from mynode.relation.counters import NumberPool, Numbers
from mynode.relation.keys import ACCESS_CHANGED, CATALOG_END, routine_record_key, table_record_key
from mynode.relation.known_catalog import KnownCatalogs, are_too_many
from mynode.relation.names import RelationKey
from mynode.relation.roles import FIRST_IDENTITY, identity, viewer
from mynode.relation.routines import Routine
from mynode.relation.rows import TableRows, rows_in
from mynode.relation.schema import View
from mynode.sql import plan
from mynode.sql.binding import signatures
from mynode.sql.binding.late import CALLED, collations, extensions, held_queries, partitions, routines
from mynode.sql.binding.names import SEARCHED, TableNames, use_types
from mynode.sql.binding.parameters import (
    Convert,
    ParameterTypes,
    Signature,
    ValueTypes,
    are_texts,
    check_count,
    converter,
    from_texts,
    known_value_types,
    type_names,
    types_by_number,
    types_by_value,
)
from mynode.sql.binding.privileges import Needs
from mynode.sql.binding.reliance import Reliance, reliance_of
from mynode.sql.binding.session_context import SessionContext, session_context
from mynode.sql.catalog.objects import CatalogObjects
from mynode.sql.execution import literal_casts
from mynode.sql.execution.build import Builder
from mynode.sql.execution.changes import BulkInsert
from mynode.sql.execution.context import Execute, Execution, Export, map_batches
from mynode.sql.execution.context import ExecutionContext as ExecutionContext
from mynode.sql.execution.deferral import Deferral as Deferral
from mynode.sql.execution.dependents import refusing_new_forms, with_dependents
from mynode.sql.execution.prepared import called_with, declared_types, discreetly
from mynode.sql.execution.single_flight import SingleFlight
from mynode.sql.execution.variants import by_answers, by_lengths, by_values, hedged
from mynode.sql.functions.sequences import calls_sequence
from mynode.sql.optimizer import array_parameters, index_constants, with_queries
from mynode.sql.optimizer.assumptions import Assumptions, knowledge_of
from mynode.sql.optimizer.optimizer import optimize, with_computed_paths, with_given_values
from mynode.sql.optimizer.optional_conditions import Answers, tests_of_parameters, with_answers
from mynode.sql.optimizer.rewriting import Rule, change_top
from mynode.sql.optimizer.usable_paths import depends_on_literals
from mynode.sql.plan.expressions import PlanColumn
from mynode.sql.plan.knowledge import Knowledge
from mynode.sql.plan.parts import is_volatile_plan, nodes
from mynode.sql.plan.result import ColumnInfo, Notice
from mynode.sql.schema.statements import Planner
from mynode.sql.syntax import ast
from mynode.sql.syntax.ast import SessionControl, TransactionControl
from mynode.sql.syntax.ast.explain import ExplainFormat
from mynode.sql.syntax.known_shapes import KnownShapes
from mynode.sql.syntax.parser import parse, parse_stored_query
from mynode.sql.syntax.parser.frequent import parse_frequent
from mynode.sql.syntax.similar import General
from mynode.values.types import JSON, TEXT, Row, SqlType, python_types, uncollated

DeclaredTypes: TypeAlias = dict[int, SqlType]
"""The parameter types known before planning, by parameter number."""
Description: TypeAlias = tuple[tuple[SqlType, ...], tuple[ColumnInfo, ...]]
"""The types of a statement's parameters, and its columns."""
_Meaning: TypeAlias = tuple[str, SessionContext, DatabaseId, int, object]
"""The text, and everything else on which its plan depends, except the types of its parameters."""
_PlannedKey: TypeAlias = tuple[_Meaning, tuple[tuple[int, SqlType], ...]]
_PreparedKey: TypeAlias = tuple[_Meaning, Signature]
_LastSignature: TypeAlias = "tuple[Signature, signatures.Leeway | None]"
_Variant: TypeAlias = Callable[[plan.Plan, Knowledge], Execute]

_FORGOTTEN_AT_ONCE: Final = 16
"""Searching all plans for those of old catalogs takes half a millisecond."""
_READ_ONLY: Final = (
    ast.Query,
    ast.Explain,
    ast.ShowTables,
    ast.ShowColumns,
    ast.ShowIndexes,
    ast.Maintain,
    ast.SetConstraints,
    ast.QueryOfMaterialized,
)
_SKIPS_UNREAD: Final = (
    plan.CreateIndex,
    plan.DropIndex,
    plan.CreateSchema,
    plan.DropSchema,
    plan.CreateSequence,
    plan.ChangeTypes,
    plan.Move,
)
"""If IF [NOT] EXISTS makes such a plan skip something, it reads no record that would show the reason."""


class SqlEngine:
    """Parses and plans statements, and caches the results. One instance per node.

    Not thread-safe, but other calls may run while one is paused (`base.pausing`).

    Args:
        plan_cache_entries: how many syntax trees and plans it keeps.
        counts_rows: whether the optimizer counts the rows of tables that have no statistics.
        without_rule: a rule of the optimizer to leave out, for tests.

    Attributes:
        numbers: the numbers that the node has reserved for identity columns.
    """

    def __init__(
        self,
        plan_cache_entries: int = PLAN_CACHE_ENTRIES,
        *,
        counts_rows: bool = True,
        without_rule: Rule | None = None,
    ) -> None:
        self._counts_rows = counts_rows
        self._without_rule = without_rule
        self._parsed: RecentlyUsed[str, ParsedStatement] = RecentlyUsed(plan_cache_entries)
        self._prepared: RecentlyUsed[_PreparedKey, PreparedStatement] = RecentlyUsed(plan_cache_entries)
        self._planned: RecentlyUsed[_PlannedKey, _Planned] = RecentlyUsed(plan_cache_entries)
        self._shapes = KnownShapes(plan_cache_entries)
        self._signatures: RecentlyUsed[_Meaning, _LastSignature] = RecentlyUsed(plan_cache_entries)
        """The last one for which a statement was prepared. Its leeway is found when another one comes."""
        self._planning = SingleFlight()
        self._catalogs: dict[DatabaseId, KnownCatalogs] = {}
        self._forgotten: set[tuple[int, CatalogVersion]] = set()
        self.numbers = NumberPool()

    # --- the steps ----------------------------------------------------------------------------------------------------

    def parse(self, text: str) -> ParsedStatement:
        """Parse one statement. Raises `SqlSyntaxError` with its position, or an error if a limit is exceeded."""
        parsed = self._parsed.get(text)
        if parsed is None:
            if (tree := parse_frequent(text, lambda general: self.parse(general).ast)) is not None:
                return parsed_from(text, tree)
            if (parsed := self._parse_as_general(text)) is None:
                parsed = _parse(text)
                self._shapes.add(text)
            self._parsed.put(text, len(text), parsed)
        return parsed

    def general_of(self, text: str) -> General | None:
        """The general statement for a new text, if similar texts have had one. This keeps nothing about the text."""
        return None if text in self._parsed else self._shapes.general_of(text)

    def _parse_as_general(self, text: str) -> ParsedStatement | None:
        """Parse the text with its literals as parameters. None if its shape is new or has no such general form."""
        if (general := self._shapes.widen(text)) is None:
            return None
        try:
            statement = self.parse(general.text)
        except SqlError:
            self._shapes.narrow(text)
            return None
        return replace(statement, text=text, general=general)

    def prepare(
        self,
        parsed: ParsedStatement,
        source: ReadView | Transaction,
        parameters: Row = (),
        declared: tuple[str | None, ...] = (),
    ) -> PreparedStatement:
        """Make the statement ready to run in `source`, with these values or others that it `accepts`.

        Raises an `SqlError` if the statement is invalid. The error can depend on any part of the catalog, so the
        transaction then validates the whole catalog at COMMIT. A valid statement depends only on its own tables, which
        `PreparedStatement.run` adds to the read set.

        Args:
            declared: the names of types that the client has declared for the parameters.
        """
        catalog = self.catalog(source)
        meaning, own = _meaning_of(parsed, catalog), (python_types(parameters, str), declared)
        if (prepared := self._cached((meaning, own), catalog, source)) is not None:
            return prepared
        if parsed.general is None:
            return self._prepare_as_before(parsed, catalog, source, parameters, own)
        if (prepared := self._prepare_as_general(parsed.general, source, parameters, declared)) is not None:
            self._prepared.put((meaning, prepared.signature), len(parsed.text), prepared)
            return prepared
        prepared = self._prepare_for(self._parse_exactly(parsed), catalog, source, own)
        self._shapes.narrow(parsed.text)
        return prepared

    def _cached(self, key: _PreparedKey, catalog: Catalog, source: ReadView | Transaction) -> PreparedStatement | None:
        prepared = self._prepared.get(key)
        if prepared is None or not _is_valid(prepared, catalog, source):
            return None
        if not prepared.needs.are_met:
            with _errors_depend_on_catalog(source):
                prepared.needs.check(catalog)
        return prepared

    def _prepare_as_before(
        self, parsed: ParsedStatement, catalog: Catalog, source: ReadView | Transaction, values: Row, own: Signature
    ) -> PreparedStatement:
        """Prepare the statement for the types that its parameters had last time, as far as these mean the same."""
        if not values or catalog.of_kind("cast") or catalog.of_kind("operator"):
            return self._prepare_for(parsed, catalog, source, own)
        meaning, prepared = _meaning_of(parsed, catalog), None
        known, leeway = self._signatures.get(meaning) or (own, None)
        if leeway is None and known != own:
            leeway = signatures.Leeway(parsed.ast)
        if leeway is not None and (shared := leeway.shared(values, own, known)) != own:
            with suppress(SqlError):  # Only the run's own types decide whether it is invalid.
                cached = self._cached((meaning, shared), catalog, source)
                prepared = cached or self._prepare_for(parsed, catalog, source, shared)
        prepared = prepared or self._prepare_for(parsed, catalog, source, own)
        prepared.leeway = leeway
        self._signatures.put(meaning, len(parsed.text), (prepared.signature, leeway))
        return prepared

    def _prepare_for(
        self, parsed: ParsedStatement, catalog: Catalog, source: ReadView | Transaction, signature: Signature
    ) -> PreparedStatement:
        value_types, declared = signature
        declared_types = types_by_number(declared, catalog) if declared else {}

        def plan_with(types: DeclaredTypes) -> _Planned:
            return self._plan(parsed, catalog, {**types, **declared_types}, source)

        with _errors_depend_on_catalog(source):
            planned = _plan_for_values(value_types, plan_with)
            check_count(len(planned.parameter_types), len(value_types))
            convert = converter(planned.parameter_types, value_types)
        prepared = PreparedStatement(planned, convert, signature, self)
        self._prepared.put((_meaning_of(parsed, catalog), signature), len(parsed.text), prepared)
        return prepared

    def _prepare_as_general(
        self, general: General, source: ReadView | Transaction, parameters: Row, declared: tuple[str | None, ...]
    ) -> PreparedStatement | None:
        """Prepare the general statement with these literals.

        None if the exact text needs its own plan, either for its literals (`needs_literals`) or to report its error.
        """
        if len(parameters) != general.given:
            return None
        try:
            values, types = general.all_values(parameters), general.all_types(declared)
            prepared = self.prepare(self.parse(general.text), source, values, types)
            return None if prepared.needs_literals else prepared.completed_by(general, values, declared)
        except SqlError:
            return None

    def _parse_exactly(self, parsed: ParsedStatement) -> ParsedStatement:
        """The statement parsed with its own literals, instead of in its general form."""
        if parsed.general is None:
            return parsed
        exact = _parse(parsed.text)
        self._parsed.put(parsed.text, len(parsed.text), exact)
        return exact

    def _plan(
        self, parsed: ParsedStatement, catalog: Catalog, declared: DeclaredTypes, source: ReadView | Transaction
    ) -> _Planned:
        meaning = _meaning_of(parsed, catalog)
        key = meaning, tuple(declared.items())

        def find() -> _Planned | None:
            found = self._planned.get(key)
            if found is None and declared:
                # Many drivers have a statement described, and then declare the types that they were told.
                described = self._planned.get((meaning, ()))
                if described is not None and declared.items() <= set(enumerate(described.parameter_types, 1)):
                    found = described
            return found if found is not None and _is_valid(found, catalog, source) else None

        def make() -> _Planned:
            types = ParameterTypes(declared)
            made = _plan(parsed, catalog, types, source, self._without_rule, counts_rows=self._counts_rows)
            self._planned.put(key, len(parsed.text), made)
            return made

        planned = find() or self._planning.get(key, find, make)
        planned.needs.check(catalog)
        return planned

    # --- descriptions, PREPARE and EXECUTE ----------------------------------------------------------------------------

    def describe(
        self, parsed: ParsedStatement, source: ReadView | Transaction, declared: Sequence[str | None]
    ) -> Description:
        """Describe the statement without running it. Raises an `SqlError` if it is invalid.

        Args:
            declared: the types that the client has declared for the first parameters.
        """
        general = parsed.general
        if general and not declared and (shared := self._prepare_as_general(general, source, (), ())):
            return (), shared.columns
        if general and not general.values:
            with suppress(SqlError):  # The exact text has the position of the error.
                types, columns = self.describe(self.parse(general.text), source, general.all_types(declared))
                return general.of_client(types), columns
        parsed = self._parse_exactly(parsed)
        with _errors_depend_on_catalog(source):
            catalog = self.catalog(source)
            planned = self._plan(parsed, catalog, types_by_number(declared, catalog), source)
        return planned.parameter_types, planned.columns

    def check_prepared(self, parsed: ParsedStatement, source: ReadView | Transaction) -> None:
        """Check the statement of a PREPARE. Raises an `SqlError` if it is invalid."""
        prepare = _prepare_of(parsed)
        statement = ParsedStatement(parsed.text, prepare.statement, is_read_only=False, control=None)
        use_types(self.catalog(source))
        with _errors_depend_on_catalog(source):
            self._plan(statement, self.catalog(source), declared_types(prepare), source)

    def called(self, prepare: ParsedStatement, call: ast.Execute) -> ParsedStatement:
        """The statement that this EXECUTE runs, or that EXPLAIN EXECUTE explains."""
        explain = "" if call.explained is None else f"EXPLAIN {call.explained} "
        return self.parse(explain + _prepare_of(prepare).text)

    def declared_by(self, prepare: ParsedStatement, source: ReadView | Transaction) -> tuple[str, ...]:
        """The types that this PREPARE declares, as a client would name them. A NULL or an empty array needs them."""
        use_types(self.catalog(source))
        return type_names(declared_types(_prepare_of(prepare)).values())

    def arguments(
        self, prepare: ParsedStatement, call: ast.Execute, context: ExecutionContext
    ) -> tuple[Row, tuple[str, ...]]:
        """The values that this EXECUTE gives to the parameters, and their declared types. Raises an `SqlError`."""
        tree, source = _prepare_of(prepare), context.transaction
        use_types(self.catalog(source))
        declared = declared_types(tree)
        statement = self._parse_exactly(self.parse(tree.text))
        try:
            with _errors_depend_on_catalog(source):
                used = self._plan(statement, self.catalog(source), declared, source).parameter_types
        except SqlError as error:
            error.position = None  # It is a position in the text of PREPARE, not of EXECUTE.
            raise
        unused = (declared[number] for number in range(len(used) + 1, len(declared) + 1))
        context.engine = self
        compute = called_with(call, [*used, *unused], python_types(context.parameters))
        return compute(context)[: len(used)], type_names(declared.values())[: len(used)]

    def check_deferred(self, context: ExecutionContext, deferral: Deferral) -> tuple[Notice, ...]:
        """`Deferral.settle` at the end of a transaction."""
        context.engine = self
        return deferral.settle(context, at_end=True)

    # --- the catalog --------------------------------------------------------------------------------------------------

    def catalog(self, source: ReadView | Transaction) -> Catalog:
        """The catalog as `source` sees it."""
        if isinstance(source, Transaction) and changes_catalog(source):
            committed = self.committed_catalog(source)
            return self._catalogs[source.database].changed_by(source, committed)
        return self.committed_catalog(source)

    def committed_catalog(self, source: ReadView | Transaction) -> Catalog:
        """The catalog in the view of `source`, without a transaction's own changes."""
        database = FIRST_DATABASE
        if isinstance(source, Transaction):
            database, source = source.database, source.view
        known = self._catalogs.get(database)
        if known is None:
            while are_too_many(self._catalogs.values()):
                for old in self._catalogs.pop(next(iter(self._catalogs))).all():
                    self._forget(old)
            known = self._catalogs[database] = KnownCatalogs(source, database, self._forget)
        elif not known.catalog.version <= source.version <= known.checked_at:
            known.check(source)
        return known.catalog

    def _forget(self, old: Catalog) -> None:
        """Free what only this catalog needs. Its plans and its objects can refer to it, and so keep megabytes."""
        for key, each in list(old.derived.items()):
            if isinstance(each, CatalogObjects | RecentlyUsed | TableRows):  # Cycles would wait for a full collection.
                del old.derived[key]
        gone = self._forgotten
        gone.add((old.basis, old.version))
        if len(gone) < _FORGOTTEN_AT_ONCE:
            return
        bases = {each.basis for known in self._catalogs.values() for each in known.all()}

        def is_dead(key: _PlannedKey | _PreparedKey, made: _Planned | PreparedStatement) -> bool:
            basis = key[0][3]
            return basis not in bases or (basis, made.reliance.version) in gone

        self._planned.remove(is_dead)
        self._prepared.remove(is_dead)
        gone.clear()


def _meaning_of(parsed: ParsedStatement, catalog: Catalog) -> _Meaning:
    return parsed.text, session_context(), catalog.database, catalog.basis, catalog.has_row_security and viewer()


def _is_valid(made: _Planned | PreparedStatement, catalog: Catalog, source: ReadView | Transaction) -> bool:
    return made.reliance.holds_in(catalog) and made.assumptions.still_hold(source)


def _prepare_of(parsed: ParsedStatement) -> ast.Prepare:
    if not isinstance(parsed.ast, ast.Prepare):
        raise InvariantViolation("this is not a PREPARE")
    return parsed.ast


@contextmanager
def _errors_depend_on_catalog(source: ReadView | Transaction) -> Iterator[None]:
    """If the block raises an `SqlError`, add the whole catalog to the transaction's read set."""
    try:
        yield
    except SqlError:
        if isinstance(source, Transaction):
            source.reads.add_range(CATALOG, CATALOG_END)
        raise


# --- parse ------------------------------------------------------------------------------------------------------------


class ParsedStatement(Frozen):
    """A statement's text and syntax tree.

    Attributes:
        is_read_only: whether it cannot change data, and needs no locks.
        control: the tree, if the statement is about the transaction or the session, like COMMIT or SET. It then has no
            plan.
        general: the statement with parameters instead of literals. If given, `ast` is its tree.
        locks_rows: whether it has FOR UPDATE or the like. A long write is not searched for that.
    """

    text: str
    ast: ast.Statement
    is_read_only: bool
    control: TransactionControl | SessionControl | None
    general: General | None = None
    locks_rows: bool = False


def _parse(text: str) -> ParsedStatement:
    return parsed_from(text, parse(text))


def parsed_from(text: str, tree: ast.Statement) -> ParsedStatement:
    """The statement with this text and syntax tree."""
    control = tree if isinstance(tree, TransactionControl | SessionControl) else None
    only_reads = _is_read_only(tree) and not calls_sequence(text, tree)
    locks_rows = (only_reads or len(text) <= SHORT_STATEMENT_CHARS) and _locks_rows(text, tree)
    return ParsedStatement(text, tree, only_reads and not locks_rows, control, locks_rows=locks_rows)


def _locks_rows(text: str, tree: ast.Statement) -> bool:
    """Whether running the statement involves FOR UPDATE or the like."""
    if isinstance(tree, ast.Explain) and not tree.options.analyze:
        return False
    return (len(text) > LONG_BYTES or "for" in text.lower()) and any(
        isinstance(node, ast.Locking) for node in ast.walk(tree)
    )


def _is_read_only(tree: ast.Statement) -> bool:
    if isinstance(tree, ast.Explain) and tree.options.analyze:
        return isinstance(tree.statement, ast.Query)
    if isinstance(tree, ast.Maintain) and tree.analyzed is not None:
        return False
    return isinstance(tree, _READ_ONLY)


# --- plan, optimize, build --------------------------------------------------------------------------------------------


class _Planned(Frozen):
    """A compiled plan, and the conditions under which it is valid.

    Attributes:
        columns: the result columns.
        parameter_types: the types of the parameters in this plan.
        tables: the tables that it uses.
        expanded: the keys of the views and routines whose definitions it contains, and the records of the views.
            Also the keys of relations that it looked for in vain.
        assumptions: the row counts and statistics for which the optimizer chose the plan.
        needs_literals: whether literals instead of the parameters could give a better plan, or another result.
        needs: the privileges that it needs.
        export, insert_all, uses_routines: see `Builder`.
        is_read_only, may_only_read, literal_checks: see `PreparedStatement`.
        intents: see `LockNotes`.
        reliance: the catalogs in which it is valid.
        column_types: the types of `columns`, as a routine sees them.
    """

    columns: tuple[ColumnInfo, ...]
    parameter_types: tuple[SqlType, ...]
    tables: tuple[TableRows, ...]
    expanded: tuple[tuple[bytes, bytes | None], ...]
    assumptions: Assumptions
    needs_literals: bool
    needs: Needs
    execute: Execute
    export: Callable[[], Callable[[ExecutionContext], Export | None] | None]
    insert_all: Callable[[], BulkInsert | None]
    uses_routines: bool
    is_read_only: bool
    may_only_read: bool
    intents: Locks
    reliance: Reliance
    column_types: tuple[SqlType, ...]
    literal_checks: Callable[[bool], tuple[literal_casts.Check, ...]]


def _plan_for_values(value_types: ValueTypes, plan_with: Callable[[DeclaredTypes], _Planned]) -> _Planned:
    """The plan for parameters with values of these Python types.

    The statement determines the type of a parameter: in `WHERE id = $1`, it is the type of `id`. So values of many
    types share a plan. There are two exceptions:

    - A value that does not fit this type keeps its own type, as 1.5 does in `WHERE id < $1`.
    - If the statement is invalid without the types of the values, all of them keep their own types. For example, the
      parameter in `id IN (SELECT $1)` would be TEXT.
    """
    try:
        planned = plan_with({})
    except SqlError:
        declared = known_value_types(value_types)
        if not declared:
            raise
    else:
        check_count(len(planned.parameter_types), len(value_types))
        declared = types_by_value(planned.parameter_types, value_types)
    return plan_with(declared) if declared else planned


class _Candidate(NamedTuple):
    """A statement's plan before the optimizer (`bound`) and after it (`node`). See also `routines.inline`."""

    tables: TableNames
    bound: plan.Plan
    inlined: tuple[Routine, ...]
    gone: frozenset[int]
    knowledge: Knowledge
    node: plan.Plan
    could_copy_all: bool


def _plan(
    parsed: ParsedStatement,
    catalog: Catalog,
    parameters: ParameterTypes,
    source: ReadView | Transaction,
    without_rule: Rule | None = None,
    *,
    counts_rows: bool = True,
) -> _Planned:
    calls: list[tuple[Routine, ast.FunctionCall]] = []
    searched: set[RelationKey] = set()

    def candidate(*, copies_all: bool) -> _Candidate:
        tables = TableNames(catalog)
        tables.may_name_ctid = "ctid" in parsed.text.lower() and not isinstance(parsed.ast, ast.CreateView)
        planner = Planner(tables, parameters.unbound() if copies_all else parameters, copies_all=copies_all)
        bound, inlined, gone = planner.statement(parsed.ast), tuple[Routine, ...](), frozenset[int]()
        if planner.uses.planned_once:
            bound = change_top(bound, planner.uses.with_plans)
        if any(routine.language == "sql" for routine, _ in calls):
            bound, inlined, gone = routines.inline(bound, tables, planner.ids)
        bound = with_given_values(with_computed_paths(bound))
        knowledge = knowledge_of(tables.used.values(), source, counts_rows=counts_rows)
        knowledge.can_restart = bool(knowledge.statistics) and _can_restart(bound, tables)
        node = _optimized(bound, tables, knowledge, without_rule)
        return _Candidate(tables, bound, inlined, gone, knowledge, node, planner.uses.could_copy_all)

    token, searching = CALLED.set(calls), SEARCHED.set(searched)
    try:
        chosen = candidate(copies_all=False)
        if chosen.could_copy_all and with_queries.has_narrow_use(chosen.node):
            with suppress(StatementTooComplexError, RecursionError):  # The copies can exceed a limit.
                copied = candidate(copies_all=True)
                chosen = chosen if with_queries.sharing_pays(chosen.node, copied.node) else copied
        tables, bound, inlined, gone, knowledge, node, _ = chosen
        text = " ".join((parsed.text, *(routine.body for routine in inlined)))  # for a quick look at its words
        new_builder = partial(
            Builder,
            [rows_in(catalog, table) for table in tables.used.values()],
            [routine for routine, _ in calls if routine.id not in gone],
            catalog if catalog.has_partitions else None,
        )
        builder = new_builder()
        variant = partial(_variant, without_rule, new_builder, tables)
        execute = _with_fallback(builder.statement(node), node, knowledge, partial(variant, bound))
        has_arrays = bool(parameters.count) and "any" in text.lower()
        execute = _by_parameters(execute, bound, knowledge, variant, has_arrays=has_arrays)
        has_expressions = any(index.expressions for table in tables.used.values() for index in table.indexes)
        tests = tests_of_parameters(bound, text) if parameters.count else ()
        if parameters.count and has_expressions:
            tests += index_constants.tests_for_indexes(bound)
        if tests:
            knowledge.is_used = True  # by the variants
            execute = by_answers(execute, tests, partial(_answered, bound, knowledge, variant, has_arrays))
        if catalog.has_partitions or (isinstance(node, plan.CreateTable) and node.table.partitioning):
            execute = partitions.with_partitions_altered(execute, node, parsed, tables)
        if catalog.holds_queries:
            execute = held_queries.watched(execute, node, parsed.ast, tables)
        if isinstance(node, plan.SchemaPlan) and catalog.has_routines:
            execute = routines.with_dependents(execute, node, parsed.ast)
        if catalog.additions and isinstance(node, plan.SchemaPlan):
            execute = extensions.with_dependents(execute, node, parsed.ast)
        if any(column.type.collation for column in _plan_columns(node)):
            execute = _converted(execute, collations.plain_rows([column.type for column in _plan_columns(node)]))
        if tables.skipping:
            execute = _reading_exactly(execute)
        if tables.notices:
            execute = _with_notices(execute, tuple(tables.notices), reads_catalog=isinstance(node, _SKIPS_UNREAD))
        execute = with_dependents(execute, parsed.ast, node, catalog)
        if isinstance(node.plan if isinstance(node, plan.Explain) else node, plan.SchemaPlan):
            execute = refusing_new_forms(execute, catalog)
        if catalog.routines and isinstance(node, plan.SchemaPlan | plan.Compiled):
            execute = routines.with_rebuilt_indexes(execute, catalog)
        if uses_routines := builder.uses_routines or bool(calls):
            execute = routines.with_routines(execute, node, parsed.ast, tables, calls)
    except RecursionError:
        raise StatementTooComplexError("the statement is nested too deeply") from None
    except UndefinedColumnError as error:
        if error.hint is None and error.position and parsed.text[error.position - 1] == '"':
            error.hint = "Double quotes are for names. Write text in single quotes."
        raise
    finally:
        CALLED.reset(token)
        SEARCHED.reset(searching)
    database = catalog.database
    views = tuple((table_record_key(view.key, database), encode_view(view)) for view in tables.used_views.values())
    assumptions = Assumptions(knowledge.rows if knowledge.is_used else (), source)
    used = tuple(builder.tables.values())
    needs_literals = parameters.needs_literals or (has_expressions and depends_on_literals(node))
    needs = Needs(tuple(tables.needs.values()))
    writes = bool(tables.locked) or any(map(_calls_sequence, tables.used_views.values()))
    only_explains = isinstance(node, plan.Explain) and not node.options.analyze
    may_only_read = only_explains or (not writes and (parsed.is_read_only or isinstance(parsed.ast, ast.Call)))
    calls_writer = not only_explains and any(routine.volatility == "v" for routine, _ in calls)
    absent = () if isinstance(node, plan.SchemaPlan) else [key for key in searched if catalog.relation(key) is None]
    return _Planned(
        _column_infos(_plan_columns(node)),
        parameters.types(),
        used,
        (
            *views,
            *((routine_record_key(routine.id, database), None) for routine in inlined),
            *((table_record_key(key, database), None) for key in sorted(absent)),
        ),
        assumptions,
        needs_literals,
        needs,
        execute,
        export=cache(partial(builder.export, node)),
        insert_all=cache(lambda: None if calls else builder.insert_all(node)),
        uses_routines=uses_routines,
        is_read_only=parsed.is_read_only and may_only_read and not calls_writer,
        may_only_read=may_only_read,
        intents={} if only_explains or isinstance(node, plan.SchemaPlan) else tables.locked,
        reliance=reliance_of(parsed.text, parsed.ast, tables, searched, uses_routines=uses_routines),
        column_types=tuple(uncollated(column.type) for column in _plan_columns(node)),
        literal_checks=cache(partial(literal_casts.checks, parameters.casts, node)) if parameters.casts else _no_checks,
    )


def _no_checks(_has_written: bool) -> tuple[literal_casts.Check, ...]:
    return ()


def _reading_exactly(execute: Execute) -> Execute:
    """For SKIP LOCKED: the rows that a scan would read ahead are those that other workers take next."""

    def run(context: ExecutionContext) -> Execution:
        context.transaction.notes.reads_exactly = context.transaction.records_searches
        return execute(context)

    return run


def _by_parameters(
    general: Execute, bound: plan.Plan, knowledge: Knowledge, variant: _Variant, *, has_arrays: bool = False
) -> Execute:
    """With variants for the lengths of arrays, and for the shares of rows that the optimizer has asked for."""
    if knowledge.asked:
        general = by_values(general, tuple(knowledge.asked), lambda shares: variant(bound, knowledge.assuming(shares)))
    if not has_arrays or not (arrays := array_parameters.arrays_in(bound)):
        return general
    knowledge.is_used = True  # by the variants
    return by_lengths(
        general, arrays, lambda lists: _again(array_parameters.with_lists(bound, lists), knowledge, variant)
    )


def _answered(bound: plan.Plan, knowledge: Knowledge, variant: _Variant, has_arrays: bool, answers: Answers) -> Execute:
    return _again(with_answers(bound, answers), knowledge, variant, has_arrays=has_arrays)


def _again(bound: plan.Plan, knowledge: Knowledge, variant: _Variant, *, has_arrays: bool = False) -> Execute:
    knowledge = knowledge.assuming({})
    return _by_parameters(variant(bound, knowledge), bound, knowledge, variant, has_arrays=has_arrays)


def _variant(
    without_rule: Rule | None,
    new_builder: Callable[[], Builder],
    tables: TableNames,
    bound: plan.Plan,
    knowledge: Knowledge,
) -> Execute:
    """The statement, optimized once more while it runs."""
    use_types(tables.catalog)
    token = CALLED.set([])
    try:
        node = _optimized(bound, tables, knowledge, without_rule)
        again = partial(_variant, without_rule, new_builder, tables, bound)
        return _with_fallback(new_builder().statement(node), node, knowledge, again)
    except RecursionError:
        raise StatementTooComplexError("the statement is nested too deeply") from None
    finally:
        CALLED.reset(token)


def _can_restart(bound: plan.Plan, tables: TableNames) -> bool:
    query = bound.plan if isinstance(bound, plan.Explain) else bound
    return isinstance(query, plan.Select) and not tables.locked and not is_volatile_plan(query.input)


def _with_fallback(
    execute: Execute, node: plan.Plan, knowledge: Knowledge, again: Callable[[Knowledge], Execute]
) -> Execute:
    """With a second plan, if a query makes a bet (`optimizer.bets`) and can start again."""
    if not isinstance(node, plan.Select) or not knowledge.is_used or not knowledge.can_restart:
        return execute
    if not any(isinstance(part, plan.Scan | plan.LookupJoin) and part.stake for part in nodes(node.input)):
        return execute
    return hedged(execute, knowledge, cache(lambda: again(knowledge.without_bets())))


def _optimized(bound: plan.Plan, tables: TableNames, knowledge: Knowledge, without_rule: Rule | None) -> plan.Plan:
    node = optimize(bound, knowledge, without_rule)
    is_partitioned = any(table.partitioning for table in tables.used.values())
    return partitions.with_partition_scans(node, tables) if is_partitioned else node


def _calls_sequence(view: View) -> bool:
    lowered = view.query.lower()
    return ("val" in lowered or "pg_notify" in lowered) and calls_sequence(view.query, parse_stored_query(view.query))


def nested(parsed: ParsedStatement, parameters: ParameterTypes, context: ExecutionContext) -> PreparedStatement:
    """A statement inside a routine. Its parameters have their types already."""
    source = context.transaction
    with _errors_depend_on_catalog(source):
        planned = _plan(parsed, context.unrecorded_catalog(), parameters, source)
    engine = context.engine or unreachable("a catalog was loaded")
    return PreparedStatement(planned, tuple, ((), ()), engine)


def _with_notices(execute: Execute, notices: tuple[Notice, ...], *, reads_catalog: bool) -> Execute:
    def run(context: ExecutionContext) -> Execution:
        if reads_catalog:
            read_catalog(context.transaction)
        completion = yield from execute(context)
        return replace(completion, notices=notices + completion.notices)

    return run


def _converted(execute: Execute, convert: Callable[[Row], Row]) -> Execute:
    def run(context: ExecutionContext) -> Execution:
        return (yield from map_batches(execute(context), lambda batch: list(map(convert, batch))))

    return run


def _plan_columns(node: plan.Plan) -> Sequence[PlanColumn]:
    match node:
        case plan.Select():
            return node.input.columns
        case plan.Insert() | plan.Update() | plan.Delete() if node.returning is not None:
            return node.returning.columns
        case plan.WithChanges(statement=statement):
            return _plan_columns(statement)
        case plan.Compiled():
            return node.columns
        case plan.Explain(options=options):
            return (PlanColumn(0, "QUERY PLAN", JSON if options.format is ExplainFormat.JSON else TEXT, False),)
        case plan.ShowTables():
            return (PlanColumn(0, "table_name", TEXT, False),)
    return ()


def _column_infos(columns: Iterable[PlanColumn]) -> tuple[ColumnInfo, ...]:
    return tuple(ColumnInfo.of(column.name, column.declared_type) for column in with_pauses(columns))


# --- run --------------------------------------------------------------------------------------------------------------


class PreparedStatement:
    """A statement that is ready to run. It can run any number of times, until the catalog changes.

    Attributes:
        columns: the result columns; empty if it returns no rows.
        is_read_only: whether it cannot change data.
        may_only_read: whether it changes data only if its VOLATILE functions or its procedure do.
        literal_checks: `literal_casts.checks`, for parameters that stand for literals.
        needs: the privileges that it needs.
        assumptions: the row counts and statistics for which the optimizer chose the plan.
        needs_literals: whether literals instead of the parameters could give a better plan, or another result.
        reliance: see `_Planned`.
        signature, leeway: the types of the parameters, and how those of a run may differ (`binding.signatures`).
        table_ids: the ids of the tables that it uses.
        uses_routines: whether it calls user-defined functions or fires triggers, which can use other tables.
    """

    __slots__ = (
        "_convert",
        "_engine",
        "_execute",
        "_expanded",
        "_export",
        "_insert_all",
        "_intents",
        "_tables",
        "_text_types",
        "assumptions",
        "column_types",
        "columns",
        "is_read_only",
        "leeway",
        "literal_checks",
        "may_only_read",
        "needs",
        "needs_literals",
        "reliance",
        "signature",
        "table_ids",
        "uses_routines",
    )

    def __init__(self, planned: _Planned, convert: Convert, signature: Signature, engine: SqlEngine) -> None:
        self.signature = signature
        self.leeway: signatures.Leeway | None = None
        self.columns = planned.columns
        self.column_types = planned.column_types
        self.is_read_only, self.may_only_read = planned.is_read_only, planned.may_only_read
        self.uses_routines = planned.uses_routines
        self.needs = planned.needs
        self.assumptions, self.reliance = planned.assumptions, planned.reliance
        self.needs_literals, self.literal_checks = planned.needs_literals, planned.literal_checks
        self.table_ids = frozenset([rows.table.id for rows in planned.tables])
        self._tables = planned.tables
        self._intents = planned.intents
        self._expanded = planned.expanded
        self._convert = convert
        self._execute = planned.execute
        self._export = planned.export
        self._insert_all = planned.insert_all
        self._text_types = planned.parameter_types if are_texts(signature[0]) else None
        self._engine = engine

    def accepts(self, values: Row, declared: tuple[str | None, ...]) -> bool:
        """Whether it can run with these parameters."""
        own, signature = (python_types(values, str), declared), self.signature
        return own == signature or (self.leeway is not None and self.leeway.shared(values, own, signature) == signature)

    def completed_by(self, general: General, values: Row, declared: tuple[str | None, ...]) -> PreparedStatement:
        """The general statement as one that takes only the client's parameters. `values` are those of all.

        Raises an `SqlError` if the values do not fit.
        """
        convert = self._convert
        converted = convert(values)
        for check in self.literal_checks(False):
            check(converted)
        completed = copy(self)
        completed._convert = lambda own: convert(general.all_values(own))
        completed._text_types = None
        types, names = self.signature
        if general.sources:  # The copies of a NULL can have taken different types, so no later run may match it.
            types, completed.leeway = python_types(values), None
        types, names = general.of_client(types), general.of_client(names)
        completed.signature = types, names if any(names[len(declared) :]) else names[: len(declared)]
        return completed

    def run(self, context: ExecutionContext) -> Execution:
        """Start an execution. This call, or the execution, raises an `SqlError` for invalid values and data.

        After an error, the transaction can contain a part of the statement's writes, which must not be committed.
        """
        transaction = context.transaction
        if transaction.record_reads:
            for rows in self._tables:
                invariant(
                    rows.is_current(transaction), f'"{rows.table.name}" has changed since the statement was planned'
                )
            for key, record in self._expanded:
                invariant(record in (transaction.get(key), None), "a view has changed since the statement was planned")
            if identity() is not FIRST_IDENTITY:
                transaction.get(ACCESS_CHANGED)  # so that it conflicts if the role loses a privilege meanwhile
        return self.run_again(context)

    def records(self, database: DatabaseId) -> tuple[bytes, ...]:
        """The keys that `run` adds to the read set of a transaction in this database, for the current user."""
        keys = [table_record_key(rows.table.key, database) for rows in self._tables]
        keys += [key for key, _ in self._expanded]
        return tuple(keys) if identity() is FIRST_IDENTITY else (*keys, ACCESS_CHANGED)

    def run_again(self, context: ExecutionContext) -> Execution:
        """Like `run`, for a transaction whose read set has the `records`, and whose catalog is that of the plan."""
        notes = context.transaction.notes
        notes.statements += 1
        if self._intents and notes.intents is not self._intents:
            notes.intents = {**notes.intents, **self._intents} if notes.intents else self._intents
        context.engine = self._engine
        context.parameters = self._convert(context.parameters)
        return self._execute(context) if identity() is FIRST_IDENTITY else discreetly(self._execute, context)

    def export(self, context: ExecutionContext) -> Export | None:
        """After `run` with this context: an execution to use instead, if it can return the rows as records."""
        export = self._export()
        return None if export is None else export(context)

    def run_for_all(
        self,
        rows: Sequence[Row],
        declared: tuple[str | None, ...],
        prepared: Callable[[Row], PreparedStatement],
        context: ExecutionContext,
    ) -> Execution | None:
        """Like `run_again`, but for all these rows of parameters at once. None if the statement cannot do that.

        Args:
            prepared: returns this statement, prepared for one of the rows.
        """
        bulk = None if self.columns else self._insert_all()
        if bulk is None or bulk.is_optimistic:
            return None
        types = self._text_types if declared == self.signature[1] else None  # A NULL may have taken another type.
        if types is not None and are_texts(map(type, chain.from_iterable(rows))):
            converted = from_texts(types, rows)
        else:
            converted = []
            for row in with_pauses(rows):
                statement = prepared(row)
                if not statement.has_plan_of(self):
                    return None
                converted.append(statement._convert(row))
        context.engine = self._engine
        return bulk.insert(bulk.compute(converted, context))(context)

    def for_any_values(
        self, declared: tuple[str | None, ...], prepare: Callable[[Row], PreparedStatement]
    ) -> Callable[[Row], PreparedStatement]:
        """Finds the statement for any values of these declared types. It calls `prepare` only for new types."""
        known: dict[ValueTypes, PreparedStatement] = {}
        last = self

        def prepared_for(values: Row) -> PreparedStatement:
            nonlocal last
            if (types := python_types(values)) not in known:
                last = known[types] = last if last.accepts(values, declared) else prepare(values)
            return known[types]

        return prepared_for

    def has_plan_of(self, other: PreparedStatement) -> bool:
        """Whether the two differ only in how they convert their parameters."""
        return self._execute is other._execute

    def can_run_for_sessions(self) -> bool:
        """Whether `run_for_sessions` is possible. The first call compiles what it needs."""
        return not self.needs_literals and self._insert_all() is not None

    def run_for_sessions(
        self, runs: Iterable[tuple[PreparedStatement, Row, Numbers]], context: ExecutionContext
    ) -> Execution:
        """Like `run_for_all`, for statements that all have this plan. Each row takes its session's numbers."""
        bulk, numbers = self._insert_all() or unreachable("the statement runs for all"), context.numbers
        context.engine = self._engine
        rows: list[Row] = []
        checks = self.literal_checks(False)
        for prepared, parameters, context.numbers in with_pauses(runs):
            converted = prepared._convert(parameters)
            for check in checks:
                check(converted)
            rows += bulk.compute((converted,), context)
        context.numbers = numbers
        return bulk.insert(rows)(context)
