"""Stores what a release writes and answers, for tests/releases/: `python tools/store_release.py COMMIT`.

Write three scripts in tests/releases/COMMIT/ first, starting from those of the last release:

| script          | is                                                                      |
|-----------------|-------------------------------------------------------------------------|
| `first.sql`     | data and definitions, which end up in checkpoints and the full backup   |
| `second.sql`    | changes that are only in the raft logs and in the incremental backup    |
| `questions.sql` | statements that show every row and the meaning of every definition      |

The tool takes the release from git, runs it, and adds `files.tar.xz`, `answers.sql` and, with `--interface`,
`interface.txt`. If the release needs packages that this version does not, put them on PYTHONPATH. The archive has:

| name                                  | is                                                                      |
|---------------------------------------|-------------------------------------------------------------------------|
| `cluster-killed`, `cluster-stopped`   | three nodes after both scripts; see `write_files`                       |
| `embedded-killed`, `embedded-stopped` | an embedded database after both scripts                                 |
| `full.backup`, `increment.backup`     | backups of the cluster after each script; from d7b95e6 on               |
| `continuous`, `backup-key`            | its continuous backup; from 6a5d4345 on                                 |
| `subscribed`                          | a node with a subscription that is behind; see `write_subscribed`       |
| `machines`                            | three from `mynode init` and `join`, and their backup; from 7740a554 on |
"""

from __future__ import annotations

import argparse
import copy
import difflib
import json
import os
import secrets
import shutil
import signal
import socket
import subprocess
import sys
import tarfile
import tempfile
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from urllib.request import urlopen

import mynode
from mynode.base.disk.ballast import BALLAST_FILE
from mynode.testing.cluster import free_addresses

ROOT = Path(__file__).parent.parent
SUPPORT = ROOT / "tests" / "support"
OFTEN = {"MYNODE_CHECKPOINT_ENTRIES": "7", "MYNODE_LOG_SEGMENT_BYTES": "4096"}
SELDOM = {"MYNODE_CHECKPOINT_ENTRIES": "20"}
PATIENCE_S = 60
HERE = "file:///proc/self/cwd"
"""A cluster stores the URL of its backup. This one is right wherever the files are unpacked."""
MACHINES = {"a": "127.86.0.1:31605", "b": "127.86.0.2:31605", "c": "127.86.0.3:31605"}
"""The roster stores these addresses, so no other test may use their hosts."""


class Release:
    """The programs of one release, run in the directory `files`."""

    def __init__(self, commit: str, work: Path) -> None:
        self.scripts = ROOT / "tests" / "releases" / commit
        self.files = work / "files"
        self.files.mkdir()
        command = ["git", "archive", commit, "src", "docs", "README.md"]
        archive = subprocess.run(command, cwd=ROOT, capture_output=True, check=True).stdout
        subprocess.run(["tar", "-x"], cwd=work, input=archive, check=True)
        self.pages = [work / "README.md", *work.glob("docs/*.md"), *work.glob("docs/sql/*.md")]
        self.has_backups = any(work.glob("src/mynode/**/backup/format.py"))
        self.has_slots = (work / "src" / "mynode" / "mvcc" / "slots.py").exists()
        self.has_init = any(work.glob("src/mynode/**/cluster/setup"))
        (work / "token").touch(0o600)
        (work / "token").write_text(secrets.token_hex(32))
        self._environment = os.environ | {
            "PYTHONSAFEPATH": "1",  # or tests/support/grpc.py would hide the package
            "PYTHONPATH": os.pathsep.join([str(work / "src"), os.environ.get("PYTHONPATH", "")]),
            "MYNODE_LOG_LEVEL": "error",
            "PYTHONDONTWRITEBYTECODE": "",
        }
        self._token = {"MYNODE_CLUSTER_TOKEN_FILE": str(work / "token")}
        self._members = dict(enumerate(map(str, free_addresses(3)), 1))
        self.addresses = ",".join(self._members.values())
        self._running: list[str] = []

    def start(self, *arguments: object, settings: Mapping[str, str] = {}) -> subprocess.Popen[str]:
        command, pipe = [sys.executable, *map(str, arguments)], subprocess.PIPE
        environment = {**self._environment, **self._token, **settings}
        return subprocess.Popen(command, cwd=self.files, env=environment, stdin=pipe, stdout=pipe, encoding="utf-8")

    def output(self, *arguments: object) -> str:
        with self.start(*arguments) as process:
            text, _ = process.communicate()
        if process.returncode:
            sys.exit(f"{arguments} failed")
        return text

    def run(self, target: str, script: str, *, kill: bool = False) -> str:
        """The answers to a script. With `kill`, the process is killed before it closes its connection."""
        with self.start(SUPPORT / "release_scripts.py", target, self.scripts / script) as process:
            assert process.stdout is not None
            answers = "".join(iter(lambda: process.stdout.readline() or sys.exit(f"{script} failed"), "-- end\n"))
            if kill:
                process.kill()
        if script != "questions.sql" and "-- ERROR" in answers:
            sys.exit(answers)
        return answers + "-- end\n"

    @contextmanager
    def cluster(
        self, name: str, end: signal.Signals, *settings: Mapping[str, str], nodes: int = 3, cluster_id: str = "stored"
    ) -> Iterator[None]:
        """Run the first nodes of a cluster, one for each of `settings`."""
        members = ",".join(f"{number}={self._members[number]}" for number in range(1, nodes + 1))
        processes, self._running = [], list(self._members.values())[: len(settings)]
        for number, own in enumerate(settings, 1):
            keys = {"NODE_ID": number, "CLUSTER_ID": cluster_id, "LISTEN": self._members[number], "MEMBERS": members}
            keys["DATA_DIR"] = f"{name}/node-{number}"
            variables = {f"MYNODE_{key}": str(value) for key, value in keys.items()}
            processes.append(self.start("-m", "mynode", "node", settings={**variables, **own}))
        try:
            for number, process in enumerate(processes, 1):
                _wait_until_it_listens(process, self._members[number])
            yield
            time.sleep(2)  # for the followers, and for checkpoints
        finally:
            for process in processes:
                process.send_signal(end)
            for process in processes:
                process.communicate()
        (self.files / name / "cluster.toml").write_text(f'cluster_id = "{cluster_id}"\nnodes = {nodes}\n')

    def in_directory(self, name: str) -> Release:
        """The same programs, run in this new directory, and without the token of the other clusters."""
        other = copy.copy(self)
        other.files, other._token = self.files / name, {}
        other.files.mkdir()
        return other

    def back_up(self, *arguments: str) -> None:
        if self.has_backups:
            self.output("-m", "mynode", "backup", *arguments, self.addresses)
        if self.has_slots:
            _wait_until(lambda: all(map(_is_backed_up, self._running)), "the continuous backup is behind")

    def continuous_backup(self) -> dict[str, str]:
        """Create its directory and key, and return the settings for them."""
        if not self.has_slots:
            return {}
        (self.files / "continuous").mkdir()
        key = self.files / "backup-key"
        key.touch(0o600)
        key.write_text(secrets.token_hex(32))
        return {"MYNODE_BACKUP_URL": f"{HERE}/continuous", "MYNODE_BACKUP_KEY_FILE": str(key)}


def _rows(target: str, *statements: str, database: str = "mynode") -> list[tuple[object, ...]]:
    with closing(mynode.connect(target, autocommit=True, database=database)) as connection:
        cursor = connection.cursor()
        for statement in statements:
            cursor.execute(statement)
        return cursor.fetchall() if cursor.description else []


def _is_backed_up(address: str) -> bool:
    with urlopen(f"http://{address}/status") as response:
        return json.load(response)["backup_age_ms"] == 0


def _wait_until(condition: Callable[[], object], failure: str) -> None:
    deadline = time.monotonic() + PATIENCE_S
    while not condition():
        if time.monotonic() > deadline:
            sys.exit(failure)
        time.sleep(0.2)


def _wait_for_row(target: str, query: str, database: str = "mynode") -> None:
    _wait_until(lambda: _rows(target, query, database=database), f"no row came: {query}")


def _wait_until_it_listens(process: subprocess.Popen[str], address: str) -> None:
    host, port = address.split(":")
    while process.poll() is None:
        with suppress(ConnectionRefusedError), socket.create_connection((host, int(port))):
            return
        time.sleep(0.1)
    sys.exit(f"the node at {address} has ended")


def write_files(release: Release) -> None:
    """Node 1 has checkpoints and a truncated log, node 2 has only its log, and node 3 lacks the second script."""
    files, backup = release.files, release.continuous_backup()
    with release.cluster("cluster-killed", signal.SIGTERM, OFTEN | backup, backup, SELDOM | backup):
        release.run(release.addresses, "first.sql")
        release.back_up("full.backup")
    with release.cluster("cluster-killed", signal.SIGKILL, {"MYNODE_LOG_SEGMENT_BYTES": "4096"} | backup, backup):
        release.run(release.addresses, "second.sql")
        release.back_up("--since", "full.backup", "increment.backup")
    shutil.copytree(files / "cluster-killed", files / "cluster-stopped")
    with release.cluster("cluster-stopped", signal.SIGTERM, OFTEN, {}, SELDOM):
        release.output("-m", "mynode", "sql", release.addresses, "-c", "SELECT 1")
    for name in ("embedded-killed", "embedded-stopped"):
        release.run(f"file:{name}", "first.sql")
        release.run(f"file:{name}", "second.sql", kill=name == "embedded-killed")


def write_subscribed(release: Release) -> None:
    """The database `follower` has copied row 1 of `mynode`, has applied row 2, and lacks the changes after that.

    The table has no key, so a change that is applied twice shows. The cluster's id is that of `running_node`.
    """
    address = release.addresses.split(",")[0]
    table = "CREATE TABLE item (n INTEGER, body TEXT)"
    with release.cluster("subscribed", signal.SIGKILL, OFTEN, nodes=1, cluster_id="test"):
        _rows(address, "CREATE DATABASE follower", table, "ALTER TABLE item REPLICA IDENTITY FULL")
        _rows(address, "INSERT INTO item VALUES (1, 'copied')", "CREATE PUBLICATION items FOR TABLE item")
        source = f"CONNECTION 'postgresql://mynode@{address}/mynode' PUBLICATION items"
        _rows(address, table, f"CREATE SUBSCRIPTION items {source}", database="follower")
        _wait_for_row(address, "SELECT 1 FROM item WHERE n = 1", "follower")
        _rows(address, "INSERT INTO item VALUES (2, 'applied')")
        _wait_for_row(address, "SELECT 1 FROM item WHERE n = 2", "follower")
        _rows(address, "ALTER SUBSCRIPTION items DISABLE", database="follower")
        _wait_for_row(address, "SELECT 1 FROM pg_replication_slots WHERE slot_name = 'items' AND NOT active")
        _rows(address, "INSERT INTO item VALUES (3, repeat('long ', 4000))", "UPDATE item SET n = 4 WHERE n = 1")


def write_machines(release: Release) -> None:
    """The user `shop` has a table, and a job that has run twice or more. The backup has both."""

    def output(*arguments: str) -> str:
        return release.output("-m", "mynode", *arguments, "--data-dir", "a")

    def sql(text: str) -> str:
        return output("sql", "--format", "csv", "-c", text)

    with ExitStack() as running:
        for number, (name, address) in enumerate(MACHINES.items()):
            command = (
                ("join", "--token-file", f"a/join-token-{number}") if number else ("init", "--backup", f"{HERE}/backup")
            )
            place = "--foreground", "--listen", address, "--data-dir", name
            process = running.enter_context(release.start("-m", "mynode", *command, *place))
            running.callback(process.terminate)
            _wait_until_it_listens(process, address)
        sql("CREATE EXTENSION pg_cron; CREATE USER shop PASSWORD 'secret'; GRANT USAGE ON SCHEMA cron TO shop")
        sql("CREATE TABLE tick (at TIMESTAMPTZ DEFAULT now(), who TEXT DEFAULT current_user)")
        sql("ALTER TABLE tick OWNER TO shop")
        sql("SET ROLE shop; SELECT cron.schedule('tick', '2 seconds', 'INSERT INTO tick DEFAULT VALUES')")
        sql("CREATE EXTENSION pg_stat_statements; CREATE TABLE counted AS SELECT 7 AS n")
        for _ in range(3):
            sql("SELECT n FROM counted")
        _wait_until(lambda: "twice" in sql("SELECT 'twice' FROM tick OFFSET 1"), "the job does not run")
        for words in ("survives the loss of 1 node", "backup: up to date"):
            _wait_until(lambda words=words: words in output("status"), f"the status does not say: {words}")


def _stored(entry: tarfile.TarInfo) -> tarfile.TarInfo | None:
    """The entry without its owner; None for a ballast, which is megabytes without content."""
    if Path(entry.name).name == BALLAST_FILE:
        return None
    entry.uid, entry.gid, entry.uname, entry.gname = 0, 0, "", ""
    return entry


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("commit")
    parser.add_argument(
        "--interface", action="store_true", help="also list the interface that the release's pages show"
    )
    options = parser.parse_args()
    with tempfile.TemporaryDirectory() as work:
        release = Release(options.commit, Path(work))
        write_files(release)
        if release.has_slots:
            write_subscribed(release)
        if release.has_init:
            write_machines(release.in_directory("machines"))
        with tarfile.open(release.scripts / "files.tar.xz", "w:xz", preset=9) as archive:
            for path in sorted(release.files.iterdir()):
                archive.add(path, path.name, filter=_stored)
        answers = release.run("file:embedded-stopped", "questions.sql")
        with release.cluster("cluster-killed", signal.SIGTERM, {}, {}, {}):
            others = release.run(release.addresses, "questions.sql")
        if difference := "\n".join(difflib.unified_diff(answers.splitlines(), others.splitlines())):
            sys.exit(f"{difference}\nthe cluster answers differently; ask for no numbers of sequences")
        (release.scripts / "answers.sql").write_text(answers, "utf-8")
        if options.interface:
            facts = release.output(SUPPORT / "interface.py", *release.pages)
            (release.scripts / "interface.txt").write_text(facts, "utf-8")


if __name__ == "__main__":
    main()
