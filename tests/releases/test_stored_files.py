"""The files that each release has written open whole. tools/store_release.py makes them, and says what they contain."""

from __future__ import annotations

import re
import signal
import tarfile
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace

import pytest
import trio

import mynode
from mynode.base.disk.real import RealDisk
from mynode.base.errors import DiskError
from mynode.machine.machine import Machine
from mynode.mvcc import keyspace
from mynode.server.backup.continuous.archive import open_archive
from mynode.server.node.files import NodeFiles
from mynode.testing.database import running_node
from mynode.tools.cluster.admin.continuous import verify
from mynode.tools.cluster.admin.restore import restore
from mynode.tools.inspect.check import run_check
from mynode.tools.inspect.dump import run_dump
from mynode.tools.inspect.repair import run_repair
from mynode.upgrade.utc_times import with_utc_times
from tests.support.launched import launched
from tests.support.release_scripts import answers
from tests.support.source_server import eventually, run

HERE = Path(__file__).parent
RELEASES = sorted(path.parent.name for path in HERE.glob("*/files.tar.xz"))
WITH_BACKUPS = [release for release in RELEASES if release != "306218a"]
WITH_SLOTS = [release for release in WITH_BACKUPS if release not in ("d7b95e6", "f7b6e3a")]
WITH_MACHINES = [release for release in WITH_SLOTS if release != "6a5d4345"]


def unpacked(release: str, name: str, directory: Path) -> Path:
    with tarfile.open(HERE / release / "files.tar.xz") as archive:
        for member in archive:
            if member.isfile() and member.name.split("/")[0] == name:
                (directory / member.name).parent.mkdir(parents=True, exist_ok=True)
                (directory / member.name).write_bytes(archive.extractfile(member).read())
                (directory / member.name).chmod(member.mode)
    return directory / name


def assert_answers(release: str, target: str) -> None:
    with answers(target, HERE / release / "questions.sql") as found:
        assert found.splitlines() == (HERE / release / "answers.sql").read_text("utf-8").splitlines()


def contents(directory: Path) -> dict[bytes, tuple[int, bytes]]:
    """The catalog, rows, indexes and counters of a node, with their versions, after its whole log."""
    with closing(NodeFiles.open(RealDisk(directory), "")) as files:
        machine, log = Machine(files.engine), files.raft_log
        while entries := log.read(machine.applied_index + 1, log.last_index, 2**20):
            machine.apply(entries)
        return {key: record for key, record in machine.view().tree.scan(b"", keyspace.MACHINE) if record[1] is not None}


def without_versions(directory: Path) -> dict[bytes, bytes]:
    """What a restored cluster shares with its original."""
    own = keyspace.GARBAGE, keyspace.ID_OFFSET, keyspace.IDENTITY, keyspace.TAKEN_IDS, keyspace.BACKUP
    records = contents(directory).items()
    return {key: value for key, (_, value) in records if not (key.startswith(own) or keyspace.is_note(key))}


def test_the_releases() -> None:
    assert {"306218a", "d7b95e6", "f7b6e3a", "6a5d4345", "7740a554"} <= set(RELEASES)


@pytest.mark.parametrize("name", ["embedded-stopped", "embedded-killed"])
@pytest.mark.parametrize("release", RELEASES)
def test_an_embedded_database(release: str, name: str, tmp_path: Path) -> None:
    directory = unpacked(release, name, tmp_path)
    assert_answers(release, f"file:{directory}")
    assert run_check(directory) == 0


@pytest.mark.cluster
@pytest.mark.parametrize("release", ["306218a", "6a5d4345", "7740a554"])
async def test_a_killed_cluster(release: str, tmp_path: Path) -> None:
    async with launched(unpacked(release, "cluster-killed", tmp_path)) as launcher:
        await launcher.hear("MyNode is ready")
        # Node 3 has missed entries, so it answers only after the others have sent them.
        await trio.to_thread.run_sync(assert_answers, release, str(launcher.addresses[2]))
        launcher.process.send_signal(signal.SIGTERM)
        assert await launcher.end() == 0


@pytest.mark.parametrize("release", RELEASES)
def test_nodes_agree_however_far_their_checkpoints_had_come(release: str, tmp_path: Path) -> None:
    killed, stopped = (unpacked(release, name, tmp_path) for name in ("cluster-killed", "cluster-stopped"))
    first, *others = map(contents, (killed / "node-1", killed / "node-2", *sorted(stopped.glob("node-*"))))
    assert len(first) > 100
    assert others == [first] * 4
    assert run_check(stopped) == 0


@pytest.mark.parametrize("release", RELEASES)
def test_the_tools_read_the_files_and_leave_them_alone(
    release: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    directory = unpacked(release, "cluster-killed", tmp_path)
    before = {path: path.read_bytes() for path in directory.glob("*/*")}
    assert (run_check(directory), run_repair(directory), run_dump(directory, rows=1, entries=100)) == (0, 0, 0)
    assert "malformed" not in capsys.readouterr().out
    assert {path: path.read_bytes() for path in directory.glob("*/*")} == before


@pytest.mark.parametrize("release", WITH_BACKUPS)
def test_backups(release: str, tmp_path: Path) -> None:
    backups = [unpacked(release, name, tmp_path) for name in ("full.backup", "increment.backup")]
    restore(list(map(str, backups)), tmp_path / "restored", 1, None, None)
    original = unpacked(release, "cluster-killed", tmp_path) / "node-2"
    assert without_versions(tmp_path / "restored" / "node-1") == without_versions(original)


@pytest.mark.parametrize("release", WITH_SLOTS)
def test_a_continuous_backup(release: str, tmp_path: Path) -> None:
    url, key = unpacked(release, "continuous", tmp_path).as_uri(), unpacked(release, "backup-key", tmp_path)
    assert verify(open_archive(url, key)) == 0
    restore([url], tmp_path / "restored", 1, None, key)
    original = unpacked(release, "cluster-killed", tmp_path) / "node-2"
    assert without_versions(tmp_path / "restored" / "node-1") == without_versions(original)


@pytest.mark.cluster
@pytest.mark.parametrize("release", WITH_SLOTS)
def test_a_subscription_goes_on_where_it_was(release: str, tmp_path: Path) -> None:
    with running_node(unpacked(release, "subscribed", tmp_path)) as address:
        source, follower = (f"postgresql://mynode@{address}/{name}" for name in ("mynode", "follower"))
        rows = "SELECT n, length(body) FROM item ORDER BY n"
        assert run(follower, rows) == [(1, 6), (2, 7)]
        run(follower, f"ALTER SUBSCRIPTION items CONNECTION '{source}'", "ALTER SUBSCRIPTION items ENABLE")
        run(source, "INSERT INTO item VALUES (5, 'new')")
        eventually(lambda: run(follower, rows), [(2, 7), (3, 20_000), (4, 6), (5, 3)])


@pytest.mark.parametrize("name", ["embedded-stopped", "embedded-killed"])
@pytest.mark.parametrize("release", WITH_MACHINES)
def test_the_history(release: str, name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The node's clock is set back to the day of the files, or their history would expire."""
    with tarfile.open(HERE / release / "files.tar.xz") as archive:
        age = datetime.now(UTC) - datetime.fromtimestamp(max(member.mtime for member in archive), UTC)
    monkeypatch.setattr(
        "mynode.server.node.surroundings.datetime", SimpleNamespace(now=lambda zone: datetime.now(zone) - age)
    )
    with closing(mynode.connect(f"file:{unpacked(release, name, tmp_path)}", autocommit=True)) as old:
        cursor = old.cursor()

        def rows(sql: str) -> list[tuple[object, ...]]:
            cursor.execute(sql)
            return cursor.fetchall()

        changes = rows("""SELECT version, committed_at, updated, deleted, truncated FROM mynode_changes
                          WHERE relname = 'account' ORDER BY version""")
        assert [each[2:] for each in changes] == [(2, 0, 0), (0, 1, 0), (0, 0, 2), (2, 0, 0)]
        past = "SELECT id, balance, length(remark) FROM account FOR SYSTEM_TIME AS OF {} ORDER BY id"
        assert [rows(past.format(version - 1)) for version, *_ in changes] == [
            [(1, 10, None), (2, 20, 20_000), (3, 30, None)],
            [(1, 11, None), (2, 21, 20_000), (3, 30, None)],
            [(1, 11, None), (3, 30, None)],
            [(1, 1100, None), (3, 3000, None)],
        ]
        between_scripts = changes[0][1] + timedelta(milliseconds=100)
        assert rows(past.format(f"'{between_scripts}'")) == rows(past.format(changes[0][0]))
        [(dropped,)] = rows("SELECT version FROM mynode_changes WHERE relname = 'dropped'")
        assert rows(f"SELECT id FROM dropped AS OF SYSTEM TIME {dropped - 1} ORDER BY id") == [(1,), (2,)]


def test_an_interrupted_conversion_continues(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    expected = contents(unpacked("306218a", "cluster-killed", tmp_path / "once") / "node-1")
    directory = unpacked("306218a", "cluster-killed", tmp_path) / "node-1"
    rename = RealDisk.rename

    def rename_and_fail(disk: RealDisk, old: str, new: str) -> None:
        rename(disk, old, new)
        raise DiskError("the power is gone")

    with monkeypatch.context() as patch:
        patch.setattr(RealDisk, "rename", rename_and_fail)
        segments = list(directory.glob("raft-*.log"))
        assert len(segments) > 1
        for _ in segments:
            with pytest.raises(DiskError, match="the power is gone"):
                contents(directory)
    assert contents(directory) == expected


def test_old_definitions_do_not_depend_on_the_session(tmp_path: Path) -> None:
    """The oldest release had only UTC and one schema."""
    with closing(mynode.connect(f"file:{unpacked('306218a', 'embedded-killed', tmp_path)}", autocommit=True)) as old:
        cursor = old.cursor()
        for statement in (
            "CREATE SCHEMA other",
            "CREATE TABLE other.book (author INTEGER)",
            "SET search_path = other, public",
            "SET timezone = 'Asia/Tokyo'",
            "INSERT INTO defaults (id) VALUES (2)",
            "SELECT count(DISTINCT noon), (SELECT count(*) FROM totals) FROM defaults",
        ):
            cursor.execute(statement)
        assert cursor.fetchall() == [(1, 2)]


def test_old_databases_keep_their_stemmers_and_new_ones_get_the_new(tmp_path: Path) -> None:
    directory = unpacked("6a5d4345", "embedded-stopped", tmp_path)
    with closing(mynode.connect(f"file:{directory}", autocommit=True)) as old:
        cursor = old.cursor()
        cursor.execute("INSERT INTO note (id, body) SELECT n, 'added' FROM generate_series(100, 300) n")
        cursor.execute("EXPLAIN SELECT id FROM note WHERE to_tsvector('mine', body) @@ 'cafe'")
        assert "Index" in str(cursor.fetchall())
        cursor.execute("CREATE DATABASE later")
        cursor.execute("CREATE DATABASE copied TEMPLATE mynode")
        for name, lexeme in {"mynode": "ad", "postgres": "ad", "copied": "ad", "later": "add"}.items():
            cursor.execute(f"SET database = {name}")
            cursor.execute("SELECT ts_lexize('english_stem', 'added')")
            assert cursor.fetchall() == [([lexeme],)], name


def test_old_times_get_their_offset_once() -> None:
    old = "at > '2026-01-01' AND t = '2026-01-01' "
    old += "AND TIMESTAMPTZ '2026-01-01 08:00' < '2027-01-01'::TIMESTAMP WITH TIME ZONE"
    new = with_utc_times(old, zoned_columns={"at"})
    assert re.findall("'(.*?)'", new) == [
        "2026-01-01 00:00+00",
        "2026-01-01",
        "2026-01-01 08:00+00",
        "2027-01-01 00:00+00",
    ]
    assert with_utc_times(new, zoned_columns={"at"}) == new
