from __future__ import annotations

import socket
from contextlib import closing
from pathlib import Path

import pytest

from mynode.base.disk.real import RealDisk
from mynode.base.errors import AddressInUseError, ConfigError, DataDirectoryError
from mynode.config import load_config
from mynode.raft.effects import HardState, Persist
from mynode.raft.messages import Entry, EntryKind
from mynode.storage.data_directory import DataDirectory
from mynode.storage.raft_log import RaftLog
from mynode.tools.cluster.directory import (
    check_addresses_free,
    check_data_is_there,
    local_members,
    open_cluster_directory,
    write_node_configs,
)


def test_the_cluster_id_is_made_once_and_kept(tmp_path: Path) -> None:
    members = local_members(5, 9601)
    with open_cluster_directory(tmp_path / "new" / "data", members) as plan:
        first = plan.cluster_id
    with open_cluster_directory(tmp_path / "new" / "data", members) as plan:
        assert plan.cluster_id == first


def test_each_node_gets_a_configuration_that_loads(tmp_path: Path) -> None:
    with open_cluster_directory(tmp_path, local_members(3, 9601)) as plan:
        write_node_configs(plan, {"log_level": "debug"})
        configs = [load_config(plan.config_file(number)) for number in (1, 2, 3)]
    assert [config.node_id for config in configs] == [1, 2, 3]
    assert [str(config.listen) for config in configs] == ["127.0.0.1:9601", "127.0.0.1:9602", "127.0.0.1:9603"]
    assert {config.cluster_id for config in configs} == {plan.cluster_id}
    assert configs[1].data_dir == tmp_path / "node-2"
    assert sorted(configs[1].peers) == [1, 3]
    assert configs[0].log_level == "debug"


def test_a_second_launcher_on_the_same_directory_is_refused(tmp_path: Path) -> None:
    members = local_members(1, 9601)
    with (
        open_cluster_directory(tmp_path, members),
        pytest.raises(DataDirectoryError, match="in use by another running cluster"),
        open_cluster_directory(tmp_path, members),
    ):
        pass


def test_a_directory_of_another_size_is_refused(tmp_path: Path) -> None:
    with open_cluster_directory(tmp_path, local_members(3, 9601)):
        pass
    with (
        pytest.raises(DataDirectoryError, match="belongs to a cluster of 3 nodes, not 5"),
        open_cluster_directory(tmp_path, local_members(5, 9601)),
    ):
        pass


def test_a_directory_that_cannot_be_made_is_one_clear_line(tmp_path: Path) -> None:
    (tmp_path / "file").write_text("")
    with (
        pytest.raises(DataDirectoryError, match=r"file/data: Not a directory$"),
        open_cluster_directory(tmp_path / "file" / "data", local_members(1, 9601)),
    ):
        pass


def test_a_damaged_cluster_file_is_named(tmp_path: Path) -> None:
    (tmp_path / "cluster.toml").write_text("nodes = 1\n")
    with (
        pytest.raises(DataDirectoryError, match=r"cluster\.toml is damaged"),
        open_cluster_directory(tmp_path, local_members(1, 9601)),
    ):
        pass


def test_a_taken_port_is_named() -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
        with pytest.raises(AddressInUseError, match=f"cannot listen on 127.0.0.1:{port}: Address already in use"):
            check_addresses_free(local_members(1, port).values())
    check_addresses_free(local_members(1, port).values())


@pytest.mark.parametrize(("nodes", "base_port"), [(0, 9601), (10, 9601), (3, 65_534), (1, 0)])
def test_impossible_clusters_are_refused(nodes: int, base_port: int) -> None:
    with pytest.raises(ConfigError):
        local_members(nodes, base_port)


def test_an_interrupted_restore_does_not_become_an_empty_cluster(tmp_path: Path) -> None:
    (tmp_path / "unfinished").mkdir()
    with pytest.raises(DataDirectoryError, match="not finished"), open_cluster_directory(tmp_path, local_members(1, 1)):
        pass


@pytest.mark.parametrize("left", range(6))
def test_a_majority_without_data_is_not_started_beside_the_rest(tmp_path: Path, left: int) -> None:
    with open_cluster_directory(tmp_path, local_members(5, 9601)) as plan:
        for node in range(1, left + 1):
            DataDirectory.open(plan.node_directory(node), node, plan.cluster_id).close()
        check_data_is_there(plan)  # The first start was interrupted.
        for node in range(1, left + 1):
            with closing(RaftLog.open(RealDisk(plan.node_directory(node)))) as raft_log:
                raft_log.append([Persist(1, HardState(1, None), (Entry(1, 1, EntryKind.NOOP, b"", b""),))])
        if left not in (1, 2):
            check_data_is_there(plan)
            return
        with pytest.raises(DataDirectoryError, match="3,4,5 have no data") as caught:
            check_data_is_there(plan)
    assert f"mynode recover {plan.node_directory(1)} " in str(caught.value.hint)
