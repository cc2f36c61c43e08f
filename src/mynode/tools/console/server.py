"""The console's HTTP server.

| request                  | answer                                                                       |
|--------------------------|------------------------------------------------------------------------------|
| `GET /`                  | the page, which gets its modules from `/static/`                             |
| `GET /PATH`              | a page or file of the manual, see `tools.console.chapters`                         |
| WebSocket `/api/page`    | tells what happens (`tools.console.events`), and takes the orders of the SQL box   |
| `POST /api/overview`     | tables, sessions and slow statements, see `tools.console.overview`                 |
| `POST /api/advice`       | the rows of `mynode_advice`                                                  |
| `GET /api/lessons`       | the lessons: objects with `name`, `title` and `about`                        |
| `GET /api/lessons/NAME`  | a lesson's recording, see `tools.verification.simulation.recording`                |
| `GET /api/faults`        | everything that is broken on purpose                                         |
| `POST /api/faults`       | breaks or repairs something, then the same; see `tools.cluster.faults`             |
| `POST /api/leader`       | makes `node` the leader                                                      |
| `POST /api/bank`         | opens or closes the bank, as `open` says                                     |

Requests and answers are JSON. Errors are objects with `error`, and `hint` if there is one.
"""

from __future__ import annotations

import sys
from contextlib import closing
from pathlib import Path
from secrets import token_urlsafe
from typing import Final

import hypercorn.trio
import msgspec
import trio
from hypercorn.config import Config
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import FileResponse, JSONResponse, Response
from starlette.routing import Mount, Route, WebSocketRoute
from starlette.staticfiles import StaticFiles
from starlette.websockets import WebSocket

from mynode.base.address import Address
from mynode.base.errors import ConfigError, ConnectionFailedError, MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId
from mynode.base.security.access import parse_target
from mynode.base.security.cluster_token import ClusterToken
from mynode.client.client import Client
from mynode.relation.database_names import FIRST_NAME
from mynode.server.rpc.bridge import open_bridge
from mynode.server.rpc.operator import ask_transfer
from mynode.tools.cluster.admin.leader import ask_leader
from mynode.tools.cluster.directory import ClusterPlan, check_addresses_free
from mynode.tools.cluster.faults import Fault, Faults
from mynode.tools.console.bank import Bank
from mynode.tools.console.chapters import POLICY, show_chapter
from mynode.tools.console.events import emitter, tell_changes, tell_nodes
from mynode.tools.console.guard import OwnUserOnly, SameSiteOnly, key_cookie
from mynode.tools.console.lessons import LESSONS
from mynode.tools.console.overview import advice, overview
from mynode.tools.console.proxy import tell_proxy
from mynode.tools.console.statements import SqlBox
from mynode.tools.shell.contact import answering_nodes
from mynode.trio import connect

STATIC: Final = Path(__file__).parent / "static"


class Ownership(Frozen):
    """What a console can do with a cluster that this process has started."""

    faults: Faults
    token: ClusterToken
    proxy: Address | None = None


class Resume(msgspec.Struct, tag="resume"):
    """A page's first order; see `SqlBox.resume`."""

    state: bytes | None
    in_transaction: bool


class Run(msgspec.Struct, tag="run"):
    """An order to run statements; see `SqlBox.start`."""

    sql: str
    node: str | None


class Cancel(msgspec.Struct, tag="cancel"):
    """An order to cancel them."""


_ORDERS: Final = msgspec.json.Decoder(Resume | Run | Cancel)


class NewLeader(Frozen):
    """The body of `POST /api/leader`."""

    node: NodeId


class BankOrder(Frozen):
    """The body of `POST /api/bank`."""

    open: bool


class Console:
    """The page and the calls of one console.

    Args:
        target: the connection string of the cluster.
        database: where the sessions of pages begin.
        client: runs the statements.
        nursery: runs the bank.
        owned: None if this process has not started the nodes; then they cannot be broken.
    """

    def __init__(
        self, target: str, database: str, client: Client, nursery: trio.Nursery, owned: Ownership | None
    ) -> None:
        self._database = database
        self._cluster = parse_target(target)
        self._options = target.partition("?")[2]
        self._answering: dict[NodeId, Address] = {}
        self._client = client
        self._owned = owned
        self._bank = Bank(client, nursery)
        self._recordings: dict[str, bytes] = {}

    def app(self, key: str = "") -> Starlette:
        """The ASGI application. With a key, only those who know it can use the console."""
        return Starlette(
            routes=[
                Route("/", _show_page),
                WebSocketRoute("/api/page", self._serve_page),
                Route("/api/overview", self._show_overview, methods=["POST"]),
                Route("/api/advice", self._show_advice, methods=["POST"]),
                Route("/api/lessons", _list_lessons),
                Route("/api/lessons/{name}", self._play_lesson),
                Route("/api/faults", self._show_faults),
                Route("/api/faults", self._break, methods=["POST"]),
                Route("/api/leader", self._make_leader, methods=["POST"]),
                Route("/api/bank", self._order_bank, methods=["POST"]),
                Mount("/static", StaticFiles(directory=STATIC)),
                Route("/{name:path}", show_chapter),
            ],
            middleware=[Middleware(SameSiteOnly, key=key)],
            exception_handlers={MyNodeError: _failed, Exception: _crashed},
        )

    async def _serve_page(self, socket: WebSocket) -> None:
        """Tell a page what happens, and take its orders, until it is closed."""
        await socket.accept()
        emit = emitter(socket)
        with closing(SqlBox(self._client, self._database, emit)) as box:
            await emit("session", {"breakable": self._owned is not None, "addresses": self._client.addresses})
            async with trio.open_nursery() as nursery:
                nursery.start_soon(tell_nodes, self._cluster, self._answering, emit)
                if self._owned is not None:
                    nursery.start_soon(tell_changes, "faults", self._owned.faults.report, emit)
                    nursery.start_soon(tell_changes, "bank", self._bank.report, emit)
                    if self._owned.proxy is not None:
                        nursery.start_soon(tell_proxy, self._owned.proxy, emit)
                async for text in socket.iter_text():
                    try:
                        await _obey(text, box, nursery)
                    except (ConfigError, msgspec.DecodeError) as error:
                        await emit("trouble", str(error))
                nursery.cancel_scope.cancel()

    async def _show_overview(self, _: Request) -> Response:
        nodes = {node: f"{at}?{self._options}" for node, at in self._answering.items()}
        return JSONResponse(await overview(nodes, self._database))

    async def _show_advice(self, _: Request) -> Response:
        if (at := next(iter(self._answering.values()), None)) is None:
            raise ConnectionFailedError("no node answers")
        return JSONResponse(await advice(f"{at}?{self._options}", self._database))

    async def _play_lesson(self, request: Request) -> Response:
        name = request.path_params["name"]
        if name not in LESSONS:
            raise ConfigError(f"there is no lesson {name}")
        if name not in self._recordings:
            command = [sys.executable, "-m", "mynode.tools.console.lessons", name]
            self._recordings[name] = (await trio.run_process(command, capture_stdout=True)).stdout
        return Response(self._recordings[name], media_type="text/plain")

    async def _show_faults(self, _: Request) -> Response:
        return JSONResponse(self._own().faults.report())

    async def _break(self, request: Request) -> Response:
        faults = self._own().faults
        faults.act(await _body(request, Fault))
        return JSONResponse(faults.report())

    async def _make_leader(self, request: Request) -> Response:
        order, token = await _body(request, NewLeader), self._own().token
        leader = await ask_leader(self._cluster, lambda leader: ask_transfer(leader, order.node, token))
        return JSONResponse({"leader": leader})

    async def _order_bank(self, request: Request) -> Response:
        self._own()
        if (await _body(request, BankOrder)).open:
            self._bank.open()
        else:
            self._bank.close()
        return JSONResponse(self._bank.report())

    def _own(self) -> Ownership:
        if self._owned is None:
            raise ConfigError("this console only shows the cluster", hint="`mynode cluster` starts one to play with.")
        return self._owned


async def _obey(text: str, box: SqlBox, nursery: trio.Nursery) -> None:
    match _ORDERS.decode(text):
        case Resume(state, in_transaction):
            await box.resume(state, in_transaction=in_transaction)
        case Run(sql, node):
            box.start(sql, node, nursery)
        case Cancel():
            box.cancel()


async def _show_page(request: Request) -> Response:
    page = FileResponse(STATIC / "index.html", headers=POLICY)
    if key := request.query_params.get("key"):
        page.set_cookie(key_cookie(request), key, httponly=True, samesite="strict")
    return page


async def _list_lessons(_: Request) -> Response:
    return JSONResponse([{"name": name, "title": each.title, "about": each.about} for name, each in LESSONS.items()])


async def _body[T: Frozen](request: Request, kind: type[T]) -> T:
    try:
        unchecked = kind(**msgspec.json.decode(await request.body()))
        return msgspec.convert(msgspec.structs.astuple(unchecked), kind)
    except (TypeError, msgspec.DecodeError) as error:
        raise ConfigError(f"the request is wrong: {error}") from error


async def _failed(_: Request, error: Exception) -> Response:
    assert isinstance(error, MyNodeError)
    return JSONResponse({"error": error.message, "hint": error.hint}, 400)


async def _crashed(_: Request, error: Exception) -> Response:
    return JSONResponse({"error": f"internal error: {error!r}", "hint": "The console's terminal has the details."}, 500)


async def serve_console(
    target: str,
    address: Address,
    owned: Ownership | None = None,
    key: str = "",
    database: str = FIRST_NAME,
    task_status: trio.TaskStatus[list[str]] = trio.TASK_STATUS_IGNORED,
) -> None:
    """Serve a console for the cluster `target` at `address`, until cancelled. `key` is as for `Console.app`."""
    config = Config()
    config.bind = [str(address)]
    config.loglevel = "ERROR"
    config.graceful_timeout = 0.1
    config.websocket_ping_interval = 10
    async with open_bridge(), connect(target) as client, trio.open_nursery() as nursery:
        console = Console(target, database, client, nursery, owned)
        app = console.app(key)
        if not key:
            app.add_middleware(OwnUserOnly)
        await hypercorn.trio.serve(app, config, shutdown_trigger=trio.sleep_forever, task_status=task_status)


async def serve_local_console(plan: ClusterPlan, address: Address, faults: Faults) -> None:
    """The console of a cluster that this process has started."""
    owned = Ownership(faults, ClusterToken.read(plan.token_file), plan.proxy)
    await serve_console(",".join(map(str, plan.addresses)), address, owned)


def run_console(target: str, port: int, database: str) -> None:
    """`mynode console`: serve a console until Ctrl-C. Visitors act as the user in `target`, so it needs a key."""
    address, key = Address("127.0.0.1", port), token_urlsafe(16)
    check_addresses_free([address])

    async def serve() -> None:
        await _log_in(target)
        async with trio.open_nursery() as nursery:
            await nursery.start(serve_console, target, address, None, key, database)
            sys.stdout.write(f"Open http://{address}/?key={key} in a browser on this machine. Ctrl-C ends it.\n")
            sys.stdout.flush()

    trio.run(serve)


async def _log_in(target: str) -> None:
    """Raise an error if the credentials are wrong. If no node can be reached, only warn: the page waits for them."""
    async with connect(target) as client:
        try:
            await answering_nodes(client)
            await client.reach()
        except ConnectionFailedError as error:
            sys.stderr.write(f"mynode: warning: {error.message}\n{error.hint}\n")
