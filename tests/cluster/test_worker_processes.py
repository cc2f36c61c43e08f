"""Workers as real processes, on a machine that `mynode init` has set up: TLS, new secrets, signals."""

import json
import os
import signal
import socket
import ssl
import subprocess
import sys
from base64 import b64encode
from contextlib import ExitStack, closing, suppress
from pathlib import Path
from urllib.request import Request, urlopen

import psycopg
import pytest

from mynode.server.workers.forking import ForkedWorker
from mynode.tools.cluster import fork_server
from mynode.tools.verification.workloads.holders import HOLDERS
from tests.cluster.test_machines import PASSWORD, Site, until
from tests.support.examples import SEED

pytestmark = pytest.mark.cluster


@pytest.fixture
def site(tmp_path):
    with ExitStack() as stack:
        site = Site(tmp_path, stack)
        site.connect = lambda name="a": stack.enter_context(connect(site, name))
        site.start("a", "init", "--backup", site.backup, MYNODE_PASSWORD=PASSWORD, MYNODE_WORKERS="2")
        until(lambda: all(each["is_ready"] for each in workers(site)))
        yield site


def connect(site, name):
    address = site.addresses[name]
    tls = {"sslmode": "verify-full", "sslrootcert": site.directory / "a/ca.crt"} if name == "a" else {}
    return closing(
        psycopg.connect(host=address.host, port=address.port, user="mynode", password=PASSWORD, autocommit=True, **tls)
    )


def workers(site):
    address, login = site.addresses["a"], b64encode(f"mynode:{PASSWORD}".encode()).decode()
    request = Request(f"https://{address}/status", headers={"Authorization": f"Basic {login}"})
    with urlopen(request, context=ssl.create_default_context(cafile=site.directory / "a/ca.crt")) as response:
        return json.load(response)["workers"]


def in_worker(site, name):
    """A connection whose session is in a worker. The core keeps the first ones."""

    def count():
        return sum(each["sessions"] for each in workers(site))

    for _ in range(10):
        before, client = count(), site.connect(name)
        client.execute("SELECT 1")
        if count() > before:
            return client
    pytest.fail("no worker takes a session")


def is_running(pid):
    with suppress(FileNotFoundError, ProcessLookupError):
        return Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] != "Z"
    return False


def parent_of(pid):
    return int(Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[1])


def test_workers_serve_tls_and_the_proxy_through_new_secrets_and_their_own_deaths(site):
    site.start("proxy", "proxy", "--join", site.read("a/proxy-token"))
    site.run("rotate", "--data-dir", "a", "--backup-key-file", "new-key")
    until(lambda: [site.read(each) for each in site.directory.glob("state/*/*/ca.crt")] == [site.read("a/ca.crt")])
    direct, proxied = in_worker(site, "a"), in_worker(site, "proxy")
    direct.execute("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0)")
    direct.execute("BEGIN; UPDATE t SET n = 1 WHERE id = 1")
    proxied.execute("BEGIN")
    proxied.execute("UPDATE t SET n = 2 WHERE id = 2")
    before = workers(site)
    assert f"worker 1: pid {before[0]['pid']}," in site.status("a")

    for each in before:
        os.kill(each["pid"], signal.SIGKILL)

    with pytest.raises(psycopg.OperationalError):
        direct.execute("COMMIT")
    proxied.execute("UPDATE t SET n = n + 10")
    proxied.execute("COMMIT")
    until(lambda: [(each["is_ready"], each["restarts"]) for each in workers(site)] == [(True, 1)] * 2)
    assert site.connect().execute("SELECT n FROM t ORDER BY id").fetchall() == [(10,), (12,)]

    pids = [each["pid"] for each in workers(site)]
    os.kill(pids[0], signal.SIGSTOP)
    site.kill("a")
    until(lambda: not any(map(is_running, pids)))


def test_the_proxys_sessions_leave_stopped_workers_and_direct_ones_wait(site):
    site.start("proxy", "proxy", "--join", site.read("a/proxy-token"))
    direct, proxied = in_worker(site, "a"), in_worker(site, "proxy")
    direct.execute("CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t VALUES (1, 0), (2, 0)")
    direct.execute("BEGIN; UPDATE t SET n = 1 WHERE id = 1")
    proxied.execute("BEGIN; UPDATE t SET n = 2 WHERE id = 2")
    pids = [each["pid"] for each in workers(site)]

    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    proxied.execute("UPDATE t SET n = n + 10 WHERE id = 2; COMMIT")

    assert all(map(is_running, pids))
    for pid in pids:
        os.kill(pid, signal.SIGCONT)
    direct.execute("COMMIT")
    assert direct.execute("SELECT n FROM t ORDER BY id").fetchall() == [(1,), (12,)]


def test_workers_return_whenever_their_fork_server_is_killed(site):
    site.connect().execute("CREATE TABLE t AS SELECT 0 AS n")
    for count in (1, 2):
        before = {each["pid"] for each in workers(site)}
        os.kill(parent_of(min(before)), signal.SIGKILL)
        until(lambda before=before: all(each["is_ready"] and each["pid"] not in before for each in workers(site)))
        assert in_worker(site, "a").execute("UPDATE t SET n = n + 1 RETURNING n").fetchall() == [(count,)]

    pids = [each["pid"] for each in workers(site)]
    pids.append(parent_of(pids[0]))
    site.kill("a")
    until(lambda: not any(map(is_running, pids)))


def test_no_fork_server_starts_with_other_code_than_its_cores():
    command = [sys.executable, "-c", fork_server._PROGRAM, "the digest of another release", str(os.getpid())]
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    assert done.returncode == 1
    assert "restart the node" in done.stderr


def test_only_a_stopped_or_sleeping_process_has_not_worked():
    with subprocess.Popen(["sh", "-c", "read line; while :; do :; done"], stdin=subprocess.PIPE) as process:
        worker = ForkedWorker(*socket.socketpair(), process.kill)
        with closing(worker):
            until(lambda: not worker.has_worked(process.pid))
            process.stdin.close()
            until(lambda: worker.has_worked(process.pid))
            assert all(worker.has_worked(process.pid) for _ in range(100))
            process.send_signal(signal.SIGSTOP)
            until(lambda: not worker.has_worked(process.pid))


def test_sigterm_to_all_processes_drains_the_workers(site):
    client = in_worker(site, "a")
    client.execute("CREATE TABLE t (n int); BEGIN; INSERT INTO t VALUES (1)")
    pids = [each["pid"] for each in workers(site)]

    for pid in (*pids, site.running["a"].pid):
        os.kill(pid, signal.SIGTERM)

    until(lambda: "leadership not handed over" in site.read("a.log"))
    client.execute("COMMIT")
    assert site.running["a"].wait(60) == 0
    until(lambda: not any(map(is_running, pids)))


@pytest.mark.parametrize(
    "options",
    [
        ["--fault=leader killed", "--fault=leader isolated"],
        ["--mild", *(f"--workload={kind.name}" for kind in HOLDERS)],
    ],
    ids=["all workloads", "behind the proxy"],
)
def test_the_torture_finds_nothing_wrong_with_workers(tmp_path, options):
    command = [sys.executable, "-m", "mynode", "torture", "--workers=2", f"--seed={SEED}", f"--out={tmp_path}"]
    command += ["--seconds=20", "--fault=worker killed", "--fault=worker paused", *options]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "gets SIG" in done.stdout or "--mild" not in options
