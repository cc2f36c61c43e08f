"""Whether isolation levels take effect depends on the release that created the cluster."""

from __future__ import annotations

import pytest

from mynode.relation import catalog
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
