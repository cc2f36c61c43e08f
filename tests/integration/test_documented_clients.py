"""The examples of docs/clients.md that use PostgreSQL's clients, with a conflict where they expect one."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

import psycopg
import pytest
import sqlalchemy

from tests.support.postgres_clients import in_thread, postgres_node

DOCUMENT = Path(__file__).parents[2] / "docs" / "clients.md"
ADDRESS = "postgresql://ada@localhost:9601/mynode"
READ = "SELECT balance FROM account WHERE id = 1"


@pytest.fixture
async def url(tmp_path: Path) -> AsyncIterator[str]:
    async with postgres_node(tmp_path / "data") as address:
        yield address


def examples(url: str) -> list[str]:
    found = re.findall(r"^```python\n(.*?)^```$", DOCUMENT.read_text("utf-8"), re.MULTILINE | re.DOTALL)
    after_scheme = ADDRESS.partition(":")[2]
    return [example.replace(after_scheme, url.partition(":")[2]) for example in found if after_scheme in example]


def balance(connection: psycopg.Connection[Any]) -> int:
    row = connection.execute(READ).fetchone()
    assert row is not None
    return int(row[0])


async def test_the_examples_work(url: str) -> None:
    def work() -> None:
        with psycopg.connect(url, autocommit=True) as other:
            other.execute("CREATE TABLE account (id INTEGER PRIMARY KEY, owner TEXT, balance INTEGER)")
            other.execute("INSERT INTO account VALUES (1, 'ada', 100)")
            first, with_psycopg, with_sqlalchemy = examples(url)

            exec(first, {})
            assert other.execute("SELECT owner FROM account WHERE id = 4").fetchone() == ("alan",)

            for expected, example in ((100, with_psycopg), (1_110, with_sqlalchemy)):
                names: dict[str, Any] = {}
                exec(example, names)
                assert balance(other) == expected + 10
                calls = meddled_with(names["deposit"], other)
                if "engine" in names:
                    names["in_transaction"](names["engine"], calls)
                    names["engine"].dispose()
                else:
                    with psycopg.connect(url, autocommit=True) as connection:
                        names["in_transaction"](connection, calls)
                assert balance(other) == expected + 10 + 990 + 10

    await in_thread(work)


def meddled_with(deposit: Callable[[Any], None], other: psycopg.Connection[Any]) -> Callable[[Any], None]:
    """The same work; the first time another transaction changes the row after this one has taken its view."""
    calls = []

    def work(session: Any) -> None:
        if not calls:
            calls.append(session)
            session.execute(READ if isinstance(session, psycopg.Connection) else sqlalchemy.text(READ))
            other.execute("UPDATE account SET balance = balance + 990 WHERE id = 1")
        deposit(session)

    return work
