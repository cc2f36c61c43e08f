"""INCLUDE in a primary key is new in format 6, and the last release cannot decode a key that has it."""

from tests.support.sql_sessions import SessionDatabase
from tests.support.trials import founded_by_release

DEFINITIONS = "SELECT DISTINCT pg_get_constraintdef(oid) FROM pg_constraint WHERE conname IN ('t_pkey', 'u_pkey')"


def test_a_primary_key_forgets_them_during_a_trial():
    with founded_by_release():
        database = SessionDatabase()
        session = database.session()
        session.execute("CREATE TABLE t (id int, n int, PRIMARY KEY (id) INCLUDE (n))")
        session.execute("CREATE TABLE u AS SELECT 1 AS id, 2 AS n")
        session.execute("ALTER TABLE u ADD PRIMARY KEY (id) INCLUDE (n)")
        session.execute("INSERT INTO t TABLE u")
        assert session.execute(DEFINITIONS) == [("PRIMARY KEY (id)",)]
        assert session.execute("TABLE t") == [(1, 2)]
        assert not any(b"included" in value for _, value in database.machine.view().scan(b"", b"\xff"))
