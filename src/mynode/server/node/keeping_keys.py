"""Keeps a node's `Keyring` up to date: with the replicated roster, and with a certificate that is far from expiry."""

from __future__ import annotations

from functools import partial
from typing import Final

import trio

from mynode.base.errors import RemovedError
from mynode.base.log import Log
from mynode.base.log_throttle import LogThrottle
from mynode.base.security.cluster_token import ClusterToken
from mynode.base.security.keyring import RENEWAL, Keyring
from mynode.loop.threads import in_thread
from mynode.mvcc.roster import roster_of
from mynode.server.node.node import Node

log = Log(__name__)

_LOOK_S: Final = 0.5


def secret_of_tickets(token: ClusterToken, cluster_id: str) -> bytes:
    """See `Surroundings.secret`."""
    return token.secret_for(f"tickets of {cluster_id}".encode())


async def keep_keys(keyring: Keyring, node: Node, cluster_id: str, told_removed: trio.Event) -> None:
    """Run until cancelled, or until the node learns that it was removed. Then it makes the node stop."""
    written, written_ms, throttle = keyring.roster.revision, node.clock.now_ms(), LogThrottle()
    while not told_removed.is_set():
        await trio.sleep(_LOOK_S)
        roster = max(keyring.roster, roster_of(node.newest_view.value) or keyring.roster, key=lambda it: it.revision)
        if roster.revision == written and abs(node.clock.now_ms() - written_ms) < 1000 * RENEWAL.total_seconds():
            continue
        try:
            await in_thread(partial(keyring.adopt, roster))
            written, written_ms = roster.revision, node.clock.now_ms()
        except RemovedError:
            break
        except OSError as error:
            if (left_out := throttle.due("keys")) is not None:
                log.warning("needs attention", what=f"the node's certificate is not renewed: {error}", **left_out)
        node.registry.seal.use(secret_of_tickets(keyring.token, cluster_id))
        node.workers.announce()
    node.raft.removed.set()
