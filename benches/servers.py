"""Starts the servers that the benchmarks measure, and reads their processor time. For Linux."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any, Final, NamedTuple
from urllib.request import urlopen

lazy import psycopg

CHECKOUT: Final = Path(__file__).resolve().parent.parent
_POSTGRES_USER: Final = "postgres" if os.geteuid() == 0 else None
"""PostgreSQL refuses to run as root."""
_TICKS_A_SECOND: Final = os.sysconf("SC_CLK_TCK")


class Cluster(NamedTuple):
    """What `mynode cluster` runs. The proxy and the console are in the launcher's process, not in a node's."""

    leader_port: int
    launcher: int
    nodes: list[int]


def processor_s(pid: int) -> float:
    """What all threads of a process have used, by the clock that `clock_getcpuclockid` would return."""
    return time.clock_gettime(~pid << 3 | 2)


def children(pid: int) -> list[int]:
    found = []
    for path in Path(f"/proc/{pid}/task").glob("*/children"):
        with suppress(FileNotFoundError, ProcessLookupError):  # The thread has ended.
            found += map(int, path.read_text().split())
    return sorted(found)


def family_s(pid: int) -> float:
    """The processor time of a process and its descendants. Of those that have ended, the kernel keeps hundredths."""
    try:
        ended = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[13:15]
        return processor_s(pid) + sum(map(int, ended)) / _TICKS_A_SECOND + sum(map(family_s, children(pid)))
    except OSError:  # It has just ended, and counts for its parent.
        return 0


def run(*command: str, env: Mapping[str, str] | None = None, user: str | None = None) -> str:
    """The output of a program. Raises `ChildProcessError` if it fails."""
    done = subprocess.run(command, env=env, user=user, cwd="/", capture_output=True, text=True, check=False)
    if done.returncode:
        raise ChildProcessError(f"{' '.join(command)} failed:\n{done.stdout[-2_000:]}{done.stderr}")
    return done.stdout


@contextmanager
def process(*command: str, env: Mapping[str, str] | None = None, user: str | None = None) -> Iterator[int]:
    quiet = subprocess.DEVNULL
    with subprocess.Popen(command, env=env, user=user, cwd="/", stdout=quiet, stderr=quiet) as started:
        try:
            yield started.pid
        finally:
            started.send_signal(signal.SIGINT)


def _attempts(what: str) -> Iterator[None]:
    for _ in range(600):
        yield
        time.sleep(0.2)
    raise TimeoutError(f"{what} did not start; is its port in use?")


def connected(url: str) -> psycopg.Connection[Any]:
    for _ in _attempts(url):
        with suppress(psycopg.OperationalError):
            return psycopg.connect(url, autocommit=True, prepare_threshold=None)


@contextmanager
def postgresql(port: int, standbys: int = 0, *settings: str, directory: Path | None = None) -> Iterator[int]:
    """Yields the process id of the primary. Its superuser is `postgres`. `directory` keeps the data between calls."""
    programs, user = Path(run("pg_config", "--bindir").strip()), _POSTGRES_USER
    with ExitStack() as stack:
        directory = directory or Path(stack.enter_context(tempfile.TemporaryDirectory()))
        if user is not None:
            shutil.chown(directory, user)

        def start(number: int) -> int:
            quorum = ["synchronous_standby_names=ANY 2 (*)"] if standbys else []
            options = ["-D", f"{directory}/{number}", "-p", str(port + number), "-k", str(directory)]
            options += [f"--{setting}" for setting in (*quorum, *settings)]
            return stack.enter_context(process(f"{programs}/postgres", *options, user=user))

        if not (directory / "0").exists():
            choices = ("--username=postgres", "--auth=trust", "--encoding=UTF8", "--locale=C", "--no-sync")
            run(f"{programs}/initdb", "-D", f"{directory}/0", *choices, user=user)
        pid, place = start(0), ("-h", "127.0.0.1", "-p", str(port), "-U", "postgres")
        connected(f"postgresql://postgres@127.0.0.1:{port}/postgres").close()
        for number in range(1, standbys + 1):
            run(f"{programs}/pg_basebackup", *place, "-RN", "-c", "fast", "-D", f"{directory}/{number}", user=user)
            start(number)
        yield pid


@contextmanager
def mynode(
    checkout: Path, port: int, nodes: int, *, directory: Path | None = None, **settings: str
) -> Iterator[Cluster]:
    """A cluster that runs the code of `checkout`. It uses the ports from `port - 2` on, the first for its proxy."""
    with ExitStack() as stack:
        directory = directory or Path(stack.enter_context(tempfile.TemporaryDirectory()))
        options = f"--nodes={nodes}", f"--base-port={port}", f"--data-dir={directory.resolve()}"
        variables = os.environ | {f"MYNODE_{name.upper()}": value for name, value in settings.items()}
        variables["PYTHONPATH"] = str(checkout.resolve() / "src")
        launcher = stack.enter_context(process(python_of(checkout), "-m", "mynode", "cluster", *options, env=variables))
        yield Cluster(leader(range(port, port + nodes)), launcher, children(launcher))


def python_of(checkout: Path) -> str:
    """The checkout's own Python, which has its libraries; this one if it has none."""
    own = checkout.resolve() / ".venv" / "bin" / "python"
    return str(own) if own.exists() else sys.executable


def leader(ports: Sequence[int]) -> int:
    def leads(port: int) -> bool:
        with urlopen(f"http://127.0.0.1:{port}/metrics", timeout=10) as response:
            return b"\nmynode_raft_is_leader 1" in response.read()

    for _ in _attempts("MyNode"):
        with suppress(OSError):  # not all nodes listen yet
            if leaders := list(filter(leads, ports)):
                return leaders[0]
