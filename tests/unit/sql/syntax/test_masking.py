"""Logs show statements without their literals."""

from __future__ import annotations

import pytest

from mynode.sql.syntax.masking import without_literals


@pytest.mark.parametrize(
    ("sql", "shown"),
    [
        ("CREATE USER ada PASSWORD 'secret'", "CREATE USER ada PASSWORD …"),
        ('ALTER ROLE ada PASSWORD "secret"', "ALTER ROLE ada PASSWORD …"),
        ("SELECT password, E'secret', $$secret$$, U&'secret', 5.5 -- secret", "SELECT password, $1, $2, $3, $4"),
        ("ALTER USER ada PASSWORD 'secret", "ALTER"),
        ("SELECT 1 /* secret", "SELECT"),
        ("UPDATE t SET a = CASE WHEN b THEN true END", "UPDATE t SET a = CASE WHEN b THEN $1 END"),
        ("SET app.key = secret", "SET app.key = $1"),
        ('set local app.key to "secret"', "set local app.key to $1"),
        ("SET session.key=top-secret", "SET session.key=$1"),
        ("SET app.key secret", "SET app.key $1"),
        ("SET app.key TO DEFAULT;", "SET app.key TO DEFAULT"),
        ("ALTER ROLE ada IN DATABASE d SET app.key = secret", "ALTER ROLE ada IN DATABASE d SET app.key = $1"),
        ("ALTER FUNCTION f SET app.key = secret STABLE", "ALTER FUNCTION f SET app.key = $1"),
        ("UPDATE t SET a.b = c; SET a.b = secret", "UPDATE t SET a.b = c; SET a.b = $1"),
        ("SELECT B'01'; ALTER ROLE ada PASSWORD secret", "SELECT $1; ALTER ROLE ada PASSWORD …"),
        ("SET ROLE ada", "SET ROLE ada"),
        ("", ""),
    ],
)
def test_literals_are_left_out(sql: str, shown: str) -> None:
    assert without_literals(sql) == shown
