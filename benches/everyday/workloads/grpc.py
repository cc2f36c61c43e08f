"""`SqlService/Execute`, beside PostgreSQL's own protocol."""

from __future__ import annotations

from collections.abc import Sequence
from importlib import import_module
from importlib.util import find_spec

lazy import grpc

from benches.everyday.data import JOURNAL_SUMMARY, journal, keys, shop
from benches.everyday.system import System


def read_by_key(db: System) -> None:
    db.need(shop)
    _execute_each(db, "SELECT name, email FROM customer WHERE id = ?", keys(db, 200))


def insert(db: System) -> None:
    db.need(journal)
    _execute_each(db, "INSERT INTO journal (customer_id, body) VALUES (?, 'called') RETURNING body", keys(db, 120))
    db.ask(JOURNAL_SUMMARY)


def _execute_each(db: System, sql: str, numbers: Sequence[int]) -> None:
    """The statement has one parameter, and returns texts."""
    if db.is_peer:
        with db.timed():
            for number in numbers:
                db.ask(sql.replace("?", "%s"), number)
        return
    package = "mynode.server" if find_spec("mynode.server") else "mynode"  # `--before` can name 0.5.0.
    messages = import_module(f"{package}.rpc.generated.mynode.v1")
    with grpc.insecure_channel(db.address, [("grpc.enable_http_proxy", 0)]) as channel:
        execute = channel.unary_unary("/mynode.v1.SqlService/Execute", bytes, messages.ExecuteResponse.parse)
        with db.timed():
            for number in numbers:
                response = execute(messages.ExecuteRequest(sql=sql, parameters=[messages.Value(integer=number)]))
                db.answer([tuple(value.text for value in row.values) for row in response.rows])
