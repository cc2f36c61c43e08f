"""The watchdog ends a process that hangs in any way, and no other."""

import os
import signal
import subprocess
import sys
import time

import pytest

from mynode.base.process.exit_codes import EXIT_HUNG

LIMIT_S = 0.2
PROGRAM = f"""
import ctypes, os, re, signal, sys, threading, time
from mynode.base.process.watchdog import watchdog

def the_work():
    exec(sys.argv[1])

with watchdog({LIMIT_S}) as beat:
    the_work()
"""


def start(work):
    return subprocess.Popen([sys.executable, "-c", PROGRAM, work], stdout=subprocess.PIPE, stderr=subprocess.PIPE)


@pytest.mark.parametrize(
    "hang",
    [
        "while True: pass",
        "re.match('(a*)*b', 'a' * 100)",
        "threading.Event().wait()",
        # Only here does the wait for the GIL cost enough for its timer, so no second alarm cuts a traceback short.
        "sys.setswitchinterval(0.0005); ctypes.PyDLL(None).sleep(1000)",
    ],
)
def test_a_hang_ends_the_process_with_a_traceback(hang):
    with start(hang) as process:
        _, errors = process.communicate()
    assert process.returncode == EXIT_HUNG
    assert b"in the_work" in errors


def test_a_stopped_process_goes_on():
    with start("os.kill(os.getpid(), signal.SIGSTOP); beat()") as process:
        os.waitid(os.P_PID, process.pid, os.WSTOPPED)
        time.sleep(3 * LIMIT_S)  # The stop must outlast the limit.
        process.send_signal(signal.SIGCONT)
        assert process.communicate() == (b"", b"")
    assert process.returncode == 0


def test_beats_keep_a_process_alive():
    with start("for _ in range(100): time.sleep(0.005); beat()") as process:
        assert process.communicate() == (b"", b"")
    assert process.returncode == 0
