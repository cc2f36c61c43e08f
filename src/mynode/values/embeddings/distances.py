"""The distances between embeddings.

Invariant: a distance is computed for each row by itself, by the same code for one row as for many. So it does not
depend on the plan, or on the other rows of a batch. Like pgvector's, the sums have 32 bits, and their last bits can
differ between kinds of processors.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final, Literal, Protocol

lazy import numpy as np

from mynode.base.frozen import Frozen
from mynode.base.limits import KIB
from mynode.values.embeddings.classes import Array, DenseEmbedding, Embedding, SparseEmbedding

_BLOCK_BYTES: Final = 256 * KIB
"""The differences of so many rows stay in the processor's cache."""


class Rows(Protocol):
    """Embeddings of one type and length. Each method returns a float of 32 bits for each of them."""

    def squares(self) -> Array:
        """The sums of their squared elements."""

    def products(self, other: Embedding) -> Array:
        """Their inner products with another embedding."""

    def differences(self, other: Embedding, power: Literal[1, 2]) -> Array:
        """The sums of this power of the absolute differences from another embedding."""


class DenseRows(Frozen):
    """The rows of a matrix. `known_squares` spares `squares` a pass over it."""

    matrix: Array
    known_squares: Array | None = None

    def squares(self) -> Array:
        """See `Rows`."""
        found: Array = np.vecdot(self.matrix, self.matrix) if self.known_squares is None else self.known_squares
        return found

    def products(self, other: Embedding) -> Array:
        """See `Rows`. A matrix product would round differently for different numbers of rows."""
        found: Array = np.vecdot(self.matrix, other.numbers)
        return found

    def differences(self, other: Embedding, power: Literal[1, 2]) -> Array:
        """See `Rows`. From `squares` and `products` it would be faster, but wrong for close neighbours."""
        matrix, numbers = self.matrix, other.numbers
        step = _BLOCK_BYTES // numbers.nbytes
        sums, room, ones = np.empty(len(matrix), np.float32), np.empty_like(matrix[:step]), np.ones_like(numbers)
        for start in range(0, len(matrix), step):
            rows: Array = matrix[start : start + step]
            block: Array = room[: len(rows)]
            part: Array = sums[start : start + step]
            np.subtract(rows, numbers, out=block)
            if power == 1:
                np.abs(block, out=block)
            np.vecdot(block, block if power == 2 else ones, out=part)
        return sums


class SparseRows:
    """Sparse embeddings, with all their elements in one array."""

    def __init__(self, values: Sequence[SparseEmbedding]) -> None:
        numbers = [each.numbers for each in values]
        self._count = len(values)
        self._rows = np.repeat(np.arange(len(values)), list(map(len, numbers)))
        self._indexes = np.concatenate([each.indexes for each in values])
        self._numbers = np.concatenate(numbers, dtype=np.float64)

    def squares(self) -> Array:
        """See `Rows`."""
        return self._sums(self._numbers**2).astype(np.float32)

    def products(self, other: Embedding) -> Array:
        """See `Rows`."""
        return self._sums(self._numbers * self._partners(other)).astype(np.float32)

    def differences(self, other: Embedding, power: Literal[1, 2]) -> Array:
        """See `Rows`. Both sums of the other's elements have the same order, so they cancel if a row has all."""
        partners, whole = self._partners(other), np.abs(other.numbers.astype(np.float64)) ** power
        unmatched = np.cumsum(np.append([0.0], whole))[-1] - self._sums(np.abs(partners) ** power)
        found: Array = self._sums(np.abs(self._numbers - partners) ** power) + np.maximum(unmatched, 0)
        return found.astype(np.float32)

    def _partners(self, other: Embedding) -> Array:
        """For each element, that of the other embedding with the same index."""
        assert isinstance(other, SparseEmbedding)
        indexes, numbers = np.append(other.indexes, [other.dimensions]), np.append(other.numbers, [0.0])
        places = indexes.searchsorted(self._indexes)
        partners: Array = np.where(indexes[places] == self._indexes, numbers[places], 0.0)
        return partners

    def _sums(self, terms: Array) -> Array:
        return np.bincount(self._rows, terms, self._count)


def _rows_of(value: Embedding) -> Rows:
    return SparseRows([value]) if isinstance(value, SparseEmbedding) else DenseRows(value.numbers[None])


class Distance(Frozen):
    """A symmetric function of two embeddings of one type."""

    formula: Callable[[Rows, Embedding], Array]

    def __call__(self, left: Embedding, right: Embedding) -> float:
        """The distance of one pair. Raises `DataExceptionError` if their dimensions differ."""
        left.check_like(right)
        return float(self.of_rows(_rows_of(left), right)[0])

    def of_rows(self, rows: Rows, other: Embedding) -> Array:
        """The distance of each row from an embedding with the same dimensions, as floats of 64 bits."""
        with np.errstate(all="ignore"):
            return self.formula(rows, other).astype(np.float64, copy=False)


def matrix_of(values: Sequence[DenseEmbedding | None], kind: type[DenseEmbedding], dimensions: int) -> Array:
    """A row of floats of 32 bits for each value, which has these dimensions; zeros for None."""
    zeros = bytes(dimensions * kind.width)
    data = b"".join([zeros if each is None else each.data for each in values])
    return np.frombuffer(data, kind.format).astype(np.float32, copy=False).reshape(len(values), dimensions)


def _cosine(rows: Rows, other: Embedding) -> Array:
    """NaN if one of the two has only zeros."""
    squares: Array = rows.squares().astype(np.float64) * _rows_of(other).squares()
    cosines: Array = rows.products(other) / np.sqrt(squares)
    cosines = np.maximum(cosines, -1.0)
    cosines = np.minimum(cosines, 1.0)
    return 1.0 - cosines


L1: Final = Distance(lambda rows, other: rows.differences(other, 1))
L2: Final = Distance(lambda rows, other: np.sqrt(rows.differences(other, 2), dtype=np.float64))
SQUARED_L2: Final = Distance(lambda rows, other: rows.differences(other, 2))
INNER_PRODUCT: Final = Distance(lambda rows, other: rows.products(other))
NEGATIVE_INNER_PRODUCT: Final = Distance(lambda rows, other: -rows.products(other))
COSINE: Final = Distance(_cosine)
SPHERICAL: Final = Distance(lambda rows, other: np.arccos(rows.products(other).clip(-1, 1), dtype=np.float64) / np.pi)
