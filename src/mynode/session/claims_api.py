"""The messages about claims on rows (`actors.claims`), within a node and between nodes."""

from __future__ import annotations

from enum import IntEnum
from typing import TypeAlias

from mynode.base.frozen import Frozen
from mynode.base.ids import LogIndex, ProposalId


class ClaimWait(IntEnum):
    """What to do if another transaction has claimed the rows: wait, skip them, or fail."""

    WAIT = 0
    SKIP = 1
    NOWAIT = 2


class ClaimVerdict(IntEnum):
    """GRANTED: all rows are claimed, or with SKIP all that were free.

    UNKNOWN: there is no leader that knows the claims.
    """

    GRANTED = 0
    BUSY = 1
    DEADLOCK = 2
    UNKNOWN = 3


class ClaimRequest(Frozen):
    """Claims rows for a transaction. Without keys, it releases all claims, because the transaction has ended.

    Attributes:
        claimant: identifies the transaction.
        keys: the keys of the rows.
        is_shared: whether other transactions can have shared claims on the same rows (FOR SHARE).
    """

    claimant: ProposalId
    keys: tuple[bytes, ...]
    is_shared: bool = False
    wait: ClaimWait = ClaimWait.WAIT


class ClaimResponse(Frozen):
    """The answer to the newest request of a transaction.

    Attributes:
        taken: for SKIP, the rows that others have claimed.
        after: the log index of the last write by a former owner of the rows. The transaction must read them after this.
    """

    claimant: ProposalId
    verdict: ClaimVerdict
    taken: tuple[bytes, ...] = ()
    after: LogIndex = 0


ClaimMessage: TypeAlias = ClaimRequest | ClaimResponse
