"""Moves the memory of a busy process into huge pages. Works only on Linux 6.1 and later, and does nothing elsewhere.

A node runs much code for a moment each time that it wakes, and Python's code and objects are spread over thousands of
pages. A huge page replaces 512. Without this, `select-only:16` (benches/postgres.py) takes about a tenth more
processor time in a virtual machine.

Asking for huge pages in advance would make an idle node larger. So only ranges that are in use are moved, afterwards.
"""

from __future__ import annotations

import ctypes
import mmap
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from mynode.base.limits import MIB
from mynode.base.process.resting import then_rest

HUGE_PAGE_BYTES: Final = 2 * MIB
_MOST_UNUSED: Final = 1 / 16
"""The share of a range that may be unused. It takes memory afterwards."""
_REST: Final = 4
"""A move stops every thread that needs a new page. So a rest follows, this many times as long."""
_MADV_COLLAPSE: Final = 25
_SETTING: Final = Path("/sys/kernel/mm/transparent_hugepage/enabled")
_PRIVATE_MEMORY: Final = re.compile(rb"^(\w+)-(\w+) rw-p 0+ 00:00 0 *(?:\[heap\])?$", re.MULTILINE)


def move_to_huge_pages() -> int:
    """Returns how many huge pages hold the ranges that are in use. No content changes, so any thread can call this."""
    try:
        mappings = b"" if "[never]" in _SETTING.read_text() else Path("/proc/self/maps").read_bytes()
    except OSError:
        return 0
    library, length = ctypes.CDLL(None), ctypes.c_size_t(HUGE_PAGE_BYTES)
    in_use = ctypes.create_string_buffer(HUGE_PAGE_BYTES // mmap.PAGESIZE)
    moved = 0
    for start in map(ctypes.c_void_p, _starts(mappings)):
        # Either call fails if the range has been freed meanwhile, and the second if no huge page is free.
        if library.mincore(start, length, in_use) == 0 and in_use.raw.count(0) <= len(in_use) * _MOST_UNUSED:
            with then_rest(_REST):
                moved += library.madvise(start, length, _MADV_COLLAPSE) == 0
    return moved


def _starts(mappings: bytes) -> Iterator[int]:
    for mapping in _PRIVATE_MEMORY.finditer(mappings):
        low, high = int(mapping[1], 16), int(mapping[2], 16)
        yield from range(low + -low % HUGE_PAGE_BYTES, high - HUGE_PAGE_BYTES + 1, HUGE_PAGE_BYTES)
