"""`SqlService/Execute`, beside PostgreSQL's own protocol."""

from __future__ import annotations

from collections.abc import Sequence

lazy import grpc

from benches.everyday.data import JOURNAL_SUMMARY, journal, keys, shop
from benches.everyday.system import System
lazy from mynode.server.rpc.generated.mynode.v1 import ExecuteRequest, ExecuteResponse, Value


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
    with grpc.insecure_channel(db.address, [("grpc.enable_http_proxy", 0)]) as channel:
        execute = channel.unary_unary("/mynode.v1.SqlService/Execute", bytes, ExecuteResponse.parse)
        with db.timed():
            for number in numbers:
                response = execute(ExecuteRequest(sql=sql, parameters=[Value(integer=number)]))
                db.answer([tuple(value.text for value in row.values) for row in response.rows])
