"""Tickets: the state of a roaming session (`session.roaming`), which its client keeps and every node believes.

The client is not trusted. So all that it keeps for the session is *sealed*: a msgpack array, followed by a keyed hash
of its purpose, the session's id and the array. All nodes derive the key from the cluster's token.

A ticket is worth no more than the password with which it was obtained. It admits one session of one role, and only
while the role can log in with the same password.

A node refuses an array with more fields than it knows. So a newer field keeps its default, which is left out, until the
cluster has that field's format.
"""

from __future__ import annotations

import hmac
from collections.abc import Mapping
from datetime import UTC, datetime
from hashlib import blake2b
from typing import Any, Final

import msgspec

from mynode.base.errors import NotProvenError
from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId, SessionId, Version
from mynode.relation.notifications import Channel
from mynode.relation.roles import SUPERUSER, Roles
lazy from mynode.transactions.advisory import Carried

FIRST_ROAMING_PID: Final = 2**30
"""Process ids from here on belong to no node. They are random, and fit into an INTEGER."""
_HASH_BYTES: Final = 16
_encode: Final = msgspec.msgpack.Encoder().encode


class Transactional(Frozen):
    """The part of a session's state that a rollback restores.

    Attributes:
        settings: the values of SET.
        temporary: the schema of its temporary tables, if it has one.
        cursors: the names of its cursors WITH HOLD, whose rows do not move.
    """

    settings: Mapping[str, str] = {}
    channels: frozenset[Channel] = frozenset()
    temporary: str | None = None
    cursors: tuple[str, ...] = ()


class Ticket(Frozen):
    """All that a node needs to continue a session, apart from its open transaction.

    Attributes:
        credential: see `Seal.credential`. Empty if the ticket is valid only over a stream of the same user.
        node: the node that has issued it; 0 if the session has not begun.
        database: the database that the session has entered; empty if it still has to.
        entered_at: a version at which that name has meant its database.
        committed: the state outside the open transaction.
        pending: the state if the open transaction commits.
        own_names: the application's settings that were ever set.
        schemas: how many schemas for temporary tables it has begun.
        reloads: whether it must read the stored defaults again.
        only_locks: whether its transaction has advisory locks, and a COMMIT would only release them.
    """

    session: SessionId
    pid: int
    user: str
    user_id: int
    credential: bytes
    node: NodeId = 0
    database: str = ""
    entered_at: Version = 0
    committed: Transactional = Transactional()
    pending: Transactional = Transactional()
    initial: Mapping[str, str] = {}
    defaults: Mapping[str, str] = {}
    prepared: Mapping[str, str] = {}
    own_names: frozenset[str] = frozenset()
    schemas: int = 0
    locks: Carried | None = None
    reloads: bool = False
    only_locks: bool = False


type TransactionModes = tuple[str, bool, bool | None]
"""The isolation level, READ ONLY and DEFERRABLE; see `TransactionBlock`."""


class Opening(Frozen):
    """The beginning of a transaction, with the modes that it had then. The replay of SET TRANSACTION changes them.

    Attributes:
        sequence: the number of the statement that has begun its first run.
        version: one that existed then.
    """

    now: datetime
    isolation: str
    is_read_only: bool
    sequence: int
    version: Version
    is_deferrable: bool | None = None

    @property
    def modes(self) -> TransactionModes:
        """Those with which it began."""
        return self.isolation, self.is_read_only, self.is_deferrable


class Draws(Frozen):
    """The `Tape` of a statement, and the version that it has read if its replay must read the same.

    Attributes:
        ordinal: the sequence number under which the statement first ran.
    """

    ordinal: int
    version: Version
    recorded: list[tuple[Any, list[Any]]]


def has_temporary_schema(sealed: bytes) -> bool:
    """What a client reads in its own ticket. It has no key, and passes over the fields of newer nodes."""
    ticket = dict(zip(Ticket.__struct_fields__, msgspec.msgpack.decode(sealed[:-_HASH_BYTES]), strict=False))
    committed = dict(zip(Transactional.__struct_fields__, ticket.get("committed", ()), strict=False))
    return committed.get("temporary") is not None


class Seal:
    """Seals and unseals with one key."""

    def __init__(self, key: bytes) -> None:
        self.use(key)

    def use(self, key: bytes) -> None:
        """Change the key. What was sealed with another no longer counts."""
        self.key = key
        self._hash = blake2b(key=blake2b(key).digest(), digest_size=_HASH_BYTES)

    def digest(self, *parts: bytes) -> bytes:
        """A keyed hash. Only the last part may vary in length, and the first one names the purpose."""
        hash_ = self._hash.copy()
        hash_.update(b"".join(parts))
        return hash_.digest()

    def sealed(self, purpose: bytes, session: SessionId, content: object) -> bytes:
        """The content in the form that a client keeps. `purpose` is one byte, or a result of `digest`."""
        data = _encode(content)
        return data + self.digest(b"%c" % len(purpose), purpose, session, data)

    def unsealed[T](self, purpose: bytes, session: SessionId, sealed: bytes, form: type[T]) -> T:
        """The inverse of `sealed`. Raises `NotProvenError`."""
        data, given = sealed[:-_HASH_BYTES], sealed[-_HASH_BYTES:]
        if not hmac.compare_digest(given, self.digest(b"%c" % len(purpose), purpose, session, data)):
            raise NotProvenError("the session's ticket was not issued by this cluster")
        return msgspec.msgpack.decode(data, type=form)

    def ticket(self, session: SessionId, sealed: bytes) -> Ticket:
        """Read a ticket. Raises `NotProvenError`."""
        return self.unsealed(b"T", session, sealed, Ticket)

    def issued(self, ticket: Ticket) -> bytes:
        """The sealed ticket."""
        return self.sealed(b"T", ticket.session, ticket)

    def credential(self, roles: Roles, user: str) -> bytes | None:
        """Changes when a login of this user needs another proof. None if the user cannot log in.

        A user without a password may have been trusted because the superuser had none either.
        """
        role = roles.get(user)
        if role is None or not role.can_login:
            return None
        if role.valid_until is not None and datetime.fromisoformat(role.valid_until) <= datetime.now(UTC):
            return self.digest(b"C")
        return self.digest(b"C", _encode((role.id, role.password or roles[SUPERUSER].password is None)))
