"""What a proxy that was given a token remembers of its cluster, in a directory for that token.

| file      | holds                                                   |
|-----------|---------------------------------------------------------|
| `ca.crt`  | the cluster's CA, which changes with `mynode rotate`    |
| `members` | the addresses that the cluster has announced, one a line |

So the token is needed only once, and its addresses need not outlive that.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Final

import trio

from mynode.base.address import Address
from mynode.base.disk import durable
from mynode.base.errors import ConfigError, ConnectionFailedError
from mynode.base.log import Log
from mynode.base.log_throttle import LogThrottle
from mynode.base.security.certificates import HTTP, Certificates
from mynode.base.security.join_token import JoinToken
from mynode.client.pinning import fetch_authority, pinned_authority

log = Log(__name__)

_LOOK_S: Final = 0.5
_LOOKS_PER_QUESTION: Final = 10


class Remembered:
    """See above. Creating it asks the cluster only the first time, and then raises the errors of `pinned_authority`.

    Args:
        parent: by default the state directory that systemd gives, or the user's.
    """

    def __init__(self, token: JoinToken, parent: Path | None = None) -> None:
        directory = (parent or _state_directory()) / token.fingerprint.hex()[:16]
        self.ca, self._members = directory / "ca.crt", directory / "members"
        if not self.ca.exists():
            _, authority = pinned_authority(token)
            durable.make_directory(directory)
            durable.write_file(self.ca, authority)
        known = self._members.read_text().split() if self._members.exists() else []
        self.addresses = list(dict.fromkeys((*known, *token.addresses)))

    async def follow(self, members: Callable[[], Sequence[str]]) -> None:
        """Keep the files up to date until cancelled. `members` gives the addresses that were last announced."""
        stored, throttle, looks = list[str](), LogThrottle(), 0
        while True:
            await trio.sleep(_LOOK_S)
            looks += 1
            try:
                if (now := list(members())) != stored and now:
                    await trio.to_thread.run_sync(durable.write_file, self._members, "\n".join(now).encode())
                    stored = now
                if looks % _LOOKS_PER_QUESTION == 0:
                    await trio.to_thread.run_sync(partial(self._ask, now or self.addresses), abandon_on_cancel=True)
            except OSError as error:
                if (left_out := throttle.due("files")) is not None:
                    log.warning("the cluster cannot be remembered", reason=str(error), **left_out)

    def _ask(self, addresses: Sequence[str]) -> None:
        """A node that the present CA vouches for is believed if it names a new one."""
        context = Certificates(self.ca).for_clients(HTTP)
        for address in addresses:
            with suppress(ConnectionFailedError):  # Sessions report nodes that are down.
                if (authority := fetch_authority(Address.parse(address), context)) not in (b"", self.ca.read_bytes()):
                    durable.write_file(self.ca, authority)
                    log.info("the cluster has a new CA")
                return


def _state_directory() -> Path:
    """The user of a service or of a container may have no home."""
    if of_service := os.environ.get("STATE_DIRECTORY"):
        return Path(of_service)
    try:
        return Path(os.environ.get("XDG_STATE_HOME") or Path.home() / ".local/state") / "mynode-proxy"
    except RuntimeError as error:
        raise ConfigError("this user has no home in which to remember the cluster", hint="Give --data-dir.") from error
