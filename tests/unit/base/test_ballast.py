"""The ballast keeps space from other programs, and holes return it to them."""

from contextlib import closing

import pytest

from mynode.base.disk.ballast import BALLAST_FILE, LAST_BYTES, BallastedDisk
from mynode.base.disk.memory import MemoryDisk
from mynode.base.disk.real import RealDisk
from mynode.base.errors import DiskFullError
from mynode.base.limits import KIB, MIB


def test_writes_take_the_ballast_as_they_need_it_and_the_log_takes_the_last():
    plain = MemoryDisk(capacity_bytes=2 * MIB)
    BallastedDisk(plain, "log").resize_ballast(MIB)
    plain.crash()
    plain.foreign_bytes = plain.room_bytes()
    disk = BallastedDisk(plain, "log")
    assert (disk.space().free_bytes, disk.list()) == (MIB, [])
    pages = disk.create("pages")
    pages.write(0, bytes(100 * KIB))
    assert disk.has_drawn
    assert plain.room_bytes() < 100 * KIB
    with pytest.raises(DiskFullError):
        pages.write(0, bytes(MIB))
    assert disk.ballast_bytes == LAST_BYTES
    disk.create("log-1").write(0, bytes(LAST_BYTES))


def test_real_files_take_and_return_their_blocks(tmp_path):
    disk = BallastedDisk(RealDisk(tmp_path), "log")
    disk.resize_ballast(MIB)
    assert (tmp_path / BALLAST_FILE).stat().st_blocks * 512 >= MIB
    with closing(disk.create("pages")) as file:
        file.write(0, b"x" * MIB)
        assert file.punch(4 * KIB, MIB - 8 * KIB)
        assert file.read(0, MIB) == b"x" * 4 * KIB + bytes(MIB - 8 * KIB) + b"x" * 4 * KIB
    assert (tmp_path / "pages").stat().st_blocks * 512 < MIB / 2
