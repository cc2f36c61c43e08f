"""DEFERRABLE foreign keys, which can be violated until COMMIT or SET CONSTRAINTS ... IMMEDIATE.

Each statement checks its references at its end. If a referenced row is missing and the foreign key is deferred, the
values are noted here instead of raising an error. At COMMIT, each note is checked again: it is an error only if the
referenced row is still missing and a row still refers to it.

    BEGIN; INSERT INTO book (author) VALUES (7); INSERT INTO author VALUES (7); COMMIT;
           author 7 is missing: note 7                                          author 7 exists: no error

A rollback to a savepoint does not remove notes. At COMMIT, no row refers to their values any more.
"""

from __future__ import annotations

from mynode.base.pausing import pause_if_due
from mynode.base.sql_errors import ObjectInUseError, UndefinedObjectError, WrongObjectTypeError
from mynode.mvcc.transaction import Transaction
from mynode.relation.catalog import Catalog
from mynode.relation.names import RelationKey
from mynode.relation.references import Reference
from mynode.relation.rows import TableRows
from mynode.relation.schema import ForeignKey
from mynode.sql.execution.violations import nothing_referred_to
from mynode.values.types import Row


class Deferral:
    """The references that a transaction must still check, and the effects of its SET CONSTRAINTS.

    Invariant: the schema does not change while there are notes, so their names of tables and constraints stay valid.
    """

    __slots__ = ("_all", "_named", "_notes")

    def __init__(self) -> None:
        self._notes: dict[tuple[RelationKey, str], set[Row]] = {}
        self._all: bool | None = None
        self._named: dict[str, bool] = {}

    @property
    def has_notes(self) -> bool:
        """Whether references must still be checked."""
        return bool(self._notes)

    def is_deferred(self, foreign_key: ForeignKey) -> bool:
        """Whether the foreign key is checked only at COMMIT."""
        if not foreign_key.deferrable:
            return False
        usual = foreign_key.deferred if self._all is None else self._all
        return self._named.get(foreign_key.name, usual)

    def note(self, reference: Reference, values: Row) -> None:
        """Note that these referenced values have no row."""
        self._notes.setdefault((reference.child.table.key, reference.foreign_key.name), set()).add(values)

    def set(self, names: tuple[str, ...] | None, *, deferred: bool, catalog: Catalog) -> None:
        """SET CONSTRAINTS. If `names` is None, it applies to all. Raises `UndefinedObjectError` or
        `WrongObjectTypeError`.
        """
        if names is None:
            self._all, self._named = deferred, {}
            return
        for name in names:
            named = [key for table in catalog.tables.values() for key in table.foreign_keys if key.name == name]
            if not named and not any(name in table.constraint_names() for table in catalog.tables.values()):
                raise UndefinedObjectError(f'constraint "{name}" does not exist')
            if not any(key.deferrable for key in named):
                raise WrongObjectTypeError(f'constraint "{name}" is not deferrable')
            self._named[name] = deferred

    def check(self, transaction: Transaction, catalog: Catalog, *, at_end: bool) -> None:
        """Check the notes of immediate constraints, or all notes at the end of the transaction.

        Raises `ForeignKeyViolationError`.
        """
        for (table, name), noted in list(self._notes.items()):
            child = catalog.tables[table]
            foreign_key = next(key for key in child.foreign_keys if key.name == name)
            if not at_end and self.is_deferred(foreign_key):
                continue
            reference = Reference(foreign_key, TableRows(child), TableRows(catalog.tables[foreign_key.table]))
            for values in noted:
                pause_if_due()
                if not reference.has_parent(transaction, values) and any(reference.children(transaction, {values: 0})):
                    raise nothing_referred_to(reference, values)
            del self._notes[table, name]

    def refuse_schema_change(self) -> None:
        """Raises `ObjectInUseError` if there are notes."""
        if self._notes:
            raise ObjectInUseError(
                "cannot change the schema while a deferred constraint is not satisfied",
                hint="SET CONSTRAINTS ALL IMMEDIATE shows which one.",
            )
