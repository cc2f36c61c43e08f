"""NOTIFY: a notification is a write that the state machine delivers instead of storing it.

So it shares the fate of its transaction, savepoints included, and all nodes see it in the order of the commits.

| key                                                        | value: a msgpack array                       |
|------------------------------------------------------------|----------------------------------------------|
| ef, the sender's process id (4 bytes), a hash (16 bytes)   | rank, database id, channel, payload          |

The hash of channel and payload folds duplicates. The process id keeps apart the transactions that share an entry. The
rank orders the notifications of one transaction.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from hashlib import blake2b
from typing import Final, TypeAlias

import msgspec

from mynode.base.frozen import Frozen
from mynode.base.limits import MAX_IDENTIFIER_BYTES, MAX_NOTIFICATION_BYTES
from mynode.base.sql_errors import InvalidParameterValueError
from mynode.mvcc.keyspace import NOTIFICATIONS, DatabaseId
lazy from mynode.mvcc.transaction import Transaction
lazy from mynode.mvcc.writeset import Write

Channel: TypeAlias = tuple[DatabaseId, str]
_DECODER: Final = msgspec.msgpack.Decoder(tuple[int, DatabaseId, str, str])


class Notification(Frozen):
    """What a listener receives. `pid` is the process id of the session that sent it."""

    channel: str
    payload: str
    pid: int


def notify(transaction: Transaction, notification: Notification) -> None:
    """Send the notification when the transaction commits. Raises `InvalidParameterValueError`."""
    channel, payload = notification.channel, notification.payload
    if not channel:
        raise InvalidParameterValueError("channel name cannot be empty")
    if len(channel.encode()) > MAX_IDENTIFIER_BYTES:
        raise InvalidParameterValueError("channel name too long")
    if len(payload.encode()) > MAX_NOTIFICATION_BYTES:
        raise InvalidParameterValueError(
            "payload string too long",
            hint=f"A payload has at most {MAX_NOTIFICATION_BYTES:,} bytes. Put the data in a table, and send its key.",
        )
    digest = blake2b(msgspec.msgpack.encode((channel, payload)), digest_size=16).digest()
    key, writes = NOTIFICATIONS + notification.pid.to_bytes(4, "big") + digest, transaction.lasting_writes
    if key not in writes.values:
        writes.put(key, msgspec.msgpack.encode((len(writes), transaction.database, channel, payload)))


def notifications_in(writes: Iterable[Write]) -> Iterator[tuple[Channel, Notification]]:
    """The notifications in the writes of one entry, in the order in which each sender has sent them.

    The state machine has not looked into the values, so malformed ones are left out here, on all nodes alike.
    """
    found = []
    for key, value in writes:
        try:
            found.append((int.from_bytes(key[1:5], "big"), *_DECODER.decode(value or b"")))
        except ValueError:
            continue
    for pid, _, database, channel, payload in sorted(found):
        yield (database, channel), Notification(channel, payload, pid)
