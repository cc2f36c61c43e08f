"""The error for a reference to a missing row, which several modules raise."""

from __future__ import annotations

from mynode.base.sql_errors import ForeignKeyViolationError
from mynode.relation.references import Reference
from mynode.values.types import Row


def nothing_referred_to(reference: Reference, values: Row) -> ForeignKeyViolationError:
    """The error for a row whose foreign key values match no parent row."""
    return ForeignKeyViolationError(
        f'insert or update on table "{reference.child.table.name}" violates foreign key constraint '
        f'"{reference.foreign_key.name}"',
        detail=f'Key {reference.shown_child(values)} is not present in table "{reference.parent.table.name}".',
        subject=reference.subject,
    )
