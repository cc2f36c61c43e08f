"""Stores what a release writes and answers, for tests/releases/: `python tools/store_release.py COMMIT`.

Write three scripts in tests/releases/COMMIT/ first, starting from those of the last release:

| script          | is                                                                      |
|-----------------|-------------------------------------------------------------------------|
| `first.sql`     | data and definitions, which end up in checkpoints and the full backup   |
| `second.sql`    | changes that are only in the raft logs and in the incremental backup    |
| `questions.sql` | statements that show every row and the meaning of every definition      |

The tool takes the release from git, runs it, and adds `files.tar.xz`, `answers.sql` and, with `--interface`,
`interface.txt`. If the release needs packages that this version does not, put them on PYTHONPATH.
"""

from __future__ import annotations

import argparse
import difflib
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
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path

from mynode.testing.cluster import free_addresses

ROOT = Path(__file__).parent.parent
SUPPORT = ROOT / "tests" / "support"
OFTEN = {"MYNODE_CHECKPOINT_ENTRIES": "7", "MYNODE_LOG_SEGMENT_BYTES": "4096"}
SELDOM = {"MYNODE_CHECKPOINT_ENTRIES": "20"}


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
        self.has_backups = (work / "src" / "mynode" / "backup").is_dir()
        (work / "token").touch(0o600)
        (work / "token").write_text(secrets.token_hex(32))
        self._environment = os.environ | {
            "PYTHONSAFEPATH": "1",  # or tests/support/grpc.py would hide the package
            "PYTHONPATH": os.pathsep.join([str(work / "src"), os.environ.get("PYTHONPATH", "")]),
            "MYNODE_CLUSTER_TOKEN_FILE": str(work / "token"),
            "MYNODE_LOG_LEVEL": "error",
            "PYTHONDONTWRITEBYTECODE": "",
        }
        self._members = dict(enumerate(map(str, free_addresses(3)), 1))
        self.addresses = ",".join(self._members.values())

    def start(self, *arguments: object, settings: Mapping[str, str] = {}) -> subprocess.Popen[str]:
        command, pipe = [sys.executable, *map(str, arguments)], subprocess.PIPE
        environment = {**self._environment, **settings}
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
    def cluster(self, name: str, end: signal.Signals, *settings: Mapping[str, str]) -> Iterator[None]:
        """Run the first nodes of a cluster of three, one for each of `settings`."""
        members = ",".join(f"{number}={address}" for number, address in self._members.items())
        processes = []
        for number, own in enumerate(settings, 1):
            keys = {"NODE_ID": number, "CLUSTER_ID": "stored", "LISTEN": self._members[number], "MEMBERS": members}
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
        (self.files / name / "cluster.toml").write_text('cluster_id = "stored"\nnodes = 3\n')

    def back_up(self, *arguments: str) -> None:
        if self.has_backups:
            self.output("-m", "mynode", "backup", *arguments, self.addresses)


def _wait_until_it_listens(process: subprocess.Popen[str], address: str) -> None:
    while process.poll() is None:
        with suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", int(address.split(":")[1]))):
            return
        time.sleep(0.1)
    sys.exit(f"the node at {address} has ended")


def write_files(release: Release) -> None:
    """Node 1 has checkpoints and a truncated log, node 2 has only its log, and node 3 lacks the second script."""
    files = release.files
    with release.cluster("cluster-killed", signal.SIGTERM, OFTEN, {}, SELDOM):
        release.run(release.addresses, "first.sql")
        release.back_up("full.backup")
    with release.cluster("cluster-killed", signal.SIGKILL, {"MYNODE_LOG_SEGMENT_BYTES": "4096"}, {}):
        release.run(release.addresses, "second.sql")
        release.back_up("--since", "full.backup", "increment.backup")
    shutil.copytree(files / "cluster-killed", files / "cluster-stopped")
    with release.cluster("cluster-stopped", signal.SIGTERM, OFTEN, {}, SELDOM):
        release.output("-m", "mynode", "sql", release.addresses, "-c", "SELECT 1")
    for name in ("embedded-killed", "embedded-stopped"):
        release.run(f"file:{name}", "first.sql")
        release.run(f"file:{name}", "second.sql", kill=name == "embedded-killed")


def _anonymous(entry: tarfile.TarInfo) -> tarfile.TarInfo:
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
        with tarfile.open(release.scripts / "files.tar.xz", "w:xz") as archive:
            for path in sorted(release.files.iterdir()):
                archive.add(path, path.name, filter=_anonymous)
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
