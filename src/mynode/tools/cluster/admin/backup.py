"""`mynode backup`: copies the state of a running cluster into a file.

The file is written as `FILE.unfinished`, synced, and renamed at the end. So a file with the final name is complete.
It is encrypted if the node sends a key, as it does when the continuous backup is encrypted.
"""

from __future__ import annotations

import fcntl
import secrets
import sys
from pathlib import Path
from typing import BinaryIO

import trio

from mynode.base.address import Address
from mynode.base.disk import durable
from mynode.base.errors import ConfigError, ConnectionFailedError, NodeRefusedError, NotProvenError
from mynode.base.process.exit_codes import EXIT_DONE
from mynode.base.security.access import Access, Target, parse_target
from mynode.base.security.cluster_token import ClusterToken
from mynode.mvcc import cluster_version
from mynode.server.backup.chain import known_ranges
from mynode.server.backup.format import End, FileEncoder, Records, Title, Unchanged, decode_block, read_blocks
from mynode.server.rpc.backup import IncomingBackup, open_backup
from mynode.server.rpc.bridge import open_bridge
from mynode.tools.cluster.admin.leader import token_for
from mynode.tools.cluster.admin.progress import Progress


def back_up(path: Path, addresses: str, since: Path | None, token_file: Path) -> int:
    """Write a backup to `path`; with `since`, only what has changed since that backup. Returns the exit code.

    Raises:
        ConfigError: `path` exists, or `since` is not a backup of this cluster.
        CorruptionError: `since` is damaged.
        ConnectionFailedError: no node could send the whole backup.
        OSError: the file cannot be written.
    """
    if path.exists():
        raise ConfigError(f"{path} exists already", hint="Use a new file name for each backup.")
    cluster = parse_target(addresses)
    token = token_for(cluster, token_file) if token_file.exists() else None  # A single node may have none.
    draft = path.with_name(f"{path.name}.unfinished")
    draft.touch(mode=0o600)  # The file will hold all data, including the password verifiers.
    with draft.open("r+b") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise ConfigError(f"another command is writing {path}") from None
        if path.exists():  # Another backup to this path has just finished.
            raise ConfigError(f"{path} exists already")
        try:
            title, progress, is_encrypted = trio.run(_from_any_node, cluster, token, since, file)
            durable.publish(draft, path)
        except BaseException as error:
            draft.unlink(missing_ok=True)
            if isinstance(error, NodeRefusedError) and isinstance(error.__cause__, NotProvenError):
                token_for(cluster, token_file)  # If the file is missing, that is the better explanation.
            raise
    kind = "the cluster" if title.base_name is None else f"what has changed since {title.base_name}"
    how = ", encrypted with the continuous backup's key" * is_encrypted
    sys.stdout.write(f"{path}: {kind}, as of version {title.version:,}, {progress.bytes:,} bytes{how}\n")
    return EXIT_DONE


async def _from_any_node(
    cluster: Target, token: ClusterToken | None, since: Path | None, file: BinaryIO
) -> tuple[Title, Progress, bool]:
    """Copy from the first node that can send everything."""
    failure: ConnectionFailedError | NodeRefusedError | None = None
    async with open_bridge():
        for address in cluster.addresses:
            file.seek(0)
            file.truncate()
            try:
                return await _copy(address, token, cluster.access, since, file)
            except NodeRefusedError as error:
                if isinstance(error.__cause__, ConfigError):
                    raise error.__cause__ from None
                failure = error
            except ConnectionFailedError as error:
                failure = error
            sys.stderr.write(f"no backup from this node: {failure.message}\n")
    raise failure or ConfigError("no node was given")


async def _copy(
    address: Address, token: ClusterToken | None, access: Access, since: Path | None, file: BinaryIO
) -> tuple[Title, Progress, bool]:
    file_id = secrets.token_hex(16)  # Each attempt has its own, and so its own key.
    if since is None:
        async with open_backup(address, token, access, file_id, None) as incoming:
            return await _receive(incoming, file, file_id)

    def last_key(_: Title) -> bytes:
        if not incoming.beginning.last_key:
            raise ConfigError(f"{since} is encrypted, but this node encrypts no backups", hint="Leave --since out.")
        return incoming.beginning.last_key

    with since.open("rb") as last_file:
        blocks = read_blocks(last_file, str(since), last_key)
        last = next(blocks)
        assert isinstance(last, Title)
        async with open_backup(address, token, access, file_id, last, known_ranges(blocks)) as incoming:
            return await _receive(incoming, file, file_id, last.id, since.name)


async def _receive(
    incoming: IncomingBackup, file: BinaryIO, file_id: str, base_id: str | None = None, base_name: str | None = None
) -> tuple[Title, Progress, bool]:
    """Write the title, then all blocks, after verifying their checksums. Also returns whether they are encrypted."""
    about = incoming.beginning
    title = Title(about.cluster_id, about.version, about.time_ms, file_id, base_id, base_name)
    progress, encoder = Progress("copied", about.records), FileEncoder(title, about.key or None)
    await trio.to_thread.run_sync(file.write, encoder.beginning)
    number, is_complete, is_newest = 0, False, False
    while not is_complete:
        data = []
        for each in await incoming.blocks():
            number += 1
            data.append(encoder.stored(number, each))
            match decode_block(number, each):
                case Records(_, keys, records):
                    progress.add(len(keys), len(each))
                    if cluster_version.KEY in keys:
                        is_newest = cluster_version.is_newest(records[keys.index(cluster_version.KEY)][1])
                case Unchanged(_, counts):
                    progress.add(sum(counts), len(each))
                case End():
                    is_complete = True
                case _:
                    raise ConnectionFailedError("a block arrived damaged")
        await trio.to_thread.run_sync(file.write, b"".join(data))
    progress.end()
    if is_newest:
        encoder.mark_newest_format(file)
    file.flush()
    return title, progress, bool(about.key)
