"""The node's side of `mynode.base.security.cluster_token`: checks the proofs of calls that need one.

Calls of operators need either such a proof, or the login of a member of the role `mynode_operator`.

If such a call has no valid proof, or breaks a rule, it is refused and logged, and its connection is closed.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Awaitable, Callable

from grpclib.const import Handler
from grpclib.exceptions import GRPCError
from grpclib.server import Stream

from mynode.actors.ports import NodeIdentity
from mynode.actors.rpc_front.logins import Logins
from mynode.base.errors import (
    MyNodeError,
    NodeBusyError,
    NotProvenError,
    ProtocolViolationError,
    RemovedError,
    WrongIncarnationError,
)
from mynode.base.limits import FIRST_MESSAGE_TIMEOUT_S, MAX_CONNECTIONS, MAX_FIRST_MESSAGE_BYTES
from mynode.base.log import Log
from mynode.base.log_throttle import LogThrottle
from mynode.base.security.cluster_token import NONCE_BYTES, PROOF, ClusterToken, Greeting
from mynode.base.sql_errors import InsufficientPrivilegeError
from mynode.server.rpc.callers import bounded, check_operator, has_login
from mynode.server.rpc.errors import handler
from mynode.server.rpc.generated.mynode import v1
from mynode.server.rpc.http2 import BoundedConnection
from mynode.server.rpc.methods import Method
from mynode.server.rpc.protobuf import ProtoMessage

log = Log(__name__)


class Guard:
    """Accepts only calls whose caller has proven that it has the cluster's token.

    Args:
        token: the node's token. None refuses all calls that need a proof.

    Invariants: a connection has at most one greeting. The next call that needs a proof uses it up, even if the proof is
    wrong.
    """

    def __init__(self, token: ClusterToken | None, identity: NodeIdentity, logins: Logins) -> None:
        self._token = token
        self._logins = logins
        self._identity = identity
        self._throttle = LogThrottle()

    async def greet(self, stream: Stream[v1.GreetRequest, ProtoMessage]) -> None:
        """Answer `ClusterService.Greet`: prove this node's knowledge of the token."""
        request = await first_message(stream)
        token = self._held_token()
        if len(request.asked) != NONCE_BYTES:
            raise ProtocolViolationError(f"a greeting needs {NONCE_BYTES} random bytes")
        me = self._identity
        greeting = Greeting(request.asked, os.urandom(NONCE_BYTES), me.cluster_id, me.node_id)
        bounded(stream).connection.greeting = greeting
        await stream.send_message(
            v1.GreetResponse(
                node_id=me.node_id,
                cluster_id=me.cluster_id,
                answered=greeting.answered,
                proof=token.node_proof(greeting),
            )
        )

    def handler[Request: ProtoMessage, Response: ProtoMessage](
        self,
        method: Method[Request, Response],
        answer: Callable[[Stream[Request, ProtoMessage], Request], Awaitable[None]],
        *,
        for_operators: bool = False,
        only_reads: bool = False,
    ) -> Handler:
        """A handler for `method`. It checks the proof, then calls `answer` with the first message.

        With `for_operators`, it accepts the login of an operator instead. If the call `only_reads` what SQL shows too,
        a node without a token accepts any client that SQL would accept as an operator.
        """

        async def check_and_answer(stream: Stream[Request, ProtoMessage]) -> None:
            try:
                request = await first_message(stream)
                is_like_sql = only_reads and self._token is None
                if for_operators and PROOF not in (stream.metadata or {}) and (is_like_sql or has_login(stream)):
                    await check_operator(stream, self._logins, needs_proof=not is_like_sql)
                    _trust(bounded(stream).connection)
                else:
                    self._check(method, stream, request)
                await answer(stream, request)
            except (
                NotProvenError,
                InsufficientPrivilegeError,
                ProtocolViolationError,
                RemovedError,
                WrongIncarnationError,
                GRPCError,
            ) as error:
                self.log_refusal(method.route, stream.peer.addr(), error)
                bounded(stream).connection.hang_up()
                raise

        return handler(method, check_and_answer)

    def _check[Request: ProtoMessage, Response: ProtoMessage](
        self, method: Method[Request, Response], stream: Stream[Request, ProtoMessage], request: Request
    ) -> None:
        token = self._held_token()
        connection = bounded(stream).connection
        greeting, connection.greeting = connection.greeting, None
        proof = None if stream.metadata is None else stream.metadata.get(PROOF)
        if greeting is None or not isinstance(proof, str):
            raise NotProvenError(
                "this call requires a proof of the cluster's token",
                hint="Use the commands of `mynode`, with MYNODE_CLUSTER_TOKEN_FILE set to the token's file, or as a "
                "user with the role mynode_operator.",
            )
        token.check_caller(greeting, method.route, request.SerializeToString(), proof)
        _trust(connection)

    def log_refusal(self, route: str, caller: tuple[str, int] | None, error: MyNodeError | GRPCError) -> None:
        """Repetitions are left out."""
        left_out = self._throttle.due((route, type(error).__name__))
        if left_out is not None:
            host = None if caller is None else caller[0]
            log.warning("call refused", call=route, caller=host, reason=error.message, **left_out)

    def _held_token(self) -> ClusterToken:
        if self._token is None:
            raise NotProvenError(
                "this node has no cluster token, so it accepts no other nodes and no changes of the cluster",
                hint="Set cluster_token_file and restart the node.",
            )
        return self._token


def _trust(connection: BoundedConnection) -> None:
    connection.is_proven = True
    connection.is_on_trial = False


async def first_message[Request: ProtoMessage](stream: Stream[Request, ProtoMessage]) -> Request:
    """The message of a unary call, or the first message of a stream. It must be small and arrive soon.

    Raises:
        ProtocolViolationError: the message does not arrive in time.
        GRPCError: the message is too long or invalid.
    """
    bounded(stream).max_message_bytes = MAX_FIRST_MESSAGE_BYTES
    try:
        async with asyncio.timeout(FIRST_MESSAGE_TIMEOUT_S):
            request = await stream.recv_message()
    except TimeoutError as error:
        raise ProtocolViolationError(f"no message arrived within {FIRST_MESSAGE_TIMEOUT_S} s") from error
    if request is None:
        raise ProtocolViolationError("the call ended without a message")
    return request


def refuse_on_trial[Request: ProtoMessage](stream: Stream[Request, ProtoMessage]) -> None:
    """Raise `NodeBusyError` on a connection that is beyond the limit for clients; see `http2.OpenConnections`."""
    if bounded(stream).connection.is_on_trial:
        raise NodeBusyError(f"the node has {MAX_CONNECTIONS} connections open", hint="Use another node.")
