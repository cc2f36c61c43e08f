"""The state machine of a client's session: what a statement does to the session's transaction.

An answer says whether a transaction is open afterwards (`ANSWERED`). But a statement can end without an answer: the
connection breaks, the deadline passes, or the caller gives up. Then this table (`UNANSWERED`) gives the session's next
state, and what the caller learns about the statement, whatever the node did with it:

| session            | statement                 | next state | the caller learns                                 |
|--------------------|---------------------------|------------|---------------------------------------------------|
| IDLE               | DATA                      | IDLE       | not executed if it was never sent, else unknown   |
| IDLE               | SESSION, COMMIT, ROLLBACK | IDLE       | not executed                                      |
| OPEN               | COMMIT                    | IDLE       | what other nodes find out; unknown if none can    |
| OPEN, FAILED, LOST | ROLLBACK                  | IDLE       | done                                              |
| FAILED             | COMMIT                    | IDLE       | done                                              |
| OPEN, FAILED       | DATA, SESSION             | LOST       | not executed: the transaction is rolled back      |
| LOST               | COMMIT                    | IDLE       | not executed: the transaction is rolled back      |
| LOST               | DATA, SESSION             | LOST       | not executed: ROLLBACK comes first                |

For example, a transaction whose node dies:

    BEGIN       answered                              IDLE → OPEN
    UPDATE …    the connection breaks                 OPEN → LOST    40001, run the whole transaction again
    UPDATE …    sent to no node                       LOST → LOST    25P02, ROLLBACK comes first
    ROLLBACK    sent to no node                       LOST → IDLE    done

The node cannot disagree for long: each request names the session's transaction, and the node adapts to that before it
executes anything (`mynode.session.standing`). So if an unanswered BEGIN was executed after all, no later statement runs
in that transaction; and a transaction that is LOST here can never commit.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto
from typing import Final

from mynode.client.statement_kind import StatementKind
from mynode.session.api import TransactionStatus


class Standing(Enum):
    """The session's state: what it knows about its transaction."""

    IDLE = auto()
    """No transaction is open."""
    OPEN = auto()
    """The node behind the session's link has an open transaction."""
    FAILED = auto()
    """Like OPEN, but a statement of the transaction has failed."""
    LOST = auto()
    """The transaction was rolled back, and the caller has not ended it yet by COMMIT or ROLLBACK. Until then,
    statements are answered without asking a node."""


class Fate(Enum):
    """What is known about a statement without an answer, in the words of the table."""

    AS_SENT = "not executed if it was never sent, else unknown"
    NOT_EXECUTED = "not executed"
    """If it changed the session on the node after all, the next request undoes that."""
    TO_BE_ASKED = "what other nodes find out; unknown if none can"
    ROLLED_BACK = "not executed: the transaction is rolled back"
    REFUSED = "not executed: ROLLBACK comes first"
    DONE = "done"
    """The caller wanted to end the transaction without effect, and it has ended."""


UNANSWERED: Final[Mapping[tuple[Standing, StatementKind], tuple[Standing, Fate]]] = {
    (Standing.IDLE, StatementKind.COMMIT): (Standing.IDLE, Fate.NOT_EXECUTED),
    (Standing.IDLE, StatementKind.ROLLBACK): (Standing.IDLE, Fate.NOT_EXECUTED),
    (Standing.IDLE, StatementKind.SESSION): (Standing.IDLE, Fate.NOT_EXECUTED),
    (Standing.IDLE, StatementKind.DATA): (Standing.IDLE, Fate.AS_SENT),
    (Standing.OPEN, StatementKind.COMMIT): (Standing.IDLE, Fate.TO_BE_ASKED),
    (Standing.OPEN, StatementKind.ROLLBACK): (Standing.IDLE, Fate.DONE),
    (Standing.OPEN, StatementKind.SESSION): (Standing.LOST, Fate.ROLLED_BACK),
    (Standing.OPEN, StatementKind.DATA): (Standing.LOST, Fate.ROLLED_BACK),
    (Standing.FAILED, StatementKind.COMMIT): (Standing.IDLE, Fate.DONE),
    (Standing.FAILED, StatementKind.ROLLBACK): (Standing.IDLE, Fate.DONE),
    (Standing.FAILED, StatementKind.SESSION): (Standing.LOST, Fate.ROLLED_BACK),
    (Standing.FAILED, StatementKind.DATA): (Standing.LOST, Fate.ROLLED_BACK),
    (Standing.LOST, StatementKind.COMMIT): (Standing.IDLE, Fate.ROLLED_BACK),
    (Standing.LOST, StatementKind.ROLLBACK): (Standing.IDLE, Fate.DONE),
    (Standing.LOST, StatementKind.SESSION): (Standing.LOST, Fate.REFUSED),
    (Standing.LOST, StatementKind.DATA): (Standing.LOST, Fate.REFUSED),
}

ANSWERED: Final[Mapping[TransactionStatus, Standing]] = {
    TransactionStatus.IDLE: Standing.IDLE,
    TransactionStatus.OPEN: Standing.OPEN,
    TransactionStatus.FAILED: Standing.FAILED,
}
"""The state after an answer with this transaction status."""
