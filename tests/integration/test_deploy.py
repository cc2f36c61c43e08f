"""What deploy/, compose.yaml and docs/configuration.md promise is true."""

from __future__ import annotations

import json
import re
import subprocess
from contextlib import closing
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import msgspec
import pytest
import trio
import typer

import mynode
import mynode.config
from mynode.base.address import Address
from mynode.base.security.access import parse_target
from mynode.client.proxy.process import ProxyConfig, run_proxy
from mynode.config import NodeConfig
from mynode.server.rpc.bridge import open_bridge
from mynode.tools.cli.subcommands import app
from tests.support.forked_nodes import running_node

ROOT = Path(__file__).parents[2]
REFERENCE = ROOT / "docs" / "configuration.md"


def metrics_in(text: str) -> set[str]:
    return set(re.findall(r"\b(?:mynode|process)_[a-z_]+", text))


async def metrics_of_a_proxy(node: str) -> str:
    async with open_bridge(), trio.open_nursery() as nursery:
        address = await nursery.start(run_proxy, ProxyConfig(Address("127.0.0.1", 0), {"": parse_target(node)}))
        with await trio.to_thread.run_sync(urlopen, f"http://{address}/metrics") as answer:
            nursery.cancel_scope.cancel()
            return answer.read().decode()


@pytest.mark.parametrize(
    ("file", "pattern"),
    [("compose.yaml", r"command: \[proxy, (.*)\]"), ("deploy/mynode-proxy.service", r"mynode proxy (.*)")],
)
def test_the_proxy_takes_these_options(file: str, pattern: str) -> None:
    (found,) = re.findall(pattern, (ROOT / file).read_text("utf-8"))
    words = re.sub('[",]', "", found).replace("$NODES", "db1:9601").split()
    typer.main.get_command(app).commands["proxy"].make_context("proxy", words)


def test_dashboard_and_alerts_use_metrics_that_exist(tmp_path: Path) -> None:
    dashboard: dict[str, Any] = json.loads((ROOT / "deploy/grafana.json").read_text("utf-8"))
    queries = [target["expr"] for panel in dashboard["panels"] for target in panel["targets"]]
    rules = re.findall(r"expr: (.*)", (ROOT / "deploy/alerts.yaml").read_text("utf-8"))
    assert len(queries) > 10
    assert len(rules) > 5
    with running_node(tmp_path) as address, urlopen(f"http://{address}/metrics") as answer:
        known = metrics_in(answer.read().decode()) | metrics_in(trio.run(metrics_of_a_proxy, address))
    assert metrics_in(" ".join((*queries, *rules))) - known == set()


def test_the_health_check_of_the_containers(tmp_path: Path) -> None:
    (found,) = re.findall(r'test: (\["CMD".*\])', (ROOT / "compose.yaml").read_text("utf-8"))
    _, *command = json.loads(found.replace("$$", "$"))
    with running_node(tmp_path) as address:
        with closing(mynode.connect(address)) as connection:
            connection.cursor().execute("SELECT 1")  # It waits for a leader.
        port = address.rsplit(":", 1)[1]
        here = [part.replace("9601", port) for part in command]
        assert subprocess.run(here, check=False, timeout=30).returncode == 0
    assert subprocess.run(here, check=False, timeout=30, capture_output=True).returncode != 0


def test_the_reference_names_every_setting_with_its_default(rewrite: bool) -> None:
    table = (mynode.config.__doc__ or "").partition("\n\n")[2].strip()
    introduction = REFERENCE.read_text("utf-8").partition("\n| key |")[0]
    if rewrite:
        REFERENCE.write_text(f"{introduction}\n{table}\n", "utf-8")
    assert REFERENCE.read_text("utf-8") == f"{introduction}\n{table}\n"
    described = {
        name: text.strip(" `") for name, text in re.findall(r"^\| `(\w+)` \|.*\|([^|]*)\|$", table, re.MULTILINE)
    }
    fields = {field.name: field for field in msgspec.structs.fields(NodeConfig)}
    assert described.keys() == fields.keys()
    for name, field in fields.items():
        if isinstance(field.default, int | float) and not isinstance(field.default, bool):
            assert described[name] == f"{field.default:g}" or described[name] == str(field.default), name


def test_no_alert_combines_the_nodes_of_several_clusters() -> None:
    """With `min` over all nodes, a healthy cluster would hide the other's late backup."""
    rules = " ".join(re.findall(r"expr: (.*)", (ROOT / "deploy/alerts.yaml").read_text("utf-8")))
    combining = re.findall(r"\b(?:sum|min|max|avg|count|group|topk|bottomk|on|ignoring)\b[^(]*\([^)]*\)", rules)
    assert combining == ["sum without (kind, sqlstate)"]
