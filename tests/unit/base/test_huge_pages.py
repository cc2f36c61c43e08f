"""A process moves only the memory that it uses into huge pages."""

import os
import subprocess
import sys

import pytest

from mynode.tools.verification.torture.main import _clock_library

PROGRAM = """
import mmap
from mynode.base.process.huge_pages import HUGE_PAGE_BYTES, move_to_huge_pages
from mynode.base.process.memory import LinuxMemory

memory, size = LinuxMemory(), 8 * HUGE_PAGE_BYTES
used, sparse = (mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE) for _ in range(2))
used[:] = b"x" * size
sparse[::HUGE_PAGE_BYTES] = b"y" * 8
before = memory.taken_bytes()
moved = move_to_huge_pages()
grown = memory.taken_bytes() - before
assert used[:] == b"x" * size and sparse[::HUGE_PAGE_BYTES] == b"y" * 8
print(moved, grown / HUGE_PAGE_BYTES)
"""


@pytest.mark.may_skip
@pytest.mark.skipif(sys.platform != "linux", reason="needs Linux")
def test_unused_memory_stays_unused():
    moved, grown = subprocess.check_output([sys.executable, "-c", PROGRAM]).split()
    if not int(moved):
        pytest.skip("the kernel offers no huge pages")
    assert float(grown) < 2


@pytest.mark.may_skip
@pytest.mark.skipif(not _clock_library(), reason="needs libfaketime")
def test_it_works_while_the_torture_moves_the_clock():
    faked = {"LD_PRELOAD": str(_clock_library()), "FAKETIME": "+0", "FAKETIME_DONT_FAKE_MONOTONIC": "1"}
    done = subprocess.run([sys.executable, "-c", PROGRAM], env=os.environ | faked, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr
