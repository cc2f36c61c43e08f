"""A proxy before a simulated cluster, and clients that retry nothing."""

import struct
from contextlib import asynccontextmanager
from random import Random

import trio
from trio.testing import memory_stream_pair

from mynode.client.proxy import Route, open_proxy
from mynode.server.postgres.replies import message
from mynode.tools.verification.simulation.in_process import InProcessCluster
from tests.support.waiting import User


class Client(User):
    """Speaks the simple protocol. Values are texts. `closed` has the SQLSTATE with which the proxy has closed."""

    def __init__(self, stream, proxy, nursery):
        super().__init__(None, None, nursery)
        self.stream, self._proxy, self._received = stream, proxy, bytearray()
        self.pid, self.status, self.closed = 0, "", None
        self.notifications, self.notices, self.tag, self.reported = [], [], "", {}

    @property
    def place(self):
        """The id of the node that has its session."""
        connections = (each for upstream in self._proxy.upstreams.values() for each in upstream.connections)
        return next(each.session.link.pong.node_id for each in connections if each.pid == self.pid)

    async def __call__(self, *statements):
        """The rows of the last statement, or the SQLSTATE of the first that fails."""
        for sql in statements:
            await self.send(sql)
            if isinstance(result := await self.answer(), str):
                break
        return result

    async def send(self, sql):
        await self.stream.send_all(message(b"Q", sql.encode() + b"\0"))

    async def answer(self, most_rows=None):
        """Read until the proxy is ready or has closed, or until so many rows have come."""
        rows, error = [], None
        while len(rows) != most_rows:
            kind, body = await self.next_message()
            match kind:
                case b"D":
                    rows.append(_row(body))
                case b"C":
                    self.tag = body[:-1].decode()
                case b"K":
                    self.pid, self.secret = struct.unpack("!ii", body)
                case b"A":
                    self.notifications.append(body[4:].decode().split("\0")[1])
                case b"S":
                    name, value, _ = body.decode().split("\0")
                    self.reported[name] = value
                case b"N":
                    self.notices.append(_fields(body)["M"])
                case b"E":
                    error = _fields(body)["C"]
                    if _fields(body)["S"] == "FATAL":
                        self.closed = error
                        break
                case b"Z":
                    self.status = body.decode()
                    break
        return error or rows

    async def next_message(self):
        kind, length = struct.unpack("!ci", await self._read(5))
        return kind, await self._read(length - 4)

    async def _read(self, length):
        while len(self._received) < length:
            data = await self.stream.receive_some()
            assert data, "the proxy has closed the connection without an error"
            self._received += data
        taken = bytes(self._received[:length])
        del self._received[:length]
        return taken


def _fields(body):
    return {field[0]: field[1:] for field in body.decode().split("\0") if field}


def _row(body):
    values, at = [], 2
    while at < len(body):
        length = int.from_bytes(body[at : at + 4], signed=True)
        values.append(None if length < 0 else body[at + 4 : at + 4 + length].decode())
        at += 4 + max(length, 0)
    return values[0] if len(values) == 1 else tuple(values)


class Proxied:
    def __init__(self, cluster, proxy, nursery):
        self.cluster, self.proxy, self._nursery = cluster, proxy, nursery

    async def connect(self, *, pair=memory_stream_pair, **settings):
        here, there = pair()
        self._nursery.start_soon(self.proxy.serve, there)
        texts = "".join(f"{name}\0{value}\0" for name, value in ({"user": "mynode"} | settings).items())
        body = struct.pack("!HH", 3, 0) + texts.encode() + b"\0"
        await here.send_all((len(body) + 4).to_bytes(4) + body)
        client = Client(here, self.proxy, self._nursery)
        await client.answer()
        return client

    async def at(self, route, **settings):
        """A client whose session is on the `leader`, or on one of the `followers`."""
        return await self.connect(**{"mynode.route": route}, **settings)

    async def harm(self, fault, node):
        """Let this happen to the node, and return what undoes it."""
        cluster = self.cluster

        async def heal():
            cluster.network.heal()
            cluster.network.resume(node)
            if node not in cluster.nodes:
                await cluster.start(node)
            await trio.sleep(3)

        match fault:
            case "kill":
                await cluster.kill(node)
            case "stop":
                self._nursery.start_soon(cluster.stop, node)
            case "freeze":
                cluster.network.pause(node)
            case "cut off":
                cluster.network.partition([node], [each for each in cluster.nodes if each != node])
            case "hang up":
                cluster.hang_up(node)
        return heal


@asynccontextmanager
async def proxied(nursery, *set_up, nodes=3, route=Route.ANY, **options):
    cluster = InProcessCluster(nodes, seed=1, nursery=nursery)
    await cluster.start_all()
    await cluster.leader()
    clusters = {"": (cluster.relay_transports(), cluster.relay_transport)}
    async with open_proxy(clusters, route=route, random=Random(1), **options) as proxy, trio.open_nursery() as clients:
        await trio.sleep(1)
        found = Proxied(cluster, proxy, clients)
        if set_up:
            admin = await found.connect()
            assert not isinstance(failure := await admin(*set_up), str), failure
            await admin.stream.aclose()
        yield found
        for node in cluster.disks:
            cluster.network.resume(node)
        clients.cancel_scope.cancel()
