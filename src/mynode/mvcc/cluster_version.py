"""The cluster version: the format (`base.versions`) that the cluster writes, as a replicated record.

| the state has                         | version           | origin               | the cluster is          |
|---------------------------------------|-------------------|----------------------|-------------------------|
| the record: msgpack [version, origin] | the one stored    | the one stored       |                         |
| a catalog without the record          | `PREVIOUS_FORMAT` | `UNVERSIONED_FORMAT` | from before 0.4.0       |
| only an identity                      | `PREVIOUS_FORMAT` | 5                    | from 0.5.0, and empty   |
| none of these                         | `FORMAT`          | `FORMAT`             | new; see `is_founded`   |

`origin` is the version with which the cluster began. A stored version below `PREVIOUS_FORMAT` counts as that, because
no older node can be a peer. While the version is below `FORMAT`, an upgrade is on trial (`mvcc.trial`): nodes write
only what the last release reads. Code that needs `FORMAT` asks `has_newest_format` and otherwise does what the last
release did, or calls `require_newest_format` with a `Feature`.

Invariants: the version never falls, and only the end of a trial raises it to `FORMAT`. The record lies in the catalog's
keyspace, so catalogs and plans are made anew when it changes.
"""

from __future__ import annotations

from collections.abc import Collection
from enum import Enum
from typing import Final, NamedTuple

import msgpack

from mynode.base.ids import NodeId
from mynode.base.sql_errors import PrerequisiteStateError
from mynode.base.versions import FORMAT, OLDER_MEMBERS, PREVIOUS_FORMAT, UNVERSIONED_FORMAT
from mynode.mvcc.keyspace import CATALOG, IDENTITY, ROWS
from mynode.mvcc.transaction import Transaction
from mynode.mvcc.view import ReadView
from mynode.mvcc.writeset import WriteSet

KEY: Final = CATALOG + b"v"
_FOUNDED_WITHOUT_RECORD: Final = 5
"""The format of the release that drew a new cluster's identity without writing the record."""


class Feature(Enum):
    """What needs `FORMAT`, and so waits for the end of a trial. `mynode status` lists the values.

    A value is a noun phrase. Until then, a use either fails or does what the last release did.
    """

    ENCRYPTED_BACKUP_FILES = "the encryption of backup files"
    INCLUDE_OF_PRIMARY_KEYS = "the INCLUDE of primary keys"


class VersionRecord(NamedTuple):
    """The record at `KEY`."""

    version: int
    origin: int

    def encoded(self) -> bytes:
        """The value of `KEY`."""
        value: bytes = msgpack.packb(self)
        return value


def has_newest_format(view: ReadView) -> bool:
    """Whether work on this view may use `FORMAT`. It takes one look-up in the tree, and a true answer stays true.

    A node that has not applied the first entries of its cluster takes that for new. So pass the view of a statement or
    of an entry, or ask `is_founded` too.
    """
    return cluster_version(view) >= FORMAT


def is_newest(stored: bytes | None) -> bool:
    """Whether this value of `KEY` says `FORMAT`."""
    return stored is not None and VersionRecord(*msgpack.unpackb(stored)).version >= FORMAT


def require_newest_format(view: ReadView, feature: Feature) -> None:
    """Raise `PrerequisiteStateError` unless `has_newest_format`."""
    if not has_newest_format(view):
        raise PrerequisiteStateError(
            f"cannot use {feature.value} until the upgrade's trial has ended",
            hint="Run `mynode upgrade finish` to end it now. After that, no node can go back to the last release.",
        )


def version_record(view: ReadView) -> VersionRecord:
    """The record as the table above gives it."""
    if (stored := view.get(KEY)) is not None:
        version, origin = msgpack.unpackb(stored)
        return VersionRecord(max(version, PREVIOUS_FORMAT), origin)
    if not _is_empty(view):
        return VersionRecord(PREVIOUS_FORMAT, UNVERSIONED_FORMAT)
    if view.get(IDENTITY) is not None or OLDER_MEMBERS.get()(()):
        return VersionRecord(PREVIOUS_FORMAT, _FOUNDED_WITHOUT_RECORD)
    return VersionRecord(FORMAT, FORMAT)


def _is_empty(view: ReadView) -> bool:
    """Whether the catalog has never changed."""
    return not view.newest_exceeds(CATALOG, ROWS, 0)


def is_founded(view: ReadView) -> bool:
    """Whether the state shows the cluster's version. If not, the cluster is new, or this node is at its beginning."""
    return view.get(IDENTITY) is not None or not _is_empty(view)


def cluster_version(view: ReadView) -> int:
    """The format that a transaction on this view writes."""
    return version_record(view).version


def cluster_origin(view: ReadView) -> int:
    """The version with which the cluster began."""
    return version_record(view).origin


def keep_version(transaction: Transaction) -> None:
    """Call this before each change of the catalog. The first one stores the version, which it would otherwise alter."""
    view = transaction.view
    if view.get(KEY) is None and _is_empty(view):
        transaction.put(KEY, version_record(view).encoded())


def replaces_version(writes: WriteSet, view: ReadView) -> bool:
    """Whether `keep_version` has written another version than this newer view has, as when a trial has ended since."""
    if (own := writes.values.get(KEY)) is None or view.get(KEY) is None:
        return False
    return VersionRecord(*msgpack.unpackb(own)).version != cluster_version(view)


def named_nodes(nodes: Collection[NodeId]) -> str:
    """Such as `node 2, node 3`."""
    return ", ".join(f"node {node}" for node in sorted(nodes))
