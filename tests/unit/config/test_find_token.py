"""Where a node finds the cluster's token, and when it does without one."""

from __future__ import annotations

from pathlib import Path

import pytest

from mynode.base.errors import ConfigError
from mynode.base.security.cluster_token import ClusterToken
from mynode.config import NodeConfig
from mynode.server.node.running import find_token

HERE = {1: "127.0.0.1:9601", 2: "localhost:9602", 3: "[::1]:9603"}
ELSEWHERE = {1: "127.0.0.1:9601", 2: "db2:9601"}


def config(directory: Path, **more: object) -> NodeConfig:
    values = {"node_id": 1, "cluster_id": "c", "listen": "127.0.0.1:9601", "data_dir": directory / "node-1", **more}
    return NodeConfig.of(values)


def test_a_node_by_itself_needs_none(tmp_path: Path) -> None:
    assert find_token(config(tmp_path)) is None
    assert list(tmp_path.iterdir()) == []


def test_nodes_on_one_machine_make_one_and_share_it(tmp_path: Path) -> None:
    made = find_token(config(tmp_path, members=HERE))
    assert made == ClusterToken.read(tmp_path / "cluster-token")
    assert find_token(config(tmp_path, node_id=2, data_dir=tmp_path / "node-2", members=HERE)) == made
    assert find_token(config(tmp_path, node_id=4, join=["127.0.0.1:9601"])) == made
    assert find_token(config(tmp_path)) == made


@pytest.mark.parametrize("others", [{"members": ELSEWHERE}, {"join": ["127.0.0.1:9601"]}])
def test_others_have_to_be_given_one(tmp_path: Path, others: dict[str, object]) -> None:
    with pytest.raises(ConfigError, match="node 1 has no cluster token, which it needs"):
        find_token(config(tmp_path, **others))
    given = ClusterToken.make(tmp_path / "given")
    assert find_token(config(tmp_path, cluster_token_file=tmp_path / "given", **others)) == given


def test_a_file_that_is_named_has_to_be_there(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="cannot read the cluster token"):
        find_token(config(tmp_path, members=HERE, cluster_token_file=tmp_path / "gone"))
