"""Syntax trees for the actions of ALTER TYPE and ALTER DOMAIN that ALTER TABLE does not have."""

from __future__ import annotations

from mynode.base.frozen import Frozen


class AddLabel(Frozen):
    """`ADD VALUE [IF NOT EXISTS] label [BEFORE | AFTER neighbour]`."""

    label: str
    if_not_exists: bool
    neighbour: str | None
    is_before: bool


class RenameLabel(Frozen):
    """`RENAME VALUE old TO new`."""

    old: str
    new: str
