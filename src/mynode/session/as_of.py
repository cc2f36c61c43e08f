"""Views of past versions: for AS OF SYSTEM TIME, and for a transaction that has released its view."""

from __future__ import annotations

import re
from datetime import datetime
from typing import Final

from mynode.base.errors import SnapshotTooOldError
from mynode.base.ids import Version
from mynode.base.sql_errors import InvalidParameterValueError
from mynode.mvcc.history import HistoricView, historic_view, is_complete, oldest_version, version_at
from mynode.mvcc.slots import all_slots
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.session.effects import OpenView
from mynode.session.steps import Steps, open_view
from mynode.session.transaction_block import view_too_old
from mynode.sql.syntax import ast
from mynode.transactions.guards import Guard
from mynode.values.datetime_texts import parse_timestamptz

_INTERVAL: Final = re.compile(r"\s*-\s*([0-9]{1,12})\s*(ms|s|min|m|h|d)\s*")
_UNITS_MS: Final = {"ms": 1, "s": 1_000, "min": 60_000, "m": 60_000, "h": 3_600_000, "d": 86_400_000}


def view_as_of(view: ReadView, when: ast.IntegerLiteral | ast.StringLiteral, now: datetime) -> HistoricView:
    """The data as of `when`. `view` is the newest view.

    Raises:
        InvalidParameterValueError: `when` is in the future, or is not a time.
        SnapshotTooOldError: the history does not go back that far.
    """
    version = when.value if isinstance(when, ast.IntegerLiteral) else _version_at(view, when, now)
    if version > view.version:
        raise InvalidParameterValueError(
            f"version {version} is in the future: the newest is {view.version}", position=when.position
        )
    if (oldest := oldest_version(view)) > version:
        raise _too_old(f"version {version}", f"The oldest is version {oldest}.", when.position)
    return historic_view(view, version)


def imported_view(view: ReadView, version: Version, now: datetime) -> HistoricView:
    """The data of an exported snapshot. That of a replication slot does not expire before the slot moves."""
    if any(slot.created == version for slot in all_slots(view.tree)) and is_complete(view, version):
        return historic_view(view, version)
    return view_as_of(view, ast.IntegerLiteral(version, 0), now)


def view_again(transaction: Transaction) -> Steps[ReadView]:
    """A view for a transaction that has released its own. Raises `SnapshotTooOldError`.

    If nothing that the transaction has read has changed, this is the newest view, as if the transaction had only begun
    now. Otherwise the old version is reconstructed from the history.
    """
    version, reads = transaction.version, transaction.reads
    view = yield from open_view(OpenView(version))
    if transaction.records_searches and Guard(version, reads).holds(view):
        return view
    if not is_complete(view, version):
        raise view_too_old()
    return historic_view(view, version)


def _version_at(view: ReadView, when: ast.StringLiteral, now: datetime) -> Version:
    now_ms = int(1000 * now.timestamp())
    interval = _INTERVAL.fullmatch(when.value)
    if interval is not None:
        time_ms = max(0, now_ms - int(interval[1]) * _UNITS_MS[interval[2]])
    else:
        time_ms = int(1000 * parse_timestamptz(when.value).timestamp())
    if time_ms > now_ms:
        raise InvalidParameterValueError(f"{when.value} is in the future", position=when.position)
    version = version_at(view, time_ms)
    if version is None:
        raise _too_old(when.value, "No data from that time is kept.", when.position)
    return version


def _too_old(when: str, hint: str, position: int) -> SnapshotTooOldError:
    return SnapshotTooOldError(f"the data as of {when} is no longer kept", hint=hint, position=position)
