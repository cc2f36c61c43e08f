"""Type aliases for ids, so that signatures say which id they take."""

from __future__ import annotations

from typing import Annotated, Final, TypeAlias

from msgspec import Meta

Natural: TypeAlias = Annotated[int, Meta(ge=0, le=2**63 - 1)]
"""An integer whose range is checked when a message is decoded."""

NodeId: TypeAlias = int
"""A node's id in its cluster, 1 to 65,535."""

NO_NODE: Final[NodeId] = 0

Term: TypeAlias = Natural
"""A Raft term, from 1; 0 before the first election."""

LogIndex: TypeAlias = Natural
"""The index of an entry in the raft log, from 1; 0 means "before the first entry"."""

Version: TypeAlias = Natural
"""The log index of the entry that wrote a record. A read view at version v sees the records of versions up to v."""

Incarnation: TypeAlias = str
"""Identifies a data directory: 16 random hex digits. A node that returns with another one has lost its data."""

ProposalId: TypeAlias = bytes
"""12 bytes by which a node recognizes the entry of its proposal: 8 random ones, chosen at its start, and a counter."""

TRACED: Final = b"\xff"
"""The ids of traced proposals begin with this byte, and are random otherwise. No other id does; see
`actors.tracer`.
"""

SessionId: TypeAlias = bytes
"""16 random bytes that a client chooses for a SQL session. With a sequence number, they identify a statement."""

DEFAULT_DATABASE: Final = "mynode"
"""The database that every cluster begins with, and that clients use by default."""
