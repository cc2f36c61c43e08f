"""Embeddings as Python values. Each is immutable, and consists of the bytes that a row stores (little-endian):

| class             | type      | `data`                                                                         |
|-------------------|-----------|--------------------------------------------------------------------------------|
| `FloatEmbedding`  | vector    | a float of 4 bytes for each dimension                                          |
| `HalfEmbedding`   | halfvec   | a float of 2 bytes for each dimension                                          |
| `SparseEmbedding` | sparsevec | the dimensions (4 bytes); ascending indexes from 0 (4 each); their floats (4)  |

Invariants: an embedding has 1 to `most_dimensions` dimensions, and only finite elements. A sparse one stores no zero,
and at most `MOST_ELEMENTS` others. The constructors `of` and `checked` establish them; `__init__` trusts its caller.

Embeddings are ordered by their elements, and then by their dimensions. -0 equals 0.
"""

from __future__ import annotations

from functools import total_ordering
from typing import Any, ClassVar, Final, Self

lazy import numpy as np

from mynode.base.sql_errors import DataExceptionError, NumericOutOfRangeError, ProgramLimitExceededError

type Array = np.ndarray[Any, Any]

MOST_ELEMENTS: Final = 16_000
_WORD: Final = 4
_SIGN: Final = 2**31
_NEGATIVE, _POSITIVE = 1, 2


@total_ordering
class Embedding:
    """A value of one of the three types.

    Attributes:
        name: that of its SQL type.
        code: that of its extension type in msgpack.
    """

    __slots__ = ("data",)
    name: ClassVar[str]
    code: ClassVar[int]
    most_dimensions: ClassVar[int] = MOST_ELEMENTS

    def __init__(self, data: bytes) -> None:
        self.data = data

    @classmethod
    def of(cls, numbers: Array) -> Self:
        """The embedding with these floats of 32 bits, one for each dimension. Raises an `SqlError`."""
        raise NotImplementedError

    @classmethod
    def checked(cls, data: bytes) -> Self:
        """The embedding with this `data`. Raises an `SqlError` or `ValueError`."""
        raise NotImplementedError

    @property
    def dimensions(self) -> int:
        """How many it has."""
        raise NotImplementedError

    @property
    def numbers(self) -> Array:
        """The stored elements, as floats of 32 bits. The caller must not change them."""
        raise NotImplementedError

    @property
    def order(self) -> bytes:
        """Bytes that are ordered as the embeddings of its type are."""
        return _sortable(self.numbers).tobytes()

    def spread(self) -> Array:
        """One number for each dimension."""
        return self.numbers

    @classmethod
    def check_dimensions(cls, count: int) -> None:
        """Raises an `SqlError` if the type has no values with so many."""
        if count < 1:
            raise DataExceptionError(f"{cls.name} must have at least 1 dimension")
        if count > cls.most_dimensions:
            raise ProgramLimitExceededError(f"{cls.name} cannot have more than {cls.most_dimensions} dimensions")

    @classmethod
    def check_finite(cls, numbers: Array) -> None:
        """Raises `DataExceptionError` for the first number that is not."""
        if not (are_finite := np.isfinite(numbers)).all():
            what = "NaN" if np.isnan(numbers[are_finite.argmin()]) else "infinite value"
            raise DataExceptionError(f"{what} not allowed in {cls.name}")

    def check_like(self, other: Embedding) -> None:
        """Raises `DataExceptionError` unless both have the same dimensions."""
        if self.dimensions != other.dimensions:
            raise DataExceptionError(f"different {self.name} dimensions {self.dimensions} and {other.dimensions}")

    def restricted(self, dimensions: int) -> Self:
        """Itself, as a value of a type with this modifier. Raises `DataExceptionError`."""
        if self.dimensions != dimensions:
            raise DataExceptionError(f"expected {dimensions} dimensions, not {self.dimensions}")
        return self

    def __eq__(self, other: object) -> bool:
        if not isinstance(other, Embedding) or other.code != self.code:
            return NotImplemented
        return self.data == other.data or (len(self.data) == len(other.data) and self.order == other.order)

    def __lt__(self, other: Embedding) -> bool:
        return self.order < other.order

    def __hash__(self) -> int:
        return hash(self.order)

    def __repr__(self) -> str:
        return f"{type(self).__name__}({self.data!r})"

    def __sizeof__(self) -> int:
        return object.__sizeof__(self) + self.data.__sizeof__()

    def __reduce__(self) -> tuple[type[Self], tuple[bytes]]:
        return type(self), (self.data,)


class DenseEmbedding(Embedding):
    """One that stores all its elements, each in `width` bytes."""

    __slots__ = ()
    width: ClassVar[int]
    format: ClassVar[str]

    @classmethod
    def of(cls, numbers: Array) -> Self:
        """See `Embedding`."""
        cls.check_dimensions(len(numbers))
        cls.check_finite(numbers)
        return cls(cls.narrowed(numbers).tobytes())

    @classmethod
    def narrowed(cls, numbers: Array) -> Array:
        """Finite floats of 32 bits, rounded to the `format`. Raises `NumericOutOfRangeError`."""
        return numbers

    @classmethod
    def checked(cls, data: bytes) -> Self:
        """See `Embedding`."""
        return cls.of(cls(data).numbers)

    @property
    def dimensions(self) -> int:
        """See `Embedding`."""
        return len(self.data) // self.width

    @property
    def numbers(self) -> Array:
        """See `Embedding`."""
        return np.frombuffer(self.data, self.format).astype(np.float32, copy=False)


class FloatEmbedding(DenseEmbedding):
    """A `vector`."""

    __slots__ = ()
    name, code, width, format = "vector", 40, 4, "<f4"


class HalfEmbedding(DenseEmbedding):
    """A `halfvec`."""

    __slots__ = ()
    name, code, width, format = "halfvec", 41, 2, "<f2"

    @classmethod
    def narrowed(cls, numbers: Array) -> Array:
        """See `DenseEmbedding`."""
        with np.errstate(over="ignore"):
            halves = numbers.astype(cls.format)
        if (overflows := np.isinf(halves)).any():
            raise NumericOutOfRangeError(f'"{written(numbers[overflows][:1])[0]}" is out of range for type {cls.name}')
        return halves


class SparseEmbedding(Embedding):
    """A `sparsevec`."""

    __slots__ = ()
    name, code, most_dimensions = "sparsevec", 42, 1_000_000_000

    @classmethod
    def of(cls, numbers: Array) -> Self:
        """See `Embedding`."""
        return cls.at(len(numbers), indexes := np.flatnonzero(numbers), numbers[indexes])

    @classmethod
    def at(cls, dimensions: int, indexes: Array, numbers: Array) -> Self:
        """The one with these numbers at these ascending indexes. Zeros are left out. Raises an `SqlError`."""
        cls.check_finite(numbers)
        cls.check_dimensions(dimensions)
        indexes, numbers = indexes[numbers != 0], numbers[numbers != 0]
        cls.check_count(len(numbers))
        if ((indexes < 0) | (indexes >= dimensions)).any():
            raise DataExceptionError("sparsevec index out of bounds")
        if (least := np.diff(indexes).min(initial=1)) <= 0:
            rule = "be in ascending order" if least else "not contain duplicates"
            raise DataExceptionError(f"sparsevec indices must {rule}")
        return cls(dimensions.to_bytes(_WORD, "little") + indexes.astype("<i4").tobytes() + numbers.tobytes())

    @classmethod
    def check_count(cls, elements: int) -> None:
        """Raises `ProgramLimitExceededError` for too many elements."""
        if elements > MOST_ELEMENTS:
            raise ProgramLimitExceededError(f"sparsevec cannot have more than {MOST_ELEMENTS} non-zero elements")

    @classmethod
    def checked(cls, data: bytes) -> Self:
        """See `Embedding`."""
        if len(data) % (2 * _WORD) != _WORD:
            raise ValueError("the indexes and elements of a sparsevec are in pairs")
        given = cls(data)
        return cls.at(given.dimensions, given.indexes, given.numbers)

    @property
    def dimensions(self) -> int:
        """See `Embedding`."""
        return int.from_bytes(self.data[:_WORD], "little")

    @property
    def indexes(self) -> Array:
        """Those of its `numbers`."""
        return np.frombuffer(self.data, "<i4", len(self.data) // (2 * _WORD), _WORD)

    @property
    def numbers(self) -> Array:
        """See `Embedding`."""
        return np.frombuffer(self.data, "<f4", offset=(len(self.data) + _WORD) // 2)

    @property
    def order(self) -> bytes:
        """The earlier an element is, the more its sign decides. The end counts as minus infinity."""
        indexes, numbers = np.append(self.indexes, [self.dimensions]), np.append(self.numbers, np.float32("-inf"))
        signs, places = np.where(numbers < 0, _NEGATIVE, _POSITIVE), np.where(numbers < 0, indexes, _SIGN - indexes)
        return np.column_stack((signs, places, _sortable(numbers))).astype(">u4").tobytes()

    def spread(self) -> Array:
        """See `Embedding`."""
        numbers = np.zeros(self.dimensions, np.float32)
        numbers[self.indexes] = self.numbers
        return numbers


CLASSES: Final[tuple[type[Embedding], ...]] = (FloatEmbedding, HalfEmbedding, SparseEmbedding)
BY_CODE: Final = {each.code: each for each in CLASSES}
BY_NAME: Final = {each.name: each for each in CLASSES}


def _sortable(numbers: Array) -> Array:
    bits = (numbers + np.float32(0)).view(np.uint32)
    return np.where(bits >= _SIGN, ~bits, bits | _SIGN).astype(">u4")


def written(numbers: Array) -> list[str]:
    """The shortest texts of these floats of 32 bits, as PostgreSQL writes a REAL."""
    texts = ",".join([*numbers.astype(str).tolist(), ""]).replace(".0,", ",")
    return [_WITHOUT_EXPONENT.get(text, text) for text in texts.split(",")[:-1]]


_WITHOUT_EXPONENT: Final = {"1e-04": "0.0001", "-1e-04": "-0.0001"}
"""numpy gives them an exponent, because their floats are just below these numbers."""
