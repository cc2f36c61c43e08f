"""For ordinary work a running node imports nothing, so that needs neither a file descriptor nor its installation."""

from __future__ import annotations

from pathlib import Path
from urllib.request import urlopen

import grpc
import psycopg
import pytest

import mynode
from mynode.testing.database import running_node

REFUSE_IMPORTS = """
import errno, os, sys

class Finder:
    def find_spec(name, *_):
        if os.path.exists(os.environ["NO_IMPORTS"]):
            with open(os.environ["NO_IMPORTS"], "a") as names:
                print(name, file=names)
            raise OSError(errno.EMFILE, "Too many open files")

sys.meta_path.insert(0, Finder)
"""
STATEMENTS = (
    "CREATE TABLE t (id INTEGER PRIMARY KEY, amount NUMERIC, at TIMESTAMPTZ DEFAULT now()) PARTITION BY HASH (id)",
    "CREATE TABLE t0 PARTITION OF t FOR VALUES WITH (MODULUS 1, REMAINDER 0)",
    "INSERT INTO t SELECT n, n % 7 FROM generate_series(1, 5000) n",
    "ANALYZE t",
    "SELECT amount, count(*) FROM t0 GROUP BY 1",
    "SELECT * FROM t0",
    "DO $$ BEGIN PERFORM 'no import' ~ 'no.import', to_char(now(), 'Month'), gen_random_uuid(); END $$",
    "SELECT table_name FROM information_schema.tables",
    "DROP TABLE t",
)


def test_a_running_node_imports_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    refused = tmp_path / "refused"
    (tmp_path / "sitecustomize.py").write_text(REFUSE_IMPORTS)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=":")
    monkeypatch.setenv("NO_IMPORTS", str(refused))
    with running_node(tmp_path) as address:
        refused.touch()
        with mynode.connect(address) as connection:
            assert connection.cursor().execute("SELECT 1").fetchall() == [(1,)]
        with psycopg.connect(f"postgresql://mynode@{address}/mynode", autocommit=True) as connection:
            for sql in STATEMENTS:
                connection.execute(sql)
            with pytest.raises(psycopg.errors.SyntaxError):
                connection.execute("SELEC 1")
        with urlopen(f"http://{address}/metrics") as answer:
            assert b"mynode_raft_term" in answer.read()
        with grpc.insecure_channel(address) as channel:
            assert channel.unary_unary("/grpc.health.v1.Health/Check")(b"") == b"\x08\x01"  # SERVING
    assert refused.read_text() == ""
