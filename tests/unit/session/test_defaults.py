"""What a cluster from an older release has instead of isolation levels and default privileges per database."""

from __future__ import annotations

from dataclasses import replace

import pytest

from mynode.relation import catalog
from mynode.relation.roles import Grant, OldDefaultGrants
from mynode.sql.execution import role_changes
from tests.support.sql_sessions import SessionDatabase


def levels(database: SessionDatabase, user: str = "mynode") -> object:
    return database.session(user=user).execute("SHOW isolation_levels")[0][0]


@pytest.mark.parametrize("first", ["CREATE TABLE t (a int)", "CREATE TEMP TABLE t (a int)", "CREATE DATABASE d"])
def test_a_new_cluster_has_levels(first: str) -> None:
    database = SessionDatabase()
    assert levels(database) == "on"
    database.session().execute(first)
    assert levels(database) == "on"


def test_an_older_cluster_waits_for_its_operator(monkeypatch: pytest.MonkeyPatch) -> None:
    database = SessionDatabase()
    operator = database.session()
    with monkeypatch.context() as older_release:
        older_release.setattr(catalog, "mark_if_new", lambda transaction: None)
        operator.execute("CREATE USER ada")
    operator.execute("CREATE TABLE t (a int)")
    assert levels(database) == "off"
    operator.execute("ALTER ROLE ada SET default_transaction_isolation = 'read committed'")
    assert (levels(database), levels(database, "ada")) == ("off", "on")
    operator.execute("ALTER SYSTEM SET isolation_levels = true")
    assert levels(database) == "on"
    operator.execute("ALTER SYSTEM SET isolation_levels = off")
    assert levels(database, "ada") == "off"
    assert operator.execute("SHOW isolation_levels") == [("off",)]


@pytest.mark.parametrize(
    ("change", "expected"),
    [
        ("SELECT 1", [True, True]),
        ("ALTER DEFAULT PRIVILEGES IN SCHEMA s REVOKE SELECT ON TABLES FROM PUBLIC", [False, True]),
        ("DROP SCHEMA s; CREATE SCHEMA s", [False, True]),
        ("ALTER SCHEMA s RENAME TO x; ALTER SCHEMA x RENAME TO s", [True, True]),
        ("DROP DATABASE other; CREATE DATABASE other; SET database = other; CREATE SCHEMA s", [True, False]),
    ],
)
def test_old_default_privileges_stay_where_they_applied(
    monkeypatch: pytest.MonkeyPatch, change: str, expected: list[bool]
) -> None:
    session = SessionDatabase().session()
    for sql in (
        "CREATE USER ada",
        "CREATE SCHEMA s",
        "CREATE DATABASE other",
        "SET database = other",
        "CREATE SCHEMA s",
    ):
        session.execute(sql)
    old = (OldDefaultGrants("r", "s", (Grant(0, "r"),)),)
    with monkeypatch.context() as older_release:
        older_release.setattr(
            role_changes, "put_role", lambda to, role: catalog.put_role(to, replace(role, defaults=old))
        )
        session.execute("ALTER ROLE mynode LOGIN")
    for sql in ("RESET database", *change.split(";")):
        session.execute(sql)
    for database, may_read in zip(("mynode", "other"), expected, strict=True):
        session.execute(f"SET database = {database}")
        session.execute("CREATE TABLE s.t ()")
        assert session.execute("SELECT has_table_privilege('ada', 's.t', 'SELECT')") == [(may_read,)]


@pytest.mark.parametrize(
    "change", ["SELECT 1", "DROP SCHEMA x", "ALTER SCHEMA x RENAME TO y", "CREATE DATABASE d", "DROP OWNED BY bob"]
)
def test_default_privileges_stay_where_old_nodes_read_them(change: str) -> None:
    database = SessionDatabase()
    database.engine.numbers.source.is_available = lambda: False
    session = database.session()
    for sql in (
        "CREATE USER bob",
        "CREATE SCHEMA x",
        "ALTER DEFAULT PRIVILEGES GRANT SELECT, INSERT ON TABLES TO PUBLIC",
        "ALTER DEFAULT PRIVILEGES REVOKE INSERT ON TABLES FROM PUBLIC",
        "ALTER DEFAULT PRIVILEGES IN SCHEMA public GRANT USAGE ON SEQUENCES TO PUBLIC",
        change,
    ):
        session.execute(sql)
    stored = catalog.Catalog.load(database.machine.view())
    assert stored.roles["mynode"].defaults == (
        OldDefaultGrants("r", None, (Grant(0, "r"),)),
        OldDefaultGrants("S", "public", (Grant(0, "U"),)),
    )
    assert not stored.here.default_grants
