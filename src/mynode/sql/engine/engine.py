"""The path of a SQL statement through a node, from its text to its rows.

    "SELECT a FROM t WHERE b = $1"
      │
      │ parse       `syntax.parser`       names, operators and clauses: the syntax tree
      ▼
    ParsedStatement
      │
      │ bind        `bound`               what the names mean, the types of all expressions, and a first plan
      │ optimize    `optimizer`           a faster plan for the same rows
      │ lower       `physical`            the operators, on rows or on vectors
      │ build       `execution.build`     a Python function for the plan
      ▼
    PreparedStatement
      │
      │ run         `executor`            this function, with the values of the parameters, in a transaction
      ▼
    rows

Parsing and planning take longer than running a short statement, so the engine caches the results of both. A plan is
reused for other parameter values, and for texts that differ only in their literals (`syntax.similar`). It is replaced
if its part of the catalog changes (`binding.reliance`), or if one of its tables has new statistics or has become much
larger or smaller. For rare and for common values, a plan can have several variants (`variants`).

This module drives the steps and has the caches. The steps are in `syntax.parsed`, `planned` and `execution.prepared`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from typing import Final, TypeAlias

from msgspec.structs import replace as changed

from mynode.base.caches import Cache
from mynode.base.errors import InvariantViolation
from mynode.base.limits import SHORT_QUERY_CHARS
from mynode.base.pausing import pause_if_due, prolong_turn
from mynode.base.sql_errors import FeatureNotSupportedError, SqlError, WrongObjectTypeError
from mynode.mvcc.keyspace import CATALOG, FIRST_DATABASE, DatabaseId
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.relation.catalog import Catalog, CatalogVersion, changes_catalog
from mynode.relation.counters import NumberPool
from mynode.relation.keys import CATALOG_END
from mynode.relation.known_catalog import KnownCatalogs, are_too_many, lasting_plans
from mynode.relation.newer_rights import with_rights
from mynode.relation.roles import viewer
from mynode.relation.rows import TableRows
from mynode.sql.analysis.binding import signatures
from mynode.sql.analysis.binding.parameters import (
    ParameterTypes,
    Signature,
    ValueTypes,
    check_count,
    converter,
    known_value_types,
    type_names,
    types_by_number,
    types_by_value,
)
from mynode.sql.analysis.binding.reliance import Reliance
from mynode.sql.catalog.names import use_types
from mynode.sql.catalog.objects import CatalogObjects
from mynode.sql.catalog.session_context import SessionContext, session_context
from mynode.sql.catalog.usable_path import use_usable_path
from mynode.sql.engine import index_expressions
from mynode.sql.engine.planned import plan_statement
from mynode.sql.engine.services import Services
from mynode.sql.execution.prepared import Planned
from mynode.sql.execution.prepared import PreparedStatement as PreparedStatement
from mynode.sql.execution.single_flight import SingleFlight
from mynode.sql.plan.rewriting import Rule
from mynode.sql.runtime.context import ExecutionContext as ExecutionContext
from mynode.sql.runtime.counts import new_tallies
from mynode.sql.runtime.deferral import Deferral as Deferral
from mynode.sql.runtime.result import ColumnInfo, Notice
from mynode.sql.syntax import ast
from mynode.sql.syntax.known_shapes import KnownShapes
from mynode.sql.syntax.parsed import TREE_BYTES_PER_CHAR
from mynode.sql.syntax.parsed import ParsedStatement as ParsedStatement
from mynode.sql.syntax.parsed import parsed_from as parsed_from
from mynode.sql.syntax.parser import parse
from mynode.sql.syntax.parser.frequent import parse_frequent
from mynode.sql.syntax.similar import General
from mynode.values.types import LOOSE_TEXTS, TEXT, UNKNOWN, VARCHAR, Row, SqlType, python_types
lazy from mynode.sql.execution import deferred_checks, prepared_calls

DeclaredTypes: TypeAlias = dict[int, SqlType]
"""The parameter types known before planning, by parameter number."""
Description: TypeAlias = tuple[tuple[SqlType, ...], tuple[ColumnInfo, ...]]
"""The types of a statement's parameters, and its columns."""
_Meaning: TypeAlias = tuple[str, SessionContext, DatabaseId, int, object]
"""The text, and everything else on which its plan depends, except the types of its parameters."""
_PlannedKey: TypeAlias = tuple[_Meaning, tuple[tuple[int, SqlType], ...]]
_PreparedKey: TypeAlias = tuple[_Meaning, Signature]
_LastSignature: TypeAlias = "tuple[Signature, signatures.Leeway | None]"

_FORGOTTEN_AT_ONCE: Final = 16
"""Searching all plans for those of old catalogs takes half a millisecond for each thousand."""


class SqlEngine(Services):
    """Parses and plans statements, and caches the results. One instance per node.

    Not thread-safe, but other calls may run while one is paused (`base.pausing`).

    Args:
        counts_rows: whether the optimizer counts the rows of tables that have no statistics.
        without_rule: a rule of the optimizer to leave out, for tests.

    Attributes:
        numbers: the numbers that the node has reserved for identity columns.
        planning: the plans that are being made, also for routines.
    """

    def __init__(self, *, counts_rows: bool = True, without_rule: Rule | None = None) -> None:
        index_expressions.install()
        self._counts_rows = counts_rows
        self._without_rule = without_rule
        self._parsed: Cache[str, ParsedStatement] = Cache(TREE_BYTES_PER_CHAR)
        self._prepared: Cache[_PreparedKey, PreparedStatement] = Cache(4)
        self._planned: Cache[_PlannedKey, Planned] = Cache()
        self._shapes = KnownShapes()
        self._signatures: Cache[_Meaning, _LastSignature] = Cache()
        """The last one for which a statement was prepared. Its leeway is found when another one comes."""
        self.planning = SingleFlight()
        self._catalogs: dict[DatabaseId, KnownCatalogs] = {}
        self._forgotten: set[tuple[int, CatalogVersion]] = set()
        self.numbers = NumberPool()
        self.tallies = new_tallies()

    # --- the steps ----------------------------------------------------------------------------------------------------

    def parse(self, text: str) -> ParsedStatement:
        """Parse one statement. Raises `SqlSyntaxError` with its position, or an error if a limit is exceeded."""
        parsed = self._parsed.get(text) or self._like_known(text)
        if parsed is None:
            if (tree := parse_frequent(text, lambda general: self.parse(general).ast)) is not None:
                return parsed_from(text, tree)
            if (parsed := self._parse_as_general(text, self._shapes.widen(text))) is None:
                exact = _parse(text)
                parsed = self._parse_as_general(text, self._shapes.add(text, exact.ast)) or exact
            self._parsed.put(text, len(text), parsed)
        return parsed

    def recall(self, text: str) -> ParsedStatement | None:
        """What `parse` would return, if that takes little time: the text, or one with other literals, is known."""
        return self._parsed.get(text) or (self._like_known(text) if len(text) <= SHORT_QUERY_CHARS else None)

    def _like_known(self, text: str) -> ParsedStatement | None:
        if (fitting := self._shapes.general_of(text)) and (statement := self._parsed.get(fitting.text)):
            return changed(statement, text=text, general=fitting)  # Keeping each such text would displace others.
        return None

    def general_of(self, text: str) -> General | None:
        """The general statement with which this text runs, if it has one. This keeps nothing about the text."""
        parsed = self._parsed.get(text)
        return self._shapes.general_of(text) if parsed is None else parsed.general

    def _parse_as_general(self, text: str, general: General | None) -> ParsedStatement | None:
        """Parse the text with its literals as parameters. None if it has no such general form."""
        if general is None:
            return None
        pause_if_due()
        try:
            statement = self.parse(general.text)
        except SqlError:
            self._shapes.narrow(text)
            return None
        return changed(statement, text=text, general=general)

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
        prepared = self._prepare_for(self.parse_exactly(parsed), catalog, source, own)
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

        loose = {number: LOOSE_TEXTS[name] for number, name in enumerate(declared, 1) if name in LOOSE_TEXTS}

        def plan_with(types: DeclaredTypes) -> Planned:
            planned = self._plan(parsed, catalog, {**types, **declared_types}, source)
            inferred = enumerate(planned.parameter_types, 1)
            if others := {
                at: loose[at] for at, type_ in inferred if at in loose and type_ not in (TEXT, VARCHAR, UNKNOWN)
            }:
                with suppress(SqlError):  # PostgreSQL would refuse the statement.
                    return self._plan(parsed, catalog, {**types, **others, **declared_types}, source)
            return planned

        with _errors_depend_on_catalog(source):
            planned = _plan_for_values(value_types, plan_with)
            check_count(len(planned.parameter_types), len(value_types))
            convert = converter(planned.parameter_types, value_types)
        prepared = PreparedStatement(planned, convert, signature, self)
        if parsed.past is None:
            self._prepared.put((_meaning_of(parsed, catalog), signature), len(parsed.text), prepared)
        return prepared

    def _prepare_as_general(
        self, general: General, source: ReadView | Transaction, parameters: Row, declared: tuple[str | None, ...]
    ) -> PreparedStatement | None:
        """Prepare the general statement with these literals.

        None if the exact text needs its own plan, either for its literals (`suits`) or to report its error.
        """
        if len(parameters) != general.given:
            return None
        try:
            values, types = general.all_values(parameters), general.all_types(declared)
            prepared = self.prepare(self.parse(general.text), source, values, types)
            pause_if_due()
            if not prepared.suits(general):
                return None
            return prepared.completed_by(general, values, declared, checks_all=True)
        except SqlError:
            return None

    def parse_exactly(self, parsed: ParsedStatement) -> ParsedStatement:
        """The statement parsed with its own literals, instead of in its general form."""
        if parsed.general is None:
            return parsed
        exact = _parse(parsed.text)
        self._parsed.put(parsed.text, len(parsed.text), exact)
        return exact

    def _plan(
        self, parsed: ParsedStatement, catalog: Catalog, declared: DeclaredTypes, source: ReadView | Transaction
    ) -> Planned:
        meaning = _meaning_of(parsed, catalog)
        key = meaning, tuple(declared.items())

        def find() -> Planned | None:
            found = self._planned.get(key)
            if found is None and declared:
                # Many drivers have a statement described, and then declare the types that they were told.
                described = self._planned.get((meaning, ()))
                if described is not None and declared.items() <= set(enumerate(described.parameter_types, 1)):
                    found = described
            return found if found is not None and _is_valid(found, catalog, source) else None

        def make() -> Planned:
            prolong_turn()
            types = ParameterTypes(declared)
            made = plan_statement(parsed, catalog, types, source, self._without_rule, counts_rows=self._counts_rows)
            if parsed.past is None:
                self._planned.put(key, len(parsed.text), made)
            return made

        planned = find() or self.planning.get(key, find, make)
        planned.needs.check(catalog)
        return planned

    def plan_nested(
        self, parsed: ParsedStatement, parameters: ParameterTypes, context: ExecutionContext
    ) -> PreparedStatement:
        """Plan a statement inside another one. Its parameters have their types already. Raises an `SqlError`."""
        if isinstance(parsed.ast, (ast.Query, ast.FromPast)) and parsed.ast.as_of is not None:
            raise FeatureNotSupportedError("reading the past is not supported in a routine")
        source = context.transaction
        with _errors_depend_on_catalog(source):
            planned = plan_statement(parsed, self.catalog(source), parameters, source)
        return PreparedStatement(planned, converter((), ()), ((), ()), self)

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
        parsed = self.parse_exactly(parsed)
        with _errors_depend_on_catalog(source):
            catalog = self.catalog(source)
            planned = self._plan(parsed, catalog, types_by_number(declared, catalog), source)
        return planned.parameter_types, planned.columns

    def check_prepared(self, parsed: ParsedStatement, source: ReadView | Transaction) -> Description:
        """Describe the statement of a PREPARE. Raises an `SqlError` if it is invalid."""
        prepare = _prepare_of(parsed)
        statement = parsed_from(parsed.text, prepare.statement)
        use_types(self.catalog(source))
        with _errors_depend_on_catalog(source):
            declared = prepared_calls.declared_types(prepare)
            planned = self._plan(statement, self.catalog(source), declared, source)
        unused = (declared[number] for number in range(len(planned.parameter_types) + 1, len(declared) + 1))
        return (*planned.parameter_types, *unused), planned.columns

    def called(self, prepare: ParsedStatement, call: ast.Execute, text: str) -> ParsedStatement:
        """The statement with the prepared one in place of the EXECUTE that has this text.

        Raises an `SqlError` if CREATE TABLE AS cannot use the prepared statement.
        """
        prepared = _prepare_of(prepare)
        if call.creation is None and call.explained is None:
            return self.parse(prepared.text)
        tree = prepared.statement if call.creation is None else _filled_by(prepared.statement, call.creation)
        whole = tree if call.explained is None else ast.Explain(tree, call.explained, call.position)
        return parsed_from(f"{text};\n{prepare.text}", whole)  # Both texts together are the key of its plan.

    def declared_by(self, prepare: ParsedStatement, source: ReadView | Transaction) -> tuple[str, ...]:
        """The types that this PREPARE declares, as a client would name them. A NULL or an empty array needs them."""
        use_types(self.catalog(source))
        return type_names(prepared_calls.declared_types(_prepare_of(prepare)).values())

    def arguments(
        self, prepare: ParsedStatement, call: ast.Execute, context: ExecutionContext
    ) -> tuple[Row, tuple[str, ...]]:
        """The values that this EXECUTE gives to the parameters, and their declared types. Raises an `SqlError`."""
        tree, source = _prepare_of(prepare), context.transaction
        use_types(self.catalog(source))
        declared = prepared_calls.declared_types(tree)
        statement = self.parse_exactly(self.parse(tree.text))
        try:
            with _errors_depend_on_catalog(source):
                used = self._plan(statement, self.catalog(source), declared, source).parameter_types
        except SqlError as error:
            error.position = None  # It is a position in the text of PREPARE, not of EXECUTE.
            raise
        unused = (declared[number] for number in range(len(used) + 1, len(declared) + 1))
        context.engine = self
        compute = prepared_calls.called_with(
            call,
            [*(declared.get(at, each) for at, each in enumerate(used, 1)), *unused],
            python_types(context.parameters),
        )
        return compute(context)[: len(used)], type_names(declared.values())[: len(used)]

    def check_deferred(self, context: ExecutionContext, deferral: Deferral) -> tuple[Notice, ...]:
        """`deferred_checks.settle` at the end of a transaction."""
        context.engine, context.tallies = self, self.tallies[context.transaction.database]
        use_types(context.unrecorded_catalog())
        return deferred_checks.settle(deferral, context, at_end=True)

    # --- the catalog --------------------------------------------------------------------------------------------------

    def catalog(self, source: ReadView | Transaction) -> Catalog:
        """The catalog as `source` sees it."""
        own = committed = self.committed_catalog(source)
        if not isinstance(source, Transaction):
            return own
        if changes_catalog(source):
            own = self._catalogs[source.database].changed_by(source, committed)
        return own if source.rights is None else with_rights(own, committed, source.rights)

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
            if isinstance(each, (CatalogObjects, Cache, TableRows)):  # Cycles would wait for a full collection.
                del old.derived[key]
        gone = self._forgotten
        gone.add((old.basis, old.version))
        if len(gone) < _FORGOTTEN_AT_ONCE:
            return
        kept: dict[int, list[Catalog]] = {}
        for catalog in (each for known in self._catalogs.values() for each in known.all()):
            kept.setdefault(catalog.basis, []).append(catalog)

        def is_dead(basis: int, made: object) -> bool:
            reliance: Reliance | None = getattr(made, "reliance", None)
            if reliance is None:  # It is only a parsed text.
                return False
            if basis not in kept:
                return True
            if reliance.schemas:  # After its session has ended, nothing would replace it.
                return not any(map(reliance.holds_in, kept[basis]))
            return not reliance.lasts and (basis, reliance.version) in gone

        self._planned.remove(lambda key, made: is_dead(key[0][3], made))
        self._prepared.remove(lambda key, made: is_dead(key[0][3], made))
        if old.basis in kept:
            lasting_plans(kept[old.basis][-1]).remove(lambda _, made: is_dead(old.basis, made))
        gone.clear()


def _parse(text: str) -> ParsedStatement:
    return parsed_from(text, parse(text))


def _plan_for_values(value_types: ValueTypes, plan_with: Callable[[DeclaredTypes], Planned]) -> Planned:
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


def _meaning_of(parsed: ParsedStatement, catalog: Catalog) -> _Meaning:
    use_usable_path(catalog)
    return parsed.text, session_context(), catalog.database, catalog.basis, catalog.has_row_security and viewer()


def _is_valid(made: Planned | PreparedStatement, catalog: Catalog, source: ReadView | Transaction) -> bool:
    return made.reliance.holds_in(catalog) and made.assumptions.still_hold(source)


def _filled_by(prepared: ast.DataStatement, creation: ast.CreateTableAs) -> ast.CreateTableAs:
    last = prepared.statement if isinstance(prepared, ast.WithChanges) else prepared
    if not (isinstance(last, ast.Query) and isinstance(prepared, (ast.Query, ast.WithChanges))):
        raise WrongObjectTypeError("prepared statement is not a SELECT")
    return changed(creation, query=prepared)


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
