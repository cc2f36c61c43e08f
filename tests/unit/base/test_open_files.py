"""Connections leave room for files, whatever the system allows."""

from __future__ import annotations

import resource

import pytest

from mynode.base.limits import MAX_CONNECTIONS
from mynode.base.process.open_files import allow_many_files, connections_per_protocol


@pytest.mark.parametrize(
    ("allowed", "connections"),
    [(resource.RLIM_INFINITY, MAX_CONNECTIONS), (65_536, MAX_CONNECTIONS), (1_024, 352), (256, 1)],
)
def test_connections_leave_room_for_files(allowed: int, connections: int, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(resource, "getrlimit", lambda _: (allowed, allowed))
    assert connections_per_protocol() == connections


def test_the_process_takes_what_it_may(monkeypatch: pytest.MonkeyPatch) -> None:
    limits = [(1_024, 524_288)]
    monkeypatch.setattr(resource, "getrlimit", lambda _: limits[-1])
    monkeypatch.setattr(resource, "setrlimit", lambda _, new: limits.append(new))
    allow_many_files()
    assert limits[-1] == (524_288, 524_288)
