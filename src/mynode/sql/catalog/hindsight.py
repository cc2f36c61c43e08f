"""The past shows nothing that the present hides: a role reads it only if it could then and can now, at every step.

`privileges` asks both catalogs for each privilege. That is not enough where a step itself has changed:

| since then                              | the past can be read by                                                   |
|-----------------------------------------|---------------------------------------------------------------------------|
| an object or a column was dropped       | its last owner                                                            |
| a generated column was redefined        | its table's owner                                                         |
| an object has moved to another schema   | those who may use that schema too                                         |
| a partition has left its table          | those who may read all of the partition today                             |
| a view or a routine was redefined       | its owner; by others only in a query that borrows no rights               |

A query *borrows* rights if it uses another role's view or SECURITY DEFINER routine. Any old definition may then be the
one that has since learned to mask a value, at whatever depth. So the table is about the role that has sent the query,
the *asker*, and not about the owners whose rights it borrows. Only schemas are the concern of these.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from functools import cached_property
from operator import attrgetter
from typing import Final

from mynode.base.ids import Version
from mynode.base.sql_errors import InsufficientPrivilegeError
from mynode.relation.acl import ANY_COLUMN
from mynode.relation.catalog import Catalog
from mynode.relation.fates import Fates, Object, counterpart
from mynode.relation.roles import DEFINER, OWNERSHIP, USAGE, Role, identity
from mynode.relation.routines import Routine
from mynode.relation.schema import Sequence, Table, UserType, View
from mynode.sql.catalog.privileges import (
    Need,
    access_of,
    current_role,
    has_privilege,
    kind_of,
    reads_all,
    role_today,
)

_Step = Table | View | Sequence | Routine
_OF_VIEW: Final = attrgetter("query", "options", "owner")
_OF_ROUTINE: Final = attrgetter("code", "parameters", "settings", "is_strict", "is_definer", "aggregation", "function")


class Hindsight:
    """The rights of the current role in one query of the past. It implements `Catalog.hindsight`.

    Args:
        then, version: the catalog of the past, and the version that the query reads.
        today: a newest catalog, of any database.

    Attributes:
        catalog: `then`, with its `present` and this object.
    """

    def __init__(self, then: Catalog, version: Version, today: Catalog, fates: Fates) -> None:
        self._version, self._fates, self._who = version, fates, identity()
        self._present = fates.last
        if fates.is_dropped:
            self._present = replace(
                fates.last, roles=today.roles, tables={}, views={}, sequences={}, routines={}, derived={}
            )
        self.catalog = replace(
            then, has_row_security=True, present=self._present, is_past=True, hindsight=self, derived={}
        )
        self._borrows = False
        self._redefined: _Step | None = None

    @cached_property
    def _asker(self) -> Role:
        return current_role(self.catalog, self._who)

    def last[T: Object](self, on: T) -> T:
        """The object as it is today, or as it was when it was dropped."""
        return self._last(on)[0]

    def _last[T: Object](self, on: T) -> tuple[T, Catalog]:
        if counterpart(on, self.catalog) is None:  # It stands for a system table.
            return on, self.catalog
        catalog = self._fates.last_with(on, self._version)
        last = counterpart(on, catalog) or on
        if isinstance(last, Sequence):
            return replace(last, owner=access_of(last, catalog).owner, belongs_to=None), catalog
        return last, catalog

    # --- the steps of a query -----------------------------------------------------------------------------------------

    def check(self, need: Need, reader: Role) -> None:
        """The query takes a step for which the reader has the privilege. Raises `InsufficientPrivilegeError`."""
        on = need.object
        if not isinstance(on, _Step) or self._asker.is_superuser:
            return
        if (why := self.obstacle(on, reader, need.column)) is not None:
            raise _denied(on, why)
        last = self.last(on)
        if isinstance(on, Table):
            for leaf in self._leaves(on) if on.partitioning is not None else ():
                if not self._is_reached(leaf, on):
                    raise _denied(on, f'Its partition "{leaf.name}" was detached or dropped since.')
        elif not isinstance(on, Sequence):
            self._borrows |= _lends(on) and not self._owns(on)
            if _is_redefined(on, last) and not (self._owns(last) and (self._owns(on) or not _lends(on))):
                self._redefined = on
        if need.reader is None and self._has_other_meaning(on, last, need.column):
            self._redefined = on
        if self._borrows and self._redefined is not None:
            raise _denied(self._redefined, "It has changed since, and the query reads with another role's rights.")

    def obstacle(self, on: _Step, reader: Role, column: int | None = None) -> str | None:
        """Why the object, or one `Need.column`, is out of reach today; None if it is not."""
        last, catalog = self._last(on)
        if counterpart(on, self._present) is None and not self._owns(last):
            return "It was dropped since, so only its last owner can use it."
        if isinstance(on, Table) and isinstance(last, Table) and _has_lost(on, last, column) and not self._owns(last):
            return "A column was dropped or redefined since, which only the table's owner can read."
        old, new = self.catalog.schemas.get(on.schema), catalog.schemas.get(last.schema)
        if old is not None and new is not None and old.id != new.id:
            schema = counterpart(new, self._fates.last_with(new, max(catalog.version, self._version))) or new
            if not has_privilege(self._present, role_today(reader, self._present), schema, USAGE):
                return "It has moved to a schema on which the role has no USAGE."
        return None

    def _owns(self, on: Object) -> bool:
        return has_privilege(self._present, role_today(self._asker, self._present), on, OWNERSHIP)

    def _has_other_meaning(self, on: _Step, last: _Step, column: int | None) -> bool:
        """Whether the name by which the text of a routine finds the object may lead elsewhere today."""
        is_in_definer = identity().login_id == DEFINER
        if not (is_in_definer or isinstance(on, Routine)):
            return False
        before, after = _namesakes(on, self.catalog), _namesakes(on, self._present)
        if not is_in_definer:
            bodies = (each.body.lower() for each in self.catalog.routines.values())
            return not after <= before or (before != after and any(on.name.lower() in each for each in bodies))
        if isinstance(on, (Table, View)) and isinstance(last, (Table, View)) and column != ANY_COLUMN:
            old, new = _column_names(on), _column_names(last)
            if any(name != new.get(slot) for slot, name in old.items() if column in (None, slot)):
                return True
        return before != after

    # --- partitions ---------------------------------------------------------------------------------------------------

    def _leaves(self, table: Table) -> Iterator[Table]:
        tables = self.catalog.tables.values()
        return (each for each in tables if each.partitioning is None and _is_below(each, table, self.catalog))

    def _is_reached(self, leaf: Table, through: Table) -> bool:
        """Whether the leaf is still a part of that table, or the asker can read all of it in another way."""
        catalog = self._last(through)[1]
        if (found := counterpart(leaf, catalog)) is not None and _is_below(found, through, catalog):
            return True
        present = self._present
        if (today := counterpart(leaf, present)) is None:
            return self.obstacle(leaf, self._asker) is None
        role = role_today(self._asker, present)
        is_whole = not _has_lost(leaf, today, None) or self._owns(today)
        return is_whole and any(_is_open(present, role, each) for each in _with_parents(today, present))

    def shows(self, table: Table) -> bool:
        """Whether the asker can read all rows and columns of a table, if only as a part of another."""
        asker = self._asker
        return asker.is_superuser or any(
            _is_open(self.catalog, asker, each) and self.obstacle(each, asker) is None and self._is_reached(table, each)
            for each in _with_parents(table, self.catalog)
        )


def _denied(on: Object | UserType, why: str) -> InsufficientPrivilegeError:
    return InsufficientPrivilegeError(f"permission denied for the past of {kind_of(on)} {on.name}", detail=why)


def _lends(on: View | Routine) -> bool:
    return not on.is_invoker if isinstance(on, View) else on.is_definer


def _is_redefined(old: View | Routine, new: _Step) -> bool:
    if isinstance(old, View):
        return bool(_OF_VIEW(old) != _OF_VIEW(new))
    return _OF_ROUTINE(old) != _OF_ROUTINE(new) or (old.is_definer and old.owner != new.owner)


def _has_lost(old: Table, new: Table, column: int | None) -> bool:
    """Whether this column, or with None any column, is gone or is generated by another expression."""
    now = {each.slot: each.generated for each in new.columns}
    lost = {each.slot for each in old.columns if each.slot not in now or now[each.slot] not in (None, each.generated)}
    return bool(lost) if column is None else column in lost


def _column_names(of: Table | View) -> dict[int, str]:
    return dict(zip(of.row_type.slots, [each.name for each in of.columns], strict=True))


def _namesakes(of: _Step, catalog: Catalog) -> set[tuple[str, int]]:
    """The schemas and oids of the routines or relations with the object's name."""
    if isinstance(of, Routine):
        return {(schema, each.oid) for schema in catalog.schemas for each in catalog.overloads(schema, of.name)}
    return {(each.schema, each.oid) for each in catalog.relations() if each.name == of.name}


def _with_parents(table: Table, catalog: Catalog) -> Iterator[Table]:
    yield table
    if table.partition is not None:
        yield from _with_parents(catalog.tables[table.partition.parent], catalog)


def _is_below(table: Table, top: Table, catalog: Catalog) -> bool:
    return any(each.oid == top.oid for each in _with_parents(table, catalog))


def _is_open(catalog: Catalog, role: Role, table: Table) -> bool:
    return has_privilege(catalog, role, catalog.schemas[table.schema], USAGE) and reads_all(catalog, role, table)
