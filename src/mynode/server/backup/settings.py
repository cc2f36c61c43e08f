"""Where the continuous backup goes: as ALTER SYSTEM has stored it, or else as the node's own settings say."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import lru_cache, partial
from typing import Final

import trio

from mynode.base.errors import ConfigError
from mynode.base.frozen import replace
from mynode.base.limits import BACKUP_RETENTION_S
from mynode.base.security.keyring import Keyring
from mynode.loop.threads import only_in_thread
from mynode.mvcc.cluster_version import has_newest_format
from mynode.mvcc.roster import roster_of
from mynode.mvcc.view import ReadView
from mynode.server.backup.continuous.archive import Archive
from mynode.server.backup.continuous.stores import open_store
from mynode.server.backup.writer import BackupTarget
from mynode.session.settings import BACKUP_AGE, BACKUP_RETENTION, BACKUP_URL
from mynode.session.system_settings import stored_settings

_THREADS: Final = 8


def backup_target(url: str, key: bytes | None, store: Mapping[str, str], retention_s: int) -> BackupTarget:
    """Calls that hang in the store hold threads of their own, and none that the node needs. Raises `ConfigError`."""
    run_blocking = partial(only_in_thread, limiter=trio.CapacityLimiter(_THREADS))
    return BackupTarget(Archive(open_store(url, store), key), retention_s, run_blocking)


class BackupSettings:
    """The settings of one node.

    Args:
        own: the backup that the node's own settings name.
        key, retention_s: from these settings too.
        keyring: with it, the key and the store's credentials are those of the roster.
    """

    def __init__(
        self,
        own: BackupTarget | None = None,
        *,
        key: bytes | None = None,
        retention_s: int = BACKUP_RETENTION_S,
        keyring: Keyring | None = None,
    ) -> None:
        self.own = own
        self._key, self._keyring = key, keyring
        self._retention_s = retention_s if own is None else own.retention_s
        self._opened: Callable[[str, bytes | None, tuple[tuple[str, str], ...]], BackupTarget] = lru_cache(1)(
            lambda url, key, store: backup_target(url, key, dict(store), 0)
        )

    def url(self, view: ReadView) -> str:
        """Empty if no backup is wanted."""
        return stored_settings(view).get(BACKUP_URL, "" if self.own is None else self.own.archive.url).rstrip("/")

    def target(self, view: ReadView) -> BackupTarget | None:
        """None if no backup is wanted. Results are equal while the settings are. Raises `ConfigError`."""
        stored = stored_settings(view)
        if not (url := self.url(view)):
            return None
        retention_s = self._retention_s
        if BACKUP_RETENTION in stored:
            retention_s = BACKUP_AGE.number(BACKUP_RETENTION, stored[BACKUP_RETENTION])
        if self.own is not None and url == self.own.archive.url:
            return replace(self.own, retention_s=retention_s)
        key, store = self._secrets(view)
        return replace(self._opened(url, key, tuple(store.items())), retention_s=retention_s)

    def key_of_files(self, view: ReadView) -> bytes | None:
        """Backup files are encrypted if the continuous backup is, except during a trial. Raises `ConfigError`."""
        return self._secrets(view)[0] if self.url(view) and has_newest_format(view) else None

    def _secrets(self, view: ReadView) -> tuple[bytes | None, dict[str, str]]:
        key, store = self._key, {}
        if (roster := roster_of(view)) is not None and self._keyring is not None:
            secrets = self._keyring.secrets_in(roster)
            key, store = secrets.backup_key, dict(secrets.store)
        elif roster is not None and key is None:
            raise ConfigError("this node was added by hand, and has no backup_key_file")
        return key, store
