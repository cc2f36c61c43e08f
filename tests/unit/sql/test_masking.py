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
        ("", ""),
    ],
)
def test_literals_are_left_out(sql: str, shown: str) -> None:
    assert without_literals(sql) == shown
