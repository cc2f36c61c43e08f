"""On a system without POSIX's calls, such as Windows, the network clients work and nodes say that they cannot."""

import subprocess
import sys

import pytest

PROGRAM = """
import asyncio, concurrent.futures.thread, logging, os, random, select, signal, socket, subprocess, sys, threading, time
import trio

for module, names in {
    os: "fork register_at_fork getuid geteuid pread pwrite fdatasync setsid killpg sysconf statvfs O_CLOEXEC",
    select: "poll PIPE_BUF",
    signal: "SIGKILL SIGHUP SIGSTOP SIGCONT SIGALRM SIGPIPE",
    time: "clock_gettime CLOCK_MONOTONIC CLOCK_BOOTTIME",
}.items():
    for name in names.split():
        delattr(module, name)
sys.modules.update(dict.fromkeys(["fcntl", "resource", "pwd", "grp"]))

import mynode
from mynode.tools import cli

address, directory = sys.argv[1:]
with mynode.connect(address) as connection:
    print(connection.cursor().execute("SELECT 1").fetchall())
try:
    mynode.connect(f"file:{directory}")
except mynode.Error as error:
    print(str(error).splitlines()[0])
import mynode.tools.shell.interactive

sys.stderr = sys.stdout
for sys.argv[1:] in (
    ["sql", address, "-c", "SELECT 6 * 7 AS answer", "--format", "csv"],
    ["export", address, "--output", f"{directory}/export.sql"],
    ["status", address],
    ["members", "list", address],
    ["transfer-leader", "1", address],
    ["upgrade", "finish", address],
    ["node"],
    ["cluster"],
    ["check", directory],
):
    try:
        cli.main()
    except SystemExit as end:
        print(sys.argv[1], "ends with", end.code or 0)
"""


@pytest.mark.cluster
def test_clients_need_no_posix(mynode_database, tmp_path):
    done = subprocess.run(
        [sys.executable, "-c", PROGRAM, mynode_database, tmp_path], capture_output=True, text=True, check=False
    )
    lines = done.stdout.splitlines()
    assert not done.stderr
    assert lines[0] == "[(1,)]"
    assert "an embedded database cannot run on this operating system" in lines[1]
    assert lines[2:5] == ["answer", "42", "sql ends with 0"]
    assert {"export ends with 0", "status ends with 0"} <= set(lines)
    assert {"node ends with 2", "cluster ends with 2", "check ends with 2"} <= set(lines)
    assert done.stdout.count("cannot run on this operating system") == 4, done.stdout
    assert "Traceback" not in done.stdout
