"""The kernel says whose socket the other end of a connection is."""

from __future__ import annotations

import os
import socket

import pytest

from mynode.base.security import socket_owner
from mynode.base.security.socket_owner import is_own_user

OTHER = 12_345


@pytest.fixture(autouse=True, params=["netlink", "proc"])
def way(request, monkeypatch):
    if request.param == "proc":
        monkeypatch.setattr(socket_owner, "_user_by_netlink", lambda *_: None)


@pytest.fixture(params=["127.0.0.1", "::ffff:127.0.0.1"])
def connection(request):
    """The client's socket, and the ends as the server sees them."""
    with (
        socket.create_server(("127.0.0.1", 0)) as server,
        socket.create_connection((request.param, server.getsockname()[1])) as client,
        server.accept()[0] as accepted,
    ):
        yield client, (accepted.getpeername(), accepted.getsockname())


def test_a_socket_of_this_user(connection):
    client, ends = connection
    assert is_own_user(*ends)
    assert is_own_user(*[(f"::ffff:{host}", port) for host, port in ends])
    client.shutdown(socket.SHUT_WR)
    assert is_own_user(*ends)


def test_a_closed_socket_does_not_pass_for_that_of_root(connection):
    client, ends = connection
    client.close()
    assert not is_own_user(*ends)


def test_a_listening_socket_does_not_stand_in(connection):
    _, (_, own) = connection
    assert not is_own_user(own, ("127.0.0.1", 1))


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a socket away")
def test_a_socket_of_another_user(connection, monkeypatch):
    client, ends = connection
    os.fchown(client.fileno(), OTHER, -1)
    assert not is_own_user(*ends)
    monkeypatch.setattr(os, "geteuid", lambda: OTHER)
    assert is_own_user(*ends)
    os.fchown(client.fileno(), 0, -1)
    assert is_own_user(*ends)
