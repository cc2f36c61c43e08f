"""TLS on the node's port, for every protocol, with the programs that people use: psql, psycopg, asyncpg and openssl."""

from __future__ import annotations

import asyncio
import os
import shutil
import ssl
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path
from struct import pack
from subprocess import PIPE

import asyncpg
import grpc
import psycopg
import pytest
import trio
from cryptography import x509

from mynode.actors.ports import ClockReading, NodeIdentity
from mynode.base.address import Address
from mynode.base.errors import ConfigError, ConnectionFailedError, NodeRefusedError
from mynode.base.security.access import Access, parse_target
from mynode.base.security.certificates import Certificates
from mynode.client.embedded import open_embedded
from mynode.config import NodeConfig
from mynode.server.node.running import find_certificates, run_node
from mynode.server.rpc.bridge import as_asyncio
from mynode.server.rpc.channel import GrpcTransport
from mynode.server.rpc.internals import stream_of, transport_of
from mynode.server.rpc.peer import GrpcPeerTransport
from mynode.testing.cluster import free_addresses
from mynode.tools.cluster.admin.certificates import create_ca, create_client, create_node
from mynode.tools.cluster.admin.status import show_status
from mynode.trio import connect
from tests.support.grpc import TOKEN, IndependentClient, serving
from tests.support.ports import ScriptedNode
from tests.support.postgres_clients import in_thread

HERE = Address("127.0.0.1", 9601)


@pytest.fixture(scope="module")
def certs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Certificates of nodes 1 to 3, of the user ada, and of a foreign CA."""
    directory = tmp_path_factory.mktemp("certs")
    create_ca(directory)
    for node_id in (1, 2, 3):
        create_node(directory, node_id, ["127.0.0.1", "localhost"], 30)
    create_client(directory, "ada", 30)
    create_ca(directory / "foreign")
    create_node(directory / "foreign", 1, ["127.0.0.1"], 30)
    create_client(directory / "foreign", "ada", 30)
    return directory


def of(directory: Path, name: str) -> Certificates:
    return Certificates(directory / "ca.crt", directory / f"{name}.crt", directory / f"{name}.key")


class Node:
    """A node with certificates, which accepts nothing else."""

    def __init__(self, address: Address, scripted: ScriptedNode, certs: Path) -> None:
        self.address = address
        self.scripted = scripted
        self.ca = certs / "ca.crt"
        self.url = f"postgresql://ada@localhost:{address.port}/mynode?sslrootcert={self.ca}"


@pytest.fixture
async def node(certs: Path, tmp_path: Path) -> AsyncIterator[Node]:
    scripted = ScriptedNode()
    with trio.fail_after(60):
        async with (
            open_embedded(tmp_path / "data") as transport,
            serving(
                scripted, sessions=transport.sessions, certificates=of(certs, "node-2"), allows_plain=False
            ) as address,
        ):
            yield Node(address, scripted, certs)


# --- clients ---------------------------------------------------------------------------------------------------------


async def test_psycopg_and_asyncpg_verify_the_node(node: Node) -> None:
    def with_psycopg() -> object:
        with psycopg.connect(f"{node.url}&sslmode=verify-full") as connection:
            return connection.pgconn.ssl_in_use, connection.execute("SELECT 1").fetchone()

    async def with_asyncpg() -> object:
        context = ssl.create_default_context(cafile=node.ca)
        connection = await asyncpg.connect(f"postgresql://ada@localhost:{node.address.port}/mynode", ssl=context)
        try:
            return await connection.fetchval("SELECT 1")
        finally:
            await connection.close()

    assert await in_thread(with_psycopg) == (True, (1,))
    assert await in_thread(lambda: asyncio.run(with_asyncpg())) == 1


@pytest.mark.skipif(shutil.which("psql") is None, reason="psql is not installed")
async def test_psql_verifies_the_node_and_cannot_do_without_tls(node: Node) -> None:
    async def psql(options: str) -> str:
        command = ["psql", f"{node.url}&{options}", "-Atc", "SELECT 'it works'"]
        done = await trio.run_process(command, capture_stdout=True, capture_stderr=True, check=False)
        return (done.stdout + done.stderr).decode()

    assert await psql("sslmode=verify-full") == "it works\n"
    assert await psql("sslmode=verify-full&sslnegotiation=direct&max_protocol_version=3.2") == "it works\n"
    assert "this node accepts only encrypted connections" in await psql("sslmode=disable")
    assert "does not match host name" in await psql("sslmode=verify-full&host=ip6-localhost&hostaddr=127.0.0.1")


async def test_grpc_from_elsewhere(node: Node) -> None:
    def ask() -> object:
        credentials = grpc.ssl_channel_credentials(node.ca.read_bytes())
        with grpc.secure_channel(str(node.address), credentials) as channel:
            return IndependentClient(channel).execute("SELECT 5").rows[0].values[0].integer

    assert await in_thread(ask) == 5


async def test_mynodes_own_client_with_a_connection_string(node: Node, certs: Path) -> None:
    target = f"{node.address}?ca={node.ca}&cert={certs / 'ada.crt'}&key={certs / 'ada.key'}"
    async with connect(target) as client:
        assert (await client.execute("SELECT 5")).rows == [(5,)]
        assert (await client.status())[0].status is not None


async def tls(node: Node, protocols: list[str], data: bytes) -> bytes:
    """What the node answers to this over TLS."""
    context = ssl.create_default_context(cafile=node.ca)
    context.set_alpn_protocols(protocols)
    stream = await trio.open_ssl_over_tcp_stream(
        "127.0.0.1", node.address.port, ssl_context=context, https_compatible=True
    )
    async with stream:
        await stream.send_all(data)
        answer = b""
        with suppress(trio.BrokenResourceError):
            while part := await stream.receive_some():
                answer += part
                if part[-6:] == b"Z\0\0\0\5I":
                    break
        return answer


async def test_protocols_are_chosen_by_alpn(node: Node) -> None:
    start = b"user\0ada\0database\0mynode\0\0"
    opening = pack("!ii", len(start) + 8, 196_608) + start
    request = b"GET /health/live HTTP/1.1\r\nHost: test\r\n\r\n"
    assert (await tls(node, ["postgresql"], opening)).startswith(b"R\0\0\0\x08\0\0\0\0")
    for offered in ([], ["http/1.1"], ["h2", "http/1.1"]):  # curl and Prometheus offer both
        assert (await tls(node, offered, request)).endswith(b"live\n")


@pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is not installed")
@pytest.mark.parametrize(
    ("options", "works"), [(["-tls1_2"], False), (["-tls1_3"], True), (["-starttls", "postgres"], True)]
)
async def test_only_tls_1_3(node: Node, options: list[str], works: bool) -> None:
    command = ["openssl", "s_client", "-connect", str(node.address), "-CAfile", str(node.ca), *options]
    done = await trio.run_process(command, stdin=b"", capture_stdout=True, capture_stderr=True, check=False)
    assert (b"Verify return code: 0 (ok)" in done.stdout and b"TLSv1.3" in done.stdout) is works


# --- what is refused -------------------------------------------------------------------------------------------------


async def test_unencrypted_connections_learn_why_they_are_refused(node: Node) -> None:
    with pytest.raises(ConnectionFailedError, match="this node accepts only encrypted connections"):
        await GrpcTransport(node.address).status()
    async with await trio.open_tcp_stream("127.0.0.1", node.address.port) as stream:
        await stream.send_all(b"GET /metrics HTTP/1.1\r\nHost: test\r\n\r\n")
        assert b"only encrypted connections" in await stream.receive_some()


async def test_nothing_may_follow_the_request_for_tls(node: Node) -> None:
    """An attacker who adds a statement there would speak in the client's name (CVE-2021-23214)."""
    async with await trio.open_tcp_stream("127.0.0.1", node.address.port) as stream:
        await stream.send_all(pack("!ii", 8, 80_877_103) + b"Q")
        answer = b""
        while part := await stream.receive_some():
            answer += part
    assert answer.startswith(b"SE")
    assert b"received unencrypted data after SSL request" in answer


async def test_certificates_of_a_foreign_ca(node: Node, certs: Path) -> None:
    foreign = certs / "foreign"
    with pytest.raises(ConnectionFailedError, match="certificate is not accepted"):
        await GrpcTransport(node.address, Access(Certificates(foreign / "ca.crt"))).status()
    mixed = Certificates(node.ca, foreign / "ada.crt", foreign / "ada.key")
    with pytest.raises(ConnectionFailedError):
        await GrpcTransport(node.address, Access(mixed)).status()


async def test_a_postgresql_client_learns_that_its_certificate_is_foreign(node: Node, certs: Path) -> None:
    own = f"sslcert={certs}/foreign/ada.crt&sslkey={certs}/foreign/ada.key"
    with pytest.raises(psycopg.OperationalError, match="alert"):
        await in_thread(lambda: psycopg.connect(f"{node.url}&sslmode=verify-full&{own}"))


async def test_an_expired_certificate(certs: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    create_node(certs / "foreign", 2, ["127.0.0.1"], 0)
    async with serving(ScriptedNode(), certificates=of(certs / "foreign", "node-2")) as address:
        with pytest.raises(ConnectionFailedError, match="certificate has expired"):
            await GrpcTransport(address, Access(Certificates(certs / "foreign" / "ca.crt"))).status()


@pytest.mark.parametrize(
    ("days", "later", "expected"),
    [
        (365, 334, []),
        (365, 336, ["its certificate expires"]),
        (365, 366, ["its certificate expired"]),
        (10, 8.5, []),
        (10, 9.5, ["its certificate expires"]),
        (20_000, 3630, ["the CA's certificate expires"]),
        (20_000, 19_990, ["its certificate expires", "the CA's certificate expired"]),
    ],
)
def test_warnings_before_certificates_expire(own: Path, days: int, later: float, expected: list[str]) -> None:
    create_node(own, 1, [], days)
    warnings = of(own, "node-1").warnings(datetime.now(UTC) + timedelta(days=later))
    assert [words.split(" on ")[0] for words in warnings] == expected


def test_a_chain_ends_with_its_first_certificate_and_a_ca_file_with_its_last(own: Path) -> None:
    create_node(own, 1, [], 365)
    create_node(own, 2, [], 0)
    ended = (own / "node-2.crt").read_bytes()
    (own / "ca.crt").write_bytes(ended + (own / "ca.crt").read_bytes())
    assert of(own, "node-1").warnings(datetime.now(UTC)) == ()
    (own / "node-1.crt").write_bytes(((own / "node-1.crt").read_bytes() + ended).replace(b"\n", b"\r\n"))
    end = x509.load_pem_x509_certificate(ended).not_valid_after_utc
    [words] = of(own, "node-1").warnings(datetime.now(UTC))
    assert words.startswith(f"its certificate expired on {end:%Y-%m-%d at %H:%M} UTC")


async def test_a_node_with_a_warning_stays_ready(own: Path, capsys: pytest.CaptureFixture[str]) -> None:
    create_node(own, 1, [], 0)
    [address] = free_addresses(1)
    files = {"ca_file": own / "ca.crt", "cert_file": own / "node-1.crt", "key_file": own / "node-1.key"}
    settings = {"node_id": 1, "cluster_id": "c", "listen": address, "data_dir": own / "data", "insecure": True}
    variables = os.environ | {f"MYNODE_{name.upper()}": str(value) for name, value in (settings | files).items()}

    async def page(path: str) -> bytes:
        async with await trio.open_tcp_stream(address.host, address.port) as stream:
            await stream.send_all(f"GET {path} HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n".encode())
            return b"".join([chunk async for chunk in stream])

    with trio.fail_after(60):
        async with trio.open_nursery() as nursery:
            start = partial(trio.run_process, [sys.executable, "-m", "mynode", "node"], env=variables, stderr=PIPE)
            process, said = await nursery.start(start), b""
            while not (b"role=leader" in said and b"listening" in said):
                said += await process.stderr.receive_some()
            assert b"its certificate expired" in said
            assert (await page("/health/ready")).startswith(b"HTTP/1.1 200")
            assert b"\nmynode_warnings 1.0" in await page("/metrics")
            await in_thread(lambda: show_status(str(address), as_json=False))
            assert "\nnode 1: its certificate expired on " in capsys.readouterr().out
            create_node(own, 1, [], 30)
            assert b"\nmynode_warnings 0.0" in await page("/metrics")
            nursery.cancel_scope.cancel()
    await process.stderr.aclose()


# --- members ---------------------------------------------------------------------------------------------------------


async def open_stream(node: Node, sender: int, receiver: int, certificates: Certificates | None) -> None:
    transport = GrpcPeerTransport(NodeIdentity("test", sender), HERE, "1st", TOKEN, certificates)
    async with transport.connect(receiver, node.address, ""):
        pass


async def test_members_need_certificates_that_name_them(node: Node, certs: Path) -> None:
    await open_stream(node, 1, 2, of(certs, "node-1"))
    assert [sender for sender, _ in node.scripted.greeted] == [1]
    for wrong in ("node-3", "ada"):
        with pytest.raises(NodeRefusedError, match="no certificate of node 1"):
            await open_stream(node, 1, 2, of(certs, wrong))
    with pytest.raises(NodeRefusedError, match="no certificate of node 1"):
        await open_stream(node, 1, 2, Certificates(node.ca))
    with pytest.raises(ConnectionFailedError, match="mismatch"):  # The node that answers is not node 3.
        await open_stream(node, 1, 3, of(certs, "node-1"))
    with pytest.raises(ConnectionFailedError):
        await open_stream(node, 1, 2, None)
    assert len(node.scripted.greeted) == 1


@pytest.mark.parametrize("turns", range(4))
async def test_a_link_that_breaks_just_before_a_message_is_only_a_failure(node: Node, certs: Path, turns: int) -> None:
    transport = GrpcPeerTransport(NodeIdentity("test", 1), HERE, "1st", TOKEN, of(certs, "node-1"))
    async with transport.connect(2, node.address, "") as stream:
        connection = stream_of(stream._call._stream).connection
        with as_asyncio():
            transport_of(connection).abort()
            connection.close()
        for _ in range(turns):
            await trio.lowlevel.checkpoint()
        with pytest.raises(ConnectionFailedError):
            await keep_sending(stream)


async def keep_sending(stream) -> None:
    while True:
        await stream.send([ClockReading(1)])
        await trio.lowlevel.checkpoint()


# --- files -----------------------------------------------------------------------------------------------------------


@pytest.fixture
def own(certs: Path, tmp_path: Path) -> Path:
    """A copy of the certificates."""
    shutil.copytree(certs, tmp_path / "own")
    return tmp_path / "own"


async def test_renewed_files_are_used_without_a_restart(own: Path) -> None:
    async with serving(ScriptedNode(), certificates=of(own, "node-2")) as address:

        async def serial() -> str:
            context = ssl.create_default_context(cafile=own / "ca.crt")
            stream = await trio.open_ssl_over_tcp_stream("127.0.0.1", address.port, ssl_context=context)
            await stream.do_handshake()
            found: str = stream.getpeercert()["serialNumber"]
            await trio.aclose_forcefully(stream)
            return found

        before = await serial()
        assert await serial() == before
        (own / "node-2.crt").write_bytes(b"half a certificate")
        assert await serial() == before
        create_node(own, 2, ["127.0.0.1"], 30)
        assert await serial() != before


@pytest.mark.skipif(shutil.which("openssl") is None, reason="openssl is not installed")
async def test_certificates_made_by_openssl(own: Path) -> None:
    names = "subjectAltName=DNS:node-2.mynode,IP:127.0.0.1"
    made = ["-nodes", "-keyout", str(own / "theirs.key"), "-out", str(own / "theirs.crt"), "-subj", "/CN=db"]
    signed = ["-CA", str(own / "ca.crt"), "-CAkey", str(own / "ca.key"), "-addext", names]
    command = ["openssl", "req", "-x509", "-newkey", "rsa:2048", *made, *signed]
    await trio.run_process(command, capture_stderr=True)
    async with serving(ScriptedNode(), certificates=of(own, "theirs")) as address:
        assert (await GrpcTransport(address, Access(Certificates(own / "ca.crt"))).status()).node_id == 2


@pytest.mark.parametrize(
    ("make", "message"),
    [
        (lambda certs: Certificates(certs / "none.crt"), "none.crt: no such file or directory"),
        (lambda certs: Certificates(certs / "ca.key"), "ca.key: "),
        (lambda certs: Certificates(certs / "ca.crt", certs / "ada.crt", certs / "node-1.key"), "key values mismatch"),
        (lambda certs: Certificates(certs / "ca.crt", key=certs / "ada.key"), "there is no certificate for the key"),
        (lambda certs: parse_target("a:1?cert=x", {}).access.certificates, "needs the CA's certificate"),
        (lambda certs: parse_target("a:1?sslmode=x", {}).access.certificates, 'there is no option "sslmode"'),
        (lambda certs: parse_target("a:1?ca", {}).access.certificates, "not a list of options"),
    ],
)
def test_mistakes_are_explained(certs: Path, make: Callable[[Path], Certificates], message: str) -> None:
    with pytest.raises(ConfigError, match=message):
        make(certs).for_clients()


def test_the_environment_gives_what_the_connection_string_does_not(certs: Path) -> None:
    environment = {"MYNODE_CA": str(certs / "ca.crt")}
    assert parse_target("a:1,b:2", environment).access.certificates is not None
    assert parse_target("a:1,b:2", {}).access.certificates is None


async def test_a_node_that_others_can_reach_needs_certificates(certs: Path) -> None:
    def config(listen: str, **more: object) -> NodeConfig:
        values = {"node_id": 1, "cluster_id": "c", "listen": listen, "data_dir": certs / "node", **more}
        return NodeConfig.of(values)

    for local in ("127.0.0.1:9601", "localhost:9601", "[::1]:9601"):
        assert find_certificates(config(local)) is None
    with pytest.raises(ConfigError, match=r"machines can reach 0\.0\.0\.0:9601, but the node has no certificates"):
        await run_node(config("0.0.0.0:9601"))
    assert find_certificates(config("0.0.0.0:9601", insecure=True)) is None
    files = {"ca_file": certs / "ca.crt", "cert_file": certs / "node-1.crt", "key_file": certs / "node-1.key"}
    assert find_certificates(config("0.0.0.0:9601", **files)) is not None
    with pytest.raises(ValueError, match="TLS needs both ca_file and cert_file"):
        config("0.0.0.0:9601", ca_file=certs / "ca.crt")
