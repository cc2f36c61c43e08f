"""A PostgreSQL server that can publish, with TLS. Only `postgres` needs no password."""

from __future__ import annotations

import os
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, redirect_stdout, suppress
from io import StringIO
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

import psycopg

from mynode.testing.cluster import free_addresses
from mynode.tools.cluster.admin.certificates import create_ca, create_node

PATIENCE_S = 60
_ACCESS = "host all postgres 127.0.0.1/32 trust\nhostssl all all 127.0.0.1/32 scram-sha-256\n"


class SourceServer:
    """`programs` is the directory with `initdb`."""

    def __init__(self, folder: Path, programs: Path) -> None:
        self.folder, self.programs, self.port = folder, programs, free_addresses(1)[0].port
        self._user = "nobody" if os.getuid() == 0 else None  # PostgreSQL refuses to run as root.
        with redirect_stdout(StringIO()):
            create_ca(folder)
            create_node(folder, 1, ["127.0.0.1"], 1)
        (folder / "hba").write_text(_ACCESS)
        for path in (folder, *folder.iterdir()) if self._user else ():
            shutil.chown(path, self._user)
        self._run("initdb", "--no-sync", "--username=postgres", "--encoding=UTF8", "--locale=C")

    def url(self, database: str = "postgres") -> str:
        return f"postgresql://postgres@127.0.0.1:{self.port}/{database}"

    def start(self) -> None:
        settings = f"port={self.port} listen_addresses=127.0.0.1 unix_socket_directories= wal_level=logical fsync=off"
        settings += " jit=off ssl=on ssl_cert_file=../node-1.crt ssl_key_file=../node-1.key"
        settings += " shared_preload_libraries=pg_stat_statements"
        options = " ".join(f"-c {each}" for each in (*settings.split(), f"hba_file={self.folder}/hba"))
        self._run("pg_ctl", "-w", "-l", f"{self.folder}/log", "-o", options, "start")

    def stop(self, mode: str = "immediate") -> None:
        """`immediate` is a crash."""
        self._run("pg_ctl", "-m", mode, "stop")

    def _run(self, program: str, *arguments: str) -> None:
        command = [self.programs / program, "-D", self.folder / "data", *arguments]
        subprocess.run(command, check=True, capture_output=True, user=self._user, cwd=self.folder)


@contextmanager
def source_server(programs: Path | None = None) -> Iterator[SourceServer]:
    """A running server: of the `postgres` on the PATH, unless other `programs` are given."""
    programs = programs or Path(shutil.which("postgres") or "postgres").resolve().parent
    with TemporaryDirectory(ignore_cleanup_errors=True) as folder:
        server = SourceServer(Path(folder), programs)
        server.start()
        try:
            yield server
        finally:
            with suppress(subprocess.CalledProcessError):  # A test has stopped it, and then failed.
                server.stop()


def run(url: str, *statements: str) -> list[tuple[Any, ...]]:
    """The rows of the last statement."""
    with psycopg.connect(url, autocommit=True, connect_timeout=2) as connection:
        cursors = [connection.execute(sql) for sql in statements]
        return cursors[-1].fetchall() if cursors[-1].description else []


def eventually[T](ask: Callable[[], T], wanted: T, patience_s: float = PATIENCE_S) -> None:
    """Wait until the answer is this one. A server may be away meanwhile."""
    end = time.monotonic() + patience_s
    while time.monotonic() < end:
        with suppress(psycopg.OperationalError):
            if ask() == wanted:
                return
        time.sleep(0.1)
    found = ask()
    assert found == wanted, f"{found} is not {wanted}"


def await_applied(source: str, copy: str, patience_s: float = PATIENCE_S) -> None:
    """Wait until the subscription in `copy` has all that the source has committed."""
    ((lsn,),) = run(source, "SELECT pg_current_wal_lsn()::text")
    query = f"SELECT state, message, applied_lsn >= '{lsn}' FROM mynode_subscriptions"
    eventually(lambda: run(copy, query), [("following", None, True)], patience_s)
