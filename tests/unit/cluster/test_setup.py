"""The parts of `mynode init`, `join`, `rotate` and `proxy --join` that need no cluster."""

import socket
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace

import pytest
import trio

from mynode.base.address import Address
from mynode.base.errors import ConfigError, DataDirectoryError, NodeRefusedError, NotYetError
from mynode.base.security.authority import Key
from mynode.base.security.join_token import JoinToken
from mynode.base.security.keyring import KEY_FILE, ROSTER_FILE, first_roster, rotated
from mynode.client.proxy.remembered import Remembered
from mynode.server.backup.continuous.stores import changed_options
from mynode.testing.ports import free_addresses
from mynode.tools.cluster.setup import operations, service
from mynode.tools.cluster.setup.home import Home
from mynode.tools.cluster.setup.starting import Placement


def has_ipv6():
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        return False
    return True


def set_up(home):
    key, address = Key(), Address("127.0.0.1", 9601)
    home.write(KEY_FILE, key.pem)
    home.write(ROSTER_FILE, first_roster(address, key, b"k" * 32, {}).encoded())
    home.set_up(1, "test", address, address)
    return home


@pytest.mark.skipif(not has_ipv6(), reason="needs IPv6")
@pytest.mark.parametrize(
    ("listen", "advertise", "towards", "wanted"),
    [
        ("0.0.0.0", None, ["::1"], ["::", "::1"]),
        ("0.0.0.0", "[::1]:9601", ["127.0.0.1"], ["::", "::1"]),
        ("[::]", None, ["127.0.0.1"], ["0.0.0.0", "127.0.0.1"]),
        ("[::]", None, ["127.0.0.1", "::1"], ["::", "::1"]),
        ("0.0.0.0", None, ["127.0.0.1", "::1"], ["0.0.0.0", "127.0.0.1"]),
    ],
)
def test_a_node_listens_where_others_look_for_it(tmp_path, listen, advertise, towards, wanted):
    port = free_addresses(1)[0].port
    placement = Placement(tmp_path, f"{listen}:{port}", advertise, foreground=True)
    assert [each.host for each in placement.addresses(*(Address(host, port) for host in towards))] == wanted


def test_the_user_of_a_service_reaches_its_directory_and_gets_no_other_files(tmp_path, monkeypatch):
    monkeypatch.setattr(service, "is_available", lambda: True)
    home = set_up(Placement(tmp_path / "srv" / "db", "", None, foreground=False).home())
    (tmp_path / "usual").mkdir(0o755)
    assert home.path.parent.stat().st_mode == (tmp_path / "usual").stat().st_mode
    home.config_file.rename(home.path / "node.toml.new")
    home.check_is_its_own()
    with pytest.raises(DataDirectoryError, match="has other files, such as srv"):
        Placement(tmp_path, "", None, foreground=False).home()


def test_a_proxy_needs_no_home(tmp_path, monkeypatch):
    def no_home():
        raise RuntimeError("Could not determine home directory.")

    token = JoinToken(("127.0.0.1:9601",), bytes(32))
    monkeypatch.setattr("mynode.client.proxy.remembered.pinned_authority", lambda _: (None, b"the CA"))
    monkeypatch.setattr(Path, "home", no_home)
    monkeypatch.delenv("XDG_STATE_HOME", raising=False)
    monkeypatch.setenv("STATE_DIRECTORY", str(tmp_path))
    assert Remembered(token).ca.is_relative_to(tmp_path)
    monkeypatch.delenv("STATE_DIRECTORY")
    with pytest.raises(ConfigError, match="has no home"):
        Remembered(token)


def test_a_rotation_whose_answer_is_lost_succeeds(tmp_path, monkeypatch, capsys):
    async def ask(_, call):
        asked = call.keywords
        assert asked["token"] == keyring.token
        if asked["backup_key"] == keyring.secrets_in(keyring.roster).backup_key:
            return ""
        keyring.adopt(rotated(keyring.roster, keyring.secrets_in(keyring.roster), asked["backup_key"], {}))
        raise NodeRefusedError("the node does not have the same cluster token")

    keyring = (home := set_up(Home(tmp_path))).keyring()
    monkeypatch.setattr(operations, "ask_leader_patiently", ask)
    operations.rotate(home, None)
    assert "The secrets are replaced" in capsys.readouterr().out


async def test_the_only_voter_does_not_wait_forever_for_a_dead_standby(monkeypatch, autojump_clock):
    async def ask(*_):
        peers = [SimpleNamespace(node_id=2, last_heard_ms=9_000), SimpleNamespace(node_id=3, last_heard_ms=90_000)]
        voter = SimpleNamespace(node_id=1, is_voter=True)
        return SimpleNamespace(removed=(), members=[voter], standbys=(2, 3), peers=peers)

    async def wait(*_):
        await trio.sleep_forever()

    monkeypatch.setattr(operations, "open_bridge", nullcontext)
    monkeypatch.setattr(operations, "ask_leader", ask)
    monkeypatch.setattr(operations, "change_members", wait)
    with pytest.raises(NotYetError, match="node 2 is down"):
        await operations._leave(SimpleNamespace(access=None), None, 1)


def test_new_credentials_end_the_token_of_a_session():
    old = {"aws_access_key_id": "old", "aws_session_token": "old", "aws_region": "here"}
    assert changed_options(old, {}) == old
    assert changed_options(old, {"aws_access_key_id": "new"}) == {"aws_access_key_id": "new", "aws_region": "here"}
