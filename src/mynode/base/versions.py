"""The version of MyNode, the PostgreSQL version that clients see, and the formats that nodes store and exchange.

| format | release | new in it                                                                                    |
|--------|---------|----------------------------------------------------------------------------------------------|
| 1      | 306218a |                                                                                              |
| 2      | d7b95e6 | transactions in parts                                                                        |
| 3      | f7b6e3a | locks, batches, staged transactions, collections of garbage, most kinds of catalog records   |
| 4      | 0.4.0   | the cluster version                                                                          |
|        |         | the lock messages `TablesLocked` and `Probe`                                                 |
|        |         | grantors, owners and columns in lists of privileges (`relation.acl`)                         |
|        |         | replicas in the configuration (`raft.membership`)                                            |
|        |         | bound definitions; ids of views; slots of labels and attributes                              |
|        |         | replication slots and the journal (`mvcc.journal`)                                           |
|        |         | the record of the continuous backup (`server.backup.continuous.standing`)                    |
|        |         | rules of collations for ICU and libc; locales of databases                                   |
|        |         | subscriptions and their progress                                                             |
|        |         | NOT NULL with names, NOT ENFORCED, temporal keys, virtual columns, identities of partitions  |
|        |         | options and grantors of memberships; MAINTAIN; `old`, `new` and newer MERGE in definitions   |
|        |         | infinite intervals; values of `pg_lsn` and `ltree`; SQL/JSON in definitions                  |
|        |         | dates and timestamps before the year 1 and after 9999; arrays with other lower bounds than 1 |
|        |         | TABLESAMPLE in definitions; the list of taken ids (`mvcc.taken_ids`)                         |
|        |         | long values apart from their rows (`relation.long_values`)                                   |
| 5      | 0.5.0   | the cluster's identity (`mvcc.cluster_identity`)                                             |
|        |         | the URL in the record of the continuous backup                                               |
|        |         | the roster (`base.security.roster`); the backup's settings among the stored defaults         |
|        |         | the time 24:00                                                                               |
|        |         | extended statistics, storage parameters and UNLOGGED in the catalog                          |
|        |         | the partitions that are not attached to an index                                             |
|        |         | the events of commits (`mvcc.events`), and slots that need them                              |
|        |         | requests for the counts of statements and tables (`sql.runtime.counts`)                      |
| 6      | 0.6.0   | the cluster's format in the identity of a data directory (`storage.data_directory`)          |
|        |         | encrypted backup files (`server.backup.encryption`)                                          |
|        |         | the mark of the format in backups (`server.backup.format` and `continuous.sealing`)          |
|        |         | the columns in INCLUDE of a primary key                                                      |

A node opens the data of every format. It talks only to nodes of `FORMAT` and `PREVIOUS_FORMAT`, so it can always write
`PREVIOUS_FORMAT`. What is new in `FORMAT` waits until the upgrade's trial has ended; see `mvcc.cluster_version`.
"""

from __future__ import annotations

from collections.abc import Callable, Collection
from contextvars import ContextVar
from typing import Final

from mynode.base.ids import NodeId

__version__ = "0.6.0"
POSTGRESQL_VERSION: Final = "18.6"
POSTGRESQL_VERSION_NUMBER: Final = 180_006
FORMAT: Final = 6
"""The newest format that this program reads and writes."""
PREVIOUS_FORMAT: Final = 5
"""That of the last release, from which a rolling upgrade works."""
UNVERSIONED_FORMAT: Final = 3
"""That of a catalog without a cluster version, which only releases before 0.4.0 wrote."""
SERVER_VERSION: Final = f"{POSTGRESQL_VERSION} (MyNode {__version__})"

type OlderMembers = Callable[[Collection[str]], Collection[NodeId]]
"""Returns the members that may have other versions of these subjects (`values.rules`); for none, the older members."""


def nobody(_subjects: Collection[str]) -> Collection[NodeId]:
    """The `OlderMembers` outside a cluster."""
    return ()


OLDER_MEMBERS: Final[ContextVar[OlderMembers]] = ContextVar("older members", default=nobody)
"""A session sets it for its statements."""
