"""How this layer gets the values of an index's expressions and condition, and the terms of an inverted index.

The schema stores expressions as SQL text, which only `mynode.sql` understands. It gives this layer an object that
computes them (`sql.execution.index_expressions`).
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from typing import Final, Protocol, TypeAlias

from mynode.base.invariant import unreachable
from mynode.relation.schema import Index, Table
from mynode.values.types import Row

Compute: TypeAlias = Callable[[Row], Row | None]
"""Computes an index's expression columns from a table row.

Returns None if a partial index does not have the row. Raises the `SqlError` of an expression.
"""
RowTerms: TypeAlias = Callable[[Row], Collection[bytes]]
"""Returns a row's terms for an inverted index as parts of keys, each once, in an order without hash seeds."""


class IndexExpressions(Protocol):
    """What this layer needs to know about the expressions of an index."""

    def compiled(self, table: Table, index: Index) -> Compute:
        """The function that computes the index's expressions for a row of the table."""

    def terms(self, table: Table, index: Index) -> RowTerms:
        """The same for an inverted index."""

    def inputs(self, table: Table, index: Index) -> Collection[int]:
        """The ordinals of the table's columns on which the entries depend."""

    def shown(self, table: Table, index: Index) -> Sequence[str]:
        """The columns of the index for an error message."""


class _Unknown:
    def compiled(self, table: Table, index: Index) -> Compute:
        unreachable(f'the expressions of index "{index.name}" of table "{table.name}" need mynode.sql')

    def terms(self, table: Table, index: Index) -> RowTerms:
        unreachable(f'the terms of index "{index.name}" of table "{table.name}" need mynode.sql')

    def inputs(self, table: Table, index: Index) -> Collection[int]:
        unreachable(f'the expressions of index "{index.name}" of table "{table.name}" need mynode.sql')

    def shown(self, table: Table, index: Index) -> Sequence[str]:
        unreachable(f'the expressions of index "{index.name}" of table "{table.name}" need mynode.sql')


_in_use: Final[list[IndexExpressions]] = [_Unknown()]


def use_expressions(expressions: IndexExpressions) -> None:
    """Let this object compute all expressions from now on."""
    _in_use[0] = expressions


def index_expressions() -> IndexExpressions:
    """The object that computes expressions."""
    return _in_use[0]
