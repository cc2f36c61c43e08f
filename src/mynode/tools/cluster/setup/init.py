"""`mynode init`: founds a cluster of one machine, empty or from a backup, and starts its node.

The cluster is founded in a draft, by a node without a port. So no client ever meets it without a password, and an
interrupted command begins again.
"""

from __future__ import annotations

import os
import secrets
import shutil
import sys
from collections.abc import Mapping
from contextlib import closing
from dataclasses import dataclass
from getpass import getpass
from itertools import takewhile
from pathlib import Path
from typing import Final

import trio

from mynode.actors.ports import NodeIdentity
from mynode.base.address import Address
from mynode.base.backup_urls import urls_beside
from mynode.base.disk import durable
from mynode.base.errors import ConfigError
from mynode.base.limits import RETENTION_ENTRIES
from mynode.base.security.authority import Key
from mynode.base.security.join_token import JoinToken, new_secret
from mynode.base.security.keyring import KEY_FILE, ROSTER_FILE, first_roster
from mynode.base.security.roster import FOUNDER, Roster
from mynode.base.security.scram import SALT_BYTES, Verifier
from mynode.relation.database_names import FIRST_NAME
from mynode.relation.roles import SUPERUSER
from mynode.server.backup.continuous.archive import Archive, free_url_beside
from mynode.server.backup.continuous.replay import existing_manifest, find_moment, shown_time
from mynode.server.backup.continuous.sealing import checked_key, read_key
from mynode.server.backup.continuous.stores import open_store, options_of_environment
from mynode.server.jobs.own_statements import OwnSession, alter_system
from mynode.server.node.files import open_files
from mynode.server.node.node import Node
from mynode.server.node.surroundings import Surroundings, Timing
from mynode.server.observability.logging import configure_logging
from mynode.session.settings import AUTOMATIC_RETENTION, BACKUP_URL, HISTORY_RETENTION
from mynode.session.system_settings import system_settings
from mynode.storage.data_directory import DataDirectory
from mynode.tools.cluster.admin.restore import restore_moment, time_ms_of
from mynode.tools.cluster.directory import known_size
from mynode.tools.cluster.setup.home import Home
from mynode.tools.cluster.setup.starting import Placement, run_in_foreground, say, start_service

_ANYWHERE: Final = Address("192.0.2.1", 9), Address("2001:db8::1", 9)
"""Addresses that are reserved for examples, so the default routes lead there."""
_TOLD: Final = {
    "join-token-1": "On the second machine, run within an hour:\n    mynode join {}",
    "join-token-2": "On the third:\n    mynode join {}",
    "proxy-token": "On each machine of the application:\n    mynode proxy --join {}",
    "password": f"The password of the superuser {SUPERUSER}:\n    {{}}",
    "recovery-key": "The recovery key. Keep it elsewhere, because no backup can be restored without it:\n    {}",
}
"""By the name of its file, the words for what the operator must learn."""


@dataclass(frozen=True, slots=True)
class Origin:
    """The options that say what the cluster begins with, and where its backup goes."""

    backup: str | None
    restored: str | None
    at: str | None
    key_file: Path | None
    password_file: Path | None


def init(placement: Placement, origin: Origin) -> None:
    """Found the cluster, unless the machine has one, and start its node. Raises `MyNodeError` or `OSError`."""
    if origin.at is not None and origin.restored is None:
        raise ConfigError("--at needs --from")
    if (home := placement.home()).is_set_up:
        say(f"{home.path} has node {home.node_id} of a cluster already, so that node is started.")
    else:
        _found(home, placement, origin)
    home.take_draft()
    untold = [name for name in _TOLD if (home.path / name).exists()]
    if placement.foreground:
        if untold:
            say(f"These files are in {home.path}: {', '.join(untold)}. Delete them once you have what they hold.")
        run_in_foreground(home)
    start_service(home)
    say(f"Node {home.node_id} runs at {home.address}.")
    for name in untold:
        say("\n" + _TOLD[name].format((home.path / name).read_text().strip()))
    for name in untold:
        (home.path / name).unlink()


def _found(home: Home, placement: Placement, origin: Origin) -> None:
    listen, advertised = placement.addresses(*_ANYWHERE)
    configure_logging("error", "auto")
    shutil.rmtree(home.draft, ignore_errors=True)
    given = {file.resolve() for file in (origin.key_file, origin.password_file) if file is not None}
    for name in _TOLD:
        if (home.path / name).resolve() not in given:
            (home.path / name).unlink(missing_ok=True)
    store, cluster_id, password = options_of_environment(), secrets.token_hex(8), _given_password(origin)
    backup_key, url = _given_key(origin), origin.backup
    if url is not None and Archive(open_store(url, store), None).exists():
        raise ConfigError(
            f"{url} has a backup already", hint="Restore it with `mynode init --from`, or choose another place."
        )
    if origin.restored is not None and "://" not in origin.restored:
        cluster_id = _copy(Path(origin.restored), origin.at, home.draft)
    elif origin.restored is not None:
        _restore(Archive(open_store(origin.restored, store), backup_key), origin.at, home.draft, cluster_id, store)
        url = url or free_url_beside(origin.restored, store)
        say(f"The backup of the new cluster goes to {url}.")
    if backup_key is None:
        backup_key = new_backup_key(origin.key_file or home.path / "recovery-key")
    key, invitations = Key(), (new_secret(), new_secret())
    roster, made = trio.run(
        _prepare,
        home.draft / "node-1",
        NodeIdentity(cluster_id, FOUNDER),
        first_roster(advertised, key, backup_key, store),
        invitations,
        url or "",
        password,
    )
    tokens = [JoinToken.of(roster, secret).text for secret in (*invitations, b"")]
    for name, text in zip(_TOLD, (*tokens, made), strict=False):
        if text is not None:
            home.write(name, f"{text}\n".encode())
    home.write(KEY_FILE, key.pem)
    home.write(ROSTER_FILE, roster.encoded())
    home.set_up(FOUNDER, cluster_id, listen, advertised)


def _given_password(origin: Origin) -> str | None:
    if origin.password_file is None:
        return os.environ.get("MYNODE_PASSWORD") or None
    if not (password := origin.password_file.read_text("utf-8-sig").rstrip("\r\n")):
        raise ConfigError(f"{origin.password_file} is empty")
    return password


def _given_key(origin: Origin) -> bytes | None:
    is_needed = "://" in (origin.restored or "")
    if origin.key_file is not None:
        return read_key(origin.key_file) if is_needed or origin.key_file.exists() else None
    text = os.environ.get("MYNODE_BACKUP_KEY", "")
    if not text and is_needed and sys.stdin.isatty():
        text = getpass("The recovery key (nothing, if the backup is not encrypted): ")
    return checked_key(text.encode(), "that was given") if text else None


def new_backup_key(file: Path) -> bytes:
    """Draw a recovery key, and store it in a file that only its owner can read."""
    key = secrets.token_hex(32).encode()
    durable.write_file(file, key + b"\n", 0o600)
    return key


def _restore(archive: Archive, at: str | None, draft: Path, cluster_id: str, store: Mapping[str, str]) -> None:
    moment = find_moment(existing_manifest(archive), None if at is None else time_ms_of(at))
    time_ms = restore_moment(archive, moment, draft, 1, cluster_id)
    say(f"The data is restored as of {shown_time(time_ms)}.")
    if later := list(takewhile(lambda url: Archive(open_store(url, store), None).exists(), urls_beside(archive.url))):
        say(f"Warning: these backups began later, and may have newer data: {', '.join(later)}")
        say(f"`mynode backups list` shows their times. To use one, stop the node, and delete {draft.parent}.")


def _copy(directory: Path, at: str | None, draft: Path) -> str:
    """Take the data that `mynode recover` or `mynode restore` has made. Returns the id of its cluster."""
    if at is not None or known_size(directory) != (1, 0):
        raise ConfigError(
            "--from takes the URL of a backup or, without --at, the directory of a cluster of one node",
            hint="`mynode recover` and `mynode restore --nodes 1` make such a directory.",
        )
    with closing(DataDirectory.open_existing(directory / "node-1")) as source:
        for file in shutil.copytree(source.path, draft / "node-1").iterdir():
            durable.sync_path(file)
        durable.sync_path(draft / "node-1")
        return source.identity.cluster_id


async def _prepare(
    directory: Path,
    identity: NodeIdentity,
    roster: Roster,
    invitations: tuple[bytes, ...],
    url: str,
    password: str | None,
) -> tuple[Roster, str | None]:
    """Store what the cluster begins with. Returns its roster, and the superuser's password if that was drawn here."""
    surroundings, made = Surroundings(), None
    with open_files(directory, identity) as files:
        members = {FOUNDER: Address.parse(roster.machines[FOUNDER].address)}
        node = Node(identity, members, files, timing=Timing(), surroundings=surroundings)
        async with trio.open_nursery() as nursery:
            nursery.start_soon(node.run)
            await node.raft.wait_until_leading()
            if password is None and (await node.front.fresh_roles())[SUPERUSER].password is None:
                password = made = secrets.token_urlsafe(18)
            if password is not None:
                verifier = Verifier.of(password, os.urandom(SALT_BYTES))
                with closing(OwnSession(node.front, surroundings.random, FIRST_NAME, {})) as session:
                    await session.run(f"ALTER USER {SUPERUSER} PASSWORD '{verifier}'")
            await alter_system(node.front, surroundings.random, BACKUP_URL, url)
            if system_settings(node.newest_view.value)[HISTORY_RETENTION] == str(RETENTION_ENTRIES):
                await alter_system(node.front, surroundings.random, HISTORY_RETENTION, AUTOMATIC_RETENTION)
            for secret in invitations:
                roster = roster.inviting(secret, node.clock.now_ms())
            roster = await node.roster.found(roster)
            nursery.cancel_scope.cancel()
    return roster, made
