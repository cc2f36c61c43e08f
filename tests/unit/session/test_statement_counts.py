"""What a node remembers about the statements that it has run."""

import pytest

from mynode.actors.cluster_messages import ClusterRequest, ClusterResponse
from mynode.base.limits import LONG_TEXTS_CHARS
from mynode.base.measures import Measures
from mynode.server.rpc.peer_codec import decode_peer_messages, encode_peer_batch
from mynode.session.statistics import Statistics
from mynode.sql.runtime.counts import Counts, PackedCounts, ReadCounts, ResetDatabase, ResetStatements, Totals, WasReset
from tests.support.sql_sessions import SessionDatabase


def test_long_statements_do_not_displace_the_others():
    statistics = Statistics(Measures())
    statistics.counts_of("SELECT 1")
    for number in range(101):
        statistics.counts_of(f"UPDATE t SET a = '{'x' * (LONG_TEXTS_CHARS // 100)}' WHERE id = {number}")
    assert [each.text for each in statistics.all()] == ["SELECT $1", "UPDATE"]


def counted(*texts):
    statistics = Statistics(Measures())
    statistics.add([(text, ("ann", "shop", "public"), number, 1, None, True) for number, text in enumerate(texts, 1)])
    statistics.tallies[0][20_000].scans += 1
    return statistics


def test_the_counts_of_processes_add_up():
    core, worker = counted("SELECT 1"), counted("VALUES (1)", "SELECT 2")
    core.absorb(Counts.unpacked(worker.take().packed()))
    whole = Counts.merged(core.counts(), [worker.counts()])
    assert whole.statements["SELECT $1"] == {("ann", "shop"): Totals("public", 2, 0, 2, 3, 1, 2)}
    assert (whole.tally(0, 20_000).scans, whole.is_complete) == (2, True)
    assert not Counts.merged(whole, [None]).is_complete


def test_packed_counts_keep_the_costliest_statements_that_fit(monkeypatch):
    monkeypatch.setattr("mynode.sql.runtime.counts._MOST_PACKED_BYTES", 500)
    packed = counted(*(f"SELECT a{number}" for number in range(200))).counts().packed()
    kept = Counts.unpacked(packed).statements
    assert len(packed) <= 500
    assert "SELECT a199" in kept
    assert "SELECT a0" not in kept


@pytest.mark.parametrize(
    ("statement", "tables", "indexes"),
    [
        ("SELECT * FROM t WHERE b < 0", {"t": (1, pytest.approx(100, rel=0.2), 0, 0, 0, 0)}, {}),
        ("SELECT * FROM t WHERE id = 7", {"t": (0, 0, 1, 0, 0, 0)}, {"t_pkey": (1, 1)}),
        ("SELECT * FROM t WHERE a = 7", {"t": (0, 0, 1, 0, 0, 0)}, {"t_a_idx": (1, 10)}),
        ("SELECT * FROM t WHERE tags @> '{7}'", {"t": (0, 0, 1, 0, 0, 0)}, {"t_tags_idx": (1, 1)}),
        ("UPDATE t SET b = 0 WHERE a = 7", {"t": (0, 0, 1, 0, 10, 0)}, {"t_a_idx": (1, 10)}),
        ("INSERT INTO t VALUES (100), (101) ON CONFLICT (id) DO UPDATE SET b = 0", {"t": (0, 0, 0, 1, 1, 0)}, {}),
        ("INSERT INTO p SELECT generate_series(1, 30)", {"low": (0, 0, 0, 9, 0, 0), "high": (0, 0, 0, 21, 0, 0)}, {}),
        (
            "DELETE FROM t WHERE id = 1",
            {"t": (0, 0, 1, 0, 0, 1), "child": (0, 0, 1, 0, 0, 2)},
            {"t_pkey": (1, 1), "child_t_idx": (1, 0)},
        ),
    ],
)
def test_scans_and_changes_are_counted(statement, tables, indexes):
    session = SessionDatabase().session()
    for sql in (
        "CREATE TABLE t (id integer PRIMARY KEY, a integer, b integer, tags integer[])",
        "CREATE INDEX ON t (a)",
        "CREATE INDEX ON t USING gin (tags)",
        "CREATE TABLE child (t integer REFERENCES t ON DELETE CASCADE)",
        "CREATE INDEX ON child (t)",
        "CREATE TABLE p (n integer) PARTITION BY RANGE (n)",
        "CREATE TABLE low PARTITION OF p FOR VALUES FROM (0) TO (10)",
        "CREATE TABLE high PARTITION OF p DEFAULT",
        "INSERT INTO t SELECT n, n % 10, n, ARRAY[n] FROM generate_series(1, 100) AS n",
        "INSERT INTO child VALUES (1), (1)",
        "SELECT pg_stat_reset()",
        statement,
        "REINDEX TABLE t",
    ):
        session.execute(sql)
    of_tables = "seq_scan, seq_tup_read, coalesce(idx_scan, 0), n_tup_ins, n_tup_upd, n_tup_del"
    for query, expected in (
        (f"SELECT relname, {of_tables} FROM pg_stat_user_tables", tables),
        ("SELECT indexrelname, idx_scan, idx_tup_read FROM pg_stat_user_indexes", indexes),
    ):
        assert {row[0]: row[1:] for row in session.execute(query) if any(row[1:])} == expected


def test_requests_and_answers_reach_other_nodes():
    requests = (
        ReadCounts(statements=True, tables=False),
        ResetStatements(1, "ann", None, -7),
        ResetDatabase(1, 2, "shop"),
    )
    answers = PackedCounts(counted("SELECT 1").counts().packed()), WasReset()
    for message in (*(ClusterRequest(1, each) for each in requests), *(ClusterResponse(1, each) for each in answers)):
        assert decode_peer_messages(encode_peer_batch([message])) == (message,)
