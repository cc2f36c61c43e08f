"""Users log in to a node: by SCRAM in psycopg, asyncpg and psql, by a password over gRPC and HTTP, by certificates."""

from __future__ import annotations

import asyncio
from base64 import b64encode
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import quote

import asyncpg
import grpc
import psycopg
import pytest
import trio
from structlog.testing import capture_logs

from mynode.actors.rpc_front import logins
from mynode.actors.rpc_front.logins import Authentication, Caller
from mynode.base.address import Address
from mynode.base.errors import InvalidPasswordError, MyNodeError, NoQuorumError, NotProvenError
from mynode.base.security.access import parse_target
from mynode.base.security.certificates import Certificates
from mynode.base.security.scram import Verifier
from mynode.base.sql_errors import InsufficientPrivilegeError, UndefinedObjectError
from mynode.client.embedded import EmbeddedTransport, open_embedded
from mynode.relation.roles import Roles
from mynode.server.rpc.operator import ask_to_finish_upgrade, ask_transfer
from mynode.server.rpc.watch import open_reports
from mynode.tools.cluster.admin.certificates import create_ca, create_client, create_node
from mynode.trio import connect
from tests.support.grpc import IndependentClient, make, serving
from tests.support.ports import ScriptedNode
from tests.support.postgres_clients import in_thread


@pytest.fixture(scope="module")
def certs(tmp_path_factory: pytest.TempPathFactory) -> Path:
    directory = tmp_path_factory.mktemp("certs")
    create_ca(directory)
    create_node(directory, 2, ["127.0.0.1", "localhost"], 30)
    for user in ("ada", "mynode"):
        create_client(directory, user, 30)
    return directory


@dataclass
class Node:
    address: Address
    certs: Path

    def url(self, user: str, password: str = "") -> str:
        where = f"localhost:{self.address.port}/mynode?sslrootcert={self.certs / 'ca.crt'}"
        return f"postgresql://{user}:{quote(password)}@{where}"

    def target(self, **options: str) -> str:
        more = "".join(f"&{name}={value}" for name, value in options.items())
        return f"{self.address}?ca={self.certs / 'ca.crt'}{more}"

    def certified(self, user: str) -> str:
        return self.target(cert=str(self.certs / f"{user}.crt"), key=str(self.certs / f"{user}.key"))


@pytest.fixture
async def transport(tmp_path: Path) -> AsyncIterator[EmbeddedTransport]:
    with trio.fail_after(60):
        async with open_embedded(tmp_path / "data") as transport:
            yield transport


@pytest.fixture
async def node(transport: EmbeddedTransport, certs: Path, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Node]:
    """A node that demands a login from everybody, with the users mynode and ada."""
    monkeypatch.setattr(logins, "FAILURE_S", 0.01)
    async with open_node(transport, certs, "auto") as node:
        async with connect(node.target()) as client:
            await client.execute("CREATE USER ada PASSWORD 'correct horse'")
            await client.execute("ALTER USER mynode PASSWORD 'battery staple'")
        yield node


@asynccontextmanager
async def open_node(transport: EmbeddedTransport, certs: Path, authentication: Authentication) -> AsyncIterator[Node]:
    own = Certificates(certs / "ca.crt", certs / "node-2.crt", certs / "node-2.key")
    serving_here = serving(ScriptedNode(), sessions=transport.sessions, certificates=own, authentication=authentication)
    async with serving_here as address:
        yield Node(address, certs)


async def user_of(target: str) -> object:
    async with connect(target) as client:
        return (await client.execute("SELECT session_user")).rows[0][0]


# --- PostgreSQL's clients --------------------------------------------------------------------------------------------


async def test_libpq_with_channel_binding_the_newest_protocol_and_a_cancel_request(node: Node) -> None:
    options = {"max_protocol_version": "latest"} if psycopg.pq.version() >= 180_000 else {}

    def work() -> object:
        with psycopg.connect(node.url("ada", "correct horse"), channel_binding="require", **options) as connection:
            connection.cancel_safe()
            return connection.execute("SELECT session_user").fetchone()

    assert await in_thread(work) == ("ada",)


async def test_psycopg_and_asyncpg_log_in_by_scram(node: Node) -> None:
    def with_psycopg() -> object:
        with psycopg.connect(node.url("ada", "correct horse") + "&sslmode=verify-full") as connection:
            return connection.execute("SELECT session_user").fetchone(), connection.info.parameter_status(
                "is_superuser"
            )

    async def with_asyncpg() -> object:
        connection = await asyncpg.connect(
            host="127.0.0.1", port=node.address.port, user="ada", password="correct horse", database="mynode", ssl=False
        )
        try:
            return await connection.fetchval("SELECT session_user")
        finally:
            await connection.close()

    assert await in_thread(with_psycopg) == (("ada",), "off")
    assert await in_thread(lambda: asyncio.run(with_asyncpg())) == "ada"


@pytest.mark.parametrize(
    ("user", "password"), [("ada", "wrong"), ("ada", ""), ("nobody", "x"), ("mynode", "correct horse")]
)
async def test_psycopg_with_a_wrong_password(node: Node, user: str, password: str) -> None:
    def log_in() -> None:
        psycopg.connect(node.url(user, password or "none")).close()

    with capture_logs() as logs, pytest.raises(psycopg.OperationalError, match="password authentication failed"):
        await in_thread(log_in)
    assert [(one["event"], one["user"]) for one in logs if one["log_level"] == "warning"] == [("login failed", user)]
    assert "horse" not in str(logs)


async def test_a_changed_password_a_dropped_user_and_one_who_may_not_log_in(node: Node) -> None:
    async with connect(node.target(user="mynode", password="battery staple")) as client:
        await client.execute("ALTER USER ada PASSWORD 'new'")
        assert await user_of(node.target(user="ada", password="new")) == "ada"
        for change in ("NOLOGIN", "LOGIN VALID UNTIL '2020-01-01'", "VALID UNTIL 'infinity' PASSWORD NULL"):
            await client.execute(f"ALTER USER ada {change}")
            with pytest.raises(InvalidPasswordError):
                await user_of(node.target(user="ada", password="new"))
        await client.execute("DROP USER ada")
        with pytest.raises(InvalidPasswordError):
            await user_of(node.target(user="ada", password="new"))


async def test_a_connection_of_a_dropped_user_does_not_belong_to_the_next_one_of_that_name(node: Node) -> None:
    async with (
        connect(node.certified("mynode")) as admin,
        connect(node.target(user="ada", password="correct%20horse")) as old,
        old.session() as session,
    ):
        await session.execute("SELECT 1")
        for sql in ("DROP USER ada", "CREATE USER ada SUPERUSER", "CREATE TABLE secret (a INTEGER)"):
            await admin.execute(sql)
        for open_or_new in (session, old):
            with pytest.raises(UndefinedObjectError, match='role "ada"'):
                await open_or_new.execute("SELECT * FROM secret")
    assert await user_of(node.certified("ada")) == "ada"


async def test_a_verifier_as_psql_sends_it(node: Node) -> None:
    """psql's \\password computes the verifier itself."""

    def change() -> None:
        with psycopg.connect(node.url("ada", "correct horse"), autocommit=True) as connection:
            encrypted = connection.pgconn.encrypt_password(b"secret", b"ada", b"scram-sha-256").decode()
            connection.execute(f"ALTER USER ada PASSWORD '{encrypted}'")
        psycopg.connect(node.url("ada", "secret")).close()

    await in_thread(change)


# --- MyNode's client, gRPC from elsewhere, and HTTP ------------------------------------------------------------------


async def test_mynodes_client_logs_in_by_password_or_certificate(node: Node) -> None:
    assert await user_of(node.target(user="ada", password="correct%20horse")) == "ada"
    assert await user_of(node.certified("ada")) == "ada"
    assert await user_of(node.certified("ada") + "&user=mynode&password=battery%20staple") == "mynode"
    with pytest.raises(InvalidPasswordError):
        await user_of(node.certified("ada") + "&user=mynode")
    with pytest.raises(InvalidPasswordError):
        await user_of(node.target(user="ada", password="wrong"))
    with pytest.raises(NotProvenError, match="a user and a password are needed"):
        await user_of(node.target())


async def test_grpc_from_elsewhere(node: Node) -> None:
    def ask(password: str) -> object:
        header = "Basic " + b64encode(f"ada:{password}".encode()).decode()
        with grpc.insecure_channel(str(node.address)) as channel:
            call = IndependentClient(channel).method("SqlService", "Execute")
            request = make("ExecuteRequest", sql="SELECT session_user")
            answer = call(request, metadata=[("authorization", header)], timeout=10)
            return answer.rows[0].values[0].text

    assert await in_thread(lambda: ask("correct horse")) == "ada"
    with pytest.raises(grpc.RpcError, match="password authentication failed"):
        await in_thread(lambda: ask("wrong"))


async def test_metrics_are_for_users_and_health_is_for_everybody(node: Node) -> None:
    async def get(path: str, header: str = "") -> bytes:
        async with await trio.open_tcp_stream("127.0.0.1", node.address.port) as stream:
            await stream.send_all(f"GET {path} HTTP/1.1\r\nHost: test\r\n{header}\r\n".encode())
            return b"".join([part async for part in stream])

    assert (await get("/health/live")).endswith(b"live\n")
    refused = await get("/metrics")
    assert refused.startswith(b"HTTP/1.1 401 ")
    assert b"Basic realm" in refused
    header = f"Authorization: Basic {b64encode(b'ada:correct horse').decode()}\r\n"
    assert b"mynode_raft_term" in await get("/metrics", header)


async def test_strangers_cannot_watch(node: Node) -> None:
    with pytest.raises(MyNodeError, match="a user and a password are needed"):
        async with open_reports(node.address) as reports:
            await reports.next()


async def test_a_user_postgres_that_is_dropped_during_its_login(node: Node, transport: EmbeddedTransport) -> None:
    checker, caller = logins.Logins(transport.sessions), Caller("elsewhere", is_here=False)
    async with connect(node.certified("mynode")) as client:
        await client.execute("CREATE USER postgres PASSWORD 'known'")
        verifier = await checker.admit(caller, "postgres")
        await client.execute("DROP USER postgres")
    assert isinstance(verifier, Verifier)
    with pytest.raises(InvalidPasswordError):
        await checker.name_of(caller, "postgres", verifier)


async def test_a_restarted_node_does_not_trust_its_old_roles() -> None:
    class Restarted(ScriptedNode):
        async def fresh_roles(self) -> Roles:
            raise NoQuorumError("no leader")

    async with serving(Restarted()) as address:
        with pytest.raises(psycopg.OperationalError, match="no quorum since it started"):
            await in_thread(lambda: psycopg.connect(f"postgresql://mynode@{address}/mynode"))


async def test_operators_need_no_token(node: Node) -> None:
    """But those who only come from the node's own machine do, even before there are passwords."""

    async def transfer(target: str) -> int:
        return await ask_transfer(node.address, 2, None, parse_target(target).access)

    assert await transfer(node.target(user="mynode", password="battery%20staple")) == 2
    assert await transfer(node.certified("mynode")) == 2
    with pytest.raises(InsufficientPrivilegeError, match="may not operate the cluster"):
        await transfer(node.target(user="ada", password="correct%20horse"))
    as_ada = parse_target(node.target(user="ada", password="correct%20horse")).access
    with pytest.raises(InsufficientPrivilegeError, match="may not operate the cluster"):
        await ask_to_finish_upgrade(node.address, None, as_ada)
    async with connect(node.certified("mynode")) as client:
        await client.execute("GRANT mynode_operator TO ada")
    assert await ask_to_finish_upgrade(node.address, None, as_ada)
    assert await transfer(node.target(user="ada", password="correct%20horse")) == 2
    for target in (node.target(), node.target(user="mynode")):
        with pytest.raises(NotProvenError):
            await transfer(target)


# --- who needs no password -------------------------------------------------------------------------------------------


async def test_before_there_is_a_password_everybody_here_is_the_superuser(
    transport: EmbeddedTransport, certs: Path
) -> None:
    async with open_node(transport, certs, "auto") as node:
        assert await user_of(node.target()) == "mynode"
        assert await user_of(node.target(user="anybody")) == "mynode"
        with pytest.raises(NotProvenError):
            await ask_transfer(node.address, 2, None, parse_target(node.target(user="mynode")).access)
    async with open_node(transport, certs, "required") as node:
        with pytest.raises(NotProvenError) as refused:
            await user_of(node.target())
        assert "ALTER USER mynode PASSWORD" in str(refused.value.hint)
        assert await user_of(node.certified("mynode")) == "mynode"


async def test_a_lost_password_can_be_replaced(transport: EmbeddedTransport, certs: Path) -> None:
    async with open_node(transport, certs, "trust") as node:
        async with connect(node.target()) as client:
            await client.execute("ALTER USER mynode PASSWORD 'lost'")
        assert await user_of(node.target()) == "mynode"


@pytest.mark.parametrize(
    ("peer", "own", "is_here"),
    [
        (("127.0.0.1", 5), ("127.0.0.1", 1), True),
        (("::1", 5, 0, 0), ("::1", 1, 0, 0), True),
        (("::ffff:127.0.0.1", 5, 0, 0), ("::ffff:127.0.0.1", 1, 0, 0), True),
        (("10.0.0.1", 5), ("10.0.0.1", 1), True),
        (("10.0.0.2", 5), ("10.0.0.1", 1), False),
        (("fe80::1%eth0", 5, 0, 2), ("fe80::2%eth0", 1, 0, 2), False),
        (None, None, False),
    ],
)
def test_who_is_on_the_nodes_machine(peer: object, own: object, is_here: bool) -> None:
    assert Caller.of(peer, own, None).is_here is is_here
