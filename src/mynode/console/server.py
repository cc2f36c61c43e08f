"""The console's HTTP server.

| request                  | answer                                                                       |
|--------------------------|------------------------------------------------------------------------------|
| `GET /`                  | the page, which gets its modules from `/static/`                             |
| `GET /architecture/NAME` | a chapter of the documentation; its other pages are at their paths, too      |
| `GET /api/events`        | what happens in the cluster, see `console.events`                            |
| `POST /api/sql`          | runs `sql` in the session of the `page`, perhaps on one `node`               |
| `POST /api/overview`     | tables, sessions and slow statements, see `console.overview`                 |
| `GET /api/lessons`       | the lessons: objects with `name`, `title` and `about`                        |
| `GET /api/lessons/NAME`  | a lesson's recording, see `verification.simulation.recording`                |
| `GET /api/faults`        | everything that is broken on purpose                                         |
| `POST /api/faults`       | breaks or repairs something, then the same; see `cluster.faults`             |
| `POST /api/leader`       | makes `node` the leader                                                      |
| `POST /api/bank`         | opens or closes the bank, as `open` says                                     |

Requests and answers are JSON. Errors are objects with `error`, and `hint` if there is one.
"""

from __future__ import annotations

import sys
from pathlib import Path
from secrets import token_urlsafe
from typing import Final
from uuid import uuid4

import hypercorn.trio
import msgspec
import trio
from hypercorn.config import Config
from starlette.applications import Starlette
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import FileResponse, JSONResponse, Response
from starlette.routing import Mount, Route
from starlette.staticfiles import StaticFiles

from mynode.base.address import Address
from mynode.base.errors import ConfigError, MyNodeError
from mynode.base.frozen import Frozen
from mynode.base.ids import NodeId
from mynode.base.security.access import parse_target
from mynode.base.security.cluster_token import ClusterToken
from mynode.client.client import Client
from mynode.cluster.admin.leader import ask_leader
from mynode.cluster.directory import ClusterPlan, check_addresses_free
from mynode.cluster.faults import Fault, Faults
from mynode.console.bank import Bank
from mynode.console.chapters import show_chapter
from mynode.console.events import Emit, EventStream, tell_changes, tell_nodes
from mynode.console.guard import KEY_COOKIE, SameSiteOnly
from mynode.console.lessons import LESSONS
from mynode.console.overview import overview
from mynode.console.statements import SqlBox
from mynode.rpc.bridge import open_bridge
from mynode.rpc.operator import ask_transfer
from mynode.trio import connect

STATIC: Final = Path(__file__).parent / "static"


class Ownership(Frozen):
    """What a console can do with a cluster that this process has started."""

    faults: Faults
    token: ClusterToken


class Statements(Frozen):
    """The body of `POST /api/sql`."""

    page: str
    sql: str
    node: str | None = None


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
        client: runs the statements.
        nursery: runs the bank.
        owned: None if this process has not started the nodes; then they cannot be broken.

    Invariant: `_boxes` has the SQL sessions of the open pages.
    """

    def __init__(self, target: str, client: Client, nursery: trio.Nursery, owned: Ownership | None) -> None:
        self._cluster = parse_target(target)
        self._options = target.partition("?")[2]
        self._answering: dict[NodeId, Address] = {}
        self._client = client
        self._nursery = nursery
        self._owned = owned
        self._bank = Bank()
        self._boxes: dict[str, SqlBox] = {}
        self._recordings: dict[str, bytes] = {}

    def app(self, key: str = "") -> Starlette:
        """The ASGI application. With a key, only those who know it can use the console."""
        return Starlette(
            routes=[
                Route("/", _show_page),
                Route("/architecture/{name}", show_chapter),
                Route("/api/events", self._tell),
                Route("/api/sql", self._run_sql, methods=["POST"]),
                Route("/api/overview", self._show_overview, methods=["POST"]),
                Route("/api/lessons", _list_lessons),
                Route("/api/lessons/{name}", self._play_lesson),
                Route("/api/faults", self._show_faults),
                Route("/api/faults", self._break, methods=["POST"]),
                Route("/api/leader", self._make_leader, methods=["POST"]),
                Route("/api/bank", self._order_bank, methods=["POST"]),
                Mount("/static", StaticFiles(directory=STATIC)),
                Route("/{name:path}.md", show_chapter),
                Route("/pictures/{name:path}", show_chapter),
            ],
            middleware=[Middleware(SameSiteOnly, key=key)],
            exception_handlers={MyNodeError: _failed},
        )

    async def _tell(self, _: Request) -> Response:
        return EventStream(self._tell_page)

    async def _tell_page(self, emit: Emit) -> None:
        page = uuid4().hex
        box = self._boxes[page] = SqlBox(self._client)
        try:
            await emit(
                "session", {"page": page, "breakable": self._owned is not None, "addresses": self._client.addresses}
            )
            async with trio.open_nursery() as nursery:
                nursery.start_soon(tell_nodes, self._cluster, self._answering, emit)
                if self._owned is not None:
                    nursery.start_soon(tell_changes, "faults", self._owned.faults.report, emit)
                    nursery.start_soon(tell_changes, "bank", self._bank.report, emit)
        finally:
            del self._boxes[page]
            box.close()

    async def _run_sql(self, request: Request) -> Response:
        order = await _body(request, Statements)
        box = self._boxes.get(order.page)
        if box is None:
            raise ConfigError("the session has ended", hint="Load the page again.")
        return JSONResponse(await box.run(order.sql, order.node))

    async def _show_overview(self, _: Request) -> Response:
        return JSONResponse(await overview({node: f"{at}?{self._options}" for node, at in self._answering.items()}))

    async def _play_lesson(self, request: Request) -> Response:
        name = request.path_params["name"]
        if name not in LESSONS:
            raise ConfigError(f"there is no lesson {name}")
        if name not in self._recordings:
            command = [sys.executable, "-m", "mynode.console.lessons", name]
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
            self._nursery.start_soon(self._bank.run, self._client)
        else:
            self._bank.close()
        return JSONResponse(self._bank.report())

    def _own(self) -> Ownership:
        if self._owned is None:
            raise ConfigError("this console only shows the cluster", hint="`mynode cluster` starts one to play with.")
        return self._owned


async def _show_page(request: Request) -> Response:
    # Prevent clickjacking: no other website may show the page in a frame.
    policy = "frame-ancestors 'none'; default-src 'self'; style-src 'self' 'unsafe-inline'"
    page = FileResponse(STATIC / "index.html", headers={"Content-Security-Policy": policy})
    if key := request.query_params.get("key"):
        page.set_cookie(KEY_COOKIE, key, httponly=True, samesite="strict")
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


async def serve_console(target: str, address: Address, owned: Ownership | None = None, key: str = "") -> None:
    """Serve a console for the cluster `target` at `address`, until cancelled. `key` is as for `Console.app`."""
    config = Config()
    config.bind = [str(address)]
    config.loglevel = "ERROR"
    config.graceful_timeout = 0.1
    async with open_bridge(), connect(target) as client, trio.open_nursery() as nursery:
        console = Console(target, client, nursery, owned)
        await hypercorn.trio.serve(console.app(key), config, shutdown_trigger=trio.sleep_forever)


async def serve_local_console(plan: ClusterPlan, address: Address, faults: Faults) -> None:
    """The console of a cluster that this process has started."""
    owned = Ownership(faults, ClusterToken.read(plan.token_file))
    await serve_console(",".join(map(str, plan.addresses)), address, owned)


def run_console(target: str, port: int) -> None:
    """`mynode console`: serve a console until Ctrl-C. Visitors act as the user in `target`, so it needs a key."""
    address, key = Address("127.0.0.1", port), token_urlsafe(16)
    check_addresses_free([address])
    sys.stdout.write(f"Open http://{address}/?key={key} in a browser on this machine. Ctrl-C ends the console.\n")
    sys.stdout.flush()
    trio.run(serve_console, target, address, None, key)
