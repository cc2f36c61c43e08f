"""All limits of a node, with their units in their names. Relations between them are checked at import.

For limits that users can change in the configuration, this is the default.
"""

from __future__ import annotations

from typing import Final

from mynode.base.invariant import invariant

KIB: Final = 1024
MIB: Final = 1024 * KIB

# --- SQL ------------------------------------------------------------------------------------------------------------
MAX_STATEMENT_BYTES: Final = 130 * MIB
"""The text of one statement, in UTF-8. The longest BYTEA fits, although its text has two digits for each byte."""
MAX_STATEMENT_TOKENS: Final = 2_000_000
"""Each takes about 200 bytes until the statement is planned. Rows of constants in an INSERT do not count."""
MAX_PARAMETERS: Final = 65_535
MAX_CALL_DEPTH: Final = 400
"""How deeply calls of user-defined functions and triggers can be nested."""
MAX_NOTICE_CHARS: Final = 256 * KIB
"""The notices that the functions of one statement send. Further ones are only counted."""
MAX_NESTING: Final = 200
"""Depth of expressions, sub-queries and parentheses; far below Python's recursion limit. Chains of operators, UNIONs
and joins are not nested."""
MAX_JSON_DEPTH: Final = 5_000
"""How deep the arrays and objects of a JSON document can be nested: about as deep as in PostgreSQL."""
MAX_JOINED_TABLES: Final = 300
"""Tables in one FROM. Each adds an operator on top of the others, which Python's recursion limit bounds."""
MAX_GROUPING_SETS: Final = 4_096
"""Lists of expressions by which one query groups its rows, from ROLLUP, CUBE and GROUPING SETS."""
MAX_GROUPING_KEYS: Final = 2_000_000
"""The distinct expressions of each of these lists, added up."""
MAX_IDENTIFIER_BYTES: Final = 63
"""PostgreSQL's NAMEDATALEN - 1. Longer names are truncated, as in PostgreSQL."""
MAX_COLUMNS: Final = 1_600
MAX_RANGE_CHARS: Final = 64 * KIB
"""The text of one range."""
MAX_RANGES: Final = 100_000
"""The ranges of one multirange."""
MAX_PARTITION_LEVELS: Final = 16
"""Tables from the root of a tree of partitions to a leaf."""
MAX_INDEX_COLUMNS: Final = 32
"""PostgreSQL's INDEX_MAX_KEYS."""
MAX_ROW_ENTRIES: Final = 100
MAX_KEY_BYTES: Final = 8 * KIB
MAX_ROW_BYTES: Final = 65 * MIB
"""A stored row, and also a computed value: there is room for a value of 64 MiB and other columns."""
MAX_ARRAY_ELEMENTS: Final = 1024 * 1024
MAX_TRANSACTION_BYTES: Final = 8 * MIB
"""One log entry of a transaction: its read set, write set and result."""
MAX_WRITES_BYTES: Final = 32 * MIB
"""The definitions and notifications that one transaction writes."""
WRITES_PART_BYTES: Final = 1 * MIB
"""One batch of an index build."""
SPILLED_WRITES_BYTES: Final = 2 * MIB
"""Whenever the rows and index entries of a transaction take this much, or `work_mem`, they move to a temporary file."""
UNSTAGED_WRITES: Final = 4_096
"""A transaction with more writes, or with half as many bytes, is staged before its commit; see `mvcc.overlay`."""
STAGED_PART_WRITES: Final = 512
STAGED_PART_BYTES: Final = 60 * KIB
"""Such writes are stored in parts of at most this size. Reading one key of a part decodes all of it."""
STAGED_ENTRY_WRITES: Final = 16_384
STAGED_ENTRY_BYTES: Final = 768 * KIB
"""An entry with staged writes is full when it has so many."""
FOLDED_LEAVES: Final = 40
"""About how many existing leaves an entry may change that folds several parts."""
MAX_STORED_RESULT_BYTES: Final = 1 * MIB
"""Up to this size, the rows that a writing statement returns are replicated, so that a retry gets the same result."""
MAX_READ_SET_ITEMS: Final = 4_096
MAX_READ_SET_BYTES: Final = 1 * MIB
"""The keys and ranges that a transaction has read. Beyond this, they are merged into wider ranges."""
MAX_UNDO_BYTES: Final = 4 * MAX_TRANSACTION_BYTES
"""The old values that a transaction keeps for rolling back to its savepoints."""
MAX_SAVEPOINTS: Final = 1_000
"""Open savepoints of a transaction."""
MAX_SESSION_SETTINGS: Final = 256
MAX_SESSION_SETTINGS_BYTES: Final = 256 * KIB
"""Their values together. An application's own setting, such as the claims of a token, can take all of that."""
MAX_SETTING_BYTES: Final = 1 * KIB
"""The value of a built-in setting, or a stored default."""
MAX_PREPARED_BYTES: Final = 3 * MIB // 2
"""The texts and names of a session's prepared statements."""
MAX_NODE_PREPARED_BYTES: Final = 64 * MIB
"""The texts and names of the prepared statements of all sessions of a node."""
MAX_SESSION_STATE_BYTES: Final = 2 * MIB
"""A session's settings and prepared statements. They are sent with its next statement when it moves to another node."""
MAX_NOTIFICATION_BYTES: Final = 7_999
"""The payload of a notification, as in PostgreSQL."""
JOURNAL_BYTES: Final = 8 * MIB
"""The texts and parameters of an open transaction. A larger one is not replayed, but fails if its node is lost."""
JOURNAL_STATEMENTS: Final = 50_000
"""The same for the number of its statements."""
ALL_JOURNALS_BYTES: Final = 128 * MIB
"""The memory in which a client or proxy keeps all its open transactions for their replays."""
MAX_RECORDED_INPUTS: Final = 500_000
"""The clock readings, numbers of sequences and other inputs of one statement that its replay gets again."""
MAX_CARRIED_LOCKS: Final = 256
"""A session with more advisory locks cannot move to another node."""
KEPT_NOTIFICATION_BYTES: Final = 4 * MIB
"""The latest notifications, which a node keeps for listeners that come from other nodes."""
MAX_UNREAD_NOTIFICATION_BYTES: Final = 32 * MIB
"""The notifications that may wait for a connection, or for the end of a transaction, when more arrive."""
MAX_CHANNELS: Final = 10_000
"""The channels on which one session listens."""
FIRST_COUNTER_BLOCK: Final = 32
LARGEST_COUNTER_BLOCK: Final = 4_096
"""The leader reserves the numbers of a sequence in blocks, which grow from the first size to the largest."""
MAX_COUNTER_BLOCK: Final = 2**31
"""How many numbers one entry can draw at once."""
COUNTERS_IN_MEMORY: Final = 1_024
"""The number of sequences for which a node keeps unused numbers."""
MAX_RESULT_ROW_BYTES: Final = 2 * MAX_ROW_BYTES
"""The approximate size in memory of a row that a query returns."""
ROWS_PER_BATCH: Final = 256
BYTES_PER_BATCH: Final = 256 * KIB
"""Results are sent in batches of at most this many rows or about this many bytes, whichever comes first."""
MAX_QUERY_BYTES: Final = 256 * MIB
"""The approximate memory of one statement for what cannot spill to a temporary file, such as a single aggregate."""
WORK_BYTES: Final = 64 * MIB
"""The setting `work_mem`: the approximate memory of one sort, hash table or list of rows, before it spills."""
MAX_WORK_BYTES: Final = MAX_QUERY_BYTES * 3 // 4
"""All of them together in one statement; less on a small node, see `memory_shares`."""
TEMPORARY_FILE_BYTES: Final = 32 * 1024 * MIB
"""The setting `temp_file_limit`: the temporary file of one statement."""
DOMAIN_BYTES: Final = 24 * MIB
"""The approximate size of the outer rows for which a flattened sub-query runs at once, and also of its results."""
KEPT_DIGESTS: Final = 1_000
KEPT_DIGESTS_BYTES: Final = 32 * MIB
"""How many results of a correlated sub-query an execution caches, by the values of the outer row, and their approximate
size. It caches more results while all its operators together hold less than this."""
MAX_REPEATED_PARTS: Final = 500_000
"""Values and operators that a statement gains by nested repetitions of operands."""
MAX_WITH_USES: Final = 1_000
"""How often one statement can use WITH queries. Each copy of a query counts the uses in it again."""
DERIVED_BYTES: Final = 128 * MIB
"""Memory for plans, catalogs and the like, in a process without `memory_shares`; see `base.caches`."""
LONG_TEXTS_CHARS: Final = 4 * MIB
"""The total length of the texts above `SHORT_QUERY_CHARS` in each such cache."""
SIMILAR_CHARS: Final = 256 * KIB
SIMILAR_LITERALS: Final = 10_000
"""Texts up to this length, with fewer than so many literals, parameters and quoted names, can share a plan."""
LONG_TEXT_CHARS: Final = 20_000
"""Statistics and logs show only the first word of a longer statement."""
SHORT_LIST_ITEMS: Final = 4
"""Longer lists share a plan with those of about the same length (`sql.syntax.padding`)."""
LONG_VALUES_ROWS: Final = 4
LONG_VALUES_CELLS: Final = 100
"""A VALUES with so many rows and values is planned by its columns, if the values are plain."""
PLAN_VARIANTS: Final = 128
"""How many plans one statement can have for different values of its parameters."""
KEPT_CONVERTERS: Final = 128
"""For how many source types and settings a routine's type keeps its compiled conversion."""
SAMPLE_LEAVES: Final = 400
SAMPLE_BYTES: Final = 4 * MIB
SAMPLE_VALUES: Final = 400_000
"""ANALYZE reads this many leaves of a table, about 20,000 rows, and keeps at most this much of them."""
ROWS_INDEXED_AT_ONCE: Final = 5_000
"""If a table has more rows, its new index is built in batches, while others write to the table."""
INDEX_BATCH_ROWS: Final = 250
"""Rows per batch. Applying a batch blocks a node for about two milliseconds."""
INDEX_CHUNK_ROWS: Final = 4_000
INDEX_RUN_BYTES: Final = 48 * MIB
"""Rows per batch if their entries are sorted first, and the memory for that; see `relation.sorted_run`."""

# --- batches and locks ----------------------------------------------------------------------------------------------
SHORT_STATEMENT_CHARS: Final = 4 * KIB
SHORT_QUERY_CHARS: Final = 16 * KIB
SHORT_PARAMETER_BYTES: Final = 64 * KIB
SHORT_ROWS_BYTES: Final = 64 * KIB
SHORT_RESULT_BYTES: Final = 64 * KIB
SHORT_WRITES_BYTES: Final = 1 * MIB
"""The batcher takes no statement with a longer text, or more bytes of parameters, rows, result or writes."""
SHORT_TRANSACTION_READS: Final = 512
SHORT_TRANSACTION_BYTES: Final = 64 * KIB
"""A transaction that has read more keys and ranges, or whose reads and writes have more bytes, commits alone."""
BATCH_JOBS: Final = 128
BATCH_READS: Final = 2_048
BATCH_BYTES: Final = 1 * MIB
"""A batch is full when it has this many jobs, has read this many keys and ranges, or has this many bytes of writes and
results. Further jobs wait for the next batch."""
BATCH_TRIES: Final = 3
"""How often a job is part of a batch that loses a conflict before it returns to its session."""
BATCH_PATIENCE_S: Final = 3
"""How long a node waits for the batcher's answer. Then it settles the statement itself."""
OPTIMISTIC_WRITES: Final = 256
"""A statement outside a transaction that writes more keys acquires its locks before it is proposed."""
MAX_ROW_LOCKS: Final = 100_000
"""A transaction that needs more locks on rows and unique keys locks their whole tables instead."""
MAX_COPIED_LOCKS: Final = 2_000
"""Once a transaction has so many writes, its COPY takes no locks for new rows; see `transactions.loads`."""
MAX_ADVISORY_LOCKS: Final = 20_000
"""For all sessions of a node together, so that it can declare them in one message."""
FENCED_LOCKS_BYTES: Final = 32 * MAX_ADVISORY_LOCKS
"""A commit names all advisory locks of its session, beside its read set."""
MAX_LISTED_LOCKS: Final = 50_000
"""Rows of `pg_locks`."""
LOCKS_PER_REQUEST: Final = 2_048
LOCK_REQUEST_BYTES: Final = 256 * KIB
"""More locks are requested in several messages, so that the leader can do other work in between."""
MAX_DECLARED_BYTES: Final = 8 * MIB
"""The row locks that one node can declare to a new leader."""
BUSY_KEYS_TOLD: Final = 500
"""The number of locked keys that the leader reports for SKIP LOCKED, or when it turns a proposal away."""

# --- sessions and the gRPC front ------------------------------------------------------------------------------------
MAX_SESSIONS: Final = 4_096
"""Open SQL sessions per node."""
MAX_REQUEST_FRAME_BYTES: Final = 16 * MIB
"""One gRPC message, unless it has statements, rows or a part of a backup."""
MAX_MESSAGE_BYTES: Final = MAX_STATEMENT_BYTES + 4 * MIB
"""Those other messages, a request in PostgreSQL's protocol, and a line of COPY."""
MAX_FIRST_MESSAGE_BYTES: Final = 4 * KIB
"""A request of an operator, or the first message of a stream between two nodes."""
FIRST_MESSAGE_TIMEOUT_S: Final = 5
"""How soon after the beginning of its call such a message must arrive."""
MAX_REPLY_FRAME_BYTES: Final = 1 * MIB
"""The server packs waiting replies into one message up to about this size."""
MAX_EXECUTE_BYTES: Final = 3 * MIB
"""A result of the unary call `Execute`. By default, gRPC clients refuse messages over 4 MiB."""
MAX_WORKERS: Final = 8
"""Of one node. With more, the core would be the bottleneck."""
AUTO_WORKERS_CORES: Final = 4
"""With fewer cores, `workers = "auto"` means none."""
AUTO_WORKER_BYTES: Final = 512 * MIB
"""It also leaves each process at least this much of `max_memory`."""
MAX_CONNECTIONS: Final = 1_024
"""Open connections on the node's port, of clients and peers."""
MAX_UNKNOWN_CONNECTIONS: Final = 128
"""Connections that have not logged in yet, and HTTP connections. They can also use the places that PostgreSQL's
clients leave free. If there are more, the oldest is closed."""
LOGIN_TIMEOUT_S: Final = 60
"""How long a new connection may take to log in, as in PostgreSQL. A client that opens a whole pool hashes its password
for each connection in turn."""
RESERVED_FILES: Final = 128
"""Open files that are reserved for data, logs and connections to other nodes."""
MEMBER_CONNECTIONS: Final = 64
"""Additional connections, which have a few seconds to prove that they belong to other nodes or operators."""
MAX_KEPT_BYTES: Final = 160 * MIB
"""The approximate memory for the open calls of all connections, including incomplete messages."""
MAX_PROXY_BYTES: Final = MAX_KEPT_BYTES + ALL_JOURNALS_BYTES
"""All that a proxy keeps for its clients: requests, statements, journals, and unread results and notifications."""
MAX_UNSENT_BYTES: Final = 16 * MIB
"""Unsent data of one connection. A client that sends more requests without reading the answers is disconnected."""
KEEPALIVE_S: Final = 4
"""A connection is pinged after this much silence, and closed after three times as much."""
DEAD_CLIENT_S: Final = 60
"""A connection whose other machine does not answer TCP's probes is closed after this time."""
SESSION_INBOX: Final = 32
"""Waiting statements of one session, which runs one at a time."""
CONNECTION_OUTBOX_REPLIES: Final = 128
"""Waiting replies of one client connection. If there are more, its sessions wait."""
CONNECTION_OUTBOX_PARTS: Final = 4
"""How many of these can be parts of larger results; each is as large as a batch or a row."""
DEFAULT_STATEMENT_TIMEOUT_S: Final = 30
"""How long a client without a timeout looks for a node that works; also the default of the unary call `Execute`."""
IDLE_VIEW_S: Final = 60
"""An idle transaction releases its read view after this time. Its next statement gets the same data back."""

# --- replicated state -----------------------------------------------------------------------------------------------
# These decide what entries do, so they must be the same on all nodes. Changing one changes the state machine.
FOLDED_PARTS: Final = 8
FOLDED_BYTES: Final = 1 * MIB
"""One entry folds parts until it has moved so many into the tree."""
MAX_RUNNING_JOBS: Final = 32
"""The runs of pg_cron's jobs in the whole cluster. Others wait."""
MAX_OUTCOMES: Final = 100_000
"""The number of sessions whose last outcome the replicated outcome table keeps."""
RETENTION_ENTRIES: Final = 100_000
"""History is kept for this many log entries, unless ALTER SYSTEM sets `history_retention`; see `mvcc.retention`."""
MIN_RETENTION_ENTRIES: Final = 1_000
MAX_RETENTION_ENTRIES: Final = 1_000_000
UNCOUNTED_ENTRIES: Final = 2**40
"""The entries of `history_retention = 'auto'`. No cluster writes so many in `COUNTED_RETENTION_S`."""
MAX_RETENTION_S: Final = 365 * 86_400
TIME_SAMPLE_MS: Final = 100
"""The precision with which past versions are found by time."""

# --- garbage --------------------------------------------------------------------------------------------------------
COUNTED_RETENTION_S: Final = 86_400
"""History that is counted in entries expires after this time at the latest. Otherwise a quiet cluster would keep it."""
IDLE_HOLD_S: Final = 3_600
"""A transaction keeps what it needs from being collected, unless its client has been silent for this long."""
COLLECT_INTERVAL_S: Final = 5
"""How often the leader looks for garbage."""
MAX_SLOTS: Final = 100
"""Replication slots of a cluster; see `mvcc.slots`."""
SLOT_BYTES: Final = 10 * 1024 * MIB
"""A slot that keeps more is given up, unless ALTER SYSTEM sets `max_slot_wal_keep_size`."""
MIN_SLOT_BYTES: Final = 8 * MIB
"""A slot that keeps less is not given up for the sake of a full disk."""
SLOT_INTERVAL_S: Final = 1
"""How often the leader checks the slots."""
BACKUP_INTERVAL_S: Final = 2
"""While there are commits, the continuous backup gets them this often."""
UPGRADE_TRIAL_S: Final = 86_400
"""By default, nodes can go back to the last release for so long after an upgrade."""
BACKUP_RETENTION_S: Final = 7 * 86_400
"""How far the continuous backup goes back, unless `backup_retention` is set."""
BACKUP_LATE_S: Final = 60
"""A continuous backup that is further behind gives a warning."""
BACKUP_FILE_BYTES: Final = 4 * MIB
"""A file of a continuous backup ends with the block that exceeds this. It is in memory as a whole."""
BACKUP_MERGED_BYTES: Final = 16 * MIB
BACKUP_SMALLEST_BASE_BYTES: Final = 32 * MIB
"""Fewer changes are replayed so quickly that a new base is not worth its requests."""
COLLECT_STEP_LEAVES: Final = 64
"""The leaves that the first step of collection reads or drops. If the steps are quick, they grow up to 16 times."""

# --- memory ---------------------------------------------------------------------------------------------------------
MIN_MEMORY_BYTES: Final = 256 * MIB
"""The lowest memory limit for a node's process. The program takes nearly half of it (`memory_shares`)."""

# --- the node's loop ------------------------------------------------------------------------------------------------
SWITCH_INTERVAL_S: Final = 0.000_5
"""How long a thread that writes to the disk waits for the interpreter after each system call, while the event loop is
busy. Python's default is 0.005."""
PORTION: Final = 16 * KIB
"""Characters or bytes that one call handles before the statement can pause. The slowest calls take milliseconds."""
LONG_BYTES: Final = 1 * MIB
"""Copying a longer value or message takes a noticeable time. It is copied as seldom as possible, with pauses between.
"""
MAX_COMPILED_CHARS: Final = 128 * KIB
"""Python source of one compiled function. Compiling it blocks the whole process, for up to 0.05 s."""
APPLY_STEP_WRITES: Final = 512
APPLY_STEP_BYTES: Final = 32 * KIB
"""After this many writes of one entry, or bytes of entries, other tasks can run. That takes a few milliseconds."""

# --- Raft -----------------------------------------------------------------------------------------------------------
TICK_MS: Final = 50
HEARTBEAT_TICKS: Final = 2
ELECTION_TICKS: Final = 20
"""A follower starts an election after ELECTION_TICKS to 2 * ELECTION_TICKS ticks without a message from the leader."""
MAX_CLOCK_ERROR_S: Final = 1.0
"""If a node's clock differs more than this from the cluster's time, the node reports it and uses the cluster's time."""
MAX_CLOCK_DRIFT_PERCENT: Final = 10
"""With `lease_reads`, the clocks of two nodes may differ in rate by this much. Real ones differ by less than 0.1."""
MAX_APPEND_BYTES: Final = 1 * MIB
"""Payload bytes of one append request. A larger entry is sent alone."""
MAX_APPEND_ENTRIES: Final = 1_024
MAX_INFLIGHT_APPENDS: Final = 16
"""Unanswered append requests to one follower."""
UNHURRIED_SENDS: Final = 2
"""How often between two heartbeats a leader sends entries or a commit index to a follower for which nobody waits."""
MAX_UNCOMMITTED_BYTES: Final = 64 * MIB
"""Payload bytes of uncommitted entries. Beyond this, proposals are refused."""
LOG_TAIL_BYTES: Final = 32 * MIB
"""Payload bytes of the newest entries kept in memory; older ones are fetched from the log store."""
MAX_LOAD_BYTES: Final = 4 * MIB
"""Entries read from the log store at once."""
MAX_UNAPPLIED_BYTES: Final = 16 * MIB
"""About this many bytes of entries can wait for the state machine before the raft core stops delivering."""
SNAPSHOT_CHUNK_BYTES: Final = 1 * MIB
"""A part of a snapshot that is sent to a follower at once."""
SNAPSHOT_IDLE_S: Final = 60
"""A checkpoint that is being sent is kept this long after a follower last asked for a chunk."""
FOLLOWER_PATIENCE_TICKS: Final = 600
"""Log entries that a follower still needs are kept for this long after its last message."""
CAUGHT_UP_ENTRIES: Final = 1_000
"""A learner can become a voter if it is at most this many entries behind."""
PEER_OUTBOX_MESSAGES: Final = 256
"""Waiting messages to one peer. More are dropped, which Raft tolerates."""
PEER_INBOX_MESSAGES: Final = 4_096
"""Waiting messages from all peers to the raft actor. More are dropped."""
PROPOSAL_ID_BYTES: Final = 12
MAX_TIME_MS: Final = 253_402_300_799_999
"""The end of the year 9999, in ms since 1970. Python has no later dates."""
MAX_PEERS: Final = 8
MAX_MEMBERSHIP_BYTES: Final = 3_700
"""An encoded configuration. It must fit into a checkpoint's meta page, even with incarnations that are added later."""
MAX_NODE_ID: Final = 65_535

# --- raft log on disk -----------------------------------------------------------------------------------------------
SEGMENT_BYTES: Final = 64 * MIB
"""A segment is closed once it is at least this long."""
MAX_LOG_BYTES: Final = 1024 * MIB
"""If the log is longer, all entries before the checkpoint are deleted; followers that need them get a snapshot."""
MIN_LOG_MARGIN_BYTES: Final = 4 * MIB
MAX_LOG_MARGIN_BYTES: Final = 256 * MIB
"""Entries that no node is known to need are kept only while the log is shorter than a snapshot, within these bounds."""
MIN_RESERVE_BYTES: Final = 16 * MIB
MAX_RESERVE_BYTES: Final = 256 * MIB
"""The room that a node keeps on its disk, unless that is small; see `actors.state_machine.room`."""
SEGMENT_RESERVE_BYTES: Final = 64 * KIB
"""How far the newest segment's file is filled with zeros in advance."""

# --- page file ------------------------------------------------------------------------------------------------------
DECODED_ROWS_BYTES: Final = 256 * MIB
DECODED_COLUMNS_BYTES: Final = 512 * MIB
PAGE_CACHE_BYTES: Final = 256 * MIB
"""The caches of decoded rows, of decoded columns and of tree nodes, in a process without `memory_shares`."""

WRITE_BEHIND_BYTES: Final = 2 * MIB
"""After so many bytes were written to a file, the system is told to begin writing them to the disk."""
FREED_AT_ONCE_BYTES: Final = 4 * MIB
"""A file is shortened in such steps. A disk can need a second to free a gigabyte, and syncs nothing meanwhile."""
CHECKPOINT_BYTES: Final = 64 * MIB
"""A checkpoint begins after entries with this many bytes, since their changes are only in memory until then."""
CHECKPOINT_ENTRIES: Final = 50_000
"""A checkpoint begins after this many entries at the latest. At least as many entries before the newest checkpoint stay
in the log, for followers that were away for a short time."""

# --- relations ------------------------------------------------------------------------------------------------------
invariant(MAX_KEY_BYTES < MAX_TRANSACTION_BYTES < MAX_REQUEST_FRAME_BYTES, "a key fits an entry, an entry a frame")
invariant(2 * MAX_KEY_BYTES < MAX_READ_SET_BYTES // 2, "a range fits a coarsened read set")
invariant(
    MAX_READ_SET_BYTES + FENCED_LOCKS_BYTES + MAX_STORED_RESULT_BYTES < MAX_TRANSACTION_BYTES,
    "a read set and a result fit a transaction",
)
invariant(BATCH_READS + SHORT_TRANSACTION_READS < MAX_READ_SET_ITEMS, "the reads of a batch of small jobs stay precise")
invariant(BATCH_JOBS * (SHORT_TRANSACTION_BYTES + KIB) < MAX_REQUEST_FRAME_BYTES, "a batch of COMMITs fits a frame")
invariant(
    BATCH_BYTES + SHORT_WRITES_BYTES + SHORT_RESULT_BYTES + MAX_READ_SET_BYTES + BATCH_JOBS * 64
    < MAX_TRANSACTION_BYTES,
    "a batch fits a transaction",
)
invariant(MAX_DECLARED_BYTES < MAX_REQUEST_FRAME_BYTES, "a declaration of locks fits a frame")
invariant(2 * MAX_ROW_BYTES <= MAX_STATEMENT_BYTES, "a statement can have the longest value in hexadecimal")
invariant(MAX_MESSAGE_BYTES < MAX_KEPT_BYTES, "a client can send the largest message")
invariant(MAX_REPLY_FRAME_BYTES + MAX_RESULT_ROW_BYTES < MAX_MESSAGE_BYTES, "a row fits a message")
invariant(
    MAX_APPEND_BYTES + MAX_STATEMENT_BYTES + MAX_SESSION_STATE_BYTES < MAX_MESSAGE_BYTES,
    "a frame and one more statement with its session's state fit a message",
)
invariant(
    MAX_PREPARED_BYTES + MAX_SESSION_SETTINGS_BYTES + MAX_SESSION_SETTINGS * 3 * MAX_IDENTIFIER_BYTES
    < MAX_SESSION_STATE_BYTES,
    "a session's settings and prepared statements fit its state",
)
invariant(MAX_APPEND_BYTES <= MAX_LOAD_BYTES <= LOG_TAIL_BYTES, "an append is filled by one load")
invariant(MAX_TRANSACTION_BYTES + MAX_APPEND_BYTES < MAX_REQUEST_FRAME_BYTES, "any append fits a frame")
invariant(
    MIN_RETENTION_ENTRIES <= RETENTION_ENTRIES <= MAX_RETENTION_ENTRIES,
    "the default retention is within the allowed range",
)
invariant(2 * SNAPSHOT_CHUNK_BYTES < MAX_REQUEST_FRAME_BYTES, "a part of a snapshot fits a frame")
invariant(SEGMENT_BYTES < MAX_LOG_BYTES, "a log has room for several segments")
invariant(2 * HEARTBEAT_TICKS < ELECTION_TICKS, "a lost heartbeat does not start an election")
