"""Decides whether a statement may be retried, by what is known about its earlier attempts. Sync, without a clock.

| an attempt ended with                        | it may have been executed | try again            |
|----------------------------------------------|---------------------------|----------------------|
| no connection                                | no                        | yes                  |
| a broken connection, before it was sent      | no                        | yes                  |
| a broken connection, after it was sent       | yes                       | yes                  |
| a silent node, after it was sent             | yes                       | on one more node     |
| a retryable error from the node              | no                        | yes                  |
| error 40003, outcome unknown, from the node  | yes                       | yes                  |
| any other error from the node                | no; this is the answer    | no                   |

Every retry has the session and sequence number of the first attempt, and says that it is a retry. If an earlier attempt
was applied, the replicated outcome table answers the retry, and the statement does not run twice. While it is unknown
whether an earlier attempt was executed, only an answer based on replicated state is final; otherwise the outcome stays
unknown.

A statement may be the reason why a node stops answering. So after two nodes have fallen silent it is not sent to a
third one, and a cluster of five keeps its quorum.
"""

from __future__ import annotations

from random import Random
from typing import Final

from mynode.base.errors import (
    ClientClosedError,
    ConnectionFailedError,
    MyNodeError,
    NodeSilentError,
    NoQuorumError,
    OutcomeUnknownError,
)

FIRST_BACKOFF_S: Final = 0.02
MAX_BACKOFF_S: Final = 0.5
MAX_SILENT_NODES: Final = 2
"""The client gives up on a statement once this many nodes have stopped answering while they ran it."""
SILENT_HINT: Final = (
    "It may be the cause, so it is not sent to further nodes. Check `mynode status` before you run it again."
)


class ClosedUnansweredError(OutcomeUnknownError, ClientClosedError):
    """The program closed the client while a node worked on the statement, which may have been executed."""


class RetryState:
    """What is known about one statement after its attempts so far.

    Attributes:
        is_cancelled: the caller cancelled the statement, so no further attempt may begin.
        is_unresolved: an attempt may have been executed, and its outcome is not known. Never reset.
    """

    def __init__(self) -> None:
        self.is_cancelled = False
        self.is_unresolved = False
        self._told: MyNodeError | None = None
        self._rounds = 0
        self._silent: set[int] = set()

    def failed(self, error: MyNodeError, *, was_sent: bool, is_reply: bool, node: int = 0) -> None:
        """An attempt ended with `error`: the node's reply (`is_reply`), or a broken connection.

        Returns if the statement may be tried again; otherwise raises the statement's error.

        Args:
            was_sent: the request was sent, so the node may have executed it.
            node: the node's index.
        """
        is_unknown = isinstance(error, OutcomeUnknownError)
        self.is_unresolved |= is_unknown or (was_sent and not is_reply)
        if isinstance(error, NodeSilentError) and was_sent:
            self._silent.add(node)
        if error.retryable or is_unknown:
            if self._told is None or not isinstance(error, ConnectionFailedError):
                self._told = error
            if len(self._silent) >= MAX_SILENT_NODES:
                raise _hangs_nodes() from error
            if not self.is_cancelled:
                return
        if is_unknown or not self.is_unresolved or (is_reply and error.deterministic):
            raise error
        raise self._unknown() from error

    def backoff_s(self, random: Random) -> float:
        """How long to pause after every node has failed: longer each time, and random so that clients spread out."""
        full = min(MAX_BACKOFF_S, FIRST_BACKOFF_S * 2.0**self._rounds)
        self._rounds = min(self._rounds + 1, 16)
        return full * random.uniform(0.5, 1.0)

    def at_end(self, *, is_waiting: bool, is_closed: bool = False) -> MyNodeError:
        """The statement's error if no further attempt may begin.

        Args:
            is_waiting: an attempt was sent and is not answered.
            is_closed: the reason is that the client was closed; otherwise time ran out.
        """
        self.is_unresolved |= is_waiting
        if is_closed:
            message = "the client was closed while the statement waited"
            return ClosedUnansweredError(message) if self.is_unresolved else ClientClosedError(message)
        if self.is_unresolved:
            return self._unknown()
        if self._told is None:
            return ConnectionFailedError("no node could be reached in time")
        return self._told

    def _unknown(self) -> OutcomeUnknownError:
        told = self._told
        if isinstance(told, OutcomeUnknownError):
            return told
        why = "no quorum" if isinstance(told, NoQuorumError) else "no answer came in time"
        return OutcomeUnknownError(
            f"{why}: the statement may have been executed, or may still be",
            detail=told.message if told is not None else None,
        )


def _hangs_nodes() -> OutcomeUnknownError:
    return OutcomeUnknownError(
        f"{MAX_SILENT_NODES} nodes stopped answering while they worked on the statement, which may have been executed",
        hint=SILENT_HINT,
    )
