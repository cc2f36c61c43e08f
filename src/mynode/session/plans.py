"""Finds the plan of a statement that has run before, in a third of the time that `SqlEngine.prepare` takes.

The engine's caches answer for any catalog and any settings, so each look-up must work out what the text means. Here a
session's settings are one token (`SessionData.meaning`), and a plan remembers the versions of the data in which it was
found to be valid. Sessions with the same settings share their plans.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from msgspec import Struct

from mynode.base.caches import Cache
from mynode.base.frozen import Frozen
from mynode.base.limits import SHORT_QUERY_CHARS
from mynode.base.sql_errors import SqlError
from mynode.mvcc.keyspace import DatabaseId
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import CatalogVersion, changes_catalog
from mynode.session.api import Row, TypeNames
from mynode.sql.engine.engine import ParsedStatement, PreparedStatement, SqlEngine
from mynode.sql.syntax import ast
from mynode.sql.syntax.similar import General

CHANGES: Final = ast.Insert, ast.Update, ast.Delete, ast.Merge, ast.WithChanges, ast.Call
"""The statements that are meant to change rows."""


class Plan(Struct, eq=False):
    """A prepared query or change of rows, whose privileges have been checked.

    Attributes:
        catalog: the version of the catalog for which it was prepared.
        records: the keys of the definitions on which it relies; see `PreparedStatement.run_again`.
        valid: versions of the data in which it is known to be valid.
    """

    prepared: PreparedStatement
    database: DatabaseId
    catalog: CatalogVersion
    records: tuple[bytes, ...]
    valid: range = range(0)


class KnownPlans:
    """The plans of a node.

    Attributes:
        cache: by text and meaning.
        catalogs: for each database, the newest catalog for which a plan was prepared.
    """

    __slots__ = ("cache", "catalogs")

    def __init__(self) -> None:
        self.cache: Cache[tuple[str, object], Plan] = Cache(2)
        self.catalogs: dict[DatabaseId, CatalogVersion] = {}


class Bound(Frozen):
    """A plan that holds in its transaction, with the values of its parameters.

    Attributes:
        general: given if these include the literals of the text.
        records: for a known plan, `Plan.records`.
    """

    prepared: PreparedStatement
    parameters: Row
    general: General | None = None
    records: tuple[bytes, ...] | None = None

    def for_client(self, types: TypeNames) -> PreparedStatement:
        """The plan as one that takes only the client's parameters, which have these types."""
        if self.general is None:
            return self.prepared
        return self.prepared.completed_by(self.general, self.parameters, types)


class Plans:
    """Looks plans up in `known`, and adds new ones."""

    __slots__ = ("_catalogs", "_engine", "_known")

    def __init__(self, engine: SqlEngine, known: KnownPlans) -> None:
        self._engine = engine
        self._known, self._catalogs = known.cache, known.catalogs

    def find(
        self,
        sql: str,
        values: Row,
        types: TypeNames,
        meaning: object,
        transaction: Transaction,
        parsed: ParsedStatement | None = None,
    ) -> Bound | None:
        """The known plan for these parameters, if there is one that is valid in the transaction.

        This takes little time, even less if the text has been `parsed`, and raises nothing. It checks no literals.
        """
        general = None
        if (plan := self._known.get((sql, meaning))) is None:
            if len(sql) > SHORT_QUERY_CHARS:
                return None
            general = self._engine.general_of(sql) if parsed is None else parsed.general
            if general is None or len(values) != general.given:
                return None
            if (plan := self._known.get((general.text, meaning))) is None or not plan.prepared.suits(general):
                return None
            values, types = general.all_values(values), general.all_types(types)
        if plan.database != transaction.database or not plan.prepared.accepts(values, types):
            return None
        if (transaction.writes.values or transaction.rights is not None) and not _is_shared(transaction):
            return None
        if transaction.version not in plan.valid and not self._still_holds(plan, transaction):
            return None
        return Bound(plan.prepared, values, general, plan.records)

    def writes_by_key(self, parsed: ParsedStatement, meaning: object) -> bool:
        """Whether the statement's last plan did. The next one need not."""
        plan = self._known.get((parsed.text, meaning))
        if plan is None and parsed.general is not None:
            plan = self._known.get((parsed.general.text, meaning))
        return plan is not None and plan.prepared.writes_by_key

    def _still_holds(self, plan: Plan, transaction: Transaction) -> bool:
        if plan.catalog != self._engine.committed_catalog(transaction).version:
            return False
        if not plan.prepared.assumptions.still_hold(transaction):
            return False
        plan.valid = range(plan.catalog, max(plan.valid.stop, transaction.version + 1))
        return True

    def prepare(
        self, parsed: ParsedStatement, transaction: Transaction, values: Row, types: TypeNames, meaning: object
    ) -> PreparedStatement:
        """`SqlEngine.prepare`, after which `find` has the plan. With None as the meaning, nothing is kept."""
        engine = self._engine
        prepared = engine.prepare(parsed, transaction, values, types)
        is_plain = isinstance(parsed.ast, CHANGES) or (isinstance(parsed.ast, ast.Query) and parsed.ast.as_of is None)
        if meaning is None or not is_plain or not _is_shared(transaction) or len(parsed.text) > SHORT_QUERY_CHARS:
            return prepared
        if (general := parsed.general and engine.general_of(parsed.text)) is None:  # It may just have lost it.
            self._keep(parsed.text, meaning, prepared, transaction)
        elif len(values) == general.given:
            self._known.discard((parsed.text, meaning))
            if general.guessed_from == parsed.text:  # Its literals may never differ, and then this way is shorter.
                self._keep(parsed.text, meaning, prepared, transaction)
            with suppress(SqlError):  # The text has a plan of its own then.
                all_values, all_types = general.all_values(values), general.all_types(types)
                shared = engine.prepare(engine.parse(general.text), transaction, all_values, all_types)
                self._keep(general.text, meaning, shared, transaction)
        return prepared

    def _keep(self, sql: str, meaning: object, prepared: PreparedStatement, transaction: Transaction) -> None:
        known, database = self._known, transaction.database
        catalog = self._engine.catalog(transaction).version
        plan = Plan(prepared, database, catalog, prepared.records(database), range(catalog, transaction.version + 1))
        if plan.catalog > self._catalogs.get(database, 0):  # Plans can refer to their catalog, and so keep megabytes.
            self._catalogs[database] = plan.catalog
            known.remove(lambda _, each: each.database == database)
        known.put((sql, meaning), len(sql), plan)


def _is_shared(transaction: Transaction) -> bool:
    """Whether the transaction has the same catalog and rights as others on its view."""
    return transaction.rights is None and not changes_catalog(transaction)
