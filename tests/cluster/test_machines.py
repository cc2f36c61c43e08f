"""`mynode init` and `mynode join` with --foreground, as in containers: refusals, secrets, and their replacement."""

import json
import os
import re
import subprocess
import sys
import time
from contextlib import ExitStack

import psycopg
import pytest

from mynode.base.security.join_token import JoinToken
from mynode.server.backup.chain import open_backups
from mynode.server.backup.continuous.sealing import read_key
from mynode.testing.cluster import free_addresses

pytestmark = pytest.mark.cluster

PASSWORD = "it's the superuser's"
BEGIN = "-----BEGIN PRIVATE KEY-----\n"
"""A key's secret begins 48 characters after it."""


class Site:
    def __init__(self, directory, stack):
        self.directory, self._stack, self.running = directory, stack, {}
        self.addresses = dict(zip(["a", "b", "c", "d", "proxy"], free_addresses(5), strict=True))
        self.environment = {**os.environ, "XDG_STATE_HOME": str(directory / "state")}
        self.backup = f"file://{directory}/backup"

    def words(self, *arguments):
        return {"args": [sys.executable, "-m", "mynode", *map(str, arguments)], "cwd": self.directory, "text": True}

    def run(self, *arguments, code=0):
        done = subprocess.run(**self.words(*arguments), env=self.environment, capture_output=True, check=False)
        assert done.returncode == code, done.stderr
        return done.stderr if code else done.stdout

    def here(self, name):
        return "--foreground", "--listen", self.addresses[name], *(() if name == "proxy" else ("--data-dir", name))

    def start(self, name, *arguments, **variables):
        log = self.directory / f"{name}.log"
        before = log.stat().st_size if log.exists() else 0
        with log.open("a") as file:
            words = self.words(*arguments, *self.here(name))
            process = subprocess.Popen(**words, env=self.environment | variables, stdout=file, stderr=file)
        self.running[name] = self._stack.enter_context(process)
        self._stack.callback(process.kill)
        until(lambda: b"listening" in log.read_bytes()[before:] or process.poll() is not None)
        assert process.poll() is None, log.read_text()

    def kill(self, name):
        self.running[name].kill()
        self.running[name].wait()

    def read(self, path):
        return (self.directory / path).read_text().strip()

    def status(self, name, *more):
        words = self.words("status", "--data-dir", name, *more)
        return subprocess.run(**words, capture_output=True, check=False).stdout

    def query(self, sql, name="proxy"):
        address = self.addresses[name]
        login = {"host": address.host, "port": address.port, "user": "mynode", "password": PASSWORD}
        with psycopg.connect(**login, autocommit=True) as connection:
            return connection.execute(sql).fetchall()


def until(condition):
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline
        time.sleep(0.2)


@pytest.fixture
def site(tmp_path):
    with ExitStack() as stack:
        site = Site(tmp_path, stack)
        site.start("a", "init", "--backup", site.backup, MYNODE_PASSWORD=PASSWORD)
        yield site


def test_refusals_a_restart_and_a_restored_file(site):
    first = JoinToken.parse(site.read("a/join-token-1"))
    site.start("b", "join", MYNODE_JOIN_TOKEN=first.text)
    for token, code, words in (
        (first.text, 1, "node 2 has used this join token already"),
        (site.read("a/proxy-token"), 2, "a proxy's token"),
        (JoinToken(first.addresses, first.fingerprint, b"a guess").text, 1, "the join token is wrong"),
        (JoinToken(first.addresses, bytes(32), first.secret).text, 1, "for another cluster"),
    ):
        assert words in site.run("join", token, *site.here("c"), code=code)
    until((site.directory / "backup" / "manifest").exists)
    assert "has a backup already" in site.run("init", "--backup", site.backup, *site.here("d"), code=2)
    until(lambda: re.match(r"at risk: only one copy(?s:.*) 2 +standby", site.status("b")))

    moving = f"ALTER SYSTEM SET backup_url = '{site.backup}-moved'; ALTER SYSTEM RESET ALL"
    site.run("sql", "--data-dir", "b", "-c", f"CREATE TABLE t AS SELECT 7 AS n; {moving}")
    until((site.directory / "backup-moved" / "manifest").exists)
    site.kill("a")
    site.start("a", "init")
    assert site.query("TABLE t", "a") == [(7,)], "run again, it starts what is there"
    assert site.query("SHOW history_retention", "a") == [("auto",)]

    site.run("backup", "full", "--data-dir", "a")
    assert "full is encrypted" in site.run("restore", "full", "--data-dir", "restored", code=2)
    site.run("restore", "full", "--backup-key-file", "a/recovery-key", "--data-dir", "restored", "--nodes", 1)
    site.start("d", "init", "--from", "restored")
    assert site.query("SELECT n, current_setting('backup_url') FROM t", "d") == [(7, "")]


def test_secrets_are_replaced_while_a_member_is_down(site):
    site.start("b", "join", "--token-file", "a/join-token-1")
    site.start("c", "join", site.read("a/join-token-2"))
    site.start("proxy", "proxy", "--join", site.read("a/proxy-token"))
    until(lambda: site.status("c").startswith("healthy"))
    site.run("sql", "--data-dir", "b", "-c", "CREATE TABLE t (n serial)")
    old_ca, *old = (site.read(f"a/{name}") for name in ("ca.crt", "ca.key", "cluster-token", "recovery-key"))
    unused = site.run("token", "--data-dir", "c").strip()
    site.kill("c")

    assert "backup-2" in site.run("rotate", "--data-dir", "b", "--backup-key-file", "new-key")

    assert site.query("INSERT INTO t DEFAULT VALUES RETURNING n") == [(1,)]
    assert "secrets were replaced" in site.run("join", unused, *site.here("d"), code=1)
    site.start("d", "join", site.run("token", "--data-dir", "b").strip())
    site.start("c", "join")
    until(lambda: site.read("c/ca.crt") == site.read("b/ca.crt") != old_ca)
    until(lambda: [site.read(each) for each in site.directory.glob("state/*/*/ca.crt")] == [site.read("b/ca.crt")])
    site.run("leave", "--data-dir", "a")
    assert site.running["a"].wait(60) == 5
    assert "Delete it" in site.run("join", unused, *site.here("a"), code=2)
    until(lambda: re.match(r"healthy(?s:.*)backup: up to date", site.status("d")))
    assert {each["node_id"] for each in json.loads(site.status("d", "--format", "json"))} == {2, 3, 4}
    assert "can be restored" in site.run("backups", "verify", f"{site.backup}-2", "--backup-key-file", "new-key")
    assert "\nfrom " in site.run("backups", "list", "--data-dir", "c")

    until(lambda: str(site.addresses["d"]) in site.read(next(site.directory.glob("state/*/*/members"))))
    site.kill("proxy")
    site.start("proxy", "proxy", "--join", site.read("a/proxy-token"))
    assert site.query("TABLE t") == [(1,)], "the token names only the node that has left, and the old CA"

    site.run("backup", "full", "--data-dir", "d")
    site.kill("d")
    public = site.run("dump", "d", "--entries", 1000).encode()
    with open_backups([site.directory / "full"], read_key(site.directory / "new-key")) as (backup,):
        public += b"".join(key + (value or b"") for key, (_, value) in backup.records())
    public += b"".join(each.read_bytes() for each in site.directory.glob("*.log"))
    new = [site.read(name) for name in ("b/ca.key", "b/cluster-token", "new-key")] + [site.read("a/join-token-1")[-64:]]
    assert [each for each in (*new, *old) if each.removeprefix(BEGIN)[48:64].encode() in public] == []
    assert PASSWORD.encode() not in public
