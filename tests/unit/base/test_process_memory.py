from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from mynode.base.limits import KIB
from mynode.base.process.memory import available_bytes, process_memory


def system(root: Path, files: dict[str, str]) -> Path:
    for name, text in {"proc/meminfo": "MemTotal:  4096 kB\nMemFree:  17 kB\n", **files}.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)
    return root


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, 4096 * KIB),
        ({"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "max\n"}, 4096 * KIB),
        ({"proc/self/cgroup": "0::/\n", "sys/fs/cgroup/memory.max": "3000000\n"}, 3_000_000),
        (
            {
                "proc/self/cgroup": "0::/a.slice/b.service\n",
                "sys/fs/cgroup/a.slice/memory.max": "2000000\n",
                "sys/fs/cgroup/a.slice/b.service/memory.max": "3000000\n",
            },
            2_000_000,
        ),
        (
            {
                "proc/self/cgroup": "9:name=systemd:/\n4:memory:/box\n2:cpu,cpuacct:/\n0::/\n",
                "sys/fs/cgroup/memory/memory.limit_in_bytes": "9223372036854771712\n",
                "sys/fs/cgroup/memory/box/memory.limit_in_bytes": "1000000\n",
            },
            1_000_000,
        ),
    ],
    ids=["machine", "unlimited", "container", "service", "version 1"],
)
def test_the_least_limit_counts(tmp_path: Path, files: dict[str, str], expected: int) -> None:
    assert available_bytes(system(tmp_path, files)) == expected


def test_where_nobody_can_tell(tmp_path: Path) -> None:
    assert available_bytes(tmp_path) is None


def test_what_a_process_takes_follows_what_it_holds() -> None:
    if process_memory() is None:
        pytest.skip("only Linux says how much memory a process takes")
    program = Path(__file__).with_name("hold_memory.py")  # in a process of its own: other tests leave gaps in this one
    subprocess.run([sys.executable, program], check=True, timeout=60)
