"""`mynode restore-database`: brings one database back into a running cluster, from the history or from the backup.

The database is built under a name of its own, and gets the wanted one when it is complete. So no client meets half of
it, and a database that it replaces stays until then.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import AbstractContextManager, ExitStack, closing, contextmanager
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final, NamedTuple

import psycopg
import trio
from psycopg.conninfo import make_conninfo

from mynode.base.disk.real import RealDisk
from mynode.base.disk.temporary import TemporaryFiles
from mynode.base.errors import ConfigError, OperationRefusedError
from mynode.base.process.exit_codes import EXIT_DONE
from mynode.client.embedded.hosts import answered
from mynode.client.embedded.node import IDENTITY
from mynode.client.embedded.port import open_port
from mynode.client.embedded.share import open_share
from mynode.mvcc.chunks import WriteChunk
from mynode.relation.database_names import FIRST_NAME
from mynode.relation.defaults import is_for_every_database
from mynode.server.backup.continuous.archive import Archive
from mynode.server.backup.continuous.replay import existing_manifest, find_moment, shown_time, state_at
from mynode.sql.syntax.keywords import always_quoted, string_literal
from mynode.storage.data_directory import UNFINISHED
from mynode.tools.cluster.admin.restore import make_cluster, time_ms_of
from mynode.tools.importer.main import run_import
from mynode.tools.importer.servers import Connection, column, connect, is_passing, say
from mynode.tools.undo.connections import connected

_DATABASES: Final = "SELECT datname FROM pg_database"
_RENAME: Final = "ALTER DATABASE {} RENAME TO {}"


class Restore(NamedTuple):
    """The database that was called `source` at the time `at` is to be `target`. Without `archive`, from the history."""

    source: str
    target: str
    at: str | None
    archive: Archive | None
    replaces: bool


def restore_database(addresses: str, options: Restore) -> int:
    """Returns the exit code. Raises `MyNodeError` or `OSError`."""
    if options.target == FIRST_NAME:
        raise ConfigError(f'the database "{FIRST_NAME}" cannot be replaced', hint="Choose another name with --as.")
    if options.archive is None and options.at is None:
        raise ConfigError("--at is needed, unless the database comes from the backup")
    target, draft = always_quoted(options.target), f"restoring_{secrets.token_hex(4)}"
    opened = partial(connected, addresses, FIRST_NAME, "restore-database")
    with opened() as cluster:
        if options.target in column(cluster, _DATABASES) and not options.replaces:
            raise OperationRefusedError(
                f'the database "{options.target}" exists', hint="Choose another name with --as, or add --replace."
            )
        say(f'restoring into "{draft}", which is then renamed to "{options.target}"')
        with ExitStack() as unless_needed:
            unless_needed.callback(_drop, opened, draft)
            if options.archive is not None:
                _from_backup(cluster, addresses, options, options.archive, draft)
            elif options.at is not None:
                _from_history(cluster, options.source, options.at, draft)
            if options.replaces:
                _replace(cluster, target, draft, unless_needed.pop_all())
            else:
                cluster.execute(_RENAME.format(draft, target))
                unless_needed.pop_all()
    say(f'the database "{options.target}" is restored')
    return EXIT_DONE


def _replace(cluster: Connection, target: str, draft: str, drop_draft: ExitStack) -> None:
    """The draft is dropped only if the old database has certainly stayed. Otherwise it may be all that is left."""
    left = [drop := f"DROP DATABASE IF EXISTS {target} WITH (FORCE)", _RENAME.format(draft, target)]
    try:
        while left:
            cluster.execute(left[0])
            del left[0]
    except BaseException as error:
        if drop in left and isinstance(error, psycopg.Error) and not is_passing(error):
            drop_draft.close()
        else:
            say("\n".join(["The copy is complete. To finish, run:", *(f"{each};" for each in left)]))
        raise


def _drop(opened: Callable[[], AbstractContextManager[Connection]], name: str) -> None:
    """On a new connection, because the command may have failed by losing its own."""
    with opened() as cluster:
        cluster.execute(f"DROP DATABASE IF EXISTS {name} WITH (FORCE)")


def _from_history(cluster: Connection, source: str, at: str, draft: str) -> None:
    when = at if at.isascii() and at.isdigit() else string_literal(at)
    cluster.add_notice_handler(handler := lambda notice: say(f"note: {notice.message_primary}"))
    cluster.execute(
        f"CREATE DATABASE {draft} TEMPLATE {always_quoted(source)} AS OF SYSTEM TIME {when} PROPERTIES true"
    )
    cluster.remove_notice_handler(handler)


def _from_backup(cluster: Connection, addresses: str, options: Restore, archive: Archive, draft: str) -> None:
    """The backup becomes an embedded database in a temporary directory, from which the one database is imported."""
    if not column(cluster, "SELECT 1 FROM pg_roles WHERE rolname = current_user AND rolsuper"):
        raise OperationRefusedError("only a superuser can restore a database from the backup", hint="Use --user.")
    moment = find_moment(existing_manifest(archive), None if options.at is None else time_ms_of(options.at))
    with TemporaryDirectory(prefix="mynode-restore-") as scratch:
        directory = Path(scratch) / "cluster"

        def records() -> Iterator[WriteChunk]:
            yield from map(
                _without_settings, state_at(archive, moment, TemporaryFiles(RealDisk(directory / UNFINISHED)))
            )

        make_cluster(directory, 1, records(), moment.manifest.live.version, IDENTITY.cluster_id)
        say(f"the backup has the data as of {shown_time(moment.time_ms)}")
        with _serving(directory / f"node-{IDENTITY.node_id}") as url, closing(connect(url)) as restored:
            if options.source not in column(restored, _DATABASES):
                raise OperationRefusedError(f'the backup has no database "{options.source}" at that time')
            source = make_conninfo(url, dbname=options.source)
            if run_import(source, addresses, draft, "copy", skips_refused=False, copies_rights=False) != EXIT_DONE:
                raise OperationRefusedError("the copy differs from the backup, so nothing was restored")


@contextmanager
def _serving(directory: Path) -> Iterator[str]:
    """Runs an embedded node in another thread during the block; yields its URL, which has a password."""
    url, done = Future[str](), Future[None]()

    async def serve() -> None:
        async with open_share(directory) as share, open_port(share) as opened:
            url.set_result(opened)
            await answered(done)

    with ThreadPoolExecutor(1) as pool:
        running = pool.submit(trio.run, serve)
        try:
            either: list[Future[Any]] = [url, running]
            wait(either, return_when=FIRST_COMPLETED)
            if url.done():
                yield url.result()
        finally:
            done.set_result(None)
    running.result()


def _without_settings(chunk: WriteChunk) -> WriteChunk:
    """Without the settings of the whole cluster. With its `backup_url`, the temporary node could write there."""
    keys, values = chunk
    return keys, [None if is_for_every_database(key) else value for key, value in zip(keys, values, strict=True)]
