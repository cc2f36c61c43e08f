"""If a node cannot import a library at its first use, only that request fails, and the next one tries again."""

from __future__ import annotations

import builtins
import errno
from collections.abc import Callable
from pathlib import Path
from typing import Any
from urllib.request import urlopen

import grpc
import pytest

import mynode
from mynode.testing.database import running_node


def match(address: str) -> None:
    with mynode.connect(address) as connection:
        assert connection.execute("SELECT 'late import' ~ 'late.import'").fetchall() == [(True,)]


def scrape(address: str) -> None:
    with urlopen(f"http://{address}/metrics") as answer:
        assert b"mynode_raft_term" in answer.read()


def check_health(address: str) -> None:
    with grpc.insecure_channel(address) as channel:
        assert channel.unary_unary("/grpc.health.v1.Health/Check")(b"") == b"\x08\x01"  # SERVING


def test_a_failed_import_fails_one_request(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    uses: dict[str, Callable[[str], None]] = {
        "re2": match,
        "mynode.front.metrics": scrape,
        "grpclib.health.service": check_health,
    }
    failing, real_import = set(uses), builtins.__import__

    def fail_once(name: str, *arguments: Any, **named: Any) -> object:
        if name in failing:
            failing.remove(name)
            raise OSError(errno.EMFILE, "Too many open files")
        return real_import(name, *arguments, **named)

    with running_node(tmp_path) as address:
        monkeypatch.setattr(builtins, "__import__", fail_once)
        for use in uses.values():
            with pytest.raises(Exception, match=r"cannot load its code|503: Service Unavailable"):
                use(address)
            use(address)
