"""DEFERRABLE constraints, which can be violated until COMMIT or SET CONSTRAINTS ... IMMEDIATE.

Each statement checks its references at its end. If a referenced row is missing and the foreign key is deferred, the
values are noted here instead of raising an error. At COMMIT, each note is checked again: it is an error only if the
referenced row is still missing and a row still refers to it.

    BEGIN; INSERT INTO book (author) VALUES (7); INSERT INTO author VALUES (7); COMMIT;
           author 7 is missing: note 7                                          author 7 exists: no error

A UNIQUE constraint works the same way: values that several rows have at the end of a statement are noted.

A plain COPY runs as many INSERTs, but its rows may refer to later ones. So it runs between `SET CONSTRAINTS FOR COPY
DEFERRED` and `… IMMEDIATE`, which defer the references from a table to itself, even if they are not DEFERRABLE.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime
from typing import NamedTuple

from msgspec import Struct, structs

from mynode.base.frozen import Frozen
from mynode.base.pausing import with_pauses
from mynode.mvcc.transaction import Transaction
from mynode.relation.counter_records import SequenceState
from mynode.relation.names import RelationKey
from mynode.relation.routines import Trigger
from mynode.relation.schema import ForeignKey, Index, Sequence, Table
from mynode.values.types import Row
lazy from mynode.sql.runtime.context import ExecutionContext
lazy from mynode.sql.runtime.spool import Spool


class PendingTrigger(NamedTuple):
    """A constraint trigger, its table, and the function that fires it for one row."""

    trigger: Trigger
    table: RelationKey
    fire: Callable[[ExecutionContext], object]


class Restart(NamedTuple):
    """A sequence before ALTER SEQUENCE has restarted it, and its state then; see `session.restarts`."""

    sequence: Sequence
    state: SequenceState


class Deferral(Struct, eq=False):
    """The values that a transaction must still check, and the effects of its SET CONSTRAINTS.

    Attributes:
        notes: the values that violate each constraint, by its table and itself.
        is_copying, gathered: whether a COPY runs, and its rows that wait for its end; see `session.copying`.
        copy_began: when the last COPY began.
        of_copy: like `ExecutionContext.kept`, for what all statements of that COPY share.
        descriptors: the transaction's open large objects. They are here because they, too, must be restored for a
            savepoint and for a statement that runs again. The mapping is replaced, never changed.
        restarts: those of sequences that others can use.

    Invariant: a table does not change while it has notes or waiting triggers, so their names and rows stay valid.
    """

    notes: dict[tuple[RelationKey, ForeignKey | Index], set[Row]] = {}
    is_copying: bool = False
    copy_began: datetime | None = None
    of_copy: dict[object, object] = {}
    gathered: Gathered | None = None
    descriptors: Mapping[int, Descriptor] = {}
    restarts: tuple[Restart, ...] = ()
    _all: bool | None = None
    _named: dict[str, bool] = {}
    _triggers: list[PendingTrigger] = []
    _pending: int = 0
    """How many of `_triggers` count. Snapshots share the list, and each knows its own length."""

    @property
    def has_notes(self) -> bool:
        """Whether values must still be checked."""
        return bool(self.notes or self._pending)

    def snapshot(self) -> Deferral:
        """The state for a savepoint. A rollback brings back violations, so it must bring back their notes.

        The sets of values are shared. They only grow, and an additional note does no harm.
        """
        return structs.replace(self, notes=self.notes.copy(), _named=self._named.copy())

    def restore(self, other: Deferral) -> None:
        """Go back to the state of a snapshot."""
        self.notes, self._all, self._named = dict(other.notes), other._all, dict(other._named)
        self._triggers, self._pending, self.of_copy = other._triggers, other._pending, other.of_copy
        self.is_copying, self.gathered, self.descriptors = other.is_copying, other.gathered, other.descriptors
        self.restarts = other.restarts

    @contextmanager
    def keeping_descriptors(self) -> Iterator[None]:
        """A block that rolls back to a savepoint. It closes later descriptors, but moves and reopens no others."""
        present = self.descriptors
        yield
        self.descriptors = {
            number: present[number]
            for number, each in self.descriptors.items()
            if number in present and (present[number].oid, present[number].snapshot) == (each.oid, each.snapshot)
        }

    def postpone(self, pending: PendingTrigger) -> None:
        """Fire a deferred trigger when the constraints are checked."""
        del self._triggers[self._pending :]
        self._triggers.append(pending)
        self._pending += 1

    def is_deferred(self, constraint: ForeignKey | Index | Trigger) -> bool:
        """Whether the constraint is checked only at COMMIT."""
        if not constraint.deferrable:
            return False
        usual = constraint.deferred if self._all is None else self._all
        return self._named.get(constraint.name, usual)

    def note(self, table: Table, constraint: ForeignKey | Index, values: Row) -> None:
        """Note that rows with these values violate the constraint."""
        self.notes.setdefault((table.key, constraint), set()).add(values)

    def set_all(self, *, deferred: bool) -> None:
        """SET CONSTRAINTS ALL."""
        self._all, self._named = deferred, {}

    def set_named(self, names: Iterable[str], *, deferred: bool) -> None:
        """SET CONSTRAINTS for those with these names."""
        self._named |= dict.fromkeys(names, deferred)

    def waiting(self) -> list[PendingTrigger]:
        """The triggers that wait, in their order."""
        return self._triggers[: self._pending]

    def take_due(self, *, at_end: bool) -> list[PendingTrigger]:
        """Remove and return the triggers that must fire now: those that are immediate, or at the end all."""
        due: list[PendingTrigger] = []
        later: list[PendingTrigger] = []
        for pending in with_pauses(self.waiting()):
            (due if at_end or not self.is_deferred(pending.trigger) else later).append(pending)
        if due:
            self._triggers, self._pending = later, len(later)
        return due


class Gathered(Frozen):
    """The INSERT of a COPY, the declared types of its parameters, and all their rows so far."""

    sql: str
    types: tuple[str | None, ...]
    rows: Spool[Row]


class Descriptor(Frozen):
    """An open object.

    Attributes:
        snapshot: what it reads if it was opened only for reading: the data at that moment. So the pieces fit together,
            even at READ COMMITTED.
    """

    number: int
    oid: int
    snapshot: Transaction | None
    offset: int = 0
