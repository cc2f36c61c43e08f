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
| CHAINED            | ROLLBACK                  | IDLE       | done                                              |
| CHAINED            | COMMIT                    | IDLE       | not executed                                      |
| CHAINED            | DATA, SESSION             | LOST       | not executed                                      |

If a COMMIT or ROLLBACK with AND CHAIN succeeds in this way, the next state is CHAINED instead of IDLE. The next
statement then begins the new transaction, on any node. The last two rows apply if that fails.

For example, a transaction whose node dies:

    BEGIN       answered                              IDLE → OPEN
    UPDATE …    the connection breaks                 OPEN → LOST    40001, run the whole transaction again
    UPDATE …    sent to no node                       LOST → LOST    25P02, ROLLBACK comes first
    ROLLBACK    sent to no node                       LOST → IDLE    done

The node cannot disagree for long: each request names the session's transaction, and the node adapts to that before it
executes anything (`mynode.session.data`). So if an unanswered BEGIN was executed after all, no later statement runs
in that transaction; and a transaction that is LOST here can never commit.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto
from typing import Final

from mynode.client.statement_kind import StatementKind
from mynode.session.api import TransactionStatus


class Phase(Enum):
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
    CHAINED = auto()
    """For the caller, AND CHAIN has begun a transaction. No node has it yet."""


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


UNANSWERED: Final[Mapping[tuple[Phase, StatementKind], tuple[Phase, Fate]]] = {
    (Phase.IDLE, StatementKind.COMMIT): (Phase.IDLE, Fate.NOT_EXECUTED),
    (Phase.IDLE, StatementKind.ROLLBACK): (Phase.IDLE, Fate.NOT_EXECUTED),
    (Phase.IDLE, StatementKind.SESSION): (Phase.IDLE, Fate.NOT_EXECUTED),
    (Phase.IDLE, StatementKind.DATA): (Phase.IDLE, Fate.AS_SENT),
    (Phase.OPEN, StatementKind.COMMIT): (Phase.IDLE, Fate.TO_BE_ASKED),
    (Phase.OPEN, StatementKind.ROLLBACK): (Phase.IDLE, Fate.DONE),
    (Phase.OPEN, StatementKind.SESSION): (Phase.LOST, Fate.ROLLED_BACK),
    (Phase.OPEN, StatementKind.DATA): (Phase.LOST, Fate.ROLLED_BACK),
    (Phase.FAILED, StatementKind.COMMIT): (Phase.IDLE, Fate.DONE),
    (Phase.FAILED, StatementKind.ROLLBACK): (Phase.IDLE, Fate.DONE),
    (Phase.FAILED, StatementKind.SESSION): (Phase.LOST, Fate.ROLLED_BACK),
    (Phase.FAILED, StatementKind.DATA): (Phase.LOST, Fate.ROLLED_BACK),
    (Phase.LOST, StatementKind.COMMIT): (Phase.IDLE, Fate.ROLLED_BACK),
    (Phase.LOST, StatementKind.ROLLBACK): (Phase.IDLE, Fate.DONE),
    (Phase.LOST, StatementKind.SESSION): (Phase.LOST, Fate.REFUSED),
    (Phase.LOST, StatementKind.DATA): (Phase.LOST, Fate.REFUSED),
    (Phase.CHAINED, StatementKind.COMMIT): (Phase.IDLE, Fate.NOT_EXECUTED),
    (Phase.CHAINED, StatementKind.ROLLBACK): (Phase.IDLE, Fate.DONE),
    (Phase.CHAINED, StatementKind.SESSION): (Phase.LOST, Fate.NOT_EXECUTED),
    (Phase.CHAINED, StatementKind.DATA): (Phase.LOST, Fate.NOT_EXECUTED),
}

ANSWERED: Final[Mapping[TransactionStatus, Phase]] = {
    TransactionStatus.IDLE: Phase.IDLE,
    TransactionStatus.OPEN: Phase.OPEN,
    TransactionStatus.FAILED: Phase.FAILED,
}
"""The state after an answer with this transaction status."""
