"""The clauses about partitions in CREATE TABLE, ALTER TABLE and ALTER INDEX."""

from __future__ import annotations

from mynode.base.sql_errors import InvalidParameterValueError, SqlSyntaxError
from mynode.sql.syntax import ast
from mynode.sql.syntax.parser.cursor import Cursor
from mynode.sql.syntax.parser.expressions import parse_expression
from mynode.sql.syntax.parser.indexes import parse_index_columns
from mynode.sql.syntax.parser.names import parse_list, parse_table
from mynode.sql.syntax.tokens import INTEGER
from mynode.values.types import MAX_INTEGER


def parse_partition_by(cursor: Cursor) -> ast.PartitionBy | None:
    """`[PARTITION BY {RANGE | LIST | HASH} ({column | expression} [COLLATE name] [class], ...)]`."""
    if cursor.token.value != "partition":
        return None
    position = cursor.advance().position
    cursor.expect("BY")
    strategy = cursor.word("RANGE, LIST or HASH")
    if strategy.value not in ("range", "list", "hash"):
        raise InvalidParameterValueError(
            f'unrecognized partitioning strategy "{strategy.value}"', position=strategy.position
        )
    columns = parse_index_columns(cursor)
    if any(column.descending or column.nulls_first is not None for column in columns):
        raise SqlSyntaxError("the columns of a partition key have no direction", position=position)
    return ast.PartitionBy(strategy.value, columns, position)


def parse_bound(cursor: Cursor) -> ast.PartitionBound:
    """`DEFAULT`, or `FOR VALUES {IN (...) | FROM (...) TO (...) | WITH (MODULUS number, REMAINDER number)}`."""
    position = cursor.token.position
    if cursor.accept("DEFAULT"):
        return ast.PartitionBound(None, position)
    cursor.expect("FOR")
    cursor.expect("VALUES")
    if cursor.accept("IN"):
        return ast.PartitionBound("list", position, _parse_values(cursor))
    if cursor.accept("FROM"):
        lower = _parse_values(cursor)
        cursor.expect("TO")
        return ast.PartitionBound("range", position, lower, _parse_values(cursor))
    cursor.expect("WITH")
    cursor.expect("(")
    first = cursor.expect_word("MODULUS", "REMAINDER")
    numbers = {first: int(cursor.expect(INTEGER).value)}
    cursor.expect(",")
    second = cursor.expect_word("REMAINDER" if first == "MODULUS" else "MODULUS")
    numbers[second] = int(cursor.expect(INTEGER).value)
    if max(numbers.values()) > MAX_INTEGER:
        raise SqlSyntaxError("the modulus or the remainder is too large", position=position)
    cursor.expect(")")
    return ast.PartitionBound("hash", position, modulus=numbers["MODULUS"], remainder=numbers["REMAINDER"])


def _parse_values(cursor: Cursor) -> tuple[ast.Expression, ...]:
    cursor.expect("(")
    with cursor.without_parameters():
        return parse_list(cursor, parse_expression)


def parse_attach(cursor: Cursor, *, with_bound: bool) -> ast.AttachPartition:
    """`ATTACH PARTITION name [bound]`."""
    position = cursor.advance().position
    cursor.expect_word("PARTITION")
    return ast.AttachPartition(parse_table(cursor), parse_bound(cursor) if with_bound else None, position)


def parse_detach(cursor: Cursor) -> ast.DetachPartition:
    """`DETACH PARTITION name [CONCURRENTLY]`. Detaching never blocks the parent's other partitions."""
    position = cursor.advance().position
    cursor.expect_word("PARTITION")
    name = parse_table(cursor)
    cursor.accept("CONCURRENTLY")
    return ast.DetachPartition(name, position)
