"""The messages between sessions and the hot lane, within a node and between nodes."""

from __future__ import annotations

from enum import Enum
from typing import TypeAlias

from mynode.base.frozen import Frozen
from mynode.machine.outcomes import Committed, Refused
from mynode.session.api import StatementRequest


class LaneSettled(Frozen):
    """The statement's outcome.

    Attributes:
        had_company: whether statements of other sessions in the same batch used the same tables.
        numbers: the last number that the statement took from each sequence, with the sequence's id; for `currval`.
    """

    outcome: Committed | Refused
    had_company: bool
    numbers: tuple[int, ...] = ()


class LaneRefusal(Enum):
    """Why the lane has no outcome. This tells the session how to continue."""

    UNFIT = "not executed, and never will be in the lane: the statement is too large or of the wrong kind"
    NOT_EXECUTED = "never proposed, or the proposal has definitely failed"
    MAYBE_EXECUTED = "it was proposed, and may be applied later"


LaneAnswer: TypeAlias = LaneSettled | LaneRefusal


class LaneRequest(Frozen):
    """Asks the leader's node to run a statement in the lane.

    Attributes:
        number: the sender's number for this request. The response repeats it.
        request: its `sql` is `ParsedStatement.text`. Its `floor` is a version older than every attempt at the
            statement, as in `TransactionCommand`. Its `state` is only the identity of the session (`encode_identity`).
    """

    number: int
    request: StatementRequest


class LaneResponse(Frozen):
    """The answer to the `LaneRequest` with this number. Requests and responses can be lost."""

    number: int
    answer: LaneAnswer


LaneMessage: TypeAlias = LaneRequest | LaneResponse
