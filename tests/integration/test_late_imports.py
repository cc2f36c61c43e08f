"""If a node cannot import a library at its first use, only that request fails, and the next one tries again."""

from __future__ import annotations

from pathlib import Path
from urllib.error import HTTPError
from urllib.request import urlopen

import grpc
import pytest

import mynode
from mynode.testing.database import running_node

FAIL_ONCE = """
import errno, sys

failing = {"mynode.values.regex.automata", "prometheus_client.exposition", "grpclib.reflection.v1.reflection_pb2"}

class Finder:
    def find_spec(name, *_):
        if name in failing:
            failing.remove(name)
            raise OSError(errno.EMFILE, "Too many open files")

sys.meta_path.insert(0, Finder)
"""


def match(address: str) -> None:
    with mynode.connect(address) as connection:
        assert connection.cursor().execute("SELECT 'late import' ~ 'late.import'").fetchall() == [(True,)]


def scrape(address: str) -> None:
    with urlopen(f"http://{address}/metrics") as answer:
        assert b"mynode_raft_term" in answer.read()


def check_health(address: str) -> None:
    with grpc.insecure_channel(address) as channel:
        assert channel.unary_unary("/grpc.health.v1.Health/Check")(b"") == b"\x08\x01"  # SERVING


def test_a_failed_import_fails_one_request(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "sitecustomize.py").write_text(FAIL_ONCE)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=":")
    with running_node(tmp_path) as address:
        for use in (match, scrape, check_health):
            with pytest.raises(Exception, match=r"cannot load its code|503: Service Unavailable") as failure:
                use(address)
            if isinstance(failure.value, HTTPError):
                failure.value.close()
            use(address)
