"""Makes writers and loads wait for each other's keys, although the leader does not know the keys of a load.

A load (`transactions.loads`) holds one lock for all its new keys in a table. Before the leader grants somebody else a
key of that table, it *probes* the load: it asks the load's node whether the write set has that key. If so, the request
first waits for the load's lock. So a load costs nothing while it is alone, and nobody waits for it in vain.

    upsert of key 7 ──► leader ── Probe: 7? ──► the load's node
                          │    ◄── Probed: 7 ──
                          └─► AWAIT the load's lock, then lock key 7

A load asks for its lock again before it commits. Each time, it is probed for the keys that others hold in its table,
and waits for those that it has written too.

Like all locks, probes only schedule. If one is lost, or two loads have the same key, the second COMMIT fails.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field, replace
from itertools import count
from typing import Final

from mynode.base.ids import NodeId
from mynode.base.limits import MIB
from mynode.mvcc.keyspace import LOADS, TABLE_BYTES, is_of_table, table_of
from mynode.mvcc.locks import AWAIT, FOR_NO_KEY_UPDATE, FOR_SHARE, NOWAIT, Locks
from mynode.transactions.lock_messages import Acquire, Probe, Probed
from mynode.transactions.lock_table import LockTable, Owner

_MOST_PROBED_BYTES: Final = MIB


@dataclass(slots=True)
class _Waiting:
    """A request that waits for its probes.

    Attributes:
        loads: by the number of each unanswered probe, the key of that load's lock.
        locks: the locks that it will ask for.
    """

    owner: Owner
    request: Acquire
    locks: Locks
    loads: dict[int, bytes] = field(default_factory=dict)


class LoadProbes:
    """The leader's side.

    Attributes:
        outbox: the probes to send, each with the node of its load; the caller takes them from here.
    """

    def __init__(self, table: LockTable) -> None:
        self._table = table
        self._loads: dict[bytes, Owner] = {}
        """Who has asked for the lock of a load, by its key. `_prune` drops those who no longer hold or want it."""
        self._waiting: dict[int, _Waiting] = {}
        """By process id."""
        self._numbers = count()
        self.outbox: list[tuple[NodeId, Probe]] = []

    def __bool__(self) -> bool:
        return bool(self._loads or self._waiting)

    def tables(self) -> frozenset[bytes]:
        """The tables that are being loaded."""
        return frozenset(map(table_of, self._loads))

    def note(self, owner: Owner, locks: Iterable[bytes]) -> None:
        """The owner holds these locks, or asks for them."""
        self._loads.update((key, owner) for key in locks if key[:1] == LOADS)

    def holds_back(self, owner: Owner, request: Acquire) -> bool:
        """Whether the request must wait for probes. Then it comes back from `answered`."""
        waiting = _Waiting(owner, request, request.locks.copy())
        for load, loader in self._loads.items():
            if load in request.locks:
                keys = _written_in(table_of(load), (each.held for each in self._others(load, owner)))
            else:
                keys = [] if loader is owner else _written_in(table_of(load), (request.locks,))
            if keys:
                waiting.loads[number := next(self._numbers)] = load
                self.outbox.append((loader.node, Probe(request.holder.pid, number, load, keys)))
        if waiting.loads:
            self._waiting[request.holder.pid] = waiting
        return bool(waiting.loads)

    def _others(self, load: bytes, owner: Owner) -> Iterator[Owner]:
        return (each for each in self._table.holders_of(table_of(load)) if each is not owner)

    def receive(self, probed: Probed) -> None:
        """Take the answer to a probe."""
        waiting = self._waiting.get(probed.pid)
        if waiting is None or (load := waiting.loads.pop(probed.number, None)) is None or not probed.keys:
            return
        if load in waiting.request.locks:
            waiting.locks |= dict.fromkeys(probed.keys, FOR_SHARE)
        else:  # It must not hold one of these keys meanwhile, or the load would wait for it in turn.
            waiting.locks = {load: AWAIT | waiting.locks.get(probed.keys[0], 0) & NOWAIT} | waiting.locks

    def is_waiting(self, owner: Owner) -> bool:
        """Whether its request is held back."""
        return owner.holder.pid in self._waiting

    def withdraw(self, pid: int) -> None:
        """The session no longer waits."""
        self._waiting.pop(pid, None)

    def answered(self) -> list[tuple[Owner, Acquire]]:
        """Take the requests that wait for no more probes, with the locks that these have added."""
        self._prune()
        loads = self._loads.keys()
        done = [pid for pid, each in self._waiting.items() if loads.isdisjoint(each.loads.values())]
        return [(each.owner, replace(each.request, locks=each.locks)) for each in map(self._waiting.pop, done)]

    def _prune(self) -> None:
        asked = {key for each in self._waiting.values() for key in each.request.locks if key[:1] == LOADS}
        self._loads = {key: owner for key, owner in self._loads.items() if key in owner.held or key in asked}


def _written_in(table: bytes, lock_sets: Iterable[Locks]) -> list[bytes]:
    """The keys of the table that may be new, as far as they fit into a message."""
    found, room_bytes = list[bytes](), _MOST_PROBED_BYTES
    for locks in lock_sets:
        for key, modes in locks.items():
            if modes & FOR_NO_KEY_UPDATE and len(key) > TABLE_BYTES and is_of_table(key) and table_of(key) == table:
                if (room_bytes := room_bytes - len(key)) < 0:
                    return found
                found.append(key)
    return found
